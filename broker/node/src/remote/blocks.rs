//! `.blocks`: finds offsets and times in a `.log` object, and has its checksums. Its size is bounded, because the blocks grow with the
//! segment.

use broker_types::Offset;
use broker_wire::record_batch::RecordBatch;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use crc_fast::{CrcAlgorithm, Digest};
use std::ops::Range;

const MAX_BLOCKS: u64 = 8192;
const ENTRY: usize = 28;

/// Whole batches.
#[derive(Clone, Default)]
pub(super) struct Block {
    /// The offset after its last batch.
    pub(super) end: Offset,
    pub(super) bytes: Range<u64>,
    pub(super) max_timestamp: i64,
    pub(super) crc: u32,
}

/// The blocks from the one with `offset` on.
pub(super) fn from(table: &[u8], offset: Offset) -> impl Iterator<Item = Block> {
    let (entries, _) = table.as_chunks::<ENTRY>();
    entries[entries.partition_point(|entry| decode(entry).end <= offset)..].iter().map(decode)
}

fn decode(entry: &[u8; ENTRY]) -> Block {
    let mut entry = &entry[..];
    let (end, bytes) = (Offset(entry.get_i64()), entry.get_u32().into()..entry.get_u32().into());
    Block { end, bytes, max_timestamp: entry.get_i64(), crc: entry.get_u32() }
}

pub(super) struct Builder {
    segment_bytes: u64,
    least_bytes: u64,
    open: Block,
    digest: Digest,
    table: BytesMut,
}

impl Builder {
    pub(super) fn new(segment_bytes: u64, index_interval_bytes: u64) -> Self {
        /// A read takes whole blocks into memory.
        const MAX_INTERVAL: u64 = 1 << 18;
        let least_bytes = index_interval_bytes.min(MAX_INTERVAL).max(segment_bytes / MAX_BLOCKS);
        Builder {
            segment_bytes,
            least_bytes,
            open: Block::default(),
            digest: Digest::new(CrcAlgorithm::Crc32Iscsi),
            table: BytesMut::new(),
        }
    }

    pub(super) fn add(&mut self, batch: &RecordBatch) {
        let Block { bytes, max_timestamp, .. } = &mut self.open;
        self.digest.update(batch.bytes());
        bytes.end += batch.size() as u64;
        *max_timestamp = batch.header().max_timestamp.max(*max_timestamp);
        if bytes.end - bytes.start >= self.least_bytes || bytes.end == self.segment_bytes {
            self.table.put_i64(batch.header().end_offset().0);
            self.table.put_u32(bytes.start as u32);
            self.table.put_u32(bytes.end as u32);
            self.table.put_i64(std::mem::take(max_timestamp));
            self.table.put_u32(self.digest.finalize_reset() as u32);
            bytes.start = bytes.end;
        }
    }

    pub(super) fn finish(self) -> Bytes {
        self.table.freeze()
    }
}
