//! Removals of records, with the files that the broker has at that moment.

use super::WhiteBox;
use crate::evidence::cite;
use crate::evidence::context::seconds;
use crate::evidence::history::SimTime;
use crate::invariants::removal::compaction::{self, Rewrite};
use crate::invariants::removal::{Log, RemovalRules, StoredBatch, StoredSegment, pruning, retention};
use crate::registry::{CLEANED_RECORDS, DELETED_SEGMENTS, QUORUM_SNAPSHOT};
use crate::verdict::about;
use broker_types::observation::{Cleaned, Decided, Expired, LogStart};
use broker_types::{NodeId, Offset, ProducerEpoch, TopicIdPartition};

impl WhiteBox {
    /// Checks that `node`, whose log has these `segments`, may give up the records below an offset. If so, other checks do not miss them.
    pub fn expired(
        &mut self,
        at: SimTime,
        node: NodeId,
        fact: &Expired,
        rules: RemovalRules,
        segments: &[StoredSegment],
    ) {
        let &Expired { partition, until, decided } = fact;
        self.findings.opportunity(DELETED_SEGMENTS, 1);
        let mut log = self.log(node, partition, decided, rules, segments);
        if rules.tiering.is_none() {
            // Once tiering is off, a log has lost what it has offloaded, even if those files are not removed yet.
            let replica = self.partitions.find(partition).and_then(|set| set.lineage.find(node));
            log.start = log.start.max(replica.and_then(|one| one.past.bounds.latest().offloaded).unwrap_or_default());
        }

        let tiered = self.both_tiers(node, partition, log);
        let Some(wrong) = retention::too_early(Log { segments: tiered.as_deref().unwrap_or(segments), ..log }, until)
        else {
            return self.deletion_requested(partition, until);
        };
        let ctx = &self.ctx;
        self.findings.find(DELETED_SEGMENTS, ctx, None, Some(at), || {
            let (name, node, at) = (ctx.partition_name(partition), ctx.node_name(node), seconds(at));
            let what = format!("{name}: {node} let the records below offset {until} expire at {at}");
            about(ctx, partition, Some(until + -1), vec![what, wrong])
        });
    }

    /// Checks a new start of a partition of `__share_group_state`, before it is observed. The records below `committed` can replace
    /// earlier ones. `segments` reads the log of `node`, unless it is damaged.
    pub fn pruned(
        &mut self,
        at: SimTime,
        node: NodeId,
        &LogStart { partition, log_start }: &LogStart,
        committed: Offset,
        segments: &dyn Fn() -> Option<Vec<StoredSegment>>,
    ) {
        // A follower adopts the start of its leader, possibly before it has the later snapshots.
        if log_start <= self.deleted_below(partition) {
            return;
        }
        self.deletion_requested(partition, log_start);
        let Some(mut segments) = segments() else { return self.findings.lacks_evidence(DELETED_SEGMENTS) };
        let former = self.partitions.get(partition).log_of(node).map_or(Offset::ZERO, |log| log.start());
        segments.iter_mut().for_each(|segment| segment.batches.retain(|batch| batch.last >= former));

        self.findings.opportunity(DELETED_SEGMENTS, 1);
        let (Some(needed), ctx) = (pruning::first_needed(&segments, log_start, committed), &self.ctx) else { return };
        self.findings.find(DELETED_SEGMENTS, ctx, None, Some(at), || {
            let (name, node, at) = (ctx.partition_name(partition), ctx.node_name(node), seconds(at));
            let what = format!("{name}: {node} gave up the records below offset {log_start} at {at}");
            let why = format!("no committed snapshot replaces the state of a share group at offset {needed}");
            about(ctx, partition, Some(needed), vec![what, why])
        });
    }

    /// Checks the `new` segment by which `node` replaces some of the `old` ones.
    pub fn rewritten(
        &mut self,
        at: SimTime,
        node: NodeId,
        fact: &Cleaned,
        rules: RemovalRules,
        (old, new): (&[StoredSegment], &[StoredBatch]),
    ) {
        self.records_removed(at, fact, new);
        self.check_rewrite(at, node, fact, rules, (old, new), None);
    }

