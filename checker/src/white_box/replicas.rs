//! The facts of replicas: their logs and their roles.

use super::WhiteBox;
use crate::evidence::context::Context;
use crate::evidence::context::WrittenSnapshot;
use crate::evidence::end_state::BatchEnd;
use crate::evidence::history::SimTime;
use crate::evidence::ledger::Reason;
use crate::findings::Source;
use crate::invariants::isr::proposals::Proposals;
use crate::invariants::replication::cleanup;
use crate::log_history::tree::Comparison;
use broker_types::observation::Appended;
use broker_types::{LeaderEpoch, Mark, NodeId, Observation, Offset, ReplicaRole, TopicIdPartition};

/// What a fact has changed in its partition.
#[derive(Clone, Copy, Default)]
pub(super) struct Change {
    /// No replica had reported this batch before.
    pub(super) is_new_batch: bool,
    /// The epoch of a leader that may lack committed records, and why Kafka allows that.
    pub(super) gave_up: Option<(LeaderEpoch, Reason)>,
}

impl WhiteBox {
    pub(super) fn observe_replica(
        &mut self,
        at: SimTime,
        node: NodeId,
        incarnation: u32,
        fact: &Observation,
    ) -> Change {
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        let (out, partitions) = (&mut self.findings, &mut self.partitions);
        let mut change = Change::default();
        match fact {
            Observation::Appended(fact) => change.is_new_batch = self.appended(at, node, incarnation, fact),
            Observation::HighWatermark(fact) => {
                let set = partitions.get(fact.partition);
                set.high_watermark_moved(source, out, fact);
                if fact.role == broker_types::ReplicaRole::Leader {
                    self.eligible.high_watermark_moved(source, out, set, fact.high_watermark);
                }
                if set.is_registered_leader(node) {
                    set.progressed(&self.ctx, &self.surroundings, at, out);
                }
                if fact.partition == TopicIdPartition::METADATA && fact.high_watermark < partitions.registered_after {
                    partitions.all_mut().iter_mut().for_each(|set| set.replayed(node, fact.high_watermark, at));
                }
            }
            Observation::Acknowledged(fact) => {
                partitions.get(fact.partition).acknowledged(source, out, fact);
            }
            Observation::LogLoaded(fact) => {
                self.lost_folders.remove(&(node, source.partition(fact.partition)));
                partitions.get(fact.partition).loaded(source, out, fact);
            }
            Observation::Truncated(fact) => partitions.get(fact.partition).truncated(source, out, fact),
            Observation::LogStart(fact) => {
                partitions.get(fact.partition).log_start_moved(source, out, fact);
                let start = self.ctx.log_starts.entry(fact.partition).or_default();
                *start = fact.log_start.max(*start);
            }
            Observation::SegmentsDeleted(fact) => {
                cleanup::segments_deleted(source, out, partitions.get(fact.partition), fact);
            }
            Observation::Cleaned(fact) => {
                cleanup::cleaned(source, out, partitions.get(fact.partition), fact);
                partitions.get(fact.partition).cleaned(source, fact.until);
                let until = self.ctx.cleaned_below.entry(fact.partition).or_default();
                *until = fact.until.max(*until);
            }
            Observation::TransactionMarker(fact) => partitions.get(fact.partition).lineage.decided(node, fact),
            Observation::SnapshotWritten(fact) => {
                let log_start = partitions.get(fact.partition).has_snapshot(source, fact.end);
                let written = WrittenSnapshot { at: source.at, end: fact.end, log_start };
                self.ctx.snapshots.entry((node, incarnation)).or_default().push(written);
            }
            Observation::SnapshotLoaded(fact) => partitions.get(fact.partition).snapshot_loaded(source, fact),

            Observation::BecameLeader(fact) => {
                self.registrations.became_leader(source, fact);
                let set = partitions.get(fact.partition);
                set.informed(&self.ctx, &self.surroundings, node, at);
                change.gave_up = set.became_leader(source, out, fact);
                let copied_from = set.copied_from(node);
                if copied_from > Offset::ZERO || self.ctx.copied_from.contains_key(&fact.partition) {
                    self.ctx.copied_from.entry(fact.partition).or_default().push((fact.start, copied_from));
                }
            }
            Observation::BecameFollower(fact) => {
                let set = partitions.get(fact.partition);
                set.informed(&self.ctx, &self.surroundings, node, at);
                set.became_follower(source, fact);
            }
            Observation::ReplicaRemoved(fact) => {
                self.reassignments.replica_removed(source, out, fact);
                partitions.get(fact.partition).replica_removed(source);
            }
            Observation::ReplicaFrozen(fact) => partitions.get(fact.partition).set_frozen(node, true),
            Observation::ReplicaPlaced(fact) if fact.has_moved => {
                partitions.get(fact.partition).set_frozen(node, false);
            }
            Observation::ReplicaOffline(fact) => partitions.get(fact.partition).node_down(node, at),
            Observation::ReplicaDamaged(fact) => {
                // A read can find the damage while the replica runs.
                partitions.get(fact.partition).node_down(node, at);
                self.eligible.node_started(node, false);
                self.reassignments.allow_removal(fact.partition, node);
                if self.with_dropped_directory.contains(&node) && partitions.get(fact.partition).may_lack_log(node) {
                    self.calm.disk_failed(node);
                    self.lost_folders.insert((node, source.partition(fact.partition)));
                }
                if !self.lost_folders.contains(&(node, source.partition(fact.partition))) {
                    self.directories.replica_damaged(source, out, fact);
                }
                partitions.get(fact.partition).node_lost(at, node, false);
            }
            // Its registration lacks a directory, like that of a broker that has lost one.
            Observation::DirectoryOffline(_) => self.eligible.node_started(node, false),
            Observation::IsrProposed(fact) => {
                self.proposals.proposed(source, out, partitions.get(fact.partition), fact);
            }
            Observation::IsrCommitted(fact) => {
                let set = partitions.get(fact.partition);
                set.informed(&self.ctx, &self.surroundings, node, at);
                set.isr_committed(node, &fact.isr);
                let registered = self.registrations.committed(fact.partition, fact.partition_epoch);
                Proposals::committed(source, out, fact, registered);
            }
            Observation::Mark(Mark::ReplicationThrottled) => self.surroundings.throttled(at, node),
            _ => {}
        }
        change
    }

