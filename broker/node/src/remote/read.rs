//! Reads from the store: records, aborted transactions, offsets by time, and the state for a follower.

use super::blocks::{self, Block};
use super::store::{Object, RemoteError, Store};
use crate::storage::{TimestampedOffset, decode_aborted, prefix_file};
use broker_core::log::LeaderEpochCache;
use broker_core::log::remote::{Piece, Prefix, RemoteLog, RemoteSegment};
use broker_planted::{Bug, planted};
use broker_types::observation::RemoteState;
use broker_types::{AbortedTransaction, Offset};
use broker_wire::record_batch::{BatchHeader, split_replicated_batches};
use bytes::{Buf, Bytes};
use std::ops::Range;

/// The size of the reads with which producers are replayed.
const REPLAY_BYTES: usize = 1 << 20;

/// Offsets that a replica has only in the store. They end at its local start.
pub(crate) struct Span {
    pub(crate) log: RemoteLog,
    pub(crate) lineage: LeaderEpochCache,
    pub(crate) offsets: Range<Offset>,
}

/// Whole batches for a consumer.
#[derive(Clone)]
pub(crate) struct Records {
    pub(crate) bytes: Bytes,
    /// No batch ends after this offset.
    pub(crate) end: Offset,
    pub(crate) aborted: Vec<AbortedTransaction>,
}

impl Span {
    /// Ends with an error at an offset that no segment has, so that no reader skips it.
    pub(crate) fn pieces(&self) -> impl Iterator<Item = Result<Piece, RemoteError>> {
        let mut rest = self.offsets.clone();
        std::iter::from_fn(move || {
            let piece = self.log.pieces(&self.lineage, rest.clone()).next().ok_or(RemoteError::Unlisted(rest.start));
            let from = std::mem::replace(&mut rest.start, piece.as_ref().map_or(rest.end, |piece| piece.offsets.end));
            (from < rest.end).then_some(piece)
        })
    }
}

