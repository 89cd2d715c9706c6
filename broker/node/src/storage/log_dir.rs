//! A log directory: the partitions on one disk, and the files about them.
//!
//! The caller must keep other processes out of the directory. This module takes no lock.
//!
//! As in Kafka, a partition is deleted in two steps. First its directory is renamed durably, so that a new partition of the same
//! name can be created. Then its files are removed. The next start completes a deletion that a crash interrupted.

use super::checkpoints::{
    CleanShutdown, MetaProperties, PartitionMetadata, read_clean_shutdown, read_meta_properties,
    read_offset_checkpoint, read_partition_metadata, remove_clean_shutdown, write_clean_shutdown,
    write_meta_properties, write_offset_checkpoint, write_partition_metadata,
};
use super::error::{Doing, StorageError};
use super::whole_file::{TEMPORARY, create_dir_durably, remove_if_there};
use broker_env::{OpenMode, SharedEnv};
use broker_types::{Offset, TopicId, TopicPartition};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

const META_PROPERTIES: &str = "meta.properties";
const CLEAN_SHUTDOWN: &str = ".kafka_cleanshutdown";
const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
const LOG_STARTS: &str = "log-start-offset-checkpoint";
const CLEANED: &str = "cleaner-offset-checkpoint";
const MISSED: &str = "missed-log-checkpoint";
const PARTITION_METADATA: &str = "partition.metadata";
const DELETED: &str = "-delete";
const FUTURE: &str = "-future";
const STRAY: &str = "-stray";
/// File names have at most 255 bytes, and the part after the topic's name takes up to 64.
const MAX_TOPIC_IN_NAME: usize = 255 - 64;

#[derive(Clone)]
pub struct LogDir {
    env: SharedEnv,
    root: PathBuf,
}

/// A partition found in a log directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PartitionDir {
    pub partition: TopicPartition,
    pub path: PathBuf,
    /// `None` if `partition.metadata` is missing or invalid. If the partition has no recovery point either, the power
    /// failed before it was written (KAFKA-16814).
    pub topic_id: Option<TopicId>,
}

/// The contents of a log directory when a broker starts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogDirContents {
    /// `None` if the directory is not formatted.
    pub meta: Option<MetaProperties>,
    /// `None` after an unclean end.
    pub clean_shutdown: Option<CleanShutdown>,
    /// Sorted by partition.
    pub partitions: Vec<PartitionDir>,
    /// Everything below these offsets was synced. 0 for missing partitions.
    pub recovery_points: BTreeMap<TopicPartition, Offset>,
    /// From the last checkpoint.
    pub high_watermarks: BTreeMap<TopicPartition, Offset>,
    /// Log starts that are greater than the base offset of the first segment.
    pub log_starts: BTreeMap<TopicPartition, Offset>,
    /// Directories whose deletion was interrupted.
    pub deleted: Vec<PathBuf>,
    /// Directories of partitions that were no longer assigned to this broker.
    pub strays: Vec<PathBuf>,
    /// The log cleaner has cleaned everything below these offsets.
    pub cleaned: BTreeMap<TopicPartition, Offset>,
    /// Partitions whose move to this directory was interrupted. Their copies are in `deleted`.
    pub arriving: Vec<TopicPartition>,
    /// Partitions that have a recovery point only because their logs may be in a directory that has left `log.dirs`. In place of
    /// an offset, each has a checksum of the ids of all directories that the broker had.
    pub missed: BTreeMap<TopicPartition, Offset>,
}

