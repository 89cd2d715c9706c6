//! Every request and response in use, and how they are decoded and encoded.
//!
//! Most structs come from the codec crate, which generates them from Kafka's schemas: plain fields, `Default` with the
//! schema's defaults, and a `with_` method for each field. They use the wire's values, where -1 means "none";
//! [`convert`] translates them. The structs inside a message are in a module of its name, such as
//! [`fetch_request::FetchTopic`]. The messages of [`groups`] and [`transactions`] have our own types.
//!
//! **Memory.** Strings and records of a decoded message are slices of its frame and keep the whole frame alive: copy
//! what outlives the request. An array is refused if its claimed length exceeds what the frame still holds. A request
//! with more than about two million fields, or 131,072 elements in one array, is refused as
//! [`WireError::TooManyFields`](crate::WireError::TooManyFields) or malformed: an element can take one byte on the wire
//! and hundreds in memory, so the limit on frames alone would not limit memory.

pub mod api_versions;
pub(crate) mod codec;
pub mod convert;
mod error;
pub mod groups;
#[macro_use]
mod macros;
mod ours;
pub mod refusal;
mod routing;
pub mod share;
pub mod share_state;
pub mod streams;
pub mod transactions;

pub use codec::{
    RequestHeader, decode_request, decode_response, encode_request, encode_response, encode_unsupported_version,
};
pub use proto_kafka::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
pub use proto_kafka::protocol::StrBytes;

use broker_types::ErrorCode;
pub use error::WireError;
use routing::{Listeners, OfGroups};
pub use routing::{Operation, Right, Route};

use crate::schema::Reader;
use api_versions::ApiVersionRange;
use codec::{Body, Message};
use std::fmt;

/// The codec crate's messages, except for those that are ours.
mod source {
    pub use super::ours::{
        DescribeLogDirsRequest, DescribeLogDirsResponse, ListOffsetsRequest, ListOffsetsResponse,
        describe_log_dirs_request, describe_log_dirs_response, list_offsets_request, list_offsets_response,
    };
    pub use proto_kafka::messages::*;
}

