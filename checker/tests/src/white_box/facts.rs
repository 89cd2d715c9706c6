//! Short constructors for observations.

use super::*;
use broker_types::observation::{
    Acknowledged, Appended, BecameFollower, BecameLeader, BrokerFenced, BrokerRegistered, BrokerUnfenced,
    ControllerAnswered, CoordinatorLoaded, FeatureChanged, GroupChanged, HighWatermark, IsrCommitted, IsrProposed,
    LogLoaded, MemberGone, OffsetCommitted, PartitionChanged, QuorumCandidate, QuorumEpoch, QuorumFollower,
    QuorumLeader, QuorumProspective, QuorumVote, TransactionMarker, Truncated,
};

pub(super) const META: TopicIdPartition = TopicIdPartition::METADATA;

/// Something that happened to the cluster.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Event {
    Says(i32, u32, Observation),
    Down(i32),
    Stops(i32),
    Tiers(tiers::Step),
    /// The share group has had its time.
    Drained,
    /// Broker 2 has this state, and has not synced this offset.
    Has(broker_types::observation::ReplicaState, Option<Offset>),
    /// The files of broker 2, in the state of the calm story.
    Stores(Box<checker::StoredReplica>),
    /// Broker 2 cleans two records of one key in partition 1, and keeps the one at this offset.
    Keeps(i64),
    Lost(i32, LossKind),
    /// A node loses the log directory that has only this partition.
    Wiped(i32, TopicIdPartition),
    /// The disk of a voter has the metadata log up to this offset, exclusive.
    Safe(i32, i64),
    /// The topic is deleted, and the files of broker 2 show that its log of partition 0 ends here.
    DeletedLogEnds(i64),
    /// A client fetched from broker 2: how many milliseconds that took, and how many bytes it returned.
    Fetched(u64, u64),
    /// This many seconds pass.
    Waits(u64),
    Under(checker::Conditions),
    Health(checker::Health),
    Voters(checker::VoterCall),
    Sends(checker::Sent),
    /// Broker 2 answered a request after this many milliseconds.
    Gets(u64, checker::Received),
    /// A node sends a message, this many milliseconds after the request.
    Grants(i32, u64, checker::Grant),
    /// The client with this producer id sent EndTxn.
    Commits(i64),
}
pub(super) use Event::{Commits, Down, Fetched, Lost, Safe, Says};

pub(super) fn data() -> TopicIdPartition {
    partition(0)
}

pub(super) fn nodes(ids: &[i32]) -> Box<[NodeId]> {
    ids.iter().map(|id| NodeId(*id)).collect()
}

pub(super) fn appended(partition: TopicIdPartition, base: i64, epoch: i32, crc: u32, role: ReplicaRole) -> Observation {
    let (base, last, leader_epoch) = (Offset(base), Offset(base), LeaderEpoch(epoch));
    Observation::Appended(Appended {
        partition,
        base,
        last,
        leader_epoch,
        size: 100,
        crc,
        // One producer, one record a batch.
        producer: (partition == data()).then_some(stamp(7, 0, Some(base.0 as i32))),
        is_transactional: false,
        is_control: false,
        role,
    })
}

pub(super) fn stamp(id: i64, epoch: i16, base_sequence: Option<i32>) -> ProducerStamp {
    ProducerStamp { id: ProducerId(id), epoch: ProducerEpoch(epoch), base_sequence }
}

/// Broker 2, leader of another partition, appends one record or marker of a transactional producer.
pub(super) fn stamped(base: i64, stamp: ProducerStamp, is_transactional: bool) -> Event {
    let is_control = stamp.base_sequence.is_none();
    let mut fact = appended(partition(1), base, 3, base as u32, ReplicaRole::Leader);
    if let Observation::Appended(Appended { producer, is_transactional: transactional, is_control: control, .. }) =
        &mut fact
    {
        (*producer, *transactional, *control) = (Some(stamp), is_transactional, is_control);
    }
    Says(2, 0, fact)
}

pub(super) fn marker(offset: i64, coordinator_epoch: i32, commit: bool) -> Event {
    let (partition, offset, coordinator_epoch) = (partition(1), Offset(offset), LeaderEpoch(coordinator_epoch));
    let (producer, producer_epoch) = (ProducerId(50), ProducerEpoch(0));
    let fact = Observation::TransactionMarker(TransactionMarker {
        partition,
        offset,
        producer,
        producer_epoch,
        coordinator_epoch,
        commit,
    });
    Says(2, 0, fact)
}

