//! What a record of a classic group means for its members.

use crate::metadata::MetadataImage;
use broker_types::lean::LeanSet;
use broker_types::observation::{GroupChanged, MemberChanged, MemberGone};
use broker_types::{GroupId, GroupState, LeaderEpoch, Observation, TopicIdPartition, TopicName};
use broker_wire::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use broker_wire::records::groups::GroupMetadataValue;
use bytes::Bytes;

/// The changes from `before` to `value`.
pub(in crate::group) fn facts(
    group: &GroupId,
    value: &GroupMetadataValue,
    before: Option<&GroupMetadataValue>,
    coordinator_epoch: LeaderEpoch,
    image: &MetadataImage,
) -> Vec<Observation> {
    let mut facts: Vec<Observation> = Vec::new();
    let current: LeanSet<_> = value.members.iter().map(|member| &member.member).collect();
    for former in before.iter().flat_map(|before| &before.members).filter(|former| !current.contains(&former.member)) {
        facts.push(MemberGone { group: group.clone(), member: former.member.clone() }.into());
    }
    for member in &value.members {
        let assigned = partitions(&member.assignment, image);
        let fact = MemberChanged {
            group: group.clone(),
            member: member.member.clone(),
            coordinator_epoch,
            epoch: value.generation,
            is_classic: true,
            target: assigned.clone(),
            assigned,
            revoking: Box::default(),
        };
        facts.push(fact.into());
    }
    let state = if value.members.is_empty() { GroupState::Empty } else { GroupState::Stable };
    let (group, epoch) = (group.clone(), value.generation);
    facts.push(GroupChanged { group, coordinator_epoch, is_classic: true, epoch, state }.into());
    facts
}

/// Only consumers use this encoding. Other assignments have no partitions.
fn partitions(assignment: &Bytes, image: &MetadataImage) -> Box<[TopicIdPartition]> {
    let Ok(assignment) = ConsumerProtocolAssignment::decode(assignment) else { return Box::default() };
    let known =
        assignment.partitions.iter().filter_map(|one| Some((image.topic_by_name(&one.topic)?.id, &one.partitions)));
    known
        .flat_map(|(topic, all)| all.iter().map(move |partition| TopicIdPartition { topic, partition: *partition }))
        .collect()
}

/// The topics that the members consume. `None` if a subscription cannot be read.
pub(super) fn subscribed_topics(value: &GroupMetadataValue) -> Option<LeanSet<TopicName>> {
    let mut topics = LeanSet::new();
    for member in &value.members {
        topics.extend(ConsumerProtocolSubscription::decode(&member.subscription).ok()?.topics);
    }
    Some(topics)
}
