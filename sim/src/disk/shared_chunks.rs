//! The buffers of files, in as little memory as their information needs.
//!
//! Files with equal content share their buffers, because the replicas of a log write the same bytes at about the same
//! time. Older buffers are compressed, so a generated value, which repeats one byte, takes a few bytes at any size.

use broker_types::lean::LeanMap;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The number of recent chunks that a new one is compared with. They stay in memory even if their files are deleted.
const REMEMBERED: usize = 1024;

struct Buffer {
    bytes: Bytes,
    is_compressed: bool,
}

/// A part of a buffer.
#[derive(Clone)]
pub(super) struct Chunk {
    buffer: Arc<Mutex<Buffer>>,
    range: Range<usize>,
}

#[derive(Default)]
struct Recent {
    by_hash: LeanMap<u64, Chunk>,
    /// The oldest comes first.
    hashes: VecDeque<u64>,
}

thread_local! {
    /// A world has one thread.
    static RECENT: RefCell<Recent> = RefCell::default();
}

impl From<Bytes> for Chunk {
    fn from(bytes: Bytes) -> Self {
        Chunk { range: 0..bytes.len(), buffer: Arc::new(Mutex::new(Buffer { bytes, is_compressed: false })) }
    }
}

impl Chunk {
    /// Returns a chunk with these bytes: a recent one if there is any, and otherwise a copy.
    pub(super) fn shared(bytes: &[u8]) -> Self {
        let hash = xxhash_rust::xxh3::xxh3_64(bytes);
        RECENT.with_borrow_mut(|Recent { by_hash, hashes }| {
            if let Some(known) = by_hash.get(&hash).filter(|known| known.bytes() == bytes) {
                return known.clone();
            }
            if hashes.len() == REMEMBERED {
                hashes.pop_front().and_then(|oldest| by_hash.remove(&oldest)).into_iter().for_each(Chunk::compress);
            }
            let copy = Chunk::from(Bytes::copy_from_slice(bytes));
            by_hash.insert(hash, copy.clone());
            hashes.push_back(hash);
            copy
        })
    }

    fn buffer(&self) -> MutexGuard<'_, Buffer> {
        self.buffer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn compress(self) {
        if Arc::strong_count(&self.buffer) > 1 {
            let mut buffer = self.buffer();
            let compressed = lz4::block::compress(&buffer.bytes, None, true).expect("a chunk is small");
            *buffer = Buffer { bytes: Bytes::copy_from_slice(&compressed), is_compressed: true };
        }
    }

    pub(super) fn len(&self) -> usize {
        self.range.len()
    }

    /// The range must be within the chunk.
    pub(super) fn slice(&self, Range { start, end }: Range<usize>) -> Self {
        Chunk { buffer: self.buffer.clone(), range: self.range.start + start..self.range.start + end }
    }

    pub(super) fn bytes(&self) -> Bytes {
        let buffer = self.buffer();
        if !buffer.is_compressed {
            return buffer.bytes.slice(self.range.clone());
        }
        let whole = lz4::block::decompress(&buffer.bytes, None).expect("this module has compressed it");
        Bytes::from(whole).slice(self.range.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_chunk_of_a_generated_value_takes_little_memory_and_keeps_its_bytes() {
        let value = |id: usize| [&id.to_le_bytes()[..], &[id as u8; 16_000]].concat();
        let old = Chunk::shared(&value(1)).slice(4..5_000);
        (2..REMEMBERED + 2).for_each(|id| drop(Chunk::shared(&value(id))));
        assert!(old.buffer().bytes.len() < 200);
        assert_eq!(old.slice(1..100).bytes(), value(1)[5..104]);
    }
}
