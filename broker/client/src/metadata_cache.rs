//! The client's view of the cluster: nodes, topics and leaders.
//!
//! The cache merges Metadata responses, and the new leaders in Produce and Fetch responses (KIP-951). The leader epoch
//! of a partition never decreases while the topic id stays the same (KIP-320), so that a broker with old metadata
//! cannot send the client back to a former leader. A new topic id means a new topic, which starts again from its first
//! epoch.

use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, LeaderEpoch, MonoTime, NodeId, TopicId, TopicName, TopicPartition};
use std::collections::BTreeMap;

/// The address of a node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct NodeAddress {
    /// The host name or IP address.
    pub host: String,
    /// The port.
    pub port: u16,
    /// The `broker.rack`, if there is one.
    pub rack: Option<String>,
}

/// A topic.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TopicMetadata {
    /// The topic id. `None` if the broker does not support topic ids.
    pub id: Option<TopicId>,
    /// The partitions by index.
    pub partitions: BTreeMap<i32, PartitionMetadata>,
}

/// A partition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionMetadata {
    /// The leader. `None` if there is none, or if it is unknown.
    pub leader: Option<NodeId>,
    /// The leader epoch. `None` if the broker does not send it. Never decreases for the same topic id.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The replicas, in the order of their assignment.
    pub replicas: Vec<NodeId>,
    /// The in-sync replicas.
    pub isr: Vec<NodeId>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct MetadataAnswer {
    pub(crate) cluster_id: Option<String>,
    pub(crate) controller: Option<NodeId>,
    pub(crate) nodes: LeanMap<NodeId, NodeAddress>,
    pub(crate) topics: Vec<(TopicName, Result<TopicMetadata, ErrorCode>)>,
}

/// The latest known state of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct MetadataCache {
    pub(crate) cluster_id: Option<String>,
    pub(crate) controller: Option<NodeId>,
    nodes: LeanMap<NodeId, NodeAddress>,
    topics: LeanMap<TopicName, TopicMetadata>,
    /// The errors of wanted topics that are missing in `topics` or out of date.
    errors: LeanMap<TopicName, ErrorCode>,
    /// The topics that the client uses.
    wanted: LeanSet<TopicName>,
    /// Counts the merged responses.
    version: u64,
    /// The time of the last merged response.
    refreshed_at: Option<MonoTime>,
    /// Part of the cache was found to be out of date since the last request.
    stale: bool,
}

impl MetadataCache {
    /// Merges a response. Returns whether a wanted topic still lacks a leader, so that another request is needed.
    pub(crate) fn merge(&mut self, now: MonoTime, answer: MetadataAnswer) -> bool {
        self.version += 1;
        self.refreshed_at = Some(now);
        self.cluster_id = answer.cluster_id.or(self.cluster_id.take());
        self.controller = answer.controller;
        if !answer.nodes.is_empty() {
            self.nodes = answer.nodes;
        }
        let mut incomplete = false;
        for (name, topic) in answer.topics {
            match topic {
                Ok(topic) => {
                    incomplete |= topic.partitions.values().any(|partition| partition.leader.is_none());
                    self.errors.remove(&name);
                    self.merge_topic(name, topic);
                }
                Err(code) => {
                    incomplete |= code.is_retriable();
                    if code == ErrorCode::UnknownTopicOrPartition {
                        self.topics.remove(&name);
                    }
                    self.errors.insert(name, code);
                }
            }
        }
        incomplete
    }

    fn merge_topic(&mut self, name: TopicName, mut topic: TopicMetadata) {
        let Some(known) = self.topics.get(&name) else {
            self.topics.insert(name, topic);
            return;
        };
        if known.id == topic.id || topic.id.is_none() {
            for (index, partition) in &mut topic.partitions {
                if let Some(before) = known.partitions.get(index)
                    && before.leader_epoch > partition.leader_epoch
                {
                    *partition = before.clone();
                }
            }
        }
        self.topics.insert(name, topic);
    }

    /// Merges the leader in a Produce or Fetch response if its epoch is newer. Returns whether it was. `topic` is the id
    /// that the name had when the request was sent.
    pub(crate) fn merge_leader(
        &mut self,
        (partition, topic): (&TopicPartition, Option<TopicId>),
        leader: NodeId,
        epoch: LeaderEpoch,
        endpoint: Option<NodeAddress>,
    ) -> bool {
        let topic = self.topics.get_mut(&partition.topic).filter(|known| known.id == topic);
        let Some(known) = topic.and_then(|topic| topic.partitions.get_mut(&partition.partition)) else {
            return false;
        };
        if known.leader_epoch >= Some(epoch) || !(self.nodes.contains_key(&leader) || endpoint.is_some()) {
            return false;
        }
        (known.leader, known.leader_epoch) = (Some(leader), Some(epoch));
        if let Some(endpoint) = endpoint {
            self.nodes.insert(leader, endpoint);
        }
        self.version += 1;
        true
    }

    /// Includes `topic` in all further requests. Returns whether it is new.
    pub(crate) fn want(&mut self, topic: &TopicName) -> bool {
        self.wanted.insert(topic.clone())
    }

    /// Causes another request, as soon as the backoff allows.
    pub(crate) fn mark_stale(&mut self) {
        self.stale = true;
    }

