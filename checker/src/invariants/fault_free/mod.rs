//! What a cluster must do while nothing disturbs it: answer promptly, return no error without a reason, and keep its leaders.
//!
//! The other checks of time allow for each timeout that could end a wait, so they pass a cluster that always waits for one.

mod errors;
mod expiry;
mod followers;
mod refusals;
mod turns;
mod waits;

use crate::evidence::calls::Call;
use crate::evidence::conditions::{Conditions, Surroundings};
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::evidence::reply::{About, Reply};
use crate::findings::{Findings, Source};
use crate::registry::CALM_CLUSTER;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{LogRebuilt, Offloaded, PartitionChanged};
use broker_types::{CoordinatorKind, NodeId, Observation, TopicIdPartition};
use std::time::Duration;

/// A client or a node may wait this long on a connection that a fault has broken: `request.timeout.ms`.
const DEAD_CONNECTION: Duration = Duration::from_secs(30);

/// After any other fault, an election and the longest backoffs of clients and nodes are over within this time.
const BACKOFFS: Duration = Duration::from_secs(5);

#[derive(Clone, Debug, Default)]
pub(crate) struct Calm {
    /// See [`Surroundings::unblocked`].
    unblocked: Option<SimTime>,
    /// When the last step of the scenario began, or the last fault ended. `None` before the first.
    disturbed: Option<SimTime>,
    /// The spans that were calm, apart from the present one.
    spans: Vec<(SimTime, SimTime)>,
    /// Some node or link does not work now.
    is_faulty: bool,
    /// The nodes whose disks have had a fault.
    bad_disks: LeanSet<NodeId>,
    /// The same for their requests to the object store.
    bad_stores: LeanSet<NodeId>,
    /// The offset below which a replica may have to read the store.
    offloaded: LeanMap<TopicIdPartition, broker_types::Offset>,
    /// When retention last moved a log start.
    expired: LeanMap<TopicIdPartition, SimTime>,
    partitions: LeanMap<TopicIdPartition, Partition>,
    /// When the partition of any coordinator last changed.
    coordinators_changed: SimTime,
    idle: expiry::Idle,
    /// When a node last reported something in a calm cluster.
    last_calm: Option<SimTime>,
    /// The brokers that were asked to stop, and are not in their controlled shutdown yet. With the time of their last lost leadership.
    stopping: LeanMap<NodeId, Option<SimTime>>,
    members: errors::Members,
    refusals: refusals::Refusals,
    traffic: waits::Traffic,
    waiting: turns::Waiting,
    behind: followers::Behind,
}

#[derive(Clone, Debug)]
struct Partition {
    registration: PartitionChanged,
    registered: SimTime,
    /// When its leader epoch was first registered.
    elected: SimTime,
    /// When the registration, or the role or place of a replica, last changed.
    changed: SimTime,
}

/// What the checks of one reply read besides [`Calm`].
#[derive(Clone, Copy)]
pub(crate) struct Case<'a> {
    pub(crate) ctx: &'a Context,
    pub(crate) around: &'a Surroundings,
    pub(crate) call: Call,
    pub(crate) reply: &'a Reply,
    /// Finds the partition of a group or a transactional id.
    pub(crate) home: &'a dyn Fn(CoordinatorKind, &str) -> Option<TopicIdPartition>,
}

impl Case<'_> {
    fn partition(&self, about: &About) -> Option<TopicIdPartition> {
        match about {
            About::Partition(partition) => Some(*partition),
            About::Group(group, _) => (self.home)(CoordinatorKind::Group, group.as_str()),
            About::Transaction(id) => (self.home)(CoordinatorKind::Transaction, id),
            About::Other => None,
        }
    }
}

fn between(from: SimTime, to: SimTime) -> Duration {
    Duration::from_nanos(to.0.saturating_sub(from.0))
}

/// Whether every node has had the time to act on a change. The boot has the time 0.
fn has_settled(ctx: &Context, changed: SimTime, at: SimTime) -> bool {
    ctx.patience.is_some_and(|patience| between(changed, at) > patience.commit)
}

impl Calm {
    /// The present span of calm, up to `end`.
    fn span_until(&self, end: SimTime) -> Option<(SimTime, SimTime)> {
        let after =
            |at: Option<SimTime>, time: Duration| at.map_or(0, |at| at.0.saturating_add(time.as_nanos() as u64));
        let start = SimTime(after(self.disturbed, BACKOFFS).max(after(self.unblocked, DEAD_CONNECTION)));
        (!self.is_faulty && start < end).then_some((start, end))
    }

