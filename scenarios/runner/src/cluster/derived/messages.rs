//! What messages show: who follows whom, how far, and which high watermarks a leader has.

use super::Deriver;
use super::replicas::{Key, Replica, Role};
use crate::observers::frames::Message;
use crate::observers::probes::Probe;
use broker_types::observation::{Acknowledged, BecameFollower, IsrProposed};
use broker_types::{LeaderEpoch, NodeId, Offset, PartitionEpoch, TopicIdPartition, TopicName, Uuid};
use broker_wire::messages::convert::from_uuid;
use broker_wire::messages::share::ShareFetchResponse;
use broker_wire::messages::{
    AlterPartitionRequest, DeleteRecordsResponse, FetchRequest, FetchResponse, ProduceRequest, ProduceResponse,
    VoteRequest,
};
use broker_wire::{ApiKey, Request, Response};

/// A coordinator answers these when what it has written for them is committed.
const WRITING: &[ApiKey] = &[
    ApiKey::OffsetCommit,
    ApiKey::OffsetDelete,
    ApiKey::DeleteGroups,
    ApiKey::SyncGroup,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::StreamsGroupHeartbeat,
    ApiKey::InitProducerId,
    ApiKey::AddPartitionsToTxn,
    ApiKey::AddOffsetsToTxn,
    ApiKey::TxnOffsetCommit,
    ApiKey::EndTxn,
];

/// Whether any fact is derived from the content of these requests.
pub(crate) fn is_read(api: ApiKey) -> bool {
    is_evidence(api) || matches!(api, ApiKey::JoinGroup | ApiKey::OffsetCommit)
}

/// Whether checks depend on the content of these requests.
fn is_evidence(api: ApiKey) -> bool {
    use ApiKey::{AlterPartition, DeleteRecords, Fetch, Produce, ShareFetch, StreamsGroupHeartbeat, Vote};
    matches!(
        api,
        Produce
            | Fetch
            | ShareFetch
            | StreamsGroupHeartbeat
            | DeleteRecords
            | Vote
            | AlterPartition
            | ApiKey::ConsumerGroupHeartbeat
    )
}

fn is_from_replica(request: &FetchRequest) -> bool {
    request.replica_id.0.max(request.replica_state.replica_id.0) >= 0
}

impl Deriver {
    pub(super) fn message_sent(&mut self, message: &Message) -> Option<()> {
        let (client, server) = (self.node_on(message.client), self.node_on(message.server)?);
        let request = message.call.request.as_deref().filter(|_| is_evidence(message.call.api));
        if let Some(Request::Vote(vote)) = request {
            self.vote_sent(message, (client, server), vote);
        }
        if message.response.is_none() {
            let client = client?;
            if !self.process(client)?.is_registered && message.call.api == ApiKey::WriteTxnMarkers {
                self.note_sign_in(super::bug_symptoms::MARKERS_BEFORE_REGISTRATION, server, String::new());
            }
            return match (request, message.call.api) {
                (Some(Request::Fetch(fetch)), _) => self.follower_fetches(message, (client, server), fetch),
                (Some(Request::AlterPartition(change)), _) if !self.has(Probe::Isr) => {
                    self.isr_proposed(client, change)
                }
                (None, api @ (ApiKey::Fetch | ApiKey::Vote)) => self.cannot_read(client, api),
                _ => None,
            };
        }
        self.process(server)?;
        if let Some((client, response)) = client.zip(message.response.as_ref()) {
            self.shared
                .derived(|derived| derived.retries.answered(self.world.now(), client, message.call.api, response));
        }
        match message.call.api {
            api if WRITING.contains(&api) => {
                self.coordinator_answered(server);
                self.offsets_accepted(server, message);
            }
            ApiKey::WriteTxnMarkers => {
                self.commit_markers();
                self.markers_answered(client, message);
            }
            ApiKey::Fetch | ApiKey::Produce => {}
            ApiKey::OffsetFetch if self.has(Probe::Groups) => self.offsets_fetched(server),
            _ => _ = self.single_voter_answered(server),
        }
        match (request?, message.decode_response()) {
            (Request::Fetch(fetch), Some(Response::Fetch(body))) => self.fetch_answered(message, server, fetch, &body),
            (Request::Produce(produce), Some(Response::Produce(body))) => {
                self.written_by_name(server, produce);
                (produce.acks == -1).then(|| self.acknowledged(server, &body))?
            }
            (Request::AlterPartition(change), Some(_)) => {
                proposals(change).for_each(|fact| _ = self.report_isr(fact.partition));
                Some(())
            }
            (_, Some(Response::DeleteRecords(body))) if !self.has(Probe::LogStart) => {
                self.records_deleted(server, &body)
            }
            (_, Some(Response::ShareFetch(body))) => self.records_acquired(server, &body),
            (Request::StreamsGroupHeartbeat(beat), Some(Response::StreamsGroupHeartbeat(body)))
                if body.error.is_none() && body.active.is_none() =>
            {
                self.answered_without_tasks(server, beat)
            }
            (Request::ConsumerGroupHeartbeat(beat), Some(Response::ConsumerGroupHeartbeat(body))) => {
                let latest = self.coordinators.heartbeats.entry(beat.member.clone()).or_insert(message.call.sent);
                *latest = message.call.sent.max(*latest);
                let is_lost = message.call.sent < *latest && !body.assignment.0?.partitions.is_empty();
                is_lost.then(|| {
                    self.note_sign_in(super::bug_symptoms::ASSIGNED_TO_LATE_HEARTBEAT, server, beat.group.to_string());
                })
            }
            (_, Some(_)) => None,
            (_, None) => self.cannot_read(server, message.call.api),
        }
    }