    /// Returns the topics for the next request, and marks the cache as up to date.
    pub(crate) fn begin_refresh(&mut self) -> Vec<TopicName> {
        self.stale = false;
        self.wanted.iter().cloned().collect()
    }

    pub(crate) fn is_stale(&self) -> bool {
        self.stale
    }

    pub(crate) fn refreshed_at(&self) -> Option<MonoTime> {
        self.refreshed_at
    }

    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn nodes(&self) -> &LeanMap<NodeId, NodeAddress> {
        &self.nodes
    }

    pub(crate) fn topic(&self, name: &TopicName) -> Option<&TopicMetadata> {
        self.topics.get(name)
    }

    pub(crate) fn name_of(&self, id: TopicId) -> Option<TopicName> {
        self.topics.iter().find(|(_, topic)| topic.id == Some(id)).map(|(name, _)| name.clone())
    }

    pub(crate) fn error(&self, name: &TopicName) -> Option<ErrorCode> {
        self.errors.get(name).copied()
    }

    pub(crate) fn partition(&self, partition: &TopicPartition) -> Option<&PartitionMetadata> {
        self.topics.get(&partition.topic)?.partitions.get(&partition.partition)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::Uuid;

    fn answer(id: u128, epoch: i32, leader: i32) -> MetadataAnswer {
        let partition = PartitionMetadata {
            leader: (leader >= 0).then_some(NodeId(leader)),
            leader_epoch: (epoch >= 0).then_some(LeaderEpoch(epoch)),
            replicas: vec![],
            isr: vec![],
        };
        let topic = TopicMetadata { id: Some(Uuid(id)), partitions: BTreeMap::from([(0, partition)]) };
        let node = |n: i32| (NodeId(n), NodeAddress { host: format!("b{n}"), port: 9092, rack: None });
        MetadataAnswer {
            nodes: LeanMap::from([node(1), node(2), node(3)]),
            topics: vec![("orders".into(), Ok(topic))],
            ..MetadataAnswer::default()
        }
    }

    fn leader(cache: &MetadataCache) -> (Option<NodeId>, Option<LeaderEpoch>) {
        let partition = cache.partition(&TopicPartition::new("orders", 0)).unwrap();
        (partition.leader, partition.leader_epoch)
    }

    #[test]
    fn a_leader_epoch_never_goes_back_for_the_same_topic_id() {
        let mut cache = MetadataCache::default();
        cache.merge(MonoTime(1), answer(7, 5, 2));
        cache.merge(MonoTime(2), answer(7, 4, 1));
        assert_eq!(leader(&cache), (Some(NodeId(2)), Some(LeaderEpoch(5))));
        cache.merge(MonoTime(3), answer(7, 5, -1));
        assert_eq!(leader(&cache), (None, Some(LeaderEpoch(5))), "a partition can lose its leader in the same epoch");
        cache.merge(MonoTime(4), answer(7, 6, 3));
        assert_eq!(leader(&cache), (Some(NodeId(3)), Some(LeaderEpoch(6))));
    }

    #[test]
    fn a_recreated_topic_starts_its_epochs_anew() {
        let mut cache = MetadataCache::default();
        cache.merge(MonoTime(1), answer(7, 5, 2));
        cache.merge(MonoTime(2), answer(8, 0, 1));
        assert_eq!(leader(&cache), (Some(NodeId(1)), Some(LeaderEpoch(0))));
        assert_eq!(cache.topic(&"orders".into()).unwrap().id, Some(Uuid(8)));
    }

    #[test]
    fn a_leader_named_in_passing_counts_only_when_its_epoch_is_newer() {
        let mut cache = MetadataCache::default();
        cache.merge(MonoTime(1), answer(7, 5, 2));
        let orders = (&TopicPartition::new("orders", 0), Some(Uuid(7)));
        assert!(!cache.merge_leader((orders.0, Some(Uuid(6))), NodeId(1), LeaderEpoch(6), None), "a former topic");
        assert!(!cache.merge_leader(orders, NodeId(1), LeaderEpoch(5), None));
        assert!(!cache.merge_leader(orders, NodeId(9), LeaderEpoch(6), None), "the address of node 9 is unknown");
        assert!(cache.merge_leader(orders, NodeId(1), LeaderEpoch(6), None));
        assert_eq!(leader(&cache), (Some(NodeId(1)), Some(LeaderEpoch(6))));
    }

    #[test]
    fn a_topic_without_leader_or_with_a_passing_error_asks_for_another_refresh() {
        let mut cache = MetadataCache::default();
        assert!(!cache.merge(MonoTime(1), answer(7, 5, 2)));
        assert!(cache.merge(MonoTime(2), answer(7, 5, -1)));
        let unknown = MetadataAnswer {
            topics: vec![("orders".into(), Err(ErrorCode::UnknownTopicOrPartition))],
            ..MetadataAnswer::default()
        };
        assert!(cache.merge(MonoTime(3), unknown));
        assert_eq!(cache.topic(&"orders".into()), None);
        assert_eq!(cache.error(&"orders".into()), Some(ErrorCode::UnknownTopicOrPartition));
        assert_eq!(cache.nodes().len(), 3, "a response without nodes removes none");
    }
}
