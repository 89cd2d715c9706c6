//! What works in a cluster while faults last. Checks of progress expect nothing from the rest.

use crate::evidence::context::{Context, PartitionRules};
use crate::evidence::history::SimTime;
use broker_types::lean::LeanMap;
use broker_types::{LeaderEpoch, NodeId};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// What does not work at the moment. Everything else does.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Conditions {
    /// Nodes whose process is down, paused, starting or stopping.
    pub down: BTreeSet<NodeId>,
    /// Nodes with a disk that is slow, hangs or fails.
    pub without_disk: BTreeSet<NodeId>,
    /// Nodes with a disk that does not sync. Its page cache works.
    pub without_syncs: BTreeSet<NodeId>,
    /// Nodes for which an operation hangs, or a read has failed; with the log directory, if the others work.
    pub bad_disks: BTreeSet<(NodeId, Option<u32>)>,
    /// Pairs of nodes between which packets are late or lost, the lower id first.
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// Those of them between which some packets still arrive.
    pub leaky: BTreeSet<(NodeId, NodeId)>,
}

impl Conditions {
    /// Stands for all clients in `cut`.
    pub const CLIENTS: NodeId = NodeId(-1);

    /// Whether a node can append records, and sync them if that is needed.
    pub(crate) fn can_write(&self, node: NodeId, needs_sync: bool) -> bool {
        !(self.down.contains(&node)
            || self.without_disk.contains(&node)
            || needs_sync && self.without_syncs.contains(&node))
    }

    pub(crate) fn are_connected(&self, a: NodeId, b: NodeId) -> bool {
        !self.cut.contains(&(a.min(b), a.max(b)))
    }
}

/// The longest time until TCP sends a lost packet again: first after 0.2 s, and then after twice the time before, six times.
const RETRANSMISSION_NS: u64 = 200_000_000 * 63;
/// The number of former periods that are remembered.
const REMEMBERED: usize = 100;

/// A time without any change of the conditions.
#[derive(Clone, Debug, Default)]
struct Period {
    conditions: Conditions,
    /// When the effects of earlier faults were over.
    calm_since: SimTime,
    /// `None` for the current period.
    until: Option<SimTime>,
}

/// The voters of one quorum, and whether each still has the disk with which it became one.
pub(crate) type VoterList = Vec<(NodeId, bool)>;

/// The conditions so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Surroundings {
    now: Period,
    /// Oldest first.
    past: VecDeque<Period>,
    /// When each pair of nodes was cut off from each other.
    cut_at: LeanMap<(NodeId, NodeId), SimTime>,
    /// The nodes whose process has ended, and that do not work again yet.
    stopped: BTreeSet<NodeId>,
    /// When each node last worked again after the end of a process.
    restarted: LeanMap<NodeId, SimTime>,
    /// Since when each broker is fenced.
    fenced: LeanMap<NodeId, SimTime>,
    /// When each broker last held back replication because of a throttle.
    throttled_at: LeanMap<NodeId, SimTime>,
    /// When a link or a disk last recovered. A request from before may hang until its timeout.
    unblocked: Option<SimTime>,
    active_controller: Option<NodeId>,
    /// The epoch of the active controller. `None` once it cannot lead again without an election.
    controller_epoch: Option<LeaderEpoch>,
    /// The active controller has been down since it last committed a change of a partition.
    may_elect: bool,
    /// The nodes that have followed any controller, and whether they have found the active one.
    followers: LeanMap<NodeId, bool>,
    /// The committed voters and all that may replace them. Empty while the voters are the configured ones.
    possible_voters: Vec<VoterList>,
    /// Increases with each change that can affect a deadline.
    pub(crate) version: u64,
}

impl Surroundings {
    pub(crate) fn conditions(&self) -> &Conditions {
        &self.now.conditions
    }

    /// Nothing has disturbed the cluster since then, and the effects of earlier faults are over.
    pub(crate) fn calm_since(&self) -> SimTime {
        self.now.calm_since
    }

    pub(crate) fn unblocked(&self) -> Option<SimTime> {
        self.unblocked
    }

    /// Something happened after which leaders may need as long as after a fault. For example, a new controller gives every broker
    /// a new session.
    pub(crate) fn disturbed(&mut self, at: SimTime) {
        self.begin(at, self.now.calm_since.max(at), self.now.conditions.clone());
    }

    /// A node became the leader of the quorum.
    pub(crate) fn controller_elected(&mut self, at: SimTime, node: NodeId, epoch: LeaderEpoch) {
        (self.active_controller, self.may_elect) = (Some(node), false);
        self.controller_epoch = Some(epoch);
        self.followers.iter_mut().for_each(|(follower, has_found)| *has_found = *follower == node);
        self.disturbed(at);
    }

