//! Consume, transform, produce: the offsets of inputs are committed in the transactions of their outputs. So each input
//! is transformed once, even if members crash.
//!
//! A group is checked on a partition if its sends name their inputs there, and if it commits offsets only in
//! transactions. Otherwise Kafka guarantees at-least-once processing only.

use super::final_reads::committed;
use crate::evidence::cite;
use crate::evidence::context::Context;
use crate::evidence::history::{OpKind, Outcome};
use crate::evidence::ledger::NEVER;
use crate::evidence::ledger::Reason;
use crate::evidence::summary::Scope;
use crate::index::Index;
use crate::index::groups::{GroupPosition, GroupView};
use crate::index::transactions::Fate;
use crate::registry::TRANSFORM_ONCE;
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, TopicIdPartition};

/// `transform-once`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(TRANSFORM_ONCE);
    if index.sourced.is_empty() {
        return result;
    }
    for group in index.groups.values() {
        // The outputs of its sessions, by input partition.
        let mut made: LeanMap<TopicIdPartition, Vec<u32>> = LeanMap::new();
        for at in index.sourced.iter().filter(|at| group.sessions.contains(&index.op(**at).session)) {
            if let Some(source) = &index.send(*at).1.source {
                made.entry(source.0).or_default().push(*at);
            }
        }
        for (input, made) in &made {
            let is_transactional = |at: &u32| index.transactions.of(*at).is_some();
            let mut commits = group.commits.iter().chain(made);
            if !commits.all(is_transactional) {
                continue;
            }
            if let Some(transform) = Transform::new(index, ctx, group, *input, made) {
                transform.check_repeats(&mut result);
                transform.check_missing(&mut result);
                transform.check_order(&mut result);
            }
        }
    }
    result
}

/// One group's transformation of one partition, at the end of the run.
struct Transform<'a> {
    index: &'a Index<'a>,
    ctx: &'a Context,
    group: &'a GroupView,
    input: TopicIdPartition,
    position: GroupPosition,
    /// Why a loss has ended this promise.
    reach: Option<Reason>,
    /// The sends of the outputs in the log, by offset of the input.
    outputs: LeanMap<Offset, Vec<u32>>,
    /// The outputs in each partition, in order: the offset of the input, and the send.
    written: Vec<(TopicIdPartition, Vec<(Offset, u32)>)>,
    /// All sends of outputs, by offset of the input.
    made: LeanMap<Offset, Vec<u32>>,
}

impl<'a> Transform<'a> {
    /// Returns `None` if the end of an output partition or the position of the group is unknown.
    fn new(
        index: &'a Index<'a>,
        ctx: &'a Context,
        group: &'a GroupView,
        input: TopicIdPartition,
        sends: &[u32],
    ) -> Option<Self> {
        let position = group.position(index, input)?;
        let mut made: LeanMap<Offset, Vec<u32>> = LeanMap::new();
        for at in sends {
            made.entry(index.send(*at).1.source.as_ref()?.1).or_default().push(*at);
        }
        let ours: LeanSet<u32> = sends.iter().copied().collect();
        let partitions: LeanSet<TopicIdPartition> = sends.iter().map(|at| index.send(*at).1.partition).collect();
        let reach = index.reach.of(&[Scope::Group(&group.name), Scope::Partition(input)], NEVER);
        let reach = reach.or_else(|| index.reached_at_end(partitions.iter().copied()));
        let mut outputs: LeanMap<Offset, Vec<u32>> = LeanMap::new();
        let mut written = Vec::new();
        for partition in partitions {
            let mut records = Vec::new();
            for (_, value) in committed(index, ctx, partition)? {
                let Some((at, _, send)) = index.sender(partition, value) else { continue };
                let Some(source) = send.source.as_ref().filter(|_| ours.contains(&at)) else { continue };
                let of_input = outputs.entry(source.1).or_default();
                // `duplicate` reports records that are in the log twice.
                if !of_input.contains(&at) {
                    of_input.push(at);
                    records.push((source.1, at));
                }
            }
            written.push((partition, records));
        }
        Some(Transform { index, ctx, group, input, position, reach, outputs, written, made })
    }

