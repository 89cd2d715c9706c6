//! The requests with which tests observe a [`Cluster`].

use super::cluster::{BROKER_PORT, CONTROLLER_PORT, Cluster};
use broker_types::{CoordinatorKind, ErrorCode};
use broker_wire::messages::convert::{from_error_code, text};
use broker_wire::messages::*;
use broker_wire::record_batch::{Compression, RecordBatch, RecordBatchBuilder};
use broker_wire::{Request, Response};
use bytes::Bytes;
use std::time::Duration;

/// Sends a request and returns the body of its response.
macro_rules! ask {
    ($cluster:expr, $api:ident, $version:expr, $body:expr) => {
        match $cluster.ask($version, Request::$api($body)).await {
            Response::$api(body) => body,
            other => panic!("{other:?}"),
        }
    };
}

pub(super) use ask;

/// A batch with one record of about six bytes for each word. It compresses better with more effort.
pub fn batch(timestamp: i64, words: usize) -> RecordBatchBuilder {
    let choices = ["offset", "leader", "epoch", "replica", "segment", "quorum", "fence"];
    let value: String = (0..words).map(|n| choices[n * n % 61 % 7]).collect();
    let mut builder = RecordBatchBuilder::new(Compression::None);
    builder.push(timestamp, None, Some(value.as_bytes()), &[]).unwrap();
    builder
}

/// The first heartbeat of a member of the group `g`.
pub fn new_member(id: &str) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group: "g".into(),
        member: id.into(),
        member_epoch: 0,
        instance: None,
        rack: None,
        rebalance_timeout: Some(Duration::from_secs(60)),
        subscribed_topics: Some(vec!["t".into()]),
        subscribed_regex: None,
        server_assignor: None,
        owned: Some(Vec::new()),
    }
}

impl Cluster {
    /// Creates a topic with one partition on the first `replicas` brokers.
    pub async fn create(&self, name: &str, replicas: i32) -> ErrorCode {
        let brokers = (1..=replicas).map(BrokerId).collect();
        let topic = create_topics_request::CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(vec![
                create_topics_request::CreatableReplicaAssignment::default().with_broker_ids(brokers),
            ]);
        let body = CreateTopicsRequest::default().with_topics(vec![topic]);
        from_error_code(ask!(self, CreateTopics, 7, body).topics[0].error_code)
    }

    pub async fn delete(&self, version: i16) -> ErrorCode {
        let body = DeleteTopicsRequest::default().with_topic_names(vec![TopicName(text("t"))]).with_timeout_ms(5000);
        from_error_code(ask!(self, DeleteTopics, version, body).responses[0].error_code)
    }

