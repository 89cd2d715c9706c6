//! The senders of accepted offset commits, which the records in a coordinator's log do not name.
//!
//! The log of a KIP-848 group contains each change of its members, so the checker compares a commit with the records
//! before it. A classic group is written only when it is stable or empty, and the checker does not follow the tasks of
//! a streams group. Their commits are compared with the members in the coordinator's memory.

use super::loaded_state::as_reported;
use crate::cluster::derived::Deriver;
use crate::cluster::derived::replicas::log_files::BATCH_BYTES;
use crate::history::moment;
use crate::observers::probes::Probe;
use broker_types::lean::LeanMap;
use broker_types::observation::{CoordinatorFact, OffsetCommitted, StoredOffset};
use broker_types::{LeaderEpoch, NodeId, Offset, TopicIdPartition};
use broker_wire::messages::groups::{OffsetCommitPartition, OffsetCommitRequest, OffsetCommitResponse, TopicRef};
use broker_wire::record_batch::RecordBatch;
use broker_wire::records::groups::GroupRecord;

const CHECK: &str = "commit-fencing";

/// The commits that a process is about to append, by their group and the offset of their record. A commit is `None` if
/// it needs no comparison with the log. After a failed append, a later commit replaces the entry.
pub(crate) type Senders = LeanMap<(String, Offset), Option<OffsetCommitted>>;

/// The offsets of the records that store a committed offset, in the order of [`CoordinatorFact::Offset`].
fn commit_records(batch: &RecordBatch) -> impl Iterator<Item = Offset> {
    batch.records(BATCH_BYTES).into_iter().flatten().flatten().filter_map(|record| {
        let decoded = GroupRecord::decode(record.key?, record.value).ok()?;
        matches!(decoded, GroupRecord::OffsetCommit { value: Some(_), .. }).then_some(record.offset)
    })
}

/// Whether the response accepts an offset, and this batch has a record for each offset that it accepts.
pub(crate) fn stores(batch: &RecordBatch, request: &OffsetCommitRequest, response: &OffsetCommitResponse) -> bool {
    let records = batch.records(BATCH_BYTES).into_iter().flatten().flatten();
    let stored = Vec::from_iter(records.filter_map(|record| match GroupRecord::decode(record.key?, record.value) {
        Ok(GroupRecord::OffsetCommit { group, topic, partition, value: Some(value) }) if group == request.group => {
            Some((topic, partition, value))
        }
        _ => None,
    }));
    let is_stored = |of: &TopicRef, sent: &OffsetCommitPartition| {
        stored.iter().any(|(name, partition, value)| {
            let is_same_topic = match of {
                TopicRef::Name(wanted) => wanted == name,
                TopicRef::Id(wanted) => Some(*wanted) == value.topic_id,
            };
            is_same_topic && (sent.partition, sent.offset) == (*partition, Some(value.offset))
        })
    };

    let is_accepted = |of: &TopicRef, index: i32| {
        let mut results = response.topics.iter().filter(|topic| topic.topic == *of).flat_map(|topic| &topic.partitions);
        results.any(|result| result.partition == index && result.error.is_none())
    };
    let sent = request.topics.iter().flat_map(|topic| topic.partitions.iter().map(|sent| (&topic.topic, sent)));
    let mut accepted = sent.filter(|(topic, sent)| is_accepted(topic, sent.partition)).peekable();
    accepted.peek().is_some() && accepted.all(|(topic, sent)| is_stored(topic, sent))
}

impl Deriver {
    /// Returns `None` if the report is invalid.
    pub(crate) fn commit_reported(&mut self, node: NodeId, parts: &[&str]) -> Option<()> {
        let &[group, topic, index, offset, record, producer, member, epoch, kind, members, current] = parts else {
            return None;
        };
        let key = (group.to_owned(), Offset(record.parse().ok()?));
        let epoch: i32 = epoch.parse().ok()?;
        let members = members.parse().ok()?;
        let current: Option<i32> = current.parse().ok();
        let Some(topic) = self.shared.view(|view| view.topic_id(topic)) else {
            // The topic is deleted, so the record will count as not checked.
            self.process(node)?.senders.remove(&key);
            return Some(());
        };
        let commit = OffsetCommitted {
            group: group.into(),
            partition: TopicIdPartition { topic, partition: index.parse().ok()? },
            offset: Offset(offset.parse().ok()?),
            coordinator_epoch: LeaderEpoch::default(),
            member: (!member.is_empty()).then(|| member.into()),
            epoch,
        };

        let for_log = match kind {
            // Before KIP-447, a transaction's commit named no member. Kafka still accepts that for any group.
            _ if producer != "-1" && member.is_empty() && epoch < 0 => None,
            "ConsumerGroup" => Some(commit),
            "StreamsGroup" if current.is_some_and(|current| epoch < current) => {
                self.skip_case(CHECK);
                None
            }
            _ => {
                let at = moment(self.world.now());
                self.shared.judge(|judge| judge.commit_accepted(at, node, &commit, members, current));
                None
            }
        };
        self.process(node)?.senders.insert(key, for_log);
        Some(())
    }

    /// Replaces the anonymous commits among the `facts` of a batch by the commits that the probe has reported.
    pub(crate) fn with_senders(
        &mut self,
        node: NodeId,
        batch: &RecordBatch,
        facts: Vec<CoordinatorFact>,
    ) -> Vec<CoordinatorFact> {
        let mut records = commit_records(batch);
        let mut all = Vec::new();
        for fact in facts {
            if let CoordinatorFact::Offset(stored) = &fact
                && self.has(Probe::Commits)
            {
                match records.next().and_then(|record| self.take_sender(node, stored, record)) {
                    Some(commit) => all.extend(commit),
                    None => self.skip_case(CHECK),
                }
            }
            if !matches!(fact, CoordinatorFact::Commit(_)) {
                all.push(fact);
            }
        }
        all
    }

    /// Returns `None` if no report fits the record, and no fact if the commit needs no comparison with the log.
    fn take_sender(&mut self, node: NodeId, stored: &StoredOffset, record: Offset) -> Option<Vec<CoordinatorFact>> {
        let reported = self.process(node)?.senders.remove(&(as_reported(stored.group.as_str()), record))?;
        let Some(commit) = reported else { return Some(Vec::new()) };
        if (commit.partition.partition, commit.offset) != (stored.partition.partition, stored.offset) {
            return None;
        }

        // The coordinator may not know yet that another topic has taken the name.
        let topic = stored.topic.filter(|topic| *topic != broker_types::Uuid::ZERO).unwrap_or(commit.partition.topic);
        let partition = TopicIdPartition { topic, ..commit.partition };
        Some(vec![CoordinatorFact::Commit(OffsetCommitted { group: stored.group.clone(), partition, ..commit })])
    }
}
