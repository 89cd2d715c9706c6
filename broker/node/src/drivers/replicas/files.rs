//! The files of this broker's partitions.
//!
//! The replicas' task must never wait for a sync, or for a log that is read from disk: it serves all partitions. Such work runs in
//! jobs. A job that changes a log takes the replica along and returns it with [`Done::Ready`]. All others work on copies, and the
//! replica goes on.

mod moving;
mod opening;
mod tiers;

pub(super) use moving::{Copying, Moved};

use super::hosted::{self, Hosted};
use super::jobs::Jobs;
use super::metadata;
use crate::drivers::checkpoints::{Change, Checkpoints, OffsetFile};
use crate::log_dirs::Opened;
use crate::node::Node;
use crate::race::{First, race};
use crate::storage::{
    CleanShutdown, CleanedSegment, Flushed, LogDir, OpenLog, RemovedSegments, StorageError, Swap, prefix_file,
    remove_producer_snapshots_below, remove_retired, write_whole,
};
use broker_core::log::remote::Prefix;
use broker_core::metadata::MetadataImage;
use broker_core::partition::{FetchPosition, Input, Output};
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::observation::Decided;
use broker_types::observation::ReplicaRemoved;
use broker_types::{ErrorCode, LeaderEpoch, Offset, TopicId, TopicIdPartition, TopicPartition};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc, oneshot};

/// The largest number of logs that are opened at the same time. Opening one rarely waits for the disk, so it keeps a thread busy.
/// The other threads serve requests: with two cores and 32 logs at a time, creating 2,000 partitions delayed them by 0.4 s.
const MAX_OPENING: usize = 1;
/// The largest number of directories that are synced for the first time, closed or deleted at the same time.
const MAX_SYNCING: usize = 8;

pub(super) struct Files {
    node: Arc<Node>,
    /// For each log directory that could be read at the start.
    tools: LeanMap<usize, Tools>,
    jobs: Jobs,
    /// The partitions in the directories that were neither opened nor removed yet.
    found: LeanMap<(TopicPartition, usize), Found>,
    done: mpsc::Sender<Done>,
    /// One log at a time is copied to another directory.
    copying: Arc<Semaphore>,
}

/// Identifies a cleaning.
#[derive(Clone)]
pub(super) struct Ticket {
    pub(super) partition: TopicIdPartition,
    pub(super) name: TopicPartition,
    pub(super) number: u64,
    pub(super) decided: Decided,
}

pub(super) enum Progress {
    /// `swapped` gets a message once the segment has durably replaced the old ones. It is dropped if the log has changed meanwhile.
    Written { segment: Box<CleanedSegment>, swapped: oneshot::Sender<()> },
    /// With the offset up to which the log is clean; `None` if the cleaning was abandoned.
    Ended(Result<Option<Offset>, StorageError>),
}

/// The end of a job.
pub(super) enum Done {
    /// A log was opened or changed.
    Ready(Box<Ready>),
    Saved {
        partition: TopicIdPartition,
        flushed: Option<Flushed>,
    },
    /// A log cannot be opened, because its files are damaged.
    Damaged {
        partition: TopicIdPartition,
        job: u64,
    },
    Cleaning(Ticket, Progress),
    /// The copy with this number has come so far.
    Moving(TopicIdPartition, u64, Moved),
    /// See [`Input::Prefix`].
    Prefix(TopicIdPartition, FetchPosition, Option<Box<Prefix>>),
    RemoteRead(Box<(ReadKey, Result<crate::remote::Records, ErrorCode>)>),
}

/// Identifies a read of the object store.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadKey {
    pub(super) partition: TopicIdPartition,
    /// Of the log. With another one, it can have other records.
    pub(super) last_epoch: Option<LeaderEpoch>,
    pub(super) from: Offset,
    pub(super) max_bytes: usize,
    pub(super) read_committed: bool,
}

/// A replica that can go on.
pub(super) struct Ready {
    pub(super) partition: TopicIdPartition,
    /// The number that the job was started with.
    pub(super) job: u64,
    pub(super) hosted: Hosted,
    /// The outputs to execute next.
    pub(super) outputs: Vec<Output>,
    /// The replica's next input.
    pub(super) input: Option<Input>,
}