// One row for each API: its number, its versions, its [`Listeners`], its [`Route`] with the field that names the group, its [`Right`],
// whether a quota can delay it, and its error response. That is a function of `refusal`, a default with a `code` or an `error`, a
// method of the request's `own`, or built by the `handler`.
apis! {
    Produce = 0, 3..=13, Broker, Node, InHandler, throttled, (handler),
        produce_request::ProduceRequest, produce_response::ProduceResponse;
    Fetch = 1, 4..=18, Both, Node, ByContent, throttled, (node::fetch),
        fetch_request::FetchRequest, fetch_response::FetchResponse;
    ListOffsets = 2, 1..=11, Broker, Node, ByContent, throttled, (node::list_offsets),
        list_offsets_request::ListOffsetsRequest, list_offsets_response::ListOffsetsResponse;
    Metadata = 3, 0..=13, Broker, Node, InHandler, throttled, (handler),
        metadata_request::MetadataRequest, metadata_response::MetadataResponse;
    OffsetCommit = 8, 2..=10, Broker, Group[group], OnGroup(Read), throttled, (groups::offset_commit),
        groups::OffsetCommitRequest, groups::OffsetCommitResponse;
    OffsetFetch = 9, 1..=10, Broker, Group[groups], OnEachGroup(Describe), throttled, (groups::offset_fetch),
        groups::OffsetFetchRequest, groups::OffsetFetchResponse;
    FindCoordinator = 10, 0..=6, Broker, Node, InHandler, throttled, (handler),
        find_coordinator_request::FindCoordinatorRequest, find_coordinator_response::FindCoordinatorResponse;
    JoinGroup = 11, 0..=9, Broker, Group[group], OnGroup(Read), throttled, (groups::join_group),
        groups::JoinGroupRequest, groups::JoinGroupResponse;
    Heartbeat = 12, 0..=4, Broker, Group[group], OnGroup(Read), throttled, (groups::heartbeat),
        groups::HeartbeatRequest, groups::HeartbeatResponse;
    LeaveGroup = 13, 0..=5, Broker, Group[group], OnGroup(Read), throttled, (groups::leave_group),
        groups::LeaveGroupRequest, groups::LeaveGroupResponse;
    SyncGroup = 14, 0..=5, Broker, Group[group], OnGroup(Read), throttled, (groups::sync_group),
        groups::SyncGroupRequest, groups::SyncGroupResponse;
    DescribeGroups = 15, 0..=6, Broker, Group[groups], OnEachGroup(Describe), throttled, (groups::describe_groups),
        groups::DescribeGroupsRequest, groups::DescribeGroupsResponse;
    ListGroups = 16, 0..=5, Broker, Group, InHandler, throttled, (groups::list_groups),
        groups::ListGroupsRequest, groups::ListGroupsResponse;
    SaslHandshake = 17, 0..=1, Both, Node, Anyone, free, (code),
        sasl_handshake_request::SaslHandshakeRequest, sasl_handshake_response::SaslHandshakeResponse;
    ApiVersions = 18, 0..=4, Both, Node, Anyone, throttled, (handler),
        api_versions_request::ApiVersionsRequest, api_versions_response::ApiVersionsResponse;
    CreateTopics = 19, 2..=7, Both, Node, ByContent, throttled, (handler),
        create_topics_request::CreateTopicsRequest, create_topics_response::CreateTopicsResponse;
    DeleteTopics = 20, 1..=6, Both, Node, ByContent, throttled, (handler),
        delete_topics_request::DeleteTopicsRequest, delete_topics_response::DeleteTopicsResponse;
    DeleteRecords = 21, 0..=2, Broker, Node, ByContent, throttled, (node::delete_records),
        delete_records_request::DeleteRecordsRequest, delete_records_response::DeleteRecordsResponse;
    InitProducerId = 22, 0..=5, Broker, Transaction, ByContent, throttled, (transactions::init_producer_id),
        init_producer_id_request::InitProducerIdRequest, init_producer_id_response::InitProducerIdResponse;
    OffsetForLeaderEpoch = 23, 2..=4, Broker, Node, ByContent, throttled, (node::offset_for_leader_epoch),
        offset_for_leader_epoch_request::OffsetForLeaderEpochRequest,
        offset_for_leader_epoch_response::OffsetForLeaderEpochResponse;
    AddPartitionsToTxn = 24, 0..=5, Broker, Transaction, ByContent, throttled, (transactions::add_partitions_to_txn),
        transactions::AddPartitionsToTxnRequest, transactions::AddPartitionsToTxnResponse;
    AddOffsetsToTxn = 25, 0..=4, Broker, Transaction, ByContent, throttled, (transactions::add_offsets_to_txn),
        transactions::AddOffsetsToTxnRequest, transactions::AddOffsetsToTxnResponse;
    EndTxn = 26, 0..=5, Broker, Transaction, ByContent, throttled, (transactions::end_txn),
        transactions::EndTxnRequest, transactions::EndTxnResponse;
    WriteTxnMarkers = 27, 1..=2, Broker, Node, ByContent, free, (groups::write_txn_markers),
        transactions::WriteTxnMarkersRequest, transactions::WriteTxnMarkersResponse;
    TxnOffsetCommit = 28, 0..=5, Broker, Group[group], ByContent, throttled, (groups::txn_offset_commit),
        transactions::TxnOffsetCommitRequest, transactions::TxnOffsetCommitResponse;
    DescribeAcls = 29, 1..=3, Both, Node, OnCluster(Describe), throttled, (code),
        describe_acls_request::DescribeAclsRequest, describe_acls_response::DescribeAclsResponse;
    CreateAcls = 30, 1..=3, Both, Node, OnCluster(Alter), throttled, (handler),
        create_acls_request::CreateAclsRequest, create_acls_response::CreateAclsResponse;
    DeleteAcls = 31, 1..=3, Both, Node, OnCluster(Alter), throttled, (handler),
        delete_acls_request::DeleteAclsRequest, delete_acls_response::DeleteAclsResponse;
    DescribeConfigs = 32, 1..=4, Both, Node, ByContent, throttled, (node::describe_configs),
        describe_configs_request::DescribeConfigsRequest, describe_configs_response::DescribeConfigsResponse;
    AlterConfigs = 33, 0..=2, Both, Node, ByContent, throttled, (handler),
        alter_configs_request::AlterConfigsRequest, alter_configs_response::AlterConfigsResponse;
    AlterReplicaLogDirs = 34, 1..=2, Broker, Node, OnCluster(Alter), throttled, (node::alter_replica_log_dirs),
        alter_replica_log_dirs_request::AlterReplicaLogDirsRequest,
        alter_replica_log_dirs_response::AlterReplicaLogDirsResponse;
    DescribeLogDirs = 35, 1..=5, Broker, Node, OnCluster(Describe), throttled, (node::describe_log_dirs),
        describe_log_dirs_request::DescribeLogDirsRequest, describe_log_dirs_response::DescribeLogDirsResponse;
    SaslAuthenticate = 36, 0..=2, Both, Node, Anyone, free, (code),
        sasl_authenticate_request::SaslAuthenticateRequest, sasl_authenticate_response::SaslAuthenticateResponse;
    CreatePartitions = 37, 0..=3, Both, Node, ByContent, throttled, (handler),
        create_partitions_request::CreatePartitionsRequest, create_partitions_response::CreatePartitionsResponse;
    DeleteGroups = 42, 0..=2, Broker, Group[groups], OnEachGroup(Delete), throttled, (groups::delete_groups),
        groups::DeleteGroupsRequest, groups::DeleteGroupsResponse;
    ElectLeaders = 43, 0..=2, Both, Node, OnCluster(Alter), throttled, (handler),
        elect_leaders_request::ElectLeadersRequest, elect_leaders_response::ElectLeadersResponse;
    IncrementalAlterConfigs = 44, 0..=1, Both, Node, ByContent, throttled, (handler),
        incremental_alter_configs_request::IncrementalAlterConfigsRequest,
        incremental_alter_configs_response::IncrementalAlterConfigsResponse;
    AlterPartitionReassignments = 45, 0..=1, Both, Node, OnCluster(Alter), throttled, (handler),
        alter_partition_reassignments_request::AlterPartitionReassignmentsRequest,
        alter_partition_reassignments_response::AlterPartitionReassignmentsResponse;
    ListPartitionReassignments = 46, 0..=0, Both, Node, OnCluster(Describe), throttled, (code),
        list_partition_reassignments_request::ListPartitionReassignmentsRequest,
        list_partition_reassignments_response::ListPartitionReassignmentsResponse;
    OffsetDelete = 47, 0..=0, Broker, Group[group], OnGroup(Delete), throttled, (groups::offset_delete),
        groups::OffsetDeleteRequest, groups::OffsetDeleteResponse;
    DescribeClientQuotas = 48, 0..=1, Broker, Node, OnCluster(DescribeConfigs), throttled, (code),
        describe_client_quotas_request::DescribeClientQuotasRequest,
        describe_client_quotas_response::DescribeClientQuotasResponse;
    AlterClientQuotas = 49, 0..=1, Both, Node, OnCluster(AlterConfigs), throttled, (handler),
        alter_client_quotas_request::AlterClientQuotasRequest, alter_client_quotas_response::AlterClientQuotasResponse;
    DescribeUserScramCredentials = 50, 0..=0, Broker, Node, OnCluster(Describe), throttled, (code),
        describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest,
        describe_user_scram_credentials_response::DescribeUserScramCredentialsResponse;
    AlterUserScramCredentials = 51, 0..=0, Both, Node, OnCluster(Alter), throttled, (handler),
        alter_user_scram_credentials_request::AlterUserScramCredentialsRequest,
        alter_user_scram_credentials_response::AlterUserScramCredentialsResponse;
    Vote = 52, 0..=2, Controller, Node, OnCluster(ClusterAction), free, (code),
        vote_request::VoteRequest, vote_response::VoteResponse;
    BeginQuorumEpoch = 53, 0..=1, Controller, Node, OnCluster(ClusterAction), free, (code),
        begin_quorum_epoch_request::BeginQuorumEpochRequest, begin_quorum_epoch_response::BeginQuorumEpochResponse;
    EndQuorumEpoch = 54, 0..=1, Controller, Node, OnCluster(ClusterAction), free, (code),
        end_quorum_epoch_request::EndQuorumEpochRequest, end_quorum_epoch_response::EndQuorumEpochResponse;
    DescribeQuorum = 55, 0..=2, Both, Node, OnCluster(Describe), free, (handler),
        describe_quorum_request::DescribeQuorumRequest, describe_quorum_response::DescribeQuorumResponse;
    AlterPartition = 56, 2..=3, Controller, Node, OnCluster(ClusterAction), free, (handler),
        alter_partition_request::AlterPartitionRequest, alter_partition_response::AlterPartitionResponse;
    UpdateFeatures = 57, 0..=2, Both, Node, OnCluster(Alter), throttled, (handler),
        update_features_request::UpdateFeaturesRequest, update_features_response::UpdateFeaturesResponse;
    Envelope = 58, 0..=0, Controller, Node, OnCluster(ClusterAction), free, (node::envelope),
        envelope_request::EnvelopeRequest, envelope_response::EnvelopeResponse;
    FetchSnapshot = 59, 0..=1, Controller, Node, OnCluster(ClusterAction), free, (code),
        fetch_snapshot_request::FetchSnapshotRequest, fetch_snapshot_response::FetchSnapshotResponse;
    DescribeCluster = 60, 0..=2, Both, Node, ByContent, throttled, (code),
        describe_cluster_request::DescribeClusterRequest, describe_cluster_response::DescribeClusterResponse;
    DescribeProducers = 61, 0..=0, Broker, Node, ByContent, throttled, (node::describe_producers),
        transactions::DescribeProducersRequest, transactions::DescribeProducersResponse;
    BrokerRegistration = 62, 0..=4, Controller, Node, OnCluster(ClusterAction), free, (handler),
        broker_registration_request::BrokerRegistrationRequest,
        broker_registration_response::BrokerRegistrationResponse;
    BrokerHeartbeat = 63, 0..=1, Controller, Node, OnCluster(ClusterAction), free, (handler),
        broker_heartbeat_request::BrokerHeartbeatRequest, broker_heartbeat_response::BrokerHeartbeatResponse;
    UnregisterBroker = 64, 0..=0, Both, Node, OnCluster(Alter), throttled, (handler),
        unregister_broker_request::UnregisterBrokerRequest, unregister_broker_response::UnregisterBrokerResponse;
    DescribeTransactions = 65, 0..=0, Broker, Transaction, ByContent, throttled, (transactions::describe_transactions),
        transactions::DescribeTransactionsRequest, transactions::DescribeTransactionsResponse;
    ListTransactions = 66, 0..=2, Broker, Transaction, InHandler, throttled, (transactions::list_transactions),
        transactions::ListTransactionsRequest, transactions::ListTransactionsResponse;
    AllocateProducerIds = 67, 0..=0, Controller, Node, OnCluster(ClusterAction), free, (handler),
        allocate_producer_ids_request::AllocateProducerIdsRequest,
        allocate_producer_ids_response::AllocateProducerIdsResponse;
    ConsumerGroupHeartbeat = 68, 0..=1, Broker, Group[group], OnGroup(Read), throttled, (groups::consumer_group_heartbeat),
        groups::ConsumerGroupHeartbeatRequest, groups::ConsumerGroupHeartbeatResponse;
    ConsumerGroupDescribe = 69, 0..=1, Broker, Group[groups], OnEachGroup(Describe), throttled, (groups::consumer_group_describe),
        groups::ConsumerGroupDescribeRequest, groups::ConsumerGroupDescribeResponse;
    ControllerRegistration = 70, 0..=0, Controller, Node, OnCluster(ClusterAction), free, (handler),
        controller_registration_request::ControllerRegistrationRequest,
        controller_registration_response::ControllerRegistrationResponse;
    AssignReplicasToDirs = 73, 0..=0, Controller, Node, OnCluster(ClusterAction), free, (handler),
        assign_replicas_to_dirs_request::AssignReplicasToDirsRequest,
        assign_replicas_to_dirs_response::AssignReplicasToDirsResponse;
    ListConfigResources = 74, 0..=1, Broker, Node, OnCluster(DescribeConfigs), throttled, (code),
        list_config_resources_request::ListConfigResourcesRequest,
        list_config_resources_response::ListConfigResourcesResponse;
    DescribeTopicPartitions = 75, 0..=0, Broker, Node, InHandler, throttled, (handler),
        describe_topic_partitions_request::DescribeTopicPartitionsRequest,
        describe_topic_partitions_response::DescribeTopicPartitionsResponse;
    ShareGroupHeartbeat = 76, 1..=1, Broker, Group[group], OnGroup(Read), throttled, (error),
        share::ShareGroupHeartbeatRequest, share::ShareGroupHeartbeatResponse;
    ShareGroupDescribe = 77, 1..=1, Broker, Group[groups], OnEachGroup(Describe), throttled, (share::describe),
        share::ShareGroupDescribeRequest, share::ShareGroupDescribeResponse;
    ShareFetch = 78, 1..=2, Broker, ShareLeader[group], OnGroup(Read), throttled, (error),
        share::ShareFetchRequest, share::ShareFetchResponse;
    ShareAcknowledge = 79, 1..=2, Broker, ShareLeader[group], OnGroup(Read), throttled, (error),
        share::ShareAcknowledgeRequest, share::ShareAcknowledgeResponse;
    AddRaftVoter = 80, 0..=0, Both, Node, OnCluster(Alter), throttled, (handler),
        add_raft_voter_request::AddRaftVoterRequest, add_raft_voter_response::AddRaftVoterResponse;
    RemoveRaftVoter = 81, 0..=0, Both, Node, OnCluster(Alter), throttled, (handler),
        remove_raft_voter_request::RemoveRaftVoterRequest, remove_raft_voter_response::RemoveRaftVoterResponse;
    UpdateRaftVoter = 82, 0..=0, Controller, Node, OnCluster(ClusterAction), throttled, (handler),
        update_raft_voter_request::UpdateRaftVoterRequest, update_raft_voter_response::UpdateRaftVoterResponse;
    InitializeShareGroupState = 83, 0..=0, Broker, ShareState, OnCluster(ClusterAction), free, (own),
        share_state::InitializeShareGroupStateRequest, share_state::InitializeShareGroupStateResponse;
    ReadShareGroupState = 84, 0..=0, Broker, ShareState, OnCluster(ClusterAction), free, (own),
        share_state::ReadShareGroupStateRequest, share_state::ReadShareGroupStateResponse;
    WriteShareGroupState = 85, 0..=1, Broker, ShareState, OnCluster(ClusterAction), free, (own),
        share_state::WriteShareGroupStateRequest, share_state::WriteShareGroupStateResponse;
    DeleteShareGroupState = 86, 0..=0, Broker, ShareState, OnCluster(ClusterAction), free, (own),
        share_state::DeleteShareGroupStateRequest, share_state::DeleteShareGroupStateResponse;
    ReadShareGroupStateSummary = 87, 0..=1, Broker, ShareState, OnCluster(ClusterAction), free, (own),
        share_state::ReadShareGroupStateSummaryRequest, share_state::ReadShareGroupStateSummaryResponse;
    StreamsGroupHeartbeat = 88, 0..=0, Broker, Group[group], OnGroup(Read), throttled, (error),
        streams::StreamsGroupHeartbeatRequest, streams::StreamsGroupHeartbeatResponse;
    StreamsGroupDescribe = 89, 0..=0, Broker, Group[groups], OnEachGroup(Describe), throttled, (share::describe_streams),
        streams::StreamsGroupDescribeRequest, streams::StreamsGroupDescribeResponse;
    DescribeShareGroupOffsets = 90, 0..=1, Broker, Group[groups], OnEachGroup(Describe), throttled, (share::offsets),
        share::DescribeShareGroupOffsetsRequest, share::DescribeShareGroupOffsetsResponse;
    AlterShareGroupOffsets = 91, 0..=0, Broker, Group[group], OnGroup(Read), throttled, (share::alter),
        share::AlterShareGroupOffsetsRequest, share::AlterShareGroupOffsetsResponse;
    DeleteShareGroupOffsets = 92, 0..=0, Broker, Group[group], OnGroup(Delete), throttled, (share::delete),
        share::DeleteShareGroupOffsetsRequest, share::DeleteShareGroupOffsetsResponse;
}

impl ApiKey {
    /// The number on the wire.
    #[must_use]
    pub const fn code(self) -> i16 {
        self as i16
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

#[cfg(test)]
pub(crate) mod tests;