    pub(crate) fn spans(&self) -> Vec<(SimTime, SimTime)> {
        self.spans.iter().copied().chain(self.span_until(SimTime(u64::MAX))).collect()
    }

    pub(crate) fn disturb(&mut self, at: SimTime) {
        self.spans.extend(self.span_until(at));
        self.disturbed = self.disturbed.max(Some(at));
    }

    pub(crate) fn disk_failed(&mut self, node: NodeId) {
        self.bad_disks.insert(node);
    }

    /// The number of nodes that have had a disk fault.
    pub(crate) fn bad_disk_count(&self) -> usize {
        self.bad_disks.len()
    }

    pub(crate) fn has_had_disk_fault(&self, node: NodeId) -> bool {
        self.bad_disks.contains(&node)
    }

    pub(crate) fn store_failed(&mut self, node: NodeId) {
        self.bad_stores.insert(node);
    }

    /// The partition, if this part of a reply may have needed the object store.
    fn tiered(&self, case: Case<'_>, about: &About) -> Option<TopicIdPartition> {
        let (asked, names) = (case.partition(about)?, &case.ctx.topics);
        match case.reply.api {
            "Fetch" | "ListOffsets" if self.offloaded.contains_key(&asked) => Some(asked),
            // This request has only a name, which can be that of a deleted topic for its broker.
            "ListOffsets" if !self.was_calm(case) => {
                let name = names.get(&asked.topic)?;
                self.offloaded
                    .keys()
                    .copied()
                    .find(|id| id.partition == asked.partition && names.get(&id.topic) == Some(name))
            }
            _ => None,
        }
    }

    /// Call this after the conditions have changed.
    pub(crate) fn conditions_changed(&mut self, at: SimTime, around: &Surroundings) {
        self.disturb(at);
        let now = around.conditions();
        self.is_faulty = *now != Conditions::default();
        self.bad_disks.extend(now.without_disk.iter().chain(&now.without_syncs));
        self.unblocked = around.unblocked();
        self.disturbed = self.disturbed.max(Some(around.calm_since()));
    }

    /// Whether the effects of all faults were over `aftermath` before `since`, and there was none since.
    pub(crate) fn is_calm(&self, ctx: &Context, since: SimTime, aftermath: Duration) -> bool {
        ctx.pace.is_some()
            && since.0 > 0
            && !self.is_faulty
            && self.disturbed.is_none_or(|at| between(at, since) > aftermath + BACKOFFS)
            && self.unblocked.is_none_or(|at| between(at, since) > aftermath + DEAD_CONNECTION)
    }

    /// Whether the cluster was calm during a call, and had long had its controller and its brokers.
    fn was_calm(&self, case: Case<'_>) -> bool {
        self.is_calm(case.ctx, case.call.sent, Duration::ZERO)
            && has_settled(case.ctx, case.around.calm_since(), case.call.sent)
    }

    /// The registration of a partition, if it was the same during a call, with all replicas in sync.
    fn steady(&self, case: Case<'_>, partition: TopicIdPartition) -> Option<&PartitionChanged> {
        let Partition { registration, changed, .. } = self.partitions.get(&partition)?;
        let is_whole = registration.isr.len() == registration.replicas.len();
        (is_whole && has_settled(case.ctx, *changed, case.call.sent)).then_some(registration)
    }

    /// Whether all partitions on which a reply depends were steady. A transaction depends on those of its predecessor, too.
    fn is_steady(&self, case: Case<'_>) -> bool {
        let mut own = case.reply.results.iter().filter(|(about, _)| *about != About::Other);
        self.was_calm(case)
            && has_settled(case.ctx, self.coordinators_changed, case.call.sent)
            && own.all(|(about, _)| case.partition(about).is_some_and(|id| self.steady(case, id).is_some()))
    }

    fn since(&self) -> String {
        match self.disturbed {
            Some(at) => format!("nothing has disturbed the cluster since {}", seconds(at)),
            None => "nothing has disturbed the cluster so far".to_owned(),
        }
    }

    pub(crate) fn replied(&mut self, case: Case<'_>, out: &mut Findings) {
        self.check_errors(case, out);
        self.check_wait(case, out);
        self.check_turns(case, out);
        self.members.replied(case.call, case.reply);
    }

