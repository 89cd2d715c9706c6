use super::*;
use broker_wire::messages::groups::{ConsumerGroupAssignment, Nullable, TopicPartitions};
use broker_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

fn config() -> GroupConfig {
    GroupConfig { protocol: GroupProtocol::Consumer, auto_commit: false, ..GroupConfig::new("g") }
}

fn partitions(partitions: &[i32]) -> Vec<TopicPartitions> {
    if partitions.is_empty() {
        Vec::new()
    } else {
        vec![TopicPartitions { topic: TOPIC, partitions: partitions.into() }]
    }
}

impl Member {
    /// Answers a heartbeat with a member epoch, and with an assignment if there is a new one.
    fn beat(&mut self, epoch: i32, assignment: Option<&[i32]>) -> ConsumerGroupHeartbeatRequest {
        let assignment = assignment.map(|assigned| ConsumerGroupAssignment { partitions: partitions(assigned) });
        self.answer_beat(epoch, assignment, ErrorCode::None)
    }

    fn refuse_beat(&mut self, error: ErrorCode) -> ConsumerGroupHeartbeatRequest {
        self.answer_beat(0, None, error)
    }

    fn answer_beat(
        &mut self,
        member_epoch: i32,
        assignment: Option<ConsumerGroupAssignment>,
        error: ErrorCode,
    ) -> ConsumerGroupHeartbeatRequest {
        let (token, request) = self.take(ApiKey::ConsumerGroupHeartbeat);
        let Request::ConsumerGroupHeartbeat(request) = request else { unreachable!() };
        let response = ConsumerGroupHeartbeatResponse {
            throttle_time_ms: 0,
            error,
            error_message: None,
            member: Some("me".into()),
            member_epoch,
            heartbeat_interval: Duration::from_secs(5),
            assignment: Nullable(assignment),
        };
        self.respond(token, Response::ConsumerGroupHeartbeat(response));
        request
    }

    /// A member that owns all partitions at epoch 2.
    fn alone() -> Member {
        let mut member = Member::subscribed(config());
        let request = member.beat(2, Some(&[0, 1, 2, 3]));
        assert_eq!((request.member_epoch, request.owned), (0, Some(vec![])));
        assert_eq!(member.beat(2, None).owned, Some(partitions(&[0, 1, 2, 3])), "the assignment is confirmed at once");
        member.locate(Some(5));
        assert_eq!(member.poll(), ["found 4", "assigned [0 1 2 3] in 2, owns [0 1 2 3]"]);
        member
    }
}

#[test]
fn revoked_partitions_are_reported_only_after_the_application_gave_them_up() {
    let mut member = Member::alone();
    member.later(5000);
    let request = member.beat(2, Some(&[0, 1]));
    let unchanged = (request.subscribed_topics, request.rebalance_timeout, request.owned);
    assert_eq!(unchanged, (None, None, None));
    assert_eq!(member.poll(), ["revoking [2 3] in 2, owns [0 1]"]);
    member.later(5000);
    assert_eq!(member.beat(2, None).owned, None, "the application still works on them");
    let commit = member.start_commit(11);
    assert_eq!(member.poll(), ["assigned [] in 2, owns [0 1]"]);
    assert_eq!(member.waiting(), [ApiKey::OffsetCommit]);
    assert_eq!(member.commit(ErrorCode::None), (2, 11));
    assert_eq!(member.results(), [(commit, Some(2), None)]);
    assert_eq!(member.beat(3, None).owned, Some(partitions(&[0, 1])));
    assert!(member.waiting().is_empty());
}

#[test]
fn partitions_that_return_during_their_revocation_are_assigned_again() {
    let mut member = Member::alone();
    member.later(5000);
    member.beat(2, Some(&[0, 1]));
    assert_eq!(member.poll(), ["revoking [2 3] in 2, owns [0 1]"]);
    member.later(5000);
    member.beat(2, Some(&[0, 1, 2]));
    member.start_commit(11);
    assert_eq!(member.poll(), ["assigned [] in 2, owns [0 1]"]);
    member.commit(ErrorCode::None);
    member.locate(Some(11));
    assert_eq!(member.poll(), ["found 1", "assigned [2] in 2, owns [0 1 2]"]);
}

#[test]
fn after_a_lost_response_the_next_heartbeat_has_all_fields() {
    let mut member = Member::alone();
    member.later(5000);
    let (token, _) = member.take(ApiKey::ConsumerGroupHeartbeat);
    member.lose(token);
    member.later(1000);
    let request = member.beat(3, Some(&[0, 1]));
    assert_eq!((request.member_epoch, request.owned), (2, Some(partitions(&[0, 1, 2, 3]))));
    assert_eq!(request.subscribed_topics, Some(vec!["t".into()]));
    assert!(request.rebalance_timeout.is_some());
}

#[test]
fn a_fenced_member_is_silent_until_the_application_knows_and_joins_with_the_same_id() {
    let mut member = Member::alone();
    member.later(5000);
    member.refuse_beat(ErrorCode::FencedMemberEpoch);
    member.later(10_000);
    assert!(member.waiting().is_empty());
    assert_eq!(member.poll(), ["lost [0 1 2 3] in 2, owns []"]);
    let request = member.beat(4, Some(&[]));
    assert_eq!((request.member, request.member_epoch, request.owned), ("me".into(), 0, Some(vec![])));
    assert_eq!(member.poll(), ["assigned [] in 4, owns []"]);
}

#[test]
fn a_commit_with_an_old_epoch_is_repeated_with_the_new_one() {
    let mut member = Member::alone();
    let commit = member.start_commit(11);
    member.later(5000);
    member.beat(3, None);
    assert_eq!(member.commit(ErrorCode::StaleMemberEpoch), (2, 11));
    member.later(200);
    assert_eq!(member.commit(ErrorCode::None), (3, 11));
    assert_eq!(member.results(), [(commit, Some(3), None)]);
}

#[test]
fn a_member_leaves_even_if_a_heartbeat_is_in_flight() {
    for (instance, epoch) in [(None, -1), (Some("i".into()), -2)] {
        let mut member = Member::subscribed(GroupConfig { instance, ..config() });
        member.beat(2, Some(&[]));
        member.later(5000);
        let (heartbeat, _) = member.take(ApiKey::ConsumerGroupHeartbeat);
        member.machine.close(member.now, &|_| None);
        member.run();
        let (leave, request) = member.take(ApiKey::ConsumerGroupHeartbeat);
        assert!(matches!(request, Request::ConsumerGroupHeartbeat(request) if request.member_epoch == epoch));
        member.lose(heartbeat);
        assert!(!member.machine.is_closed());
        member.lose(leave);
        assert!(member.machine.is_closed());
    }
}

#[test]
fn without_polls_the_member_leaves_and_joins_again_with_the_next_one() {
    let mut member = Member::alone();
    member.later(301_000);
    assert_eq!(member.refuse_beat(ErrorCode::None).member_epoch, 2);
    assert_eq!(member.refuse_beat(ErrorCode::None).member_epoch, -1);
    assert_eq!(member.poll(), ["lost [0 1 2 3] in 2, owns []"]);
    assert_eq!(member.beat(5, Some(&[0])).member_epoch, 0);
}
