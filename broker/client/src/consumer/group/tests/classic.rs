use super::*;
use crate::consumer::group::Assignor;
use crate::consumer::group::subscription::{Assignment, Subscription};
use broker_types::MemberId;
use broker_wire::messages::groups::{JoinGroupMember, ProtocolName};
use broker_wire::messages::{JoinGroupRequest, JoinGroupResponse, SyncGroupRequest, SyncGroupResponse};
use bytes::Bytes;

fn config(assignor: Assignor) -> GroupConfig {
    GroupConfig { assignors: vec![assignor], auto_commit: false, ..GroupConfig::new("g") }
}

fn subscription(request: &JoinGroupRequest) -> Subscription {
    Subscription::decode(request.protocols[0].metadata.clone()).unwrap()
}

impl Member {
    /// Answers a JoinGroup with a generation in which `leader` leads.
    fn join(&mut self, generation: i32, leader: &str, error: ErrorCode) -> JoinGroupRequest {
        let (token, request) = self.take(ApiKey::JoinGroup);
        let Request::JoinGroup(request) = request else { unreachable!() };
        let member = JoinGroupMember {
            member: "a".into(),
            group_instance: request.group_instance.clone(),
            metadata: request.protocols[0].metadata.clone(),
        };
        let response = JoinGroupResponse {
            throttle_time_ms: 0,
            error,
            generation,
            protocol_type: Some("consumer".into()),
            protocol: ProtocolName(Some(request.protocols[0].name.clone())),
            leader: leader.into(),
            skip_assignment: false,
            member: "a".into(),
            members: if leader == "a" { vec![member] } else { Vec::new() },
        };
        self.respond(token, Response::JoinGroup(response));
        request
    }

    fn sync(&mut self, partitions: &[i32], error: ErrorCode) -> SyncGroupRequest {
        let (token, request) = self.take(ApiKey::SyncGroup);
        let Request::SyncGroup(request) = request else { unreachable!() };
        let partitions = partitions.iter().map(|partition| TopicPartition::new("t", *partition)).collect();
        let assignment =
            if error.is_none() { Assignment { partitions, user_data: None }.encode() } else { Bytes::new() };
        let (protocol_type, protocol) = (request.protocol_type.clone(), request.protocol.clone());
        let response = SyncGroupResponse { throttle_time_ms: 0, error, protocol_type, protocol, assignment };
        self.respond(token, Response::SyncGroup(response));
        request
    }

    /// Lets time pass, and answers the heartbeats.
    fn stay(&mut self, ms: u64) {
        let until = self.now + Duration::from_millis(ms);
        while self.wakeup <= until {
            self.later(self.wakeup.since(self.now).as_millis() as u64);
            while self.waiting().contains(&ApiKey::Heartbeat) {
                self.heartbeat(ErrorCode::None);
            }
        }
        self.now = until;
    }

    /// A member that owns `partitions` in generation 1.
    fn with(config: GroupConfig, partitions: &[i32]) -> Member {
        let mut member = Member::subscribed(config);
        member.join(1, "b", ErrorCode::None);
        member.sync(partitions, ErrorCode::None);
        member.locate(Some(5));
        assert_eq!(member.poll().len(), 2);
        member
    }
}

#[test]
fn a_new_member_joins_with_its_id_and_assigns_as_the_leader() {
    let mut member = Member::subscribed(config(Assignor::Range));
    let request = member.join(-1, "", ErrorCode::MemberIdRequired);
    assert_eq!(request.member, MemberId::from(""));
    let request = member.join(1, "a", ErrorCode::None);
    assert_eq!(request.member, MemberId::from("a"));
    let request = member.sync(&[0, 1, 2, 3], ErrorCode::None);
    let assigned = Assignment::decode(request.assignments[0].assignment.clone()).unwrap();
    assert_eq!((request.assignments.len(), assigned.partitions.len()), (1, 4));
    assert!(member.poll().is_empty(), "the committed offsets are unknown");
    member.locate(None);
    assert_eq!(member.poll(), ["found 4", "assigned [0 1 2 3] in 1, owns [0 1 2 3]"]);
    assert!(member.waiting().is_empty());
}

