//! Requests with which an operator changes a running cluster.

use crate::admin::{Admin, Target, Verdict, message};
use crate::error::ClientError;
use broker_types::{BrokerId, ErrorCode, Offset, TopicId, TopicPartition};
use broker_wire::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use broker_wire::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use broker_wire::messages::convert::{from_error_code, text, to_broker_ids, to_optional_uuid, to_topic_name};
use broker_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use broker_wire::messages::delete_topics_request::DeleteTopicState;
use broker_wire::messages::elect_leaders_request::TopicPartitions;
use broker_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, ApiKey, DeleteRecordsRequest, DeleteTopicsRequest,
    ElectLeadersRequest, Request, Response,
};

impl Admin {
    /// Deletes a topic by its id (KIP-516). A repeated request cannot delete a later topic of the same name.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID and others. After `default.api.timeout.ms`, the last error.
    pub async fn delete_topic_by_id(&self, id: TopicId) -> Result<(), ClientError> {
        let make = |_| {
            let topic = DeleteTopicState::default().with_name(None).with_topic_id(to_optional_uuid(Some(id)));
            Request::DeleteTopics(
                DeleteTopicsRequest::default().with_timeout_ms(self.timeout_ms()).with_topics(vec![topic]),
            )
        };
        let read = |_, response| {
            let Response::DeleteTopics(response) = response else { return None };
            let result = response.responses.into_iter().next()?;
            Some(verdict(result.error_code, message(result.error_message), &[ErrorCode::UnknownTopicId]))
        };
        self.ask_any(ApiKey::DeleteTopics, make, read).await?
    }

    /// Starts to move a partition to these replicas, or cancels its move with `None` (KIP-455). Does not wait for the end.
    ///
    /// # Errors
    /// INVALID_REPLICA_ASSIGNMENT, NO_REASSIGNMENT_IN_PROGRESS and others. After `default.api.timeout.ms`, the last error.
    pub async fn reassign(&self, partition: &TopicPartition, replicas: Option<&[BrokerId]>) -> Result<(), ClientError> {
        const FINAL: &[ErrorCode] = &[ErrorCode::InvalidReplicaAssignment, ErrorCode::NoReassignmentInProgress];
        let make = |_| {
            let one = ReassignablePartition::default().with_partition_index(partition.partition);
            let topic = ReassignableTopic::default().with_name(to_topic_name(&partition.topic));
            let topics = vec![topic.with_partitions(vec![one.with_replicas(replicas.map(to_broker_ids))])];
            let body = AlterPartitionReassignmentsRequest::default().with_timeout_ms(self.timeout_ms());
            Request::AlterPartitionReassignments(body.with_topics(topics))
        };
        let read = |_, response| {
            let Response::AlterPartitionReassignments(response) = response else { return None };
            if response.error_code != 0 {
                return Some(verdict(response.error_code, message(response.error_message), &[]));
            }
            let result = response.responses.into_iter().next()?.partitions.into_iter().next()?;
            Some(verdict(result.error_code, message(result.error_message), FINAL))
        };
        self.ask_any(ApiKey::AlterPartitionReassignments, make, read).await?
    }

    /// Starts to move a broker's replica to another of its `log.dirs` (KIP-113). Does not wait for the end.
    ///
    /// # Errors
    /// LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR and others. After `default.api.timeout.ms`, the last error.
    pub async fn move_replica(
        &self,
        partition: &TopicPartition,
        broker: BrokerId,
        path: &str,
    ) -> Result<(), ClientError> {
        let cluster = self.describe_cluster().await?;
        let address = cluster.nodes.get(&broker);
        let address = address.ok_or_else(|| ClientError::definite(ErrorCode::BrokerNotAvailable, "no such broker"))?;
        let make = |_| {
            let topic = AlterReplicaLogDirTopic::default().with_name(to_topic_name(&partition.topic));
            let topics = vec![topic.with_partitions(vec![partition.partition])];
            let dir = AlterReplicaLogDir::default().with_path(text(path)).with_topics(topics);
            Request::AlterReplicaLogDirs(AlterReplicaLogDirsRequest::default().with_dirs(vec![dir]))
        };
        let read = |_, response| {
            let Response::AlterReplicaLogDirs(response) = response else { return None };
            let code = response.results.first()?.partitions.first()?.error_code;
            Some(verdict(code, String::new(), &[ErrorCode::KafkaStorageError, ErrorCode::NotLeaderOrFollower]))
        };
        self.ask(Target::Node(broker, address), ApiKey::AlterReplicaLogDirs, i16::MAX, make, read).await?
    }

