//! What a replica copies, takes off its disk, lets expire and deletes from the store.

use super::{Piece, RemoteLog, RemoteSegment};
use crate::log::{LogState, Retention, SegmentFacts};
use broker_planted::{Bug, planted};
use broker_types::observation::RemoteState;
use broker_types::{LeaderEpoch, Offset, WallTime};
use std::sync::Arc;

/// Both tiers of one replica.
#[derive(Clone, Copy)]
pub struct Tiers<'a> {
    pub log: &'a LogState,
    /// The last one is active.
    pub local: &'a [SegmentFacts],
    pub remote: &'a RemoteLog,
}

impl<'a> Tiers<'a> {
    /// The first local offset that is not in the store.
    #[must_use]
    pub fn copied_end(self) -> Offset {
        self.remote.copied_until(self.log.epochs(), self.log.local_start()..self.log.offsets().high_watermark)
    }

    /// The closed segments that the store lacks, oldest first.
    pub fn uncopied(self) -> impl Iterator<Item = &'a SegmentFacts> {
        let copied = self.copied_end();
        self.closed().iter().filter(move |segment| segment.end > copied)
    }

    /// The segment that a leader copies next. All its transactions must have ended.
    #[must_use]
    pub fn next_copy(self) -> Option<&'a SegmentFacts> {
        // Otherwise a store that refuses puts and deletes would add a segment to every broker's list with each attempt.
        let has_failed = |segment: &Arc<RemoteSegment>| {
            segment.state == RemoteState::DeleteStarted && segment.contents.objects.is_empty()
        };
        if self.remote.segments().any(has_failed) {
            return None;
        }
        self.uncopied().next().filter(|segment| segment.end <= self.log.ends().last_stable_offset)
    }

    /// The new local start, if local retention no longer needs the segments below `due`.
    #[must_use]
    pub fn offload_until(self, due: Offset) -> Option<Offset> {
        let mut copied = self.copied_end();
        let finished = self.remote.segments().filter(|segment| segment.state == RemoteState::CopyFinished);
        if let Some(highest) = finished.last().filter(|last| last.end > copied && due > copied && planted(Bug::D17)) {
            copied = highest.end;
        }
        let ends = self.closed().iter().map(|segment| segment.end);
        ends.take_while(|end| *end <= due.min(copied)).last().filter(|end| *end > self.log.local_start())
    }

    /// The copies on which the replica would depend after [`Self::offload_until`].
    #[must_use]
    pub fn copies_below(self, due: Offset) -> Vec<Piece> {
        let until = self.offload_until(due).unwrap_or_default();
        self.remote.pieces(self.log.epochs(), self.log.local_start()..until).collect()
    }

    /// The new log start by the retention of both tiers. Only the leader decides it.
    #[must_use]
    pub fn expired_until(self, retention: Retention, now: WallTime) -> Option<Offset> {
        let (offsets, local_start) = (self.log.offsets(), self.log.local_start());
        let pieces = self.remote.pieces(self.log.epochs(), offsets.log_start..local_start);
        let remote = pieces.map(|piece| SegmentFacts {
            base: piece.offsets.start,
            end: piece.offsets.end,
            // The size of a part is unknown, and a guess that is too high would delete too much.
            bytes: if piece.offsets == (piece.segment.base..piece.segment.end) { piece.segment.bytes } else { 0 },
            index_bytes: 0,
            first_timestamp: None,
            newest: piece.segment.max_timestamp,
        });
        let mut all: Vec<SegmentFacts> = remote.collect();
        // The age of the records in a hole is unknown.
        if all.last().map_or(offsets.log_start, |last| last.end) == local_start {
            let copied = self.copied_end();
            all.extend(self.local.iter().map(|segment| {
                let is_doubled = retention.bytes.is_some() && segment.end <= copied && planted(Bug::D07);
                SegmentFacts { bytes: segment.bytes << u8::from(is_doubled), ..*segment }
            }));
        }
        retention.expired_until(&all, offsets.high_watermark, now).filter(|end| *end > offsets.log_start)
    }

    /// The new log start, if a leader has deleted records from the store before this replica learned of their expiry (KAFKA-15352).
    #[must_use]
    pub fn deleted_until(self) -> Option<Offset> {
        let (lineage, local_start) = (self.log.epochs(), self.log.local_start());
        let past_hole = |from: &Offset| {
            let hole =
                Some(self.remote.copied_until(lineage, *from..local_start)).filter(|hole| *hole < local_start)?;
            Some(self.remote.deleted_until(lineage, hole)?.min(local_start))
        };
        std::iter::successors(past_hole(&self.log.offsets().log_start), past_hole).last()
    }

    /// The segment that the leader of `epoch` deletes next. Without `is_tiered`, all go.
    ///
    /// An unfinished copy stays until others have its records. Otherwise its writer, a deposed leader, could finish it just before
    /// the deletion, and a replica could take these records off its disk in between.
    #[must_use]
    pub fn next_deletion(self, epoch: LeaderEpoch, is_tiered: bool) -> Option<&'a Arc<RemoteSegment>> {
        let log_start = self.log.offsets().log_start;
        self.remote.segments().find(|segment| match segment.state {
            RemoteState::DeleteStarted => !planted(Bug::D16),
            // This leader is deposed, and its log start may belong to a lost lineage.
            _ if segment.contents.leader_epoch > epoch => false,
            _ if !is_tiered || segment.end <= log_start => true,
            RemoteState::CopyStarted => {
                let needed = segment.offsets().start.max(log_start)..segment.end;
                self.remote.copied_until(&segment.epochs, needed) == segment.end
            }
            _ => false,
        })
    }

    fn closed(self) -> &'a [SegmentFacts] {
        self.local.split_last().map_or(&[], |(_, closed)| closed)
    }
}