/// A partition that a log directory has, or should have.
#[derive(Default)]
struct Found {
    has_folder: bool,
    /// It has a recovery point, which it gets once its folder is durable.
    is_listed: bool,
    /// Set if the log is only assumed to exist, in a dropped directory: the checksum of the directories at that time.
    missed: Option<Offset>,
    topic_id: Option<TopicId>,
    opening: OpenLog,
    high_watermark: Offset,
    cleaned: Offset,
}

#[derive(Clone)]
struct Tools {
    node: Arc<Node>,
    index: usize,
    dir: LogDir,
    /// The last shutdown was clean.
    was_clean: bool,
    checkpoints: Checkpoints,
    opening: Arc<Semaphore>,
    syncing: Arc<Semaphore>,
    done: mpsc::Sender<Done>,
}

impl Files {
    /// `done` receives the results of the jobs.
    pub(super) fn new(node: Arc<Node>, opened: Opened, done: mpsc::Sender<Done>) -> Self {
        let (mut tools, mut found) = (LeanMap::new(), LeanMap::new());
        for (index, (dir, contents)) in opened {
            let checkpoints = Checkpoints::start(&node, dir.clone(), &contents);
            let was_clean = contents.clean_shutdown.is_some();
            let listed = contents.recovery_points.keys().map(|name| (name, None));
            for (name, folder) in listed.chain(contents.partitions.iter().map(|dir| (&dir.partition, Some(dir)))) {
                found.insert((name.clone(), index), Found::new(&node.log_dirs, &contents, name, folder));
            }
            let (opening, syncing) = (Arc::new(Semaphore::new(MAX_OPENING)), Arc::new(Semaphore::new(MAX_SYNCING)));
            let (node, done) = (node.clone(), done.clone());
            tools.insert(index, Tools { node, index, dir, was_clean, checkpoints, opening, syncing, done });
        }
        Files { jobs: Jobs::new(node.clone()), node, tools, found, done, copying: Arc::new(Semaphore::new(1)) }
    }

    fn tools(&self, directory: usize) -> Tools {
        self.tools[&directory].clone()
    }

    /// Opens the log of a partition, or creates it.
    pub(super) fn open(&mut self, partition: TopicIdPartition, job: u64, name: &TopicPartition, directory: usize) {
        let found = self.found.remove(&(name.clone(), directory));
        // A crash at the end of a move leaves two equal logs. Only one may remain before they begin to differ.
        for other in self.named(name).map(|(index, _)| index).collect::<Vec<_>>() {
            self.set_aside(name.clone(), other);
        }
        self.jobs.start(name, directory, self.tools(directory).open(partition, job, name.clone(), found));
    }

    fn set_aside(&mut self, name: TopicPartition, directory: usize) {
        let topic = self.found.remove(&(name.clone(), directory)).and_then(|found| found.topic_id);
        let tools = self.tools(directory);
        self.jobs.start(&name.clone(), directory, async move { tools.set_aside(&name, topic).await });
    }

    /// Executes an output that changes or reads the whole log, and returns the replica with the outputs after that.
    pub(super) fn change(
        &mut self,
        partition: TopicIdPartition,
        job: u64,
        hosted: Hosted,
        change: Output,
        outputs: Vec<Output>,
    ) {
        let (name, directory) = (hosted.name.clone(), hosted.directory);
        self.jobs.start(&name, directory, self.tools(directory).change(partition, job, hosted, change, outputs));
    }

    /// Saves what the replica has changed, unless a save is running.
    pub(super) fn save(&mut self, partition: TopicIdPartition, hosted: &mut Hosted) {
        let Some(save) = hosted.save() else { return };
        let Tools { node, syncing, done, .. } = self.tools(hosted.directory);
        self.jobs.start(&hosted.name, hosted.directory, async move {
            // Producers may wait for a flush. Nobody waits for the epochs of many partitions after an election.
            let _place = if save.is_flush() { None } else { syncing.acquire().await.ok() };
            let flushed = save.run(&node.env).await?;
            let _ = done.send(Done::Saved { partition, flushed }).await;
            Ok(())
        });
    }