/// Broker 3 coordinates transactions.
pub(super) fn transaction(id: &str, producer: i64, epoch: i16, state: TransactionState, partitions: &[i32]) -> Event {
    let fact = TransactionChanged {
        transactional_id: id.into(),
        producer: ProducerId(producer),
        producer_epoch: ProducerEpoch(epoch),
        coordinator_epoch: LeaderEpoch(6),
        state,
        partitions: partitions.iter().map(|index| partition(*index)).collect(),
    };
    Says(3, 0, Observation::TransactionChanged(fact))
}

/// Broker 2 coordinates groups.
pub(super) fn group(name: &str, epoch: i32, state: GroupState) -> Event {
    let (group, coordinator_epoch) = (name.into(), LeaderEpoch(5));
    Says(2, 0, Observation::GroupChanged(GroupChanged { group, coordinator_epoch, is_classic: false, epoch, state }))
}

pub(super) fn member(name: &str, epoch: i32, [assigned, revoking, target]: [&[i32]; 3]) -> Event {
    let partitions = |indexes: &[i32]| indexes.iter().map(|index| partition(*index)).collect();
    let fact = MemberChanged {
        group: "billing".into(),
        member: name.into(),
        coordinator_epoch: LeaderEpoch(5),
        epoch,
        is_classic: false,
        assigned: partitions(assigned),
        revoking: partitions(revoking),
        target: partitions(target),
    };
    Says(2, 0, Observation::MemberChanged(fact))
}

pub(super) fn gone(name: &str) -> Event {
    Says(2, 0, Observation::MemberGone(MemberGone { group: "billing".into(), member: name.into() }))
}

pub(super) fn committed(group: &str, member: Option<&str>, epoch: i32) -> Event {
    let fact = Observation::OffsetCommitted(OffsetCommitted {
        group: group.into(),
        partition: partition(0),
        offset: Offset(3),
        coordinator_epoch: LeaderEpoch(5),
        member: member.map(MemberId::from),
        epoch,
    });
    Says(2, 0, fact)
}

pub(super) fn coordinates(kind: CoordinatorKind, epoch: i32) -> Observation {
    Observation::CoordinatorLoaded(CoordinatorLoaded { kind, partition: 0, leader_epoch: LeaderEpoch(epoch) })
}

pub(super) fn asks(epoch: i32) -> Observation {
    Observation::QuorumProspective(QuorumProspective { epoch: LeaderEpoch(epoch) })
}

pub(super) fn stands(epoch: i32) -> Observation {
    Observation::QuorumCandidate(QuorumCandidate { epoch: LeaderEpoch(epoch) })
}

pub(super) fn proposes(leader_epoch: i32, partition_epoch: i32, isr: &[i32]) -> Observation {
    let (leader_epoch, partition_epoch) = (LeaderEpoch(leader_epoch), PartitionEpoch(partition_epoch));
    Observation::IsrProposed(IsrProposed { partition: data(), leader_epoch, partition_epoch, isr: nodes(isr) })
}

pub(super) fn isr_committed(partition_epoch: i32, isr: &[i32]) -> Observation {
    let (leader_epoch, partition_epoch) = (LeaderEpoch(1), PartitionEpoch(partition_epoch));
    Observation::IsrCommitted(IsrCommitted { partition: data(), leader_epoch, partition_epoch, isr: nodes(isr) })
}

pub(super) fn answered(until: i64) -> Observation {
    Observation::ControllerAnswered(ControllerAnswered { until: Offset(until) })
}

pub(super) fn watermark(partition: TopicIdPartition, epoch: i32, to: i64, end: i64, role: ReplicaRole) -> Observation {
    let (high_watermark, log_end, leader_epoch) = (Offset(to), Offset(end), LeaderEpoch(epoch));
    Observation::HighWatermark(HighWatermark { partition, leader_epoch, high_watermark, log_end, role })
}

pub(super) fn changed(leader: Option<i32>, leader_epoch: i32, partition_epoch: i32, isr: &[i32]) -> Observation {
    Observation::PartitionChanged(PartitionChanged {
        partition: data(),
        leader: leader.map(NodeId),
        leader_epoch: LeaderEpoch(leader_epoch),
        partition_epoch: PartitionEpoch(partition_epoch),
        isr: nodes(isr),
        replicas: nodes(&[1, 2, 3]),
        adding: Box::default(),
        removing: Box::default(),
        elr: Box::default(),
        last_known_elr: Box::default(),
        unclean: false,
    })
}

