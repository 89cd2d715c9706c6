//! Reads what each message of a node grants or confirms, and shows it to the judge in the moment in which it is sent.

use super::{Cluster, Shared};
use crate::history::moment;
use crate::observers::files::replica_files;
use crate::observers::frames::Message;
use broker_types::{
    BrokerEpoch, CoordinatorKind, LeaderEpoch, NodeId, Offset, PartitionEpoch, ProducerEpoch, ProducerId,
    TopicIdPartition, TopicName, Uuid,
};
use broker_wire::messages::convert::from_uuid;
use broker_wire::messages::transactions::{TransactionTopicResult, WriteTxnMarkersRequest};
use broker_wire::messages::{AlterPartitionRequest, AlterPartitionResponse, FetchRequest, VoteRequest};
use broker_wire::{ApiKey, Request, Response};
use checker::{Call, Grant, MarkerRequest};
use sim::{HostId, SimTime, World};
use std::sync::Arc;

/// Whether the requests or the responses of this API can grant something.
pub(crate) fn is_evidence(api: ApiKey) -> bool {
    use ApiKey as A;
    matches!(api, A::Fetch | A::Produce | A::Vote | A::BeginQuorumEpoch | A::EndQuorumEpoch)
        || matches!(api, A::AlterPartition | A::BrokerRegistration | A::BrokerHeartbeat | A::AllocateProducerIds)
        || matches!(
            api,
            A::InitProducerId | A::AddPartitionsToTxn | A::AddOffsetsToTxn | A::EndTxn | A::WriteTxnMarkers
        )
        || matches!(api, A::TxnOffsetCommit | A::SyncGroup | A::ConsumerGroupHeartbeat)
}

pub(crate) struct Grants {
    world: World,
    shared: Arc<Shared>,
    nodes: Vec<(HostId, NodeId)>,
    voters: Vec<NodeId>,
}

impl Grants {
    pub(crate) fn of(cluster: &Cluster) -> Self {
        let nodes = cluster.hosts.iter().map(|(node, host)| (*host, *node)).collect();
        Grants { world: cluster.world.clone(), shared: cluster.shared.clone(), nodes, voters: cluster.voters.clone() }
    }

    fn node_on(&self, host: HostId) -> Option<NodeId> {
        self.nodes.iter().find(|(other, _)| *other == host).map(|(_, node)| *node)
    }

    /// A fault drops or delays a message of this server now.
    pub(crate) fn message_hit(&self, at: SimTime, server: HostId) {
        if let Some(node) = self.node_on(server) {
            self.shared.judge(|judge| judge.message_hit(moment(at), node));
        }
    }

    /// A fault holds back a message until `until`. Only messages between nodes matter for their recoveries.
    pub(crate) fn message_held(&self, from: HostId, to: HostId, until: SimTime) {
        if let Some((from, to)) = self.node_on(from).zip(self.node_on(to)) {
            self.shared.judge(|judge| judge.message_held(from, to, moment(until)));
        }
    }

    pub(crate) fn check(&self, message: &Message) -> Option<()> {
        let (request, server) = (message.call.request.as_deref()?, self.node_on(message.server)?);
        let (sender, grants) = match message.response {
            None => {
                let client = self.node_on(message.client)?;
                (client, self.of_request((client, message.client), server, request)?)
            }
            // The checks of the logs compare the records and the high watermark that a fetch returns.
            Some(_) if message.call.api == ApiKey::Fetch => return None,
            Some(_) => (server, self.of_response(request, &message.decode_response()?)?),
        };

        let call = Call { broker: sender, sent: moment(message.call.sent), ended: moment(message.at) };
        self.shared.judge(|judge| grants.iter().for_each(|grant| judge.granted(call, grant)))
    }

