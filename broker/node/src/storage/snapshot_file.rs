//! `00000000000000000042-0000000003.checkpoint`: the metadata up to offset 42, whose last record is of epoch 3 (KIP-630).
//!
//! The file consists of ordinary batches: a header, the voters if they are in the log, the records that rebuild the metadata, and a
//! footer. It is written with the suffix `.part`, and renamed once it is synced.

use super::error::{Doing, StorageError};
use super::voter_records::{voters_batch, voters_in};
use super::whole_file::{remove_if_there, with_suffix};
use broker_core::metadata::MetadataImage;
use broker_core::raft::StoredSnapshot;
use broker_env::{Disk, File, OpenMode};
use broker_types::{LeaderEpoch, Offset, OffsetAndEpoch};
use broker_wire::record_batch::{BatchHeader, Compression, HEADER_LEN, RecordBatch, RecordBatchBuilder, split_batches};
use broker_wire::records::control::{ControlRecord, Voters};
use broker_wire::records::metadata::MetadataRecord;
use bytes::{Bytes, BytesMut};
use std::error::Error;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const SUFFIX: &str = ".checkpoint";
const PART: &str = ".part";
/// A batch is closed once it has this size.
const BATCH_BYTES: usize = 1 << 20;
/// The largest snapshot, and the largest decompressed batch in one.
pub(crate) const MAX_SNAPSHOT_BYTES: u64 = 1 << 30;

/// What a snapshot contains.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct SnapshotContent {
    pub(crate) image: MetadataImage,
    /// `None` with `kraft.version` 0.
    pub(crate) voters: Option<Arc<Voters>>,
}

/// The snapshots in the directory of the metadata log.
#[derive(Clone)]
pub(crate) struct SnapshotFiles {
    pub(crate) dir: PathBuf,
}

impl SnapshotFiles {
    pub(crate) fn path(&self, id: OffsetAndEpoch) -> PathBuf {
        self.dir.join(format!("{:020}-{:010}{SUFFIX}", id.offset.0, id.epoch.0))
    }

    fn part(&self, id: OffsetAndEpoch) -> PathBuf {
        with_suffix(&self.path(id), PART)
    }

    /// Removes unfinished snapshots, and returns the ids of the others, oldest first.
    pub(crate) async fn sweep(&self, disk: &dyn Disk) -> Result<Vec<OffsetAndEpoch>, StorageError> {
        let mut ids = Vec::new();
        for entry in disk.list(&self.dir).await.doing("list", &self.dir)? {
            // Kafka's `format` can write one that covers no records.
            ids.extend(parse_name(&entry.name).filter(|id| id.offset > Offset::ZERO));
            if entry.name.strip_suffix(PART).and_then(parse_name).is_some() {
                remove_if_there(disk, &self.dir.join(&entry.name)).await?;
            }
        }
        Ok(ids)
    }

    /// Creates an empty `.part`.
    pub(crate) async fn begin(&self, disk: &dyn Disk, id: OffsetAndEpoch) -> Result<Arc<dyn File>, StorageError> {
        let path = self.part(id);
        let file = disk.open(&path, OpenMode::Create).await.doing("create", &path)?;
        file.truncate(0).await.doing("truncate", &path)?;
        Ok(file)
    }

    /// Writes a `.part` with this metadata. `timestamp` is that of its last record.
    pub(crate) async fn write(
        &self,
        disk: &dyn Disk,
        content: &SnapshotContent,
        timestamp: i64,
    ) -> Result<StoredSnapshot, StorageError> {
        let id = content.image.end();
        let (file, path) = (self.begin(disk, id).await?, self.part(id));
        file.append(encode(content, timestamp)).await.doing("write", &path)?;
        file.sync_data().await.doing("sync", &path)?;
        Ok(StoredSnapshot { id, bytes: file.len(), timestamp })
    }

    /// Syncs and reads a `.part` that was copied from another node.
    pub(crate) async fn check_copy(
        &self,
        file: &dyn File,
        id: OffsetAndEpoch,
    ) -> Result<(StoredSnapshot, SnapshotContent), StorageError> {
        let path = self.part(id);
        file.sync_data().await.doing("sync", &path)?;
        read(file, &path, id).await
    }

    /// Gives a synced `.part` its name, durably.
    pub(crate) async fn finish(&self, disk: &dyn Disk, id: OffsetAndEpoch) -> Result<(), StorageError> {
        let path = self.path(id);
        disk.rename(&self.part(id), &path).await.doing("create", &path)?;
        disk.sync_dir(&self.dir).await.doing("sync", &self.dir)
    }

    /// Removes a `.part`.
    pub(crate) async fn abandon(&self, disk: &dyn Disk, id: OffsetAndEpoch) -> Result<(), StorageError> {
        remove_if_there(disk, &self.part(id)).await
    }

    pub(crate) async fn remove(&self, disk: &dyn Disk, id: OffsetAndEpoch) -> Result<(), StorageError> {
        remove_if_there(disk, &self.path(id)).await
    }

    /// # Errors
    /// `Corrupt` if the file is damaged or incomplete.
    pub(crate) async fn load(
        &self,
        disk: &dyn Disk,
        id: OffsetAndEpoch,
    ) -> Result<(StoredSnapshot, SnapshotContent), StorageError> {
        let path = self.path(id);
        read(&*disk.open(&path, OpenMode::Read).await.doing("open", &path)?, &path, id).await
    }

