//! When a fetch of stable offsets must be refused (KIP-447).

use super::log::TransactionLog;
use crate::calls::Call;
use crate::context::{Context, seconds};
use crate::findings::Findings;
use crate::history::SimTime;
use crate::registry::UNSTABLE_OFFSETS;
use crate::replication::log_model::Runs;
use broker_types::{GroupId, LeaderEpoch, Offset, ProducerId, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};

type Key = (GroupId, TopicPartition);

/// An acknowledged TxnOffsetCommit.
#[derive(Clone, Copy, Debug)]
struct Pending {
    acknowledged: SimTime,
    /// Its batch, or a later one of the same transaction.
    batch: (Offset, LeaderEpoch),
}

#[derive(Clone, Debug, Default)]
pub(super) struct PendingOffsets {
    /// The last commit of each producer.
    commits: BTreeMap<Key, BTreeMap<ProducerId, Pending>>,
    /// Pending offsets are deleted with their topic, at a time that is not observed.
    pub(super) deleted_topics: BTreeSet<String>,
}

impl PendingOffsets {
    pub(super) fn acknowledged(&mut self, call: Call, log: &TransactionLog, key: Key, producer: ProducerId) {
        // After a marker, the latest batch may belong to the next transaction.
        if log.marked.get(&producer).is_none_or(|at| *at < call.sent)
            && let Some(&batch) = log.latest.get(&producer)
        {
            self.commits.entry(key).or_default().insert(producer, Pending { acknowledged: call.ended, batch });
        }
    }

    /// Compares an answer with the log of the coordinator that gave it. A deposed one, or one that lost records, may lack a commit.
    pub(super) fn fetched(
        &self,
        ctx: &Context,
        out: &mut Findings,
        call: Call,
        (log, epochs): (&TransactionLog, &Runs),
        key: &Key,
        is_refused: bool,
    ) {
        let (group, partition) = key;
        let pending = self.commits.get(key).into_iter().flatten().find(|(producer, pending)| {
            let (offset, epoch) = pending.batch;
            pending.acknowledged < call.sent
                && epochs.epoch_at(offset) == Some(epoch)
                && log.open.get(*producer).is_some_and(|first| *first <= offset)
                && !self.deleted_topics.contains(partition.topic.as_str())
        });
        out.opportunity(UNSTABLE_OFFSETS, u64::from(is_refused || pending.is_some()));
        let is_idle = || log.open.is_empty() && log.gaps.is_empty() && log.marked.values().all(|at| *at < call.sent);
        let (verb, wrong) = match pending {
            Some((producer, pending)) if !is_refused => {
                let at = seconds(pending.acknowledged);
                ("returned", format!("producer {producer} committed one at {at}, in a transaction that is still open"))
            }
            None if is_refused && is_idle() => {
                ("refused", "no transaction was open in the coordinator's log".to_owned())
            }
            _ => return,
        };
        out.find(UNSTABLE_OFFSETS, ctx, None, Some(call.ended), || {
            let (broker, at) = (ctx.node_name(call.broker), seconds(call.ended));
            vec![format!("{broker} {verb} the stable offset of group {group} for {partition} at {at}"), wrong]
        });
    }
}
