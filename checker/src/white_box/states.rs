//! What nodes have in memory.

use super::WhiteBox;
use crate::evidence::context::{LossKind, seconds};
use crate::evidence::history::SimTime;
use crate::invariants::node_state::idle_below;
use crate::invariants::node_state::{difference, known_from};
use crate::invariants::restart::{StoredReplica, surprise};
use crate::registry::{EXPIRY_PROGRESS, NODE_STATE};
use crate::verdict::about;
use broker_types::observation::{QuorumVote, ReplicaState};
use broker_types::{LeaderEpoch, NodeId, Offset, TopicIdPartition};
use std::collections::BTreeMap;

impl WhiteBox {
    /// Compares the state of a replica with its log. `unsynced` is the first offset that a power loss could take from its disk.
    pub fn replica_state(&mut self, at: SimTime, node: NodeId, state: &ReplicaState, unsynced: Option<Offset>) {
        let (ctx, partition) = (&self.ctx, state.partition);
        let Some(lineage) = self.partitions.find(partition).map(|set| &set.lineage) else { return };
        let Some(replica) = lineage.find(node).filter(|replica| !replica.past.bounds.latest().is_stopping) else {
            return;
        };
        // As on Linux, a failed sync leaves pages that no later one writes.
        let unsynced =
            unsynced.filter(|_| !ctx.losses.iter().any(|loss| (loss.node, loss.kind) == (node, LossKind::SyncError)));
        // The deadline follows from the timers of our broker.
        if !self.claims.are_derived
            && let Some(expired) = self.calm.producers_expired(ctx, partition, at)
        {
            let written = |id| lineage.log(&replica.log).last_of(id)?.1.written().filter(|written| *written < expired);
            let mut closed = state.producers.iter().filter(|(_, entry)| entry.transaction_start.is_none());
            self.findings.opportunity(EXPIRY_PROGRESS, 1);
            if let Some((id, written)) = closed.find_map(|(id, _)| Some((id, written(*id)?))) {
                let what = || {
                    format!(
                        "{} still has producer {id} at {}, which last wrote at {}",
                        ctx.node_name(node),
                        seconds(at),
                        seconds(written)
                    )
                };
                self.findings.find(EXPIRY_PROGRESS, ctx, None, Some(at), || about(ctx, partition, None, vec![what()]));
            }
        }
        self.findings.opportunity(NODE_STATE, 1);
        if let Some([own, right]) = difference(ctx, at, lineage.log(&replica.log), replica.horizons, state, unsynced) {
            let what =
                || format!("{}: {} has {own} at {}", ctx.partition_name(partition), ctx.node_name(node), seconds(at));
            self.findings.find(NODE_STATE, ctx, None, Some(at), || about(ctx, partition, None, vec![what(), right]));
        }
    }

    /// A producer whose last batch is below this offset may have expired in a replica by `now`. `None` if no replica
    /// of the partition has been observed.
    pub(super) fn idle_below(&self, partition: TopicIdPartition, now: SimTime) -> Option<Offset> {
        let lineage = &self.partitions.find(partition)?.lineage;
        lineage.replicas.iter().map(|replica| idle_below(&self.ctx, lineage.log(&replica.log), now)).max()
    }

    /// The value of [`Context::idle_below`](crate::Context::idle_below).
    #[must_use]
    pub fn idle_offsets(&self) -> BTreeMap<TopicIdPartition, Offset> {
        let ids = self.partitions.all().iter().map(|set| set.id());
        let offsets = ids.filter_map(|id| Some((id, self.idle_below(id, self.latest)?)));
        self.ctx.producer_expiration_ms.map(|_limit| offsets.collect()).unwrap_or_default()
    }

    /// A leader has appended a producer's batch whose timestamp was this old.
    pub fn timestamp_lagged(&mut self, lag_ms: u64) {
        if let Some(error) = &mut self.ctx.timestamp_error {
            error.lag_ms = error.lag_ms.max(lag_ms);
        }
    }