    /// A node stores its vote before it sends it. So the vote also counts if the process has ended before its message is read here.
    fn vote_sent(
        &mut self,
        message: &Message,
        (client, server): (Option<NodeId>, NodeId),
        vote: &VoteRequest,
    ) -> Option<()> {
        if message.response.is_none() {
            return self.vote_requested(client?, vote);
        }
        let Response::Vote(body) = message.decode_response()? else { return None };
        body.topics.first()?.partitions.first().filter(|answer| answer.vote_granted && answer.error_code == 0)?;
        self.vote_given(server, vote)
    }

    fn cannot_read(&self, node: NodeId, api: ApiKey) -> Option<()> {
        self.shared.give_up(format!(
            "the checker cannot read a message of {} for {api:?}",
            crate::node_names::node_name(node)
        ));
        None
    }

    /// A message names a topic or has its id. No facts are derived from the messages about a deleted topic.
    fn partition(&self, id: Uuid, name: &str, partition: i32) -> Option<TopicIdPartition> {
        let topic = match id {
            Uuid::ZERO if name == TopicName::METADATA => Uuid::METADATA_TOPIC,
            Uuid::ZERO => self.shared.view(|view| view.topic_id(name))?,
            id => id,
        };
        Some(TopicIdPartition { topic, partition })
            .filter(|id| *id == TopicIdPartition::METADATA || self.image.partition(*id).is_some())
    }

    /// The replica of a node, if that acts as leader.
    pub(super) fn leading(&mut self, node: NodeId, partition: TopicIdPartition) -> Option<(Key, LeaderEpoch)> {
        self.process(node)?;
        let key = self.key(node, partition);
        match self.replicas.get(&key).filter(|replica| replica.partition == partition)?.role {
            Role::Leader(epoch) => Some((key, epoch)),
            _ => None,
        }
    }