    /// `None` for a name that several topics have had, because the sender may mean any of them.
    fn topic(&self, id: Uuid, name: &str) -> Option<Uuid> {
        match id {
            Uuid::ZERO if name == TopicName::METADATA => Some(Uuid::METADATA_TOPIC),
            Uuid::ZERO => self.shared.view(|view| {
                view.topic_id(name).filter(|_| view.names.values().filter(|other| *other == name).count() == 1)
            }),
            id => Some(id),
        }
    }

    fn of_request(&self, sender: (NodeId, HostId), to: NodeId, request: &Request) -> Option<Vec<Grant>> {
        let leadership = |epoch| vec![Grant::QuorumLeadership { epoch: LeaderEpoch(epoch) }];
        Some(match request {
            Request::Fetch(body) if body.replica_id.0.max(body.replica_state.replica_id.0) >= 0 => {
                let mut grants = self.positions(sender, to, body);
                grants.push(Grant::FollowerEpoch { to, epoch: BrokerEpoch(body.replica_state.replica_epoch) });
                grants
            }
            Request::AlterPartition(body) => proposed_members(body),
            Request::Vote(body) => vec![vote(body)?],
            Request::BeginQuorumEpoch(body) => leadership(body.topics.first()?.partitions.first()?.leader_epoch),
            Request::EndQuorumEpoch(body) => leadership(body.topics.first()?.partitions.first()?.leader_epoch),
            Request::WriteTxnMarkers(body) => self.decisions(to, body),
            _ => return None,
        })
    }

    fn positions(&self, sender: (NodeId, HostId), to: NodeId, request: &FetchRequest) -> Vec<Grant> {
        let mut grants = Vec::new();
        for fetched in &request.topics {
            let Some(topic) = self.topic(from_uuid(fetched.topic_id), &fetched.topic) else { continue };
            for one in &fetched.partitions {
                let partition = TopicIdPartition { topic, partition: one.partition };
                let (leader_epoch, end) = (LeaderEpoch(one.current_leader_epoch), Offset(one.fetch_offset));
                grants.push(Grant::Position {
                    partition,
                    to,
                    leader_epoch,
                    end,
                    synced: self.synced(sender, partition),
                });
            }
        }
        grants
    }

    /// How far a replica's records would survive a power loss, if it must sync them before it confirms them.
    fn synced(&self, (node, host): (NodeId, HostId), partition: TopicIdPartition) -> Option<Offset> {
        self.shared.with(|inner| {
            if inner.edited.nodes.contains(&node) {
                return None;
            }
            if partition == TopicIdPartition::METADATA {
                return self.voters.contains(&node).then(|| inner.disks.safe_end(&self.world, node, host));
            }
            let must_sync = inner.judge.as_ref()?.context().rules(partition).flush_before_ack;
            must_sync.then(|| replica_files::first_unsynced(&self.world, host, &inner.view.folder(node, partition)))?
        })
    }

    fn decisions(&self, to: NodeId, request: &WriteTxnMarkersRequest) -> Vec<Grant> {
        let mut grants = Vec::new();
        for (marker, listed) in request.markers.iter().flat_map(|one| one.topics.iter().map(move |topic| (one, topic)))
        {
            let Some(topic) = self.topic(Uuid::ZERO, listed.topic.as_str()) else { continue };
            grants.extend(listed.partitions.iter().map(|&partition| {
                Grant::Decision(MarkerRequest {
                    to,
                    partition: TopicIdPartition { topic, partition },
                    producer: marker.producer_id,
                    producer_epoch: marker.producer_epoch,
                    coordinator_epoch: marker.coordinator_epoch,
                    commit: marker.commit,
                })
            }));
        }
        grants
    }

