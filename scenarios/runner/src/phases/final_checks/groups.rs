//! The groups at the end of a run: each becomes stable and reads everything, and then its members leave.

use crate::cluster::group_members::planned;
use crate::history::moment;
use crate::phases::evidence::Unserved;
use crate::phases::setup::Setup;
use crate::phases::time_limits;
use crate::phases::waiting::progress::Wait;
use broker_client::{Admin, ClientError, MemberDescription};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{GroupState, ShareKey};
use broker_types::{ErrorCode, GroupId, Offset, TopicIdPartition, TopicPartition};
use broker_wire::ApiKey;
use checker::{Awaited, Canary, GroupEnd, Op, OpKind, Outcome, SessionId};
use reports::text::counted;
use scenarios_file::GroupProtocol;
use sim::SimTime;
use std::time::Duration;

/// How often the state of a group is requested.
const POLL: Duration = Duration::from_millis(500);

/// How long a group may still have members after they have left.
const LEAVE: Duration = Duration::from_secs(5);

/// For how many moves of coordinators the members wait before they leave.
const COORDINATOR_MOVES: usize = 3;

/// The requests that create a member.
const JOINING: [i16; 4] = [
    ApiKey::ShareGroupHeartbeat as i16,
    ApiKey::StreamsGroupHeartbeat as i16,
    ApiKey::JoinGroup as i16,
    ApiKey::ConsumerGroupHeartbeat as i16,
];

/// What the groups of a run end with.
#[derive(Default)]
pub(crate) struct GroupResults {
    /// The groups that had members.
    pub(crate) ends: Vec<GroupEnd>,
    pub(crate) canaries: Vec<Canary>,
}

/// One group of the scenario.
struct Group<'a> {
    setup: &'a Setup,
    id: GroupId,
    /// Everything that it subscribes to.
    partitions: LeanMap<TopicPartition, TopicIdPartition>,
    has_static_members: bool,
    protocol: GroupProtocol,
    /// A streams group assigns nothing while one of its topics is missing.
    is_blocked: bool,
    admin: Admin,
    session: SessionId,
}

/// Waits until all groups have recovered from the faults, and ends them.
pub(crate) async fn finish(setup: &Setup) -> GroupResults {
    let mut results = GroupResults::default();
    let members = &setup.scene.shared.members;
    if members.is_empty() {
        return results;
    }
    let world = &setup.cluster.world;
    let limit = setup.extended(time_limits::groups(&setup.scenario));
    let groups = groups(setup);
    for group in &groups {
        let deadline = world.now() + limit;
        // The scenario may have told all members to leave.
        if members.expected(group.id.as_str()) == 0 {
            let _ = group.until(deadline, has_no_members).await;
            continue;
        }
        if group.is_blocked {
            continue;
        }
        let end = group.until(deadline, |end| end.state == GroupState::Stable && end.unowned.is_empty()).await;
        let joined = group.has_all_members(deadline).await;
        // If that canary has failed, it says more about a group without members.
        results.ends.extend(end.ok().filter(|end| joined.error.is_none() || !has_no_members(end)));
        results.canaries.push(joined);
        if group.protocol == GroupProtocol::Share {
            let keys: Vec<_> =
                group.partitions.values().map(|&partition| ShareKey { group: group.id.clone(), partition }).collect();
            crate::phases::share_groups::drain(world, &setup.scene, &group.admin, &keys, limit).await;
        } else {
            results.canaries.extend(group.read_everything(limit).await);
        }
    }
    wait_until_coordinators_are_found(setup).await;
    members.finish();
    let _ = world.wait_for(world.now() + limit, POLL, || members.have_finished()).await;
    for group in &groups {
        // Static members do not leave: their sessions time out. All others have left by now.
        let limit = if group.has_static_members { limit } else { LEAVE };
        let mut end = group.until(world.now() + limit, has_no_members).await;
        for deadline in std::iter::from_fn(|| sessions_end(setup)).take(COORDINATOR_MOVES) {
            if !end.as_ref().is_ok_and(has_no_members) {
                end = group.until(deadline, has_no_members).await;
            }
        }
        let (error, code) = match end {
            Ok(end) if has_no_members(&end) => (None, None),
            Ok(end) => (Some(format!("it is {:?}", end.state)), None),
            Err((error, code)) => (Some(error), code),
        };
        results.canaries.push(Canary {
            what: format!("leave group {}", group.id),
            error,
            code,
            awaited: group.awaited(),
        });
        if group.protocol != GroupProtocol::Share {
            let _ = group.committed().await;
        }
    }
    results
}

