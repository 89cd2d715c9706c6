//! Notices from responses alone that the generations of a classic group have started again.
//!
//! That happens if a broker keeps its groups in memory, or deletes an empty one. Generations from before and after
//! cannot be compared. The restart counts only if no former member commits afterwards.

use super::Recorder;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{GroupId, MemberId};
use broker_wire::{Request, Response};
use checker::{Context, SimTime};
use std::time::Duration;

/// A request whose success shows that its member belongs to a generation.
pub(crate) struct MemberRequest {
    sent: SimTime,
    group: GroupId,
    member: MemberId,
    generation: i32,
    /// It has the assignment of the whole group.
    is_from_leader: bool,
}

impl MemberRequest {
    pub(crate) fn of(sent: SimTime, request: &Request) -> Option<Self> {
        let (group, member, generation, is_from_leader) = match request {
            Request::SyncGroup(body) => (&body.group, &body.member, body.generation, !body.assignments.is_empty()),
            Request::OffsetCommit(body) => (&body.group, &body.member, body.generation_or_member_epoch, false),
            _ => return None,
        };
        Some(MemberRequest { sent, group: group.clone(), member: member.clone(), generation, is_from_leader })
    }
}

struct Generation {
    number: i32,
    /// When its first SyncGroup request was sent, and when the response came.
    began: SimTime,
    known: SimTime,
    leader: Option<MemberId>,
}

#[derive(Default)]
struct Group {
    generations: Vec<Generation>,
    members: LeanSet<MemberId>,
    /// The members from before a restart, each with the time at which that restart was known.
    former: LeanMap<MemberId, SimTime>,
    restarts: Vec<SimTime>,
    /// Two coordinators may have run the group at once, so no restart counts.
    has_former_committed: bool,
}

#[derive(Default)]
pub(super) struct Generations(LeanMap<GroupId, Group>);

impl Group {
    fn synced(&mut self, request: MemberRequest, returned: SimTime) {
        let MemberRequest { sent, member, generation, is_from_leader, .. } = request;
        let leader = is_from_leader.then(|| member.clone());
        let is_restart = self.generations.last().is_some_and(|last| {
            let has_other_leader = last.leader.as_ref().zip(leader.as_ref()).is_some_and(|(old, new)| old != new);
            last.known < sent && (generation < last.number || generation == last.number && has_other_leader)
        });
        if is_restart {
            self.restarts.push(SimTime(sent.0 - 1));
            self.former.extend(std::mem::take(&mut self.members).into_iter().map(|former| (former, returned)));
        }
        match self.generations.last_mut() {
            Some(last) if !is_restart && generation < last.number => {}
            Some(last) if !is_restart && generation == last.number => last.leader = last.leader.take().or(leader),
            _ => self.generations.push(Generation { number: generation, began: sent, known: returned, leader }),
        }
        self.former.remove(&member);
        self.members.insert(member);
    }

    fn committed(&mut self, request: &MemberRequest) {
        self.has_former_committed |= self.former.get(&request.member).is_some_and(|since| *since < request.sent);
    }
}

impl Generations {
    /// Adds the restarts to the context of a run whose coordinators report nothing.
    pub(super) fn add_to(&self, context: &mut Context) {
        for (name, group) in self.0.iter().filter(|(_, group)| !group.has_former_committed) {
            let Some(first) = group.restarts.first() else { continue };
            let name = name.as_str();
            context.deleted_groups.extend(group.restarts.iter().map(|at| (name.to_owned(), *at)));
            let reports = group.generations.iter().map(|generation| (generation.began, generation.number));
            context.generations.insert(name.to_owned(), reports.collect());
            let at = reports::text::moment(Duration::from_nanos(first.0));
            context
                .untested
                .push(format!("the order of all generations of group {name}, because they started again at {at}"));
        }
    }
}

impl Recorder {
    pub(crate) fn member_answered(&self, request: MemberRequest, returned: SimTime, response: &Response) {
        self.with(|inner| {
            let group = inner.generations.0.entry(request.group.clone()).or_default();
            match response {
                Response::SyncGroup(body) if body.error.is_none() => group.synced(request, returned),
                Response::OffsetCommit(body)
                    if body.topics.iter().flat_map(|topic| &topic.partitions).any(|result| result.error.is_none()) =>
                {
                    group.committed(&request);
                }
                _ => {}
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(sent: u64, member: &str, generation: i32) -> MemberRequest {
        let is_from_leader = member.starts_with("leader");
        MemberRequest {
            sent: SimTime(sent),
            group: "billing".into(),
            member: member.into(),
            generation,
            is_from_leader,
        }
    }

    /// The times of the restarts. Each response takes 5 ns.
    fn restarts(syncs: &[(u64, &str, i32)], commit: Option<(u64, &str)>) -> Vec<u64> {
        let mut group = Group::default();
        for &(sent, member, generation) in syncs {
            group.synced(request(sent, member, generation), SimTime(sent + 5));
        }
        if let Some((sent, member)) = commit {
            group.committed(&request(sent, member, 0));
        }
        let mut context = Context::default();
        Generations([("billing".into(), group)].into_iter().collect()).add_to(&mut context);
        assert_eq!(context.untested.len(), context.deleted_groups.len().min(1));
        context.deleted_groups.iter().map(|(_, at)| at.0).collect()
    }

    #[test]
    fn a_lower_generation_or_a_second_leader_shows_a_restart_but_a_late_response_does_not() {
        assert_eq!(restarts(&[(10, "a", 3), (20, "b", 1), (21, "c", 1), (30, "b", 2)], None), [19]);
        assert_eq!(restarts(&[(10, "leader-a", 1), (20, "b", 1), (30, "leader-c", 1)], None), [29]);
        assert_eq!(restarts(&[(10, "a", 3), (12, "b", 2), (30, "leader-a", 3), (40, "leader-a", 3)], None), [0; 0]);
    }

    #[test]
    fn no_restart_counts_if_a_former_member_commits_after_it() {
        let syncs = [(10, "a", 3), (11, "b", 3), (20, "b", 1)];
        assert_eq!(restarts(&syncs, Some((30, "b"))), [19]);
        assert_eq!(restarts(&syncs, Some((30, "a"))), [0; 0]);
    }
}