impl LogDir {
    /// Opens the directory, or creates it, and returns its contents. Invalid offset checkpoints count as missing. Recovery then reads
    /// more, and followers get their high watermark from the leader.
    ///
    /// # Errors
    /// `Corrupt` for an invalid `meta.properties`.
    pub async fn open(env: SharedEnv, root: &Path) -> Result<(LogDir, LogDirContents), StorageError> {
        let dir = LogDir { env, root: root.to_owned() };
        let disk = dir.env.disk();
        let entries = match disk.list(root).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                create_dir_durably(disk, root).await?;
                Vec::new()
            }
            listed => listed.doing("list", root)?,
        };
        let mut contents = LogDirContents {
            meta: read_meta_properties(disk, &dir.file(META_PROPERTIES)).await?,
            clean_shutdown: read_clean_shutdown(disk, &dir.file(CLEAN_SHUTDOWN)).await?,
            partitions: Vec::new(),
            recovery_points: dir.read_offsets(RECOVERY_POINTS).await?,
            high_watermarks: dir.read_offsets(HIGH_WATERMARKS).await?,
            log_starts: dir.read_offsets(LOG_STARTS).await?,
            deleted: Vec::new(),
            strays: Vec::new(),
            arriving: Vec::new(),
            cleaned: dir.read_offsets(CLEANED).await?,
            missed: BTreeMap::new(),
        };
        for entry in entries {
            let path = root.join(&entry.name);
            if !entry.is_dir {
                let own =
                    [META_PROPERTIES, CLEAN_SHUTDOWN, RECOVERY_POINTS, HIGH_WATERMARKS, LOG_STARTS, CLEANED, MISSED];
                if entry.name.strip_suffix(TEMPORARY).is_some_and(|name| own.contains(&name)) {
                    remove_if_there(disk, &path).await?;
                } else if entry.name == MISSED {
                    contents.missed = dir.read_offsets(MISSED).await?;
                }
            } else if unmarked(&entry.name, DELETED).is_some() {
                contents.deleted.push(path);
            } else if let Some(name) = unmarked(&entry.name, FUTURE) {
                contents.arriving.push(name);
                contents.deleted.push(path);
            } else if entry.name.ends_with(STRAY) {
                contents.strays.push(path);
            } else if let Some(partition) = parse_partition_dir(&entry.name) {
                let metadata = read_partition_metadata(disk, &path.join(PARTITION_METADATA)).await;
                let topic_id = match metadata {
                    Ok(metadata) => metadata.map(|metadata| metadata.topic_id),
                    Err(StorageError::Corrupt { .. }) => None,
                    Err(error) => return Err(error),
                };
                contents.partitions.push(PartitionDir { partition, path, topic_id });
            }
        }
        contents.partitions.sort_by(|a, b| a.partition.cmp(&b.partition));
        Ok((dir, contents))
    }

    async fn read_offsets(&self, name: &str) -> Result<BTreeMap<TopicPartition, Offset>, StorageError> {
        match read_offset_checkpoint(self.env.disk(), &self.file(name)).await {
            Err(StorageError::Corrupt { path, what }) => {
                tracing::warn!(path = %path.display(), what, "ignoring an invalid offset checkpoint");
                Ok(BTreeMap::new())
            }
            offsets => offsets,
        }
    }

    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The path of a partition's directory, which may not exist.
    #[must_use]
    pub(crate) fn partition_path(&self, partition: &TopicPartition) -> PathBuf {
        self.root.join(partition.to_string())
    }

    /// Removes the mark of a clean shutdown, and what an unclean one has left. Call this before the first write to any log.
    pub(crate) async fn prepare(&self, contents: &mut LogDirContents) -> Result<(), StorageError> {
        self.remove_clean_shutdown().await?;
        // A partition with a recovery point and without a folder is lost, not deleted.
        let listed: Vec<_> = contents.recovery_points.keys().cloned().collect();
        self.remove_offsets_except(contents, &listed).await?;
        for path in &contents.deleted {
            self.finish_delete(path).await?;
        }
        Ok(())
    }

    /// The path for the copy of a partition that moves here.
    pub(crate) fn future_path(&self, partition: &TopicPartition, unique: u128) -> PathBuf {
        self.marked_path(partition, unique, FUTURE)
    }

    /// Durably gives a complete copy the name of its partition.
    pub(crate) async fn promote(&self, copy: &Path, partition: &TopicPartition) -> Result<(), StorageError> {
        let disk = self.env.disk();
        disk.rename(copy, &self.partition_path(partition)).await.doing("rename", copy)?;
        disk.sync_dir(&self.root).await.doing("sync", &self.root)
    }

    /// Removes the offsets of partitions that are neither in the directory nor `kept`, because a crash interrupted
    /// their deletion. The next partition of the same name would inherit them.
    pub(super) async fn remove_offsets_except(
        &self,
        contents: &mut LogDirContents,
        kept: &[TopicPartition],
    ) -> Result<(), StorageError> {
        let partitions = &contents.partitions;
        let is_here = |name: &TopicPartition| partitions.binary_search_by(|dir| dir.partition.cmp(name)).is_ok();
        for (file, offsets) in [
            (RECOVERY_POINTS, &mut contents.recovery_points),
            (HIGH_WATERMARKS, &mut contents.high_watermarks),
            (LOG_STARTS, &mut contents.log_starts),
            (CLEANED, &mut contents.cleaned),
            (MISSED, &mut contents.missed),
        ] {
            let count = offsets.len();
            offsets.retain(|name, _| is_here(name) || kept.binary_search(name).is_ok());
            if offsets.len() < count {
                write_offset_checkpoint(self.env.disk(), &self.file(file), offsets).await?;
            }
        }
        Ok(())
    }

    /// Creates a partition's directory and its `partition.metadata`, unless they exist. Returns the path. Does not wait for a sync: the
    /// partition can be used at once, but its records are not durable before [`LogDir::sync_partition`].
    ///
    /// # Errors
    /// `Corrupt` if the directory belongs to another topic of the same name. Delete that one first.
    pub(crate) async fn create_partition(
        &self,
        partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<PathBuf, StorageError> {
        let disk = self.env.disk();
        let path = self.partition_path(partition);
        disk.create_dir_all(&path).await.doing("create", &path)?;
        let metadata = path.join(PARTITION_METADATA);
        match read_partition_metadata(disk, &metadata).await? {
            Some(found) if found.topic_id != topic_id => {
                return Err(StorageError::corrupt(&metadata, format!("topic id {}, not {topic_id}", found.topic_id)));
            }
            Some(_) => {}
            None => write_partition_metadata(disk, &metadata, PartitionMetadata { topic_id }).await?,
        }
        Ok(path)
    }

    /// Writes the same bytes into a `partition.metadata` that may not be durable. If its sync failed in an earlier
    /// process, the page cache has marked the bytes as clean, and another sync would not write them.
    pub(crate) async fn rewrite_partition_metadata(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        let disk = self.env.disk();
        let path = self.partition_path(partition).join(PARTITION_METADATA);
        let Some(bytes) = super::read_whole(disk, &path).await? else { return Ok(()) };
        let file = disk.open(&path, OpenMode::Write).await.doing("open", &path)?;
        file.write_at(0, bytes).await.doing("write", &path)
    }

    /// Makes a new partition durable.
    pub(crate) async fn sync_partition(&self, partition: &TopicPartition) -> Result<(), StorageError> {
        let disk = self.env.disk();
        let path = self.partition_path(partition);
        let metadata = path.join(PARTITION_METADATA);
        let file = disk.open(&metadata, OpenMode::Write).await.doing("open", &metadata)?;
        file.sync_data().await.doing("sync", &metadata)?;
        disk.sync_dir(&path).await.doing("sync", &path)?;
        disk.sync_dir(&self.root).await.doing("sync", &self.root)
    }

    /// Renames a partition's directory, which starts its deletion, and returns the new path. `unique` distinguishes several deletions
    /// of the same name. [`LogDir::finish_delete`] removes the files.
    pub(crate) async fn begin_delete(&self, partition: &TopicPartition, unique: u128) -> Result<PathBuf, StorageError> {
        self.set_aside(partition, unique, DELETED).await
    }

    /// Renames the directory of a partition that is not assigned to this broker. It is kept for the operator.
    pub(crate) async fn set_aside_stray(
        &self,
        partition: &TopicPartition,
        unique: u128,
    ) -> Result<PathBuf, StorageError> {
        self.set_aside(partition, unique, STRAY).await
    }

    /// Removes the files of a partition whose deletion has started.
    pub(crate) async fn finish_delete(&self, path: &Path) -> Result<(), StorageError> {
        match self.env.disk().remove_dir_all(path).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.doing("remove", path),
        }
    }

    async fn set_aside(&self, partition: &TopicPartition, unique: u128, suffix: &str) -> Result<PathBuf, StorageError> {
        let disk = self.env.disk();
        let from = self.partition_path(partition);
        let to = self.marked_path(partition, unique, suffix);
        disk.rename(&from, &to).await.doing("rename", &from)?;
        disk.sync_dir(&self.root).await.doing("sync", &self.root)?;
        Ok(to)
    }

    fn marked_path(&self, partition: &TopicPartition, unique: u128, suffix: &str) -> PathBuf {
        // Topic names are ASCII, so this cuts between characters. Any other name is not cut.
        let topic = partition.topic.to_string();
        let short = topic.get(..MAX_TOPIC_IN_NAME).unwrap_or(&topic);
        self.root.join(format!("{short}-{}.{unique:032x}{suffix}", partition.partition))
    }

    /// Formats the directory: writes `meta.properties`.
    pub(crate) async fn write_meta(&self, meta: &MetaProperties) -> Result<(), StorageError> {
        write_meta_properties(self.env.disk(), &self.file(META_PROPERTIES), meta).await
    }

    /// Marks the shutdown as clean. Call this after all logs are closed and all checkpoints are written.
    pub(crate) async fn write_clean_shutdown(&self, mark: CleanShutdown) -> Result<(), StorageError> {
        write_clean_shutdown(self.env.disk(), &self.file(CLEAN_SHUTDOWN), mark).await
    }

    /// Call this before the first write to any log.
    pub(crate) async fn remove_clean_shutdown(&self) -> Result<(), StorageError> {
        remove_clean_shutdown(self.env.disk(), &self.file(CLEAN_SHUTDOWN)).await
    }

    pub(crate) async fn write_recovery_points(
        &self,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), StorageError> {
        write_offset_checkpoint(self.env.disk(), &self.file(RECOVERY_POINTS), offsets).await
    }

    pub(crate) async fn write_high_watermarks(
        &self,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), StorageError> {
        write_offset_checkpoint(self.env.disk(), &self.file(HIGH_WATERMARKS), offsets).await
    }

    pub(crate) async fn write_log_starts(
        &self,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), StorageError> {
        write_offset_checkpoint(self.env.disk(), &self.file(LOG_STARTS), offsets).await
    }

    pub(crate) async fn write_cleaned(&self, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<(), StorageError> {
        write_offset_checkpoint(self.env.disk(), &self.file(CLEANED), offsets).await
    }

    pub(crate) async fn write_missed(&self, offsets: &BTreeMap<TopicPartition, Offset>) -> Result<(), StorageError> {
        write_offset_checkpoint(self.env.disk(), &self.file(MISSED), offsets).await
    }

    fn file(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }
}

/// Parses `topic-3.ID-delete`. A folder whose name only has that end is not the broker's.
fn unmarked(name: &str, suffix: &str) -> Option<TopicPartition> {
    let (partition, id) = name.strip_suffix(suffix)?.rsplit_once('.')?;
    parse_partition_dir(partition).filter(|_| id.len() == 32 && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

/// Parses `topic-3`. Topic names may contain hyphens.
fn parse_partition_dir(name: &str) -> Option<TopicPartition> {
    let (topic, partition) = name.rsplit_once('-')?;
    let partition: i32 = partition.parse().ok().filter(|partition| *partition >= 0)?;
    // Accept only the canonical form: no sign, no leading zero.
    let parsed = TopicPartition::new(topic, partition);
    (!topic.is_empty() && parsed.to_string() == name).then_some(parsed)
}
