//! Finds the copies of each record of the input.

use crate::activity::progress::Backlog;
use crate::input::scenario_defaults::RETENTION_MS;
use crate::{Activity, Copies, Feed, Seen};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, Offset, TopicIdPartition};
use checker::cite;
use checker::{Acks, Context, Isolation, Op, OpKind, Outcome, Send, ValueId};
use reports::text::moment;
use scenarios_runner::history::wire::key_id;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The most keys in the evidence, and the most sends of each.
pub(super) const SHOWN: usize = 3;

/// The id of a key, if the record has one.
type Key = Option<u64>;

/// A record of the input that needs a copy.
pub(super) struct Wanted {
    pub(super) key: Key,
    value: Option<u64>,
    /// Its index in the feed. `None` if the application has written it.
    pub(super) fed: Option<usize>,
    /// `None` if it was never acknowledged.
    pub(super) place: Option<(TopicIdPartition, Offset)>,
}

/// What became of the input.
pub(super) struct Traces<'a> {
    pub(super) wanted: Vec<Wanted>,
    /// In the order of the input. The records without a key share one.
    pub(super) keys: Vec<KeyTrace<'a>>,
    pub(super) aborted: KeyTrace<'a>,
    /// Each copy has the value of a record with its key. Otherwise only the number of a key's copies shows anything.
    pub(super) keeps_values: bool,
    /// A value stands in for another, more often than the application has read or retried it. Either the application
    /// computes its values, or it copies the wrong ones.
    pub(super) has_unexplained_values: bool,
    /// The copies were only counted, and the application has read or sent a record of a repeated key again. A second
    /// copy of that record can stand in for a lost one.
    pub(super) may_hide_loss: bool,
}

/// What happened to one key in the output.
#[derive(Default)]
pub(super) struct KeyTrace<'a> {
    /// The indexes of its records in the input, and of those without a copy.
    pub(super) records: Vec<usize>,
    pub(super) missing: Vec<usize>,
    /// The number of copies too many.
    pub(super) doubled: usize,
    pub(super) is_out_of_order: bool,
    /// An acknowledged copy that is gone without a deletion.
    pub(super) lost: Option<&'a Send>,
    /// The timestamp of a copy that retention deleted because it was too old even for the oldest record of the input.
    pub(super) expired: Option<i64>,
    /// A copy was sent with the sequence number of another record.
    pub(super) is_shadowed: bool,
    /// Each with whether its transaction, if any, committed.
    sends: Vec<(&'a Op, &'a Send, bool)>,
    /// What the final reads with read_committed found, and what cleanup had removed before.
    pub(super) found: LeanMap<(TopicIdPartition, Offset), ValueId>,
}