    /// No input has two outputs, and no input at or above the group's offset has any.
    fn check_repeats(&self, result: &mut CheckResult) {
        for (offset, sends) in &self.outputs {
            result.case(self.ctx, self.reach, 1);
            if let [first, second, ..] = sends[..] {
                let reason = self.repeated(first, second);
                self.find(result, reason, *offset, &[first, second], "was transformed twice".to_owned());
            }
            // A transaction with an unknown outcome was committed, because its records are readable. Whether its
            // offsets were committed, too, shows only in a certain position.
            let is_ok = |at: &u32| self.index.op(*at).outcome == Outcome::Ok;
            let counted = |at: &u32| {
                let known = self.index.transactions.of(*at);
                let is_known = known.is_some_and(|of| of.fate == Fate::Committed && of.parts.iter().all(is_ok));
                self.position.is_certain || is_known
            };
            if *offset >= self.position.offset
                && let Some(at) = sends.iter().copied().find(counted)
            {
                let what = format!("was transformed, but the position of the group is {}", self.position.offset);
                self.find(result, self.repeated(at, self.position.by), *offset, &[at, self.position.by], what);
            }
        }
    }

    /// Every input below the group's offset has an output.
    fn check_missing(&self, result: &mut CheckResult) {
        let (index, ctx) = (self.index, self.ctx);
        let Some(view) = index.partitions.get(&self.input) else { return };
        for at in &view.sends {
            let Some(offset) = index.acknowledged(*at).filter(|offset| *offset < self.position.offset) else {
                continue;
            };
            result.case(self.ctx, self.reach, 1);
            let send = index.send(*at).1;
            if self.outputs.contains_key(&offset) || index.is_compacted(ctx, self.input, send.value, offset) {
                continue;
            }
            let of_it = self.made.get(&offset).map(Vec::as_slice).unwrap_or_default();
            let is_compacted = |at: &u32| {
                let send = index.send(*at).1;
                send.offset.is_some_and(|offset| index.is_compacted(ctx, send.partition, send.value, offset))
            };
            if of_it.iter().filter(|at| index.acknowledged(**at).is_some()).any(is_compacted) {
                continue;
            }
            let reason = index
                .wrong_at_the_end(ctx, *at)
                .or_else(|| of_it.iter().find_map(|at| index.wrong_at_the_end(ctx, *at)));
            let what = format!("was not transformed, but the position of the group is {}", self.position.offset);
            let sends: Vec<u32> = [*at, self.position.by].into_iter().chain(of_it.iter().copied().take(4)).collect();
            self.find(result, reason, offset, &sends, what);
        }
    }

    /// Outputs are in the order of their inputs.
    fn check_order(&self, result: &mut CheckResult) {
        for (_, written) in &self.written {
            result.case(self.ctx, self.reach, written.len().saturating_sub(1) as u64);
            for pair in written.windows(2).filter(|pair| pair[1].0 < pair[0].0) {
                let [(before, first), (offset, second)] = [pair[0], pair[1]];
                let what = format!("has an output after that of offset {before}");
                self.find(result, self.repeated(first, second), offset, &[first, second], what);
            }
        }
    }

    /// Why the group was back before the input of the output `first` by the operation `second`.
    fn repeated(&self, first: u32, second: u32) -> Option<Reason> {
        let (index, ctx) = (self.index, self.ctx);
        let sends: Vec<u32> =
            [first, second].into_iter().filter(|at| matches!(index.op(*at).kind, OpKind::Send(_))).collect();
        sends
            .iter()
            .find_map(|at| index.wrong_at_the_end(ctx, *at))
            .or_else(|| index.expired(ctx, &self.group.name, self.input, first.min(second), first.max(second)))
    }

    fn find(&self, result: &mut CheckResult, reason: Option<Reason>, offset: Offset, operations: &[u32], what: String) {
        let time = operations.iter().map(|at| self.index.op(*at).invoked.0).max();
        result.find(TRANSFORM_ONCE, self.ctx, reason.or(self.reach), time, || {
            let name = self.ctx.partition_name(self.input);
            let head = format!("group {}: offset {offset} of {name} {what}", cite::group(&self.group.name));
            let ends = operations.iter().filter_map(|at| self.index.transactions.of(*at)?.end);
            let ends: LeanSet<u32> = ends.collect();
            let lines = operations.iter().copied().chain(ends).map(|at| self.index.describe(self.ctx, at));
            about(self.ctx, self.input, offset, std::iter::once(head).chain(lines).collect())
        });
    }
}
