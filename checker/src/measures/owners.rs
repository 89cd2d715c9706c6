//! Which member of a group consumed which partition, and when. The account, the story and the pages all show this list.
//!
//! A partition has a consumer from the assignment that gives it to a member until that member gives it up, stands still or ends. A
//! member that is cut off gives nothing up. When another member takes over, the former one counts until its last sign of life.

use crate::evidence::context::Context;
use crate::evidence::history::{History, OpKind, Outcome, SessionId, SimTime};
use broker_types::TopicIdPartition;
use broker_types::lean::{LeanMap, LeanSet};

/// One time in which a member consumed a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tenure {
    pub session: SessionId,
    pub from: SimTime,
    /// `None` if it lasts to the end of the history.
    pub until: Option<SimTime>,
    /// When the member gave the partition up. That is after `until` if another member had taken over by then.
    pub released: Option<SimTime>,
}

/// The time in which a member has a partition.
#[derive(Clone, Copy)]
struct Held {
    session: SessionId,
    from: SimTime,
    /// When it gave the partition up or stopped; `None` if it never did.
    until: Option<SimTime>,
    has_stopped: bool,
}

/// Returns each partition of each group with its tenures, in order of time.
#[must_use]
pub fn tenures<'a>(history: &'a History, ctx: &Context) -> Vec<(&'a str, TopicIdPartition, Vec<Tenure>)> {
    let all = held(history);
    let members: LeanSet<SessionId> = all.values().flatten().map(|held| held.session).collect();
    let mut stops = Vec::new();
    let mut signs: LeanMap<SessionId, Vec<SimTime>> = LeanMap::new();
    for op in history.ops.iter().filter(|op| op.outcome == Outcome::Ok && members.contains(&op.session)) {
        signs.entry(op.session).or_default().extend(op.returned);
        stops.extend(matches!(op.kind, OpKind::Stop).then_some((op.session, op.invoked)));
    }

    // An application's heartbeats are not in the history, and its fetches are in other sessions.
    for (session, member) in &ctx.outside_members {
        let signs = signs.entry(*session).or_default();
        signs.extend(&member.heard);
        if let Some(ended) = member.ended {
            signs.retain(|sign| *sign <= ended);
            stops.push((*session, ended));
        }
    }
    signs.values_mut().for_each(|signs| signs.sort());

    let lists = all.into_iter().map(|((group, partition), held)| {
        let mut held = stops.iter().fold(held, |held, stop| interrupted(held, *stop, &signs[&stop.0]));
        held.sort_by_key(|held| held.from);
        let successors = held.iter().skip(1).map(|next| Some(next.from)).chain([None]);
        let list = held.iter().zip(successors).map(|(held, taken)| tenure(*held, taken, &signs[&held.session]));
        (group, partition, list.collect())
    });
    lists.collect()
}

/// `taken` is the time at which the next member got the partition.
fn tenure(
    Held { session, from, until: ended, has_stopped }: Held,
    taken: Option<SimTime>,
    signs: &[SimTime],
) -> Tenure {
    let until = match taken {
        Some(taken) if ended.is_none_or(|ended| taken < ended) => {
            let earlier = &signs[..signs.partition_point(|sign| *sign <= taken)];
            earlier.last().copied().max(Some(from))
        }
        _ => ended,
    };
    Tenure { session, from, until, released: if has_stopped { None } else { ended } }
}

/// Returns who had each partition of each group.
fn held(history: &History) -> LeanMap<(&str, TopicIdPartition), Vec<Held>> {
    let mut all: LeanMap<(&str, TopicIdPartition), Vec<Held>> = LeanMap::new();
    // What each member has, by the position in `all`.
    let mut open: LeanMap<(&str, SessionId), LeanMap<TopicIdPartition, usize>> = LeanMap::new();
    for op in history.ops.iter().filter(|op| op.outcome == Outcome::Ok) {
        let (group, session) = match &op.kind {
            OpKind::Assign(assign) => (assign.group.as_str(), op.session),
            OpKind::Revoke(revoke) => (revoke.group.as_str(), op.session),
            _ => continue,
        };
        let open = open.entry((group, session)).or_default();
        let is_left = |partition: &TopicIdPartition| match &op.kind {
            OpKind::Assign(assign) => !assign.partitions.contains(partition),
            OpKind::Revoke(revoke) => revoke.partitions.contains(partition),
            _ => false,
        };
        open.retain(|partition, at| {
            let is_left = is_left(partition);
            if is_left && let Some(held) = all.get_mut(&(group, *partition)) {
                held[*at].until = Some(op.invoked);
            }
            !is_left
        });
        if let (OpKind::Assign(assign), Some(from)) = (&op.kind, op.returned) {
            for partition in &assign.partitions {
                open.entry(*partition).or_insert_with(|| {
                    let held = all.entry((group, *partition)).or_default();
                    held.push(Held { session, from, until: None, has_stopped: false });
                    held.len() - 1
                });
            }
        }
    }
    all
}

/// Ends the time of a member when it stops. It begins again with its next sign of life, unless it has lost the partition by then.
fn interrupted(mut held: Vec<Held>, (session, at): (SessionId, SimTime), signs: &[SimTime]) -> Vec<Held> {
    /// A member that was removed meanwhile learns that within this time.
    const NOTICE_NS: u64 = 1_000_000_000;

    let is_open = |time: &Held| time.session == session && time.from <= at && time.until.is_none_or(|until| at < until);
    let Some(index) = held.iter().position(is_open) else { return held };
    let Held { from: since, until, .. } = held[index];
    held[index].until = Some(at);
    held[index].has_stopped = true;

    let is_kept = |from: &SimTime| {
        until.is_none_or(|until| from.0 + NOTICE_NS < until.0)
            && !held.iter().any(|other| since < other.from && other.from <= *from)
    };
    let resumed = signs.get(signs.partition_point(|sign| *sign <= at)).copied().filter(is_kept);
    held.extend(resumed.map(|from| Held { session, from, until, has_stopped: false }));
    held
}
