//! One segment: `00000000000000000000.log` with its indexes, named after its base offset.

use super::aborted_index::{AbortedIndex, AbortedIndexView};
use super::batch_scan::{BatchScan, ScanError};
use super::error::{Doing, StorageError};
use super::offset_index::{OffsetEntry, OffsetIndex, OffsetIndexView, absolute, relative};
use super::time_index::{TimeEntry, TimeIndex, TimeIndexView};
use super::whole_file::{remove_if_there, with_suffix};
use broker_env::{Disk, File, OpenMode};
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::{AbortedTransaction, BatchSummary, Offset, WallTime};
use broker_wire::record_batch::{BatchHeader, HEADER_LEN};
use bytes::Bytes;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The open copies in another directory, by file name.
pub(crate) type CopiedFiles = LeanMap<String, Arc<dyn File>>;

pub(super) const LOG: &str = "log";
pub(super) const INDEX: &str = "index";
pub(super) const TIME_INDEX: &str = "timeindex";
pub(super) const TXN_INDEX: &str = "txnindex";
/// A segment's files in the order of their removal. The next start removes files whose log is missing.
pub(super) const FILES: [&str; 4] = [LOG, INDEX, TIME_INDEX, TXN_INDEX];

/// `dir/00000000000000000042.suffix`.
pub(super) fn file_name(dir: &Path, base: Offset, suffix: &str) -> PathBuf {
    dir.join(format!("{:020}.{suffix}", base.0))
}

/// Parses a file name from [`file_name`] into base offset and suffix.
pub(super) fn parse_file_name(name: &str) -> Option<(Offset, &str)> {
    let (digits, suffix) = name.split_once('.')?;
    let plain = digits.len() == 20 && digits.bytes().all(|byte| byte.is_ascii_digit());
    plain.then(|| digits.parse().ok().map(|base| (Offset(base), suffix)))?
}

/// The values that the indexes need of a batch.
#[derive(Clone, Copy)]
pub(super) struct Indexed {
    /// The last offset of the batch.
    pub(super) last: Offset,
    pub(super) max_timestamp: i64,
    pub(super) size: u64,
    /// The transaction that its marker aborts.
    pub(super) aborted: Option<AbortedTransaction>,
}

impl From<&BatchHeader> for Indexed {
    fn from(header: &BatchHeader) -> Self {
        let (last, size) = (header.end_offset() + -1, header.size() as u64);
        Indexed { last, max_timestamp: header.max_timestamp, size, aborted: None }
    }
}

/// A batch whose bytes contain its offset and leader epoch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogBatch {
    pub summary: BatchSummary,
    /// The bytes in two parts. The second one may be empty.
    pub parts: [Bytes; 2],
    /// The transaction that this batch, a marker, aborts.
    pub aborted: Option<AbortedTransaction>,
}

impl From<&LogBatch> for Indexed {
    fn from(LogBatch { summary, aborted, .. }: &LogBatch) -> Self {
        let (last, size) = (summary.last_from(summary.base_offset), u64::from(summary.size));
        Indexed { last, max_timestamp: summary.max_timestamp, size, aborted: *aborted }
    }
}

/// The largest timestamp and the last offset of the first batch that has it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct MaxTimestamp {
    pub(super) timestamp: i64,
    pub(super) last: Offset,
}

/// One segment. Only the last one of a log, the active one, is appended to.
pub(super) struct Segment {
    /// The lowest offset that the segment can contain.
    pub(super) base: Offset,
    path: Arc<Path>,
    pub(super) file: Arc<dyn File>,
    /// The size of all complete batches. Bytes beyond it are left from a failed append.
    pub(super) size: u64,
    /// The file may have such bytes. They are cut off before the next append.
    may_have_leftovers: bool,
    pub(super) offsets: OffsetIndex,
    pub(super) times: TimeIndex,
    /// `None` until a transaction was aborted in this segment.
    pub(super) aborted: Option<AbortedIndex>,
    bytes_since_index: u64,
    pub(super) max_timestamp: Option<MaxTimestamp>,
    /// The largest timestamp of the first batch; `None` without a batch or a timestamp.
    pub(super) first_timestamp: Option<i64>,
    /// When this process created or opened the segment. Replaces missing timestamps.
    pub(super) since: WallTime,
    /// The same for its last append. Kafka uses the file's modification time.
    pub(super) written_ms: i64,
    /// The number of changes to the files, and how many of them were synced. The size of the log file is not enough to
    /// decide that: a sealed segment gets one more index entry.
    pub(super) changes: u64,
    pub(super) changes_synced: u64,
}

