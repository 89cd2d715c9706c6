//! The times in which a partition of a group had no consumer. This is a measure, not a check: no guarantee limits it.
//!
//! A partition has a consumer from the assignment that gives it to a member until that member gives it up. A member that
//! crashes, stands still or is cut off gives nothing up. When another member takes over, the former one counts until its last
//! successful operation before that. It also does not count while it is known to stand still.
//! Times before the first consumer and after the last one are not gaps.

use crate::evidence::context::Context;
use crate::evidence::history::{History, OpKind, Outcome, SessionId, SimTime};
use broker_types::TopicIdPartition;
use broker_types::lean::{LeanMap, LeanSet, LeanSort};
use serde::{Deserialize, Serialize};

/// The partitions that members of a group have consumed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GroupGaps {
    /// `group.id`.
    pub group: String,
    /// In order of their names.
    pub partitions: Vec<PartitionGaps>,
}

/// When a partition had no consumer in one group.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PartitionGaps {
    /// The partition's name: `orders-0`.
    pub partition: String,
    /// In order of time.
    pub gaps: Vec<Gap>,
    /// When its last consumer gave it up.
    #[serde(default)]
    pub left: Option<SimTime>,
}

/// A time without a consumer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Gap {
    /// When the former consumer gave the partition up or showed its last sign of life.
    pub from: SimTime,
    /// When the next member got the partition.
    pub to: SimTime,
}

/// The time in which a member has a partition.
#[derive(Clone, Copy)]
struct Held {
    session: SessionId,
    from: SimTime,
    /// When it gave the partition up; `None` if it never did.
    until: Option<SimTime>,
}

/// Returns the gaps of all groups in a history, in order of their names.
#[must_use]
pub fn group_gaps(history: &History, ctx: &Context) -> Vec<GroupGaps> {
    let all = held(history);
    let members: LeanSet<SessionId> = all.values().flatten().map(|held| held.session).collect();
    let mut stops = Vec::new();
    let mut signs: LeanMap<SessionId, Vec<SimTime>> = LeanMap::new();
    for op in history.ops.iter().filter(|op| op.outcome == Outcome::Ok && members.contains(&op.session)) {
        signs.entry(op.session).or_default().extend(op.returned);
        stops.extend(matches!(op.kind, OpKind::Stop).then_some((op.session, op.invoked)));
    }
    signs.values_mut().for_each(|signs| signs.lean_sort());
    let mut groups: LeanMap<&str, Vec<PartitionGaps>> = LeanMap::new();
    for ((group, partition), held) in all {
        let held = stops.iter().fold(held, |held, stop| interrupted(held, *stop, &signs[&stop.0]));
        let left = held.iter().max_by_key(|one| one.from).and_then(|last| last.until);
        let gaps = PartitionGaps { partition: ctx.partition_name(partition), gaps: gaps(held, &signs), left };
        groups.entry(group).or_default().push(gaps);
    }
    let groups = groups.into_iter().map(|(group, partitions)| GroupGaps { group: group.to_owned(), partitions });
    groups.collect()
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
                    held.push(Held { session, from, until: None });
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

    let is_open = |one: &Held| one.session == session && one.from <= at && one.until.is_none_or(|until| at < until);
    let Some(index) = held.iter().position(is_open) else { return held };
    let (since, until) = (held[index].from, held[index].until.replace(at));

    let is_kept = |from: &SimTime| {
        until.is_none_or(|until| from.0 + NOTICE_NS < until.0)
            && !held.iter().any(|other| since < other.from && other.from <= *from)
    };
    let resumed = signs.get(signs.partition_point(|sign| *sign <= at)).copied().filter(is_kept);
    held.extend(resumed.map(|from| Held { session, from, until }));
    held
}

/// Returns the gaps of one partition.
fn gaps(mut held: Vec<Held>, signs: &LeanMap<SessionId, Vec<SimTime>>) -> Vec<Gap> {
    held.lean_sort_by_key(|held| held.from);
    let last_sign = |session: SessionId, before: SimTime| {
        let signs = &signs[&session];
        signs.partition_point(|sign| *sign <= before).checked_sub(1).map(|last| signs[last])
    };
    let mut gaps = Vec::new();
    let mut covered = SimTime(0);
    for pair in held.windows(2) {
        let (former, next) = (pair[0], pair[1]);
        let gave_up = former.until.filter(|until| *until <= next.from);
        let from = gave_up.or_else(|| last_sign(former.session, next.from)).unwrap_or(former.from);
        covered = covered.max(from);
        if covered < next.from {
            gaps.push(Gap { from: covered, to: next.from });
        }
    }
    gaps
}
