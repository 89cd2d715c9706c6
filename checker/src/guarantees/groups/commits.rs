//! Offset commits of groups: which ones must fail, and what a fetch of offsets returns.

use crate::evidence::context::Context;
use crate::evidence::history::{Assign, GroupProtocol, Isolation, OpKind, Outcome, SessionId, SimTime};
use crate::evidence::ledger::NEVER;
use crate::evidence::ledger::Reason;
use crate::evidence::summary::Scope;
use crate::index::Index;
use crate::index::groups::{Effect, GroupView};
use crate::registry::{LOST_OFFSET, STALE_COMMIT};
use crate::verdict::{CheckResult, KafkaCheckResult, NO_EVIDENCE};
use broker_types::lean::LeanMap;
use broker_types::{Offset, TopicIdPartition};

/// `stale-commit` and `lost-offset`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> Vec<CheckResult> {
    let mut stale = CheckResult::of(STALE_COMMIT);
    let mut lost = CheckResult::of(LOST_OFFSET);
    for group in index.groups.values() {
        check_generations(index, ctx, group, &mut stale);
        check_sources(index, ctx, group, &mut lost);
        for partition in group.partitions(index) {
            check_overlaps(index, ctx, group, partition, &mut stale);
            check_fetches(index, ctx, group, partition, &mut lost);
        }
    }
    vec![stale, lost]
}

/// The last assignment of a session.
struct Latest {
    at: u32,
    generation: i32,
    /// Its partitions, each with the generation since which the session has had it.
    since: LeanMap<TopicIdPartition, i32>,
}

impl Latest {
    fn new(index: &Index<'_>, at: u32, before: Option<&Latest>) -> Self {
        let Assign { generation, partitions, .. } = index.assign(at);
        let since = |of: &TopicIdPartition| *before.and_then(|before| before.since.get(of)).unwrap_or(generation);
        Latest { at, generation: *generation, since: partitions.iter().map(|of| (*of, since(of))).collect() }
    }
}

/// Commits with an old generation fail.
///
/// In the classic protocol, an assignment shows the generation of the whole group. In a group with members that use KIP-848,
/// each member has its own epoch, also a classic one. It may commit in an older epoch if it has kept the partitions since then
/// (KIP-1251).
fn check_generations(index: &Index<'_>, ctx: &Context, group: &GroupView, result: &mut CheckResult) {
    let is_classic = !ctx.consumer_groups.contains(&*group.name)
        && group.assigns.iter().all(|at| index.assign(*at).protocol == GroupProtocol::Classic);
    let of_group = if is_classic { generations(index, ctx, group) } else { Vec::new() };
    let mut own: LeanMap<SessionId, Latest> = LeanMap::new();
    let mut assigns = group.assigns.iter().copied().peekable();
    for at in &group.commits {
        while let Some(assign) = assigns.next_if(|assign| assign < at) {
            let session = index.op(assign).session;
            let latest = Latest::new(index, assign, own.get(&session));
            own.insert(session, latest);
        }
        let (op, commit) = (index.op(*at), index.commit(*at));
        // A refusal is an error of each partition, so a commit of none cannot get one.
        let Some(carried) = commit.generation.filter(|_| !commit.offsets.is_empty()) else { continue };
        let known = of_group.partition_point(|(returned, ..)| *returned < op.invoked);
        let highest = known.checked_sub(1).map(|last| (of_group[last].1, of_group[last].2));
        let has_kept = |latest: &Latest| {
            !is_classic
                && commit.offsets.iter().all(|(of, _)| latest.since.get(of).is_some_and(|since| *since <= carried))
        };
        let own = own.get(&op.session).filter(|latest| !has_kept(latest));
        let own = own.filter(|latest| index.op(latest.at).returned.is_some_and(|returned| returned <= op.invoked));
        let own = own.map(|latest| (latest.generation, latest.at));
        let Some((newest, by)) = highest.max(own).filter(|(newest, _)| *newest > carried) else { continue };
        if ctx.has_deleted_group(&group.name, index.began(ctx, by), op.invoked) {
            continue;
        }
        let reach = result.case(ctx, index.reached(&[Scope::Group(&group.name)], *at), 1);
        if op.outcome == Outcome::Ok {
            result.find(STALE_COMMIT, ctx, reach, Some(op.invoked.0), || {
                let what =
                    format!("the commit has generation {carried}, which was replaced by {newest}, but it succeeded");
                vec![index.describe(ctx, by), index.describe(ctx, *at), what]
            });
        }
    }
}

/// The highest generation of a classic group over time: when it was known, and from which assignment.
fn generations(index: &Index<'_>, ctx: &Context, group: &GroupView) -> Vec<(SimTime, i32, u32)> {
    let assigns = group.assigns.iter();
    let mut all: Vec<_> =
        assigns.filter_map(|at| Some((index.op(*at).returned?, index.assign(*at).generation, *at))).collect();
    all.sort();
    for at in 1..all.len() {
        if all[at].1 < all[at - 1].1 && !ctx.has_deleted_group(&group.name, index.began(ctx, all[at - 1].2), all[at].0)
        {
            (all[at].1, all[at].2) = (all[at - 1].1, all[at - 1].2);
        }
    }
    all
}