/// A snapshot of a segment for readers.
#[derive(Clone)]
pub(super) struct SegmentView {
    pub(super) base: Offset,
    pub(super) path: Arc<Path>,
    pub(super) file: Arc<dyn File>,
    pub(super) size: u64,
    pub(super) offsets: OffsetIndexView,
    pub(super) times: TimeIndexView,
    pub(super) aborted: Option<AbortedIndexView>,
    pub(super) max_timestamp: Option<MaxTimestamp>,
}

impl Segment {
    /// Creates an empty segment. Removes the contents of existing files.
    pub(super) async fn create(disk: &dyn Disk, dir: &Path, base: Offset, now: WallTime) -> Result<Self, StorageError> {
        Segment::create_as(disk, dir, base, "", now).await
    }

    /// The same with a further suffix on all files.
    pub(super) async fn create_as(
        disk: &dyn Disk,
        dir: &Path,
        base: Offset,
        suffix: &str,
        now: WallTime,
    ) -> Result<Self, StorageError> {
        let mut segment = Segment::open_as(disk, dir, base, suffix, OpenMode::Create, now).await?;
        segment.offsets.clear().await?;
        segment.times.clear().await?;
        segment.cut_file(0).await?;
        segment.max_timestamp = None;
        segment.changes += 1;
        Ok(segment)
    }

    /// Opens existing files without reading the batches.
    pub(super) async fn open(
        disk: &dyn Disk,
        dir: &Path,
        base: Offset,
        mode: OpenMode,
        now: WallTime,
    ) -> Result<Self, StorageError> {
        Segment::open_as(disk, dir, base, "", mode, now).await
    }

    async fn open_as(
        disk: &dyn Disk,
        dir: &Path,
        base: Offset,
        suffix: &str,
        mode: OpenMode,
        now: WallTime,
    ) -> Result<Self, StorageError> {
        let name = |kind| with_suffix(&file_name(dir, base, kind), suffix);
        let path = name(LOG);
        let file = disk.open(&path, mode).await.doing("open", &path)?;
        let offsets = OffsetIndex::open(disk, name(INDEX)).await?;
        let times = TimeIndex::open(disk, name(TIME_INDEX)).await?;
        let size = file.len();
        let max_timestamp = max_of(base, times.last());
        Ok(Segment {
            base,
            path: path.into(),
            file,
            size,
            may_have_leftovers: true,
            offsets,
            times,
            aborted: None,
            bytes_since_index: 0,
            max_timestamp,
            first_timestamp: None,
            since: now,
            written_ms: now.0,
            changes: 0,
            changes_synced: 0,
        })
    }

    /// Opens or creates the index of aborted transactions. Nothing else looks for the file.
    pub(super) async fn open_aborted(&mut self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        self.aborted = Some(AbortedIndex::open(disk, file_name(dir, self.base, TXN_INDEX)).await?);
        Ok(())
    }

    /// Creates an empty index of aborted transactions for a segment of [`Segment::create_as`].
    pub(super) async fn create_aborted_as(
        &mut self,
        disk: &dyn Disk,
        dir: &Path,
        suffix: &str,
    ) -> Result<(), StorageError> {
        let path = with_suffix(&file_name(dir, self.base, TXN_INDEX), suffix);
        self.aborted.insert(AbortedIndex::open(disk, path).await?).clear().await
    }

    /// Continues in synced copies of its files, which are in `dir`.
    pub(super) fn move_to(&mut self, dir: &Path, copies: &CopiedFiles) {
        let base = self.base.0;
        let copy = |suffix: &str| copies.get(&format!("{base:020}.{suffix}")).expect("all files were copied").clone();
        self.file = copy(LOG);
        self.offsets.set_file(copy(INDEX));
        self.times.set_file(copy(TIME_INDEX));
        self.aborted.iter_mut().for_each(|index| index.set_file(copy(TXN_INDEX)));
        self.take_final_names(dir);
    }

