//! How far the logs of deleted topics reach.
//!
//! Brokers go on writing, copying and acknowledging until they hear of a deletion. Roles and high watermarks are no longer derived
//! then, but `right-to-send` still compares each acknowledgement and each fetch with the ends of the logs.

use super::Key;
use super::log_files::Log;
use crate::cluster::derived::Deriver;
use broker_types::{NodeId, Offset, TopicId, TopicIdPartition};

/// The log of a deleted topic on one node. It has no segment while its folder does not exist.
pub(crate) struct DeletedLog {
    partition: TopicIdPartition,
    log: Log,
}

impl Deriver {
    /// Call it before the image has the deletion.
    pub(crate) fn topic_deleted(&mut self, topic: TopicId) -> Option<()> {
        let topic = self.image.topic(topic)?.clone();
        for &index in topic.partitions.keys() {
            let partition = TopicIdPartition { topic: topic.id, partition: index };
            for node in Vec::from_iter(self.hosts.keys().copied()) {
                let key = (node, format!("{}-{index}", topic.name.as_str()));
                let known = self.replicas.get(&key).filter(|replica| replica.partition == partition);
                let log = known.map(|replica| replica.log.clone()).unwrap_or_default();
                self.deleted.entry(key.clone()).or_default().push(DeletedLog { partition, log });
                self.read_deleted(&key, false);
            }
        }
        Some(())
    }

    /// Tells the judge where the logs of the deleted topics with this folder name end. `was_written`: a segment has just changed.
    pub(crate) fn read_deleted(&mut self, key: &Key, was_written: bool) -> Option<()> {
        self.deleted.get(key)?;
        let folder = self.folder(key);
        for DeletedLog { partition, log } in self.deleted.get_mut(key)? {
            let own = folder.as_ref().filter(|folder| folder.topic_id().is_none_or(|id| id == partition.topic));
            let end = if own.is_some_and(|folder| log.update(&folder.disk, &folder.path).is_ok()) {
                log.end()
            } else {
                let former = std::mem::take(log);
                // The node has removed its folder in the moment of a write, so the last end of that log is unknown.
                if was_written && !former.segments.is_empty() { Offset(i64::MAX) } else { former.end() }
            };
            self.shared.judge(|judge| judge.deleted_log_reached(key.0, *partition, end));
        }
        Some(())
    }

    /// A follower can restart its log at a later offset before its files show that.
    pub(crate) fn deleted_log_starts(&self, node: NodeId, partition: TopicIdPartition, start: Offset) -> Option<()> {
        self.deleted.get(&self.key(node, partition))?.iter().find(|deleted| deleted.partition == partition)?;
        self.shared.judge(|judge| judge.deleted_log_reached(node, partition, start))
    }
}