/// The offsets between two commits of a session, or between its first poll and its first commit.
#[derive(Clone, Copy)]
struct Range {
    from: Offset,
    to: Offset,
    at: u32,
}

/// No two sessions commit the same offsets in transactions. This holds only with read_committed: other sessions may
/// fetch their start offset while a transaction is still open.
fn check_overlaps(
    index: &Index<'_>,
    ctx: &Context,
    group: &GroupView,
    partition: TopicIdPartition,
    result: &mut CheckResult,
) {
    let done: Vec<(u32, Offset)> = group
        .commits_of(index, partition)
        .filter(|(at, _, effect)| effect.done.is_some() && index.transactions.of(*at).is_some())
        .map(|(at, to, _)| (at, to))
        .collect();
    let Some(view) = index.partitions.get(&partition).filter(|_| !done.is_empty()) else { return };
    // What each session got, gave up, polled and committed, in its order.
    let mut events: Vec<u32> = view.polls.iter().chain(&group.assigns).chain(&group.revokes).copied().collect();
    events.extend(done.iter().map(|(at, _)| *at));
    events.sort();
    let offsets: LeanMap<u32, Offset> = done.into_iter().collect();
    let mut begun: LeanMap<SessionId, Option<Offset>> = LeanMap::new();
    let mut ranges = Vec::new();
    for at in events {
        let op = index.op(at);
        match &op.kind {
            OpKind::Assign(assign) => {
                let holds = assign.partitions.contains(&partition);
                let before = begun.remove(&op.session).filter(|_| holds);
                if holds {
                    begun.insert(op.session, before.flatten());
                }
            }
            OpKind::Revoke(revoke) if revoke.partitions.contains(&partition) => {
                begun.remove(&op.session);
            }
            OpKind::Poll(poll) if poll.isolation == Isolation::ReadCommitted => {
                if let Some(begun) = begun.get_mut(&op.session) {
                    // It may have lost the partition, or aborted a transaction, and then continued at the group's offset.
                    if poll.after_seek {
                        *begun = None;
                    }
                    // An empty response to a fetch from before a rebalance can arrive after it.
                    if poll.position < poll.next_position {
                        begun.get_or_insert(poll.position);
                    }
                }
            }
            OpKind::CommitOffsets(_) => {
                let Some(begun) = begun.get_mut(&op.session) else { continue };
                if let Some(from) = begun.replace(offsets[&at]) {
                    ranges.push((op.session, Range { from, to: offsets[&at], at }));
                }
            }
            _ => {}
        }
    }
    ranges.retain(|(_, range)| range.from < range.to);
    ranges.sort_by_key(|(_, range)| (range.from, range.to));
    let reach = index.reach.of(&[Scope::Group(&group.name), Scope::Partition(partition)], NEVER);
    result.case(ctx, reach, ranges.len().saturating_sub(1) as u64);
    let mut furthest: Option<(SessionId, Range)> = None;
    for (session, range) in ranges {
        if let Some((other, before)) = furthest
            && other != session
            && range.from < before.to
        {
            let (first, second) = (before.at.min(range.at), before.at.max(range.at));
            let reason = reach
                .or_else(|| [first, second].into_iter().find_map(|at| index.part_ended_late(at)))
                .or_else(|| index.expired(ctx, &group.name, partition, first, second));
            result.find(STALE_COMMIT, ctx, reason, Some(index.op(range.at).invoked.0), || {
                let (from, to) = (range.from, before.to.min(range.to));
                let what =
                    format!("group {}: both committed offsets {from} to {to}, each in a transaction", group.name);
                vec![index.describe(ctx, before.at), index.describe(ctx, range.at), what]
            });
        }
        if furthest.is_none_or(|(_, before)| before.to < range.to) {
            furthest = Some((session, range));
        }
    }
}

/// Somebody has committed each offset that a fetch returns, also after a loss. In a history of other clients, the group
/// may have further members.
fn check_sources(index: &Index<'_>, ctx: &Context, group: &GroupView, result: &mut CheckResult) {
    // A commit names its topic, which may have been created again since its client saw it.
    let key =
        |partition: &TopicIdPartition, offset: Offset| (offset, partition.partition, ctx.topics.get(&partition.topic));
    let commits = group.commits.iter().filter(|at| index.op(**at).outcome != Outcome::Fail);
    let keys_of = |at: &u32| {
        let invoked = index.op(*at).invoked;
        index.commit(*at).offsets.iter().map(move |(of, offset)| (key(of, *offset), invoked))
    };
    let mut known: Vec<_> = commits.flat_map(keys_of).collect();
    known.sort();
    for at in &group.fetches {
        for (partition, offset) in index.fetch(*at).offsets.iter().filter_map(|(of, offset)| Some((of, (*offset)?))) {
            let wanted = key(partition, offset);
            let returned = index.ended(*at).unwrap_or(NEVER);
            let first = known.get(known.partition_point(|(other, _)| *other < wanted));
            if first.is_some_and(|(other, invoked)| *other == wanted && *invoked <= returned) {
                continue;
            }
            if !ctx.knows_all_commits() {
                result.not_judge(NO_EVIDENCE, 1);
                continue;
            }
            result.opportunity(1);
            result.find(LOST_OFFSET, ctx, None, index.op(*at).returned.map(|at| at.0), || {
                vec![
                    index.describe(ctx, *at),
                    format!("no client had committed offset {offset} of {}", ctx.partition_name(*partition)),
                ]
            });
        }
    }
}

