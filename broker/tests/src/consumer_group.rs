//! Conversations between members and the coordinator of a KIP-848 group, with the answers of Apache Kafka 4.3.1.
//!
//! An answer is written as `epoch [partitions]`, with `-` for an unchanged assignment, or as an error code.

mod bench;
mod clients;
mod mixed;
mod properties;

use bench::*;
use broker_core::group::GroupDefault;
use broker_types::{ErrorCode, GroupState};
use broker_wire::messages::groups::{
    ConsumerGroupHeartbeatRequest, LeaveGroupRequest, LeavingMember, LeavingMembers, OffsetDeleteRequest,
    OffsetDeleteTopic,
};
use broker_wire::records::groups::GroupRecord;
use broker_wire::{Request, Response};

#[test]
fn a_member_alone_gets_everything_and_its_assignment_travels_once() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.k("a", 0), "2 [t0-3]");
    assert_eq!(bench.k("a", 2), "2 -");
    assert_eq!(bench.owning("a", 2, "t0-3"), "2 -");
    assert_eq!(bench.state(), GroupState::Stable);
    let full = ConsumerGroupHeartbeatRequest { member_epoch: 2, owned: Some(parse("t0-3")), ..joining("a") };
    assert_eq!(bench.beat(full), "2 [t0-3]", "the client may have lost the response");
}

#[test]
fn the_partitions_of_a_member_whose_record_is_lost_are_free() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.k("a", 0), "2 [t0-3]");
    let mut log = bench.log.clone();
    log.retain(|(_, record)| !matches!(record, GroupRecord::ConsumerGroupMemberMetadata { .. }));
    // It remembers the member that the log has lost.
    bench.judge = None;
    bench.fail_over(log);
    assert_eq!(bench.k("b", 0), "3 [t0-3]");
}

#[test]
fn a_group_recovers_from_the_loss_of_any_two_records() {
    let whole = two_members().log;
    for (first, second) in (0..whole.len()).flat_map(|first| (first..whole.len()).map(move |second| (first, second))) {
        let mut bench = two_members();
        bench.judge = None;
        let kept = whole.iter().enumerate().filter(|(at, _)| ![first, second].contains(at));
        bench.fail_over(kept.map(|(_, record)| record.clone()).collect());
        bench.k("a", -1);
        bench.k("b", -1);
        assert!(bench.k("c", 0).ends_with("[t0-3]"), "without the records {first} and {second}");
    }
}

#[test]
fn requests_that_no_group_can_answer_are_refused() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.k("a", 1), "69");
    assert_eq!(bench.k("", 0), "42");
    assert_eq!(bench.beat_version(0, joining("")), "2 [t0-3]", "version 0 gets an id from the coordinator");
    assert_eq!(bench.k("a", -3), "42");
    assert_eq!(bench.k("a", -2), "42", "only a static member can leave for a while");
    assert_eq!(bench.beat(ConsumerGroupHeartbeatRequest { rebalance_timeout: None, ..joining("a") }), "42");
    assert_eq!(bench.beat(ConsumerGroupHeartbeatRequest { subscribed_topics: None, ..joining("a") }), "42");
    assert_eq!(bench.beat(ConsumerGroupHeartbeatRequest { owned: None, ..joining("a") }), "42");
    let unknown = ConsumerGroupHeartbeatRequest { server_assignor: Some("x".into()), ..joining("a") };
    assert_eq!(bench.beat(unknown), "112");
    let mut config = config();
    config.consumer.is_enabled = false;
    assert_eq!(Bench::new(config).k("a", 0), "35");
}

