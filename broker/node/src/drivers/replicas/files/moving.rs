//! The jobs that move a log to another directory of its broker (KIP-113).
//!
//! The files are copied to a directory whose name ends in `-future`, while the replica goes on. Its writes wait only for the last
//! bytes and the renames. The new log gets its name before the old one loses it, so a crash leaves one log, or two equal ones.
//! A directory has the log's recovery point only while it has the log. Otherwise it would miss the log if the other disk is replaced.

use super::{Done, Files, Hosted, Tools, metadata};
use crate::drivers::checkpoints::{Change, OffsetFile};
use crate::race::{First, race};
use crate::storage::{CopiedFiles, LogCopy, StorageError};
use broker_types::{TopicIdPartition, TopicPartition};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};

/// A round that copies at most this many bytes is the last one before the writes wait.
const NEARLY_DONE: u64 = 1 << 20;

/// A copy that is being made. It ends once this is dropped.
pub(in crate::drivers::replicas) struct Copying {
    pub(in crate::drivers::replicas) number: u64,
    pub(in crate::drivers::replicas) to: usize,
    /// The bytes of records so far.
    pub(in crate::drivers::replicas) bytes: Arc<AtomicU64>,
    /// Asks the task to remove the copy.
    pub(in crate::drivers::replicas) cancel: oneshot::Sender<()>,
}

/// How far a move has come.
pub(in crate::drivers::replicas) enum Moved {
    /// The copy lacks only the latest records.
    Nearly(Box<LogCopy>),
    /// The log is in the new directory, at this path.
    Wholly(PathBuf, CopiedFiles),
    /// A directory has failed, and the old log is the only one.
    Not,
    /// The new directory has failed, and may have the log. The old one must not change any more.
    Perhaps,
}

impl Files {
    /// Begins a copy, once the earlier jobs of the partition have ended.
    pub(in crate::drivers::replicas) fn copy(
        &mut self,
        partition: TopicIdPartition,
        hosted: &Hosted,
        to: usize,
        number: u64,
    ) -> Copying {
        let (tools, turn, bytes) = (self.tools(to), self.copying.clone(), Arc::new(AtomicU64::new(0)));
        let from = hosted.log.dir().to_owned();
        let path = tools.dir.future_path(&hosted.name, tools.unique(partition.topic) ^ u128::from(number));
        let (cancel, cancelled) = oneshot::channel();
        let copying = Copying { number, to, bytes: bytes.clone(), cancel };
        self.jobs.start(&hosted.name, to, async move {
            let mut copy = LogCopy::begin(tools.node.env.clone(), from, path).await?;
            tools.node.env.clone().go("move-log", async move {
                match race(cancelled, tools.catch_up(&mut copy, &turn, &bytes)).await {
                    First::Right(Ok(())) => {
                        return tools.report(partition, number, Moved::Nearly(Box::new(copy))).await;
                    }
                    // The broker stops. Its next start finds the copy, and begins again.
                    First::Left(Err(_)) => return,
                    First::Left(Ok(())) => {}
                    // The partition was deleted.
                    First::Right(Err(error)) if error.is_not_found() => {}
                    First::Right(Err(error)) => tools.node.fail_log_dir(&error),
                }
                let _ = tools.dir.finish_delete(copy.path()).await;
            });
            Ok(())
        });
        copying
    }

    /// Removes a copy that is no longer wanted.
    pub(in crate::drivers::replicas) fn discard(&mut self, copy: Box<LogCopy>) {
        if let Some(tools) = self.node.log_dirs.holding(copy.path()).map(|directory| self.tools(directory)) {
            self.node.env.go("move-log", async move {
                let _ = tools.dir.finish_delete(copy.path()).await;
            });
        }
    }

    /// Completes a copy, and replaces the log by it. The replica must be frozen.
    pub(in crate::drivers::replicas) fn switch(
        &mut self,
        partition: TopicIdPartition,
        hosted: &Hosted,
        copying: &Copying,
        mut copy: Box<LogCopy>,
    ) {
        let (old, new, number) = (self.tools(hosted.directory), self.tools(copying.to), copying.number);
        let (name, offsets) = (hosted.name.clone(), checkpoints_of(hosted));
        let recovery_point = (OffsetFile::RecoveryPoints, name.clone(), Some(hosted.log.recovery_point()));
        self.jobs.start(&hosted.name, hosted.directory, async move {
            let completing = async {
                let files = copy.complete().await?;
                new.checkpoints.write(offsets).await.map(|()| files)
            };
            let files = match completing.await {
                Ok(files) => files,
                Err(error) => {
                    new.node.fail_log_dir(&error);
                    new.report(partition, number, Moved::Not).await;
                    return new.dir.finish_delete(copy.path()).await;
                }
            };
            let promoting = async {
                new.dir.promote(copy.path(), &name).await?;
                new.checkpoints.write(vec![recovery_point]).await
            };
            if let Err(error) = promoting.await {
                new.node.fail_log_dir(&error);
                new.report(partition, number, Moved::Perhaps).await;
                return Ok(());
            }
            old.checkpoints.unlist(&name).await?;
            let renamed = old.dir.begin_delete(&name, old.unique(partition.topic)).await?;
            new.report(partition, number, Moved::Wholly(new.dir.partition_path(&name), files)).await;
            old.checkpoints.forget(&name).await?;
            old.dir.finish_delete(&renamed).await
        });
    }
}

fn checkpoints_of(hosted: &Hosted) -> Vec<Change> {
    let change = |name: &TopicPartition, (file, offset)| (file, name.clone(), Some(offset));
    let offsets = [
        (OffsetFile::HighWatermarks, hosted.replica.log().offsets().high_watermark),
        (OffsetFile::LogStarts, hosted.log.log_start()),
        (OffsetFile::Cleaned, hosted.cleaned),
    ];
    offsets.into_iter().map(|one| change(&hosted.name, one)).collect()
}

impl Tools {
    /// Copies in rounds until one finds little that is new.
    async fn catch_up(&self, copy: &mut LogCopy, turn: &Semaphore, total: &AtomicU64) -> Result<(), StorageError> {
        let _turn = turn.acquire().await;
        loop {
            let mut round = 0;
            for name in copy.segment_files().await? {
                loop {
                    let (began, rate) =
                        (self.node.env.mono(), metadata::move_rate(&self.node.image(), &self.node.config));
                    // At most a second's worth, so that a new limit soon applies.
                    let count = copy.advance(&name, rate.unwrap_or(u64::MAX)).await?;
                    if count == 0 {
                        break;
                    }
                    round += count;
                    total.fetch_add(if name.ends_with(".log") { count } else { 0 }, Ordering::Relaxed);
                    if let Some(rate) = rate {
                        self.node.env.timer(began + Duration::from_nanos(count * 1_000_000_000 / rate)).await;
                    }
                    // The active segment may grow as fast as it is copied.
                    if count < rate.unwrap_or(u64::MAX).min(NEARLY_DONE) {
                        break;
                    }
                }
            }
            copy.sync().await?;
            if round <= NEARLY_DONE {
                return Ok(());
            }
        }
    }

    async fn report(&self, partition: TopicIdPartition, number: u64, moved: Moved) {
        let _ = self.done.send(Done::Moving(partition, number, moved)).await;
    }
}