    /// Elects the preferred replica, or with `unclean` any live replica of a partition without a leader (KIP-460).
    ///
    /// # Errors
    /// ELECTION_NOT_NEEDED, PREFERRED_LEADER_NOT_AVAILABLE, ELIGIBLE_LEADERS_NOT_AVAILABLE and others. After
    /// `default.api.timeout.ms`, the last error.
    pub async fn elect_leader(&self, partition: &TopicPartition, unclean: bool) -> Result<(), ClientError> {
        const FINAL: &[ErrorCode] = &[
            ErrorCode::ElectionNotNeeded,
            ErrorCode::PreferredLeaderNotAvailable,
            ErrorCode::EligibleLeadersNotAvailable,
        ];
        let make = |_| {
            let topic = TopicPartitions::default()
                .with_topic(to_topic_name(&partition.topic))
                .with_partitions(vec![partition.partition]);
            let body = ElectLeadersRequest::default().with_election_type(i8::from(unclean));
            Request::ElectLeaders(body.with_topic_partitions(Some(vec![topic])).with_timeout_ms(self.timeout_ms()))
        };
        let read = |_, response| {
            let Response::ElectLeaders(response) = response else { return None };
            if response.error_code != 0 {
                return Some(verdict(response.error_code, String::new(), &[]));
            }
            let result = response.replica_election_results.into_iter().next()?.partition_result.into_iter().next()?;
            Some(verdict(result.error_code, message(result.error_message), FINAL))
        };
        self.ask_any(ApiKey::ElectLeaders, make, read).await?
    }

    /// Asks the partition's leader to delete the records below `before` (KIP-107).
    ///
    /// # Errors
    /// OFFSET_OUT_OF_RANGE above the high watermark, NOT_LEADER_OR_FOLLOWER if the leader changes meanwhile, and others.
    pub async fn delete_records(&self, partition: &TopicPartition, before: Offset) -> Result<(), ClientError> {
        let topic = self.describe_topic(&partition.topic).await?.metadata;
        let nodes = self.describe_cluster().await?.nodes;
        let leader = topic.partitions.get(&partition.partition).and_then(|known| nodes.get_key_value(&known.leader?));
        let (node, address) = leader.ok_or_else(|| ClientError::definite(ErrorCode::LeaderNotAvailable, ""))?;
        let make = |_| {
            let part =
                DeleteRecordsPartition::default().with_partition_index(partition.partition).with_offset(before.0);
            let topic =
                DeleteRecordsTopic::default().with_name(to_topic_name(&partition.topic)).with_partitions(vec![part]);
            Request::DeleteRecords(
                DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(self.timeout_ms()),
            )
        };
        let read = |_, response| {
            let Response::DeleteRecords(response) = response else { return None };
            let code = response.topics.first()?.partitions.first()?.error_code;
            Some(verdict(code, String::new(), &[ErrorCode::NotLeaderOrFollower]))
        };
        self.ask(Target::Node(*node, address), ApiKey::DeleteRecords, i16::MAX, make, read).await?
    }
}

/// The errors in `last` end the call although they are retriable. An earlier attempt may have had an effect.
pub(crate) fn verdict(code: i16, detail: String, last: &[ErrorCode]) -> Verdict<Result<(), ClientError>> {
    match from_error_code(code) {
        ErrorCode::None => Verdict::Done(Ok(())),
        code if last.contains(&code) => Verdict::Done(Err(ClientError::indeterminate(code, detail))),
        code => Verdict::Refused(code, detail),
    }
}
