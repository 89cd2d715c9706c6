//! Only one session of a group may commit for a partition at a time.
//!
//! A session owns what its last assignment says. A session that missed a rebalance learns of it late and reads on until
//! then. That is legal as long as its commits fail.
//!
//! - Classic: a generation has one assignment, so no two sessions own a partition in the same generation. A session
//!   with an older generation commits
//!   nothing after its successor has polled.
//! - KIP-848: a member gets a partition after the former owner revoked it or was fenced. So a session that still owns
//!   the partition in its own view
//!   commits nothing after another one has got it in a later epoch.
//! - A static member (KIP-345) replaces the former member with its instance id, in the same generation. The former one
//!   is fenced.

use crate::evidence::cite;
use crate::evidence::context::Context;
use crate::evidence::history::{GroupProtocol, OpKind, Outcome, SessionId, SimTime};
use crate::evidence::ledger::Reason;
use crate::evidence::summary::Scope;
use crate::index::Index;
use crate::index::groups::GroupView;
use crate::registry::DOUBLE_OWNERSHIP;
use crate::verdict::{CheckResult, KafkaCheckResult};
use broker_types::TopicIdPartition;
use broker_types::lean::LeanMap;

/// The time in which a session owns a partition: from the first assignment with it to the first one without it.
#[derive(Clone, Copy)]
struct Holding<'a> {
    session: SessionId,
    /// `group.instance.id`.
    instance: Option<&'a str>,
    protocol: GroupProtocol,
    /// The first and the last assignment with the partition, as indexes into the history.
    first: u32,
    last: u32,
    /// The generation of the first assignment.
    began_in: i32,
    from: SimTime,
    /// When it learned that it lost the partition; otherwise the time of its last operation.
    until: SimTime,
    /// The first assignment without the partition, as an index into the history.
    ended: Option<u32>,
    /// When the session's first poll of the partition returned.
    polled: Option<SimTime>,
}

type Holdings<'a> = LeanMap<TopicIdPartition, Vec<Holding<'a>>>;

/// `double-ownership`.
pub(crate) fn check(index: &Index<'_>, ctx: &Context) -> CheckResult {
    let mut result = CheckResult::of(DOUBLE_OWNERSHIP);
    if index.groups.values().all(|group| group.assigns.is_empty()) {
        return result;
    }
    let mut alive: LeanMap<SessionId, SimTime> = LeanMap::new();
    for op in index.ops {
        let last = alive.entry(op.session).or_default();
        *last = (*last).max(op.returned.unwrap_or(op.invoked));
    }
    for (name, group) in &index.groups {
        let mut commits: LeanMap<TopicIdPartition, Vec<u32>> = LeanMap::new();
        for at in group.commits.iter().filter(|at| index.op(**at).outcome == Outcome::Ok) {
            index.commit(*at).offsets.iter().for_each(|(of, _)| commits.entry(*of).or_default().push(*at));
        }
        for (partition, held) in &holdings(index, group, &alive) {
            let this = Owned { index, ctx, name, partition: *partition, held };
            let commits = commits.get(partition).map(Vec::as_slice).unwrap_or_default();
            this.check_generations(commits, &mut result);
            this.check_commits(commits, &mut result);
        }
    }
    result
}

