//! The states of groups and transactions, from the committed records of their coordinators.

use super::Deriver;
use super::metadata::BATCH_BYTES;
use super::replicas::{Key, Role, marker};
use broker_types::observation::{
    CoordinatorLoaded, GroupChanged, MemberChanged, MemberGone, OffsetCommitted, TransactionChanged,
};
use broker_types::{
    CoordinatorKind, GroupId, GroupState, LeaderEpoch, Mark, MemberId, NodeId, Observation, Offset, ProducerEpoch,
    ProducerId, TopicId, TopicIdPartition, TransactionState, TransactionalId,
};
use broker_wire::consumer_protocol::ConsumerProtocolAssignment;
use broker_wire::messages::streams::StreamsGroupHeartbeatRequest;
use broker_wire::record_batch::{Record, RecordBatch};
use broker_wire::records::groups::{GroupMetadataValue, GroupRecord, MemberState, OwnedPartitions};
use broker_wire::records::transactions::TransactionRecord;
use std::collections::BTreeMap;

/// The state of a member that has all its tasks (KIP-1071).
const STABLE_STREAMS_MEMBER: i8 = 1;

#[derive(Default)]
pub(super) struct Coordinators {
    /// Up to where the log of each partition was read.
    replayed: BTreeMap<TopicIdPartition, Offset>,
    producers: BTreeMap<TransactionalId, (ProducerId, ProducerEpoch)>,
    /// The offsets in open transactions.
    pending: BTreeMap<(TopicIdPartition, ProducerId), Vec<Observation>>,
    groups: BTreeMap<GroupId, Group>,
}

#[derive(Default)]
struct Group {
    is_classic: bool,
    epoch: i32,
    /// With the epoch in which each has got all its partitions, if it has.
    members: BTreeMap<MemberId, Option<i32>>,
    /// The number of active tasks of each member of a streams group.
    tasks: BTreeMap<MemberId, usize>,
}

impl Group {
    fn state(&self) -> GroupState {
        match () {
            () if self.members.is_empty() => GroupState::Empty,
            () if self.members.values().all(|epoch| *epoch == Some(self.epoch)) => GroupState::Stable,
            () => GroupState::Reconciling,
        }
    }
}

fn kind_of((_, folder): &Key) -> Option<CoordinatorKind> {
    let (topic, _) = folder.rsplit_once('-')?;
    [CoordinatorKind::Group, CoordinatorKind::Transaction].into_iter().find(|kind| kind.topic() == topic)
}

fn of_topic(topic: Option<TopicId>, partitions: &[i32]) -> impl Iterator<Item = TopicIdPartition> {
    partitions.iter().filter_map(move |&partition| Some(TopicIdPartition { topic: topic?, partition }))
}

impl Deriver {
    fn topic_id(&self, name: &str) -> Option<TopicId> {
        self.shared.view(|view| view.topic_id(name))
    }

    pub(super) fn coordinator_elected(&mut self, key: &Key, leader_epoch: LeaderEpoch, start: Offset) -> Option<()> {
        let (kind, partition) = (kind_of(key)?, self.replica(key).partition);
        self.coordinators.replayed.entry(partition).and_modify(|end| *end = start.min(*end));
        self.report(key.0, CoordinatorLoaded { kind, partition: partition.partition, leader_epoch });
        Some(())
    }

    /// The high watermark that follows from the fetches of the ISR, if this replica leads.
    fn replicated_end(&self, key: &Key) -> Option<Offset> {
        let replica = &self.replicas[key];
        let known =
            self.image.partition(replica.partition).filter(|one| replica.role == Role::Leader(one.leader_epoch))?;
        let min_isr = self.shared.judge(|judge| judge.context().rules(replica.partition).min_isr)?;
        let end_of = |member: &NodeId| match *member == key.0 {
            true => (known.isr.len() > 1 || self.is_flushed(key)).then(|| replica.log.end()),
            false => replica.copied.get(member).copied(),
        };
        // The leader also waits for a follower that has caught up and is about to join. Its files show that before its next fetch.
        let reached = |node: NodeId| {
            let own =
                self.replicas.get(&(node, key.1.clone())).filter(|own| own.role == Role::Follower(known.leader_epoch));
            replica.copied.get(&node).copied().max(own.map(|own| own.end))
        };
        let caught_up = replica.fetching.iter().filter(|node| reached(**node) >= Some(replica.high_watermark));
        let commits = known.isr.len() >= min_isr as usize && self.world.is_up(self.hosts[&key.0]);
        known.isr.iter().chain(caught_up).map(end_of).min()?.filter(|_| commits)
    }

    /// No message has shown the high watermark that this answer needs.
    pub(super) fn coordinator_answered(&mut self, node: NodeId) {
        let own = self.replicas.keys().filter(|key| key.0 == node && kind_of(key).is_some());
        for (key, end) in own.filter_map(|key| Some((key.clone(), self.replicated_end(key)?))).collect::<Vec<_>>() {
            self.raise_high_watermark(&key, end);
        }
    }

