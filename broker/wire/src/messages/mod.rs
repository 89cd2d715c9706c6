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
mod ours;
mod throttle;
pub mod transactions;

pub use codec::{
    RequestHeader, decode_request, decode_response, encode_request, encode_response, encode_unsupported_version,
    response_correlation_id,
};
pub use proto_kafka::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
pub use proto_kafka::protocol::StrBytes;

pub use error::WireError;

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

/// Exports a message, together with the module of the structs inside it. The messages of groups share a module, as do those of
/// transactions.
macro_rules! export {
    (groups::$message:ident) => {
        pub use groups::$message;
    };
    (transactions::$message:ident) => {
        pub use transactions::$message;
    };
    ($module:ident::$message:ident) => {
        pub use source::{$message, $module};
    };
}

macro_rules! apis {
    ($($name:ident = $key:literal, $request_mod:ident::$request:ident, $response_mod:ident::$response:ident;)*) => {
        $(
            export! { $request_mod::$request }
            export! { $response_mod::$response }
        )*

        /// The APIs in use, with Kafka's names and numbers.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[repr(i16)]
        pub enum ApiKey {
            $($name = $key,)*
        }

        impl ApiKey {
            /// Every API in use, in the order of the numbers.
            pub const ALL: &'static [ApiKey] = &[$(ApiKey::$name,)*];

            /// The API with this number. `None` if it is not in use.
            #[must_use]
            pub const fn from_code(code: i16) -> Option<Self> {
                match code {
                    $($key => Some(ApiKey::$name),)*
                    _ => None,
                }
            }

            /// Kafka's name: `DescribeTopicPartitions`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => stringify!($name),)*
                }
            }

            /// The versions that can be decoded and encoded, request and response.
            #[must_use]
            pub const fn versions(self) -> ApiVersionRange {
                let (request, response) = match self {
                    $(ApiKey::$name => (<$request as Message>::VERSIONS, <$response as Message>::VERSIONS),)*
                };
                ApiVersionRange {
                    api_key: self,
                    min: if request.min > response.min { request.min } else { response.min },
                    max: if request.max < response.max { request.max } else { response.max },
                }
            }

            /// The version of the header that precedes a request of `version`.
            fn request_header_version(self, version: i16) -> i16 {
                match self {
                    $(ApiKey::$name => <$request as Message>::header_version(version),)*
                }
            }

            /// The version of the response header. Always 0 for ApiVersions, so that any client can read it (KIP-511).
            pub(crate) fn response_header_version(self, version: i16) -> i16 {
                match self {
                    $(ApiKey::$name => <$response as Message>::header_version(version),)*
                }
            }
        }

        #[derive(Clone, PartialEq, Debug)]
        #[allow(clippy::large_enum_variant)]
        pub enum Request {
            $($name($request),)*
        }

        impl Request {
            #[must_use]
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Request::$name(_) => ApiKey::$name,)*
                }
            }

            fn decode(api_key: ApiKey, from: &mut Reader, version: i16) -> Result<Self, String> {
                match api_key {
                    $(ApiKey::$name => <$request as Message>::read(from, version).map(Request::$name),)*
                }
            }
        }

        #[derive(Clone, PartialEq, Debug)]
        #[allow(clippy::large_enum_variant)]
        pub enum Response {
            $($name($response),)*
        }

        impl Response {
            #[must_use]
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Response::$name(_) => ApiKey::$name,)*
                }
            }

            fn decode(api_key: ApiKey, from: &mut Reader, version: i16) -> Result<Self, String> {
                match api_key {
                    $(ApiKey::$name => <$response as Message>::read(from, version).map(Response::$name),)*
                }
            }
        }

        impl Body for Request {
            fn size(&self, version: i16) -> Result<Option<usize>, String> {
                match self {
                    $(Request::$name(body) => Body::size(body, version),)*
                }
            }

            fn write(&self, into: &mut bytes::BytesMut, version: i16) -> Result<(), String> {
                match self {
                    $(Request::$name(body) => Body::write(body, into, version),)*
                }
            }
        }

        impl Body for Response {
            fn size(&self, version: i16) -> Result<Option<usize>, String> {
                match self {
                    $(Response::$name(body) => Body::size(body, version),)*
                }
            }

            fn write(&self, into: &mut bytes::BytesMut, version: i16) -> Result<(), String> {
                match self {
                    $(Response::$name(body) => Body::write(body, into, version),)*
                }
            }
        }
    };
}

