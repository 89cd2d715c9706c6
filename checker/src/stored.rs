//! Reads histories without a ledger: those of earlier releases, and of clusters whose brokers were not observed.
//!
//! Such a history records only what *may* have been lost. This module converts that into ledger entries, so that no
//! check needs a second set of rules.

use crate::evidence::context::{Context, Excuse, ExcuseKind, TransactionVersion};
use crate::evidence::history::SimTime;
use crate::evidence::ledger::{LedgerEntry, Lost, NEVER, Reason};
use broker_types::{CoordinatorKind, NodeId, Offset, TopicIdPartition};

/// Stands for every node in an entry.
pub(crate) const ANY_NODE: NodeId = NodeId(i32::MIN);

/// The ledger of a history whose operations use these partitions, groups and transactional ids.
pub(crate) fn ledger(
    ctx: &Context,
    partitions: &[TopicIdPartition],
    groups: &[&str],
    ids: &[&str],
) -> Vec<LedgerEntry> {
    let mut ledger = Vec::new();
    match &ctx.excuses {
        Some(all) => {
            for (partition, excuses) in all {
                excuses.iter().for_each(|excuse| observed(ctx, *partition, excuse, &mut ledger));
            }
            ledger.sort_by_key(|entry| entry.reason);
        }
        None => {
            for partition in partitions.iter().chain([&TopicIdPartition::METADATA]) {
                possible(ctx, *partition, &mut ledger);
            }
        }
    }
    // It is unknown which partitions the coordinators had, so the loss of any counts.
    let of_any = ledger.iter().map(|entry| entry.reason).find(|reason| reason.loses_committed());
    let of_transactions = of_any.or(has_old_transactions(ctx).then_some(Reason::LossBeyondBudget));
    let late = (ctx.transaction_version < TransactionVersion(2)).then_some(Reason::LateEndTxn);
    let mut add =
        |reason: Option<Reason>, lost| ledger.extend(reason.map(|reason| during(SimTime(0), NEVER, reason, lost)));
    for group in groups {
        add(of_any, Lost::GroupState { group: (*group).to_owned() });
    }
    for id in ids.iter().copied().chain([""]) {
        add(of_transactions, Lost::TransactionState { id: id.to_owned() });
        add(late, Lost::TransactionEnd { id: id.to_owned() });
    }
    ledger
}

pub(crate) fn has_old_transactions(ctx: &Context) -> bool {
    ctx.old_coordinators.contains(&CoordinatorKind::Transaction)
}

fn during(at: SimTime, until: SimTime, reason: Reason, lost: Lost) -> LedgerEntry {
    LedgerEntry { until, ..LedgerEntry::instant(at, reason, lost) }
}

fn any_record(partition: TopicIdPartition) -> Lost {
    Lost::Records { partition, offsets: Offset::ZERO..Offset(i64::MAX), leader: ANY_NODE }
}

/// An excuse is a period in which any record of its partition may be lost, and any of its leaders deposed.
fn observed(ctx: &Context, partition: TopicIdPartition, excuse: &Excuse, ledger: &mut Vec<LedgerEntry>) {
    let mut add = |reason, lost| ledger.push(during(excuse.at, excuse.until.unwrap_or(NEVER), reason, lost));
    match excuse.kind {
        ExcuseKind::HighWatermarkRecovering => {
            return add(Reason::HighWatermarkRecovering, Lost::HighWatermark { partition, node: ANY_NODE });
        }
        ExcuseKind::UncleanElection if !ctx.rules(partition).unclean_election => {}
        ExcuseKind::UncleanElection => add(Reason::UncleanElection, any_record(partition)),
        ExcuseKind::LossBeyondBudget => add(Reason::LossBeyondBudget, any_record(partition)),
        ExcuseKind::LeaderPowerLoss => add(Reason::LeaderPowerLoss, any_record(partition)),
        ExcuseKind::LeaderChange => add(Reason::LeaderChange, any_record(partition)),
    }
    add(Reason::StaleLeader, Lost::Leadership { partition, node: ANY_NODE });
}

/// Without excuses, the settings and the faults say what is possible.
fn possible(ctx: &Context, partition: TopicIdPartition, ledger: &mut Vec<LedgerEntry>) {
    let rules = ctx.rules(partition);
    // The last time after which as many nodes have lost data as must have each record.
    let mut nodes = Vec::new();
    let beyond_budget = ctx.losses.iter().rev().find(|loss| {
        nodes.extend((!nodes.contains(&loss.node)).then_some(loss.node));
        nodes.len() >= rules.min_isr as usize
    });
    for (until, reason, lost) in [
        (rules.unclean_election.then_some(NEVER), Reason::UncleanElection, any_record(partition)),
        (beyond_budget.map(|loss| loss.at), Reason::LossBeyondBudget, any_record(partition)),
        (Some(NEVER), Reason::AcksOne, any_record(partition)),
        (Some(NEVER), Reason::StaleLeaderPossible, Lost::Leadership { partition, node: ANY_NODE }),
    ] {
        ledger.extend(until.map(|until| during(SimTime(0), until, reason, lost)));
    }
}