    /// The partitions without an error. Of the internal topics, only that of groups has transactions.
    fn accepted(&self, topics: &[TransactionTopicResult]) -> Vec<TopicIdPartition> {
        let mut all = Vec::new();
        for TransactionTopicResult { topic: name, partitions } in topics {
            let has_transactions = !name.is_internal() || name.as_str() == CoordinatorKind::Group.topic();
            let Some(topic) = self.topic(Uuid::ZERO, name.as_str()).filter(|_| has_transactions) else { continue };
            let accepted = partitions.iter().filter(|one| one.error.is_none());
            all.extend(accepted.map(|one| TopicIdPartition { topic, partition: one.partition }));
        }
        all
    }

    fn of_response(&self, request: &Request, response: &Response) -> Option<Vec<Grant>> {
        let mut grants = Vec::new();
        match (request, response) {
            (Request::Produce(asked), Response::Produce(body)) => {
                for written in &body.responses {
                    let Some(topic) = self.topic(from_uuid(written.topic_id), &written.name) else { continue };
                    for one in written.partition_responses.iter().filter(|one| one.error_code == 0) {
                        let partition = TopicIdPartition { topic, partition: one.index };
                        grants.push(Grant::Write {
                            partition,
                            base: Offset(one.base_offset),
                            is_committed: asked.acks == -1,
                        });
                    }
                }
            }
            (Request::AddPartitionsToTxn(asked), Response::AddPartitionsToTxn(body)) if body.error.is_none() => {
                for (asked, result) in asked.transactions.0.iter().zip(&body.results.0) {
                    grants.extend(self.accepted(&result.topics).into_iter().map(|partition| Grant::InTransaction {
                        id: asked.transactional_id.clone(),
                        producer: asked.producer_id,
                        epoch: asked.producer_epoch,
                        partition: Some(partition),
                    }));
                }
            }
            (_, Response::WriteTxnMarkers(body)) => {
                for marker in &body.markers {
                    let partitions = self.accepted(&marker.topics).into_iter();
                    grants
                        .extend(partitions.map(|partition| Grant::Marker { partition, producer: marker.producer_id }));
                }
            }
            (Request::AlterPartition(asked), Response::AlterPartition(body)) if body.error_code == 0 => {
                return isr_changes(asked, body);
            }
            _ => grants.push(of_controller(request, response).or_else(|| of_coordinator(request, response))?),
        }
        Some(grants)
    }
}

fn vote(request: &VoteRequest) -> Option<Grant> {
    let asked = request.topics.first()?.partitions.first()?;
    Some(Grant::Vote {
        epoch: LeaderEpoch(asked.replica_epoch),
        candidate: NodeId(asked.replica_id.0),
        log: (LeaderEpoch(asked.last_offset_epoch), Offset(asked.last_offset)),
        is_pre_vote: asked.pre_vote,
    })
}

fn session(broker: i32, epoch: i64, is_unfenced: bool) -> Grant {
    Grant::Session { broker: NodeId(broker), epoch: BrokerEpoch(epoch), is_unfenced }
}

fn proposed_members(request: &AlterPartitionRequest) -> Vec<Grant> {
    let mut grants = Vec::new();
    for topic in &request.topics {
        for proposal in &topic.partitions {
            let members = proposal.new_isr_with_epochs.iter();
            grants.push(Grant::ProposedMembers {
                partition: TopicIdPartition { topic: from_uuid(topic.topic_id), partition: proposal.partition_index },
                from: PartitionEpoch(proposal.partition_epoch),
                members: members.map(|member| (NodeId(member.broker_id.0), BrokerEpoch(member.broker_epoch))).collect(),
            });
        }
    }
    grants
}

