//! Assignments and offsets of groups.

use super::{Origin, Owner, Pending, Wire};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, GroupId, MemberId, TopicIdPartition};
use broker_wire::consumer_protocol::ConsumerProtocolAssignment;
use broker_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, OffsetCommitRequest, OffsetFetchRequest,
    OffsetFetchResponse, SyncGroupRequest, SyncGroupResponse, TxnOffsetCommitRequest,
};
use broker_wire::{Request, Response};
use checker::{Assign, CommitOffsets, FetchOffsets, GroupProtocol, OpKind, Outcome, Revoke, SessionId, SimTime};

#[derive(Default)]
pub(super) struct Groups {
    /// Groups of something else than consumers, such as the workers of Kafka Connect.
    foreign: LeanSet<GroupId>,
    /// A client has asked to delete offsets of these groups, for which a history has no operation.
    deleted: LeanSet<GroupId>,
    /// The last assignment of each member that uses KIP-848.
    assigned: LeanMap<SessionId, Assign>,
}

impl Groups {
    pub(super) fn note(&mut self, request: &Request) {
        match request {
            Request::JoinGroup(body) if &*body.protocol_type != "consumer" => self.foreign.extend([body.group.clone()]),
            Request::DeleteGroups(body) => self.deleted.extend(body.groups.iter().cloned()),
            Request::OffsetDelete(body) => self.deleted.extend([body.group.clone()]),
            _ => {}
        }
    }
}

/// Errors that a coordinator returns before it writes.
fn is_definite(error: ErrorCode) -> bool {
    use ErrorCode::*;
    matches!(
        error,
        IllegalGeneration
            | UnknownMemberId
            | StaleMemberEpoch
            | FencedMemberEpoch
            | FencedInstanceId
            | RebalanceInProgress
            | GroupIdNotFound
            | CoordinatorLoadInProgress
            | ProducerFenced
            | InvalidProducerEpoch
    )
}

impl Wire {
    fn member(&mut self, origin: &Origin, group: &GroupId, member: &MemberId) -> SessionId {
        match member.as_str() {
            "" => self.connection(origin),
            _ => self.session(origin, Owner::Member(group.clone(), member.clone())),
        }
    }

    /// Returns the index of the operation.
    pub(super) fn commit(&mut self, origin: &Origin, at: SimTime, request: &OffsetCommitRequest) -> usize {
        let mut offsets = Vec::new();
        for data in &request.topics {
            let topic = self.referenced(&data.topic);
            let of = |partition| TopicIdPartition { topic, partition };
            offsets.extend(data.partitions.iter().filter_map(|one| Some((of(one.partition), one.offset?))));
            if data.partitions.iter().any(|one| one.offset.is_none()) {
                self.groups.deleted.insert(request.group.clone());
            }
        }
        let session = self.member(origin, &request.group, &request.member);
        let generation = Some(request.generation_or_member_epoch).filter(|generation| *generation >= 0);
        let commit = CommitOffsets { group: request.group.to_string(), offsets, error: None, generation };
        self.begin(session, at, OpKind::CommitOffsets(commit))
    }

    /// Returns the index of the operation.
    pub(super) fn commit_in_transaction(
        &mut self,
        origin: &Origin,
        at: SimTime,
        request: &TxnOffsetCommitRequest,
    ) -> usize {
        let mut offsets = Vec::new();
        for data in &request.topics {
            let topic = self.topic(None, data.topic.as_str());
            let of = |partition| TopicIdPartition { topic, partition };
            offsets.extend(data.partitions.iter().filter_map(|one| Some((of(one.partition), one.offset?))));
        }
        let session = self.session(origin, Owner::Producer(request.producer_id, request.producer_epoch));
        self.join_transaction(session, at, request.producer_epoch);
        let generation = request.generation_or_member_epoch.filter(|generation| *generation >= 0);
        let commit = CommitOffsets { group: request.group.to_string(), offsets, error: None, generation };
        self.begin(session, at, OpKind::CommitOffsets(commit))
    }

