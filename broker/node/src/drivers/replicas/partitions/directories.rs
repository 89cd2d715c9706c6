//! In which log directory each replica is.

use super::Partitions;
use crate::drivers::replicas::files::Copying;
use crate::drivers::replicas::hosted::{CleaningState, Frozen};
use crate::log_dirs::number;
use crate::storage::{CopiedFiles, LogCopy};
use broker_core::partition::Input;
use broker_planted::{Bug, planted};
use broker_types::observation::{ReplicaFrozen, ReplicaOffline, ReplicaPlaced};
use broker_types::{DirectoryId, TopicIdPartition, TopicPartition};
use std::path::PathBuf;

impl Partitions {
    /// `None` if the replica is offline, or not on this broker.
    pub(in crate::drivers::replicas) fn directory(&self, partition: TopicIdPartition) -> Option<usize> {
        let hosted = self.hosted.get(&partition).map(|hosted| hosted.directory);
        let away = || self.away.get(&partition).map(|away| away.directory);
        hosted.or_else(away).or_else(|| self.damaged.get(&partition).map(|(_, directory)| *directory))
    }

    pub(in crate::drivers::replicas) fn is_offline(&self, partition: TopicIdPartition) -> bool {
        self.offline.contains(&partition)
    }

    /// The directory that had the partition's log at the start. Of several, the one in the metadata.
    pub(in crate::drivers::replicas) fn find(
        &self,
        partition: TopicIdPartition,
        name: &TopicPartition,
        registered: Option<DirectoryId>,
    ) -> Option<usize> {
        self.files.holding(partition, name).into_iter().min_by_key(|index| self.node.log_dirs.id(*index) != registered)
    }

    /// The working directory with the fewest logs.
    pub(in crate::drivers::replicas) fn emptiest(&self) -> Option<usize> {
        self.node.log_dirs.online().min_by_key(|index| self.counts.get(index).copied().unwrap_or(0))
    }

    /// Records that a log is in a directory, and no longer in the former one.
    pub(super) fn placed(&mut self, partition: TopicIdPartition, former: Option<usize>, directory: usize) {
        if let Some(count) = former.and_then(|former| self.counts.get_mut(&former)) {
            *count -= 1;
        }
        *self.counts.entry(directory).or_default() += 1;
        if self.node.log_dirs.count() > 1 {
            let (directory, has_moved) = (number(directory), former.is_some());
            self.node.observe(ReplicaPlaced { partition, directory, has_moved }.into());
        }
    }

    /// The replicas in directories that have failed.
    pub(in crate::drivers::replicas) fn stranded(&self) -> Vec<TopicIdPartition> {
        let all = self.hosted.keys().chain(self.away.keys()).chain(self.damaged.keys()).copied();
        let dirs = &self.node.log_dirs;
        let has_failed = |directory| !dirs.is_online(directory) || dirs.offline().next().is_some() && planted(Bug::A08);
        all.filter(|id| self.directory(*id).is_some_and(has_failed)).collect()
    }

    /// Gives up a replica without touching its files.
    pub(in crate::drivers::replicas) fn set_offline(&mut self, partition: TopicIdPartition) {
        self.remove(partition);
        self.away.remove(&partition);
        self.damaged.remove(&partition);
        self.offline.insert(partition);
        self.publish_leadership(partition);
        self.node.observe(ReplicaOffline { partition }.into());
    }

    /// Begins to copy a log to another directory. `None` while a job has it.
    pub(in crate::drivers::replicas) fn begin_copy(
        &mut self,
        partition: TopicIdPartition,
        to: usize,
    ) -> Option<Copying> {
        let number = self.new_id();
        let hosted = self.hosted.get_mut(&partition)?;
        hosted.cleaning = CleaningState::Moving(number);
        Some(self.files.copy(partition, hosted, to, number))
    }

    /// Whether the log has only grown since this copy began.
    pub(in crate::drivers::replicas) fn is_copied_by(&self, partition: TopicIdPartition, copying: &Copying) -> bool {
        self.get(partition)
            .is_some_and(|hosted| matches!(hosted.cleaning, CleaningState::Moving(number) if number == copying.number))
    }

    pub(in crate::drivers::replicas) fn discard(&mut self, copy: Box<LogCopy>) {
        self.files.discard(copy);
    }

    /// Lets the writes of a replica wait, and completes its copy.
    pub(in crate::drivers::replicas) fn freeze(
        &mut self,
        partition: TopicIdPartition,
        copying: &Copying,
        copy: Box<LogCopy>,
    ) {
        let hosted = self.hosted.get_mut(&partition).expect("it is being copied");
        hosted.frozen = Some(Frozen { to: copying.to, inputs: Vec::new() });
        self.files.switch(partition, hosted, copying, copy);
        self.node.observe(ReplicaFrozen { partition }.into());
    }

    /// Continues a frozen log in its copy.
    pub(in crate::drivers::replicas) fn switched(
        &mut self,
        partition: TopicIdPartition,
        to: usize,
        path: PathBuf,
        files: &CopiedFiles,
    ) {
        let hosted = self.hosted.get_mut(&partition).expect("it is being copied");
        assert!(hosted.log.is_copied_to(files), "{}: the log has changed while it was frozen", hosted.name);
        hosted.log.move_to(path, files);
        let former = std::mem::replace(&mut hosted.directory, to);
        self.placed(partition, Some(former), to);
    }

    /// Records that a log may be in a directory that has failed.
    pub(in crate::drivers::replicas) fn strand(&mut self, partition: TopicIdPartition, to: usize) {
        let former = self.hosted.get_mut(&partition).map(|hosted| std::mem::replace(&mut hosted.directory, to));
        self.placed(partition, former, to);
    }

    /// Ends a move, whether the log is in the new directory or not. Returns the inputs that have waited.
    pub(in crate::drivers::replicas) fn thaw(&mut self, partition: TopicIdPartition) -> Vec<Input> {
        let Some(hosted) = self.hosted.get_mut(&partition) else { return Vec::new() };
        hosted.cleaning = CleaningState::READY;
        let Some(Frozen { inputs, .. }) = hosted.frozen.take() else { return Vec::new() };
        hosted.checkpointed = None;
        self.files.save(partition, hosted);
        self.remove_segments(partition, true);
        inputs
    }
}