fn isr_changes(request: &AlterPartitionRequest, response: &AlterPartitionResponse) -> Option<Vec<Grant>> {
    let mut grants = vec![session(request.broker_id.0, request.broker_epoch, false)];
    for topic in &response.topics {
        let asked =
            request.topics.iter().filter(|asked| asked.topic_id == topic.topic_id).flat_map(|asked| &asked.partitions);
        for one in topic.partitions.iter().filter(|one| one.error_code == 0) {
            let proposal = asked.clone().find(|asked| asked.partition_index == one.partition_index)?;
            // The controller accepts a member only in its current broker epoch, unless the leader names no epoch.
            let named = proposal.new_isr_with_epochs.iter().filter(|member| member.broker_epoch >= 0);
            grants.extend(named.map(|member| session(member.broker_id.0, member.broker_epoch, false)));
            grants.push(Grant::Isr {
                partition: TopicIdPartition { topic: from_uuid(topic.topic_id), partition: one.partition_index },
                leader: NodeId(request.broker_id.0),
                from: PartitionEpoch(proposal.partition_epoch),
                to: PartitionEpoch(one.partition_epoch),
                isr: one.isr.iter().map(|member| NodeId(member.0)).collect(),
            });
        }
    }
    Some(grants)
}

fn of_controller(request: &Request, response: &Response) -> Option<Grant> {
    match (request, response) {
        (Request::Vote(asked), Response::Vote(body)) => {
            let answer = body.topics.first()?.partitions.first()?;
            vote(asked).filter(|_| answer.vote_granted && answer.error_code == 0)
        }
        (Request::BrokerRegistration(asked), Response::BrokerRegistration(body)) if body.error_code == 0 => {
            Some(session(asked.broker_id.0, body.broker_epoch, false))
        }
        (Request::BrokerHeartbeat(asked), Response::BrokerHeartbeat(body)) if body.error_code == 0 => {
            Some(session(asked.broker_id.0, asked.broker_epoch, !body.is_fenced))
        }
        (_, Response::AllocateProducerIds(body)) if body.error_code == 0 => {
            let start = body.producer_id_start.0;
            Some(Grant::ProducerIds(start..start.saturating_add(body.producer_id_len.into())))
        }
        _ => None,
    }
}

fn of_coordinator(request: &Request, response: &Response) -> Option<Grant> {
    Some(match (request, response) {
        (Request::InitProducerId(asked), Response::InitProducerId(body)) if body.error_code == 0 => Grant::Producer {
            id: asked.transactional_id.as_ref()?.0.as_str().into(),
            producer: ProducerId(body.producer_id.0),
            epoch: ProducerEpoch(body.producer_epoch),
        },
        (Request::AddOffsetsToTxn(asked), Response::AddOffsetsToTxn(body)) if body.error.is_none() => {
            Grant::InTransaction {
                id: asked.transactional_id.clone(),
                producer: asked.producer_id,
                epoch: asked.producer_epoch,
                partition: None,
            }
        }
        (Request::EndTxn(asked), Response::EndTxn(body)) if body.error.is_none() => {
            Grant::TransactionEnd { id: asked.transactional_id.clone(), commit: asked.commit }
        }
        (Request::TxnOffsetCommit(asked), Response::TxnOffsetCommit(body)) => {
            body.topics.iter().flat_map(|topic| &topic.partitions).find(|one| one.error.is_none())?;
            Grant::PendingOffsets { group: asked.group.clone(), producer: asked.producer_id }
        }
        (Request::SyncGroup(asked), Response::SyncGroup(body)) if body.error.is_none() => Grant::Membership {
            group: asked.group.clone(),
            member: asked.member.clone(),
            epoch: asked.generation,
            partitions: Vec::new(),
        },
        (Request::ConsumerGroupHeartbeat(asked), Response::ConsumerGroupHeartbeat(body))
            if body.error.is_none() && body.member_epoch > 0 =>
        {
            let topics = body.assignment.0.iter().flat_map(|assignment| &assignment.partitions);
            let partitions = topics.flat_map(|one| {
                one.partitions.iter().map(|&partition| TopicIdPartition { topic: one.topic, partition })
            });
            Grant::Membership {
                group: asked.group.clone(),
                member: body.member.clone().unwrap_or_else(|| asked.member.clone()),
                epoch: body.member_epoch,
                partitions: partitions.collect(),
            }
        }
        _ => return None,
    })
}
