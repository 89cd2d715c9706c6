//! Completes the history: topics get their ids, sends their outcomes, and reads their values.

use super::fetch::Fetched;
use super::produce::{Batch, Digests, Sends};
use super::{Details, Payload, Shadowed, Wire, id_of_name};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, Offset, TopicId, TopicIdPartition, TopicName};
use checker::{History, Op, OpId, OpKind, Outcome, Read, SessionId, SimTime, ValueId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

pub struct Finished {
    pub history: History,
    pub details: Details,
    /// The client id of each session.
    pub sessions: BTreeMap<SessionId, String>,
    /// Topics that producers named, and that were deleted and created again. A name does not show which one a request reached.
    pub ambiguous: BTreeSet<String>,
}

/// The real id for each id in the operations that can be judged.
struct Topics {
    ids: LeanMap<TopicId, TopicId>,
    deleted: LeanSet<TopicId>,
}

impl Topics {
    fn find(&self, partition: TopicIdPartition) -> Option<TopicIdPartition> {
        Some(TopicIdPartition { topic: *self.ids.get(&partition.topic)?, ..partition })
    }

    /// Returns whether the partition can be judged.
    fn resolve(&self, partition: &mut TopicIdPartition) -> bool {
        self.find(*partition).map(|found| *partition = found).is_some()
    }

    /// Returns whether the operation can be judged.
    fn resolve_all(&self, kind: &mut OpKind, lists: &mut checker::PartitionLists) -> bool {
        match kind {
            OpKind::Send(send) => return self.resolve(&mut send.partition),
            OpKind::Poll(poll) => return self.resolve(&mut poll.partition),
            OpKind::TailRead(tail) => return self.resolve(&mut tail.partition),
            OpKind::CommitOffsets(commit) => commit.offsets.retain_mut(|(partition, _)| self.resolve(partition)),
            // The offsets of a topic are deleted with it.
            OpKind::FetchOffsets(fetch) => {
                fetch
                    .offsets
                    .retain_mut(|(partition, _)| self.resolve(partition) && !self.deleted.contains(&partition.topic));
            }
            OpKind::Assign(assign) => assign.partitions.retain_mut(|partition| self.resolve(partition)),
            OpKind::Revoke(revoke) => revoke.partitions.retain_mut(|partition| self.resolve(partition)),
            OpKind::Metadata(read) => {
                let mut partitions = read.partitions.to_vec();
                partitions.retain_mut(|listed| self.resolve(&mut listed.partition));
                read.partitions = lists.share(&partitions);
            }
            _ => {}
        }
        true
    }
}

impl Wire {
    /// `names` has all topics that ever existed, and `exists` finds those that still do. What is still open ends at `end`.
    pub fn finish(
        mut self,
        names: &BTreeMap<TopicId, String>,
        exists: impl Fn(TopicId) -> bool,
        end: SimTime,
    ) -> Finished {
        let mut seen = LeanSet::new();
        let repeated: LeanSet<&String> = names.values().filter(|name| !seen.insert(*name)).collect();
        let written: LeanSet<TopicId> = self.sends.batches.iter().map(|batch| batch.partition.topic).collect();
        let ambiguous = repeated.iter().filter(|name| written.contains(&id_of_name(name)));
        let ambiguous: BTreeSet<String> = ambiguous.map(|name| name.to_string()).collect();
        // No client wrote the records of internal topics.
        let judged = names.iter().filter(|(_, name)| !ambiguous.contains(*name) && !is_internal(name));
        let named = judged.clone().filter(|(_, name)| !repeated.contains(name));
        let topics = Topics {
            ids: judged.map(|(id, _)| (*id, *id)).chain(named.map(|(id, name)| (id_of_name(name), *id))).collect(),
            deleted: names.keys().copied().filter(|id| !exists(*id)).collect(),
        };
        let mut matcher = Matcher::new(&self.sends, &topics);
        for fetched in &self.reads.batches {
            matcher.identify(fetched, &mut self.ops);
        }

        let mut details = Details { texts: self.texts.take().unwrap_or_default(), ..Details::default() };
        details.contents = std::mem::take(&mut self.contents);
        for batch in &self.sends.batches {
            if let Some(partition) = topics.find(batch.partition).filter(|_| batch.replaced_records() > 0) {
                *details.replaced.entry(names[&partition.topic].clone()).or_default() += batch.replaced_records();
            }
            for (delta, op) in self.ops[batch.first..][..batch.records.len()].iter_mut().enumerate() {
                batch.complete(delta, op);
                let OpKind::Send(send) = &mut op.kind else { continue };

                // Of several records with one sequence number, the send stands for the one that the log has.
                let stored = matcher.later_attempts.get(&send.value).unwrap_or(&batch.records[delta]);
                (send.key, send.is_tombstone) = (stored.key, stored.payload.value.is_none());
                details.payloads.push((send.value, Payload { instance: batch.instance, ..stored.payload }));
                for other in batch.at(delta).filter(|other| other.payload.content != stored.payload.content) {
                    let partition = topics.find(batch.partition);
                    details.shadowed.extend(partition.map(|partition| Shadowed { partition, key: other.key }));
                }
            }
        }
        self.ops.retain_mut(|op| {
            topics.resolve_all(&mut op.kind, &mut self.partition_lists)
                && self.admin.follows(&op.kind, names, &repeated)
        });
        for (id, op) in (0..).zip(&mut self.ops) {
            (op.id, op.returned) = (OpId(id), op.returned.or(Some(end.max(op.invoked))));
        }
        let sessions = (1..).map(SessionId).zip(self.clients.iter().map(ToString::to_string)).collect();
        Finished { history: History { ops: self.ops }, details, sessions, ambiguous }
    }
}

fn is_internal(name: &str) -> bool {
    TopicName::from(name).is_internal() || [TopicName::METADATA, TopicName::REMOTE_METADATA].contains(&name)
}

/// A partition, the position of a record in its batch, and a digest of that record.
type Content = (TopicIdPartition, usize, u64);

/// Finds the batch that a client sent for each one that was read. The numbers are indexes of batches.
struct Matcher<'a> {
    batches: &'a [Batch],
    topics: &'a Topics,
    stamped: LeanMap<(TopicIdPartition, super::produce::Stamp), Vec<usize>>,
    /// Batches without a producer id, by the offset in their response.
    acked: LeanMap<(TopicIdPartition, Offset), Vec<usize>>,
    /// Those that have no offset, under both digests of each record. Rejected ones come last.
    others: LeanMap<Content, VecDeque<usize>>,
    taken: LeanSet<usize>,
    /// What is stored where.
    known: LeanMap<(TopicIdPartition, Offset, Option<LeaderEpoch>), usize>,
    /// The records that were read with another content than that of their first attempt.
    later_attempts: LeanMap<ValueId, Digests>,
}

