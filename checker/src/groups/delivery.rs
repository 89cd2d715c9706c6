//! A group that commits an offset has received all records below it.
//!
//! Partitions that no member of the group owned or polled are skipped: their offsets were set from outside. Members
//! that seek forward would be reported, so workloads with groups must not do that.

use crate::context::{Context, OffsetReset};
use crate::harms::{Harm, Harms, Why};
use crate::index::groups::GroupView;
use crate::index::{Index, PartitionView};
use crate::ledger::Reason;
use crate::registry::GROUP_DELIVERY;
use crate::verdict::{CheckResult, KafkaCheckResult, about};
use broker_types::Offset;
use broker_types::lean::LeanCollect;
use std::collections::{BTreeMap, BTreeSet};

/// `group-delivery`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context, harms: &mut Harms) -> CheckResult {
    let mut result = CheckResult::of(GROUP_DELIVERY);
    for group in index.groups.values() {
        for partition in group.partitions(index) {
            if let Some(view) = index.partitions.get(&partition) {
                check_delivery(index, ctx, group, view, &mut result, harms);
            }
        }
    }
    result
}

fn check_delivery(
    index: &Index<'_>,
    ctx: &Context,
    group: &GroupView,
    view: &PartitionView,
    result: &mut CheckResult,
    harms: &mut Harms,
) {
    let partition = view.id;
    let polls = view.polls.iter().filter(|at| group.sessions.contains(&index.op(**at).session));
    let polls: Vec<_> = polls.map(|at| index.poll(*at).1).collect();
    let is_assigned = group.assigns.iter().any(|at| index.assign(*at).partitions.contains(&partition));
    let from = match ctx.offset_reset {
        OffsetReset::Earliest if is_assigned || !polls.is_empty() => Some(Offset::ZERO),
        OffsetReset::Earliest => None,
        OffsetReset::Latest => polls.iter().map(|poll| poll.position).min(),
    };
    let Some((from, position)) = from.zip(group.position(index, partition)) else { return };
    let delivered: BTreeSet<_> =
        polls.iter().flat_map(|poll| &poll.records).filter_map(|read| Some((read.value?, read.offset))).lean_collect();
    let name = ctx.partition_name(partition);
    let skipped = ctx.skipped.iter().filter(|(by, of, _)| *by == group.name && *of == name);
    // For each key, the last offset that the group got and whether it had a value, and the last tombstone that it missed.
    let (mut got, mut missed) = (BTreeMap::new(), BTreeMap::new());
    for at in &view.sends {
        let Some(offset) = index.acknowledged(*at).filter(|offset| (from..position.offset).contains(offset)) else {
            continue;
        };
        result.opportunity(1);
        let send = index.send(*at).1;
        let anywhere = (send.value, Offset::ZERO)..=(send.value, Offset(i64::MAX));
        let is_delivered = delivered.range(anywhere).next().is_some();
        if is_delivered || index.may_be_compacted(ctx, partition, send.value, offset) {
            if let Some(key) =
                send.key.filter(|_| ctx.rules(partition).compacted && (is_delivered || send.is_tombstone))
            {
                let last = if is_delivered { &mut got } else { &mut missed }.entry(key).or_insert((Offset(-1), false));
                *last = (*last).max((offset, !send.is_tombstone));
            }
            continue;
        }
        let reason = index
            .trimmed(ctx, partition, offset)
            .or_else(|| index.lost_send(ctx, *at))
            .or_else(|| index.misdecided_record(ctx, *at, offset))
            .or_else(|| index.passed_early(ctx, group, partition, offset))
            .or_else(|| skipped.clone().any(|(.., offsets)| offsets.contains(&offset)).then_some(Reason::StartedAtEnd));
        harms.add(Harm::NeverDelivered, Some(&group.name), partition, Some(offset), reason.into());
        let passed = index.op(position.by);
        let time = passed.returned.unwrap_or(passed.invoked);
        result.find(GROUP_DELIVERY, ctx, reason, Some(time.0), || {
            let (name, offset) = (&group.name, position.offset);
            let what = format!("the position of group {name} is {offset}, but no member received this record");
            let lines = vec![what, index.describe_send(ctx, *at), index.describe(ctx, position.by)];
            about(ctx, partition, send.offset, lines)
        });
    }
    for (key, (deleted, _)) in missed {
        if got.get(&key).is_some_and(|(last, has_value)| *has_value && *last < deleted) {
            harms.add(Harm::MissedDeletion, Some(&group.name), partition, Some(deleted), Why::Compacted);
        }
    }
}
