//! Runs workloads against a real cluster, in real time, and records their history.
//!
//! The clients are those of simulated runs. Only their environment differs: real sockets, and the clock of this machine. All of them
//! run on one thread, so that the history needs no other clock.

mod clients;

pub use clients::Kind;

use crate::broker_features::{BrokerFeatures, Feature};
use crate::cluster::Shared;
use crate::history::{Recorder, topic_id};
use crate::time_limits::LONGEST_READ;
use crate::workloads::{self, Scene};
use broker_client::{Client, ClientConfig, NewTopic};
use broker_env::{SharedEnv, TokioEnv, watch};
use broker_security::{ClientSettings, Connector};
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode, TopicId, TopicIdPartition, TopicName};
use checker::{Allowed, Context, History, PartitionRules, SimTime, TransactionVersion, WhiteBox};
use futures_util::future::try_join;
use rand_core::Rng;
use scenarios_file::{Isolation, Scenario, Workload};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// For the first response of the cluster.
const CONNECT: Duration = Duration::from_secs(15);
/// For clients to finish their requests: `delivery.timeout.ms` and a margin.
const FINISH: Duration = Duration::from_secs(150);
/// For groups to read what was written last.
const LAST_READS: Duration = Duration::from_secs(3);
/// For a consumer of a partition that accepts writes. Its fetch, and then its request for metadata, can each wait for
/// a dead broker until the request timeout of 30 s.
const READ_DEADLINE: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(100);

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
    let mut torture = Torture::connect(plan, env, watch, &prefix).await?;
    let created = torture.create_topics().await;
    if created.is_ok() {
        torture.work(plan.time).await;
        torture.read_everything().await;
    }
    if !plan.keep_topics {
        torture.clean_up().await;
    }
    created.map(|()| torture.recording())
}