#[test]
fn a_leader_that_assigned_a_generation_twice_asks_which_assignment_won() {
    let asks = |second: i32| {
        let mut member = Member::subscribed(config(Assignor::Range));
        member.join(1, "a", ErrorCode::None);
        member.sync(&[], ErrorCode::CoordinatorLoadInProgress);
        member.later(1000);
        member.join(second, "a", ErrorCode::None);
        member.sync(&[0], ErrorCode::None);
        member.locate(None);
        member.poll();
        member.stay(4000);
        member.waiting().contains(&ApiKey::DescribeGroups)
    };
    assert_eq!([asks(1), asks(2)], [true, false]);
}

#[test]
fn an_eager_member_joins_again_after_the_application_gave_everything_up() {
    let mut member = Member::with(config(Assignor::Range), &[0, 1]);
    member.later(3000);
    member.heartbeat(ErrorCode::RebalanceInProgress);
    assert_eq!(member.poll(), ["revoking [0 1] in 1, owns []"]);
    let last = member.start_commit(12);
    assert!(member.waiting() == [ApiKey::OffsetCommit], "the application still works");
    assert!(member.poll().is_empty());
    assert!(member.waiting() == [ApiKey::OffsetCommit], "the commit has no result");
    assert_eq!(member.commit(ErrorCode::None), (1, 12));
    assert_eq!(member.results(), [(last, Some(1), None)]);
    let request = member.join(2, "b", ErrorCode::None);
    assert_eq!(subscription(&request).owned, []);
    member.sync(&[2], ErrorCode::None);
    member.locate(Some(3));
    assert_eq!(member.poll(), ["found 1", "assigned [2] in 2, owns [2]"]);
}

#[test]
fn automatic_commits_come_before_the_partitions_are_given_up() {
    let mut member = Member::with(GroupConfig { auto_commit: true, ..config(Assignor::Range) }, &[0, 1]);
    member.later(3000);
    member.heartbeat(ErrorCode::RebalanceInProgress);
    member.position = 20;
    assert_eq!(member.poll(), ["revoking [0 1] in 1, owns []"]);
    member.position = 99;
    member.poll();
    assert_eq!(member.commit(ErrorCode::None), (1, 20));
    assert_eq!(member.waiting(), [ApiKey::JoinGroup]);
    assert_eq!(member.poll(), ["committed None"]);
}

#[test]
fn a_cooperative_member_reads_on_and_joins_twice() {
    let mut member = Member::with(config(Assignor::CooperativeSticky), &[0, 1, 2, 3]);
    member.later(3000);
    member.heartbeat(ErrorCode::RebalanceInProgress);
    let request = member.join(2, "b", ErrorCode::None);
    assert_eq!((subscription(&request).owned.len(), subscription(&request).generation), (4, Some(1)));
    member.sync(&[0, 1], ErrorCode::None);
    assert_eq!(member.poll(), ["revoking [2 3] in 2, owns [0 1]"]);
    assert!(member.waiting().is_empty());
    assert_eq!(member.poll(), ["assigned [] in 2, owns [0 1]"]);
    let request = member.join(3, "b", ErrorCode::None);
    assert_eq!((subscription(&request).owned.len(), subscription(&request).generation), (2, Some(2)));
    member.sync(&[0, 1], ErrorCode::None);
    assert_eq!(member.poll(), ["assigned [] in 3, owns [0 1]"]);
    assert!(member.waiting().is_empty(), "nothing was given up, so there is no third round");
}