/// As in Kafka, a consumer sends LeaveGroup once, and only to the coordinator that it knows. It has one session to find a new one.
async fn wait_until_coordinators_are_found(setup: &Setup) {
    let session = time_limits::longest_session(&setup.scenario);
    let rest = || {
        let moved = setup.scene.shared.view(|view| view.groups_loaded)?;
        (moved + session?).checked_sub(Duration::from_nanos(setup.scene.now().0))
    };
    // A preferred leader can take over meanwhile.
    for rest in std::iter::from_fn(rest).take(COORDINATOR_MOVES) {
        setup.cluster.world.sleep(rest).await;
    }
}

/// When the sessions end of members that cannot leave: their coordinator has just moved, or a late request has just created them.
fn sessions_end(setup: &Setup) -> Option<SimTime> {
    let now = setup.cluster.world.now();
    let session = time_limits::longest_session(&setup.scenario)?;
    // Below its minimum ISR, a coordinator cannot remove a crashed member, and starts its session again.
    let moved = setup.scene.shared.view(|view| view.groups_loaded.max(view.groups_replicated));
    let moved = moved.map(|moved| Duration::from_nanos(setup.scene.now().0).saturating_sub(moved));
    let joined = setup.cluster.requests.since_late_arrival(now, &JOINING);
    let since = moved.into_iter().chain(joined).min()?;
    Some(now + (session + LEAVE).checked_sub(since)?)
}

fn groups(setup: &Setup) -> Vec<Group<'_>> {
    let mut groups: LeanMap<String, (LeanSet<&str>, bool)> = LeanMap::new();
    for (number, (index, _)) in planned(&setup.scenario).into_iter().enumerate() {
        let workload = &setup.scenario.workloads[index];
        let Some((_, group)) = workload.membership() else { continue };
        let (topics, has_static_members) = groups.entry(group.group.clone()).or_default();
        // A group stops reading a topic when the last member that subscribes to it has left.
        let members = &setup.scene.shared.members;
        if members.is_expected(number) || members.expected(&group.group) == 0 {
            topics.extend(workload.subscribed());
        }
        *has_static_members |= group.static_members;
    }
    let client = setup.scene.client(setup.admin.clone(), "groups");
    let groups = groups.into_iter().map(|(name, (topics, has_static_members))| {
        let protocol = setup
            .scenario
            .memberships()
            .find(|(_, group)| group.group == name)
            .map(|(_, group)| group.protocol)
            .unwrap_or_default();
        Group {
            setup,
            protocol,
            is_blocked: protocol == GroupProtocol::Streams
                && topics.iter().any(|topic| partitions(setup, topic).is_empty()),
            id: GroupId::from(name.as_str()),
            partitions: topics.into_iter().flat_map(|topic| partitions(setup, topic)).collect(),
            has_static_members,
            admin: client.admin(),
            session: setup.scene.recorder.session(),
        }
    });
    groups.collect()
}

pub(crate) fn partitions(setup: &Setup, topic: &str) -> Vec<(TopicPartition, TopicIdPartition)> {
    setup.scene.shared.view(|view| {
        let Some(id) = view.topic_id(topic) else { return Vec::new() };
        let all =
            view.partitions.range(TopicIdPartition { topic: id, partition: 0 }..).take(view.partition_count(topic));
        all.map(|(partition, _)| (TopicPartition::new(topic, partition.partition), *partition)).collect()
    })
}

fn has_no_members(group: &GroupEnd) -> bool {
    matches!(group.state, GroupState::Empty | GroupState::Dead)
}

/// The name of a group's state, and its members.
type Description = (String, Vec<MemberDescription>);