    /// A replica takes its next role in several steps. Until [`Self::role_changed`], it may refuse requests for either role.
    pub fn role_changing(&mut self, at: SimTime, node: NodeId, partition: TopicIdPartition) {
        self.partitions
            .get(partition)
            .lineage
            .find_mut(node)
            .into_iter()
            .for_each(|replica| replica.set_changing(at, true));
    }

    pub fn role_changed(&mut self, at: SimTime, node: NodeId, partition: TopicIdPartition) {
        self.partitions
            .get(partition)
            .lineage
            .find_mut(node)
            .into_iter()
            .for_each(|replica| replica.set_changing(at, false));
    }

    /// Whether the log of `node` has offsets whose batches nobody has reported. Then [`Self::log_read`] needs its files.
    #[must_use]
    pub fn has_unknown_batches(&self, node: NodeId, partition: TopicIdPartition) -> bool {
        let replica = self.partitions.find(partition).and_then(|set| set.lineage.find(node));
        replica.is_some_and(|replica| {
            replica.log.known_from() > replica.log.start().max(self.ctx.cleaned_until(partition))
        })
    }

    /// The files of a log that `node` has just opened have these batches. It may have crashed between a write and its report.
    pub fn log_read(&mut self, node: NodeId, partition: TopicIdPartition, batches: &[BatchEnd]) {
        let (at, lineage) = (self.latest, &mut self.partitions.get(partition).lineage);
        let Some(index) = lineage.replicas.iter().position(|replica| replica.node == node) else { return };
        let (incarnation, log) = (lineage.replicas[index].incarnation, &mut lineage.replicas[index].log);
        let Some((None, unknown)) = log.parts().next_back() else { return };
        let tail = &batches[batches.partition_point(|batch| batch.base < unknown.start)..];
        let end = tail.iter().try_fold(unknown.start, |end, batch| (batch.base == end).then_some(batch.last + 1));
        if end != Some(unknown.end) || unknown.start < log.start() {
            return;
        }
        log.truncate(unknown.start);
        for &BatchEnd { base, last, leader_epoch, crc, size, producer, is_transactional, is_control, .. } in tail {
            let role = ReplicaRole::Follower;
            let batch = Appended {
                partition,
                base,
                last,
                leader_epoch,
                size,
                crc,
                producer,
                is_transactional,
                is_control,
                role,
            };
            let is_new_batch =
                self.partitions.get(partition).lineage.append(at, index, &batch) == Some(Comparison::New);
            self.observe_coordinators(at, node, incarnation, &batch.into(), Change { is_new_batch, gave_up: None });
        }
    }

    /// Returns whether no replica reported this batch before.
    fn appended(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Appended) -> bool {
        let source = Source { ctx: &self.ctx, at, node, incarnation };
        let set = self.partitions.get(fact.partition);
        let is_new = set.appended(source, &mut self.findings, fact);
        set.progressed(&self.ctx, &self.surroundings, at, &mut self.findings);
        set.copied(&self.ctx, &self.surroundings, node, fact.last, at);
        if is_new {
            let most = if self.ctx.max_batches == 0 { Context::BATCHES } else { self.ctx.max_batches };
            self.partitions.count_batch(most);
        }
        is_new
    }
}
