//! Reads the sealed segments of a log and writes cleaned ones, while the log goes on. [`Pass`] decides what remains.

use super::batch_scan::ScanError;
use super::error::{Doing, StorageError};
use super::log_config::LogConfig;
use super::segment::{FILES, LogBatch, Segment, SegmentView, file_name, scan_error};
use super::swap::CLEANED;
use super::whole_file::{remove_if_there, with_suffix};
use broker_core::log::SegmentFacts;
use broker_core::log::compaction::{self, Decision, Keyed, Pass, Remains};
use broker_env::SharedEnv;
use broker_planted::{Bug, planted};
use broker_types::{AbortedTransaction, MonoTime, Offset};
use broker_wire::record_batch::{
    BatchError, BatchHeader, HEADER_LEN, RecordBatch, UnpackedRecord, split_replicated_batches,
};
use bytes::Bytes;
use std::ops::Range;
use std::path::PathBuf;
use std::task::Poll;
use std::time::Duration;

/// The largest decompressed batch that the cleaner reads.
const MAX_UNPACKED: usize = 256 << 20;

/// How fast one cleaning reads and writes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IoLimits {
    /// The size of one read. A larger batch is read whole.
    pub(crate) read_bytes: usize,
    /// For reads and writes together.
    pub(crate) bytes_per_second: u64,
}

/// One cleaning of a log. See [`super::Log::cleaning`].
pub(crate) struct Cleaning {
    pub(super) env: SharedEnv,
    pub(super) dir: PathBuf,
    pub(super) config: LogConfig,
    /// All segments, because the marker of a transaction can be in any later one.
    pub(super) segments: Vec<SegmentView>,
    pub(super) facts: Vec<SegmentFacts>,
    pub(super) pass: Pass,
    pub(super) limits: IoLimits,
    /// When it began, and the bytes that it has read and written since.
    pub(super) moved: (MonoTime, u64),
    /// Whether the cleaning is still wanted. It is asked between two reads.
    pub(super) goes_on: Box<dyn Fn() -> bool + Send + Sync>,
}

/// A synced segment that can replace those with these offsets. See [`super::Log::replace`].
pub(crate) struct CleanedSegment {
    pub(super) segment: Segment,
    pub(crate) offsets: Range<Offset>,
}

