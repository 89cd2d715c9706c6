//! What the responses in a history show about the leaders of a partition, for clusters whose brokers were not observed.

use super::{Index, PartitionView};
use crate::evidence::history::{Acks, OpKind, Outcome, SimTime};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, NodeId, TopicIdPartition};

/// The leaders of one partition, as its clients saw them.
#[derive(Default)]
pub(super) struct SeenLeaders {
    /// The brokers that answered as the leader, or that metadata named as the leader.
    nodes: LeanSet<NodeId>,
    /// The leader epochs in all responses and records.
    epochs: LeanSet<LeaderEpoch>,
    /// The writes with acks=all that the log has kept, by the epoch of their batches.
    writes: LeanMap<LeaderEpoch, Writes>,
}

struct Writes {
    first_returned: SimTime,
    last_invoked: SimTime,
}

/// A read of a partition that lacks the newest records.
#[derive(Clone, Copy)]
pub(super) struct StaleRead {
    pub(super) node: NodeId,
    pub(super) epoch: Option<LeaderEpoch>,
    pub(super) invoked: SimTime,
}

impl SeenLeaders {
    /// Collects the leaders of every partition in the history.
    pub(super) fn of_all(index: &Index<'_>) -> LeanMap<TopicIdPartition, SeenLeaders> {
        let mut all: LeanMap<_, _> = index.partitions.iter().map(|(id, view)| (*id, Self::of(index, view))).collect();
        for at in &index.metadata {
            let OpKind::Metadata(metadata) = &index.op(*at).kind else { continue };
            for read in &*metadata.partitions {
                if let Some(leaders) = all.get_mut(&read.partition) {
                    leaders.nodes.extend(read.leader);
                    leaders.epochs.insert(read.leader_epoch);
                }
            }
        }
        all
    }

    fn of(index: &Index<'_>, view: &PartitionView) -> Self {
        let mut leaders = SeenLeaders::default();
        for (_, read) in view.tail_reads.iter().map(|at| index.tail_read(*at)) {
            leaders.nodes.insert(read.broker);
            leaders.epochs.extend(read.leader_epoch);
        }

        for (_, poll) in view.polls.iter().map(|at| index.poll(*at)) {
            if !poll.is_from_follower {
                leaders.nodes.insert(poll.broker);
            }
            leaders.epochs.extend(poll.leader_epoch);
            for read in &poll.records {
                let Some(epoch) = read.leader_epoch else { continue };
                leaders.epochs.insert(epoch);
                if poll.is_final
                    && let Some((_, op, send)) = read.value.and_then(|value| index.sender(view.id, value))
                    && let (Outcome::Ok, Acks::All, Some(returned)) = (op.outcome, send.acks, op.returned)
                {
                    let first = Writes { first_returned: returned, last_invoked: op.invoked };
                    let writes = leaders.writes.entry(epoch).or_insert(first);
                    writes.first_returned = writes.first_returned.min(returned);
                    writes.last_invoked = writes.last_invoked.max(op.invoked);
                }
            }
        }
        leaders
    }

    /// Whether the partition had an election.
    pub(super) fn has_changed(&self) -> bool {
        self.nodes.len() > 1 || self.epochs.len() > 1
    }

    fn has_other_node(&self, node: NodeId) -> bool {
        self.nodes.iter().any(|other| *other != node)
    }

    /// Whether another broker may have taken over before the read.
    pub(super) fn shows_successor(&self, read: StaleRead, has_followers: bool) -> bool {
        let Some(epoch) = read.epoch else { return self.has_other_node(read.node) };
        let has_later_epoch = self.epochs.iter().any(|other| *other > epoch);
        // The successor comes from the ISR, so the former leader cannot commit a record after the election.
        let has_committed_later = self.writes.range(..=epoch).any(|(_, writes)| writes.last_invoked > read.invoked);
        has_later_epoch && !has_committed_later && (has_followers || self.has_other_node(read.node))
    }

    /// Whether the broker that answered was a new leader, which may not have committed a record yet (KIP-207).
    pub(super) fn shows_new_leader(&self, read: StaleRead) -> bool {
        let Some(epoch) = read.epoch else { return self.has_other_node(read.node) };
        let has_earlier_epoch = self.epochs.iter().any(|other| *other < epoch);
        has_earlier_epoch && self.writes.get(&epoch).is_none_or(|writes| writes.first_returned >= read.invoked)
    }
}