#[test]
fn a_topic_that_does_not_exist_gives_no_partitions_until_it_is_created() {
    let mut bench = Bench::new(config());
    let request = ConsumerGroupHeartbeatRequest { subscribed_topics: Some(vec!["v".into()]), ..joining("a") };
    assert_eq!(bench.beat(request), "2 []");
    bench.create_topic("v");
    bench.add_partitions("v", 1);
    assert_eq!(bench.k("a", 2), "3 [v0]");
    bench.add_partitions("v", 1);
    assert_eq!(bench.k("a", 3), "4 [v0-1]");
    assert_eq!(bench.k("a", 4), "4 -", "topics that nobody consumes change nothing");
    bench.add_partitions("t", 1);
    assert_eq!(bench.k("a", 4), "4 -");
}

#[test]
fn a_second_member_gets_its_partitions_when_the_first_has_revoked_them() {
    let mut bench = Bench::new(config());
    bench.k("a", 0);
    assert_eq!(bench.k("b", 0), "3 []");
    assert_eq!(bench.k("a", 2), "2 [t0-1]");
    assert_eq!(bench.state(), GroupState::Reconciling);
    assert_eq!(bench.owning("a", 2, "t0-3"), "2 -");
    assert_eq!(bench.k("b", 3), "3 -", "the first one may still read them");
    assert_eq!(bench.owning("a", 2, "t0-1"), "3 -");
    assert_eq!(bench.k("b", 3), "3 [t2-3]");
    assert_eq!(bench.state(), GroupState::Stable);
}

#[test]
fn a_second_target_assignment_waits_for_the_assignment_interval() {
    let mut config = config();
    config.consumer.assignment_interval = GroupDefault { default: ms(1000), min: ms(0), max: ms(15_000) };
    let mut bench = Bench::new(config);
    assert_eq!(bench.k("a", 0), "2 [t0-3]");
    assert_eq!(bench.k("b", 0), "2 []");
    assert_eq!(bench.k("b", 2), "2 -");
    assert_eq!(bench.state(), GroupState::Assigning);
    bench.wait(ms(1000));
    assert_eq!(bench.k("b", 2), "3 -");
    assert_eq!(bench.k("a", 2), "2 [t0-1]");
}

/// Members a and b in epoch 3, with two partitions each. Before, a was in epoch 2.
fn two_members() -> Bench {
    let mut bench = Bench::new(config());
    bench.k("a", 0);
    bench.k("b", 0);
    bench.k("a", 2);
    bench.owning("a", 2, "t0-1");
    assert_eq!(bench.k("b", 3), "3 [t2-3]");
    bench
}

#[test]
fn the_previous_epoch_is_accepted_only_from_a_member_that_holds_nothing_else() {
    let mut bench = two_members();
    assert_eq!(bench.owning("a", 2, "t0-1"), "3 -", "the response with epoch 3 was lost");
    assert_eq!(bench.k("a", 2), "110");
    assert_eq!(bench.owning("a", 2, "t2-3"), "110");
    assert_eq!(bench.owning("a", 1, "t0-1"), "110");
    assert_eq!(bench.k("a", 9), "110");
    assert_eq!(bench.k("x", 3), "25");
    assert_eq!(bench.k("a", 0), "3 [t0-1]", "whoever was fenced can join again with the same id");
}

#[test]
fn offsets_are_fenced_by_the_member_epoch() {
    let mut bench = two_members();
    let mut commit = |epoch, partition| bench.commit(9, "a", epoch, partition);
    assert_eq!((commit(3, 0), commit(3, 2)), (0, 0), "in the current epoch, also for partitions of others");
    assert_eq!((commit(2, 0), commit(2, 2)), (0, 113), "a has had partition 0 since epoch 2");
    assert_eq!((commit(1, 0), commit(4, 0)), (113, 113));
    assert_eq!(bench.commit(8, "a", 3, 0), 35);
    assert_eq!(bench.commit(9, "", -1, 0), 25);
    assert_eq!(bench.fetch(Some("a"), Some(2)), Err(113));
    assert_eq!(bench.fetch(Some("x"), Some(3)), Err(25));
    assert_eq!(bench.fetch(Some("a"), Some(3)), Ok(Some(5)));
    assert_eq!(bench.fetch(None, None), Ok(Some(5)), "administrators see all offsets");
    assert_eq!((bench.commit_in_transaction("a", 3), bench.commit_in_transaction("a", 1)), (0, 22));
}

