//! Reading a log: finds the positions of offsets and timestamps without copying the records.

use super::batch_scan::BatchScan;
use super::error::{Doing, StorageError};
use super::offset_index::absolute;
use super::segment::{Place, SegmentView, scan_error};
use super::verify::Verification;
use broker_env::File;
use broker_types::{BatchSummary, LeaderEpoch, Offset};
use broker_wire::record_batch::{BatchHeader, RecordBatch, TimestampType};
use bytes::Bytes;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// A range of bytes in a segment file.
#[derive(Clone)]
pub struct FileSlice {
    /// Readable until dropped, even after the segment is deleted.
    pub file: Arc<dyn File>,
    pub position: u64,
    pub len: usize,
}

impl fmt::Debug for FileSlice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FileSlice").field("position", &self.position).field("len", &self.len).finish_non_exhaustive()
    }
}

/// The result of [`super::Log::read`].
#[must_use]
pub enum Read {
    /// Found in memory: recent batches, or nothing.
    Ready(Vec<FileSlice>),
    /// The disk must be read first.
    Search(ColdRead),
}

/// Identifies the state of a log that a read has seen. See [`super::Log::is_unchanged_since`].
#[derive(Clone)]
pub(crate) struct ReadOrigin {
    pub(super) file: Arc<dyn File>,
    pub(super) truncations: u64,
}

impl Read {
    /// `None` for a read that cannot find damage.
    pub(crate) fn origin(&self) -> Option<ReadOrigin> {
        let Read::Search(search) = self else { return None };
        Some(ReadOrigin { file: search.segments[0].file.clone(), truncations: search.truncations })
    }

    /// The size of the records, if it is known without the disk.
    pub(crate) fn size(&self) -> Option<usize> {
        match self {
            Read::Ready(slices) => Some(size_of_slices(slices)),
            Read::Search(ColdRead { segments, start, bound, limits, .. }) => {
                Some(size_of_slices(&slices(files_of(segments), (*start)?, (*bound)?, *limits)))
            }
        }
    }

    pub async fn found(self) -> Result<Vec<FileSlice>, StorageError> {
        match self {
            Read::Ready(slices) => Ok(slices),
            Read::Search(search) => search.run().await,
        }
    }

    /// Like [`Read::found`], within what is left of a response that reads several logs. The sizes of cold reads are only
    /// known here.
    pub(crate) async fn found_within(self, space: &mut Space) -> Result<Vec<FileSlice>, StorageError> {
        let mut slices = match self {
            Read::Ready(slices) => slices,
            Read::Search(_) if space.is_full() => Vec::new(),
            Read::Search(mut search) => {
                search.limits.max_bytes = search.limits.max_bytes.min(space.left);
                search.limits.min_one = space.is_unused;
                // Boxed, because most fetches never need it.
                Box::pin(search.run()).await?
            }
        };
        if !space.take(size_of_slices(&slices)) {
            // A part of it could end inside the first batch, which would be useless. The next request begins with this log.
            slices.clear();
        }
        Ok(slices)
    }
}

fn size_of_slices(slices: &[FileSlice]) -> usize {
    slices.iter().map(|slice| slice.len).sum()
}

/// The space for records that a response has left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Space {
    left: usize,
    /// The first batch of a response may be larger than the space, so that its reader makes progress.
    is_unused: bool,
}

impl Space {
    #[must_use]
    pub fn new(max_bytes: usize) -> Self {
        Space { left: max_bytes, is_unused: true }
    }

    /// Returns whether so many bytes fit.
    pub(crate) fn take(&mut self, size: usize) -> bool {
        let fits = size <= self.left || self.is_unused;
        if fits && size > 0 {
            *self = Space { left: self.left.saturating_sub(size), is_unused: false };
        }
        fits
    }

    fn is_full(self) -> bool {
        self.left == 0 && !self.is_unused
    }
}

#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// The first offset wanted.
    pub(super) from: Offset,
    /// Read only batches that end at or before this offset.
    pub(super) up_to: Offset,
    pub(super) max_bytes: usize,
    /// Return the first batch completely, whatever its size.
    pub(super) min_one: bool,
}

/// A read that must search or verify batches on the disk. It runs while the log accepts appends. If the log is
/// truncated meanwhile, it finds the old batches or fails.
pub struct ColdRead {
    /// The segment that contains `from`, and as many later ones as the read can reach.
    pub(super) segments: Vec<SegmentView>,
    /// The first batch to read, if its position is known.
    pub(super) start: Option<Place>,
    /// The first batch not to read, if its position is known.
    pub(super) bound: Option<Place>,
    pub(super) limits: Limits,
    /// The offset at which the last of `segments` ends.
    pub(super) end: Offset,
    /// Whether this process has just written the batches, so that they need no verification.
    pub(super) is_recent: bool,
    /// The number of truncations of the log when the read began.
    pub(super) truncations: u64,
}

