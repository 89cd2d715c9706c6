//! Opens the metadata log with its newest snapshot.
//!
//! The log is synced before each snapshot, so the newest one is its recovery point. Its start is that of its first
//! segment if that is 0, and otherwise the end of the oldest snapshot from which it continues.

use crate::config::Settings;
use crate::node::Node;
use crate::storage::{
    Checksums, CounterFile, Log, LogConfig, OpenLog, Recovery, SnapshotContent, SnapshotFiles, StorageError,
    read_slices, voters_in,
};
use broker_core::metadata::MetadataImage;
use broker_core::raft::{EpochStart, LogView, StoredSnapshot, VotersAt};
use broker_env::Disk;
use broker_types::observation::{LogLoaded, SnapshotLoaded};
use broker_types::{LeaderEpoch, Offset, OffsetAndEpoch, TopicIdPartition};
use broker_wire::record_batch::split_fetched_batches;
use std::path::Path;
use std::time::Duration;

const BEGINNING: OffsetAndEpoch = OffsetAndEpoch { offset: Offset::ZERO, epoch: LeaderEpoch(0) };

/// The metadata log as it was found.
pub(crate) struct MetadataLog {
    pub(crate) log: Log,
    pub(crate) view: LogView,
    /// `flushed-end`: the log was durable up to here. A voter with less has forgotten records that it acknowledged.
    pub(super) flushed_end: CounterFile,
    /// The metadata of the newest snapshot, or none.
    pub(crate) image: MetadataImage,
    /// Oldest first.
    pub(super) snapshots: Vec<StoredSnapshot>,
    /// Those of that snapshot, and of the log after it.
    pub(crate) voters: Vec<VotersAt>,
}

pub(crate) async fn open_log(node: &Node, dir: &Path) -> Result<MetadataLog, StorageError> {
    let (disk, files) = (node.env.disk(), SnapshotFiles { dir: dir.to_owned() });
    let (mut snapshots, SnapshotContent { image, voters }, damage) = load_snapshots(disk, &files).await?;
    let newest = image.end();
    let opening = OpenLog { recovery_point: newest.offset, ..OpenLog::default() };
    let config = log_config(&node.config.settings);
    let mut flushed_end = CounterFile::open(disk, dir.join("flushed-end")).await?;
    let recovery = Recovery {
        checksums: Some(Checksums::default()),
        durable_end: Offset(flushed_end.get()),
        ..Recovery::default()
    };
    let (mut log, loaded) = Log::open_with(node.env.clone(), dir, config, opening, recovery).await?;
    if log.log_start() > newest.offset {
        let what = format!("the log starts at offset {}, and no snapshot has the records before", log.log_start());
        return Err(damage.unwrap_or(StorageError::Corrupt { path: dir.to_owned(), what }));
    }
    log.flush_now().await?;
    let (mut epochs, has_hole) = epochs_of(&log).await?;
    let start = match log.log_start() {
        Offset::ZERO => BEGINNING,
        first => snapshots.iter().map(|one| one.id).find(|id| id.offset >= first).unwrap_or(newest),
    };
    let (end, last_epoch) = (log.log_end(), epochs.last().map(|last| last.epoch));
    let partition = TopicIdPartition::METADATA;
    let (log_start, truncated_bytes) = (start.offset.min(end), loaded.truncated_bytes);
    // A snapshot beyond the log's end stands for all of it.
    let (log_start, log_end) = if end < newest.offset { (newest.offset, newest.offset) } else { (log_start, end) };
    let high_watermark = log_start;
    node.observe(LogLoaded { partition, log_start, log_end, high_watermark, truncated_bytes, last_epoch }.into());
    epochs.retain(|entry| entry.epoch >= start.epoch);
    let mut view = LogView::recovered(start, end, end, epochs);
    // The process ended after it had stored the leader's snapshot, and before it had removed its log.
    let has_epoch = log.log_start() == newest.offset || view.epochs().iter().any(|entry| entry.epoch == newest.epoch);
    // Recovery accepts a missing segment only below the snapshot, which then has all that the node needs.
    let replaces_log = end < newest.offset || !has_epoch || !view.has(newest) || has_hole;
    if newest != BEGINNING {
        node.observe(SnapshotLoaded { partition, end: newest.offset, epoch: newest.epoch, replaces_log }.into());
    }
    if replaces_log {
        flushed_end.set(0).await?;
        log.truncate_fully_and_start_at(newest.offset).await?;
        view = LogView::recovered(newest, newest.offset, newest.offset, Vec::new());
    }
    log.advance_log_start(view.start());
    flushed_end.set(log.log_end().0).await?;
    for useless in snapshots.extract_if(.., |one| one.id.offset < view.start()) {
        files.remove(disk, useless.id).await?;
    }
    let mut voters: Vec<VotersAt> = voters.map(|voters| (newest.offset + -1, voters)).into_iter().collect();
    voters.extend(voters_from(&log, newest.offset).await?);
    Ok(MetadataLog { log, view, flushed_end, image, snapshots, voters })
}