    /// Notes it if a member has named fewer tasks than its coordinator has given it.
    pub(super) fn answered_without_tasks(&self, node: NodeId, request: &StreamsGroupHeartbeatRequest) -> Option<()> {
        let named: usize = request.active.as_ref()?.iter().map(|tasks| tasks.partitions.len()).sum();
        let given = *self.coordinators.groups.get(&request.group)?.tasks.get(&request.member)?;
        let is_lacking = request.member_epoch > 0 && named < given;
        is_lacking.then(|| self.note_sign_in(super::signs::TASKS_NOT_REPEATED, node, request.group.to_string()))
    }

    /// Like [`Self::coordinator_answered`], for the markers of transactions, when a leader confirms some or a coordinator goes on.
    pub(super) fn commit_markers(&mut self) {
        let waiting = self.replicas.iter().filter(|(_, replica)| replica.high_watermark < replica.end);
        let ends = waiting.filter_map(|(key, replica)| {
            let end = self.replicated_end(key)?;
            let batches = replica.log.from(replica.high_watermark).map(RecordBatch::summary);
            let last = batches.filter(|batch| batch.is_control && batch.end_offset() <= end).last()?;
            Some((key.clone(), last.end_offset())).filter(|_| last.end_offset() <= replica.end)
        });
        for (key, end) in ends.collect::<Vec<_>>() {
            self.raise_high_watermark(&key, end);
        }
    }

    pub(super) fn replay_coordinator(&mut self, key: &Key, epoch: LeaderEpoch) {
        let (Some(kind), leader) = (kind_of(key), &self.replicas[key]) else { return };
        let (home, replayed) = (leader.partition, self.coordinators.replayed.entry(leader.partition).or_default());
        let committed =
            leader.log.from(*replayed).take_while(|batch| batch.summary().end_offset() <= leader.high_watermark);
        let committed: Vec<RecordBatch> = committed.cloned().collect();
        *replayed = leader.high_watermark.max(*replayed);
        for batch in committed {
            let mut facts = Vec::new();
            let records = batch.records(BATCH_BYTES).into_iter().flatten().flatten();
            for record in records.filter(|_| !batch.header().is_control()) {
                match kind {
                    CoordinatorKind::Group => self.group_record(record, epoch, &mut facts),
                    CoordinatorKind::Share => break,
                    CoordinatorKind::Transaction => self.transaction_record(record, epoch, &mut facts),
                };
            }
            if let Some(stamp) = batch.summary().producer.filter(|_| batch.summary().is_transactional) {
                let pending = self.coordinators.pending.entry((home, stamp.id)).or_default();
                pending.append(&mut facts);
                if let Some(marker) = marker(&batch) {
                    facts.extend(std::mem::take(pending).into_iter().filter(|_| marker.commit));
                }
            }
            // A group that changes its protocol is deleted and written again in one batch. It is never dead or empty meanwhile.
            let is_passing = |index: usize| match &facts[index] {
                Observation::GroupChanged(GroupChanged {
                    group, state: GroupState::Dead | GroupState::Empty, ..
                }) => facts[index + 1..]
                    .iter()
                    .any(|next| matches!(next, Observation::GroupChanged(one) if one.group == *group)),
                _ => false,
            };
            (0..facts.len())
                .filter(|index| !is_passing(*index))
                .for_each(|index| self.report(key.0, facts[index].clone()));
        }
    }

    fn transaction_record(
        &mut self,
        record: Record,
        coordinator_epoch: LeaderEpoch,
        facts: &mut Vec<Observation>,
    ) -> Option<()> {
        let TransactionRecord { transactional_id, value } =
            TransactionRecord::decode(record.key?, record.value).ok()?;
        let ((producer, producer_epoch), state, topics) = match value {
            Some(value) => {
                ((value.producer_id, value.producer_epoch), value.state, value.partitions.unwrap_or_default())
            }
            None => (*self.coordinators.producers.get(&transactional_id)?, TransactionState::Dead, Vec::new()),
        };
        self.coordinators.producers.insert(transactional_id.clone(), (producer, producer_epoch));
        let partitions =
            topics.iter().flat_map(|one| of_topic(self.topic_id(one.topic.as_str()), &one.partitions)).collect();
        facts.push(
            TransactionChanged { transactional_id, producer, producer_epoch, coordinator_epoch, state, partitions }
                .into(),
        );
        Some(())
    }