    /// Checks what a restart would find of a replica with this state.
    pub fn replica_stored(&mut self, at: SimTime, node: NodeId, state: &ReplicaState, stored: &StoredReplica) {
        let (ctx, partition) = (&self.ctx, state.partition);
        let Some(lineage) = self.partitions.find(partition).map(|set| &set.lineage) else { return };
        let Some(replica) = lineage.find(node).filter(|replica| !replica.past.bounds.latest().is_stopping) else {
            return;
        };
        // A fault may have changed the files, or kept the node from writing them.
        if self.calm.has_had_disk_fault(node) {
            return;
        }

        let log = lineage.log(&replica.log);
        self.findings.opportunity(NODE_STATE, 1);
        if let Some(why) = surprise(ctx, at, log, known_from(log, replica.horizons), state, stored) {
            let name = ctx.partition_name(partition);
            let what =
                || format!("{name}: the files of {} would mislead a restart at {}", ctx.node_name(node), seconds(at));
            self.findings.find(NODE_STATE, ctx, None, Some(at), || about(ctx, partition, None, vec![what(), why]));
        }
    }

    /// Checks the line of a replica in `file`, a checkpoint of committed offsets. A line has no topic id, so one that
    /// outlives a deleted topic applies to the next topic of that name.
    pub fn committed_offset_stored(
        &mut self,
        at: SimTime,
        node: NodeId,
        partition: TopicIdPartition,
        file: &str,
        stored: Offset,
    ) {
        let Some(committed) = self.partitions.find(partition).map(|set| set.highest_watermark) else { return };
        if self.calm.has_had_disk_fault(node) {
            return;
        }

        self.findings.opportunity(NODE_STATE, 1);
        if stored > committed {
            let ctx = &self.ctx;
            self.findings.find(NODE_STATE, ctx, None, Some(at), || {
                let name = ctx.partition_name(partition);
                let node = ctx.node_name(node);
                let what = format!("{name}: the files of {node} would mislead a restart at {}", seconds(at));
                let why = format!("{file} has offset {stored}, but no leader's high watermark was above {committed}");
                about(ctx, partition, None, vec![what, why])
            });
        }
    }

    /// A controller becomes active in `epoch`. `committed` is the latest epoch in which it has committed a record as
    /// the leader. Before that commit, the controller cannot know which of the earlier records are committed.
    pub fn controller_activated(
        &mut self,
        at: SimTime,
        node: NodeId,
        epoch: LeaderEpoch,
        committed: Option<LeaderEpoch>,
    ) {
        self.findings.opportunity(NODE_STATE, 1);
        if committed < Some(epoch) {
            let ctx = &self.ctx;
            let evidence = || {
                vec![
                    format!(
                        "{} became the active controller of quorum epoch {epoch} at {}",
                        ctx.node_name(node),
                        seconds(at)
                    ),
                    "it had not committed a record of that epoch".to_owned(),
                ]
            };
            self.findings.find(NODE_STATE, ctx, None, Some(at), evidence);
        }
    }

    /// A node counts its vote as durable, and a power loss would leave the `stored` one.
    pub fn vote_stored(&mut self, at: SimTime, node: NodeId, vote: &QuorumVote, stored: Option<(LeaderEpoch, NodeId)>) {
        self.findings.opportunity(NODE_STATE, 1);
        if !stored
            .is_some_and(|(epoch, candidate)| epoch > vote.epoch || (epoch, candidate) == (vote.epoch, vote.candidate))
        {
            let what =
                || format!("{} voted in quorum epoch {} at {}", self.ctx.node_name(node), vote.epoch, seconds(at));
            let why = "that vote was not synced to its file quorum-state".to_owned();
            self.findings.find(NODE_STATE, &self.ctx, None, Some(at), || vec![what(), why]);
        }
    }

    /// Two nodes have replayed the metadata log up to `end`. A difference has the field, and their values.
    pub fn metadata_compared(&mut self, nodes: [NodeId; 2], end: Offset, difference: Option<[String; 3]>) {
        self.findings.opportunity(NODE_STATE, 1);
        if let Some([field, left, right]) = difference {
            let [first, second] = nodes.map(|node| self.ctx.node_name(node));
            let evidence =
                || format!("at metadata offset {end}, {first} has `{left}` in {field}, and {second} has `{right}`");
            self.findings.find(NODE_STATE, &self.ctx, None, None, || vec![evidence()]);
        }
    }
}