/// Reads the control batches from an offset on.
async fn voters_from(log: &Log, from: Offset) -> Result<Vec<VotersAt>, StorageError> {
    let corrupt = |error: &dyn std::fmt::Display| StorageError::corrupt(log.dir(), error.to_string());
    let (mut scan, mut found) = (log.scan(from), Vec::new());
    while let Some(batch) = scan.next().await? {
        if batch.is_control && batch.base_offset >= from {
            let slices = log.read(batch.base_offset, 1, batch.end_offset(), true)?.found().await?;
            let bytes = read_slices(&slices).await.map_err(|error| corrupt(&error))?.concat();
            let batches = split_fetched_batches(bytes.into()).map_err(|error| corrupt(&error))?;
            found.extend(voters_in(&batches).map_err(|error| corrupt(&error))?);
        }
    }
    Ok(found)
}

/// Returns the newest snapshot that is whole and all before it, its metadata, and what is wrong with a newer one. Damaged files stay.
async fn load_snapshots(
    disk: &dyn Disk,
    files: &SnapshotFiles,
) -> Result<(Vec<StoredSnapshot>, SnapshotContent, Option<StorageError>), StorageError> {
    let (mut snapshots, mut damage) = (Vec::new(), None);
    let mut content = SnapshotContent { image: MetadataImage::new(), voters: None };
    for id in files.sweep(disk).await?.into_iter().rev() {
        let found = match snapshots.is_empty() {
            true => files.load(disk, id).await.map(|(snapshot, loaded)| {
                content = loaded;
                snapshot
            }),
            false => files.describe(disk, id).await,
        };
        match found {
            Ok(snapshot) => snapshots.insert(0, snapshot),
            Err(error @ StorageError::Corrupt { .. }) => {
                tracing::warn!(%error, "ignoring a snapshot of the metadata");
                damage = Some(error);
            }
            Err(error) => return Err(error),
        }
    }
    Ok((snapshots, content, damage))
}

/// Returns where each epoch starts, and whether offsets are missing between two batches.
async fn epochs_of(log: &Log) -> Result<(Vec<EpochStart>, bool), StorageError> {
    let (mut epochs, mut end, mut has_hole) = (Vec::<EpochStart>::new(), log.log_start(), false);
    let mut scan = log.scan(log.log_start());
    while let Some(batch) = scan.next().await? {
        has_hole |= batch.base_offset > end;
        end = batch.end_offset();
        if let Some(epoch) = batch.leader_epoch
            && epochs.last().is_none_or(|last| last.epoch < epoch)
        {
            epochs.push(EpochStart { epoch, start: batch.base_offset });
        }
    }
    Ok((epochs, has_hole))
}

fn log_config(settings: &Settings) -> LogConfig {
    let segment_ms = u64::try_from(settings.metadata_log_segment_ms).map_or(Duration::MAX, Duration::from_millis);
    // Positions in a segment have 31 bits.
    let segment_bytes = settings.metadata_log_segment_bytes.min(i32::MAX.into()).unsigned_abs();
    LogConfig { segment_bytes, segment_ms, ..LogConfig::default() }
}