impl Store {
    /// The first batches below `up_to`, from one segment. `None` if compaction has removed all.
    pub(crate) async fn records(
        &self,
        span: &Span,
        up_to: Offset,
        max_bytes: usize,
    ) -> Result<Option<Records>, RemoteError> {
        for piece in span.pieces() {
            let Piece { segment, offsets } = piece?;
            let found = self.batches(&segment, offsets.start..offsets.end.min(up_to), max_bytes).await?;
            if found.is_some() || offsets.end >= up_to {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Adds the aborted transactions of `records`. Returns whether the local log can have more.
    pub(crate) async fn find_aborted(&self, span: &Span, records: &mut Records) -> Result<bool, RemoteError> {
        for piece in span.pieces() {
            let Piece { segment, offsets } = piece?;
            let index = self.small(&segment, Object::Aborts).await?;
            for entry in decode_aborted(&index).filter(|entry| offsets.contains(&entry.marker)) {
                records.aborted.extend((entry.first < records.end).then_some(entry));
                if entry.last_stable_offset >= records.end {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// The first record whose timestamp is not less than `target`. `max_bytes` limits decompression.
    pub(crate) async fn search(
        &self,
        span: &Span,
        target: i64,
        max_bytes: usize,
    ) -> Result<Option<TimestampedOffset>, RemoteError> {
        let mut unfinished = span.log.segments().filter(|segment| segment.state == RemoteState::CopyStarted);
        if let Some(segment) = unfinished.find(|segment| segment.max_timestamp >= target && planted(Bug::D13)) {
            self.small(segment, Object::Blocks).await?;
        }
        for piece in span.pieces() {
            let piece = piece?;
            if piece.segment.max_timestamp >= target
                && let Some(found) = self.search_piece(&piece, target, max_bytes).await?
            {
                return Ok(Some(found));
            }
        }
        Ok(None)
    }

    /// The first record with the largest timestamp, if that is at least `least`.
    pub(crate) async fn newest(
        &self,
        span: &Span,
        least: i64,
        max_bytes: usize,
    ) -> Result<Option<TimestampedOffset>, RemoteError> {
        let most =
            span.pieces().try_fold(-1, |most, piece| piece.map(|piece| piece.segment.max_timestamp.max(most)))?;
        // The record with that timestamp can be outside the span. Bisection finds the newest of the others.
        let (mut open, mut target, mut newest) = (least..most.saturating_add(1), most, None);
        while !open.is_empty() {
            match self.search(span, target, max_bytes).await? {
                Some(found) => (open.start, newest) = (found.timestamp.saturating_add(1), Some(found)),
                None => open.end = target,
            }
            target = open.start.midpoint(open.end);
        }
        Ok(newest)
    }

    async fn search_piece(
        &self,
        piece: &Piece,
        target: i64,
        max_bytes: usize,
    ) -> Result<Option<TimestampedOffset>, RemoteError> {
        let Piece { segment, offsets } = piece;
        let (table, damaged) =
            (self.small(segment, Object::Blocks).await?, |error| Object::Log.damaged(segment, error));
        for block in blocks::from(&table, offsets.start) {
            if block.max_timestamp >= target {
                let bytes = self.blocks(segment, std::slice::from_ref(&block)).await?;
                for batch in split_replicated_batches(bytes).map_err(damaged)? {
                    for record in batch.records(max_bytes).map_err(damaged)? {
                        let (timestamp, offset) =
                            record.map(|record| (record.timestamp, record.offset)).map_err(damaged)?;
                        if timestamp >= target && offsets.contains(&offset) {
                            return Ok(Some(TimestampedOffset {
                                timestamp,
                                offset,
                                leader_epoch: batch.summary().leader_epoch,
                            }));
                        }
                    }
                }
            }
            if block.end >= offsets.end {
                break;
            }
        }
        Ok(None)
    }

    /// The state of a log as of an offset in this segment. The rest of the segment may belong to a lost lineage.
    pub(crate) async fn prefix(&self, segment: &RemoteSegment, end: Offset) -> Result<Prefix, RemoteError> {
        let load = async |object| {
            let bytes = self.small(segment, object).await?;
            prefix_file::decode(&bytes, self.env.mono())
                .ok_or_else(|| object.damaged(segment, "it has an unknown format"))
        };
        let mut prefix = Prefix { end, ..load(Object::Tail).await? };
        if end < segment.end {
            prefix.epochs.truncate_from_end(end);
            prefix.producers = load(Object::Head).await?.producers;
            let mut from = segment.base;
            while let Some(records) = self.batches(segment, from..end, REPLAY_BYTES).await? {
                for batch in
                    split_replicated_batches(records.bytes).map_err(|error| Object::Log.damaged(segment, error))?
                {
                    prefix.producers.replay(batch.header().base(), &batch.summary(), self.env.mono());
                }
                from = records.end;
                prefix.producers.settle(from);
            }
        }
        Ok(prefix)
    }

    /// The first batches that end within these offsets: one, and more as far as they fit.
    async fn batches(
        &self,
        segment: &RemoteSegment,
        offsets: Range<Offset>,
        max_bytes: usize,
    ) -> Result<Option<Records>, RemoteError> {
        let mut wanted: Vec<Block> = Vec::new();
        for block in blocks::from(&self.small(segment, Object::Blocks).await?, offsets.start) {
            let is_full = wanted
                .first()
                .is_some_and(|first| block.bytes.end.saturating_sub(first.bytes.start) > max_bytes as u64);
            if is_full || wanted.last().map_or(offsets.start, |last| last.end) >= offsets.end {
                break;
            }
            wanted.push(block);
        }
        let (mut bytes, mut len, mut end) = (self.blocks(segment, &wanted).await?, 0, offsets.start);
        while len < bytes.len() {
            let header = BatchHeader::parse(&bytes[len..]).map_err(|error| Object::Log.damaged(segment, error))?;
            match len + header.size() {
                next if next > bytes.len() => return Err(Object::Log.damaged(segment, "a batch is cut short")),
                next if len == 0 && header.end_offset() <= offsets.start => bytes.advance(next),
                next if header.end_offset() > offsets.end || len > 0 && next > max_bytes => break,
                next => (len, end) = (next, header.end_offset()),
            }
        }
        Ok((len > 0).then(|| Records { bytes: bytes.slice(..len), end, aborted: Vec::new() }))
    }

    /// Reads and checks adjacent blocks.
    async fn blocks(&self, segment: &RemoteSegment, blocks: &[Block]) -> Result<Bytes, RemoteError> {
        let Some((first, last)) = blocks.first().zip(blocks.last()) else { return Ok(Bytes::new()) };
        let all = self.range(segment, Object::Log, first.bytes.start..last.bytes.end).await?;
        let index = |position: u64| position.wrapping_sub(first.bytes.start) as usize;
        for Block { bytes, crc, .. } in blocks {
            if all.get(index(bytes.start)..index(bytes.end)).map(crc_fast::crc32_iscsi) != Some(*crc) {
                return Err(Object::Log.damaged(segment, format_args!("the checksum of the bytes {bytes:?} is wrong")));
            }
        }
        Ok(all)
    }
}
