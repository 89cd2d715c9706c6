//! One partition's log: a list of segments.
//!
//! The caller assigns offsets and epochs, and limits readers with `up_to`. The log does not know the high watermark.

mod cleanup;
mod recovery;
mod view;

pub(crate) use view::LogView;

use super::aborted::AbortedSearch;
use super::checksums::{Checksums, Finished, Listing};
use super::error::{Doing, StorageError};
pub use super::log_config::LogConfig;
use super::offset_index::relative;
use super::read::{ColdRead, Limits, Read, ReadOrigin, Scan, TimeSearch, files_of, find, slices};
use super::segment::CopiedFiles;
use super::segment::{LogBatch, Place, Segment, SegmentView};
use super::verify::RecentWrites;
use broker_env::{File, SharedEnv};
use broker_planted::{Bug, planted};
use broker_types::{AbortedTransaction, BatchSummary, Offset};
use bytes::Bytes;
use rand_core::Rng;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The checkpointed state of a log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct OpenLog {
    /// Everything below it was synced.
    pub recovery_point: Offset,
    /// The first offset in the log. An empty log starts here.
    pub log_start: Offset,
    /// After a clean shutdown the files are trusted.
    pub clean_shutdown: bool,
}

/// What else [`Log::open_with`] needs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Recovery {
    /// Whether to fill [`LoadedLog::batches`], which takes memory for each batch.
    pub(crate) lists_batches: bool,
    /// Kafka's log cleaner may have removed the last batches of the segments below this offset.
    pub(crate) cleaned: Offset,
    /// `None` trusts all synced segments.
    pub(crate) checksums: Option<Checksums>,
    /// The log was durable below this offset. If it ends earlier, it is `Corrupt`, and keeps its batches.
    pub(crate) durable_end: Offset,
    /// The same if it has lost its first segment. The log start must be checkpointed before each deletion.
    pub(crate) checks_start: bool,
}

