//! The differences between two images.
//!
//! Two images share the unchanged parts of their maps, so the cost depends on the changes and not on the size.

use super::image::{BrokerRegistration, MetadataImage, PartitionRegistration, TopicImage};
use broker_types::{BrokerId, TopicId, TopicIdPartition, TopicName};
use broker_wire::records::metadata::ConfigResource;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All differences between two images.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MetadataDelta {
    /// Brokers whose registration was added, removed or changed.
    pub brokers: BTreeMap<BrokerId, BrokerDelta>,
    /// New topics. A topic that was deleted and created again is in both lists, under its two ids.
    pub created_topics: BTreeMap<TopicId, TopicName>,
    pub deleted_topics: BTreeMap<TopicId, TopicName>,
    /// Partitions that were added, removed or changed, including those of new and deleted topics.
    pub partitions: BTreeMap<TopicIdPartition, PartitionDelta>,
    /// Resources whose own configuration changed.
    pub configs: BTreeSet<ConfigResource>,
    /// Whether a feature's level changed.
    pub features: bool,
}

/// One broker's registration, before and after. At least one is present.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BrokerDelta {
    /// `None` for a new broker.
    pub before: Option<Arc<BrokerRegistration>>,
    /// `None` if the broker was unregistered.
    pub after: Option<Arc<BrokerRegistration>>,
}

/// One partition, before and after. At least one is present.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionDelta {
    pub name: TopicName,
    /// `None` for a new partition.
    pub before: Option<Arc<PartitionRegistration>>,
    /// `None` if the partition was deleted.
    pub after: Option<Arc<PartitionRegistration>>,
}

impl PartitionDelta {
    /// Whether there is a new leader, or the same one in a new epoch. Only then does a follower start again
    /// (KAFKA-13790).
    #[must_use]
    pub fn leader_epoch_changed(&self) -> bool {
        self.before.as_ref().map(|p| p.leader_epoch) != self.after.as_ref().map(|p| p.leader_epoch)
    }
}

/// The changes that concern one broker's own replicas.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct LocalChanges {
    /// Replicas to stop and delete: the partition was deleted, or no longer has a replica on this broker.
    pub stop: BTreeSet<TopicIdPartition>,
    /// Changed partitions that this broker leads.
    pub lead: BTreeMap<TopicIdPartition, Arc<PartitionRegistration>>,
    /// Changed partitions that this broker follows, including those without a leader.
    pub follow: BTreeMap<TopicIdPartition, Arc<PartitionRegistration>>,
}

impl MetadataDelta {
    /// The changes that lead from `before` to `after`.
    #[must_use]
    pub fn between(before: &MetadataImage, after: &MetadataImage) -> MetadataDelta {
        let mut delta = MetadataDelta { features: before.features() != after.features(), ..Default::default() };
        for item in before.brokers().diff(after.brokers()) {
            let (id, old, new) = sides(item);
            delta.brokers.insert(*id, BrokerDelta { before: old.cloned(), after: new.cloned() });
        }
        for item in before.configs().diff(after.configs()) {
            delta.configs.insert(sides(item).0.clone());
        }
        for item in before.topics().diff(after.topics()) {
            let (id, old, new) = sides(item);
            delta.add_topic(*id, old.map(Arc::as_ref), new.map(Arc::as_ref));
        }
        delta
    }

    fn add_topic(&mut self, id: TopicId, before: Option<&TopicImage>, after: Option<&TopicImage>) {
        let Some(name) = after.or(before).map(|topic| &topic.name) else { return };
        match (before, after) {
            (None, Some(_)) => drop(self.created_topics.insert(id, name.clone())),
            (Some(_), None) => drop(self.deleted_topics.insert(id, name.clone())),
            _ => {}
        }
        let none = OrdMap::new();
        let old = before.map_or(&none, |topic| &topic.partitions);
        let new = after.map_or(&none, |topic| &topic.partitions);
        for item in old.diff(new) {
            let (index, before, after) = sides(item);
            let partition = TopicIdPartition { topic: id, partition: *index };
            let change = PartitionDelta { name: name.clone(), before: before.cloned(), after: after.cloned() };
            self.partitions.insert(partition, change);
        }
    }

    /// Whether the images were equal, except for their end.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == MetadataDelta::default()
    }

    /// The changes that concern the replicas of `broker`.
    #[must_use]
    pub fn local_changes(&self, broker: BrokerId) -> LocalChanges {
        let mut local = LocalChanges::default();
        for (id, change) in &self.partitions {
            let was_here = change.before.as_ref().is_some_and(|p| p.replicas.contains(&broker));
            match &change.after {
                Some(now) if now.leader == Some(broker) => drop(local.lead.insert(*id, now.clone())),
                Some(now) if now.replicas.contains(&broker) => drop(local.follow.insert(*id, now.clone())),
                _ if was_here => {
                    local.stop.insert(*id);
                }
                _ => {}
            }
        }
        local
    }
}

fn sides<'a, K, V>(item: DiffItem<'a, 'a, K, V>) -> (&'a K, Option<&'a V>, Option<&'a V>) {
    match item {
        DiffItem::Add(key, value) => (key, None, Some(value)),
        DiffItem::Update { old, new } => (new.0, Some(old.1), Some(new.1)),
        DiffItem::Remove(key, value) => (key, Some(value), None),
    }
}
