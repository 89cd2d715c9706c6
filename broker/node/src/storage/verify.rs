//! Verifies stored batches before a read returns them, unless this process has just written them.
//!
//! A disk can return other bytes than it was given, and many clients check no CRC. Recent batches come from the page
//! cache, and their CRCs were checked when they arrived, so readers that keep up pay nothing.

use super::error::{Doing, StorageError};
use super::offset_index::absolute;
use super::segment::{Place, SegmentView, scan_error};
use broker_types::{MonoTime, Offset};
use std::time::Duration;

/// A batch counts as recent for at least this long, and at most twice as long.
const PERIOD: Duration = Duration::from_secs(15);

/// The offsets at which the appends of the last two periods began, each with the time of that append.
#[derive(Default)]
pub(super) struct RecentWrites([Option<(Offset, MonoTime)>; 2]);

impl RecentWrites {
    /// Records an append to a log that ended at `end`.
    pub(super) fn add(&mut self, end: Offset, now: MonoTime) {
        let [_, latest] = self.0;
        if latest.is_none_or(|(first, began)| end < first || now >= began + PERIOD) {
            self.0 = [latest, Some((end, now))];
        }
    }

    /// Whether this process has recently written all batches from `offset` on.
    pub(super) fn cover(&self, offset: Offset, now: MonoTime) -> bool {
        self.0.iter().flatten().any(|(first, began)| *first <= offset && now < *began + 2 * PERIOD)
    }
}

/// The batches that one read would return.
pub(super) struct Verification<'a> {
    pub(super) segments: &'a [SegmentView],
    /// The offset at which the last of `segments` ends.
    pub(super) end: Offset,
    /// The first offset wanted.
    pub(super) from: Offset,
    pub(super) start: Place,
    /// The size of the read. A reader discards a batch that this size cuts off.
    pub(super) bytes: u64,
}

/// How far a verification has come.
#[derive(Default)]
struct Progress {
    intact_bytes: u64,
    /// Whether the read begins with the wanted offset.
    has_wanted_offset: bool,
}

impl Verification<'_> {
    /// Returns the number of bytes before the first damaged batch.
    ///
    /// # Errors
    /// `Corrupt` if the first batch is damaged.
    pub(super) async fn intact_bytes(&self) -> Result<u64, StorageError> {
        let mut progress = Progress::default();
        match self.walk(false, &mut progress).await {
            Err(StorageError::Corrupt { .. }) if progress.intact_bytes > 0 => {}
            result => result?,
        }

        // Compaction leaves gaps, but a damaged header can also hide the wanted batch.
        if !progress.has_wanted_offset {
            Verification { bytes: 0, ..*self }.walk(true, &mut Progress::default()).await?;
        }
        Ok(progress.intact_bytes)
    }

    /// Begins before the read, because the CRC does not cover a batch's offset, so only its neighbors vouch for that.
    async fn walk(&self, checks_skipped: bool, progress: &mut Progress) -> Result<(), StorageError> {
        let first = self.segments.partition_point(|view| view.base <= self.from).saturating_sub(1);
        for (number, view) in self.segments.iter().enumerate().skip(first) {
            let floor = view.offsets.floor(|entry| absolute(view.base, entry.relative) < self.from).await;
            let floor = floor.doing("search the index of", &view.path)?;
            let mut scan = view.scan(floor.map_or(0, |entry| u64::try_from(entry.position).unwrap_or(0)));
            let segment_end = self.segments.get(number + 1).map_or(self.end, |next| next.base);
            let failed = |error| scan_error(&view.path, error);

            let mut previous_end = view.base;
            loop {
                let position = scan.position();
                let is_read = (number, position) >= (self.start.segment, self.start.position);
                if is_read && progress.intact_bytes == self.bytes {
                    return Ok(());
                }
                let Some(header) = scan.next(false).await.map_err(failed)? else { break };
                if is_read && progress.intact_bytes + header.size() as u64 > self.bytes {
                    progress.intact_bytes = self.bytes;
                    return Ok(());
                }

                if is_read || checks_skipped {
                    scan.check_crc(position, &header).await.map_err(failed)?;
                    let follows_gap = header.base() > previous_end;
                    let next = if follows_gap { scan.clone().next(false).await.ok().flatten() } else { None };
                    let limit = next.map_or(segment_end, |next| next.base());
                    if header.base() < previous_end || header.end_offset() > limit {
                        let what = format!("the batch at byte {position} has a wrong offset");
                        return Err(StorageError::corrupt(&view.path, what));
                    }
                }
                if is_read {
                    progress.has_wanted_offset |= header.base() <= self.from;
                    progress.intact_bytes += header.size() as u64;
                }
                previous_end = header.end_offset();
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_is_recent_for_one_to_two_periods() {
        let at = |seconds| MonoTime(0) + Duration::from_secs(seconds);
        let mut recent = RecentWrites::default();
        assert!(!recent.cover(Offset(100), at(0)));

        for second in 0..=20 {
            recent.add(Offset(100 + second), at(second.cast_unsigned()));
        }
        let covered = |now| [99, 100, 114, 115].map(|offset| recent.cover(Offset(offset), at(now)));
        assert_eq!(covered(29), [false, true, true, true]);
        assert_eq!(covered(30), [false, false, false, true]);
        assert_eq!(covered(45), [false; 4]);
    }
}
