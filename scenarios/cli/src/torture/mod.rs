//! Runs workloads against a real cluster, in real time, and records their history.
//!
//! The clients are those of simulated runs. Only their environment differs: real sockets, and the clock of this machine. All of them
//! run on one thread, so that the history needs no other clock.

mod clients;

pub use clients::Kind;

use broker_env::{SharedEnv, TokioEnv, watch};
use broker_security::{ClientSettings, Connector};
use checker::{Context, History, SimTime, WhiteBox};
use rand_core::Rng;
use scenarios_file::{Scenario, Workload};
use scenarios_runner::black_box::features::Feature;
use scenarios_runner::black_box::{BlackBox, RESPONSE};
use scenarios_runner::cluster::Shared;
use scenarios_runner::history::Recorder;
use scenarios_runner::time_limits::CLIENTS;
use scenarios_runner::workloads::{self, Scene};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// For groups to read what was written last.
const LAST_READS: Duration = Duration::from_secs(3);

/// What to do.
#[derive(Clone, Debug)]
pub struct Plan {
    /// `bootstrap.servers`.
    pub bootstrap: Vec<(String, u16)>,
    /// If it is empty, all workloads run that the cluster has the features for.
    pub workloads: Vec<Kind>,
    /// How long the clients work.
    pub time: Duration,
    /// Default: 3, or the number of brokers if there are fewer.
    pub replication_factor: Option<u16>,
    pub keep_topics: bool,
    /// TLS and the login.
    pub security: ClientSettings,
}

/// The progress, about ten times per second.
#[derive(Clone, Copy, Debug)]
pub struct Progress {
    /// What is being done.
    pub phase: &'static str,
    /// The number of acknowledged records.
    pub acked: u64,
    /// The number of records returned to consumers.
    pub read: u64,
}

/// A connection to the outside: shows the progress, and returns whether the clients should stop early.
pub type Watch<'a> = &'a dyn Fn(Progress) -> bool;

/// What the clients saw, and what is needed to judge it.
pub struct Recording {
    pub context: Context,
    pub history: History,
}

/// Runs the workloads.
///
/// # Errors
/// Why the clients could not start.
pub fn run(plan: &Plan, watch: Watch<'_>) -> Result<Recording, String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error: io::Error| format!("no runtime: {error}"))?;
    let env: SharedEnv = TokioEnv::new(runtime.handle().clone());
    runtime.block_on(run_in(env, plan, watch))
}

/// Does what [`run`] does, in any world.
pub async fn run_in(env: SharedEnv, plan: &Plan, watch: Watch<'_>) -> Result<Recording, String> {
    let prefix = format!("trial-{:08x}-", env.entropy("torture").next_u32());
    let (stop, stopping) = watch::channel(false);
    let scene = scene(&env, plan, stopping).await?;
    let progress = |phase| {
        let (acked, read) = scene.recorder.counts();
        watch(Progress { phase, acked, read })
    };
    let mut cluster = BlackBox::connect(env.clone(), scene.clone(), RESPONSE, &progress).await?;
    let scenario = scenario(plan, &mut cluster, &prefix)?;

    let created = cluster.create_topics(&scenario, Duration::ZERO).await;
    if created.is_ok() {
        let others = start_clients(&env, &scene, &scenario);
        cluster.wait("working", plan.time, |stop| stop).await;
        stop.send(true);
        finish(&mut cluster, &scene, &scenario, others).await;
        cluster.read_everything(&scenario).await;
    }
    if !plan.keep_topics {
        clean_up(&cluster, &scenario).await;
    }
    created?;

    scene.recorder.cut_off(scene.now(), CLIENTS);
    let history = scene.recorder.take();
    let context = Context { sessions: scene.recorder.names(&history), ..scene.recorder.complete(cluster.context) };
    Ok(Recording { context, history })
}