    /// Writes the new start of a log, then deletes the segments below it.
    pub(super) fn move_log_start(&mut self, hosted: &Hosted, removed: RemovedSegments, prefix: Option<Prefix>) {
        let (tools, name, to) = (self.tools(hosted.directory), hosted.name.clone(), hosted.log.log_start());
        let (dir, first) = (hosted.log.dir().to_owned(), hosted.log.first_base());
        let listing = removed.start().map(|_| hosted.log.listing());
        self.jobs.start(&hosted.name, hosted.directory, async move {
            hosted::keep_producers(&tools.node.env, &dir, &removed, first).await?;
            if let Some(prefix) = prefix {
                prefix_file::save(tools.node.env.disk(), &dir, &prefix).await?;
            }
            tools.checkpoints.write(vec![(OffsetFile::LogStarts, name.clone(), Some(to))]).await?;
            tools.remove_later(&name, removed.retire().await?);
            if let Some(listing) = listing {
                listing.write(tools.node.env.disk(), &|_| false).await?;
            }
            Ok(())
        });
    }

    /// Renames the files of a cleaned segment, which ends at `until`, and those that it replaces.
    pub(super) fn swap(&mut self, hosted: &Hosted, swap: Swap, until: Offset, swapped: oneshot::Sender<()>) {
        let (tools, name, dir) = (self.tools(hosted.directory), hosted.name.clone(), hosted.log.dir().to_owned());
        let (listing, from) = (hosted.log.listing(), swap.base);
        self.jobs.start(&hosted.name, hosted.directory, async move {
            let disk = tools.node.env.disk();
            // A transaction that is open in one of them may lose its marker.
            remove_producer_snapshots_below(disk, &dir, until).await?;
            tools.remove_later(&name, swap.run(disk).await?);
            listing.write(disk, &|base| base == from).await?;
            let _ = swapped.send(());
            Ok(())
        });
    }

    /// Writes up to where a log is clean. This is a job, so that the checkpoint of a later truncation replaces it.
    pub(super) fn cleaned(&mut self, hosted: &Hosted) {
        let (tools, change) =
            (self.tools(hosted.directory), (OffsetFile::Cleaned, hosted.name.clone(), Some(hosted.cleaned)));
        self.jobs.start(&hosted.name, hosted.directory, async move { tools.checkpoints.write(vec![change]).await });
    }

    /// Where a cleaning reports.
    pub(super) fn done(&self) -> mpsc::Sender<Done> {
        self.done.clone()
    }

    /// Deletes the log of a partition that has no replica here any more. `hosted` is `None` while a job has it.
    pub(super) fn delete(
        &mut self,
        partition: TopicIdPartition,
        name: &TopicPartition,
        directory: usize,
        hosted: Option<Hosted>,
    ) {
        let (tools, name) = (self.tools(directory), name.clone());
        self.jobs.start(&name.clone(), directory, async move {
            let _place = tools.syncing.acquire().await;
            drop(hosted);
            tools.checkpoints.unlist(&name).await?;
            let renamed = match tools.dir.begin_delete(&name, tools.unique(partition.topic)).await {
                // At the end of a move, the log is in one of two directories.
                Err(error) if error.is_not_found() => return tools.checkpoints.forget(&name).await,
                renamed => renamed?,
            };
            tools.checkpoints.forget(&name).await?;
            tools.dir.finish_delete(&renamed).await
        });
    }

    /// The same for a log that was not opened.
    pub(super) fn delete_found(&mut self, partition: TopicIdPartition, name: &TopicPartition) {
        while let Some(directory) = self.holding(partition, name).pop() {
            self.found.remove(&(name.clone(), directory));
            self.delete(partition, name, directory, None);
        }
    }

    /// Deletes the directories of partitions that have moved away, and renames those of unknown ones.
    pub(super) fn set_strays_aside(&mut self, image: &MetadataImage, is_here: impl Fn(TopicIdPartition) -> bool) {
        let id = |name: &TopicPartition, found: &Found| {
            found.topic_id.map(|topic| TopicIdPartition { topic, partition: name.partition })
        };
        let all = self.found.iter().map(|((name, directory), found)| (name.clone(), *directory, id(name, found)));
        for (name, directory, id) in all.filter(|(.., id)| !id.is_some_and(&is_here)).collect::<Vec<_>>() {
            // The partition moved away while this broker was down, so its records are elsewhere.
            if let Some(partition) = id.filter(|partition| image.partition(*partition).is_some()) {
                self.node.observe(ReplicaRemoved { partition }.into());
                self.found.remove(&(name.clone(), directory));
                self.delete(partition, &name, directory, None);
            } else {
                self.set_aside(name, directory);
            }
        }
    }