    /// Records that a synced segment of [`Segment::create_as`] loses its further suffix.
    pub(super) fn take_final_names(&mut self, dir: &Path) {
        self.path = file_name(dir, self.base, LOG).into();
        self.offsets.set_path(file_name(dir, self.base, INDEX));
        self.times.set_path(file_name(dir, self.base, TIME_INDEX));
        self.aborted.iter_mut().for_each(|index| index.set_path(file_name(dir, self.base, TXN_INDEX)));
        self.changes_synced = self.changes;
    }

    pub(super) fn is_dirty(&self) -> bool {
        self.changes != self.changes_synced
    }

    /// Removes the files. Current readers can continue.
    pub(super) async fn remove(self, disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        remove_files(disk, dir, self.base).await
    }

    /// Appends batches with a single write, then their index entries. If the first write fails, the segment does not change. If
    /// the index cannot be written, the batches are in the segment.
    pub(super) async fn append(
        &mut self,
        batches: &[LogBatch],
        bytes: Vec<Bytes>,
        index_interval_bytes: u64,
    ) -> Result<(), StorageError> {
        if self.may_have_leftovers && self.file.len() != self.size {
            self.cut_file(self.size).await?;
        }
        self.may_have_leftovers = false;
        self.changes += 1;
        if let Err(error) = self.file.append(bytes).await.doing("append to", &self.path) {
            // Some bytes may have been written. If the truncation fails, too, the next append repeats it first.
            let _ = self.cut_file(self.size).await;
            return Err(error);
        }
        for batch in batches {
            self.index(batch.into(), index_interval_bytes);
        }
        self.write_indexes().await
    }

    /// Adds the next batch to the indexes. Append and recovery both use this, so a rebuilt index equals the lost one
    /// (KAFKA-16310).
    pub(super) fn index(&mut self, batch: Indexed, index_interval_bytes: u64) {
        self.note_timestamp(batch);
        if let (Some(index), Some(aborted)) = (&mut self.aborted, batch.aborted) {
            index.push(aborted);
        }
        if self.bytes_since_index > index_interval_bytes {
            if let (Some(relative), Ok(position)) = (relative(self.base, batch.last), i32::try_from(self.size)) {
                self.offsets.push(OffsetEntry { relative, position });
            }
            self.push_max_timestamp();
            self.bytes_since_index = 0;
        }
        self.bytes_since_index += batch.size;
        self.size += batch.size;
    }

    fn note_timestamp(&mut self, batch: Indexed) {
        if self.size == 0 {
            self.first_timestamp = (batch.max_timestamp >= 0).then_some(batch.max_timestamp);
        }
        if batch.max_timestamp > self.max_timestamp.map_or(-1, |max| max.timestamp) {
            self.max_timestamp = Some(MaxTimestamp { timestamp: batch.max_timestamp, last: batch.last });
        }
    }

    fn push_max_timestamp(&mut self) {
        let Some(max) = self.max_timestamp else { return };
        if let Some(relative) = relative(self.base, max.last)
            && self.times.last().is_none_or(|last| last.timestamp < max.timestamp && last.relative <= relative)
        {
            self.times.push(TimeEntry { timestamp: max.timestamp, relative });
        }
    }

    async fn write_indexes(&mut self) -> Result<(), StorageError> {
        self.offsets.write().await?;
        self.times.write().await?;
        match &mut self.aborted {
            Some(index) => index.write().await,
            None => Ok(()),
        }
    }

    /// Adds an aborted transaction that recovery has found, unless the index has it.
    pub(super) async fn restore_aborted(&mut self, aborted: AbortedTransaction) -> Result<(), StorageError> {
        let Some(index) = &mut self.aborted else { return Ok(()) };
        if index.last().is_some_and(|last| last.marker >= aborted.marker) {
            return Ok(());
        }
        index.push(aborted);
        self.changes += 1;
        index.write().await
    }

    /// Completes the time index with the largest timestamp, before a new segment is started or the broker stops.
    pub(super) async fn seal(&mut self) -> Result<(), StorageError> {
        let count = self.times.count();
        self.push_max_timestamp();
        if self.times.count() > count {
            self.changes += 1;
            self.times.write().await?;
        }
        Ok(())
    }

