//! The group epoch and the target assignment.

use super::draft::Draft;
use super::{ConsumerGroup, Partitions};
use crate::group::assignors::{Assignor, Subscriber, Subscriptions};
pub(super) use crate::group::roster::is_within;
use crate::group::{GroupCoordinator, Now};
use crate::metadata::{MetadataImage, TopicImage};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{MemberId, NodeId, TopicName};
use imbl::ordmap::DiffItem;
use std::sync::Arc;

impl GroupCoordinator {
    /// Starts a new group epoch if the members want other topics (`has_changed`), or if the topics themselves changed.
    pub(super) fn maybe_start_epoch(&mut self, draft: &mut Draft, has_changed: bool) {
        let former = draft.group.metadata.clone();
        if former.is_some() && !has_changed && self.has_current_metadata.contains(&draft.name) {
            return;
        }
        let hash = metadata_hash(&draft.group, &self.image);
        self.has_current_metadata.insert(draft.name.clone());
        match former {
            // As in Kafka, a new group has epoch 1 before its first member subscribes.
            None => draft.set_epoch(1 + i32::from(has_changed), hash),
            Some(former) if has_changed || former.metadata_hash != hash => draft.set_epoch(former.epoch + 1, hash),
            Some(_) => {}
        }
    }

    /// Computes the target assignment of the group epoch, unless the last one is too recent (KIP-1263).
    pub(super) fn maybe_assign(&self, now: Now, draft: &mut Draft) {
        let group = &draft.group;
        if group.needs_assignment(now.wall, || self.config.consumer.assignment_interval_of(&draft.name, &self.image)) {
            draft.assign(now.wall, self.assignor(group).assign(&subscriptions(group, &self.image)));
        }
    }

    /// The assignor that most members ask for.
    pub(super) fn assignor(&self, group: &ConsumerGroup) -> Assignor {
        let known = &self.config.consumer.assignors;
        let votes = |assignor: &Assignor| {
            let names = group.members.values().filter_map(|member| member.server_assignor.as_deref());
            names.filter(|name| *name == assignor.name()).count()
        };
        // The last maximum wins, so the default comes last.
        known.iter().rev().copied().max_by_key(votes).unwrap_or(Assignor::Uniform)
    }
}

impl ConsumerGroup {
    /// The part of a member's target that it still subscribes to.
    pub(super) fn wanted(&self, id: &MemberId, image: &MetadataImage) -> Partitions {
        let (Some(member), Some(target)) = (self.members.get(id), self.targets.get(id)) else {
            return Partitions::new();
        };
        let topics: LeanSet<_> = self.topics_of(member).filter_map(|name| image.topic_ids().get(name)).collect();
        target.iter().filter(|partition| topics.contains(&partition.topic)).copied().collect()
    }
}

fn subscriptions(group: &ConsumerGroup, image: &MetadataImage) -> Subscriptions {
    let mut known = LeanMap::<(&[TopicName], Option<&str>), Arc<LeanSet<_>>>::new();
    let members = group.members.iter().map(|(id, member)| {
        // Most members subscribe to the same topics.
        let topics =
            known.entry((&member.subscribed_topics, member.subscribed_regex.as_deref())).or_insert_with(|| {
                Arc::new(group.topics_of(member).filter_map(|name| image.topic_ids().get(name)).copied().collect())
            });
        let previous = group.targets.get(id).map(|target| Partitions::clone(target)).unwrap_or_default();
        (id.clone(), Subscriber { instance: member.instance.clone(), topics: topics.clone(), previous })
    });
    let members: LeanMap<MemberId, Subscriber> = members.collect();
    let topics = known.values().flat_map(|topics| topics.iter()).filter_map(|id| {
        let count = image.topic(*id)?.partitions.len();
        Some((*id, i32::try_from(count).ok()?))
    });
    Subscriptions { topics: topics.collect(), members }
}

pub(super) fn metadata_hash(group: &ConsumerGroup, image: &MetadataImage) -> i64 {
    topics_hash(&group.subscribed_topics(), image)
}

/// A hash of topics: their ids, names, partitions and racks. It is written to the log, so it must be the same
/// in every version of this program (FNV-1a).
pub(in crate::group) fn topics_hash(topics: &LeanSet<TopicName>, image: &MetadataImage) -> i64 {
    let mut topics = topics.iter().filter_map(|name| image.topic_by_name(name)).peekable();
    if topics.peek().is_none() {
        return 0;
    }
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    let mut add = |bytes: &[u8]| {
        // The length separates a field from the next one.
        for byte in (bytes.len() as u32).to_be_bytes().iter().chain(bytes) {
            hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    };
    for TopicImage { id, name, partitions } in topics {
        add(&id.0.to_be_bytes());
        add(name.as_str().as_bytes());
        add(&(partitions.len() as u32).to_be_bytes());
        for partition in partitions.values() {
            let racks: LeanSet<_> = partition.replicas.iter().filter_map(|broker| rack(image, *broker)).collect();
            racks.into_iter().for_each(|rack| add(rack.as_bytes()));
            add(&[]);
        }
    }
    hash.cast_signed()
}

fn rack(image: &MetadataImage, broker: NodeId) -> Option<&str> {
    image.broker(broker)?.rack.as_deref()
}

/// What changed between two metadata images, as far as it matters for assignments.
pub(in crate::group) struct RelevantChanges {
    /// A topic was created, so a regular expression may match it.
    pub(in crate::group) has_new_topics: bool,
    /// [`metadata_hash`] may give another result.
    pub(in crate::group) any: bool,
}

pub(in crate::group) fn relevant_changes(former: &MetadataImage, image: &MetadataImage) -> RelevantChanges {
    let mut changes = RelevantChanges { has_new_topics: false, any: false };
    for change in former.topics().diff(image.topics()) {
        match change {
            DiffItem::Add(..) => (changes.has_new_topics, changes.any) = (true, true),
            DiffItem::Remove(..) => changes.any = true,
            // Leaders and in-sync replicas change often, but do not matter here.
            DiffItem::Update { old: (_, old), new: (_, new) } => {
                let replicas = |topic: &TopicImage| -> Vec<_> {
                    topic.partitions.values().map(|partition| partition.replicas.clone()).collect()
                };
                changes.any |= replicas(old) != replicas(new);
            }
        }
    }
    let racks = |image: &MetadataImage| -> Vec<_> {
        image.brokers().iter().filter_map(|(id, broker)| Some((*id, broker.rack.clone()?))).collect()
    };
    changes.any = changes.any || racks(former) != racks(image);
    changes
}
