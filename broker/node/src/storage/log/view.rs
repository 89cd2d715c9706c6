//! The segments that a log has at one moment, for work that runs while it accepts appends.

use super::Log;
use crate::storage::read::{FileSlice, Scan};
use crate::storage::segment::{Segment, SegmentView};
use broker_types::Offset;
use std::path::PathBuf;

pub(crate) struct LogView {
    pub(crate) dir: PathBuf,
    pub(crate) start: Offset,
    pub(crate) index_interval_bytes: u64,
    /// Never empty.
    segments: Vec<SegmentView>,
}

impl Log {
    pub(crate) fn view(&self) -> LogView {
        let (segments, index_interval_bytes) =
            (self.segments.iter().map(Segment::view).collect(), self.config.index_interval_bytes);
        LogView { dir: self.dir.clone(), start: self.log_start, index_interval_bytes, segments }
    }
}

impl LogView {
    pub(crate) fn first_base(&self) -> Offset {
        self.segments[0].base
    }

    /// See [`Log::scan`].
    pub(crate) fn scan(&self, from: Offset) -> Scan {
        Scan::new(self.segments[self.holding(from)..].to_vec(), from)
    }

    /// All batches of a segment, and whether one of them aborts a transaction.
    pub(crate) fn segment(&self, base: Offset) -> (FileSlice, bool) {
        let segment = &self.segments[self.holding(base)];
        (FileSlice { file: segment.file.clone(), position: 0, len: segment.size as usize }, segment.aborted.is_some())
    }

    fn holding(&self, offset: Offset) -> usize {
        self.segments.partition_point(|segment| segment.base <= offset).saturating_sub(1)
    }
}