impl Group<'_> {
    async fn describe(&self) -> Result<Description, ClientError> {
        let described = match self.protocol {
            GroupProtocol::Share => {
                return self
                    .admin
                    .share_members(&self.id)
                    .await
                    .map(|members| (if members.is_empty() { "Empty" } else { "Stable" }.to_owned(), members));
            }
            GroupProtocol::Streams => self.admin.describe_streams_group(&self.id).await?,
            _ => self.admin.describe_group(&self.id).await?,
        };
        Ok((described.state, described.members))
    }

    /// Returns the state of the group when `is_expected` holds, or the last one before the deadline.
    async fn until(&self, deadline: SimTime, is_expected: impl Fn(&GroupEnd) -> bool) -> Result<GroupEnd, Unserved> {
        let world = &self.setup.cluster.world;
        loop {
            let end = match self.describe().await {
                Ok(described) => self.end(&described),
                Err(error) if error.code == ErrorCode::GroupIdNotFound => {
                    Ok(GroupEnd { group: self.id.clone(), state: GroupState::Dead, unowned: Vec::new() })
                }
                Err(error) => Err((error.to_string(), Some(error.code))),
            };
            if end.as_ref().is_ok_and(&is_expected) || world.now() >= deadline {
                return end;
            }
            world.sleep(POLL).await;
        }
    }

    fn end(&self, (state, members): &Description) -> Result<GroupEnd, Unserved> {
        let state = match state.as_str() {
            "Empty" => GroupState::Empty,
            "PreparingRebalance" => GroupState::PreparingRebalance,
            "CompletingRebalance" => GroupState::CompletingRebalance,
            "Assigning" | "NotReady" => GroupState::Assigning,
            "Reconciling" => GroupState::Reconciling,
            "Stable" => GroupState::Stable,
            "Dead" => GroupState::Dead,
            other => return Err((format!("unknown state `{other}`"), None)),
        };
        let owned: LeanSet<&TopicPartition> = members.iter().flat_map(|member| &member.partitions).collect();
        let unowned = self.partitions.iter().filter(|(partition, _)| !owned.contains(partition));
        Ok(GroupEnd { group: self.id.clone(), state, unowned: unowned.map(|(_, id)| *id).collect() })
    }

    /// Waits until the members are exactly the consumers that should work. If one is stuck, the others do its work, and only their
    /// number shows it.
    async fn has_all_members(&self, deadline: SimTime) -> Canary {
        let (world, members) = (&self.setup.cluster.world, &self.setup.scene.shared.members);
        let expected = members.expected(self.id.as_str());
        let found = loop {
            let found = match self.describe().await {
                Err(error) if error.code == ErrorCode::GroupIdNotFound => Ok(0),
                described => described.map(|described| described.1.len()),
            };
            if found == Ok(expected) || world.now() >= deadline {
                break found;
            }
            world.sleep(POLL).await;
        };
        let mut awaited = self.awaited();
        let producers = members.awaited_producers(self.id.as_str(), self.setup.scene.now());
        if found.as_ref().is_ok_and(|found| found + producers.len() == expected) {
            awaited.producers = producers;
        }
        let code = found.as_ref().err().map(|error| error.code);
        let error = match found {
            Ok(found) => {
                (found != expected).then(|| format!("it has {} instead of {expected}", counted(found as u64, "member")))
            }
            Err(error) => Some(error.to_string()),
        };
        Canary { what: format!("join group {} with every consumer", self.id), error, code, awaited }
    }

    fn awaited(&self) -> Awaited {
        Awaited { group: Some(self.id.clone()), ..Awaited::default() }
    }

    /// Waits until the group has committed the end of each partition, or nothing new for `patience`. Returns one canary for
    /// each partition.
    async fn read_everything(&self, patience: Duration) -> Vec<Canary> {
        let world = &self.setup.cluster.world;
        let mut wait = Wait::new(world.now(), patience);
        let transactions_end = world.now() + time_limits::open_transactions(&self.setup.scenario);
        loop {
            let committed = self.committed().await;
            // KIP-447: the transaction of a member that has left holds back its offsets until it times out.
            let mut is_held_back = committed.as_ref().is_err_and(|error| error.code == ErrorCode::UnstableOffsetCommit);
            let mut canaries = Vec::new();
            for (name, id) in &self.partitions {
                let position = committed.as_ref().map(|all| all.get(name).copied().unwrap_or(Offset::ZERO));
                let of_owner =
                    |at| owners_position(&self.commits(*id), at, self.setup.scenario.deletes(name.topic.as_str()));
                let position = position.map(|at| if world.now() >= wait.deadline { of_owner(at) } else { at });
                let canary = self.has_read(name, *id, position);
                if let (Ok(position), Some(_)) = (position, &canary.error) {
                    wait.observe(world.now(), id, position);
                    // With read_committed, the members stop before the records of an open transaction.
                    is_held_back |= self.setup.scene.shared.view(|view| view.has_open_transaction(*id));
                }
                canaries.push(canary);
            }
            if is_held_back && world.now() < transactions_end {
                wait.deadline = world.now() + patience;
            }
            if canaries.iter().all(|canary| canary.error.is_none()) || world.now() >= wait.deadline {
                return canaries;
            }
            world.sleep(POLL).await;
        }
    }

    /// The group's commits for a partition that may have had an effect, in order.
    fn commits(&self, id: TopicIdPartition) -> Vec<Commit> {
        let commit_of = |op: &Op| match &op.kind {
            OpKind::CommitOffsets(commit) if op.outcome != Outcome::Fail && commit.group == self.id.as_str() => {
                let offset = commit.offsets.iter().find(|(other, _)| *other == id)?.1;
                Some(Commit { generation: commit.generation?, offset, is_answered: op.outcome == Outcome::Ok })
            }
            _ => None,
        };
        self.setup.scene.recorder.since(0, |ops| ops.iter().filter_map(commit_of).collect())
    }

    fn has_read(&self, name: &TopicPartition, id: TopicIdPartition, position: Result<Offset, &ClientError>) -> Canary {
        let shared = &self.setup.scene.shared;
        let end = shared.view(|view| {
            let state = view.partitions.get(&id)?;
            Some(state.logs.get(&state.leader?)?.high_watermark)
        });
        let error = match (position, end) {
            (Err(error), _) => Some(format!("its position in {name} cannot be fetched: {error}")),
            (_, None) => Some(format!("{name} has no leader")),
            // After records were lost, the position is beyond the end until a member notices.
            (Ok(at), Some(end)) => {
                (at != end).then(|| format!("its position in {name} stays at {at}, but the log ends at {end}"))
            }
        };
        let mut awaited = Awaited { partition: Some(id), offsets: position.ok().zip(end), ..self.awaited() };
        // The other members take over from one without a producer, unless its transaction holds back the offsets.
        let producers = shared.members.awaited_producers(self.id.as_str(), self.setup.scene.now());
        if position.is_err() || producers.len() >= shared.members.expected(self.id.as_str()) {
            awaited.producers = producers;
        }
        Canary {
            what: format!("read everything in group {}", self.id),
            error,
            code: position.err().map(|error| error.code),
            awaited,
        }
    }

    /// Reads the committed offsets, and adds them to the history.
    async fn committed(&self) -> Result<LeanMap<TopicPartition, Offset>, ClientError> {
        let (world, recorder) = (&self.setup.cluster.world, &self.setup.scene.recorder);
        let partitions: Vec<TopicPartition> = self.partitions.keys().cloned().collect();
        let invoked = moment(world.now());
        let found = self.admin.committed_offsets(&self.id, Some(&partitions), true).await?;
        recorder.found_offsets(self.session, invoked, moment(world.now()), &found);
        let offsets = found.offsets.into_iter();
        Ok(offsets.filter_map(|(owned, committed)| Some((owned.partition, committed?.offset))).collect())
    }
}