#[test]
fn a_removed_member_loses_its_partitions_before_it_joins_again() {
    for (code, id) in [(ErrorCode::UnknownMemberId, ""), (ErrorCode::IllegalGeneration, "a")] {
        let mut member = Member::with(config(Assignor::Range), &[0, 1]);
        member.later(3000);
        member.heartbeat(code);
        assert!(member.waiting().is_empty(), "the application still works");
        let commit = member.start_commit(12);
        assert_eq!(member.results(), [(commit, None, Some(ErrorCode::UnknownMemberId))]);
        assert_eq!(member.poll(), ["lost [0 1] in 1, owns []"]);
        assert_eq!(member.join(2, "b", ErrorCode::None).member, MemberId::from(id));
    }
}

#[test]
fn a_commit_is_repeated_at_the_new_coordinator_and_never_overtaken() {
    let mut member = Member::with(config(Assignor::Range), &[0]);
    let (first, second) = (member.start_commit(11), member.start_commit(12));
    assert_eq!(member.commit(ErrorCode::NotCoordinator), (1, 11));
    member.later(200);
    let (token, _) = member.take(ApiKey::OffsetCommit);
    member.lose(token);
    member.later(500);
    assert_eq!(member.waiting(), [ApiKey::OffsetCommit]);
    assert_eq!(member.commit(ErrorCode::None), (1, 11));
    assert_eq!(member.commit(ErrorCode::None), (1, 12));
    assert_eq!(member.results(), [(first, Some(1), None), (second, Some(1), None)]);
}

#[test]
fn a_commit_is_in_doubt_if_any_of_its_partitions_is() {
    let outcome = |second| {
        let mut member = Member::with(config(Assignor::Range), &[0, 1]);
        member.machine.commit(member.now, [0, 1].map(|index| offset(&TopicPartition::new("t", index), 11)).into());
        member.run();
        let (token, Request::OffsetCommit(request)) = member.take(ApiKey::OffsetCommit) else { unreachable!() };
        let results = [(0, ErrorCode::UnknownTopicOrPartition), (1, second)];
        let partitions = results.map(|(partition, error)| PartitionResult { partition, error }).into();
        let topics = vec![OffsetCommitTopicResult { topic: request.topics[0].topic.clone(), partitions }];
        member.respond(token, Response::OffsetCommit(OffsetCommitResponse { throttle_time_ms: 0, topics }));
        let Some(Finished::Commit(_, Err(error))) = member.machine.take_finished().into_iter().next() else {
            panic!("the commit has not failed");
        };
        error.error.outcome
    };
    assert_eq!(outcome(ErrorCode::CoordinatorNotAvailable), crate::Outcome::Indeterminate);
    assert_eq!(outcome(ErrorCode::UnknownTopicOrPartition), crate::Outcome::Definite);
}

#[test]
fn a_commit_moves_to_the_new_generation_while_its_partition_is_held() {
    let mut member = Member::with(config(Assignor::CooperativeSticky), &[0, 1]);
    member.later(3000);
    member.heartbeat(ErrorCode::RebalanceInProgress);
    member.join(2, "b", ErrorCode::None);
    let held = member.start_commit(11);
    assert_eq!(member.commit(ErrorCode::IllegalGeneration), (1, 11));
    member.sync(&[0], ErrorCode::None);
    member.later(200);
    assert_eq!(member.commit(ErrorCode::None), (2, 11));
    assert_eq!(member.results(), [(held, Some(2), None)]);

    let mut member = Member::with(config(Assignor::Range), &[0]);
    let lost = member.start_commit(11);
    member.later(3000);
    member.heartbeat(ErrorCode::UnknownMemberId);
    member.commit(ErrorCode::IllegalGeneration);
    assert_eq!(member.results(), [(lost, Some(1), Some(ErrorCode::IllegalGeneration))]);
}