#[test]
fn a_partition_that_came_back_is_committed_only_in_epochs_since_its_return() {
    let mut bench = two_members();
    assert_eq!(bench.k("b", -1), "-1 -");
    assert_eq!(bench.k("a", 3), "4 [t0-3]");
    assert_eq!((bench.commit(9, "a", 4, 2), bench.commit(9, "a", 2, 0)), (0, 0));
    assert_eq!((bench.commit(9, "a", 3, 2), bench.commit(9, "a", 2, 2)), (113, 113), "2 had it before");
}

#[test]
fn a_static_member_that_returns_under_a_new_id_gets_its_partitions_back() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.beat(with_instance("i", joining("s1"))), "2 [t0-3]");
    assert_eq!(bench.beat(with_instance("i", joining("s2"))), "111");
    assert_eq!(bench.beat(with_instance("i", beating("s1", -2))), "-2 -");
    assert_eq!(bench.k("s1", 2), "110", "a heartbeat from before it left");
    assert_eq!(bench.beat(with_instance("i", joining("s2"))), "2 [t0-3]");
    assert_eq!(bench.beat(with_instance("i", beating("s1", 2))), "82");
    assert_eq!(bench.k("s1", 2), "25");
    assert_eq!(bench.k("s2", -1), "-1 -");
    assert_eq!(bench.state(), GroupState::Empty);
}

#[test]
fn a_static_member_that_does_not_return_loses_its_partitions_with_its_session() {
    let mut bench = Bench::new(config());
    bench.beat(with_instance("i", joining("a")));
    bench.beat(with_instance("i", beating("a", -2)));
    bench.wait(ms(40_000));
    assert_eq!(bench.k("b", 0), "3 []");
    bench.wait(ms(5000));
    assert_eq!(bench.k("b", 3), "4 [t0-3]");
}

#[test]
fn a_full_group_refuses_new_ids_even_of_a_returning_static_member() {
    let mut bench = Bench::new(config());
    bench.beat(with_instance("i", joining("s1")));
    bench.k("a", 0);
    bench.k("b", 0);
    assert_eq!(bench.k("c", 0), "81");
    bench.beat(with_instance("i", beating("s1", -2)));
    assert_eq!(bench.beat(with_instance("i", joining("s2"))), "81");
    assert!(!bench.k("a", 0).is_empty());
}

fn joining_by_regex(member: &str, regex: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest { subscribed_topics: None, subscribed_regex: Some(regex.into()), ..joining(member) }
}

#[test]
fn a_new_regular_expression_is_resolved_after_the_first_heartbeat() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.beat(joining_by_regex("a", "[tu]")), "1 []");
    bench.wait(ms(100));
    assert_eq!(bench.k("a", 1), "2 [t0-3 u0-1]");
    for invalid in ["(", "(?!x)t", "t)(u"] {
        assert_eq!(bench.beat(joining_by_regex("b", invalid)), "128", "{invalid}");
    }
}

#[test]
fn a_new_group_with_a_regular_expression_does_not_wait_for_the_assignment_interval() {
    let mut bench = Bench::new(broker_core::group::GroupConfig::default());
    assert_eq!(bench.beat(joining_by_regex("a", "t")), "1 []");
    assert_eq!(bench.k("a", 1), "2 [t0-3]");
    assert_eq!(bench.beat(joining_by_regex("b", "t")), "2 []", "the second assignment waits");
}