/// A fetch returns the last committed offset: a commit that ended before another one began does not count if that one
/// took effect before the fetch. In transactions, the order is that of the commits, not that in which the transactions end.
fn check_fetches(
    index: &Index<'_>,
    ctx: &Context,
    group: &GroupView,
    partition: TopicIdPartition,
    result: &mut CheckResult,
) {
    let commits: Vec<(u32, Offset, Effect)> = group.commits_of(index, partition).collect();
    // The commits that took effect: when, and the one that began last until then.
    let mut done: Vec<(SimTime, SimTime, u32)> =
        commits.iter().filter_map(|(at, _, effect)| Some((effect.done?, index.op(*at).invoked, *at))).collect();
    done.sort();
    for at in 1..done.len() {
        if done[at].1 < done[at - 1].1 {
            (done[at].1, done[at].2) = (done[at - 1].1, done[at - 1].2);
        }
    }
    // For each commit, from when it may be visible, and by when it was in the log.
    let mut by_offset: LeanMap<Offset, Vec<(SimTime, Option<SimTime>)>> = LeanMap::new();
    for (at, offset, effect) in &commits {
        let op = index.op(*at);
        by_offset
            .entry(*offset)
            .or_default()
            .push((effect.from, index.ended(*at).filter(|_| op.outcome == Outcome::Ok)));
    }
    for at in &group.fetches {
        let (op, fetch) = (index.op(*at), index.fetch(*at));
        let Some((_, offset)) = fetch.offsets.iter().find(|(of, _)| *of == partition) else { continue };
        let before = done.partition_point(|(done, ..)| *done < op.invoked);
        let Some((committed, began, commit)) = before.checked_sub(1).map(|last| done[last]) else { continue };
        let returned = index.ended(*at).unwrap_or(SimTime(u64::MAX));
        let may_be = match offset {
            None => ctx.ledger.is_none() && ctx.may_forget_offset(committed, returned),
            // `check_sources` judges an offset without a commit.
            Some(offset) => by_offset.get(offset).is_none_or(|effects| {
                effects
                    .iter()
                    .any(|(from, written)| *from <= returned && written.is_none_or(|written| written >= began))
            }),
        };
        // Without `require_stable`, a fetch does not wait for the markers of a committed transaction.
        if !may_be && !fetch.require_stable && index.transactions.of(commit).is_some() {
            continue;
        }
        let reach = result.case(ctx, index.reached(&[Scope::Group(&group.name)], *at), 1);
        if !may_be {
            let reason = index
                .deposed_coordinator(ctx, *at)
                .or_else(|| index.old_offset(ctx, partition, &commits, *at, *offset))
                .or(reach)
                .or_else(|| committed_late(index, group, (partition, (*offset)?), *at));
            result.find(LOST_OFFSET, ctx, reason, op.returned.map(|at| at.0), || {
                let end = index.transactions.of(commit).and_then(|transaction| transaction.end);
                let lines = [Some(commit), end, Some(*at)].into_iter().flatten();
                lines.map(|at| index.describe(ctx, at)).collect::<Vec<_>>()
            });
        }
    }
}

/// Why `fetch` returned an offset whose client had not committed its transaction: a late EndTxn has.
/// A later commit still replaces that offset, unless it was ended late too.
fn committed_late(
    index: &Index<'_>,
    group: &GroupView,
    found: (TopicIdPartition, Offset),
    fetch: u32,
) -> Option<Reason> {
    let fetch = index.op(fetch);
    let is_replaced = |written: SimTime| {
        group.commits_of(index, found.0).any(|(at, _, effect)| {
            let is_between = written < index.op(at).invoked && effect.done.is_some_and(|done| done < fetch.invoked);
            is_between && index.part_ended_late(at).is_none()
        })
    };
    let may_be_source = |at: &&u32| {
        let op = index.op(**at);
        index.transactions.of(**at).is_some()
            && index.commit(**at).offsets.contains(&found)
            && op.outcome != Outcome::Fail
            && fetch.returned.is_none_or(|returned| op.invoked <= returned)
            && !op.returned.filter(|_| op.outcome == Outcome::Ok).is_some_and(is_replaced)
    };
    group.commits.iter().filter(may_be_source).find_map(|at| index.part_ended_late(*at))
}