struct Commit {
    generation: i32,
    offset: Offset,
    is_answered: bool,
}

/// How far the present owner of a partition has read, if the coordinator has the offset `stored`.
///
/// Kafka lets two kinds of old commits overwrite a newer one, and the owner then has no reason to commit again. One is a request
/// that arrives after its sender has given up. The other is from the owner in a former topic of the same name.
fn owners_position(commits: &[Commit], stored: Offset, is_topic_replaced: bool) -> Offset {
    let mut answered = commits.iter().filter(|commit| commit.is_answered);
    let newest = answered.clone().max_by_key(|commit| commit.generation);
    let is_late = commits.iter().any(|commit| !commit.is_answered && commit.offset == stored);
    let is_of_former_topic = is_topic_replaced && answered.next_back().is_some_and(|last| last.offset == stored);
    match newest {
        Some(newest) if is_of_former_topic || is_late && stored < newest.offset => newest.offset,
        _ => stored,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The coordinator has offset 0.
    fn position(commits: [(i32, i64, bool); 2], is_topic_replaced: bool) -> i64 {
        let commits =
            commits.map(|(generation, at, is_answered)| Commit { generation, offset: Offset(at), is_answered });
        owners_position(&commits, Offset(0), is_topic_replaced).0
    }

    #[test]
    fn only_a_later_commit_of_an_earlier_generation_explains_a_lower_offset() {
        assert_eq!(position([(4, 1, true), (2, 0, true)], true), 1);
        assert_eq!(position([(2, 0, true), (4, 1, true)], true), 0, "the coordinator has lost the commit");
        assert_eq!(position([(4, 1, true), (4, 0, true)], true), 0, "the owner itself has gone back");
    }

    #[test]
    fn a_commit_can_arrive_after_a_later_one_only_if_it_had_no_answer() {
        assert_eq!(position([(4, 0, false), (4, 1, true)], false), 1);
        assert_eq!(position([(4, 0, true), (4, 1, true)], false), 0, "the coordinator has lost the commit");
        assert_eq!(position([(4, 0, false), (4, 1, false)], false), 0, "no commit has succeeded");
    }
}