    pub(crate) fn observe(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        self.check_stability(source, out, fact);
        self.check_expiry(source, out, fact);
        self.check_handover(source, out, fact);
        self.traffic.observe(source, fact);
        let (ctx, at) = (source.ctx, source.at);
        let changed = match fact {
            Observation::PartitionChanged(fact) => {
                let known = self.partitions.get(&fact.partition);
                if known.is_none_or(|known| known.registration.partition_epoch < fact.partition_epoch) {
                    let same_epoch = known.filter(|known| known.registration.leader_epoch == fact.leader_epoch);
                    let elected = same_epoch.map_or(at, |known| known.elected);
                    let partition = Partition { registration: fact.clone(), registered: at, elected, changed: at };
                    self.partitions.insert(fact.partition, partition);
                }
                fact.partition
            }
            Observation::BecameLeader(fact) => {
                self.check_new_leader(source, out, fact);
                fact.partition
            }
            Observation::BecameFollower(fact) => fact.partition,
            Observation::ReplicaPlaced(fact) => fact.partition,
            Observation::TopicDeleted(fact) => return self.partitions.retain(|id, _| id.topic != fact.topic),
            &Observation::Offloaded(Offloaded { partition, until: end, .. })
            | &Observation::LogRebuilt(LogRebuilt { partition, end, .. }) => {
                let highest = self.offloaded.entry(partition).or_default();
                *highest = end.max(*highest);
                return;
            }
            Observation::Appended(fact) => return self.check_followers(source, out, fact),
            Observation::Expired(fact) => return self.expired.extend([(fact.partition, at)]),
            Observation::MemberChanged(fact) => return self.members.changed(fact),
            _ => return,
        };
        self.partitions.entry(changed).and_modify(|known| known.changed = at);
        if ctx.coordinator_of(changed.topic).is_some() {
            self.coordinators_changed = at;
        }
    }

    pub(crate) fn node_stopping(&mut self, node: NodeId) {
        self.stopping.insert(node, None);
    }

    /// A broker that shuts down hands over its partitions before it is fenced (KIP-841).
    fn check_handover(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        /// No session ends this soon after a calm moment.
        const SOON: Duration = Duration::from_secs(1);
        match fact {
            Observation::BrokerShuttingDown(fact) => _ = self.stopping.remove(&fact.broker),
            Observation::PartitionChanged(fact) => {
                let former = self.partitions.get(&fact.partition).and_then(|known| known.registration.leader);
                if let Some(former) = former.filter(|former| fact.leader != Some(*former)) {
                    self.stopping.entry(former).and_modify(|deposed| *deposed = Some(source.at));
                }
            }
            Observation::BrokerFenced(fact)
                if self.stopping.remove(&fact.broker) == Some(Some(source.at))
                    && self.last_calm.is_some_and(|calm| between(calm, source.at) < SOON) =>
            {
                out.violation(CALM_CLUSTER, source, || {
                    let (broker, at) = (source.ctx.node_name(fact.broker), source.time());
                    vec![format!(
                        "{broker} was asked to shut down, and was fenced at {at} while it still led partitions"
                    )]
                });
            }
            _ => {}
        }
    }

    fn check_stability(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        let ctx = source.ctx;
        let Some(patience) = ctx.patience.filter(|_| ctx.pace.is_some_and(|pace| pace.has_slack)) else { return };
        let (aftermath, what) = match fact {
            Observation::QuorumLeader(fact) => (
                patience.fencing,
                Some(format!("{} became the active controller in epoch {}", source.name(), fact.epoch)),
            ),
            Observation::BrokerFenced(fact) => {
                (patience.fencing, Some(format!("{} was fenced", ctx.node_name(fact.broker))))
            }
            Observation::IsrProposed(fact) if ctx.pace.is_some_and(|pace| pace.replicates_at_once) => {
                let known = self.partitions.get(&fact.partition);
                if known.is_some_and(|known| patience.may_lag_at_first(between(known.elected, source.at))) {
                    return;
                }
                let known = known.map(|known| &known.registration);
                let isr = known.filter(|known| known.partition_epoch == fact.partition_epoch).map(|known| &known.isr);
                let left = isr.into_iter().flatten().find(|member| !fact.isr.contains(member));
                let what = |node: &NodeId| {
                    format!(
                        "{} asked to remove {} from the ISR of {}",
                        source.name(),
                        ctx.node_name(*node),
                        source.partition(fact.partition)
                    )
                };
                (patience.lag, left.map(what))
            }
            // Another record was committed in peace.
            Observation::HighWatermark(_) => (patience.fencing, None),
            _ => return,
        };
        if self.is_calm(ctx, source.at, aftermath) {
            self.last_calm = Some(source.at);
            out.opportunity(CALM_CLUSTER, 1);
            if let Some(what) = what {
                out.violation(CALM_CLUSTER, source, || {
                    fact.partition().map(|id| source.partition(id));
                    vec![format!("{what} at {}", source.time()), self.since()]
                });
            }
        }
    }
}