impl Cleaning {
    /// Reads the keys of the dirty part. Returns the groups of segments to rewrite, in order.
    pub(crate) async fn map(&mut self) -> Result<Vec<Range<usize>>, StorageError> {
        let dirty = self.pass.dirty();
        let first = self.facts.partition_point(|segment| segment.end <= dirty.start);
        'full: for number in first..self.facts.partition_point(|segment| segment.base < dirty.end) {
            self.begin_segment(number).await?;
            let mut position = 0;
            while let Some(batches) = self.read(number, &mut position).await? {
                for batch in batches.iter().filter(|batch| batch.header().end_offset() > dirty.start) {
                    if !self.map_batch(batch).map_err(|error| self.damaged(number, batch, &error))? {
                        break 'full;
                    }
                }
            }
        }
        let LogConfig { segment_bytes, segment_index_bytes, .. } = self.config;
        Ok(compaction::groups(&self.facts, self.until(), segment_bytes, segment_index_bytes))
    }

    fn map_batch(&mut self, batch: &RecordBatch) -> Result<bool, BatchError> {
        if !self.pass.needs_records(&batch.header().summary()) {
            return Ok(true);
        }
        Ok(self.pass.map(batch.unpack(MAX_UNPACKED)?.records()?.iter().map(keyed)))
    }

    /// The first offset that this cleaning leaves dirty.
    pub(crate) fn until(&self) -> Offset {
        self.pass.dirty().end
    }

    /// How full the map is.
    pub(crate) fn map_percent(&self) -> u64 {
        self.pass.map_percent()
    }

    /// Writes what remains of a group. After an error, or if the log does not take the segment, call [`Self::discard`].
    ///
    /// Returns `None` for one small, clean segment that loses nothing. With a small map, each of many passes would write it again.
    pub(crate) async fn rewrite(&mut self, group: Range<usize>) -> Result<Option<CleanedSegment>, StorageError> {
        let offsets = self.facts[group.start].base..self.facts[group.end - 1].end;
        let may_stay = group.len() == 1 && offsets.end <= self.pass.dirty().start;
        let mut written = None;
        self.pass.begin_group();
        let last = group.clone().rfind(|number| self.segments[*number].size > 0);
        for number in group.clone() {
            self.begin_segment(number).await?;
            let mut position = 0;
            while let Some(batches) = self.read(number, &mut position).await? {
                let ends_group = last == Some(number) && position == self.segments[number].size;
                let mut kept = Vec::with_capacity(batches.len());
                for (index, batch) in batches.iter().enumerate() {
                    let cleaned = self.clean(batch, ends_group && index + 1 == batches.len());
                    kept.extend(cleaned.map_err(|error| self.damaged(number, batch, &error))?);
                }
                let bytes: Vec<Bytes> = kept.iter_mut().map(|batch| std::mem::take(&mut batch.parts[0])).collect();
                let is_whole = ends_group && written.is_none();
                if may_stay && is_whole && batches.into_iter().map(RecordBatch::into_bytes).eq(bytes.iter()) {
                    return Ok(None);
                }

                let segment = match &mut written {
                    Some(segment) => segment,
                    None => written.insert(self.create(&group).await?),
                };
                self.moved.1 += bytes.iter().map(|part| part.len() as u64).sum::<u64>();
                if !kept.is_empty() {
                    segment.append(&kept, bytes, self.config.index_interval_bytes).await?;
                }
            }
        }

        let mut segment = match written {
            Some(segment) => segment,
            None => self.create(&group).await?,
        };
        segment.written_ms = self.facts[group.end - 1].newest;
        segment.seal().await?;
        if !planted(Bug::Z17) {
            segment.sync().await?;
        }
        Ok(Some(CleanedSegment { segment, offsets }))
    }

    async fn create(&self, group: &Range<usize>) -> Result<Segment, StorageError> {
        let (env, base) = (&self.env, self.facts[group.start].base);
        let mut segment = Segment::create_as(env.disk(), &self.dir, base, CLEANED, env.wall()).await?;
        // An empty index replaces that of the first old segment.
        if self.segments[group.clone()].iter().any(|old| old.aborted.is_some()) {
            segment.create_aborted_as(env.disk(), &self.dir, CLEANED).await?;
        }
        Ok(segment)
    }

    /// Removes the files that [`Self::rewrite`] has written.
    pub(crate) async fn discard(&self, group: &Range<usize>) -> Result<(), StorageError> {
        for suffix in FILES {
            let path = with_suffix(&file_name(&self.dir, self.facts[group.start].base, suffix), CLEANED);
            remove_if_there(self.env.disk(), &path).await?;
        }
        Ok(())
    }

    fn clean(&mut self, batch: &RecordBatch, is_last: bool) -> Result<Option<LogBatch>, BatchError> {
        let (summary, horizon) = (batch.header().summary(), batch.header().delete_horizon());
        let is_read = summary.is_control || self.pass.needs_records(&summary);
        let unpacked = is_read.then(|| batch.unpack(MAX_UNPACKED)).transpose()?;
        let mut records = unpacked.as_ref().map(|unpacked| unpacked.records()).transpose()?.unwrap_or_default();
        let Decision { remains, aborted } = self.pass.clean(&summary, horizon, &mut records, keyed, is_last);
        let new = match (remains, &unpacked) {
            (Remains::Nothing, _) => return Ok(None),
            (Remains::Records { horizon }, Some(unpacked)) => unpacked.rewritten(&records, horizon)?,
            (Remains::Header, _) => batch.emptied(),
            (Remains::Placeholder, _) => batch.placeholder(),
            _ => batch.clone(),
        };
        Ok(Some(LogBatch { summary: new.header().summary(), parts: [new.into_bytes(), Bytes::new()], aborted }))
    }

    /// Gives the pass the aborted transactions that reach into a segment.
    async fn begin_segment(&mut self, number: usize) -> Result<(), StorageError> {
        let end = self.facts[number].end;
        let mut found: Vec<AbortedTransaction> = Vec::new();
        'all: for view in &self.segments[number..] {
            let Some(index) = &view.aborted else { continue };
            let mut at = 0;
            loop {
                let entries = index.read_from(at).await.doing("read", &view.path)?;
                at += entries.len();
                found.extend(entries.iter().filter(|entry| entry.first < end));
                match entries.last() {
                    Some(last) if last.marker >= end && last.last_stable_offset >= end => break 'all,
                    Some(_) => {}
                    None => break,
                }
            }
        }
        self.pass.begin_segment(&found);
        Ok(())
    }

    /// Reads the next batches of a segment, and checks their CRCs. `None` at its end.
    async fn read(&mut self, number: usize, position: &mut u64) -> Result<Option<Vec<RecordBatch>>, StorageError> {
        self.pace().await?;
        let view = &self.segments[number];
        let left = usize::try_from(view.size - *position).unwrap_or(usize::MAX);
        if left == 0 {
            return Ok(None);
        }
        let bad = |error: BatchError| scan_error(&view.path, ScanError::Bad(error));
        let read = async |len| view.file.read_at(*position, len).await.doing("read", &view.path);
        let mut bytes = read(left.min(self.limits.read_bytes.max(HEADER_LEN))).await?;
        let need = BatchHeader::parse(&bytes).map_err(bad)?.size();
        if need > bytes.len() && need <= left {
            bytes = read(need).await?;
        }
        let have = bytes.len();
        let batches = split_replicated_batches(bytes).map_err(bad)?;
        if batches.is_empty() {
            return Err(bad(BatchError::Truncated { need, have }));
        }
        let size: u64 = batches.iter().map(|batch| batch.size() as u64).sum();
        *position += size;
        self.moved.1 += size;
        Ok(Some(batches))
    }

    /// Keeps the rate, and lets other tasks run: reads from the page cache never wait.
    async fn pace(&self) -> Result<(), StorageError> {
        let (began, bytes) = self.moved;
        let micros = bytes.saturating_mul(1_000_000) / self.limits.bytes_per_second.max(1);
        let due = began + Duration::from_micros(micros);
        if due > self.env.mono() {
            self.env.timer(due).await;
        } else {
            yield_now().await;
        }
        if (self.goes_on)() { Ok(()) } else { Err(std::io::ErrorKind::Interrupted.into()).doing("clean", &self.dir) }
    }

    fn damaged(&self, number: usize, batch: &RecordBatch, error: &BatchError) -> StorageError {
        let what = format!("the batch at offset {} cannot be read: {error}", batch.header().base());
        StorageError::corrupt(&self.segments[number].path, what)
    }
}

fn keyed<'a>(record: &UnpackedRecord<'a>) -> Keyed<'a> {
    Keyed { offset: record.offset, key: record.key, is_tombstone: record.is_tombstone }
}

/// Lets the other tasks run once, on any executor.
async fn yield_now() {
    let mut has_yielded = false;
    std::future::poll_fn(|cx| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