apis! {
    Produce = 0, produce_request::ProduceRequest, produce_response::ProduceResponse;
    Fetch = 1, fetch_request::FetchRequest, fetch_response::FetchResponse;
    ListOffsets = 2, list_offsets_request::ListOffsetsRequest, list_offsets_response::ListOffsetsResponse;
    Metadata = 3, metadata_request::MetadataRequest, metadata_response::MetadataResponse;
    OffsetCommit = 8, groups::OffsetCommitRequest, groups::OffsetCommitResponse;
    OffsetFetch = 9, groups::OffsetFetchRequest, groups::OffsetFetchResponse;
    FindCoordinator = 10, find_coordinator_request::FindCoordinatorRequest,
        find_coordinator_response::FindCoordinatorResponse;
    JoinGroup = 11, groups::JoinGroupRequest, groups::JoinGroupResponse;
    Heartbeat = 12, groups::HeartbeatRequest, groups::HeartbeatResponse;
    LeaveGroup = 13, groups::LeaveGroupRequest, groups::LeaveGroupResponse;
    SyncGroup = 14, groups::SyncGroupRequest, groups::SyncGroupResponse;
    DescribeGroups = 15, groups::DescribeGroupsRequest, groups::DescribeGroupsResponse;
    ListGroups = 16, groups::ListGroupsRequest, groups::ListGroupsResponse;
    SaslHandshake = 17, sasl_handshake_request::SaslHandshakeRequest,
        sasl_handshake_response::SaslHandshakeResponse;
    ApiVersions = 18, api_versions_request::ApiVersionsRequest, api_versions_response::ApiVersionsResponse;
    CreateTopics = 19, create_topics_request::CreateTopicsRequest, create_topics_response::CreateTopicsResponse;
    DeleteTopics = 20, delete_topics_request::DeleteTopicsRequest, delete_topics_response::DeleteTopicsResponse;
    DeleteRecords = 21, delete_records_request::DeleteRecordsRequest, delete_records_response::DeleteRecordsResponse;
    InitProducerId = 22, init_producer_id_request::InitProducerIdRequest,
        init_producer_id_response::InitProducerIdResponse;
    OffsetForLeaderEpoch = 23, offset_for_leader_epoch_request::OffsetForLeaderEpochRequest,
        offset_for_leader_epoch_response::OffsetForLeaderEpochResponse;
    AddPartitionsToTxn = 24, transactions::AddPartitionsToTxnRequest, transactions::AddPartitionsToTxnResponse;
    AddOffsetsToTxn = 25, transactions::AddOffsetsToTxnRequest, transactions::AddOffsetsToTxnResponse;
    EndTxn = 26, transactions::EndTxnRequest, transactions::EndTxnResponse;
    WriteTxnMarkers = 27, transactions::WriteTxnMarkersRequest, transactions::WriteTxnMarkersResponse;
    TxnOffsetCommit = 28, transactions::TxnOffsetCommitRequest, transactions::TxnOffsetCommitResponse;
    DescribeAcls = 29, describe_acls_request::DescribeAclsRequest, describe_acls_response::DescribeAclsResponse;
    CreateAcls = 30, create_acls_request::CreateAclsRequest, create_acls_response::CreateAclsResponse;
    DeleteAcls = 31, delete_acls_request::DeleteAclsRequest, delete_acls_response::DeleteAclsResponse;
    DescribeConfigs = 32, describe_configs_request::DescribeConfigsRequest,
        describe_configs_response::DescribeConfigsResponse;
    AlterConfigs = 33, alter_configs_request::AlterConfigsRequest, alter_configs_response::AlterConfigsResponse;
    AlterReplicaLogDirs = 34, alter_replica_log_dirs_request::AlterReplicaLogDirsRequest,
        alter_replica_log_dirs_response::AlterReplicaLogDirsResponse;
    DescribeLogDirs = 35, describe_log_dirs_request::DescribeLogDirsRequest,
        describe_log_dirs_response::DescribeLogDirsResponse;
    SaslAuthenticate = 36, sasl_authenticate_request::SaslAuthenticateRequest,
        sasl_authenticate_response::SaslAuthenticateResponse;
    CreatePartitions = 37, create_partitions_request::CreatePartitionsRequest,
        create_partitions_response::CreatePartitionsResponse;
    DeleteGroups = 42, groups::DeleteGroupsRequest, groups::DeleteGroupsResponse;
    ElectLeaders = 43, elect_leaders_request::ElectLeadersRequest, elect_leaders_response::ElectLeadersResponse;
    IncrementalAlterConfigs = 44, incremental_alter_configs_request::IncrementalAlterConfigsRequest,
        incremental_alter_configs_response::IncrementalAlterConfigsResponse;
    AlterPartitionReassignments = 45, alter_partition_reassignments_request::AlterPartitionReassignmentsRequest,
        alter_partition_reassignments_response::AlterPartitionReassignmentsResponse;
    ListPartitionReassignments = 46, list_partition_reassignments_request::ListPartitionReassignmentsRequest,
        list_partition_reassignments_response::ListPartitionReassignmentsResponse;
    OffsetDelete = 47, groups::OffsetDeleteRequest, groups::OffsetDeleteResponse;
    DescribeClientQuotas = 48, describe_client_quotas_request::DescribeClientQuotasRequest,
        describe_client_quotas_response::DescribeClientQuotasResponse;
    AlterClientQuotas = 49, alter_client_quotas_request::AlterClientQuotasRequest,
        alter_client_quotas_response::AlterClientQuotasResponse;
    DescribeUserScramCredentials = 50, describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest,
        describe_user_scram_credentials_response::DescribeUserScramCredentialsResponse;
    AlterUserScramCredentials = 51, alter_user_scram_credentials_request::AlterUserScramCredentialsRequest,
        alter_user_scram_credentials_response::AlterUserScramCredentialsResponse;
    Vote = 52, vote_request::VoteRequest, vote_response::VoteResponse;
    BeginQuorumEpoch = 53, begin_quorum_epoch_request::BeginQuorumEpochRequest,
        begin_quorum_epoch_response::BeginQuorumEpochResponse;
    EndQuorumEpoch = 54, end_quorum_epoch_request::EndQuorumEpochRequest,
        end_quorum_epoch_response::EndQuorumEpochResponse;
    DescribeQuorum = 55, describe_quorum_request::DescribeQuorumRequest,
        describe_quorum_response::DescribeQuorumResponse;
    AlterPartition = 56, alter_partition_request::AlterPartitionRequest,
        alter_partition_response::AlterPartitionResponse;
    UpdateFeatures = 57, update_features_request::UpdateFeaturesRequest,
        update_features_response::UpdateFeaturesResponse;
    Envelope = 58, envelope_request::EnvelopeRequest,
        envelope_response::EnvelopeResponse;
    FetchSnapshot = 59, fetch_snapshot_request::FetchSnapshotRequest, fetch_snapshot_response::FetchSnapshotResponse;
    DescribeCluster = 60, describe_cluster_request::DescribeClusterRequest,
        describe_cluster_response::DescribeClusterResponse;
    DescribeProducers = 61, transactions::DescribeProducersRequest, transactions::DescribeProducersResponse;
    BrokerRegistration = 62, broker_registration_request::BrokerRegistrationRequest,
        broker_registration_response::BrokerRegistrationResponse;
    BrokerHeartbeat = 63, broker_heartbeat_request::BrokerHeartbeatRequest,
        broker_heartbeat_response::BrokerHeartbeatResponse;
    UnregisterBroker = 64, unregister_broker_request::UnregisterBrokerRequest,
        unregister_broker_response::UnregisterBrokerResponse;
    DescribeTransactions = 65, transactions::DescribeTransactionsRequest, transactions::DescribeTransactionsResponse;
    ListTransactions = 66, transactions::ListTransactionsRequest, transactions::ListTransactionsResponse;
    AllocateProducerIds = 67, allocate_producer_ids_request::AllocateProducerIdsRequest,
        allocate_producer_ids_response::AllocateProducerIdsResponse;
    ConsumerGroupHeartbeat = 68, groups::ConsumerGroupHeartbeatRequest, groups::ConsumerGroupHeartbeatResponse;
    ConsumerGroupDescribe = 69, groups::ConsumerGroupDescribeRequest, groups::ConsumerGroupDescribeResponse;
    ControllerRegistration = 70, controller_registration_request::ControllerRegistrationRequest,
        controller_registration_response::ControllerRegistrationResponse;
    AssignReplicasToDirs = 73, assign_replicas_to_dirs_request::AssignReplicasToDirsRequest,
        assign_replicas_to_dirs_response::AssignReplicasToDirsResponse;
    ListConfigResources = 74, list_config_resources_request::ListConfigResourcesRequest,
        list_config_resources_response::ListConfigResourcesResponse;
    DescribeTopicPartitions = 75, describe_topic_partitions_request::DescribeTopicPartitionsRequest,
        describe_topic_partitions_response::DescribeTopicPartitionsResponse;
    AddRaftVoter = 80, add_raft_voter_request::AddRaftVoterRequest, add_raft_voter_response::AddRaftVoterResponse;
    RemoveRaftVoter = 81, remove_raft_voter_request::RemoveRaftVoterRequest,
        remove_raft_voter_response::RemoveRaftVoterResponse;
    UpdateRaftVoter = 82, update_raft_voter_request::UpdateRaftVoterRequest,
        update_raft_voter_response::UpdateRaftVoterResponse;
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