/// The state of a log after it was opened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoadedLog {
    pub log_start: Offset,
    /// Exclusive.
    pub log_end: Offset,
    /// The number of bytes that recovery removed.
    pub truncated_bytes: u64,
    /// The first offset of the segments that were read again, if any.
    pub recovered_from: Option<Offset>,
    /// All batches of the segments that were read again, in order. For earlier ones, see [`Log::scan`].
    pub batches: Vec<BatchSummary>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Truncation {
    /// The old log end (exclusive).
    pub from: Offset,
    /// The new log end (exclusive). Lower than requested if no batch ended exactly there.
    pub to: Offset,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SegmentInfo {
    /// The first offset that the segment can contain.
    pub base: Offset,
    /// The start of the next segment, or the end of the log.
    pub end: Offset,
    pub size: u64,
    /// In milliseconds; `None` without timestamps.
    pub max_timestamp: Option<i64>,
}

/// The position of a recent batch.
#[derive(Clone, Copy)]
struct TailBatch {
    segment: Offset,
    base: Offset,
    end: Offset,
    position: u64,
    size: u64,
}

/// The number of recent batches whose positions are kept. Followers and consumers that keep up read only these.
const TAIL: usize = 256;

/// See the module's documentation.
pub struct Log {
    env: SharedEnv,
    dir: PathBuf,
    config: LogConfig,
    /// Sorted by base offset, and never empty. The last one is active.
    pub(super) segments: Vec<Segment>,
    /// The first offset that can be read.
    log_start: Offset,
    /// The log end (exclusive). Readers get nothing beyond it, even if the file is longer.
    end: Offset,
    /// Everything below it was synced. Never greater than `end`.
    recovery_point: Offset,
    /// The latest batches.
    tail: VecDeque<TailBatch>,
    recent: RecentWrites,
    /// The number of truncations. A flush that began before one does not cover later writes.
    truncations: u64,
    /// The number of created and removed files, and how many of these changes were synced.
    names: u64,
    names_synced: u64,
    /// The random number from which the jitter of the active segment follows, once it is needed.
    jitter: Option<u64>,
}

impl Log {
    /// Opens the log in `dir`, or creates it, and recovers it after an unclean end.
    ///
    /// # Errors
    /// `Corrupt` if synced bytes in a segment before the last one are invalid. A truncation there would lose acknowledged records.
    pub async fn open(
        env: SharedEnv,
        dir: &Path,
        config: LogConfig,
        opening: OpenLog,
    ) -> Result<(Log, LoadedLog), StorageError> {
        Log::open_with(env, dir, config, opening, Recovery { lists_batches: true, ..Recovery::default() }).await
    }

    pub(crate) async fn open_with(
        env: SharedEnv,
        dir: &Path,
        config: LogConfig,
        opening: OpenLog,
        recovery: Recovery,
    ) -> Result<(Log, LoadedLog), StorageError> {
        let loaded = recovery::load(&env, dir, &config, opening, recovery).await?;
        let mut log = Log {
            env,
            dir: dir.to_owned(),
            config,
            segments: loaded.segments,
            log_start: opening.log_start,
            end: Offset::ZERO,
            recovery_point: opening.recovery_point,
            tail: VecDeque::new(),
            recent: RecentWrites::default(),
            truncations: 0,
            names: 1,
            names_synced: 0,
            jitter: None,
        };
        log.resume_active().await?;
        if log.end < opening.log_start {
            // Everything below the log's start was deleted. The log continues there.
            log.truncate_fully_and_start_at(opening.log_start).await?;
        }
        log.log_start = opening.log_start.max(log.segments[0].base);
        log.recovery_point = opening.recovery_point.min(log.end);
        // The next flush must cover everything that was not synced.
        let unsynced = log.holding(log.recovery_point);
        if log.recovery_point < log.end {
            log.segments[unsynced..].iter_mut().for_each(|segment| segment.changes += 1);
        }
        let report = LoadedLog {
            log_start: log.log_start,
            log_end: log.end,
            truncated_bytes: loaded.truncated_bytes,
            recovered_from: loaded.recovered_from,
            batches: loaded.batches,
        };
        Ok((log, report))
    }

    #[must_use]
    pub fn log_start(&self) -> Offset {
        self.log_start
    }

    /// Exclusive.
    #[must_use]
    pub fn log_end(&self) -> Offset {
        self.end
    }

    /// Everything below it was synced. The recovery point checkpoint contains it.
    #[must_use]
    pub fn recovery_point(&self) -> Offset {
        self.recovery_point
    }

    /// The size of all batches in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size).sum()
    }

    /// The base offset of the active segment.
    #[must_use]
    pub(crate) fn active_base(&self) -> Offset {
        self.active().base
    }

    #[must_use]
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Whether each file of the log has a copy of the same length.
    pub(crate) fn is_copied_to(&self, copies: &CopiedFiles) -> bool {
        self.segments.iter().flat_map(Segment::files).all(|(file, path)| {
            path.file_name().and_then(|name| copies.get(name.to_str()?)).is_some_and(|copy| copy.len() == file.len())
        })
    }

    /// Continues in synced copies of its files, which are in `dir`.
    pub(crate) fn move_to(&mut self, dir: PathBuf, copies: &CopiedFiles) {
        self.segments.iter_mut().for_each(|segment| segment.move_to(&dir, copies));
        (self.dir, self.names_synced) = (dir, self.names);
    }

    /// Applies a new topic configuration from the next append on.
    pub(crate) fn set_config(&mut self, config: LogConfig) {
        self.config = config;
    }

    /// Oldest first. The last one is active.
    #[must_use]
    pub fn segments(&self) -> Vec<SegmentInfo> {
        let ends = self.segments.iter().skip(1).map(|next| next.base).chain([self.end]);
        let info = |(segment, end): (&Segment, Offset)| SegmentInfo {
            base: segment.base,
            end,
            size: segment.size,
            max_timestamp: segment.max_timestamp.map(|max| max.timestamp),
        };
        self.segments.iter().zip(ends).map(info).collect()
    }

    /// Appends batches with one write per segment. The future must not be dropped before it is ready, which it usually is when
    /// first polled. After an error, [`Log::log_end`] shows which batches are in the log.
    ///
    /// # Panics
    /// If an offset is lower than the log end.
    pub async fn append(&mut self, mut batches: Vec<LogBatch>) -> Result<(), StorageError> {
        let mut batches = batches.as_mut_slice();
        while let Some(LogBatch { summary, .. }) = batches.first() {
            assert!(
                summary.base_offset >= self.end,
                "append at {} to a log that ends at {}",
                summary.base_offset,
                self.end
            );
            if !self.config.segment_jitter.is_zero() {
                self.jitter.get_or_insert_with(|| self.env.entropy("log/jitter").next_u64());
            }
            if self.should_roll(summary) {
                // Offsets in a segment are relative to its base offset and have 31 bits.
                let least = summary.last_from(summary.base_offset) + -i64::from(i32::MAX);
                // Rare steps are boxed, because each append moves this future.
                Box::pin(self.roll(self.end.max(least))).await?;
            }
            let active = self.active();
            let (mut size, base) = (active.size, active.base);
            let mut count = 0;
            for batch in &*batches {
                let summary = &batch.summary;
                let fits = size + u64::from(summary.size) <= self.config.segment_bytes
                    && relative(base, summary.last_from(summary.base_offset)).is_some();
                if count > 0 && !fits {
                    break;
                }
                size += u64::from(summary.size);
                count += 1;
            }
            let (fitting, rest) = batches.split_at_mut(count);
            self.append_to_active(fitting).await?;
            batches = rest;
        }
        Ok(())
    }

    async fn append_to_active(&mut self, batches: &mut [LogBatch]) -> Result<(), StorageError> {
        let mut bytes = Vec::with_capacity(2 * batches.len());
        let mut aborts = false;
        let mut end = self.end;
        for LogBatch { summary, parts, aborted } in &mut *batches {
            assert!(summary.base_offset >= end, "append at {} after a batch that ends at {end}", summary.base_offset);
            end = summary.end_offset();
            assert_eq!(parts.iter().map(Bytes::len).sum::<usize>(), summary.size as usize);
            bytes.extend(parts.iter_mut().filter(|part| !part.is_empty()).map(std::mem::take));
            aborts |= aborted.is_some();
        }
        self.recent.add(self.end, self.env.mono());
        let interval = self.config.index_interval_bytes;
        if aborts {
            Box::pin(self.open_aborted(self.segments.len() - 1)).await?;
        }
        let active = self.segments.last_mut().expect("never empty");
        let (segment, mut position) = (active.base, active.size);
        let outcome = active.append(batches, bytes, interval).await;
        if active.max_timestamp.is_none() {
            active.written_ms = self.env.wall().0;
        }
        // Batches in the file belong to the log even if an index could not be written. Otherwise their offsets would be used twice
        // (KAFKA-7866).
        if active.size > position {
            for LogBatch { summary, .. } in &*batches {
                let (base, end, size) = (summary.base_offset, summary.end_offset(), u64::from(summary.size));
                self.remember(TailBatch { segment, base, end, position, size });
                position += size;
                self.end = end;
            }
        }
        outcome
    }

    /// Opens or creates the index of aborted transactions of a segment.
    async fn open_aborted(&mut self, segment: usize) -> Result<(), StorageError> {
        let segment = &mut self.segments[segment];
        if segment.aborted.is_none() {
            segment.open_aborted(self.env.disk(), &self.dir).await?;
            self.names += 1;
        }
        Ok(())
    }

    /// Completes the indexes of aborted transactions after [`Log::open`], which cannot know where a transaction began. `aborted` are
    /// those with a marker at or after [`LoadedLog::recovered_from`], in order.
    pub(crate) async fn restore_aborted(&mut self, aborted: Vec<AbortedTransaction>) -> Result<(), StorageError> {
        for one in aborted {
            let segment = self.holding(one.marker);
            self.open_aborted(segment).await?;
            self.segments[segment].restore_aborted(one).await?;
        }
        Ok(())
    }

    /// Prepares the search for aborted transactions in a read from `from`; `None` if there are none.
    #[must_use]
    pub(crate) fn aborted_from(&self, from: Offset) -> Option<AbortedSearch> {
        let segments = &self.segments[self.holding(from)..];
        let has_any = segments.iter().any(|segment| segment.aborted.as_ref().is_some_and(|index| index.count() > 0));
        has_any.then(|| AbortedSearch { segments: segments.iter().map(Segment::view).collect(), from })
    }

    fn should_roll(&self, batch: &BatchSummary) -> bool {
        let active = self.active();
        if relative(active.base, batch.last_from(batch.base_offset)).is_none() {
            return true;
        }
        if active.size == 0 {
            return false;
        }
        let waited_ms = match active.first_timestamp {
            Some(first) if batch.max_timestamp >= 0 => batch.max_timestamp.saturating_sub(first),
            _ => self.env.wall().0.saturating_sub(active.since.0),
        };
        let (index_bytes, segment_ms) = (self.config.segment_index_bytes, self.config.segment_ms.as_millis());
        let most_jitter = self.config.segment_jitter.as_millis().min(segment_ms);
        let jitter = self.jitter.and_then(|drawn| u128::from(drawn).checked_rem(most_jitter)).unwrap_or(0);
        active.size + u64::from(batch.size) > self.config.segment_bytes
            || u128::try_from(waited_ms).is_ok_and(|waited| waited > segment_ms - jitter)
            || (active.offsets.count() as u64 + 1) * 8 > index_bytes
            // The last entry is reserved for the largest timestamp.
            || (active.times.count() as u64 + 2) * 12 > index_bytes
    }

    async fn roll(&mut self, base: Offset) -> Result<(), StorageError> {
        // A new segment with the name of an empty one would be removed with it.
        let Segment { base: active, size, .. } = *self.active();
        assert!(
            base >= self.end && (size > 0 || base > active),
            "roll at {base} in a log that ends at {}, with {size} bytes in segment {active}",
            self.end
        );
        let env = self.env.clone();
        self.segments.last_mut().expect("never empty").seal().await?;
        let next = Segment::create(env.disk(), &self.dir, base, env.wall()).await?;
        self.names += 1;
        if self.active().size == 0
            && let Some(empty) = self.segments.pop()
        {
            // An empty segment would only cause trouble (KAFKA-6388).
            empty.remove(env.disk(), &self.dir).await?;
        }
        self.segments.push(next);
        self.jitter = None;
        Ok(())
    }

    /// Finds at most `max_bytes` bytes from the batch that contains `from` up to `up_to`. The last batch may be incomplete. If the
    /// first batch is larger than `max_bytes`, returns it completely with `min_one`, and nothing without.
    ///
    /// # Errors
    /// `OutOfRange` if `from` is not in the log.
    pub fn read(&self, from: Offset, max_bytes: usize, up_to: Offset, min_one: bool) -> Result<Read, StorageError> {
        if from < self.log_start || from > self.end {
            return Err(StorageError::OutOfRange { offset: from, log_start: self.log_start, log_end: self.end });
        }
        let is_at_roll = up_to < self.end && self.segments.len() > 1 && up_to == self.active_base();
        let up_to = if is_at_roll && planted(Bug::R20) { self.end } else { up_to.min(self.end) };
        if from >= up_to {
            return Ok(Read::Ready(Vec::new()));
        }
        let limits = Limits { from, up_to, max_bytes, min_one };
        let start = self.place(from);
        let bound = if up_to == self.end { Some(self.end_place()) } else { self.place(up_to) };
        let is_recent = self.recent.cover(from, self.env.mono());
        if is_recent && let (Some(start), Some(bound)) = (start, bound) {
            let files = self.segments.iter().map(|segment| (&segment.file, segment.size));
            return Ok(Read::Ready(slices(files, start, bound, limits)));
        }
        let first = start.map_or_else(|| self.holding(from), |place| place.segment);
        let segments = self.views(first, max_bytes.max(1));
        // If the segments end before the bound, read them to their end.
        let shift = |place: Place| Place { segment: place.segment - first, ..place };
        let last = segments.len() - 1;
        let reaches = bound.map_or_else(|| self.holding(up_to), |place| place.segment) - first <= last;
        let bound = match bound {
            Some(place) if reaches => Some(shift(place)),
            None if reaches => None,
            _ => Some(Place { segment: last, position: segments[last].size, size: 0 }),
        };
        Ok(match (start.map(shift), bound) {
            (Some(start), Some(bound)) if is_recent => Read::Ready(slices(files_of(&segments), start, bound, limits)),
            (start, bound) => {
                let end = self.segments.get(first + segments.len()).map_or(self.end, |next| next.base);
                Read::Search(ColdRead { segments, start, bound, limits, end, is_recent, truncations: self.truncations })
            }
        })
    }

    /// Whether the log still has the bytes that a read has seen.
    pub(crate) fn is_unchanged_since(&self, origin: &ReadOrigin) -> bool {
        origin.truncations == self.truncations
            && self.segments.iter().any(|segment| Arc::ptr_eq(&segment.file, &origin.file))
    }

    /// Reads the headers from the batch that contains `from` to the current end.
    #[must_use]
    pub(crate) fn scan(&self, from: Offset) -> Scan {
        let first = self.holding(from);
        Scan::new(self.segments[first..].iter().map(Segment::view).collect(), from)
    }

    /// Searches for the first record whose timestamp is not less than `timestamp`. `max_bytes` limits decompression.
    #[must_use]
    pub(crate) fn offset_for_timestamp(&self, timestamp: i64, max_bytes: usize) -> TimeSearch {
        self.time_search(Some(timestamp), max_bytes)
    }

    /// Searches for the first record with the largest timestamp in the log (KIP-734).
    #[must_use]
    pub(crate) fn offset_of_max_timestamp(&self, max_bytes: usize) -> TimeSearch {
        self.time_search(None, max_bytes)
    }

    fn time_search(&self, target: Option<i64>, max_bytes: usize) -> TimeSearch {
        let first = self.holding(self.log_start);
        let segments = self.segments[first..].iter().map(Segment::view).collect();
        TimeSearch { segments, target, log_start: self.log_start, max_bytes }
    }

    /// Moves the log's start up, never down. Returns whether it moved. [`Log::remove_segments_below_start`] frees the space.
    pub(crate) fn advance_log_start(&mut self, to: Offset) -> bool {
        assert!(to <= self.end, "log start {to} beyond the log end {}", self.end);
        let moved = to > self.log_start;
        self.log_start = self.log_start.max(to);
        moved
    }

    /// Removes the segments that end at or below the log's start, except the active one. Their files are left for
    /// [`RemovedSegments::retire`].
    pub(crate) fn remove_segments_below_start(&mut self) -> RemovedSegments {
        let count = self.segments.iter().skip(1).take_while(|next| next.base <= self.log_start).count();
        let segments = self.segments.drain(..count).collect();
        let first = self.segments[0].base;
        self.tail.retain(|batch| batch.segment >= first);
        RemovedSegments { env: self.env.clone(), dir: self.dir.clone(), segments }
    }

    /// Removes all batches that contain `offset` or later ones; `None` if there are none. Unlike Kafka's, the truncation is durable: a
    /// power loss cannot bring back records that the leader does not have.
    ///
    /// The recovery point moves back with the log's end. **Checkpoint it before the next append.** Otherwise, after a power loss, the
    /// old checkpoint would count bytes as synced that never were (KAFKA-10101).
    pub(crate) async fn truncate_to(&mut self, offset: Offset) -> Result<Option<Truncation>, StorageError> {
        let from = self.end;
        if offset >= from {
            return Ok(None);
        }
        if offset < self.segments[0].base {
            self.truncate_fully_and_start_at(offset).await?;
            return Ok(Some(Truncation { from, to: offset }));
        }
        let number = self.holding(offset);
        let views = [self.segments[number].view()];
        let (position, beyond) = match find(&views, offset).await? {
            Some((place, header)) => (place.position, offset.min(header.base())),
            None => (views[0].size, offset),
        };
        self.truncations += 1;
        self.end = beyond;
        self.tail.clear();
        // Remove the latest segment first, so that a crash leaves a shorter log and not a gap.
        while self.segments.len() > number + 1 {
            self.remove_last().await?;
        }
        self.sync_names().await?;
        self.segments[number].truncate(position, beyond).await?;
        // The log ends where its last batch ends, even if compaction removed later offsets. A new segment that started elsewhere
        // would look, after a crash, as if the end of the previous one were lost.
        self.resume_active().await?;
        let to = self.end;
        self.log_start = self.log_start.min(to);
        self.recovery_point = self.recovery_point.min(to);
        Ok(Some(Truncation { from, to }))
    }

    /// Removes all batches. The log continues at `offset`. As after [`Log::truncate_to`], checkpoint the recovery point before the
    /// next append.
    pub(crate) async fn truncate_fully_and_start_at(&mut self, offset: Offset) -> Result<(), StorageError> {
        self.truncations += 1;
        self.tail.clear();
        (self.end, self.log_start) = (offset, offset);
        self.recovery_point = self.recovery_point.min(offset);
        while !self.segments.is_empty() {
            self.remove_last().await?;
        }
        let env = self.env.clone();
        self.segments.push(Segment::create(env.disk(), &self.dir, offset, env.wall()).await?);
        self.names += 1;
        self.sync_names().await
    }

    async fn sync_names(&mut self) -> Result<(), StorageError> {
        if self.names != self.names_synced {
            self.env.disk().sync_dir(&self.dir).await.doing("sync", &self.dir)?;
            self.names_synced = self.names;
        }
        Ok(())
    }

    async fn remove_last(&mut self) -> Result<(), StorageError> {
        if let Some(segment) = self.segments.pop() {
            self.names += 1;
            segment.remove(self.env.disk(), &self.dir).await?;
        }
        Ok(())
    }

    /// Prepares a flush of the current log, which runs while the log accepts appends. Pass its result to [`Log::flushed`].
    #[must_use]
    pub fn flush(&self) -> Flush {
        let dirty = self.segments.iter().filter(|segment| segment.is_dirty());
        Flush {
            env: self.env.clone(),
            files: dirty.clone().flat_map(Segment::files).collect(),
            dir: (self.names != self.names_synced).then(|| self.dir.clone()),
            flushed: Flushed {
                end: self.end,
                truncations: self.truncations,
                names: self.names,
                changes: dirty.map(|segment| (segment.base, segment.changes)).collect(),
            },
        }
    }

    /// Records a flush. Moves the recovery point up, unless the log was truncated since the flush began.
    pub fn flushed(&mut self, flushed: Flushed) {
        if flushed.truncations != self.truncations {
            return;
        }
        assert!(flushed.end <= self.end, "a flush up to {} of a log that ends at {}", flushed.end, self.end);
        self.names_synced = self.names_synced.max(flushed.names);
        for (base, changes) in flushed.changes {
            if let Ok(number) = self.segments.binary_search_by_key(&base, |segment| segment.base) {
                self.segments[number].changes_synced = changes;
            }
        }
        self.recovery_point = self.recovery_point.max(flushed.end.min(self.end));
    }

    pub(crate) async fn flush_now(&mut self) -> Result<(), StorageError> {
        let flushed = self.flush().run().await?;
        self.flushed(flushed);
        Ok(())
    }

    /// Writes the last index entries and syncs everything, for a clean shutdown.
    pub async fn close(mut self) -> Result<Offset, StorageError> {
        self.segments.last_mut().expect("never empty").seal().await?;
        self.flush_now().await?;
        Ok(self.recovery_point)
    }

    /// The same, and writes the checksums of all segments.
    pub(crate) async fn close_listed(self) -> Result<Offset, StorageError> {
        let (env, mut listing) = (self.env.clone(), self.listing());
        listing.segments.extend((self.active().size > 0).then(|| Finished::new(self.active(), None)));
        let recovery_point = self.close().await?;
        listing.write(env.disk(), &|_| false).await.map(|()| recovery_point)
    }

    /// Prepares the checksums of the segments before the active one.
    pub(crate) fn listing(&self) -> Listing {
        let segments = self.segments.windows(2).map(|pair| Finished::new(&pair[0], Some(pair[1].base))).collect();
        Listing { dir: self.dir.clone(), segments, active: self.active_base() }
    }

    /// The lowest offset at which the log can end after a truncation to `offset`.
    pub(crate) fn base_below(&self, offset: Offset) -> Offset {
        if offset < self.first_base() { Offset::ZERO } else { self.segments[self.holding(offset)].base }
    }

    /// Reads the end of the active segment from its file.
    async fn resume_active(&mut self) -> Result<(), StorageError> {
        self.tail.clear();
        let mut tail = Vec::new();
        let active = self.segments.last_mut().expect("never empty");
        let segment = active.base;
        let end = active
            .resume(|header, position| {
                let (base, end, size) = (header.base(), header.end_offset(), header.size() as u64);
                tail.push(TailBatch { segment, base, end, position, size });
            })
            .await?;
        self.end = end;
        for batch in tail {
            self.remember(batch);
        }
        Ok(())
    }

    fn remember(&mut self, batch: TailBatch) {
        if self.tail.len() == TAIL {
            self.tail.pop_front();
        }
        self.tail.push_back(batch);
    }

    /// Returns the first recent batch that ends after `offset`, or the log's end; `None` if the position is not in memory.
    fn place(&self, offset: Offset) -> Option<Place> {
        let first = self.tail.front()?;
        if offset < first.base {
            return None;
        }
        let number = match self.tail.back() {
            Some(last) if last.base == offset => self.tail.len() - 1,
            _ => self.tail.partition_point(|batch| batch.end <= offset),
        };
        let Some(batch) = self.tail.get(number) else { return Some(self.end_place()) };
        let segment = self.segments.binary_search_by_key(&batch.segment, |segment| segment.base).ok()?;
        Some(Place { segment, position: batch.position, size: batch.size })
    }

    fn end_place(&self) -> Place {
        Place { segment: self.segments.len() - 1, position: self.active().size, size: 0 }
    }

    /// The index of the last segment that begins at or before `offset`.
    fn holding(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }

    /// Returns the segments from `first` on that a read of `max_bytes` can reach.
    fn views(&self, first: usize, max_bytes: usize) -> Vec<SegmentView> {
        let mut budget = max_bytes as u64;
        let mut views = vec![self.segments[first].view()];
        for segment in &self.segments[first + 1..] {
            if budget == 0 {
                break;
            }
            views.push(segment.view());
            budget = budget.saturating_sub(segment.size);
        }
        views
    }

    fn active(&self) -> &Segment {
        self.segments.last().expect("never empty")
    }
}

