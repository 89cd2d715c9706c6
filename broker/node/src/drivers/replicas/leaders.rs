//! The leaders that this broker's followers fetch from: one connection to each, with one request at a time.

use super::super::fetcher::{self, Plan, Positions};
use crate::mailbox::replicas::{FetchOutcome, Fetched, FetchedResult, ReplicaMessage};
use crate::node::Node;
use broker_core::metadata::MetadataImage;
use broker_core::partition::{FetchPosition, FetchResult};
use broker_core::throttle::{Side, Throttle, Traffic};
use broker_types::lean::{Entry, LeanMap, LeanSet};
use broker_types::{Mark, MonoTime, NodeId, Observation, Offset, TopicIdPartition, TopicName};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

pub(super) struct Leaders {
    node: Arc<Node>,
    /// Receives the responses.
    replicas: mpsc::Sender<ReplicaMessage>,
    /// There are few, and each turn of the driver visits them all.
    leaders: Vec<Leader>,
    /// The only leader that can have a position of each partition.
    sources: LeanMap<TopicIdPartition, NodeId>,
    throttle: Throttle,
}

struct Leader {
    id: NodeId,
    fetcher: mpsc::Sender<Plan>,
    restarts: mpsc::Sender<()>,
    /// A request is in flight.
    busy: bool,
    /// Where each partition fetches next, and not before which time.
    positions: LeanMap<TopicIdPartition, (MonoTime, FetchPosition)>,
    /// The positions in the leader's fetch session (KIP-227). Empty if it has none for this broker.
    session: LeanMap<TopicIdPartition, FetchPosition>,
    /// The partitions whose position is not the one in the session.
    changed: LeanSet<TopicIdPartition>,
    /// Without a session, no position is due before this time. `None` if there is none.
    first_due: Option<MonoTime>,
    /// When each partition last got records without a session. Within one, the leader decides whose turn it is.
    served: LeanMap<TopicIdPartition, MonoTime>,
    /// Partitions that need the leader's log start and log end first.
    out_of_range: VecDeque<(TopicIdPartition, TopicName, FetchPosition)>,
    /// Partitions whose last records are being written, and synced if `flush.messages` is 1.
    writing: LeanSet<TopicIdPartition>,
    /// The next fetch confirms these records. It waits for them until this time.
    holds_until: MonoTime,
    /// The last high watermark of each throttled partition. The leader waits for a follower that has reached it.
    high_watermarks: LeanMap<TopicIdPartition, Offset>,
}

impl Leader {
    /// The time before which no fetch is sent.
    fn held_until(&self) -> MonoTime {
        if self.writing.is_empty() { MonoTime(0) } else { self.holds_until }
    }

    /// When the next fetch is due; `None` if there is nothing to fetch.
    fn due(&self) -> Option<MonoTime> {
        let due = if self.session.is_empty() { self.first_due } else { Some(MonoTime(0)) };
        due.map(|due| due.max(self.held_until()))
    }

    fn find_first_due(&mut self) {
        self.first_due = self.positions.values().map(|(due, _)| *due).min();
    }

    /// Stops fetching from the position in the session. The replica chooses the next one.
    fn leave(&mut self, partition: TopicIdPartition, position: FetchPosition) {
        if let Entry::Occupied(next) = self.positions.entry(partition)
            && next.get().1 == position
        {
            next.remove();
            self.changed.insert(partition);
        }
    }

    fn begin_session(&mut self) {
        self.session.clear();
        self.changed = self.positions.keys().copied().collect();
        self.find_first_due();
    }