#[test]
fn requests_are_answered_while_an_expensive_regular_expression_is_matched() {
    let mut bench = Bench::new(config());
    bench.create_topic(&"v".repeat(100));
    bench.add_partitions("v", 1);
    assert_eq!(bench.beat(joining_by_regex("a", "((.?){100}){100}[tv]")), "1 []");
    bench.wait(ms(20));
    assert_eq!(bench.k("a", 1), "1 -");
    let mut other = |request| bench.beat(ConsumerGroupHeartbeatRequest { group: "other".into(), ..request });
    assert_eq!([other(joining_by_regex("b", "u")), other(beating("b", 1))], ["1 []", "2 [u0-1]"]);
    bench.wait(ms(1000));
    assert_eq!(bench.k("a", 1), "2 [t0-3 v0]");
}

#[test]
fn a_regular_expression_is_not_matched_after_its_member_left() {
    let mut bench = Bench::new(config());
    bench.beat(joining_by_regex("a", "((.?){100}){100}"));
    assert_eq!(bench.coordinator.pending_resolutions(), 1);
    bench.k("a", -1);
    let written = bench.log.len();
    bench.wait(ms(10));
    assert_eq!((bench.coordinator.pending_resolutions(), bench.log.len()), (0, written));
}

#[test]
fn a_regular_expression_matches_whole_names_and_topics_that_are_created_later() {
    let mut bench = Bench::new(config());
    bench.beat(joining_by_regex("a", "u|v"));
    assert_eq!(bench.k("a", 1), "2 [u0-1]");
    bench.create_topic("v");
    bench.add_partitions("v", 1);
    assert_eq!(bench.k("a", 2), "2 -", "the last resolution was less than ten seconds ago");
    bench.wait(ms(10_000));
    assert_eq!(bench.k("a", 2), "2 -");
    assert_eq!(bench.k("a", 2), "3 [u0-1 v0]");
    let none = ConsumerGroupHeartbeatRequest {
        subscribed_regex: Some("".into()),
        subscribed_topics: Some(vec!["t".into()]),
        ..beating("a", 3)
    };
    assert_eq!(bench.beat(none), "3 []", "the old topics must be revoked first");
    assert_eq!(bench.owning("a", 3, ""), "4 [t0-3]");
    assert_eq!(bench.coordinator.resolved_regexes(&GROUP.into()), Some(0));
}

#[test]
fn a_member_that_keeps_revoked_partitions_too_long_is_removed() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.k("c", 0), "2 [t0-3]");
    assert_eq!(bench.k("d", 0), "3 []");
    assert_eq!(bench.k("c", 2), "2 [t0-1]");
    bench.wait(ms(599));
    assert_eq!(bench.owning("c", 2, "t0-3"), "2 -");
    bench.wait(ms(1));
    assert_eq!(bench.owning("c", 2, "t0-3"), "25");
    assert_eq!(bench.k("d", 3), "4 [t0-3]");
}

#[test]
fn a_silent_member_is_removed_and_a_group_can_have_its_own_session_timeout() {
    let mut bench = Bench::new(config());
    bench.k("a", 0);
    bench.wait(ms(44_999));
    assert_eq!(bench.k("a", 2), "2 -");
    bench.wait(ms(45_000));
    assert_eq!(bench.k("a", 2), "25");
    bench.set_group_config("consumer.session.timeout.ms", "50000");
    bench.k("a", 0);
    bench.wait(ms(49_999));
    assert_eq!(bench.k("a", 4), "4 -");
    bench.set_group_config("consumer.session.timeout.ms", "90000");
    assert_eq!(bench.k("a", 4), "4 -");
    bench.wait(ms(60_000));
    assert_eq!(bench.k("a", 4), "25", "the broker allows at most a minute");
}

