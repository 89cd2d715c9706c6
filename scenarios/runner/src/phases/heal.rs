//! The third phase: all faults end, clients finish, and the replicas get in sync.

use super::options::Phase;
use super::setup::Setup;
use super::waiting::replica_sync::CatchUp;
use super::{checker_context, time_limits};
use crate::cluster::{self, Cluster};
use crate::faults::Faults;
use broker_types::NodeId;
use checker::{Rule, Unrecovered};
use futures_util::future::select;
use scenarios_file::{Heal, Scenario};
use sim::SimTime;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long clients go on after the last fault, so that whatever needs a new record to make progress gets one.
pub(super) const LAST_TRAFFIC: Duration = Duration::from_millis(500);
/// How long replicas may make no progress in a cluster that has not recovered.
const AFTER_FAILED_RECOVERY: Duration = Duration::from_secs(20);
/// How often the state of the cluster is checked.
const POLL: Duration = Duration::from_millis(20);

/// A cluster after its faults.
pub(super) struct Recovery<'a> {
    /// The faults, all of which have ended.
    pub(super) faults: Faults<'a>,
    /// The nodes that were started again.
    core: BTreeSet<NodeId>,
    /// When the faults ended.
    pub(super) began: SimTime,
    /// How long replicas may make no progress.
    limit: Duration,
    /// When all replicas have to be in sync.
    pub(super) deadline: SimTime,
    /// When they were; `None` if they stopped making progress before that.
    pub(super) in_sync: Option<SimTime>,
    /// The first thing that was missing after the deadline.
    pub(super) unrecovered: Option<Unrecovered>,
}

impl Recovery<'_> {
    /// Whether everything is in sync at this moment.
    pub(super) fn is_caught_up(&self, cluster: &Cluster) -> bool {
        CatchUp::new(cluster, &self.core, self.limit).missing().is_none()
    }

    /// Waits until all replicas have everything that was written. That can take as long as the recovery: the ISR of a new topic
    /// is full from the start, even if a follower still waits for a response on a dead connection.
    pub(super) async fn catch_up(&self, cluster: &Cluster) {
        // What has not recovered in all that time has failed already. The other partitions only lack the latest records.
        let limit = if self.in_sync.is_some() { self.limit } else { self.limit.min(AFTER_FAILED_RECOVERY) };
        let mut replicas = CatchUp::new(cluster, &self.core, limit);
        while replicas.missing().is_some() && cluster.world.now() < replicas.wait.deadline {
            cluster.world.sleep(POLL).await;
        }
    }
}

/// The processes that ran during the faults, if their software can fail late. An operator restarts each once. A process that began
/// after the faults gets no such help.
struct Survivors(Vec<(NodeId, Option<sim::Incarnation>)>);

impl Survivors {
    fn of(cluster: &Cluster, core: &BTreeSet<NodeId>) -> Self {
        let fails_late = |node: NodeId| cluster.shared.installed_on(node).behavior().fails_late;
        let process = |node: &NodeId| (*node, cluster.world.incarnation(cluster.hosts[node]));
        Survivors(
            core.iter()
                .filter(|node| fails_late(**node) && cluster.world.is_up(cluster.hosts[node]))
                .map(process)
                .collect(),
        )
    }

    /// Never returns. The end of a step can wait for a node that has exited meanwhile.
    async fn watch(&mut self, cluster: &Cluster) {
        while !self.0.is_empty() {
            cluster.world.sleep(Duration::from_secs(1)).await;
            self.restart_failed(cluster);
        }
        std::future::pending::<()>().await;
    }

    fn restart_failed(&mut self, cluster: &Cluster) {
        let Cluster { world, shared, hosts, .. } = cluster;
        self.0.retain(|(node, process)| {
            let is_up = world.is_up(hosts[node]);
            if is_up && world.incarnation(hosts[node]) != *process {
                return false;
            }
            if !is_up {
                world.start(hosts[node]);
            } else if shared.view(|view| view.degraded.contains(node)) && shared.ask_to_stop(*node) {
                shared.stopped(*node);
            }
            is_up
        });
    }
}

/// Ends all faults, then the traffic, and waits for clients and replicas.
pub(super) async fn heal<'a>(setup: &'a Setup, mut faults: Faults<'a>) -> Recovery<'a> {
    let Setup { scenario, cluster, scene, .. } = setup;
    let world = &cluster.world;
    setup.status.enter(Phase::Heal);
    let core = core(cluster, scenario);
    let mut older = Survivors::of(cluster, &core);
    select(Box::pin(faults.heal(&core, time_limits::STOPPING)), Box::pin(older.watch(cluster))).await;
    setup.note_faults(&faults);
    let began = world.now();
    let limit = time_limits::recovery(scenario).max(Duration::from_secs(1));
    let limit = if scenario.expect.converges_within.is_some() { limit } else { setup.extended(limit) };
    let mut replicas = CatchUp::new(cluster, &core, limit);
    replicas.awaits_watermarks =
        scene.shared.judge(|judge| judge.context().requires(Rule::IdleFollowerLearnsWatermark)).unwrap_or(true);
    world.sleep(LAST_TRAFFIC).await;
    setup.stop.send(true);
    scene.shared.traffic_ended(scene.now());
    // Members of groups go on until their groups have recovered and read everything.
    let clients = setup.clients.len() - scene.shared.members.len();
    let clients = u32::try_from(clients).unwrap_or(u32::MAX);
    let (mut in_sync, mut unrecovered, mut all_works) = (None, None, false);
    let deadline = loop {
        older.restart_failed(cluster);
        // A node that is still starting excuses waits, but only until it has started.
        if all_works {
            faults.report_only_health();
        } else {
            all_works = faults.report_conditions();
        }
        let (now, missing) = (world.now(), replicas.missing());
        // The replicas can be in sync long before the last client gives up on a request, and then get more to copy. The first
        // moment counts, as long as leaders and ISRs stay as they are.
        in_sync = in_sync.filter(|_| replicas.goal.is_some()).or(missing.is_none().then_some(now));
        let deadline = if scenario.expect.converges_within.is_some() { began + limit } else { replicas.wait.deadline };
        if in_sync.is_none() && now + POLL > deadline {
            unrecovered = unrecovered.or(missing);
        }
        let are_clients_late = now >= began + limit.max(setup.extended(time_limits::clients(scenario)));
        let is_over = match in_sync {
            Some(_) => are_clients_late || scene.shared.clients_done() >= clients,
            None => are_clients_late && now >= replicas.wait.deadline,
        };
        if is_over {
            break deadline;
        }
        world.sleep(POLL).await;
    };
    let recovery = Recovery { faults, core, began, limit, deadline, in_sync, unrecovered };
    recovery.catch_up(cluster).await;
    setup.notes().waits.push(("the recovery", world.now().since(began)));
    recovery
}

/// The nodes that run after the faults: all of them, or a random core that is large enough.
fn core(cluster: &Cluster, scenario: &Scenario) -> BTreeSet<NodeId> {
    match scenario.run.heal {
        Heal::All => cluster.hosts.keys().copied().collect(),
        Heal::Core => {
            let scenario = &scenario.most_demanding();
            let topics = scenario.topics.iter().map(|topic| checker_context::partition(scenario, Some(topic)));
            let internal =
                checker_context::coordinators(scenario).map(|kind| checker_context::coordinators_topic(scenario, kind));
            let spare = topics.chain(internal).map(|rules| rules.replication_factor.saturating_sub(rules.min_isr));
            cluster::surviving_core::draw(
                cluster,
                spare.fold(scenario.cluster.brokers.saturating_sub(1), u32::min) as usize,
            )
        }
    }
}