/// Returns the owners of each partition in order of time.
fn holdings<'a>(index: &Index<'a>, group: &GroupView, alive: &LeanMap<SessionId, SimTime>) -> Holdings<'a> {
    let mut all = Holdings::new();
    let mut open: LeanMap<SessionId, LeanMap<TopicIdPartition, Holding<'a>>> = LeanMap::new();
    for at in &group.assigns {
        let (op, assign) = (index.op(*at), index.assign(*at));
        let (Outcome::Ok, Some(from)) = (op.outcome, op.returned) else { continue };
        let session = op.session;
        let before = open.remove(&session).unwrap_or_default();
        let now = open.entry(session).or_default();
        let (protocol, generation) = (assign.protocol, assign.generation);
        for partition in &assign.partitions {
            let until = alive.get(&session).copied().unwrap_or(from);
            // In the classic protocol, each generation counts separately, because owners are compared within a generation.
            let continues = |known: &&Holding| {
                (protocol == GroupProtocol::Consumer || known.began_in == generation)
                    && !has_given_up(index, group, (session, *partition), (known.last, *at))
            };
            let holding = match before.get(partition).filter(continues) {
                Some(known) => Holding { last: *at, ..*known },
                None => Holding {
                    session,
                    instance: assign.instance.as_deref(),
                    protocol,
                    first: *at,
                    last: *at,
                    began_in: generation,
                    from,
                    until,
                    ended: None,
                    polled: None,
                },
            };
            now.insert(*partition, holding);
        }
        for (partition, holding) in before {
            if now.get(&partition).is_none_or(|now| now.first != holding.first) {
                all.entry(partition).or_default().push(Holding { until: op.invoked, ended: Some(*at), ..holding });
            }
        }
    }
    for (partition, holding) in open.into_values().flatten() {
        all.entry(partition).or_default().push(holding);
    }
    for (partition, held) in &mut all {
        held.sort_by_key(|holding| (holding.from, holding.first));
        set_first_polls(index, *partition, held);
    }
    all
}

/// Whether a session lost a partition, or gave it up, between two operations. A member that was cut off may get it back at once.
fn has_given_up(
    index: &Index<'_>,
    group: &GroupView,
    (session, partition): (SessionId, TopicIdPartition),
    (from, to): (u32, u32),
) -> bool {
    let first = group.revokes.partition_point(|at| *at < from);
    group.revokes[first..].iter().take_while(|at| **at < to).map(|at| index.op(*at)).any(|op| match &op.kind {
        OpKind::Revoke(revoke) => op.session == session && revoke.partitions.contains(&partition),
        _ => false,
    })
}

/// Sets when each owner's first poll returned.
fn set_first_polls(index: &Index<'_>, partition: TopicIdPartition, held: &mut [Holding<'_>]) {
    let Some(view) = index.partitions.get(&partition) else { return };
    let mut polls: LeanMap<SessionId, Vec<(SimTime, SimTime)>> =
        held.iter().map(|holding| (holding.session, Vec::new())).collect();
    for op in view.polls.iter().map(|at| index.op(*at)).filter(|op| op.outcome == Outcome::Ok) {
        if let (Some(polls), Some(returned)) = (polls.get_mut(&op.session), op.returned) {
            polls.push((op.invoked, returned));
        }
    }
    polls.values_mut().for_each(|polls| polls.sort());
    for holding in held {
        let polls = &polls[&holding.session];
        let first = polls.partition_point(|(invoked, _)| *invoked < holding.from);
        holding.polled = polls.get(first).map(|(_, returned)| *returned);
    }
}

/// Whether the second session replaced the first as the same static member.
fn is_same_instance(first: &Holding<'_>, second: &Holding<'_>) -> bool {
    first.instance.is_some() && first.instance == second.instance
}

struct Owned<'a> {
    index: &'a Index<'a>,
    ctx: &'a Context,
    name: &'a str,
    partition: TopicIdPartition,
    held: &'a [Holding<'a>],
}

