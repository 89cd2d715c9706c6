//! Finds aborted transactions, so that consumers with `read_committed` can skip their records.

use super::error::{Doing, StorageError};
use super::offset_index::absolute;
use super::read::FileSlice;
use super::segment::{SegmentView, scan_error};
use broker_types::{AbortedTransaction, Offset};
use std::sync::Arc;

/// Finds the aborted transactions that have records in what was read. See [`super::Log::aborted_from`].
pub(crate) struct AbortedSearch {
    /// The segment that contains `from`, and all later ones.
    pub(super) segments: Vec<SegmentView>,
    pub(super) from: Offset,
}

impl AbortedSearch {
    /// `slices` are the records that were read, beginning with the batch that contains `from`. A transaction that began earlier is
    /// found as well.
    pub async fn run(self, slices: &[FileSlice]) -> Result<Vec<AbortedTransaction>, StorageError> {
        let Some(end) = self.end_of(slices).await? else { return Ok(Vec::new()) };
        self.below(end).await
    }

    /// Those that began below `end`, which may be in the object store.
    pub(crate) async fn below(self, end: Offset) -> Result<Vec<AbortedTransaction>, StorageError> {
        let mut found = Vec::new();
        for view in &self.segments {
            let Some(index) = &view.aborted else { continue };
            let mut at = index.partition(|entry| entry.marker < self.from).await.doing("search", &view.path)?;
            loop {
                let entries = index.read_from(at).await.doing("read", &view.path)?;
                if entries.is_empty() {
                    break;
                }
                at += entries.len();
                for entry in entries {
                    if entry.first < end {
                        found.push(entry);
                    }
                    if entry.last_stable_offset >= end {
                        return Ok(found);
                    }
                }
            }
        }
        Ok(found)
    }

    /// The end of the last batch that `slices` contain, even if only partly.
    async fn end_of(&self, slices: &[FileSlice]) -> Result<Option<Offset>, StorageError> {
        let Some(last) = slices.last() else { return Ok(None) };
        let Some(view) = self.segments.iter().find(|view| Arc::ptr_eq(&view.file, &last.file)) else { return Ok(None) };
        let bound = last.position + last.len as u64;
        let position = |entry: i32| u64::try_from(entry).unwrap_or(0);
        let floor = view.offsets.floor(|entry| position(entry.position) < bound).await.doing("search", &view.path)?;
        let mut scan = view.scan(floor.map_or(0, |entry| position(entry.position)));
        let mut end = floor.map_or(view.base, |entry| absolute(view.base, entry.relative));
        while scan.position() < bound {
            match scan.next(false).await.map_err(|error| scan_error(&view.path, error))? {
                Some(header) => end = header.end_offset(),
                None => break,
            }
        }
        Ok(Some(end))
    }
}
