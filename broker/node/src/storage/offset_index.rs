//! `.index`: maps offsets to file positions, with about one entry per `index.interval.bytes` of log.

use super::index_file::{Entry, IndexFile, IndexView};
use broker_types::Offset;
use bytes::{BufMut, BytesMut};

/// The last offset of a batch, relative to the segment's base offset, and the position of the batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct OffsetEntry {
    pub(super) relative: i32,
    pub(super) position: i32,
}

pub(super) type OffsetIndex = IndexFile<OffsetEntry>;
pub(super) type OffsetIndexView = IndexView<OffsetEntry>;

impl Entry for OffsetEntry {
    const LEN: usize = 8;

    fn put(self, into: &mut BytesMut) {
        into.put_i32(self.relative);
        into.put_i32(self.position);
    }

    fn get(bytes: &[u8]) -> Self {
        let word = |at: usize| i32::from_be_bytes(bytes[at..at + 4].try_into().expect("four bytes"));
        OffsetEntry { relative: word(0), position: word(4) }
    }
}

/// The absolute offset of an entry. Saturates, because a corrupt index can contain any number.
pub(super) fn absolute(base: Offset, relative: i32) -> Offset {
    Offset(base.0.saturating_add(i64::from(relative)))
}

/// `offset` relative to `base`, if it fits into an entry.
pub(super) fn relative(base: Offset, offset: Offset) -> Option<i32> {
    i32::try_from(offset - base).ok().filter(|relative| *relative >= 0)
}