    pub async fn metadata(&self, topic: &str) -> MetadataResponse {
        let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(TopicName(text(topic))));
        ask!(self, Metadata, 12, MetadataRequest::default().with_topics(Some(vec![topic])))
    }

    /// The partitions of a topic. The broker gets the time to create a missing one.
    pub async fn partitions(&self, topic: &str) -> Vec<metadata_response::MetadataResponsePartition> {
        if self.metadata(topic).await.topics[0].partitions.is_empty() {
            self.sleep(2000).await;
        }
        self.metadata(topic).await.topics.remove(0).partitions
    }

    pub async fn leader(&self) -> i32 {
        self.partitions("t").await[0].leader_id.0
    }

    /// The value of a key for a resource of this type.
    pub async fn described(&self, kind: i8, name: &str, key: &str) -> Option<String> {
        let resource = describe_configs_request::DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(Some(vec![text(key)]));
        let body = ask!(self, DescribeConfigs, 4, DescribeConfigsRequest::default().with_resources(vec![resource]));
        body.results[0].configs.first()?.value.as_deref().map(str::to_owned)
    }

    pub async fn topic_config(&self, topic: &str, key: &str) -> String {
        self.partitions(topic).await;
        self.described(2, topic, key).await.unwrap()
    }

    /// Whether the group `g` can have this value.
    pub async fn group_accepts(&self, key: &str, value: &str) -> bool {
        self.accepts((32, "g"), key, value).await
    }

    pub async fn accepts(&self, resource: (i8, &str), key: &str, value: &str) -> bool {
        let Response::IncrementalAlterConfigs(body) = self.ask(1, change(resource, &[(key, Some(value))])).await else {
            panic!()
        };
        body.responses[0].error_code == 0
    }

    pub async fn produce(&self, acks: i16, batch: &RecordBatch) -> produce_response::PartitionProduceResponse {
        let partition = produce_request::PartitionProduceData::default().with_records(Some(batch.bytes().clone()));
        let data = produce_request::TopicProduceData::default()
            .with_name(TopicName(text("t")))
            .with_partition_data(vec![partition]);
        let body = ProduceRequest::default().with_acks(acks).with_timeout_ms(5000).with_topic_data(vec![data]);
        ask!(self, Produce, 12, body).responses.remove(0).partition_responses.remove(0)
    }

    /// Produces a record with acks=all. Its timestamp is `ahead_ms` in the future.
    pub async fn write(&self, ahead_ms: i64, words: usize) -> ErrorCode {
        from_error_code(self.produce(-1, &batch(self.now() + ahead_ms, words).build().unwrap()).await.error_code)
    }

    /// The number of bytes that one fetch returns.
    pub async fn fetched_bytes(&self) -> usize {
        let partition = fetch_request::FetchPartition::default().with_partition_max_bytes(1 << 20);
        let topic =
            fetch_request::FetchTopic::default().with_topic(TopicName(text("t"))).with_partitions(vec![partition]);
        let body = ask!(self, Fetch, 12, FetchRequest::default().with_topics(vec![topic]));
        body.responses[0].partitions[0].records.as_ref().unwrap().len()
    }

    /// Joins the classic group `g` as a new member.
    pub async fn join(&self, session_ms: u64) -> ErrorCode {
        self.partitions(CoordinatorKind::Group.topic()).await;
        // Version 0 of a subscription to `t`, without user data.
        let metadata = Bytes::from_static(b"\0\0\0\0\0\x01\0\x01t\xff\xff\xff\xff");
        let body = JoinGroupRequest {
            group: "g".into(),
            session_timeout: Duration::from_millis(session_ms),
            rebalance_timeout: Some(Duration::from_secs(5)),
            member: "".into(),
            group_instance: None,
            protocol_type: "consumer".into(),
            protocols: vec![groups::JoinGroupProtocol { name: "range".into(), metadata }],
            reason: None,
        };
        ask!(self, JoinGroup, 3, body).error
    }

    pub async fn heartbeat(&self, body: ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
        self.partitions(CoordinatorKind::Group.topic()).await;
        ask!(self, ConsumerGroupHeartbeat, 1, body)
    }

    /// Commits an offset of `t-0` with four bytes of metadata for the group `g`, without being a member.
    pub async fn commit(&self, coordinator: i32) -> ErrorCode {
        self.partitions(CoordinatorKind::Group.topic()).await;
        let partition = groups::OffsetCommitPartition {
            partition: 0,
            offset: Some(broker_types::Offset(1)),
            leader_epoch: None,
            metadata: Some("note".into()),
        };
        let body = OffsetCommitRequest {
            group: "g".into(),
            generation_or_member_epoch: -1,
            member: "".into(),
            group_instance: None,
            retention_time_ms: None,
            topics: vec![groups::OffsetCommitTopic {
                topic: groups::TopicRef::Name("t".into()),
                partitions: vec![partition],
            }],
        };
        let response = self.ask_at(coordinator, BROKER_PORT, 8, Request::OffsetCommit(body)).await;
        let Response::OffsetCommit(body) = response else { panic!("{response:?}") };
        body.topics[0].partitions[0].error
    }

    pub async fn has_group(&self) -> bool {
        let body = ListGroupsRequest { states: Vec::new(), types: Vec::new() };
        !ask!(self, ListGroups, 4, body).groups.is_empty()
    }

    /// Starts a producer with the transactional id `x`.
    pub async fn init_producer(&self, timeout_ms: i32) -> InitProducerIdResponse {
        self.partitions(CoordinatorKind::Transaction.topic()).await;
        let body = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text("x"))))
            .with_transaction_timeout_ms(timeout_ms);
        ask!(self, InitProducerId, 4, body)
    }

    /// Starts or continues a transaction.
    pub async fn add_offsets(&self, producer: &InitProducerIdResponse) -> ErrorCode {
        self.partitions(CoordinatorKind::Group.topic()).await;
        let body = AddOffsetsToTxnRequest {
            transactional_id: "x".into(),
            producer_id: broker_types::ProducerId(producer.producer_id.0),
            producer_epoch: broker_types::ProducerEpoch(producer.producer_epoch),
            group: "g".into(),
        };
        ask!(self, AddOffsetsToTxn, 3, body).error
    }

    /// The active controller according to a voter; -1 for none.
    pub async fn controller(&self, voter: i32) -> i32 {
        let request = Request::DescribeCluster(DescribeClusterRequest::default().with_endpoint_type(2));
        let Response::DescribeCluster(body) = self.ask_at(voter, CONTROLLER_PORT, 1, request).await else { panic!() };
        body.controller_id.0
    }
}

/// Sets keys of one resource, and deletes those without a value.
pub fn change((kind, name): (i8, &str), values: &[(&str, Option<&str>)]) -> Request {
    use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
    let configs = values.iter().map(|(key, value)| {
        let config = AlterableConfig::default().with_name(text(key)).with_value(value.map(text));
        config.with_config_operation(value.is_none().into())
    });
    let resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
    let resources = vec![resource.with_configs(configs.collect())];
    Request::IncrementalAlterConfigs(IncrementalAlterConfigsRequest::default().with_resources(resources))
}