    /// Writes the current offsets of open logs soon.
    /// Returns `false` if the offsets were dropped.
    pub(super) fn checkpoint<'a>(
        &mut self,
        file: OffsetFile,
        offsets: impl Iterator<Item = (&'a Hosted, Offset)>,
    ) -> bool {
        self.jobs.remove_ended();
        let mut changes: LeanMap<usize, Vec<_>> =
            self.node.log_dirs.online().map(|index| (index, Vec::new())).collect();
        for (hosted, offset) in offsets.filter(|(hosted, _)| hosted.frozen.is_none()) {
            changes.entry(hosted.directory).and_modify(|list| list.push((file, hosted.name.clone(), Some(offset))));
        }
        changes
            .into_iter()
            .fold(true, |all, (index, changes)| self.tools[&index].checkpoints.write_soon(changes) && all)
    }

    /// Closes one log early. A later clean shutdown vouches for its files too.
    pub(super) fn close_one(&mut self, mut hosted: Hosted) {
        hosted.cleaning = hosted::CleaningState::READY;
        let env = self.node.env.clone();
        self.jobs.start(&hosted.name.clone(), hosted.directory, async move { hosted.close(&env).await.map(drop) });
    }

    /// Waits for all jobs, closes the logs, and marks the shutdown as clean.
    pub(super) async fn close(mut self, logs: Vec<Hosted>, has_damaged: bool) {
        let node = self.node.clone();
        let (closed, mut offsets) = mpsc::channel(logs.len().max(1));
        for hosted in logs {
            let (Tools { syncing, index, .. }, env, closed) =
                (self.tools(hosted.directory), node.env.clone(), closed.clone());
            self.jobs.start(&hosted.name.clone(), index, async move {
                let _place = syncing.acquire().await;
                let (name, offsets) = (hosted.name.clone(), *hosted.replica.log().offsets());
                let local_start = hosted.log.log_start();
                let recovery_point = hosted.close(&env).await?;
                let changes = [
                    (OffsetFile::RecoveryPoints, name.clone(), Some(recovery_point)),
                    (OffsetFile::HighWatermarks, name.clone(), Some(offsets.high_watermark)),
                    (OffsetFile::LogStarts, name, Some(local_start)),
                ];
                let _ = closed.send((index, changes)).await;
                Ok(())
            });
        }
        drop(closed);
        self.jobs.finish().await;
        let mut changes: LeanMap<usize, Vec<_>> = LeanMap::new();
        while let Some((index, offsets)) = offsets.recv().await {
            changes.entry(index).or_default().extend(offsets);
        }
        for (index, tools) in self.tools.iter().filter(|(index, _)| node.log_dirs.is_online(**index)) {
            let is_recovered = !has_damaged && self.found.keys().all(|(_, other)| other != index);
            if let Err(error) = tools.close(changes.remove(index).unwrap_or_default(), is_recovered).await {
                tracing::error!(%error, "the shutdown is not clean");
                node.fail_one_log_dir(&error);
            }
        }
    }
}

impl Tools {
    async fn close(&self, changes: Vec<Change>, is_recovered: bool) -> Result<(), StorageError> {
        self.checkpoints.write(changes).await?;
        // After a power loss, logs need recovery when they are opened. A broker that stops before it registered has opened
        // none, and the next start must still recover them (KAFKA-10471).
        if !self.was_clean && !is_recovered {
            tracing::info!("some logs were not recovered yet; the shutdown is not marked as clean");
            return Ok(());
        }
        // Without the epoch, the broker is not an eligible leader, because an operator may replace the failed directory.
        let epoch = self.node.broker_epoch.borrow().filter(|_| self.node.log_dirs.offline().next().is_none());
        self.dir.write_clean_shutdown(CleanShutdown::new(epoch)).await
    }

