//! What open and aborted transactions hide from clients. The judge computes it from the log of the broker that answered, so
//! deposed leaders and lost records need no excuse.

mod fetches;
mod log;
mod offsets;

use crate::calls::{Call, FetchedPartition, Received};
use crate::context::{Context, seconds};
use crate::findings::{Findings, Source};
use crate::registry::{ABORTED_TRANSACTIONS, LAST_STABLE_OFFSET};
use crate::replication::replica_set::ReplicaSet;
use crate::verdict::about;
use broker_types::{NodeId, Observation, Offset, TopicIdPartition};
use fetches::Decisions;
use log::TransactionLog;
use offsets::PendingOffsets;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct Stability {
    partitions: BTreeMap<TopicIdPartition, Partition>,
    offsets: PendingOffsets,
}

#[derive(Clone, Debug, Default)]
struct Partition {
    logs: BTreeMap<NodeId, TransactionLog>,
    decisions: Decisions,
}

impl Stability {
    pub(crate) fn observe(&mut self, Source { ctx, at, node, .. }: Source<'_>, fact: &Observation) {
        match fact {
            Observation::TopicDeleted(fact) => self.offsets.deleted_topics.extend(ctx.topics.get(&fact.topic).cloned()),
            Observation::Acknowledged(_) => return,
            _ => {}
        }
        let Some(id) = fact.partition().filter(|id| *id != TopicIdPartition::METADATA) else { return };
        let Partition { logs, decisions } = self.partitions.entry(id).or_default();
        let log = logs.entry(node).or_default();
        match fact {
            Observation::Appended(batch) => log.append(at, batch),
            Observation::HighWatermark(fact) => log.set_high_watermark(fact.high_watermark),
            Observation::Truncated(fact) => log.resize(at, fact.to),
            Observation::LogLoaded(fact) => {
                log.resize(at, fact.log_end);
                log.leads_since = None;
            }
            Observation::BecameLeader(_) => log.leads_since = Some(at),
            Observation::BecameFollower(_) | Observation::ReplicaRemoved(_) | Observation::ReplicaOffline(_) => {
                log.leads_since = None;
            }
            Observation::TransactionMarker(fact) => {
                let batch = log.latest.get(&fact.producer).filter(|(offset, _)| *offset == fact.offset);
                decisions.extend(batch.map(|batch| (*batch, fact.commit)));
            }
            _ => {}
        }
    }

    pub(crate) fn fetched(&self, ctx: &Context, out: &mut Findings, call: Call, fetched: &FetchedPartition) {
        let &FetchedPartition { partition, fetch_offset, last_stable, high_watermark, .. } = fetched;
        let Some(Partition { logs, decisions }) = self.partitions.get(&partition) else { return };
        let Some(log) = logs.get(&call.broker).filter(|log| log.rewritten < call.sent && high_watermark <= log.end)
        else {
            return;
        };
        out.opportunity(LAST_STABLE_OFFSET, u64::from(!log.latest.is_empty() || last_stable != high_watermark));
        out.opportunity(ABORTED_TRANSACTIONS, u64::from(!fetched.batches.is_empty() || !fetched.aborted.is_empty()));
        let mut report = |check, offset, what: String, wrong: String| {
            out.find(check, ctx, None, Some(call.ended), || {
                let (name, broker, at) =
                    (ctx.partition_name(partition), ctx.node_name(call.broker), seconds(call.ended));
                about(ctx, partition, Some(offset), vec![format!("{name}: {broker} returned {what} at {at}"), wrong])
            });
        };
        if let Some(wrong) = fetches::wrong_last_stable(log, fetched) {
            let what = format!("last stable offset {last_stable} with high watermark {high_watermark}");
            report(LAST_STABLE_OFFSET, last_stable, what, wrong);
        }
        if let Some(wrong) = fetches::wrong_aborted(log, decisions, fetched) {
            let what = format!("a wrong list of aborted transactions for a fetch from offset {fetch_offset}");
            report(ABORTED_TRANSACTIONS, fetch_offset, what, wrong);
        }
    }

    /// The lowest and the highest last stable offset that the broker can have had with these ends of its log. They differ only
    /// if a part of the log is unknown, or was loaded or truncated.
    pub(crate) fn last_stable(
        &self,
        partition: TopicIdPartition,
        call: Call,
        log_start: Offset,
        high_watermark: Offset,
    ) -> (Offset, Offset) {
        let log = self.partitions.get(&partition).and_then(|partition| partition.logs.get(&call.broker));
        let Some(log) = log.filter(|log| log.rewritten < call.sent) else { return (Offset::ZERO, high_watermark) };
        let open = || log.open_at(high_watermark);
        let binding = open().filter(|span| span.first >= log_start && !span.end.is_below(log.settled));
        let lowest = open().map(|span| span.first).fold(high_watermark, Offset::min);
        (
            if log.gaps.is_empty() { lowest } else { Offset::ZERO },
            binding.map(|span| span.first).fold(high_watermark, Offset::min),
        )
    }

    /// A coordinator answered a request about offsets. `home` has the records of the group.
    pub(crate) fn coordinator_answered(
        &mut self,
        ctx: &Context,
        out: &mut Findings,
        call: Call,
        home: &ReplicaSet,
        received: &Received,
    ) {
        let log = self.partitions.get(&home.id()).and_then(|partition| partition.logs.get(&call.broker));
        let log = log.filter(|log| log.leads_since.is_some_and(|since| since < call.sent));
        let Some((log, epochs)) = log.zip(home.log_of(call.broker)) else { return };
        match received.clone() {
            Received::PendingOffset { group, partition, producer } => {
                self.offsets.acknowledged(call, log, (group, partition), producer);
            }
            Received::StableOffset { group, partition, is_refused } => {
                self.offsets.fetched(ctx, out, call, (log, epochs), &(group, partition), is_refused);
            }
            _ => {}
        }
    }
}
