//! Requests that add and remove the nodes of a cluster.

use crate::admin::{Admin, Verdict, message};
use crate::error::ClientError;
use crate::operations::verdict;
use broker_types::{BrokerId, DirectoryId, ErrorCode, NodeId, TopicName};
use broker_wire::messages::convert::{from_error_code, from_optional_uuid, text, to_broker_id, to_topic_name, to_uuid};
use broker_wire::messages::describe_quorum_request::{PartitionData, TopicData};
use broker_wire::messages::describe_quorum_response::ReplicaState;
use broker_wire::messages::{
    AddRaftVoterRequest, ApiKey, DescribeQuorumRequest, RemoveRaftVoterRequest, Request, Response,
    UnregisterBrokerRequest, add_raft_voter_request,
};
use broker_wire::records::control::VoterListener;

/// A replica of the metadata log, as the leader of the quorum sees it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct QuorumReplica {
    /// `node.id`.
    pub id: NodeId,
    /// `None` for a voter with `kraft.version` 0.
    pub directory: Option<DirectoryId>,
    /// Otherwise it is an observer.
    pub is_voter: bool,
    /// It is the active controller.
    pub is_leader: bool,
    /// In milliseconds since the Unix epoch; `None` if it has not fetched from this leader.
    pub last_fetch: Option<i64>,
}

impl Admin {
    /// Returns the voters and the observers of the metadata quorum.
    ///
    /// # Errors
    /// After `default.api.timeout.ms`, the last error.
    pub async fn quorum_replicas(&self) -> Result<Vec<QuorumReplica>, ClientError> {
        let make = |_| {
            let topic = TopicData::default().with_topic_name(to_topic_name(&TopicName::METADATA.into()));
            let topics = vec![topic.with_partitions(vec![PartitionData::default()])];
            Request::DescribeQuorum(DescribeQuorumRequest::default().with_topics(topics))
        };
        let read = |_, response| {
            let Response::DescribeQuorum(response) = response else { return None };
            let quorum = response.topics.first()?.partitions.first()?;
            let replica = |state: &ReplicaState, is_voter: bool| QuorumReplica {
                id: NodeId(state.replica_id.0),
                directory: from_optional_uuid(state.replica_directory_id),
                is_voter,
                is_leader: is_voter && state.replica_id == quorum.leader_id,
                last_fetch: Some(state.last_fetch_timestamp).filter(|at| *at >= 0),
            };
            let voters = quorum.current_voters.iter().map(|state| replica(state, true));
            Some(match from_error_code(quorum.error_code) {
                ErrorCode::None => {
                    Verdict::Done(voters.chain(quorum.observers.iter().map(|state| replica(state, false))).collect())
                }
                code => Verdict::Refused(code, String::new()),
            })
        };
        self.ask_any(ApiKey::DescribeQuorum, make, read).await
    }

    /// Makes a controller a voter (KIP-853), and waits until that is committed.
    ///
    /// # Errors
    /// DUPLICATE_VOTER, UNSUPPORTED_VERSION with static voters, and others. After `default.api.timeout.ms`, the last error.
    pub async fn add_voter(
        &self,
        id: NodeId,
        directory: DirectoryId,
        listener: &VoterListener,
    ) -> Result<(), ClientError> {
        let make = |_| {
            let wire = add_raft_voter_request::Listener::default().with_name(text(&listener.name));
            let body = AddRaftVoterRequest::default()
                .with_cluster_id(None)
                .with_timeout_ms(self.timeout_ms())
                .with_voter_id(id.0)
                .with_voter_directory_id(to_uuid(directory));
            Request::AddRaftVoter(
                body.with_listeners(vec![wire.with_host(text(&listener.host)).with_port(listener.port)]),
            )
        };
        let read = |_, response| {
            let Response::AddRaftVoter(response) = response else { return None };
            Some(verdict(response.error_code, message(response.error_message), &[]))
        };
        self.ask_any(ApiKey::AddRaftVoter, make, read).await?
    }

    /// Removes a voter (KIP-853), and waits until that is committed.
    ///
    /// # Errors
    /// VOTER_NOT_FOUND, also for the last voter, and others. After `default.api.timeout.ms`, the last error.
    pub async fn remove_voter(&self, id: NodeId, directory: DirectoryId) -> Result<(), ClientError> {
        let make = |_| {
            let body = RemoveRaftVoterRequest::default().with_cluster_id(None).with_voter_id(id.0);
            Request::RemoveRaftVoter(body.with_voter_directory_id(to_uuid(directory)))
        };
        let read = |_, response| {
            let Response::RemoveRaftVoter(response) = response else { return None };
            Some(verdict(response.error_code, message(response.error_message), &[]))
        };
        self.ask_any(ApiKey::RemoveRaftVoter, make, read).await?
    }

    /// Removes the registration of a broker. It stays a replica of its partitions.
    ///
    /// # Errors
    /// BROKER_ID_NOT_REGISTERED and others. After `default.api.timeout.ms`, the last error.
    pub async fn unregister_broker(&self, id: BrokerId) -> Result<(), ClientError> {
        let make =
            |_| Request::UnregisterBroker(UnregisterBrokerRequest::default().with_broker_id(to_broker_id(Some(id))));
        let read = |_, response| {
            let Response::UnregisterBroker(response) = response else { return None };
            Some(verdict(response.error_code, message(response.error_message), &[]))
        };
        self.ask_any(ApiKey::UnregisterBroker, make, read).await?
    }
}