    /// Whether the indexes can belong to the log file: complete entries, in range, none missing.
    pub(super) fn indexes_are_sane(&self, sealed: bool) -> bool {
        let offsets = self.offsets.is_whole()
            && self.offsets.last().is_none_or(|last| {
                last.relative > 0 && last.position >= 0 && u64::from(last.position.cast_unsigned()) < self.size
            });
        // A batch gets entries in both indexes, and a sealed segment ends with its largest timestamp. Records without a
        // timestamp sometimes cause an unnecessary rebuild.
        let needs_times = self.size > 0 && (sealed || self.offsets.count() > 0);
        let times = self.times.is_whole()
            && match self.times.last() {
                Some(last) => last.relative >= 0 && last.timestamp >= 0 && self.size > 0,
                None => !needs_times,
            };
        offsets && times && self.aborted.as_ref().is_none_or(AbortedIndex::is_whole)
    }

    /// Reads the first header, whose timestamp decides when the next segment starts, and when this one must be cleaned.
    pub(super) async fn read_first_timestamp(&mut self) -> Result<(), StorageError> {
        if self.size > 0 {
            let head = self.file.read_at(0, HEADER_LEN).await.doing("read", &self.path)?;
            let header = BatchHeader::parse(&head).map_err(|error| self.scan_error(ScanError::Bad(error)))?;
            self.first_timestamp = (header.max_timestamp >= 0).then_some(header.max_timestamp);
        }
        Ok(())
    }

    /// Reads the headers from the last index entry to the end. Passes each header with its position to the callback, and returns
    /// the end offset (exclusive).
    ///
    /// # Errors
    /// `Corrupt` for an invalid batch; the caller must then recover the segment.
    pub(super) async fn resume(&mut self, mut seen: impl FnMut(&BatchHeader, u64)) -> Result<Offset, StorageError> {
        self.read_first_timestamp().await?;
        self.max_timestamp = max_of(self.base, self.times.last());
        self.bytes_since_index = 0;
        let from = self.offsets.last().map_or(0, |entry| u64::from(entry.position.cast_unsigned()));
        let mut scan = self.scan(from);
        let mut end = self.base;
        loop {
            let position = scan.position();
            let Some(header) = scan.next(false).await.map_err(|error| self.scan_error(error))? else { break };
            if header.base() < end {
                return Err(StorageError::corrupt(&self.path, format!("offsets go back at position {position}")));
            }
            end = header.end_offset();
            let batch = Indexed::from(&header);
            if batch.max_timestamp > self.max_timestamp.map_or(-1, |max| max.timestamp) {
                self.max_timestamp = Some(MaxTimestamp { timestamp: batch.max_timestamp, last: batch.last });
            }
            self.bytes_since_index += batch.size;
            seen(&header, position);
        }
        Ok(end)
    }

    /// Truncates the segment durably at `position`, the start of the first batch at or after `offset`. Call [`Segment::resume`]
    /// next.
    pub(super) async fn truncate(&mut self, position: u64, offset: Offset) -> Result<(), StorageError> {
        self.changes += 1;
        let base = self.base;
        let keeps = |relative: i32| absolute(base, relative) < offset;
        // Indexes first: they may have fewer entries than the log has batches, but not more.
        let stays = |entry: OffsetEntry| u64::try_from(entry.position).is_ok_and(|at| at < position);
        let is_at_cut = |entry: OffsetEntry| base > Offset::ZERO && u64::try_from(entry.position) == Ok(position);
        let survives = |entry: OffsetEntry| is_at_cut(entry) && planted(Bug::L17);
        self.offsets.truncate(|entry| keeps(entry.relative) && stays(entry) || survives(entry)).await?;
        self.times.truncate(|entry| keeps(entry.relative)).await?;
        if let Some(index) = &mut self.aborted {
            index.truncate(|entry| entry.marker < offset).await?;
        }
        self.cut_file(position).await?;
        self.sync().await
    }

    pub(super) async fn sync(&self) -> Result<(), StorageError> {
        for (file, path) in self.files() {
            file.sync_data().await.doing("sync", &path)?;
        }
        Ok(())
    }