impl ColdRead {
    /// Returns the batches before the first damaged one.
    ///
    /// # Errors
    /// `Corrupt` if the first batch is damaged.
    pub async fn run(self) -> Result<Vec<FileSlice>, StorageError> {
        let start = match self.start {
            Some(place) => Some(place),
            None => find(&self.segments, self.limits.from).await?.map(|(place, _)| place),
        };
        let start = start.unwrap_or_else(|| end_of(&self.segments));
        let bound = match self.bound {
            Some(place) => place,
            None => match find(&self.segments, self.limits.up_to).await? {
                Some((place, _)) => place,
                None => end_of(&self.segments),
            },
        };
        let found = slices(files_of(&self.segments), start, bound, self.limits);
        let has_no_room = found.is_empty() && start.size > self.limits.max_bytes as u64;
        if self.is_recent || has_no_room {
            return Ok(found);
        }

        let bytes = size_of_slices(&found) as u64;
        let verification =
            Verification { segments: &self.segments, end: self.end, from: self.limits.from, start, bytes };
        let max_bytes = usize::try_from(verification.intact_bytes().await?).expect("not more than was found");
        Ok(slices(files_of(&self.segments), start, bound, Limits { max_bytes, min_one: false, ..self.limits }))
    }
}

fn end_of(segments: &[SegmentView]) -> Place {
    let segment = segments.len() - 1;
    Place { segment, position: segments[segment].size, size: 0 }
}

/// Finds the first batch that ends after `offset`.
pub(super) async fn find(
    segments: &[SegmentView],
    offset: Offset,
) -> Result<Option<(Place, BatchHeader)>, StorageError> {
    // Start with the last segment that begins at or before the offset. Compaction may have removed its end.
    let first = segments.partition_point(|view| view.base <= offset).saturating_sub(1);
    for (segment, view) in segments.iter().enumerate().skip(first) {
        let base = view.base;
        let floor = view.offsets.floor(|entry| absolute(base, entry.relative) <= offset).await;
        let from = floor.doing("search the index of", &view.path)?.map_or(0, |entry| entry.position);
        let mut scan = view.scan(u64::try_from(from).unwrap_or(0));
        loop {
            let position = scan.position();
            match scan.next(false).await.map_err(|error| scan_error(&view.path, error))? {
                None => break,
                Some(header) if header.end_offset() > offset => {
                    return Ok(Some((Place { segment, position, size: header.size() as u64 }, header)));
                }
                Some(_) => {}
            }
        }
    }
    Ok(None)
}

pub(super) fn files_of(segments: &[SegmentView]) -> impl Iterator<Item = (&Arc<dyn File>, u64)> {
    segments.iter().map(|view| (&view.file, view.size))
}

/// Returns the bytes from `start` to `bound`, within the limits. `files` are those of the segments, with their sizes.
pub(super) fn slices<'a>(
    files: impl Iterator<Item = (&'a Arc<dyn File>, u64)>,
    start: Place,
    bound: Place,
    limits: Limits,
) -> Vec<FileSlice> {
    let mut slices = Vec::new();
    if (start.segment, start.position) >= (bound.segment, bound.position) {
        return slices;
    }
    let mut budget = limits.max_bytes as u64;
    if start.size > budget {
        if !limits.min_one {
            return slices;
        }
        budget = start.size;
    }
    for (number, (file, size)) in files.enumerate().take(bound.segment + 1).skip(start.segment) {
        let from = if number == start.segment { start.position } else { 0 };
        let to = if number == bound.segment { bound.position } else { size };
        let len = (to - from).min(budget);
        if len > 0 {
            let len = usize::try_from(len).expect("not more than a usize of budget");
            slices.push(FileSlice { file: file.clone(), position: from, len });
        }
        budget -= len;
        if budget == 0 {
            break;
        }
    }
    slices
}

/// Reads slices into memory. Fails with `UnexpectedEof` if the log was truncated meanwhile.
pub(crate) async fn read_slices(slices: &[FileSlice]) -> std::io::Result<Vec<Bytes>> {
    let mut pieces = Vec::with_capacity(slices.len());
    for slice in slices {
        let bytes = slice.file.read_at(slice.position, slice.len).await?;
        if bytes.len() < slice.len {
            return Err(std::io::ErrorKind::UnexpectedEof.into());
        }
        pieces.push(bytes);
    }
    Ok(pieces)
}

/// Reads the batch headers and transaction markers of a log as of the call to [`super::Log::scan`].
pub(crate) struct Scan {
    /// The remaining segments, in reverse order.
    segments: Vec<SegmentView>,
    current: Option<(PathBuf, BatchScan)>,
    from: Offset,
}

impl Scan {
    pub(super) fn new(mut segments: Vec<SegmentView>, from: Offset) -> Self {
        segments.reverse();
        Scan { segments, current: None, from }
    }