    /// A node entered an epoch of the quorum. A later epoch ends the term of the active controller.
    pub(crate) fn quorum_epoch_entered(&mut self, epoch: LeaderEpoch) {
        self.version += u64::from(self.controller_epoch.take_if(|active| *active < epoch).is_some());
    }

    /// The leader of the quorum in `epoch` resigned.
    pub(crate) fn controller_resigned(&mut self, epoch: LeaderEpoch) {
        self.version += u64::from(self.controller_epoch.take_if(|active| *active == epoch).is_some());
    }

    /// Whether the active controller is down or its term has ended, and no other one has been elected yet.
    pub(crate) fn awaits_election(&self) -> bool {
        let is_gone = |node: NodeId| self.controller_epoch.is_none() || self.conditions().down.contains(&node);
        self.active_controller.is_some_and(is_gone)
    }

    pub(crate) fn possible_voters(&self) -> &[VoterList] {
        &self.possible_voters
    }

    /// A leader that has removed itself resigns, so an election may follow.
    pub(crate) fn voters_changed(&mut self, at: SimTime, possible: Vec<VoterList>) {
        self.possible_voters = possible;
        self.may_elect |= self.is_controller_leaving();
        self.disturbed(at);
    }

    fn is_controller_leaving(&self) -> bool {
        let lacks = |node: NodeId| self.possible_voters.iter().any(|voters| !voters.contains(&(node, true)));
        self.active_controller.is_some_and(lacks)
    }

    /// `node` follows `leader` in the quorum.
    pub(crate) fn controller_found(&mut self, node: NodeId, leader: NodeId) {
        self.version += 1;
        self.followers.insert(node, self.active_controller.is_none_or(|active| active == leader));
    }

    /// Whether `node` has not found the controller since its election.
    pub(crate) fn is_searching(&self, node: NodeId) -> bool {
        self.followers.get(&node) == Some(&false)
    }

    /// The controller committed a change of a partition.
    pub(crate) fn registered(&mut self) {
        let may_elect = self.active_controller.is_some_and(|node| self.conditions().down.contains(&node))
            || self.is_controller_leaving();
        self.version += u64::from(may_elect != self.may_elect);
        self.may_elect = may_elect;
    }

    /// Whether brokers may have to wait for a new controller to get the latest metadata.
    pub(crate) fn may_elect(&self) -> bool {
        self.may_elect
    }

    /// The controller fenced or unfenced a broker.
    pub(crate) fn fencing_changed(&mut self, at: SimTime, broker: NodeId, is_fenced: bool) {
        if is_fenced != self.fenced.contains_key(&broker) {
            if is_fenced {
                self.fenced.insert(broker, at)
            } else {
                self.fenced.remove(&broker)
            };
            self.disturbed(at);
        }
    }

    /// The replicas for which a leader may wait: the ISR, and every other one that is not fenced. As in Kafka, a replica that
    /// has caught up counts even before the leader proposes to add it to the ISR.
    pub(crate) fn counted(&self, isr: &[NodeId], replicas: &[NodeId]) -> impl Iterator<Item = NodeId> {
        let counts = |replica: &NodeId| isr.contains(replica) || !self.fenced.contains_key(replica);
        replicas.iter().copied().filter(counts)
    }

    pub(crate) fn throttled(&mut self, at: SimTime, broker: NodeId) {
        self.version += 1;
        self.throttled_at.insert(broker, at);
    }

    pub(crate) fn has_throttled(&self, broker: NodeId, since: SimTime) -> bool {
        self.throttled_at.get(&broker).is_some_and(|at| *at >= since)
    }

    pub(crate) fn process_ended(&mut self, node: NodeId) {
        self.stopped.insert(node);
        if self.active_controller == Some(node) {
            self.controller_epoch = None;
        }
    }

    pub(crate) fn has_restarted_since(&self, node: NodeId, time: SimTime) -> bool {
        self.restarted.get(&node).is_some_and(|at| *at > time)
    }

    pub(crate) fn change(&mut self, at: SimTime, conditions: Conditions) {
        for node in self.now.conditions.down.difference(&conditions.down) {
            if self.stopped.remove(node) {
                self.restarted.insert(*node, at);
            }
        }
        self.may_elect |= self.active_controller.is_some_and(|node| conditions.down.contains(&node));
        // The longer a link was cut, the later TCP sends again what was lost.
        let ended = self.cut_at.iter().filter(|(pair, _)| !conditions.cut.contains(pair));
        let delays = ended.map(|(_, since)| at.0.saturating_sub(since.0).max(RETRANSMISSION_NS));
        let longest = delays.max().unwrap_or(0);
        let before = self.conditions();
        if !(before.cut.is_empty() && before.without_disk.is_empty() && before.without_syncs.is_empty()) {
            self.unblocked = self.unblocked.max(Some(SimTime(at.0.saturating_add(longest))));
        }
        self.cut_at.retain(|pair, _| conditions.cut.contains(pair));
        for pair in &conditions.cut {
            self.cut_at.entry(*pair).or_insert(at);
        }
        self.begin(at, self.now.calm_since.max(SimTime(at.0.saturating_add(longest))), conditions);
    }

