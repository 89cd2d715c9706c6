//! The limits that several APIs share.

use super::cluster::{Cluster, ONE};
use super::requests::{ask, new_member};
use broker_types::{ErrorCode, TopicName};
use broker_wire::messages::share::ShareGroupHeartbeatRequest;
use broker_wire::messages::*;
use broker_wire::{Request, Response};

const OFFSETS: (i8, &str) = (2, "__consumer_offsets");

/// Each name has 200 bytes.
fn topics(count: usize) -> Option<Vec<TopicName>> {
    Some((0..count).map(|number| format!("{number:0200}").as_str().into()).collect())
}

async fn join(c: &Cluster, member: &str, topic_count: usize) -> ErrorCode {
    c.heartbeat(ConsumerGroupHeartbeatRequest { subscribed_topics: topics(topic_count), ..new_member(member) })
        .await
        .error
}

#[test]
fn a_member_above_the_size_of_a_record_is_refused() {
    assert!(ONE.run("", |c| Box::pin(async {
        assert_eq!(join(c, "a", 7500).await, ErrorCode::UnknownServerError);
        let (group, member, subscribed_topics) = ("s".into(), "a".into(), topics(7500));
        let share = ShareGroupHeartbeatRequest { group, member, member_epoch: 0, rack: None, subscribed_topics };
        assert_eq!(ask!(c, ShareGroupHeartbeat, 1, share).error, ErrorCode::UnknownServerError);
        c.files("/data/__consumer_offsets-0/", ".log").concat().is_empty() && join(c, "a", 10).await.is_none()
    })));
}

#[test]
fn a_member_cannot_grow_beyond_that_size_with_several_requests() {
    assert!(ONE.run("message.max.bytes=30000", |c| Box::pin(async {
        let first = ConsumerGroupHeartbeatRequest { subscribed_topics: topics(100), ..new_member("a") };
        let (member_epoch, rack) = (c.heartbeat(first).await.member_epoch, Some("r".repeat(20_000).into()));
        let next = ConsumerGroupHeartbeatRequest { member_epoch, subscribed_topics: None, ..new_member("a") };
        let larger = ConsumerGroupHeartbeatRequest { rack, ..next.clone() };
        c.heartbeat(larger).await.error == ErrorCode::UnknownServerError && c.heartbeat(next).await.error.is_none()
    })));
}

#[test]
fn a_stored_member_above_the_limit_loads_and_can_leave() {
    assert!(ONE.run("", |c| Box::pin(async {
        assert_eq!(join(c, "a", 1000).await, ErrorCode::None);
        assert!(c.accepts(OFFSETS, "max.message.bytes", "10000").await);
        c.lose(1).await;
        c.world.start(c.host(1));
        c.sleep(10_000).await;
        assert_eq!([join(c, "b", 1000).await, join(c, "b", 1).await], [ErrorCode::UnknownServerError, ErrorCode::None]);
        c.heartbeat(ConsumerGroupHeartbeatRequest { member_epoch: -1, ..new_member("a") }).await.error.is_none()
    })));
}

#[test]
fn a_request_that_repeats_its_subject_gets_one_description() {
    assert!(ONE.run("", |c| Box::pin(async {
        assert_eq!(c.commit(1).await, ErrorCode::None);
        let groups = DescribeGroupsRequest { groups: vec!["g".into(); 99], include_authorized_operations: false };
        let ids = DescribeTransactionsRequest { transactional_ids: vec!["x".into(); 99] };
        let topics = vec![transactions::TransactionPartitions { topic: "t".into(), partitions: vec![0; 9] }; 9];
        let producers = ask!(c, DescribeProducers, 0, DescribeProducersRequest { topics }).topics;
        assert_eq!(producers.iter().flat_map(|topic| &topic.partitions).count(), 1);
        assert_eq!(ask!(c, DescribeTransactions, 0, ids).transactions.len(), 1);
        ask!(c, DescribeGroups, 5, groups).groups.len() == 1
    })));
}
