//! The jobs of tiered storage.

use super::{Files, Hosted, Tools, hosted};
use crate::remote::Source;
use crate::storage::{StorageError, prefix_file};
use broker_core::log::SegmentFacts;
use broker_core::log::remote::Prefix;
use broker_types::observation::LogRebuilt;
use broker_types::{LeaderEpoch, TopicIdPartition};
use tokio::sync::oneshot;

impl Files {
    /// Finds the producers at the base of a segment. This is a job, so that no truncation or deletion changes the snapshots meanwhile.
    pub(in crate::drivers::replicas) fn prepare_copy(
        &mut self,
        hosted: &Hosted,
        leader_epoch: LeaderEpoch,
        facts: SegmentFacts,
        reply: oneshot::Sender<Result<Source, StorageError>>,
    ) {
        let (env, log, topic) = (self.node.env.clone(), hosted.log.view(), hosted.name.topic.clone());
        let (epochs, end) = (hosted.replica.log().epochs().clone(), facts.base);
        self.jobs.start(&hosted.name, hosted.directory, async move {
            let source = hosted::replay_producers(&env, &log, end, end, None).await.map(|(producers, _)| {
                let ((batches, has_aborts), index_interval_bytes) = (log.segment(end), log.index_interval_bytes);
                let head = Prefix { epochs, end, producers };
                Source { topic, leader_epoch, facts, batches, has_aborts, index_interval_bytes, head }
            });
            let _ = reply.send(source);
            Ok(())
        });
    }
}

impl Tools {
    /// Replaces the files of a log by those of its pending prefix. It can be repeated after a crash at any point.
    pub(super) async fn rebuild(
        &self,
        partition: TopicIdPartition,
        hosted: &mut Hosted,
        prefix: &Prefix,
    ) -> Result<(), StorageError> {
        self.restart(hosted, prefix.end).await?;
        hosted.install(&self.node.env, prefix).await?;
        let epochs = prefix.epochs.entries().iter().map(|entry| (entry.epoch, entry.start)).collect();
        self.node.observe(LogRebuilt { partition, epochs, end: prefix.end }.into());
        prefix_file::commit(self.node.env.disk(), hosted.log.dir()).await
    }
}