impl KeyTrace<'_> {
    /// The number of sends without an acknowledgement, each of which the application may have repeated.
    fn retries(&self) -> usize {
        self.sends.iter().filter(|(op, ..)| op.outcome != Outcome::Ok).count()
    }

    /// Sorts the acknowledged copies that the final reads lack by what became of them. No correct timestamp is before `earliest_ms`.
    fn follow_removed(&mut self, seen: &Seen<'_>, earliest_ms: i64) {
        let acknowledged = self
            .sends
            .iter()
            .filter(|(op, send, counts)| *counts && op.outcome == Outcome::Ok && send.acks != Acks::None);
        let read: LeanSet<ValueId> = self.found.values().copied().collect();
        for (_, send, _) in acknowledged.filter(|(_, send, _)| !read.contains(&send.value)) {
            let (ctx, offset) = (seen.ctx, send.offset.unwrap_or(Offset(i64::MAX)));
            let is_below = |limits: &BTreeMap<TopicIdPartition, Offset>| {
                limits.get(&send.partition).is_some_and(|limit| offset < *limit)
            };
            let oldest = earliest_ms
                .saturating_sub_unsigned(ctx.rules(send.partition).cleanup.retention_ms.unwrap_or(RETENTION_MS));
            let old = seen
                .payload(send.value)
                .map(|payload| payload.timestamp)
                .filter(|timestamp| (0..oldest).contains(timestamp));
            match is_below(&ctx.log_starts) {
                true if old.is_some() => self.expired = old,
                false if !is_below(&ctx.cleaned_below) => self.lost = Some(send),
                _ => _ = self.found.entry((send.partition, offset)).or_insert(send.value),
            }
        }
    }

    /// Pairs the values of its records with those of its copies, both in order.
    fn compare(&mut self, wanted: &[Option<u64>], copies: &[Option<u64>]) {
        let mut left = LeanMap::<Option<u64>, usize>::new();
        copies.iter().for_each(|value| *left.entry(*value).or_default() += 1);
        for (index, value) in self.records.iter().zip(wanted) {
            match left.get_mut(value) {
                Some(count @ 1..) => *count -= 1,
                _ => self.missing.push(*index),
            }
        }
        self.doubled = left.values().sum();
        let partitions =
            [self.found.first_key_value(), self.found.last_key_value()].map(|end| end.map(|((id, _), _)| id));
        let mut rest = copies.iter();
        self.is_out_of_order = self.missing.is_empty()
            && partitions[0] == partitions[1]
            && !wanted.iter().all(|value| rest.any(|copy| copy == value));
    }

    /// The error with which a broker refused its last copy, unless clients retry after it.
    pub(super) fn refusal(&self) -> Option<ErrorCode> {
        let error = self.sends.last().filter(|(op, ..)| op.outcome != Outcome::Ok)?.1.error.as_deref()?;
        let mut codes = (-1..=i16::from(u8::MAX)).filter_map(ErrorCode::from_code);
        codes.find(|code| code.name() == error && !code.is_retriable())
    }

    /// Whether the cluster stored one send twice.
    pub(super) fn was_stored_twice(&self) -> bool {
        self.found.values().collect::<LeanSet<_>>().len() < self.found.len()
    }

    /// The sends of this key.
    pub(super) fn describe(&self, key: &[u8], ctx: &Context) -> String {
        let sends = self.sends.iter().take(SHOWN).map(|(op, send, counts)| {
            let result = match (op.outcome, send.offset, &send.error) {
                (Outcome::Ok, Some(offset), _) if *counts => {
                    format!("acknowledged at {}@{offset}", ctx.partition_name(send.partition))
                }
                (Outcome::Ok, None, _) => "with acks=0".to_owned(),
                (Outcome::Ok, ..) => "in a transaction without an acknowledged commit".to_owned(),
                (_, _, Some(error)) => format!("answered with {}", cite::error_name(error)),
                _ => "no response".to_owned(),
            };
            let client = ctx.sessions.get(&op.session).map_or("a client", String::as_str);
            let how = if send.idempotent { "" } else { " without idempotence" };
            format!("{client} sent it at {}{how}: {result}", moment(Duration::from_nanos(op.invoked.0)))
        });
        let shadowed =
            "a client sent it with the sequence number of another record; a broker takes the later one for a retry";
        let sends: Vec<String> = sends.chain(self.is_shadowed.then(|| shadowed.to_owned())).collect();
        let key: String = String::from_utf8_lossy(key).chars().take(80).collect();
        format!("{key}: {}", if sends.is_empty() { "no client sent it".to_owned() } else { sends.join("; ") })
    }
}

/// The records that the application has committed, including those that cleanup has removed. Those of one partition
/// are in the order of their offsets, and otherwise the later send comes later. No correct timestamp is before
/// `earliest_ms`.
pub(crate) fn committed_records(seen: &Seen<'_>, earliest_ms: i64) -> Vec<(TopicIdPartition, ValueId)> {
    let mut trace = Feed::sent(seen, &|_, _| Some(None)).into_values().next().unwrap_or_default();
    trace.follow_removed(seen, earliest_ms);

    let mut latest = LeanMap::new();
    let mut all = Vec::from_iter(trace.found.into_iter().map(|((partition, _), value)| {
        let latest = latest.entry(partition).or_insert(value);
        *latest = value.max(*latest);
        (*latest, partition, value)
    }));
    all.sort_by_key(|(latest, ..)| *latest);
    all.into_iter().map(|(_, partition, value)| (partition, value)).collect()
}