/// Tries TLS and the login once, because clients would only retry them. A server that does not answer is left to the clients.
async fn connector(env: &SharedEnv, plan: &Plan) -> Result<Connector, String> {
    let connector = Connector::new(env.disk(), plan.security.clone()).await.map_err(|error| error.to_string())?;
    for (host, port) in plan.bootstrap.iter().filter(|_| connector != Connector::default()) {
        match env.until(env.mono() + CONNECT, connector.connect(&**env, host, *port)).await {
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

struct Torture<'a> {
    env: SharedEnv,
    watch: Watch<'a>,
    scene: Scene,
    stop: watch::Sender<bool>,
    client: Client,
    features: BrokerFeatures,
    scenario: Scenario,
    context: Context,
}

impl<'a> Torture<'a> {
    async fn connect(plan: &Plan, env: SharedEnv, watch: Watch<'a>, prefix: &str) -> Result<Torture<'a>, String> {
        let shared = Shared::new(WhiteBox::new(Context::default()));
        // No broker reports what it does.
        drop(shared.take_judge());
        let (stop, stopping) = watch::channel(false);
        let (since, clock) = (env.mono(), env.clone());
        let nanos = move || u64::try_from(clock.mono().since(since).as_nanos()).unwrap_or(u64::MAX);
        let scene = Scene {
            clock: Arc::new(move || SimTime(nanos())),
            recorder: Recorder::default(),
            shared,
            stop: stopping,
            bootstrap: plan.bootstrap.clone(),
            connector: connector(&env, plan).await?,
        };
        let client = scene.client(env.clone(), "torture");
        let admin = client.admin();
        let described = env.until(env.mono() + CONNECT, try_join(admin.brokers(), admin.common_versions())).await;
        let (nodes, features) = match described {
            Some(Ok((nodes, versions))) => (nodes, BrokerFeatures(versions)),
            Some(Err(error)) => return Err(format!("the cluster cannot be described: {error}")),
            None => return Err(format!("no response within {} s", CONNECT.as_secs())),
        };
        let brokers = u16::try_from(nodes.len()).unwrap_or(u16::MAX);
        let replication_factor = u32::from(plan.replication_factor.unwrap_or(brokers.clamp(1, 3)));
        let (kinds, untested) = clients::supported(&plan.workloads, &features)?;
        let mut scenario = clients::scenario(&kinds, prefix, replication_factor);
        for workload in &mut scenario.workloads {
            if let Workload::Produce(produce) = workload {
                produce.idempotence = features.lacks(Feature::Idempotence).is_none();
            }
        }
        let totals = scenario.workloads.iter().filter_map(|workload| match workload {
            Workload::Transfer(transfer) => Some(transfer.total()),
            _ => None,
        });
        let context = Context {
            defaults: PartitionRules {
                min_isr: replication_factor.saturating_sub(1).max(1),
                replication_factor,
                ..PartitionRules::default()
            },
            transaction_version: TransactionVersion(u8::try_from(client.transaction_version()).unwrap_or(0)),
            nodes: nodes.keys().map(|node| (*node, format!("broker-{node}"))).collect(),
            conserved_total: totals.reduce(|a, b| a + b),
            allowed: Allowed::NoLoss,
            read_deadline: Some(READ_DEADLINE),
            untested,
            ..Context::default()
        };
        Ok(Torture { env, watch, scene, stop, client, features, scenario, context })
    }

    async fn create_topics(&mut self) -> Result<(), String> {
        // Some brokers refuse this setting, and one replica does not need it.
        let rules = Some(self.context.defaults).filter(|rules| rules.replication_factor > 1);
        let config =
            BTreeMap::from_iter(rules.map(|rules| ("min.insync.replicas".to_owned(), rules.min_isr.to_string())));
        for topic in &mut self.scenario.topics {
            let wanted = NewTopic {
                name: TopicName::from(topic.name.as_str()),
                partitions: i32::try_from(topic.partitions).ok(),
                replication_factor: i16::try_from(topic.replication_factor).ok(),
                assignment: BTreeMap::new(),
                config: config.clone(),
            };
            let failure = |error| format!("topic {} could not be created: {error}", wanted.name);
            let found = if self.features.lacks(Feature::TopicCreation).is_none() {
                self.client.admin().at_controller().create_topic(&wanted).await.map_err(failure)?;
                self.client.topic(&wanted.name).await.map_err(failure)?
            } else {
                let config = ClientConfig { allow_auto_create_topics: true, ..self.scene.client_config("creator") };
                let found = Client::new(self.env.clone(), config).topic(&wanted.name).await.map_err(failure)?;
                topic.partitions = found.partitions.len().try_into().unwrap_or(u32::MAX);
                found
            };
            self.context.topics.insert(topic_id(&wanted.name, found.id), topic.name.clone());
        }
        Ok(())
    }

    /// Starts the clients, and ends them after `time` or when the user asks for it.
    async fn work(&mut self, time: Duration) {
        let clients = workloads::clients(&self.scenario, &self.scene);
        let members = &self.scene.shared.members;
        let others = u32::try_from(clients.len() - members.len()).unwrap_or(u32::MAX);
        for (name, main) in clients {
            let scene = Scene { recorder: self.scene.recorder.of_client(&name), ..self.scene.clone() };
            self.env.spawn("client", main(self.env.clone(), scene));
        }
        self.wait("working", time, |stop| stop).await;
        self.stop.send(true);
        self.wait("waiting for the last responses", FINISH, |_| self.scene.shared.clients_done() >= others).await;
        if !members.is_empty() {
            self.wait("waiting for the groups", LAST_READS, |_| false).await;
            members.finish();
            self.wait("waiting for the groups", FINISH, |_| members.have_finished()).await;
        }
        for failure in self.scene.shared.client_failures() {
            eprintln!("warning: {}: {failure}", reports::text::moment(Duration::from_nanos(failure.at.0)));
        }
        if self.scene.recorder.counts().0 == 0 {
            self.context.incomplete = Some("no record was acknowledged".to_owned());
        } else if self.scene.shared.clients_done() < others || !members.have_finished() {
            self.context.incomplete = Some(format!("some clients did not finish within {} s", FINISH.as_secs()));
        } else {
            self.context.incomplete = crate::phases::idle_workload(&self.scenario, &self.scene.recorder);
        }
    }

    /// Shows the progress until `is_over` returns true. Its argument is whether the user wants to stop.
    async fn wait(&self, phase: &'static str, limit: Duration, is_over: impl Fn(bool) -> bool) {
        let deadline = self.env.mono() + limit;
        while self.env.mono() < deadline && !is_over(self.report(phase)) {
            self.env.sleep(TICK).await;
        }
    }

    fn report(&self, phase: &'static str) -> bool {
        let (acked, read) = self.scene.recorder.counts();
        (self.watch)(Progress { phase, acked, read })
    }

    /// Reads all topics from the beginning to the end.
    async fn read_everything(&mut self) {
        let topics = self.context.topics.clone();
        let written: LeanSet<&String> =
            self.scenario.workloads.iter().filter_map(Workload::transactional).flat_map(|one| one.topics).collect();
        // A transaction that stays open holds back its readers until then. After that, the other topics still need a moment.
        let give_up = self.env.mono() + LONGEST_READ;
        for (id, name) in &topics {
            let read = async |isolation| {
                let (env, scene, topic) = (self.env.clone(), self.scene.clone(), TopicName::from(name.as_str()));
                let deadline = give_up.max(env.mono() + CONNECT);
                let mut read = Box::pin(workloads::read_to_end(env, scene, topic, isolation, deadline));
                loop {
                    let _ = self.report("reading everything again");
                    if let Some(complete) = self.env.until(self.env.mono() + TICK, &mut read).await {
                        break complete;
                    }
                }
            };
            let mut complete = read(Isolation::ReadUncommitted).await;
            if written.contains(name) {
                let committed = read(Isolation::ReadCommitted).await;
                complete.retain(|partition| committed.contains(partition));
            }
            if complete.iter().all(|partition| partition.topic != *id) && self.has_vanished(*id, name).await {
                self.context.vanished_topics.insert(name.clone());
            }
            self.context.final_reads_reached_end.extend(complete);
        }
        let of_topic = |(topic, name): (TopicId, String)| {
            let count =
                self.scenario.topics.iter().find(|known| known.name == name).map_or(0, |known| known.partitions);
            (0..).take(count as usize).map(move |partition| TopicIdPartition { topic, partition })
        };
        if let Some(why) = workloads::unread(&self.context, topics.into_iter().flat_map(of_topic)) {
            self.context.incomplete = Some(why);
        }
    }

    /// Whether the cluster answers that it has no topic of this name, or another one.
    async fn has_vanished(&self, id: TopicId, name: &str) -> bool {
        // A new client has no metadata from earlier times.
        let client = self.scene.client(self.env.clone(), "final-reader");
        match self.env.until(self.env.mono() + CONNECT, client.admin().describe_topic(&name.into())).await {
            Some(Ok(found)) => topic_id(&found.name, found.metadata.id) != id,
            Some(Err(error)) => error.code == ErrorCode::UnknownTopicOrPartition,
            None => false,
        }
    }

    /// Deletes the topics and groups.
    async fn clean_up(&self) {
        let admin = self.client.admin().at_controller();
        for topic in &self.scenario.topics {
            if let Err(error) = admin.delete_topic(&topic.name.as_str().into()).await {
                eprintln!("warning: topic {} could not be deleted: {error}", topic.name);
            }
        }
        let groups: BTreeSet<String> = self.scenario.memberships().map(|(_, group)| group.group).collect();
        for group in groups {
            // The group does not exist if its members never started.
            let _ = admin.delete_group(&group.as_str().into()).await;
        }
    }

    fn recording(self) -> Recording {
        self.scene.recorder.cut_off(self.scene.now(), FINISH);
        let history = self.scene.recorder.take();
        let sessions = self.scene.recorder.names(&history);
        let polling = self.scene.recorder.polling(|spans| spans.clone());
        Recording { context: Context { sessions, polling, ..self.context }, history }
    }
}