    /// Returns the changes to the session for the next request. `None` if there is nothing to fetch.
    /// `held_until` says how long a throttle keeps a partition out of the session.
    fn next_fetch(
        &mut self,
        now: MonoTime,
        held_until: impl Fn(TopicIdPartition) -> Option<MonoTime>,
    ) -> Option<Positions> {
        let begins_session = self.session.is_empty();
        let (mut listed, mut forgotten) = (Vec::new(), Vec::new());
        self.changed.retain(|&partition| {
            let mut next = self.positions.get_mut(&partition);
            // As in Kafka, a throttle only holds back a follower that lags.
            if let Some((due, position)) = next.as_deref_mut().filter(|(due, _)| *due <= now)
                && self.high_watermarks.get(&partition).is_none_or(|committed| position.offset < *committed)
            {
                *due = held_until(partition).unwrap_or(*due);
            }
            if let Some((_, position)) = next.as_deref().filter(|(due, _)| *due <= now) {
                self.session.insert(partition, *position);
                listed.push((partition, *position));
                return false;
            }
            if self.session.remove(&partition).is_some() {
                forgotten.push(partition);
            }
            next.is_some()
        });
        if begins_session {
            // The partition that has waited longest comes first, because only there does a large batch fit (KIP-74).
            listed.sort_by_cached_key(|(partition, _)| self.served.get(partition).copied());
        }
        if self.session.is_empty() {
            self.find_first_due();
            return None;
        }
        Some(Positions { listed, forgotten, begins_session })
    }
}

impl Leaders {
    pub(super) fn new(node: Arc<Node>, replicas: mpsc::Sender<ReplicaMessage>) -> Self {
        Leaders { node, replicas, leaders: Vec::new(), sources: LeanMap::new(), throttle: Throttle::default() }
    }

    /// Reads the throttles of both sides.
    pub(super) fn configure_throttles(&mut self, image: &MetadataImage) {
        let (own, file) = (self.node.config.node_id, &self.node.config.given);
        self.throttle.configure(Side::Follower, image, own, file);
        self.node.leader_throttle.lock().expect("never held across a panic").configure(Side::Leader, image, own, file);
    }

    /// Fetches from `position` after `delay`. Replaces the partition's earlier position.
    pub(super) fn fetch(&mut self, partition: TopicIdPartition, position: FetchPosition, delay: Duration) {
        self.withdraw(partition);
        let due = if delay.is_zero() { MonoTime(0) } else { self.node.env.mono() + delay };
        self.sources.insert(partition, position.leader);
        let leader = self.leader(position.leader);
        leader.positions.insert(partition, (due, position));
        leader.first_due = Some(leader.first_due.map_or(due, |first| first.min(due)));
        // After a response without records, a replica fetches from the same offset again. The session has that position, and only its
        // number changes. While a request is in flight, the number must stay, because it identifies the response.
        let numbered = |known: &FetchPosition| FetchPosition { number: position.number, ..*known } == position;
        if !leader.busy && delay.is_zero() && leader.session.get(&partition).is_some_and(numbered) {
            leader.session.insert(partition, position);
            leader.changed.remove(&partition);
        } else {
            leader.changed.insert(partition);
        }
    }

    /// Asks for the leader's log start and log end, because `position` is out of range.
    pub(super) fn ask_offsets(&mut self, partition: TopicIdPartition, topic: TopicName, position: FetchPosition) {
        self.stop(partition);
        self.leader(position.leader).out_of_range.push_back((partition, topic, position));
    }

    pub(super) fn stop(&mut self, partition: TopicIdPartition) {
        self.withdraw(partition);
        self.sources.remove(&partition);
        for leader in &mut self.leaders {
            leader.high_watermarks.remove(&partition);
            leader.served.remove(&partition);
        }
    }

    /// Removes what a partition was to ask next.
    fn withdraw(&mut self, partition: TopicIdPartition) {
        let source = self.sources.get(&partition).copied();
        for leader in &mut self.leaders {
            if source == Some(leader.id) && leader.positions.remove(&partition).is_some() {
                leader.changed.insert(partition);
            }
            if !leader.writing.is_empty() {
                leader.writing.remove(&partition);
            }
            leader.out_of_range.retain(|(other, ..)| *other != partition);
        }
    }

    /// Gives up the connection to a broker that has registered a new process.
    pub(super) fn restarted(&self, broker: NodeId) {
        if let Some(leader) = self.leaders.iter().find(|one| one.id == broker) {
            let _ = leader.restarts.try_send(());
        }
    }

    /// Records that the request in flight to `leader` has ended.
    pub(super) fn answered(&mut self, leader: NodeId) {
        if let Some(leader) = self.leaders.iter_mut().find(|one| one.id == leader) {
            leader.busy = false;
        }
    }

