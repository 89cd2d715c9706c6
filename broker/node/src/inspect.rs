//! Read access to a running node's state, for metrics and tests.

use crate::mailbox::replicas::{self, LogStats, ProducerCounts, ReplicaMessage};
use crate::node::{Counters, Node};
use broker_core::metadata::MetadataImage;
use broker_core::raft::LeaderAndEpoch;
use broker_env::watch;
use std::sync::Arc;

/// Reads a node's state. It may outlive the node.
#[derive(Clone)]
pub struct Inspector {
    node: Arc<Node>,
}

/// A node's latest metadata. It keeps nothing else of the node alive, and no longer changes when the node stops.
#[derive(Clone)]
pub struct MetadataView {
    metadata: watch::Receiver<Arc<MetadataImage>>,
    leader: watch::Receiver<LeaderAndEpoch>,
}

impl MetadataView {
    pub(crate) fn new(node: &Node) -> Self {
        MetadataView { metadata: node.metadata.clone(), leader: node.leader.clone() }
    }

    /// The metadata that the node has replayed.
    #[must_use]
    pub fn metadata(&self) -> Arc<MetadataImage> {
        self.metadata.borrow().clone()
    }

    /// The leader of the metadata quorum and its epoch.
    #[must_use]
    pub fn quorum_leader(&self) -> LeaderAndEpoch {
        *self.leader.borrow()
    }
}

/// Counts of partitions, from the metadata that the broker has replayed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PartitionCounts {
    /// Replicas on this broker.
    pub replicas: u32,
    /// Replicas that lead.
    pub leaders: u32,
    /// Partitions led by this broker whose ISR lacks a replica.
    pub under_replicated: u32,
    /// Partitions of the whole cluster without a leader.
    pub offline: u32,
}

impl Inspector {
    pub(crate) fn new(node: Arc<Node>) -> Self {
        Inspector { node }
    }

    #[must_use]
    pub fn counters(&self) -> &Counters {
        &self.node.counters
    }

    /// The number of unfenced brokers, as far as this node knows.
    #[must_use]
    pub fn active_brokers(&self) -> usize {
        self.node.image().brokers().values().filter(|broker| !broker.fenced).count()
    }

    #[must_use]
    pub fn partitions(&self) -> PartitionCounts {
        let image = self.node.image();
        let own = self.node.config.node_id;
        let mut counts = PartitionCounts::default();
        for partition in image.topics().values().flat_map(|topic| topic.partitions.values()) {
            let leads = partition.leader == Some(own);
            counts.replicas += u32::from(partition.replicas.contains(&own));
            counts.leaders += u32::from(leads);
            counts.under_replicated += u32::from(leads && partition.isr.len() < partition.replicas.len());
            counts.offline += u32::from(partition.leader.is_none());
        }
        counts
    }

    /// Counts the producers in this broker's logs. All zero if it is stopping.
    pub async fn producers(&self) -> ProducerCounts {
        match &self.node.replicas {
            Some(replicas) => replicas::ask(replicas, ReplicaMessage::CountProducers).await.unwrap_or_default(),
            None => ProducerCounts::default(),
        }
    }

    /// The logs of this broker. Empty if it is stopping.
    pub async fn logs(&self) -> Vec<LogStats> {
        match &self.node.replicas {
            Some(replicas) => replicas::ask(replicas, ReplicaMessage::LogSizes).await.unwrap_or_default(),
            None => Vec::new(),
        }
    }

    /// Whether this node leads the metadata quorum.
    #[must_use]
    pub fn is_active_controller(&self) -> bool {
        self.node.config.is_controller && self.node.leader.borrow().leader == Some(self.node.config.node_id)
    }

    /// The epoch of the metadata quorum, as far as this node knows.
    #[must_use]
    pub fn quorum_epoch(&self) -> i32 {
        self.node.leader.borrow().epoch.0
    }

    /// The first metadata offset that this node has not replayed yet.
    #[must_use]
    pub fn metadata_end(&self) -> i64 {
        self.node.image().last_offset().map_or(0, |last| last.0 + 1)
    }
}