    /// Returns the next batch that ends after the requested offset, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<BatchSummary>, StorageError> {
        loop {
            let Some((path, scan)) = &mut self.current else {
                let Some(view) = self.segments.pop() else { return Ok(None) };
                let (base, from) = (view.base, self.from);
                let floor = view.offsets.floor(|entry| absolute(base, entry.relative) <= from).await;
                let position = floor.doing("search the index of", &view.path)?.map_or(0, |entry| entry.position);
                self.current = Some((view.path.to_path_buf(), view.scan(u64::try_from(position).unwrap_or(0))));
                continue;
            };
            match scan.next_summary().await.map_err(|error| scan_error(path, error))? {
                None => self.current = None,
                Some((header, summary)) if header.end_offset() > self.from => return Ok(Some(summary)),
                Some(_) => {}
            }
        }
    }
}

/// The result of a search by timestamp.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimestampedOffset {
    /// In milliseconds.
    pub timestamp: i64,
    pub offset: Offset,
    pub leader_epoch: Option<LeaderEpoch>,
}

/// A search by timestamp. See [`super::Log::offset_for_timestamp`] and [`super::Log::offset_of_max_timestamp`].
pub(crate) struct TimeSearch {
    pub(super) segments: Vec<SegmentView>,
    /// Find the first record at or after this time; with `None`, the first one with the largest timestamp.
    pub(crate) target: Option<i64>,
    /// Ignore records below this offset.
    pub(super) log_start: Offset,
    /// The largest decompressed batch.
    pub(crate) max_bytes: usize,
}

impl TimeSearch {
    pub async fn run(self) -> Result<Option<TimestampedOffset>, StorageError> {
        if let Some(target) = self.target {
            return self.first_from(target).await;
        }
        let stamps = self.segments.iter().filter_map(|view| view.max_timestamp.map(|max| max.timestamp));
        let Some(max) = stamps.max() else { return Ok(None) };
        let mut newest = self.first_from(max).await?;
        // The record with that timestamp can be below the log start. Bisection finds the newest of the others.
        let mut open = if newest.is_some() { 0..0 } else { 0..max };
        while !open.is_empty() {
            let middle = open.start.midpoint(open.end);
            match self.first_from(middle).await? {
                Some(found) => (open.start, newest) = (found.timestamp.saturating_add(1), Some(found)),
                None => open.end = middle,
            }
        }
        Ok(newest)
    }

    async fn first_from(&self, target: i64) -> Result<Option<TimestampedOffset>, StorageError> {
        for view in self.segments.iter().filter(|view| view.max_timestamp.is_some_and(|max| max.timestamp >= target)) {
            if let Some(found) = self.search(view, target).await? {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    async fn search(&self, view: &SegmentView, target: i64) -> Result<Option<TimestampedOffset>, StorageError> {
        // All batches up to this entry have lower timestamps.
        let floor = view.times.floor(|entry| entry.timestamp < target).await.doing("search", &view.path)?;
        let known = floor.map_or(-1, |entry| entry.relative);
        let near = view.offsets.floor(|entry| entry.relative <= known).await.doing("search", &view.path)?;
        let mut scan = view.scan(near.map_or(0, |entry| u64::try_from(entry.position).unwrap_or(0)));
        loop {
            let position = scan.position();
            let Some(header) = scan.next(false).await.map_err(|error| scan_error(&view.path, error))? else {
                return Ok(None);
            };
            if header.max_timestamp < target || header.end_offset() <= self.log_start {
                continue;
            }
            if let Some(found) = self.search_batch(view, &header, position, target).await? {
                return Ok(Some(found));
            }
        }
    }

    async fn search_batch(
        &self,
        view: &SegmentView,
        header: &BatchHeader,
        position: u64,
        target: i64,
    ) -> Result<Option<TimestampedOffset>, StorageError> {
        let leader_epoch = header.summary().leader_epoch;
        let is_whole =
            header.base() >= self.log_start && header.record_count == header.last_offset_delta.saturating_add(1);
        if header.timestamp_type() == TimestampType::LogAppendTime && is_whole {
            let found = TimestampedOffset { timestamp: header.max_timestamp, offset: header.base(), leader_epoch };
            return Ok(Some(found));
        }
        // The scan has checked that the batch is within the file, so its size is safe to read.
        let bytes = view.file.read_at(position, header.size()).await.doing("read", &view.path)?;
        let broken = |what: &dyn fmt::Display| StorageError::corrupt(&view.path, what.to_string());
        let batch = RecordBatch::parse(bytes).map_err(|error| broken(&error))?;
        for record in batch.records(self.max_bytes).map_err(|error| broken(&error))? {
            let record = record.map_err(|error| broken(&error))?;
            if record.timestamp >= target && record.offset >= self.log_start {
                let (timestamp, offset) = (record.timestamp, record.offset);
                return Ok(Some(TimestampedOffset { timestamp, offset, leader_epoch }));
            }
        }
        Ok(None)
    }
}

impl SegmentView {
    pub(super) fn scan(&self, from: u64) -> BatchScan {
        BatchScan::new(self.file.clone(), from.min(self.size), self.size)
    }
}