    fn begin(&mut self, at: SimTime, calm_since: SimTime, conditions: Conditions) {
        self.version += 1;
        let former = std::mem::replace(&mut self.now, Period { conditions, calm_since, until: None });
        if self.past.len() == REMEMBERED {
            self.past.pop_front();
        }
        self.past.push_back(Period { until: Some(at), ..former });
    }

    /// The longest time between `from` and `to` in which nothing disturbed a broker that clients can use. `None` if there was
    /// no such time.
    pub(crate) fn undisturbed(&self, broker: NodeId, from: SimTime, to: SimTime) -> Option<Duration> {
        let periods = self.past.iter().chain([&self.now]).rev();
        let periods = periods.take_while(|period| period.until.is_none_or(|until| until > from));
        let working = periods.filter(|Period { conditions, .. }| {
            conditions.can_write(broker, false) && conditions.are_connected(Conditions::CLIENTS, broker)
        });
        let times = working.filter_map(|period| {
            let until = period.until.unwrap_or(to).min(to);
            until.0.checked_sub(period.calm_since.max(from).0)
        });
        times.max().map(Duration::from_nanos)
    }

    /// Whether a node gets new records of the metadata log: most controllers work, and the node is connected to them. A voter
    /// replays only what it has synced.
    pub(crate) fn gets_metadata(&self, ctx: &Context, node: NodeId) -> bool {
        let now = self.conditions();
        let serve = |voters: &mut dyn ExactSizeIterator<Item = (NodeId, bool)>| {
            let (all, mut working) = (voters.len(), 0);
            for (voter, _) in voters.filter(|(voter, has_its_disk)| *has_its_disk && now.can_write(*voter, true)) {
                if !now.are_connected(node, voter) {
                    return false;
                }
                working += 1;
            }
            working * 2 > all
        };
        let is_served = match self.possible_voters.as_slice() {
            [] => serve(&mut ctx.voters.iter().map(|voter| (*voter, true))),
            possible => possible.iter().all(|voters| serve(&mut voters.iter().copied())),
        };
        is_served && !(ctx.voters.contains(&node) && now.without_syncs.contains(&node))
    }

    /// How long a leader may take to commit a record, and whether all replicas work for which it may wait. `None` if it may
    /// take forever.
    pub(crate) fn patience(
        &self,
        ctx: &Context,
        rules: PartitionRules,
        leader: NodeId,
        isr: &[NodeId],
        replicas: &[NodeId],
        can_follow: impl Fn(NodeId) -> bool,
    ) -> Option<(Duration, bool)> {
        let (patience, now) = (ctx.patience?, self.conditions());
        let works = |node: &NodeId| {
            now.can_write(*node, rules.flush_before_ack) && now.are_connected(leader, *node) && can_follow(*node)
        };
        let working: Vec<NodeId> = isr.iter().copied().filter(works).collect();
        let min_isr = rules.effective_min_isr(replicas) as usize;
        if !working.contains(&leader) || working.len() < min_isr {
            return None;
        }
        // A leader that was cut off from the controllers before they fenced a replica still counts it.
        let cut_off =
            ctx.voters.iter().filter_map(|voter| self.cut_at.get(&(leader.min(*voter), leader.max(*voter)))).min();
        if cut_off.is_some_and(|since| replicas.iter().any(|replica| self.fenced.get(replica) > Some(since))) {
            return None;
        }
        let mut others = self.counted(isr, replicas).filter(|replica| !works(replica)).peekable();
        if others.peek().is_none() {
            return Some((patience.commit, true));
        }
        // The others must be fenced or leave the ISR first. That takes a majority of the controllers, and the leader must reach them.
        let voters: Vec<NodeId> = ctx.voters.iter().copied().filter(|voter| now.can_write(*voter, true)).collect();
        if !voters.iter().chain(&working).all(|node| self.gets_metadata(ctx, *node)) {
            return None;
        }
        let reaches = |a: NodeId, b: NodeId| now.are_connected(a, b) || now.leaky.contains(&(a.min(b), a.max(b)));
        let is_silent = |node: NodeId| now.down.contains(&node) || !voters.iter().any(|voter| reaches(node, *voter));
        Some((if others.all(is_silent) { patience.fencing } else { patience.lag }, false))
    }
}