    /// Reads only the size and the header.
    pub(crate) async fn describe(&self, disk: &dyn Disk, id: OffsetAndEpoch) -> Result<StoredSnapshot, StorageError> {
        let path = self.path(id);
        let file = disk.open(&path, OpenMode::Read).await.doing("open", &path)?;
        let head = file.read_at(0, HEADER_LEN).await.doing("read", &path)?;
        let timestamp = BatchHeader::parse(&head).map_err(|error| damaged(&path, &error))?.max_timestamp;
        Ok(StoredSnapshot { id, bytes: file.len(), timestamp })
    }

    /// Returns the size of a snapshot, and at most `len` of its bytes; `None` if there is no such snapshot.
    pub(crate) async fn read_chunk(
        &self,
        disk: &dyn Disk,
        id: OffsetAndEpoch,
        position: u64,
        len: usize,
    ) -> Result<Option<(u64, Bytes)>, StorageError> {
        let path = self.path(id);
        let file = match disk.open(&path, OpenMode::Read).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.doing("open", &path)?,
        };
        Ok(Some((file.len(), file.read_at(position.min(file.len()), len).await.doing("read", &path)?)))
    }
}

fn parse_name(name: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = name.strip_suffix(SUFFIX)?.split_once('-')?;
    let is_number = |text: &str, len| text.len() == len && text.bytes().all(|byte| byte.is_ascii_digit());
    let id = OffsetAndEpoch { offset: Offset(offset.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) };
    (is_number(offset, 20) && is_number(epoch, 10)).then_some(id)
}

async fn read(
    file: &dyn File,
    path: &Path,
    id: OffsetAndEpoch,
) -> Result<(StoredSnapshot, SnapshotContent), StorageError> {
    if file.len() > MAX_SNAPSHOT_BYTES {
        return Err(damaged(path, &"it is larger than 1 GiB"));
    }
    let bytes = file.read_at(0, file.len() as usize).await.doing("read", path)?;
    let (timestamp, content) = decode(bytes, id).map_err(|error| damaged(path, &error))?;
    Ok((StoredSnapshot { id, bytes: file.len(), timestamp }, content))
}

fn damaged(path: &Path, what: &dyn std::fmt::Display) -> StorageError {
    StorageError::corrupt(path, format!("the snapshot is damaged: {what}"))
}

/// All batches have the timestamp of the last record that the snapshot covers.
pub(super) fn encode(SnapshotContent { image, voters }: &SnapshotContent, timestamp: i64) -> Vec<Bytes> {
    let epoch = image.end().epoch;
    let control = |at, record: ControlRecord| {
        let (key, value) = record.encode();
        RecordBatchBuilder::control(at, epoch, timestamp, None, &key, &value).expect("a small batch").into_bytes()
    };
    let mut batches =
        vec![control(Offset::ZERO, ControlRecord::SnapshotHeader { last_contained_log_timestamp: timestamp })];
    let (mut next, mut value) = (Offset(1), BytesMut::new());
    if let Some(voters) = voters {
        batches.push(voters_batch(next, epoch, timestamp, voters, true).into_bytes());
        next += 2;
    }
    let mut records = image.to_records().into_iter().peekable();
    while records.peek().is_some() {
        let mut builder = RecordBatchBuilder::new(Compression::None).at(next, epoch);
        while let Some(record) = records.next_if(|_| builder.uncompressed_size() < BATCH_BYTES) {
            value.clear();
            record.encode(&mut value);
            builder.push(timestamp, None, Some(&value), &[]).expect("a record of the log fits into a batch");
            next += 1;
        }
        batches.push(builder.build().expect("a batch of bounded size").into_bytes());
    }
    batches.push(control(next, ControlRecord::SnapshotFooter));
    batches
}

/// Returns the timestamp in the header, and the metadata.
pub(super) fn decode(bytes: Bytes, id: OffsetAndEpoch) -> Result<(i64, SnapshotContent), Box<dyn Error>> {
    let batches = split_batches(bytes)?;
    let Some(ControlRecord::SnapshotHeader { last_contained_log_timestamp }) = control_in(batches.first())? else {
        return Err("it does not begin with a header".into());
    };
    if control_in(batches.last())? != Some(ControlRecord::SnapshotFooter) {
        return Err("it does not end with a footer".into());
    }
    if !batches.windows(2).all(|pair| pair[0].header().end_offset() == pair[1].header().base()) {
        return Err("a batch is missing".into());
    }
    let mut records = Vec::new();
    for batch in batches.iter().filter(|batch| !batch.header().is_control()) {
        for record in batch.records(MAX_SNAPSHOT_BYTES as usize)? {
            records.push(MetadataRecord::decode(&record?.value.unwrap_or_default())?);
        }
    }
    let (image, voters) =
        (MetadataImage::from_records(&records, id)?, voters_in(&batches)?.pop().map(|(_, voters)| voters));
    Ok((last_contained_log_timestamp, SnapshotContent { image, voters }))
}

/// The first record of a control batch.
fn control_in(batch: Option<&RecordBatch>) -> Result<Option<ControlRecord>, Box<dyn Error>> {
    let Some(batch) = batch.filter(|batch| batch.header().is_control()) else { return Ok(None) };
    let Some(record) = batch.records(BATCH_BYTES)?.next().transpose()? else { return Ok(None) };
    Ok(Some(ControlRecord::decode(&record.key.unwrap_or_default(), &record.value.unwrap_or_default())?))
}