impl Feed {
    pub(super) fn traces<'a>(&self, check: &Copies, seen: &Seen<'a>, activity: &Activity, wall_ms: i64) -> Traces<'a> {
        // A copy may keep the timestamp of its record.
        let earliest_ms = self.oldest_timestamp().map_or(wall_ms, |oldest| oldest.min(wall_ms));
        let wanted = self.wanted(seen, &activity.backlog, earliest_ms);
        let aborted_key = Some(key_id(Self::ABORTED));
        let known: LeanSet<_> = wanted.iter().map(|record| record.key).chain([aborted_key]).collect();
        // A record without a key can get any key that the input lacks.
        let owner = |key: Option<u64>| if known.contains(&key) { key } else { None };
        let is_output = |partition: TopicIdPartition| {
            seen.ctx.topics.get(&partition.topic).is_some_and(|name| check.outputs.contains(name))
        };

        let mut by_key = Self::sent(seen, &|send, _| is_output(send.partition).then(|| owner(send.key)));
        for shadowed in seen.shadowed().iter().filter(|shadowed| is_output(shadowed.partition)) {
            by_key.entry(owner(shadowed.key)).or_default().is_shadowed = true;
        }
        for (index, record) in wanted.iter().enumerate() {
            by_key.entry(record.key).or_default().records.push(index);
        }
        let aborted = if self.has_aborted { by_key.remove(&aborted_key) } else { None };
        let mut keys: Vec<_> = by_key.into_values().filter(|trace| !trace.records.is_empty()).collect();
        keys.sort_by_key(|trace| trace.records[0]);
        keys.iter_mut().for_each(|trace| trace.follow_removed(seen, earliest_ms));

        let values = |trace: &KeyTrace<'_>| -> [Vec<Option<u64>>; 2] {
            let of_records = trace.records.iter().map(|index| wanted[*index].value);
            [of_records.collect(), trace.found.values().map(|value| seen.payload(*value)?.value).collect()]
        };
        let has_known_values = !check.changes_values
            && keys.iter().map(values).all(|[mut of_records, copies]| {
                of_records.sort();
                copies.iter().all(|copy| of_records.binary_search(copy).is_ok())
            });
        let fetches = fetch_counts(seen);
        let has_unexplained_values = has_known_values
            && keys.iter().any(|trace| {
                let [of_records, copies] = values(trace);
                let fetched = trace.records.iter().map(|index| fetches.get(&wanted[*index].place?).copied());
                let reads = fetched.map(|count| count.unwrap_or(1));

                is_unexplained(of_records.into_iter().zip(reads), &copies, trace.retries())
            });
        let keeps_values = has_known_values && !has_unexplained_values;
        let is_read_again = |index: &usize| wanted[*index].place.and_then(|place| fetches.get(&place)) > Some(&1);
        let may_hide_loss = !keeps_values
            && keys.iter().any(|trace| {
                trace.records.len() > 1 && (trace.retries() > 0 || trace.records.iter().any(is_read_again))
            });
        for trace in &mut keys {
            let [of_records, copies] =
                values(trace).map(|values| if keeps_values { values } else { vec![None; values.len()] });
            trace.compare(&of_records, &copies);

            // Records have an order only within a partition.
            let partition = |index: &usize| wanted[*index].place.map(|(partition, _)| partition);
            trace.is_out_of_order &= trace.records.iter().all(|index| partition(index) == partition(&trace.records[0]));
        }
        Traces {
            wanted,
            keys,
            aborted: aborted.unwrap_or_default(),
            keeps_values,
            has_unexplained_values,
            may_hide_loss,
        }
    }

    /// Our own records, and then those of the application that a consumer with read_committed gets.
    fn wanted(&self, seen: &Seen<'_>, backlog: &Backlog, earliest_ms: i64) -> Vec<Wanted> {
        let is_input = |send: &Send| seen.ctx.topics.get(&send.partition.topic) == Some(&self.input);

        // Another writer shifts the offsets of our records.
        let mut places = LeanMap::<_, VecDeque<_>>::new();
        for op in &seen.history.ops {
            if let OpKind::Send(send) = &op.kind
                && let Some((payload, offset)) = seen.payload(send.value).zip(send.offset)
                && payload.instance.is_none()
                && is_input(send)
            {
                places.entry((send.key, payload.value)).or_default().push_back((send.partition, offset));
            }
        }
        let own = (0..self.records.len()).filter(|index| self.topic(*index) == self.input).map(|index| {
            let [key, value] = [self.key(index), self.value(index)].map(|bytes| Some(key_id(bytes?)));
            Wanted { key, value, fed: Some(index), place: places.get_mut(&(key, value)).and_then(VecDeque::pop_front) }
        });

        let mut wanted: Vec<Wanted> = own.collect();
        for (key, mut trace) in
            Self::sent(seen, &|send, writer| (is_input(send) && backlog.is_writer(writer)).then_some(send.key))
        {
            trace.follow_removed(seen, earliest_ms);
            wanted.extend(trace.found.into_iter().map(|(place, value)| Wanted {
                key,
                value: seen.payload(value).and_then(|payload| payload.value),
                fed: None,
                place: Some(place),
            }));
        }
        wanted
    }

    /// The traces of the application's sends. `key_of` gets each with its instance, and returns the key under which it counts.
    fn sent<'a>(seen: &Seen<'a>, key_of: &dyn Fn(&Send, usize) -> Option<Key>) -> LeanMap<Key, KeyTrace<'a>> {
        let (mut traces, mut keys) = (LeanMap::<Key, KeyTrace<'a>>::new(), LeanMap::new());
        // The key and the index of each send in a session's open transaction.
        let mut open = LeanMap::new();
        for op in &seen.history.ops {
            match &op.kind {
                OpKind::Begin => drop(open.insert(op.session, Vec::new())),
                OpKind::Send(send) => {
                    let instance = seen.payload(send.value).and_then(|payload| payload.instance);
                    let Some(key) = &instance.and_then(|instance| key_of(send, instance)) else { continue };
                    let (sends, transaction) = (&mut traces.entry(*key).or_default().sends, open.get_mut(&op.session));
                    sends.push((op, send, transaction.is_none()));
                    transaction.into_iter().for_each(|parts| parts.push((*key, sends.len() - 1)));
                    keys.insert(send.value, *key);
                }
                OpKind::EndTransaction(end) => {
                    for (key, index) in open.remove(&op.session).unwrap_or_default() {
                        traces.entry(key).or_default().sends[index].2 = end.commit && op.outcome == Outcome::Ok;
                    }
                }
                OpKind::Poll(poll) if poll.is_final && poll.isolation == Isolation::ReadCommitted => {
                    for (offset, value) in poll.records.iter().filter_map(|read| Some((read.offset, read.value?))) {
                        let Some(key) = keys.get(&value) else { continue };
                        traces.entry(*key).or_default().found.insert((poll.partition, offset), value);
                    }
                }
                _ => {}
            }
        }
        traces
    }
}