    /// Clears the indexes and everything derived from the batches. [`Segment::index`] rebuilds them.
    ///
    /// If the segment `is_sealed` and synced, a whole index of aborted transactions stays. It is rebuilt later than the others, and
    /// after a crash in between, the next start would trust the empty file.
    pub(super) async fn clear_indexes(&mut self, is_sealed: bool) -> Result<(), StorageError> {
        self.changes += 1;
        self.offsets.clear().await?;
        self.times.clear().await?;
        if let Some(index) = &mut self.aborted
            && !(is_sealed && index.is_whole())
        {
            index.clear().await?;
        }
        (self.size, self.bytes_since_index, self.max_timestamp, self.first_timestamp) = (0, 0, None, None);
        self.may_have_leftovers = true;
        Ok(())
    }

    /// Truncates the file durably to the indexed batches and writes the indexes. Returns the number of removed bytes.
    pub(super) async fn keep_indexed(&mut self) -> Result<u64, StorageError> {
        let beyond = self.file.len().saturating_sub(self.size);
        self.write_indexes().await?;
        if beyond > 0 {
            // Otherwise a power loss could bring the removed bytes back below a recovery point that was capped here.
            self.cut_file(self.size).await?;
            self.sync().await?;
        }
        Ok(beyond)
    }

    /// Writes the batches from `position` on once more, unchanged, so that the next sync covers them.
    pub(super) async fn write_again(&mut self, mut position: u64) -> Result<(), StorageError> {
        const CHUNK_BYTES: u64 = 1 << 20;
        while position < self.size {
            let len = CHUNK_BYTES.min(self.size - position);
            let bytes = self.file.read_at(position, len as usize).await.doing("read", &self.path)?;
            self.changes += 1;
            self.file.write_at(position, bytes).await.doing("write", &self.path)?;
            position += len;
        }
        Ok(())
    }

    async fn cut_file(&mut self, len: u64) -> Result<(), StorageError> {
        self.may_have_leftovers = true;
        self.file.truncate(len).await.doing("truncate", &self.path)?;
        (self.size, self.may_have_leftovers) = (len, false);
        Ok(())
    }

    pub(super) fn file_len(&self) -> u64 {
        self.file.len()
    }

    pub(super) fn scan(&self, from: u64) -> BatchScan {
        BatchScan::new(self.file.clone(), from, self.size)
    }

    /// A scan of the whole file.
    pub(super) fn scan_file(&self) -> BatchScan {
        BatchScan::new(self.file.clone(), 0, self.file.len())
    }

    pub(super) fn scan_error(&self, error: ScanError) -> StorageError {
        scan_error(&self.path, error)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The files to sync, with their paths.
    pub(super) fn files(&self) -> Vec<(Arc<dyn File>, PathBuf)> {
        let mut files = vec![
            (self.file.clone(), self.path.to_path_buf()),
            (self.offsets.file().clone(), self.offsets.path().to_owned()),
            (self.times.file().clone(), self.times.path().to_owned()),
        ];
        files.extend(self.aborted.as_ref().map(|index| (index.file().clone(), index.path().to_owned())));
        files
    }

    pub(super) fn view(&self) -> SegmentView {
        SegmentView {
            base: self.base,
            path: self.path.clone(),
            file: self.file.clone(),
            size: self.size,
            offsets: self.offsets.view(),
            times: self.times.view(),
            aborted: self.aborted.as_ref().filter(|index| index.count() > 0).map(AbortedIndex::view),
            max_timestamp: self.max_timestamp,
        }
    }
}

pub(super) async fn remove_files(disk: &dyn Disk, dir: &Path, base: Offset) -> Result<(), StorageError> {
    for suffix in FILES {
        remove_if_there(disk, &file_name(dir, base, suffix)).await?;
    }
    Ok(())
}

pub(super) fn scan_error(path: &Path, error: ScanError) -> StorageError {
    match error {
        ScanError::Io(source) => StorageError::Io { doing: "read", path: path.to_owned(), source },
        ScanError::Bad(what) => StorageError::corrupt(path, what.to_string()),
    }
}

fn max_of(base: Offset, last: Option<TimeEntry>) -> Option<MaxTimestamp> {
    last.map(|entry| MaxTimestamp { timestamp: entry.timestamp, last: absolute(base, entry.relative) })
}

/// The position of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Place {
    /// An index into the segments of the read.
    pub(super) segment: usize,
    pub(super) position: u64,
    /// The size of the batch; 0 at the end of the log.
    pub(super) size: u64,
}