impl Owned<'_> {
    fn reach(&self, at: u32) -> Option<Reason> {
        self.index.reached(&[Scope::Group(self.name)], at)
    }

    /// Whether an assignment can be from a deleted group that had the same generation. Its session learns of it only once it has
    /// fetched its offsets, and cannot commit.
    fn may_be_outdated(&self, holding: &Holding<'_>, commits: &[u32]) -> bool {
        let mut reports = self.ctx.generations.get(self.name).into_iter().flatten();
        let first = reports.find(|(_, generation)| *generation == holding.began_in);
        let is_during = |at: &&u32| holding.first < **at && holding.ended.is_none_or(|ended| **at < ended);
        first.is_some_and(|(at, _)| self.ctx.has_deleted_group(self.name, *at, holding.from))
            && commits.iter().filter(is_during).all(|at| self.index.op(*at).session != holding.session)
    }

    /// Whether the group of one assignment was deleted before the other was made. Then a higher generation is not a later one.
    fn is_of_former_group(&self, one: &Holding<'_>, other: &Holding<'_>) -> bool {
        let [from, to] = [one, other].map(|holding| self.index.began(self.ctx, holding.first));
        self.ctx.has_deleted_group(self.name, from, to)
    }

    /// No two sessions own the partition in one generation at a time.
    fn check_generations(&self, commits: &[u32], result: &mut CheckResult) {
        for pair in self.held.windows(2).filter(|pair| pair[0].session != pair[1].session) {
            result.case(self.ctx, self.reach(pair[1].first), 1);
        }
        let mut lasting: LeanMap<i32, Holding<'_>> = LeanMap::new();
        for holding in self.held.iter().filter(|holding| holding.protocol == GroupProtocol::Classic) {
            let Some(before) = lasting.get(&holding.began_in).copied() else {
                lasting.insert(holding.began_in, *holding);
                continue;
            };
            let is_replaced = is_same_instance(&before, holding);
            if before.session != holding.session
                && holding.from < before.until
                && !is_replaced
                && !(self.may_be_outdated(holding, commits) || self.may_be_outdated(&before, commits))
            {
                let what = format!("both own {} in generation", self.ctx.partition_name(self.partition));
                self.find(result, (before, *holding), holding.from, &[], format!("{what} {}", holding.began_in));
            }
            if before.until < holding.until || is_replaced {
                lasting.insert(holding.began_in, *holding);
            }
        }
    }

    /// A former owner commits nothing.
    fn check_commits(&self, commits: &[u32], result: &mut CheckResult) {
        let mut by_session: LeanMap<SessionId, Vec<usize>> = LeanMap::new();
        for (number, holding) in self.held.iter().enumerate() {
            by_session.entry(holding.session).or_default().push(number);
        }
        by_session.values_mut().for_each(|numbers| numbers.sort_by_key(|number| self.held[*number].first));
        for at in commits {
            let op = self.index.op(*at);
            // What the session owns in its own view at that time.
            let Some(numbers) = by_session.get(&op.session) else { continue };
            let before = numbers.partition_point(|number| self.held[*number].first < *at);
            let Some(number) = before.checked_sub(1).map(|last| numbers[last]) else { continue };
            let own = self.held[number];
            // A commit is recorded when it returns, which can be after the assignment that follows it.
            if own.ended.is_some_and(|ended| ended < *at && self.index.op(ended).invoked < op.invoked) {
                continue;
            }
            let is_successor = |other: &&Holding| match own.protocol {
                _ if other.session == own.session || self.is_of_former_group(other, &own) => false,
                _ if is_same_instance(&own, other) => true,
                GroupProtocol::Classic => {
                    other.began_in > own.began_in && other.polled.is_some_and(|polled| polled < op.invoked)
                }
                GroupProtocol::Consumer => other.began_in > own.began_in,
            };
            let mut later = self.held[number + 1..].iter().take_while(|other| other.from < op.invoked);
            if let Some(winner) = later.find(is_successor) {
                let what = "the second took over from the first, but the first could still commit".to_owned();
                self.find(result, (own, *winner), op.invoked, &[*at], what);
            }
        }
    }

    fn find(
        &self,
        result: &mut CheckResult,
        (first, second): (Holding<'_>, Holding<'_>),
        at: SimTime,
        also: &[u32],
        what: String,
    ) {
        if self.ctx.has_deleted_group(self.name, self.index.began(self.ctx, first.first), second.from)
            && also.is_empty()
        {
            return;
        }
        let reach = self.reach(also.first().copied().unwrap_or(second.first));
        result.find(DOUBLE_OWNERSHIP, self.ctx, reach, Some(at.0), || {
            let operations = [first.last, second.first].into_iter().chain(also.iter().copied());
            let lines = operations.map(|at| self.index.describe(self.ctx, at));
            lines.chain([format!("group {}: {what}", cite::group(self.name))]).collect::<Vec<_>>()
        });
    }
}