/// How often the application has fetched each record.
fn fetch_counts(seen: &Seen<'_>) -> LeanMap<(TopicIdPartition, Offset), usize> {
    let mut counts = LeanMap::new();
    for op in &seen.history.ops {
        if let OpKind::Poll(poll) = &op.kind
            && !poll.is_final
        {
            poll.records.iter().for_each(|read| *counts.entry((poll.partition, read.offset)).or_default() += 1);
        }
    }
    counts
}

/// Whether a key has enough copies, but lacks a value, and has another one more often than its reads and the `retries`
/// of sends explain. `records` has the value of each record of the key, and how often the application has read it.
fn is_unexplained(records: impl Iterator<Item = (Option<u64>, usize)>, copies: &[Option<u64>], retries: usize) -> bool {
    // The numbers of records, reads and copies with each value.
    let mut counts = LeanMap::<Option<u64>, [usize; 3]>::new();
    for (value, reads) in records {
        let [of_records, of_reads, _] = counts.entry(value).or_default();
        *of_records += 1;
        *of_reads += reads;
    }
    copies.iter().for_each(|value| counts.entry(*value).or_default()[2] += 1);

    let has_enough = copies.len() >= counts.values().map(|[records, ..]| records).sum();
    has_enough
        && counts.values().any(|[records, _, copies]| copies < records)
        && counts.values().any(|[_, reads, copies]| *copies > reads + retries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_read_or_a_retry_explains_a_repeated_value() {
        let is_unexplained = |reads, copies: &[u64], retries| {
            let copies = Vec::from_iter(copies.iter().copied().map(Some));
            is_unexplained([(Some(9), reads), (Some(5), 1)].into_iter(), &copies, retries)
        };
        assert!(is_unexplained(1, &[9, 9], 0));
        assert!(!is_unexplained(2, &[9, 9], 0) && !is_unexplained(1, &[9, 9], 1));
        assert!(!is_unexplained(1, &[9], 0) && !is_unexplained(1, &[9, 9, 5], 0));
    }

    #[test]
    fn a_repeated_copy_hides_neither_a_missing_one_nor_the_order() {
        let compared = |copies: &[u64]| {
            let mut trace = KeyTrace { records: vec![0, 1, 2], ..KeyTrace::default() };
            trace.compare(
                &[Some(1), Some(2), None],
                &copies.iter().map(|value| Some(*value).filter(|value| *value > 0)).collect::<Vec<_>>(),
            );
            (trace.missing, trace.doubled, trace.is_out_of_order)
        };
        assert_eq!(compared(&[1, 2, 1, 2, 0]), (vec![], 2, false));
        assert_eq!(compared(&[1, 2, 2]), (vec![2], 1, false));
        assert_eq!(compared(&[2, 1, 0]), (vec![], 0, true));
    }
}