    pub(super) fn committed(&mut self, pending: &Pending, at: SimTime, response: Option<&Response>) {
        let errors: Vec<ErrorCode> = match response {
            Some(Response::OffsetCommit(body)) => {
                body.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error).collect()
            }
            Some(Response::TxnOffsetCommit(body)) => {
                body.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error).collect()
            }
            _ => Vec::new(),
        };
        let op = &mut self.ops[pending.entries[0]];
        op.returned = Some(at);
        op.outcome = match &errors[..] {
            [] => Outcome::Unknown,
            all if all.iter().all(|error| error.is_none()) => Outcome::Ok,
            all if all.iter().all(|error| is_definite(*error)) => Outcome::Fail,
            _ => Outcome::Unknown,
        };
        let OpKind::CommitOffsets(commit) = &mut op.kind else { return };
        commit.error = errors.iter().find(|error| !error.is_none()).map(|error| error.name().to_owned());
    }

    pub(super) fn found_offsets(
        &mut self,
        pending: &Pending,
        at: SimTime,
        request: &OffsetFetchRequest,
        response: &OffsetFetchResponse,
    ) {
        for result in response.groups.0.iter().filter(|result| result.error.is_none()) {
            // Old versions have one group, and do not repeat its name.
            let asked = request.groups.0.first().filter(|_| result.group.as_str().is_empty());
            let group = asked.map_or(&result.group, |asked| &asked.group);
            if self.groups.deleted.contains(group) {
                continue;
            }
            let mut offsets = Vec::new();
            for data in &result.topics {
                let topic = self.referenced(&data.topic);
                let found = data.partitions.iter().filter(|one| one.error.is_none());
                offsets.extend(found.map(|one| (TopicIdPartition { topic, partition: one.partition }, one.offset)));
            }
            let fetch = FetchOffsets { group: group.to_string(), require_stable: request.require_stable, offsets };
            let session = self.connection(&pending.origin);
            self.done(session, pending.at, at, OpKind::FetchOffsets(fetch));
        }
    }

    pub(super) fn synced(
        &mut self,
        pending: &Pending,
        at: SimTime,
        request: &SyncGroupRequest,
        response: &SyncGroupResponse,
    ) {
        if !response.error.is_none() || self.groups.foreign.contains(&request.group) {
            return;
        }
        let mut partitions = Vec::new();
        for data in ConsumerProtocolAssignment::decode(&response.assignment).iter().flat_map(|all| &all.partitions) {
            let topic = self.topic(None, data.topic.as_str());
            partitions
                .extend(data.partitions.iter().map(|partition| TopicIdPartition { topic, partition: *partition }));
        }
        let assign = Assign {
            group: request.group.to_string(),
            generation: request.generation,
            protocol: GroupProtocol::Classic,
            instance: request.group_instance.as_deref().map(str::to_owned),
            partitions,
        };
        let session = self.member(&pending.origin, &request.group, &request.member);
        self.members.assigned(session, &pending.origin, at);
        self.done(session, at, at, OpKind::Assign(assign));
    }

    /// A heartbeat of KIP-848. Its response has an assignment only if that has changed.
    pub(super) fn reconciled(
        &mut self,
        pending: &Pending,
        at: SimTime,
        request: &ConsumerGroupHeartbeatRequest,
        response: &ConsumerGroupHeartbeatResponse,
    ) {
        if !response.error.is_none() {
            return;
        }
        let member = response.member.as_ref().unwrap_or(&request.member);
        let session = self.member(&pending.origin, &request.group, member);
        let mut former = self.groups.assigned.remove(&session);
        // The member joins or leaves, and has nothing.
        if let Some(Assign { group, partitions, .. }) = former.take_if(|_| request.member_epoch <= 0) {
            self.done(session, pending.at, at, OpKind::Revoke(Revoke { group, partitions }));
        }
        if response.member_epoch <= 0 {
            return;
        }
        let given = response.assignment.0.as_ref().map(|assignment| {
            let topics = assignment.partitions.iter();
            let partitions = topics.flat_map(|data| {
                data.partitions.iter().map(|partition| TopicIdPartition { topic: data.topic, partition: *partition })
            });
            partitions.collect()
        });
        let assign = Assign {
            group: request.group.to_string(),
            generation: response.member_epoch,
            protocol: GroupProtocol::Consumer,
            instance: request.instance.as_deref().map(str::to_owned).or_else(|| former.as_ref()?.instance.clone()),
            partitions: given.or_else(|| Some(former.as_ref()?.partitions.clone())).unwrap_or_default(),
        };
        if former.as_ref() != Some(&assign) {
            self.members.assigned(session, &pending.origin, at);
            self.done(session, at, at, OpKind::Assign(assign.clone()));
        }
        self.groups.assigned.insert(session, assign);
    }
}