pub(super) fn leads(epoch: i32, start: i64, isr: &[i32]) -> Observation {
    let (leader_epoch, start) = (LeaderEpoch(epoch), Offset(start));
    Observation::BecameLeader(BecameLeader { partition: data(), leader_epoch, start, isr: nodes(isr) })
}

pub(super) fn follows(epoch: i32, leader: i32) -> Observation {
    Observation::BecameFollower(BecameFollower {
        partition: data(),
        leader_epoch: LeaderEpoch(epoch),
        leader: Some(NodeId(leader)),
    })
}

pub(super) fn acknowledged(epoch: i32, offset: i64, high_watermark: i64, isr_size: u32) -> Observation {
    let (base, last) = (Offset(offset), Offset(offset));
    let (leader_epoch, high_watermark) = (LeaderEpoch(epoch), Offset(high_watermark));
    Observation::Acknowledged(Acknowledged { partition: data(), leader_epoch, base, last, high_watermark, isr_size })
}

pub(super) fn loaded(end: i64) -> Observation {
    let (log_start, log_end, high_watermark) = (Offset(0), Offset(end), Offset(0));
    Observation::LogLoaded(LogLoaded {
        partition: data(),
        log_start,
        log_end,
        high_watermark,
        truncated_bytes: 0,
        last_epoch: None,
    })
}

pub(super) fn truncated(partition: TopicIdPartition, from: i64, to: i64) -> Observation {
    Observation::Truncated(Truncated { partition, from: Offset(from), to: Offset(to) })
}

pub(super) fn registered(broker: i32, epoch: i64) -> Observation {
    Observation::BrokerRegistered(BrokerRegistered { broker: NodeId(broker), broker_epoch: BrokerEpoch(epoch) })
}

pub(super) fn unfenced(broker: i32, epoch: i64) -> Observation {
    Observation::BrokerUnfenced(BrokerUnfenced { broker: NodeId(broker), broker_epoch: BrokerEpoch(epoch) })
}

pub(super) fn fenced(broker: i32, epoch: i64) -> Observation {
    Observation::BrokerFenced(BrokerFenced { broker: NodeId(broker), broker_epoch: BrokerEpoch(epoch) })
}

pub(super) fn epoch(epoch: i32) -> Observation {
    Observation::QuorumEpoch(QuorumEpoch { epoch: LeaderEpoch(epoch) })
}

pub(super) fn votes(epoch: i32, candidate: i32) -> Observation {
    Observation::QuorumVote(QuorumVote { epoch: LeaderEpoch(epoch), candidate: NodeId(candidate) })
}

pub(super) fn wins(epoch: i32, start: i64) -> Observation {
    Observation::QuorumLeader(QuorumLeader { epoch: LeaderEpoch(epoch), start: Offset(start) })
}

pub(super) fn names(epoch: i32, leader: i32) -> Observation {
    Observation::QuorumFollower(QuorumFollower { epoch: LeaderEpoch(epoch), leader: NodeId(leader) })
}

/// A client may fetch 1000 bytes, and lets the broker wait for half a second.
pub(super) fn fetch(at: SimTime, ms: u64, bytes: u64) -> Exchange {
    Exchange {
        broker: NodeId(2),
        api: "Fetch",
        began: SimTime(at.0 - ms * 1_000_000),
        ended: at,
        timeout: Duration::from_millis(500),
        is_answered: true,
        fetched: Some(checker::Fetched {
            bytes,
            max_bytes: 1000,
            largest_partition: bytes,
            max_partition_bytes: 1000,
            first_batch: 100,
        }),
    }
}

/// The controller turns on eligible leader replicas.
pub(super) fn eligible_leaders() -> Event {
    Says(102, 0, FeatureChanged { name: FeatureChanged::ELIGIBLE_LEADERS.into(), level: 1 }.into())
}

/// A registration with these eligible replicas.
pub(super) fn eligible(mut change: Observation, elr: &[i32]) -> Observation {
    if let Observation::PartitionChanged(change) = &mut change {
        change.elr = nodes(elr);
    }
    change
}