    /// Like [`Self::rewritten`], but only checks. With `producer_epoch`, which returns the epoch of the old batch at an
    /// offset, Apache Kafka's rule decides which batch of a producer must stay.
    pub fn check_rewrite(
        &mut self,
        at: SimTime,
        node: NodeId,
        fact: &Cleaned,
        rules: RemovalRules,
        (old, new): (&[StoredSegment], &[StoredBatch]),
        producer_epoch: Option<&dyn Fn(Offset) -> Option<ProducerEpoch>>,
    ) {
        let &Cleaned { partition, from, until, decided, .. } = fact;
        self.findings.opportunity(CLEANED_RECORDS, 1);
        let idle_below = self.idle_below(partition, at).unwrap_or(until);
        let rewrite = Rewrite { range: from..until, batches: new, idle_below, producer_epoch };
        let log = self.log(node, partition, decided, rules, old);
        let Some((offset, wrong)) = compaction::mistake(log, &rewrite) else { return };
        let ctx = &self.ctx;
        self.findings.find(CLEANED_RECORDS, ctx, None, Some(at), || {
            let (name, node, at) = (ctx.partition_name(partition), ctx.node_name(node), seconds(at));
            let what = format!("{name}: {node} cleaned its log from offset {from} up to {until} at {at}");
            about(ctx, partition, Some(offset), vec![what, wrong])
        });
    }

    /// A cleaner has kept only the records of these batches. Unlike [`Self::rewritten`], it does not check that.
    pub fn records_removed(&mut self, at: SimTime, fact: &Cleaned, new: &[StoredBatch]) {
        let (lineage, mut next) = (&mut self.partitions.get(fact.partition).lineage, fact.from);
        for kept in new.iter().flat_map(|batch| &batch.records).map(|record| record.offset).chain([fact.until]) {
            lineage.remove(at, next..kept);
            next = kept + 1;
        }
    }

    /// `node` may have served a cleaned segment from `since` on, although its files show that only now. Call this before the fact.
    pub fn cleaned_since(&mut self, since: SimTime, node: NodeId, fact: &Cleaned) {
        if let Some(replica) = self.partitions.get(fact.partition).lineage.find_mut(node) {
            replica.compacted(since, fact.until);
        }
    }

    /// The cleaner of `node` is writing the segment that begins at `from`. After a crash, recovery can install that
    /// segment while the high watermark is still at an old checkpoint.
    pub fn cleaner_wrote(&mut self, node: NodeId, partition: TopicIdPartition, from: Offset) {
        let set = self.partitions.get(partition);
        let high_watermark = set.high_watermark_of(node);
        if let Some(replica) = set.lineage.find_mut(node) {
            replica.cleaner_watermarks.insert(from, high_watermark);
        }
    }

    /// The newest metadata snapshot on the disk of `node` ends at `end`.
    pub fn snapshot_stored(&mut self, node: NodeId, end: Offset) {
        if let Some(replica) = self.partitions.get(TopicIdPartition::METADATA).lineage.find_mut(node) {
            replica.snapshot = end;
        }
    }

    /// A cleaner has rewritten segments that cannot be read, so any of their records may be gone.
    pub fn rewritten_unseen(&mut self, at: SimTime, fact: &Cleaned) {
        self.findings.lacks_evidence(CLEANED_RECORDS);
        self.partitions.get(fact.partition).lineage.remove(at, fact.from..fact.until);
    }

    /// A snapshot of `node` was compared with a replay of the metadata log up to `end`.
    pub fn snapshot_compared(&mut self, at: SimTime, node: NodeId, end: Offset, difference: Option<String>) {
        self.findings.opportunity(QUORUM_SNAPSHOT, 1);
        let (Some(difference), ctx) = (difference, &self.ctx) else { return };
        self.findings.find(QUORUM_SNAPSHOT, ctx, None, Some(at), || {
            let (node, at) = (ctx.node_name(node), seconds(at));
            cite::partition(ctx.partition_name(TopicIdPartition::METADATA));
            vec![format!("{node} has a wrong snapshot of the metadata below offset {end} at {at}"), difference]
        });
    }

    pub(super) fn log<'a>(
        &mut self,
        node: NodeId,
        partition: TopicIdPartition,
        decided: Decided,
        rules: RemovalRules,
        segments: &'a [StoredSegment],
    ) -> Log<'a> {
        let set = self.partitions.get(partition);
        let start = set.log_of(node).map_or(Offset::ZERO, |log| log.start());
        Log { segments, start, high_watermark: set.high_watermark_of(node), rules, now: decided.wall_ms }
    }
}