    /// Records the end of a fetch. Returns the answers for the replicas.
    pub(super) fn fetched(&mut self, image: &MetadataImage, leader: NodeId, outcome: FetchOutcome) -> Vec<Fetched> {
        self.answered(leader);
        let Some(leader) = self.leaders.iter_mut().find(|one| one.id == leader) else { return Vec::new() };
        let (answers, is_session) = match outcome {
            FetchOutcome::Answered { answers, is_session } => (answers, is_session),
            FetchOutcome::SessionLost => (Vec::new(), false),
            FetchOutcome::Failed(error) => {
                let failed = || FetchedResult::Other(FetchResult::Error(error));
                (leader.session.keys().map(|partition| (*partition, failed())).collect(), false)
            }
        };
        let mut fetched = Vec::with_capacity(answers.len());
        for (partition, result) in answers {
            if let FetchedResult::Records { batches, high_watermark, .. } = &result
                && let Some(traffic) = self.throttle.traffic(image, partition, self.node.config.node_id)
            {
                let bytes = batches.iter().map(|batch| batch.bytes().len()).sum();
                self.throttle.record(self.node.env.mono(), traffic, bytes);
                leader.high_watermarks.insert(partition, *high_watermark);
            }
            if let Some(position) = leader.session.get(&partition).copied() {
                leader.leave(partition, position);
                fetched.push(Fetched { partition, position, result });
            }
        }
        if !is_session {
            leader.begin_session();
        }
        let has_records = |answer: &&Fetched| match &answer.result {
            FetchedResult::Records { batches, .. } => !batches.is_empty(),
            FetchedResult::Other(_) => false,
        };
        // Unlike `clear`, this keeps the set's memory.
        leader.writing.retain(|_| false);
        leader.writing.extend(fetched.iter().filter(has_records).map(|answer| answer.partition));
        if !leader.writing.is_empty() {
            let now = self.node.env.mono();
            if !is_session {
                leader.served.extend(leader.writing.iter().map(|partition| (*partition, now)));
            }
            // Without these partitions, the next fetch could last as long.
            leader.holds_until = now + self.node.config.settings.replica_fetch_wait_max;
        }
        fetched
    }

    /// Returns when the next fetch is due.
    pub(super) fn wakeup(&self) -> Option<MonoTime> {
        self.leaders.iter().filter(|leader| !leader.busy).filter_map(Leader::due).min()
    }

    /// Sends each idle leader what is due.
    pub(super) fn send_requests(&mut self, image: &MetadataImage) {
        let mut now = None;
        for leader in self.leaders.iter_mut().filter(|leader| !leader.busy) {
            let plan = if let Some((partition, topic, position)) = leader.out_of_range.pop_front() {
                Plan::Offsets { partition, topic, position }
            } else {
                let Some(due) = leader.due() else { continue };
                let now = *now.get_or_insert_with(|| self.node.env.mono());
                let held_until = |partition| {
                    let traffic = self.throttle.traffic(image, partition, self.node.config.node_id);
                    let until = traffic
                        .filter(|traffic| *traffic == Traffic::CatchingUp)
                        .and_then(|_| self.throttle.held_until(now));
                    until.inspect(|_| self.node.observe(Observation::Mark(Mark::ReplicationThrottled)))
                };
                let next = if due <= now { leader.next_fetch(now, held_until) } else { None };
                let Some(positions) = next else { continue };
                Plan::Fetch(positions)
            };
            leader.busy = true;
            // Fails only while the node stops.
            let _ = leader.fetcher.try_send(plan);
        }
    }

    fn leader(&mut self, id: NodeId) -> &mut Leader {
        let (node, replicas) = (&self.node, &self.replicas);
        let index = self.leaders.iter().position(|leader| leader.id == id).unwrap_or(self.leaders.len());
        if index == self.leaders.len() {
            let ((fetcher, plans), (restarts, restarted)) = (mpsc::channel(1), mpsc::channel(1));
            node.env.go("replica-fetcher", fetcher::run(node.clone(), id, plans, restarted, replicas.clone()));
            self.leaders.push(Leader {
                id,
                fetcher,
                restarts,
                busy: false,
                positions: LeanMap::new(),
                session: LeanMap::new(),
                changed: LeanSet::new(),
                first_due: None,
                served: LeanMap::new(),
                out_of_range: VecDeque::new(),
                writing: LeanSet::new(),
                holds_until: MonoTime(0),
                high_watermarks: LeanMap::new(),
            });
        }
        &mut self.leaders[index]
    }
}