impl<'a> Matcher<'a> {
    fn new(sends: &'a Sends, topics: &'a Topics) -> Self {
        let (batches, taken, known) = (&sends.batches[..], LeanSet::new(), LeanMap::new());
        let (stamped, acked, others) = (LeanMap::new(), LeanMap::new(), LeanMap::new());
        let mut matcher =
            Matcher { batches, topics, stamped, acked, others, taken, known, later_attempts: LeanMap::new() };
        let mut plain: LeanSet<usize> = (0..batches.len()).collect();
        for ((partition, stamp), indexes) in &sends.stamped {
            for index in indexes {
                plain.remove(index);
            }
            if let Some(partition) = topics.find(*partition) {
                matcher.stamped.entry((partition, *stamp)).or_default().extend(indexes);
            }
        }
        let mut plain = Vec::from_iter(plain);
        plain.sort_by_key(|index| batches[*index].attempts.outcome() == Outcome::Fail);
        for index in plain {
            let Some(partition) = topics.find(batches[index].partition) else { continue };
            if let Some(offset) = batches[index].offset {
                matcher.acked.entry((partition, offset)).or_default().push(index);
                continue;
            }
            for (delta, record) in batches[index].records.iter().enumerate() {
                for digest in [record.whole, record.payload.content] {
                    matcher.others.entry((partition, delta, digest)).or_default().push_back(index);
                }
            }
        }
        matcher
    }

    /// Gives the records of a fetched batch their values. They get none if no client sent it.
    fn identify(&mut self, fetched: &Fetched, ops: &mut [Op]) -> Option<()> {
        let OpKind::Poll(poll) = &ops[fetched.op].kind else { return None };
        let (partition, first) = (self.topics.find(poll.partition)?, *poll.records[fetched.records.clone()].first()?);
        let batch = &self.batches[self.find(partition, fetched, first)?];
        let OpKind::Poll(poll) = &mut ops[fetched.op].kind else { return None };
        for read in &mut poll.records[fetched.records.clone()] {
            let delta = usize::try_from(read.offset - fetched.base).ok()?;
            let sent = batch.records.get(delta)?;
            let value = *read.value.insert(ValueId((batch.first + delta) as u64 + 1));
            if let Some(found) = batch.find(delta, read.digest, fetched.has_append_time) {
                read.digest = sent.whole;
                self.later_attempts.extend((found.payload.content != sent.payload.content).then_some((value, *found)));
            }
        }
        Some(())
    }

    fn find(&mut self, partition: TopicIdPartition, fetched: &Fetched, first: Read) -> Option<usize> {
        let (batches, delta) = (self.batches, usize::try_from(first.offset - fetched.base).ok()?);
        let is_equal = |index: &usize| batches[*index].find(delta, first.digest, fetched.has_append_time).is_some();
        // Of the batches that were sent before this one was read, the last one with its content.
        let best = |candidates: Option<&Vec<usize>>| {
            let earlier = |index: &usize| batches[*index].first < fetched.op;
            let rank =
                |index: &usize| (is_equal(index), earlier(index), batches[*index].attempts.outcome() != Outcome::Fail);
            candidates?.iter().copied().max_by_key(rank)
        };
        let place = (partition, fetched.base, first.leader_epoch);
        if let Some(known) = self.known.get(&place).copied().filter(is_equal).filter(|_| fetched.producer.is_none()) {
            return Some(known);
        }
        if let Some(stamp) = fetched.producer {
            return best(self.stamped.get(&(partition, stamp)));
        }
        let acked = best(self.acked.get(&(partition, fetched.base)));
        let found = acked.filter(|index| is_equal(index) && !self.taken.contains(index)).or_else(|| {
            let waiting = self.others.get_mut(&(partition, delta, first.digest))?;
            std::iter::from_fn(|| waiting.pop_front()).find(|index| !self.taken.contains(index))
        });
        let found = found.or(acked)?;
        self.taken.insert(found);
        self.known.insert(place, found);
        Some(found)
    }
}
