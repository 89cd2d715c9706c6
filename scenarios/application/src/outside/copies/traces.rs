//! Finds the copies of each record of the input.

use crate::outside::Feed;
use crate::outside::Seen;
use broker_types::lean::{LeanMap, LeanSet, LeanSort};
use broker_types::{ErrorCode, Offset, TopicIdPartition};
use checker::cite;
use checker::{Acks, Context, Isolation, Op, OpKind, Outcome, Send, ValueId};
use reports::text::moment;
use scenarios_runner::recorder::wire::key_id;
use std::collections::BTreeMap;
use std::time::Duration;

/// The most keys in the evidence, and the most sends of each.
pub(super) const SHOWN: usize = 3;
/// Kafka's default of `retention.ms`.
const RETENTION_MS: u64 = 604_800_000;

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
    /// The timestamp of a copy that retention deleted because it was old before the run began.
    pub(super) expired: Option<i64>,
    /// Each with whether its transaction, if any, committed.
    sends: Vec<(&'a Op, &'a Send, bool)>,
    /// What the final reads with read_committed found, and what cleanup had removed before.
    pub(super) found: LeanMap<(TopicIdPartition, Offset), ValueId>,
}

impl KeyTrace<'_> {
    /// Sorts the acknowledged copies that the final reads lack by what became of them. The run began at `wall_ms`.
    fn follow_removed(&mut self, seen: &Seen<'_>, wall_ms: i64) {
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
            let oldest =
                wall_ms.saturating_sub_unsigned(ctx.rules(send.partition).cleanup.retention_ms.unwrap_or(RETENTION_MS));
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
        let sends: Vec<String> = sends.collect();
        let key: String = String::from_utf8_lossy(key).chars().take(80).collect();
        format!("{key}: {}", if sends.is_empty() { "no client sent it".to_owned() } else { sends.join("; ") })
    }
}

impl Feed {
    /// The traces of the keys of the input, in its order, and that of the aborted key.
    pub(super) fn traces<'a>(&self, seen: &Seen<'a>, wall_ms: i64) -> (Vec<KeyTrace<'a>>, KeyTrace<'a>) {
        let mut by_key = self.sent(seen);
        for (index, (key, _)) in self.records.iter().enumerate() {
            by_key.entry(key_id(key)).or_default().records.push(index);
        }
        let aborted = if self.has_aborted { by_key.remove(&key_id(Self::ABORTED)) } else { None };
        let mut all: Vec<_> = by_key.into_values().filter(|trace| !trace.records.is_empty()).collect();
        all.lean_sort_by_key(|trace| trace.records[0]);
        all.iter_mut().for_each(|trace| trace.follow_removed(seen, wall_ms));
        let values = |trace: &KeyTrace<'_>| -> [Vec<Option<u64>>; 2] {
            let wanted = trace.records.iter().map(|index| self.value(*index).map(|value| key_id(value)));
            [wanted.collect(), trace.found.values().map(|value| seen.payload(*value)?.value).collect()]
        };
        // If the application changes values, only the number of a key's copies shows anything.
        let keeps_values = all.iter().map(values).all(|[mut wanted, copies]| {
            wanted.lean_sort();
            copies.iter().all(|copy| wanted.binary_search(copy).is_ok())
        });
        for trace in &mut all {
            let [wanted, copies] =
                values(trace).map(|values| if keeps_values { values } else { vec![None; values.len()] });
            trace.compare(&wanted, &copies);
        }
        (all, aborted.unwrap_or_default())
    }

    /// The trace of each key that was sent to the output.
    fn sent<'a>(&self, &Seen { history, ctx, .. }: &Seen<'a>) -> LeanMap<u64, KeyTrace<'a>> {
        let is_output = |partition: TopicIdPartition| {
            ctx.topics.get(&partition.topic).is_some_and(|name| self.outputs.contains(name))
        };
        let (mut traces, mut keys) = (LeanMap::<u64, KeyTrace<'a>>::new(), LeanMap::new());
        // The key and the index of each send in a session's open transaction.
        let mut open = LeanMap::new();
        for op in &history.ops {
            match &op.kind {
                OpKind::Begin => drop(open.insert(op.session, Vec::new())),
                OpKind::Send(send @ Send { key: Some(key), .. }) if is_output(send.partition) => {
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

#[cfg(test)]
mod tests {
    use super::*;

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