#[test]
fn offsets_stay_when_a_group_changes_its_kind() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.commit(9, "", -1, 0), 0);
    assert_eq!(bench.list(), [("Empty".to_owned(), "classic".to_owned())]);
    assert_eq!(bench.k("a", 0), "2 [t0-3]");
    assert_eq!(bench.list(), [("Stable".to_owned(), "consumer".to_owned())]);
    assert_eq!(bench.fetch(None, None), Ok(Some(5)));
    let mut delete = |group: &str, topic: &str| {
        let topics = vec![OffsetDeleteTopic { name: topic.into(), partitions: vec![0] }];
        match bench.ask(0, Request::OffsetDelete(OffsetDeleteRequest { group: group.into(), topics })) {
            Response::OffsetDelete(response) if response.error.is_none() => {
                response.topics[0].partitions[0].error.code()
            }
            Response::OffsetDelete(response) => response.error.code(),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!((delete(GROUP, "t"), delete(GROUP, "u"), delete("x", "t")), (86, 0, 69));
    assert_eq!(bench.delete_group(), 68);
    bench.k("a", -1);
    assert_eq!(bench.commit(9, "a", 2, 0), 25);
    assert_eq!(bench.commit(9, "", -1, 0), 0, "an empty group takes commits from anybody");
    assert_eq!(bench.delete_group(), 0);
    assert_eq!(bench.fetch(None, None), Ok(None));
    assert_eq!(bench.coordinator.latest().group_count(), 0, "nothing is left of the group");
}

#[test]
fn the_offsets_of_topics_that_nobody_consumes_expire_and_the_empty_group_with_them() {
    let mut bench = Bench::new(config());
    bench.k("a", 0);
    assert_eq!(bench.commit(9, "a", 2, 0), 0);
    let beat_for = |bench: &mut Bench, days: u64| {
        for _ in 0..days * 24 * 120 {
            bench.wait(ms(30_000));
            assert_eq!(bench.k("a", 2), "2 -");
        }
    };
    beat_for(&mut bench, 7);
    bench.wait(ms(600_000 - 30_000));
    assert_eq!(bench.fetch(None, None), Ok(Some(5)), "the group had a member until a minute ago");
    bench.wait(ms(600_000));
    assert_eq!(bench.fetch(None, None), Ok(None), "the offset was seven days old when the last member left");
    assert_eq!(bench.coordinator.latest().group_count(), 0);
}

#[test]
fn a_group_that_does_not_exist_is_described_as_missing() {
    let described = Bench::new(config()).describe();
    assert_eq!(described.error, ErrorCode::GroupIdNotFound);
    assert_eq!(described.error_message.as_deref(), Some(&*format!("Group {GROUP} not found.")));
}

#[test]
fn a_description_has_what_each_member_owns_and_what_it_should_own() {
    let mut bench = Bench::new(config());
    assert_eq!(bench.describe().error, ErrorCode::GroupIdNotFound);
    bench.k("a", 0);
    bench.k("b", 0);
    bench.k("a", 2);
    assert_eq!(bench.describe_classic(5), (0, "Dead".to_owned()), "DescribeGroups finds only classic groups");
    assert_eq!(bench.describe_classic(6).0, 69);
    let group = bench.describe();
    assert_eq!(
        (&*group.state, group.epoch, group.assignment_epoch, &*group.assignor),
        ("Reconciling", 3, 3, "uniform")
    );
    let a = &group.members[0];
    assert_eq!(a.assignment.partitions[0].partitions, [0, 1, 2, 3], "it may still read those that it must revoke");
    assert_eq!((&a.target.partitions[0].partitions[..], a.member_epoch, a.member_type), (&[0, 1][..], 2, 1));
}

#[test]
fn an_administrator_removes_a_static_member_by_its_instance() {
    let mut bench = Bench::new(config());
    bench.beat(with_instance("i", joining("a")));
    let leaving =
        |instance: &str| LeavingMember { member: "".into(), group_instance: Some(instance.into()), reason: None };
    let members = LeavingMembers(vec![leaving("i"), leaving("x")]);
    match bench.ask(5, Request::LeaveGroup(LeaveGroupRequest { group: GROUP.into(), members })) {
        Response::LeaveGroup(response) => {
            let errors: Vec<_> = response.members.iter().map(|member| member.error.code()).collect();
            assert_eq!((response.error.code(), errors), (0, vec![0, 25]));
        }
        other => panic!("{other:?}"),
    }
    assert_eq!(bench.state(), GroupState::Empty);
}

#[test]
fn the_records_of_a_join_have_kafkas_order() {
    let mut bench = Bench::new(config());
    let kinds = |bench: &mut Bench| -> Vec<&'static str> {
        let kind = |record: &GroupRecord| match record {
            GroupRecord::ConsumerGroupMetadata { value, .. } => {
                if value.is_some() {
                    "3"
                } else {
                    "-3"
                }
            }
            GroupRecord::ConsumerGroupMemberMetadata { value, .. } => {
                if value.is_some() {
                    "5"
                } else {
                    "-5"
                }
            }
            GroupRecord::ConsumerGroupTargetAssignmentMetadata { .. } => "6",
            GroupRecord::ConsumerGroupTargetAssignmentMember { value, .. } => {
                if value.is_some() {
                    "7"
                } else {
                    "-7"
                }
            }
            GroupRecord::ConsumerGroupCurrentMemberAssignment { value, .. } => {
                if value.is_some() {
                    "8"
                } else {
                    "-8"
                }
            }
            _ => "other",
        };
        std::mem::take(&mut bench.log).iter().map(|(_, record)| kind(record)).collect()
    };
    bench.k("a", 0);
    assert_eq!(kinds(&mut bench), ["5", "3", "7", "6", "8"]);
    bench.k("b", 0);
    assert_eq!(kinds(&mut bench), ["5", "3", "7", "7", "6", "8"]);
    bench.k("a", 2);
    assert_eq!(kinds(&mut bench), ["8"]);
    bench.k("a", 2);
    assert!(kinds(&mut bench).is_empty());
    bench.k("a", -1);
    assert_eq!(kinds(&mut bench), ["-8", "-7", "-5", "3"]);
}

