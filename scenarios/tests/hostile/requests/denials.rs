//! Requests that need several rights.

use super::secured::{ask, creation, secured};
use broker_types::{ProducerEpoch, ProducerId, ProducerStamp};
use broker_wire::messages::convert::text;
use broker_wire::messages::*;
use broker_wire::record_batch::{Compression, RecordBatchBuilder};

#[test]
fn a_deletion_by_name_also_needs_describe() {
    secured("", |cluster| async move {
        cluster.allow(2, "t", 6).await;
        cluster.permit(2, "t", 8, 2).await;
        let id = ask!(cluster.log_in("admin").await, Metadata, 12, MetadataRequest::default().with_topics(None)).topics
            [0]
        .topic_id;
        let topic = delete_topics_request::DeleteTopicState::default();
        for (topic, error) in [(topic.clone().with_name(Some(TopicName(text("t")))), 29), (topic.with_topic_id(id), 0)]
        {
            let body = DeleteTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(5000);
            assert_eq!(ask!(cluster.log_in("alice").await, DeleteTopics, 6, body).responses[0].error_code, error);
        }
    });
}

#[test]
fn the_right_to_a_transactional_id_is_checked_before_that_to_a_topic() {
    secured("", |cluster| async move {
        let stamp = ProducerStamp { id: ProducerId(7), epoch: ProducerEpoch(0), base_sequence: Some(0) };
        let mut batch = RecordBatchBuilder::new(Compression::None).producer(stamp).transactional();
        batch.push(1, None, None, &[]).unwrap();
        let partition =
            produce_request::PartitionProduceData::default().with_records(Some(batch.build().unwrap().into_bytes()));
        let topic = produce_request::TopicProduceData::default().with_name(TopicName(text("t")));
        let body = ProduceRequest::default().with_acks(-1).with_transactional_id(Some(TransactionalId(text("x"))));
        let body = body.with_topic_data(vec![topic.with_partition_data(vec![partition])]);
        assert_eq!(
            ask!(cluster.log_in("alice").await, Produce, 9, body).responses[0].partition_responses[0].error_code,
            53
        );
    });
}

#[test]
fn a_pattern_matches_the_topics_that_its_user_may_describe_at_each_refresh() {
    let settings = "offsets.topic.num.partitions=1\noffsets.topic.replication.factor=1\ngroup.consumer.regex.refresh.interval.ms=10000";
    secured(settings, |cluster| async move {
        ask!(cluster.log_in("admin").await, CreateTopics, 7, creation(&["t-1", "t-2"], 1));
        cluster.allow(3, "g", 3).await;
        let mut alice = cluster.log_in("alice").await;
        ask!(alice, FindCoordinator, 3, FindCoordinatorRequest::default().with_key(text("g")));
        let mut heartbeat = ConsumerGroupHeartbeatRequest {
            subscribed_topics: None,
            subscribed_regex: Some("t-.*".into()),
            ..crate::configuration::new_member("m")
        };
        for (count, topic) in [(1, "t-1"), (2, "t-2")] {
            cluster.allow(2, topic, 3).await;
            for _ in 0..6 {
                cluster.sleep(3000).await;
                heartbeat.member_epoch = ask!(alice, ConsumerGroupHeartbeat, 1, heartbeat.clone()).member_epoch;
            }
            let body = ConsumerGroupDescribeRequest { groups: vec!["g".into()], include_authorized_operations: false };
            let group = ask!(alice, ConsumerGroupDescribe, 0, body).groups.remove(0);
            assert_eq!(group.members.first().map(|one| one.assignment.partitions.len()), Some(count), "{group:?}");
        }
    });
}
