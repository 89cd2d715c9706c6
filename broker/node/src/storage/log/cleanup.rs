//! What retention and the log cleaner need of a log.

use super::{Log, RemovedSegments};
use crate::storage::cleaner::{CleanedSegment, Cleaning, IoLimits};
use crate::storage::error::{Doing, StorageError};
use crate::storage::read::Scan;
use crate::storage::segment::Segment;
use crate::storage::swap::{self, Swap};
use broker_core::log::SegmentFacts;
use broker_core::log::compaction::Pass;
use broker_types::Offset;
use std::path::PathBuf;

impl Log {
    /// Oldest first. The last one is active.
    pub(crate) fn facts(&self) -> Vec<SegmentFacts> {
        let ends = self.segments.iter().skip(1).map(|next| next.base).chain([self.end]);
        let facts = |(segment, end): (&Segment, Offset)| SegmentFacts {
            base: segment.base,
            end,
            bytes: segment.size,
            index_bytes: (segment.offsets.count() * 8).max(segment.times.count() * 12) as u64,
            first_timestamp: segment.first_timestamp,
            newest: segment.max_timestamp.map_or(segment.written_ms, |max| max.timestamp),
        };
        self.segments.iter().zip(ends).map(facts).collect()
    }

    /// The base offset of the oldest segment. The log can start later.
    pub(crate) fn first_base(&self) -> Offset {
        self.segments[0].base
    }

    pub(crate) fn segment_count(&self) -> usize {
        self.segments.len()
    }

    /// Starts a new segment, so that the active one can be deleted.
    pub(crate) async fn roll_now(&mut self) -> Result<(), StorageError> {
        self.roll(self.end).await
    }

    /// Prepares a cleaning, which runs while the log accepts appends. It ends early once `goes_on` returns `false`.
    pub(crate) fn cleaning(
        &self,
        pass: Pass,
        limits: IoLimits,
        goes_on: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Cleaning {
        Cleaning {
            env: self.env.clone(),
            dir: self.dir.clone(),
            config: self.config,
            segments: self.segments.iter().map(Segment::view).collect(),
            facts: self.facts(),
            pass,
            limits,
            moved: (self.env.mono(), 0),
            goes_on: Box::new(goes_on),
        }
    }

    /// Reads from a cleaned segment from now on; `None` if the old ones were deleted meanwhile. The log must not have been truncated
    /// since [`Log::cleaning`]. Run the swap before anything else changes the files of sealed segments.
    pub(crate) fn replace(&mut self, CleanedSegment { mut segment, offsets }: CleanedSegment) -> Option<Swap> {
        let number = |base| self.segments.binary_search_by_key(&base, |segment| segment.base).ok();
        let (first, after) = (number(offsets.start)?, number(offsets.end)?);
        assert!(
            first < after && segment.base == offsets.start,
            "the cleaned segment {} cannot replace the offsets {offsets:?}",
            segment.base
        );
        segment.take_final_names(&self.dir);
        let old = self.segments.splice(first..after, [segment]);
        let others = old.skip(1).map(|old| old.base).collect();
        self.tail.retain(|batch| batch.segment >= offsets.end);
        Some(Swap { dir: self.dir.clone(), base: offsets.start, others })
    }
}

impl RemovedSegments {
    /// The base offset of the first one.
    pub(crate) fn start(&self) -> Option<Offset> {
        self.segments.first().map(|segment| segment.base)
    }

    /// Syncs them, and reads their headers from an offset on.
    pub(crate) async fn synced_scan(&self, from: Offset) -> Result<Scan, StorageError> {
        for segment in self.segments.iter().filter(|segment| segment.is_dirty()) {
            segment.sync().await?;
        }
        self.env.disk().sync_dir(&self.dir).await.doing("sync", &self.dir)?;
        let first = self.segments.partition_point(|segment| segment.base <= from).saturating_sub(1);
        Ok(Scan::new(self.segments[first..].iter().map(Segment::view).collect(), from))
    }

    /// Renames the files for a later deletion, and returns their new paths. Checkpoint the log's start first, and do
    /// not truncate the log before this ends: a new segment could have the name of a removed one.
    pub(crate) async fn retire(self) -> Result<Vec<PathBuf>, StorageError> {
        let bases: Vec<Offset> = self.segments.iter().map(|segment| segment.base).collect();
        swap::retire(self.env.disk(), &self.dir, &bases).await
    }

    /// Deletes one after the other durably, for a log without a checkpoint of its start. A power loss cannot leave a gap.
    pub(crate) async fn delete_in_order(self) -> Result<(), StorageError> {
        for segment in self.segments {
            segment.remove(self.env.disk(), &self.dir).await?;
            self.env.disk().sync_dir(&self.dir).await.doing("sync", &self.dir)?;
        }
        Ok(())
    }
}