    fn follower_fetches(
        &mut self,
        message: &Message,
        (node, leader): (NodeId, NodeId),
        request: &FetchRequest,
    ) -> Option<()> {
        is_from_replica(request).then_some(())?;
        for (partition, high_watermark) in self.sent_watermarks.remove(&message.connection).unwrap_or_default() {
            let key = self.key(node, partition);
            if self
                .replicas
                .get(&key)
                .is_some_and(|own| own.partition == partition && matches!(own.role, Role::Follower(_)))
            {
                self.raise_high_watermark(&key, high_watermark);
            }
        }
        for (topic, one) in request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
        {
            let Some(partition) = self.partition(from_uuid(topic.topic_id), &topic.topic, one.partition) else {
                let deleted = TopicIdPartition { topic: from_uuid(topic.topic_id), partition: one.partition };
                self.deleted_log_starts(node, deleted, Offset(one.log_start_offset));
                continue;
            };
            let Some(key) = self.used(node, partition) else { continue };
            let (leader_epoch, end) = (LeaderEpoch(one.current_leader_epoch), Offset(one.fetch_offset));
            if !self.has(Probe::LogEnd) {
                self.leave_gap(&key, end);
            }
            let has_roles = self.has(Probe::Isr);
            let replica = self.replica(&key);
            if partition == TopicIdPartition::METADATA {
                self.epoch_shown(node, leader_epoch);
            } else if !has_roles
                && !matches!(replica.role, Role::Follower(known) | Role::Leader(known) if known >= leader_epoch)
            {
                replica.role = Role::Follower(leader_epoch);
                self.report(node, BecameFollower { partition, leader_epoch, leader: Some(leader) });
            }
            if partition != TopicIdPartition::METADATA && !self.has(Probe::LogStart) {
                self.move_start(&key, Offset(one.log_start_offset), None);
            }
            let Some((leading, _)) = self.leading(leader, partition).filter(|(_, epoch)| *epoch == leader_epoch) else {
                continue;
            };
            let [own, other] = [&key, &leading].map(|key| self.replicas[key].log.epoch_at(end + -1));
            if (own.is_some() || end == Offset::ZERO && partition != TopicIdPartition::METADATA) && own == other {
                let copied = self.replica(&leading).copied.entry(node).or_default();
                *copied = end.max(*copied);
                if self.image.partition(partition).is_some_and(|known| !known.isr.contains(&node)) {
                    self.replica(&leading).fetching.insert(node);
                }
                if partition == TopicIdPartition::METADATA {
                    self.advance_quorum(leader);
                }
                self.update_stall(&leading);
            }
        }
        Some(())
    }

    fn fetch_answered(
        &mut self,
        message: &Message,
        node: NodeId,
        request: &FetchRequest,
        response: &FetchResponse,
    ) -> Option<()> {
        let mut sent_watermarks = Vec::new();
        for topic in &response.responses {
            for one in topic.partitions.iter().filter(|one| one.error_code == 0) {
                let Some(partition) = self.partition(from_uuid(topic.topic_id), &topic.topic, one.partition_index)
                else {
                    continue;
                };
                let asked = request
                    .topics
                    .iter()
                    .filter(|asked| (&asked.topic_id, &asked.topic) == (&topic.topic_id, &topic.topic));
                let asked =
                    asked.flat_map(|asked| &asked.partitions).find(|asked| asked.partition == one.partition_index);
                if let Some(asked) = asked.filter(|_| is_from_replica(request) && !self.has(Probe::Isr)) {
                    self.lead(node, partition, LeaderEpoch(asked.current_leader_epoch));
                }
                let Some(key) = self.used(node, partition) else { continue };
                // Only a leader answers a replica, or has a higher watermark than all others. Its files can show that later.
                let is_ahead = self.committed.get(&partition).is_some_and(|known| known.0 < one.high_watermark);
                if is_from_replica(request) || is_ahead {
                    self.lead_next_epoch(&key);
                }
                // A follower that serves consumers has its high watermark from a message of its leader.
                self.raise_high_watermark(&key, Offset(one.high_watermark));
                if partition != TopicIdPartition::METADATA && !self.has(Probe::LogStart) {
                    self.move_start(&key, Offset(one.log_start_offset), None);
                }
                let is_usable = one.diverging_epoch.epoch < 0 && one.snapshot_id.end_offset < 0;
                sent_watermarks.extend(is_usable.then_some((partition, Offset(one.high_watermark))));
            }
        }
        is_from_replica(request).then(|| drop(self.sent_watermarks.insert(message.connection, sent_watermarks)))
    }

    /// Before version 13, a request does not show which of the topics with its name it has reached. The node's log does.
    fn written_by_name(&self, node: NodeId, request: &ProduceRequest) {
        let is_replaced = |name: &str| self.shared.settings(|settings| settings.scenario.deletes(name));
        for topic in request.topic_data.iter().filter(|topic| !topic.name.is_empty() && is_replaced(&topic.name)) {
            for one in &topic.partition_data {
                let replica = self.replicas.get(&(node, format!("{}-{}", topic.name.as_str(), one.index)));
                let write = replica.map(|replica| replica.partition.topic).zip(one.records.clone());
                self.shared.derived(|derived| derived.writes_by_name.extend(write));
            }
        }
    }