/// Segments that are no longer part of their log.
#[must_use]
pub(crate) struct RemovedSegments {
    env: SharedEnv,
    dir: PathBuf,
    segments: Vec<Segment>,
}

impl RemovedSegments {
    /// Deletes the files at once.
    #[cfg(test)]
    pub(crate) async fn delete(self) -> Result<usize, StorageError> {
        let count = self.segments.len();
        for segment in self.segments {
            segment.remove(self.env.disk(), &self.dir).await?;
        }
        Ok(count)
    }
}

/// See [`Log::flush`].
pub struct Flush {
    env: SharedEnv,
    files: Vec<(Arc<dyn File>, PathBuf)>,
    /// The directory, if files were created or removed.
    dir: Option<PathBuf>,
    flushed: Flushed,
}

/// The result of a [`Flush`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Flushed {
    end: Offset,
    truncations: u64,
    names: u64,
    /// The number of changes to each segment when the flush began.
    changes: Vec<(Offset, u64)>,
}

impl Flush {
    /// Syncs the files, then their directory. Without the latter, a power loss could remove a new segment with all its synced bytes
    /// (KAFKA-3968). After an error, the log directory must be taken offline.
    pub async fn run(self) -> Result<Flushed, StorageError> {
        for (file, path) in &self.files {
            file.sync_data().await.doing("sync", path)?;
        }
        if let Some(dir) = &self.dir
            && !planted(Bug::L03)
        {
            self.env.disk().sync_dir(dir).await.doing("sync", dir)?;
        }
        Ok(self.flushed)
    }
}

impl Flushed {
    /// The log end when the flush began.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.end
    }
}