#[test]
fn without_polls_a_dynamic_member_leaves_and_a_static_one_falls_silent() {
    let mut member = Member::with(config(Assignor::Range), &[0]);
    member.stay(299_000);
    assert!(member.waiting().is_empty());
    member.stay(2000);
    assert_eq!(member.waiting(), [ApiKey::LeaveGroup]);
    assert_eq!(member.poll(), ["lost [0] in 1, owns []"]);
    assert_eq!(member.waiting(), [ApiKey::LeaveGroup, ApiKey::JoinGroup]);

    let mut member = Member::with(GroupConfig { instance: Some("i".into()), ..config(Assignor::Range) }, &[0]);
    member.stay(302_000);
    member.later(60_000);
    assert!(member.waiting().is_empty());
    assert!(member.poll().is_empty());
    assert_eq!(member.waiting(), [ApiKey::Heartbeat]);
}

#[test]
fn a_member_whose_instance_id_is_in_use_stops() {
    let mut member = Member::with(GroupConfig { instance: Some("i".into()), ..config(Assignor::Range) }, &[0]);
    member.later(3000);
    member.heartbeat(ErrorCode::FencedInstanceId);
    assert_eq!(member.poll(), ["failed FENCED_INSTANCE_ID", "lost [0] in 1, owns []"]);
    member.later(60_000);
    assert!(member.waiting().is_empty());
}

#[test]
fn a_heartbeat_of_the_last_generation_is_ignored() {
    let mut member = Member::with(config(Assignor::CooperativeSticky), &[0]);
    member.later(3000);
    member.heartbeat(ErrorCode::RebalanceInProgress);
    member.later(3000);
    let (late, _) = member.take(ApiKey::Heartbeat);
    member.join(2, "b", ErrorCode::None);
    member.sync(&[0], ErrorCode::None);
    let error = ErrorCode::IllegalGeneration;
    member.respond(late, Response::Heartbeat(HeartbeatResponse { throttle_time_ms: 0, error }));
    assert_eq!(member.poll(), ["assigned [] in 2, owns [0]"]);
}

#[test]
fn a_parked_join_is_abandoned_when_the_coordinator_is_gone() {
    let mut member = Member::subscribed(config(Assignor::Range));
    let (parked, _) = member.take(ApiKey::JoinGroup);
    member.later(3000);
    let (token, _) = member.take(ApiKey::Heartbeat);
    member.lose(token);
    assert_eq!((member.abandoned, member.waiting()), (1, vec![ApiKey::JoinGroup]));
    member.lose(parked);
    member.later(2000);
    assert_eq!((member.abandoned, member.waiting()), (1, vec![ApiKey::JoinGroup]), "the old coordinator failed");
}

#[test]
fn a_sync_that_comes_too_late_leads_to_another_join() {
    let mut member = Member::subscribed(config(Assignor::Range));
    member.join(1, "b", ErrorCode::None);
    member.sync(&[], ErrorCode::RebalanceInProgress);
    member.join(2, "b", ErrorCode::None);
    member.sync(&[3], ErrorCode::None);
    member.locate(None);
    assert_eq!(member.poll(), ["found 1", "assigned [3] in 2, owns [3]"]);
}

#[test]
fn offsets_that_were_found_for_an_earlier_assignment_are_ignored() {
    let mut member = Member::subscribed(config(Assignor::Range));
    member.join(1, "b", ErrorCode::None);
    member.sync(&[0], ErrorCode::None);
    let late = member.sent.remove(0);
    assert_eq!(late.1.api(), ApiKey::OffsetFetch);
    member.later(3000);
    member.heartbeat(ErrorCode::RebalanceInProgress);
    member.join(2, "b", ErrorCode::None);
    member.sync(&[0], ErrorCode::None);
    member.sent.insert(0, late);
    member.locate(Some(5));
    assert!(member.poll().is_empty());
    member.locate(Some(8));
    assert_eq!(member.poll().len(), 2);
}