    fn acknowledged(&mut self, node: NodeId, response: &ProduceResponse) -> Option<()> {
        for topic in &response.responses {
            for one in topic.partition_responses.iter().filter(|one| one.error_code == 0) {
                let Some(partition) = self.partition(from_uuid(topic.topic_id), &topic.name, one.index) else {
                    continue;
                };
                let Some((key, _)) = self.leading(node, partition) else { continue };
                let (base, leader) = (Offset(one.base_offset), &self.replicas[&key]);
                let Some(batch) = leader.log.batch_at(base) else { continue };
                let end = batch.summary().end_offset();
                let has_copy = |node: &&NodeId| {
                    let replica = self.replicas.get(&(**node, key.1.clone()));
                    leader.copied.get(node) >= Some(&end) || replica.is_some_and(|replica| replica.log.has(batch))
                };
                let isr_size = u32::try_from(self.hosts.keys().filter(has_copy).count()).unwrap_or(u32::MAX);
                self.raise_high_watermark(&key, end);
                let Replica { role: Role::Leader(leader_epoch), high_watermark, .. } = self.replicas[&key] else {
                    continue;
                };
                self.report(
                    node,
                    Acknowledged { partition, leader_epoch, base, last: end + -1, high_watermark, isr_size },
                );
            }
        }
        Some(())
    }

    /// A share group gets only records below the high watermark. `high-watermark` judges whether it could be there.
    fn records_acquired(&mut self, node: NodeId, response: &ShareFetchResponse) -> Option<()> {
        // Such a response does not name the partitions of its session.
        if response.throttle_time_ms > 0 && response.topics.is_empty() {
            let led =
                self.replicas.iter().filter(|(key, replica)| key.0 == node && matches!(replica.role, Role::Leader(_)));
            for (_, replica) in led {
                self.note_sign(super::bug_symptoms::SHARE_FETCH_THROTTLED, node, replica.partition);
            }
        }

        for topic in &response.topics {
            for one in &topic.partitions {
                let leading = self.partition(topic.topic, "", one.partition).and_then(|id| self.leading(node, id));
                if let Some(((key, _), last)) = leading.zip(one.acquired.iter().map(|records| records.last).max()) {
                    self.raise_high_watermark(&key, last + 1);
                    self.served(&key, &one.acquired, &one.records);
                }
            }
        }
        Some(())
    }

    fn records_deleted(&mut self, node: NodeId, response: &DeleteRecordsResponse) -> Option<()> {
        for topic in &response.topics {
            for one in topic.partitions.iter().filter(|one| one.error_code == 0) {
                let partition = self.partition(Uuid::ZERO, &topic.name, one.partition_index);
                if let Some(key) = partition.and_then(|partition| self.used(node, partition)) {
                    self.move_start(&key, Offset(one.low_watermark), None);
                }
            }
        }
        Some(())
    }

    fn isr_proposed(&mut self, node: NodeId, request: &AlterPartitionRequest) -> Option<()> {
        for fact in proposals(request) {
            let is_current =
                self.image.partition(fact.partition).is_some_and(|known| known.partition_epoch == fact.partition_epoch);
            if is_current && self.leading(node, fact.partition).is_some_and(|(_, epoch)| epoch == fact.leader_epoch) {
                self.report(node, fact);
            }
        }
        Some(())
    }
}

fn proposals(request: &AlterPartitionRequest) -> impl Iterator<Item = IsrProposed> {
    request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(|one| {
            let members = one.new_isr.iter().chain(one.new_isr_with_epochs.iter().map(|member| &member.broker_id));
            IsrProposed {
                partition: TopicIdPartition { topic: from_uuid(topic.topic_id), partition: one.partition_index },
                leader_epoch: LeaderEpoch(one.leader_epoch),
                partition_epoch: PartitionEpoch(one.partition_epoch),
                isr: members.map(|member| NodeId(member.0)).collect(),
            }
        })
    })
}