/// Tries TLS and the login once, because clients would only retry them. A server that does not answer is left to the clients.
async fn connector(env: &SharedEnv, plan: &Plan) -> Result<Connector, String> {
    let connector = Connector::new(env.disk(), plan.security.clone()).await.map_err(|error| error.to_string())?;
    for (host, port) in plan.bootstrap.iter().filter(|_| connector != Connector::default()) {
        match env.until(env.mono() + RESPONSE, connector.connect(&**env, host, *port)).await {
            Some(Ok(_)) => break,
            Some(Err(error))
                if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidData) =>
            {
                return Err(format!("TLS or the login has failed at {host}:{port}: {error}"));
            }
            _ => {}
        }
    }
    Ok(connector)
}

async fn scene(env: &SharedEnv, plan: &Plan, stop: watch::Receiver<bool>) -> Result<Scene, String> {
    let shared = Shared::new(WhiteBox::new(Context::default()));
    // No broker reports what it does.
    drop(shared.take_judge());
    let (since, clock) = (env.mono(), env.clone());
    let nanos = move || u64::try_from(clock.mono().since(since).as_nanos()).unwrap_or(u64::MAX);
    Ok(Scene {
        clock: Arc::new(move || SimTime(nanos())),
        recorder: Recorder::default(),
        shared,
        stop,
        bootstrap: plan.bootstrap.clone(),
        connector: connector(env, plan).await?,
    })
}

/// The workloads that the cluster has the features for. The others are noted as untested.
fn scenario(plan: &Plan, cluster: &mut BlackBox<'_>, prefix: &str) -> Result<Scenario, String> {
    let brokers = u16::try_from(cluster.brokers.len()).unwrap_or(u16::MAX);
    let replication_factor = u32::from(plan.replication_factor.unwrap_or(brokers.clamp(1, 3)));
    let (kinds, untested) = clients::supported(&plan.workloads, &cluster.features)?;
    cluster.context.untested = untested;

    let mut scenario = clients::scenario(&kinds, prefix, replication_factor);
    for workload in &mut scenario.workloads {
        if let Workload::Produce(produce) = workload {
            produce.idempotence = cluster.features.lacks(Feature::Idempotence).is_none();
        }
    }
    Ok(scenario)
}

/// Returns the number of clients that are not members of a group.
fn start_clients(env: &SharedEnv, scene: &Scene, scenario: &Scenario) -> usize {
    let clients = workloads::clients(scenario, scenarios_requests::WORKLOADS, scene);
    let others = clients.len() - scene.shared.members.len();
    for (name, main) in clients {
        let scene = Scene { recorder: scene.recorder.of_client(&name), ..scene.clone() };
        env.spawn("client", main(env.clone(), scene));
    }
    others
}

/// The user's faults can still go on, so the cluster is not required to recover.
async fn finish(cluster: &mut BlackBox<'_>, scene: &Scene, scenario: &Scenario, others: usize) {
    cluster.finish_clients(scenario, others).await;
    if !scene.shared.members.is_empty() {
        cluster.wait("waiting for the groups", LAST_READS, |_| false).await;
        cluster.finish_members(scenario).await;
    }
    for failure in scene.shared.client_failures() {
        eprintln!("warning: {}: {failure}", reports::text::moment(Duration::from_nanos(failure.at.0)));
    }

    let incomplete = &mut cluster.context.incomplete;
    if scene.recorder.counts().0 == 0 {
        *incomplete = Some("no record was acknowledged".to_owned());
    } else if incomplete.is_none() {
        *incomplete = scenarios_runner::phases::idle_workload(scenario, &scene.recorder);
    }
}

/// Deletes the topics and groups.
async fn clean_up(cluster: &BlackBox<'_>, scenario: &Scenario) {
    let admin = cluster.client.admin().at_controller();
    for topic in &scenario.topics {
        if let Err(error) = admin.delete_topic(&topic.name.as_str().into()).await {
            eprintln!("warning: topic {} could not be deleted: {error}", topic.name);
        }
    }
    let groups: BTreeSet<String> = scenario.memberships().map(|(_, group)| group.group).collect();
    for group in groups {
        // The group does not exist if its members never started.
        let _ = admin.delete_group(&group.as_str().into()).await;
    }
}