#[test]
fn closing_commits_and_then_leaves() {
    let mut member = Member::with(GroupConfig { auto_commit: true, ..config(Assignor::Range) }, &[0]);
    member.machine.close(member.now, &|partition| Some(offset(partition, 30)));
    member.run();
    assert_eq!(member.waiting(), [ApiKey::OffsetCommit]);
    assert_eq!(member.commit(ErrorCode::None), (1, 30));
    let (token, _) = member.take(ApiKey::LeaveGroup);
    assert!(!member.machine.is_closed());
    member.lose(token);
    assert!(member.machine.is_closed());
}

#[test]
fn closing_leaves_at_once_if_the_generation_of_the_last_commit_has_ended() {
    let mut member = Member::with(GroupConfig { auto_commit: true, ..config(Assignor::Range) }, &[0]);
    member.machine.close(member.now, &|partition| Some(offset(partition, 30)));
    member.run();
    member.commit(ErrorCode::IllegalGeneration);
    assert_eq!(member.waiting(), [ApiKey::LeaveGroup]);
}

#[test]
fn closing_reports_a_commit_without_a_response_as_indeterminate() {
    let mut member = Member::with(GroupConfig { auto_commit: true, ..config(Assignor::Range) }, &[0]);
    member.machine.close(member.now, &|partition| Some(offset(partition, 30)));
    member.run();
    let events = member.machine.finish_closing(member.now);
    let [GroupEvent::Committed(Err(failed))] = &events[..] else { panic!("{events:?}") };
    assert_eq!(
        failed.error,
        crate::ClientError::indeterminate(ErrorCode::RequestTimedOut, failed.error.detail.clone())
    );
    assert_eq!(failed.facts.offsets[0].committed.offset, Offset(30));
}

#[test]
fn an_offset_is_not_looked_up_before_the_id_of_its_topic_is_known() {
    let mut member = Member::subscribed(config(Assignor::Range));
    member.metadata.has_arrived = false;
    member.join(1, "b", ErrorCode::None);
    member.sync(&[0], ErrorCode::None);
    assert!(!member.waiting().contains(&ApiKey::OffsetFetch));
    assert_eq!(member.poll(), ["assigned [] in 1, owns []"]);
    member.metadata.has_arrived = true;
    member.run();
    member.locate(Some(5));
    assert_eq!(member.poll(), ["found 1", "assigned [0] in 1, owns [0]"]);
}

#[test]
fn committed_offsets_are_looked_up_until_transactions_end() {
    let mut member = Member::subscribed(config(Assignor::Range));
    member.join(1, "b", ErrorCode::None);
    member.sync(&[0], ErrorCode::None);
    for _ in 0..200 {
        member.refuse_lookup(ErrorCode::UnstableOffsetCommit);
        member.later(1100);
    }
    member.locate(Some(5));
    assert_eq!(member.poll(), ["found 1", "assigned [0] in 1, owns [0]"]);
}

#[test]
fn a_member_that_is_removed_during_a_join_loses_its_partitions() {
    let mut member = Member::with(config(Assignor::CooperativeSticky), &[0, 1]);
    member.later(3000);
    member.heartbeat(ErrorCode::RebalanceInProgress);
    member.take(ApiKey::JoinGroup);
    member.later(3000);
    member.heartbeat(ErrorCode::UnknownMemberId);
    assert_eq!(member.poll(), ["lost [0 1] in 1, owns []"]);
    let request = member.join(2, "b", ErrorCode::None);
    assert_eq!((request.member.as_str(), subscription(&request).owned.len()), ("", 0));
}

#[test]
fn a_mixed_group_revokes_partitions_only_within_a_generation() {
    for (generation, event) in [(1, "revoking [1] in 1, owns [0]"), (5, "lost [0 1] in 1, owns []")] {
        let mut member = Member::with(config(Assignor::CooperativeSticky), &[0, 1]);
        member.later(3000);
        member.heartbeat(ErrorCode::RebalanceInProgress);
        member.join(generation, "", ErrorCode::None);
        member.sync(&[0], ErrorCode::None);
        assert_eq!(member.poll(), [event]);
    }
}