    async fn change(
        self,
        partition: TopicIdPartition,
        job: u64,
        mut hosted: Hosted,
        change: Output,
        outputs: Vec<Output>,
    ) -> Result<(), StorageError> {
        let env = &self.node.env;
        let mut input = None;
        match change {
            Output::Truncate { to } => {
                // First, because a log that ends below its checkpoint counts as damaged.
                let least = hosted.log.base_below(to).min(hosted.log.recovery_point());
                if least < hosted.log.recovery_point() {
                    self.checkpoints
                        .write(vec![(OffsetFile::RecoveryPoints, hosted.name.clone(), Some(least))])
                        .await?;
                }
                hosted.truncate_to(env, to).await?;
                input = (hosted.log.log_end() < to).then(|| Input::TruncatedFurther { to: hosted.log.log_end() });
            }
            Output::TruncateFullyAndStartAt { offset } => match hosted.take_new_prefix(offset) {
                None => self.restart(&mut hosted, offset).await?,
                Some(prefix) => {
                    let prefix = Prefix { producers: hosted.replica.log().producers().clone(), ..prefix };
                    write_whole(env.disk(), &hosted.log.dir().join(prefix_file::PENDING), prefix_file::encode(&prefix))
                        .await?;
                    Box::pin(self.rebuild(partition, &mut hosted, &prefix)).await?;
                    hosted.show_state(&self.node, partition);
                }
            },
            Output::ReloadProducers { up_to } => {
                let mut producers = hosted::producers(env, &hosted, up_to).await?;
                hosted::restore_idle_times(
                    env.disk(),
                    hosted.log.dir(),
                    &mut producers,
                    self.node.uptime.ms(env.mono()),
                )
                .await?;
                input = Some(Input::ProducersReloaded { up_to, producers: Box::new(producers) });
            }
            other => unreachable!("{other:?} does not change the whole log"),
        }
        self.limit_cleaned(&mut hosted).await?;
        self.ready(Ready { partition, job, hosted, outputs, input }).await;
        Ok(())
    }

    /// Removes all local records. The log continues at `offset`.
    async fn restart(&self, hosted: &mut Hosted, offset: Offset) -> Result<(), StorageError> {
        self.checkpoints.write(vec![(OffsetFile::RecoveryPoints, hosted.name.clone(), Some(Offset::ZERO))]).await?;
        // First, so that recovery completes what a failure interrupts. Otherwise a part of the former log would remain.
        if offset >= hosted.log.log_end() {
            self.checkpoints.write(vec![(OffsetFile::LogStarts, hosted.name.clone(), Some(offset))]).await?;
        }
        hosted.truncate_fully(&self.node.env, offset).await?;
        let offsets = [
            (OffsetFile::LogStarts, hosted.name.clone(), Some(offset)),
            (OffsetFile::RecoveryPoints, hosted.name.clone(), Some(hosted.log.recovery_point())),
        ];
        self.checkpoints.write(offsets.into()).await
    }

    /// Lowers the cleaner's checkpoint to the end of a log. Otherwise the next records would count as clean (KAFKA-3330).
    async fn limit_cleaned(&self, hosted: &mut Hosted) -> Result<(), StorageError> {
        if hosted.cleaned > hosted.log.log_end() {
            hosted.cleaned = hosted.log.log_end();
            self.checkpoints.write(vec![(OffsetFile::Cleaned, hosted.name.clone(), Some(hosted.cleaned))]).await?;
        }
        Ok(())
    }

    /// Removes retired files after `file.delete.delay.ms`. If the node stops before, its next start does that.
    fn remove_later(&self, name: &TopicPartition, files: Vec<PathBuf>) {
        if files.is_empty() {
            return;
        }
        let (node, mut stopping) = (self.node.clone(), self.node.stopping.clone());
        let delay = metadata::delete_delay(&node.image(), &node.config, &name.topic);
        self.node.env.go("delete-segments", async move {
            let is_due = matches!(race(stopping.wait_for(|stop| *stop), node.env.sleep(delay)).await, First::Right(()));
            if is_due && let Err(error) = remove_retired(node.env.disk(), &files).await {
                node.fail_log_dir(&error);
            }
        });
    }

    async fn set_aside(&self, name: &TopicPartition, topic_id: Option<TopicId>) -> Result<(), StorageError> {
        if topic_id.is_none() && planted(Bug::L14) {
            return Err(StorageError::corrupt(&self.dir.partition_path(name), "no topic id"));
        }
        self.checkpoints.unlist(name).await?;
        match self.dir.set_aside_stray(name, self.unique(topic_id.unwrap_or_default())).await {
            Ok(path) => {
                tracing::warn!(path = %path.display(), "renamed a folder that this broker does not use; remove it if you do not need it");
            }
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
        self.checkpoints.forget(name).await
    }

    /// A part of the name of a renamed directory. One process renames each partition of a topic once, or deletes it in between.
    fn unique(&self, topic: TopicId) -> u128 {
        self.node.incarnation.0 ^ topic.0
    }

    async fn ready(&self, ready: Ready) {
        let _ = self.done.send(Done::Ready(Box::new(ready))).await;
    }
}
