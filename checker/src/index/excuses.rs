//! The rules for histories without a ledger: those of older builds, and of clusters whose brokers were not observed. They
//! excuse what *may* have been lost. With a ledger, they excuse nothing.

use crate::context::{Context, ExcuseKind};
use crate::history::{Acks, SimTime};
use crate::ledger::Reason;
use broker_types::TopicIdPartition;
use broker_types::lean::LeanSort;

/// Returns the allowed reason for which a record may be lost. `at` is when the operation was invoked that sent or read
/// it; its durability is that of `acks`.
pub(crate) fn excuse(ctx: &Context, partition: TopicIdPartition, acks: Acks, at: SimTime) -> Option<Reason> {
    if ctx.ledger.is_some() {
        return None;
    }
    if acks == Acks::None {
        return Some(Reason::AcksZero);
    }
    let rules = ctx.rules(partition);
    let Some(all) = &ctx.excuses else {
        let mut lost: Vec<_> = ctx.losses.iter().filter(|loss| loss.at >= at).map(|loss| loss.node).collect();
        lost.lean_sort();
        lost.dedup();
        let is_beyond_budget = lost.len() >= rules.min_isr as usize;
        return match acks {
            _ if rules.unclean_election => Some(Reason::UncleanElection),
            _ if is_beyond_budget => Some(Reason::LossBeyondBudget),
            Acks::Leader => Some(Reason::AcksOne),
            _ => None,
        };
    };
    let covering = all.get(&partition).into_iter().flatten().filter(|excuse| excuse.until.is_none_or(|end| end >= at));
    let reasons = covering.filter_map(|excuse| match excuse.kind {
        ExcuseKind::LeaderPowerLoss if acks == Acks::Leader => Some((0, Reason::LeaderPowerLoss)),
        ExcuseKind::LeaderChange if acks == Acks::Leader => Some((1, Reason::LeaderChange)),
        ExcuseKind::UncleanElection if rules.unclean_election => Some((2, Reason::UncleanElection)),
        ExcuseKind::LossBeyondBudget => Some((3, Reason::LossBeyondBudget)),
        _ => None,
    });
    reasons.min().map(|(_, reason)| reason)
}

/// Returns the allowed reason for which a record sent at `sent` may be lost at `at`. If a replica that still has the
/// record is elected later, the record returns.
pub(crate) fn lost_by(ctx: &Context, partition: TopicIdPartition, sent: SimTime, at: SimTime) -> Option<Reason> {
    let rules = ctx.rules(partition);
    let all = ctx.excuses.iter().filter_map(|all| all.get(&partition)).flatten();
    let mut between = all.filter(|excuse| excuse.at <= at && excuse.until.is_none_or(|end| end >= sent));
    between.find_map(|excuse| match excuse.kind {
        _ if ctx.ledger.is_some() => None,
        ExcuseKind::UncleanElection if rules.unclean_election => Some(Reason::UncleanElection),
        ExcuseKind::LossBeyondBudget => Some(Reason::LossBeyondBudget),
        _ => None,
    })
}

/// Returns the allowed reason for which a leader's answer may lack records that were acknowledged before: it was
/// deposed, and did not know it yet. The request was sent at `invoked` and answered by `returned`.
pub(crate) fn stale_leader(
    ctx: &Context,
    partition: TopicIdPartition,
    invoked: SimTime,
    returned: SimTime,
) -> Option<Reason> {
    let deposed = |kind| kind != ExcuseKind::HighWatermarkRecovering;
    match &ctx.excuses {
        _ if ctx.ledger.is_some() => None,
        Some(_) => lasts(ctx, partition, deposed, invoked, returned).then_some(Reason::StaleLeader),
        None => Some(Reason::StaleLeaderPossible),
    }
}

/// Like [`stale_leader`], for the high watermark in an answer. It may also be too low because the leader was new, and
/// its high watermark had not reached the start of its epoch. Everything that earlier leaders acknowledged is below
/// that start, because the whole ISR has it.
pub(crate) fn stale_high_watermark(
    ctx: &Context,
    partition: TopicIdPartition,
    invoked: SimTime,
    returned: SimTime,
) -> Option<Reason> {
    let recovering = |kind| kind == ExcuseKind::HighWatermarkRecovering;
    stale_leader(ctx, partition, invoked, returned)
        .or_else(|| lasts(ctx, partition, recovering, invoked, returned).then_some(Reason::HighWatermarkRecovering))
}

/// Whether an excuse of this kind applied at some time between `invoked` and `returned`.
fn lasts(
    ctx: &Context,
    partition: TopicIdPartition,
    kind: impl Fn(ExcuseKind) -> bool,
    invoked: SimTime,
    returned: SimTime,
) -> bool {
    let all = ctx.excuses.iter().filter_map(|all| all.get(&partition)).flatten();
    let mut lasting = all.filter(|excuse| excuse.at <= returned && excuse.until.is_none_or(|end| end >= invoked));
    ctx.ledger.is_none() && lasting.any(|excuse| kind(excuse.kind))
}

/// Returns the allowed reason for which a coordinator may have lost commits. Its records are in an internal topic, so
/// losses of any partition count.
pub(crate) fn lost_commits(ctx: &Context) -> Option<Reason> {
    let Some(all) = &ctx.excuses else {
        return excuse(ctx, TopicIdPartition::METADATA, Acks::All, SimTime(0));
    };
    let mut kinds = all.values().flatten().map(|excuse| excuse.kind);
    kinds.find_map(|kind| match kind {
        _ if ctx.ledger.is_some() => None,
        ExcuseKind::LossBeyondBudget => Some(Reason::LossBeyondBudget),
        ExcuseKind::UncleanElection => Some(Reason::UncleanElection),
        _ => None,
    })
}