#[test]
fn a_failed_append_takes_back_the_join() {
    let mut bench = Bench::new(config());
    bench.k("a", 0);
    bench.breaks_append = true;
    assert_eq!(bench.k("a", -1), "15");
    bench.wait(ms(44_999));
    assert_eq!(bench.state(), GroupState::Stable, "it is still a member");
    bench.wait(ms(1));
    assert_eq!(bench.state(), GroupState::Empty, "and still has a session that can end");
}

#[test]
fn members_continue_with_a_new_coordinator_and_have_a_full_session() {
    let mut bench = Bench::new(config());
    bench.k("a", 0);
    bench.k("b", 0);
    bench.wait(ms(40_000));
    let log = bench.log.clone();
    bench.fail_over(log);
    bench.wait(ms(44_000));
    assert_eq!(bench.k("a", 2), "2 [t0-1]");
    let log = bench.log.clone();
    bench.fail_over(log);
    assert_eq!(bench.k("b", 3), "3 -");
    bench.wait(ms(600));
    assert_eq!(bench.owning("a", 2, "t0-3"), "25", "the time for revoking partitions starts again, too");
    assert_eq!(bench.k("b", 3), "4 [t0-3]");
}

#[test]
fn the_group_uses_the_assignor_that_most_members_ask_for() {
    let mut bench = Bench::new(config());
    let asking = |member: &str, assignor: &str| ConsumerGroupHeartbeatRequest {
        server_assignor: Some(assignor.into()),
        ..joining(member)
    };
    bench.beat(asking("a", "range"));
    assert_eq!(&*bench.describe().assignor, "range");
    bench.beat(asking("b", "uniform"));
    assert_eq!(&*bench.describe().assignor, "uniform", "the default decides");
    bench.beat(asking("c", "range"));
    assert_eq!(&*bench.describe().assignor, "range");
}