    fn group_record(
        &mut self,
        record: Record,
        coordinator_epoch: LeaderEpoch,
        facts: &mut Vec<Observation>,
    ) -> Option<()> {
        let groups = &mut self.coordinators.groups;
        let (group, is_deleted) = match GroupRecord::decode(record.key?, record.value).ok()? {
            GroupRecord::OffsetCommit { value: None, .. } => {
                facts.push(Observation::Mark(Mark::OffsetExpired));
                return Some(());
            }
            GroupRecord::OffsetCommit { group, topic, partition, value: Some(value) } => {
                let partition = TopicIdPartition { topic: self.topic_id(topic.as_str())?, partition };
                let fact = OffsetCommitted {
                    group,
                    partition,
                    offset: value.offset,
                    coordinator_epoch,
                    member: None,
                    epoch: -1,
                };
                facts.push(fact.into());
                return Some(());
            }
            GroupRecord::GroupMetadata { group, value: None }
            | GroupRecord::ConsumerGroupMetadata { group, value: None }
            | GroupRecord::StreamsGroupMetadata { group, value: None } => (group, true),
            GroupRecord::GroupMetadata { group, value: Some(value) } => {
                self.classic_group(&group, &value, coordinator_epoch, facts);
                (group, false)
            }
            GroupRecord::ConsumerGroupMetadata { group, value: Some(value) } => {
                let known = groups.entry(group.clone()).or_default();
                (known.is_classic, known.epoch) = (false, value.epoch);
                (group, false)
            }
            GroupRecord::StreamsGroupMetadata { group, value: Some(value) } => {
                let known = groups.entry(group.clone()).or_default();
                (known.is_classic, known.epoch) = (false, value.epoch);
                (group, false)
            }
            GroupRecord::StreamsGroupCurrentMemberAssignment { group, member, value: Some(value) } => {
                let epoch = (value.state == STABLE_STREAMS_MEMBER).then_some(value.member_epoch);
                let known = groups.entry(group.clone()).or_default();
                known.tasks.insert(member.clone(), value.active.iter().map(|tasks| tasks.partitions.len()).sum());
                known.members.insert(member, epoch);
                (group, false)
            }
            GroupRecord::ConsumerGroupCurrentMemberAssignment { group, member, value: None }
            | GroupRecord::StreamsGroupCurrentMemberAssignment { group, member, value: None } => {
                groups.entry(group.clone()).or_default().members.remove(&member);
                facts.push(MemberGone { group, member }.into());
                return Some(());
            }
            GroupRecord::ConsumerGroupCurrentMemberAssignment { group, member, value: Some(value) } => {
                let (epoch, known) = (value.member_epoch, groups.entry(group.clone()).or_default());
                known.members.insert(member.clone(), (value.state == MemberState::Stable).then_some(epoch));
                let all = |owned: &[OwnedPartitions]| {
                    owned.iter().flat_map(|one| of_topic(Some(one.topic), &one.partitions)).collect()
                };
                let (assigned, revoking, target) =
                    (all(&value.assigned), all(&value.pending_revocation), all(&value.assigned));
                let fact = MemberChanged {
                    group: group.clone(),
                    member,
                    coordinator_epoch,
                    epoch,
                    is_classic: false,
                    assigned,
                    revoking,
                    target,
                };
                facts.push(fact.into());
                (group, false)
            }
            _ => return None,
        };
        let known = self.coordinators.groups.entry(group.clone()).or_default();
        let state = if is_deleted { GroupState::Dead } else { known.state() };
        facts.push(
            GroupChanged { group, coordinator_epoch, is_classic: known.is_classic, epoch: known.epoch, state }.into(),
        );
        if is_deleted {
            known.members.clear();
        }
        Some(())
    }

    /// A classic group is written only when it is stable or empty.
    fn classic_group(
        &mut self,
        group: &GroupId,
        value: &GroupMetadataValue,
        coordinator_epoch: LeaderEpoch,
        facts: &mut Vec<Observation>,
    ) {
        let epoch = value.generation;
        let members = value.members.iter().map(|one| (one.member.clone(), Some(epoch))).collect();
        let former = self
            .coordinators
            .groups
            .insert(group.clone(), Group { is_classic: true, epoch, members, ..Group::default() });
        let gone = former
            .unwrap_or_default()
            .members
            .into_keys()
            .filter(|member| value.members.iter().all(|one| one.member != *member));
        facts.extend(gone.map(|member| MemberGone { group: group.clone(), member }.into()));
        for one in &value.members {
            let topics =
                ConsumerProtocolAssignment::decode(&one.assignment).map(|all| all.partitions).unwrap_or_default();
            let assigned: Box<[_]> =
                topics.iter().flat_map(|one| of_topic(self.topic_id(one.topic.as_str()), &one.partitions)).collect();
            let (group, member, target) = (group.clone(), one.member.clone(), assigned.clone());
            facts.push(
                MemberChanged {
                    group,
                    member,
                    coordinator_epoch,
                    epoch,
                    is_classic: true,
                    assigned,
                    revoking: Box::default(),
                    target,
                }
                .into(),
            );
        }
    }
}
