//! Fingerprints of states, and a hash map that is fast for small keys.

use std::hash::{BuildHasherDefault, Hash, Hasher};
use xxhash_rust::xxh3::xxh3_128;

#[expect(clippy::disallowed_types, reason = "the hasher is fixed, and the search never iterates over a map")]
pub(crate) type Map<K, V> = std::collections::HashMap<K, V, BuildHasherDefault<WordHasher>>;

/// Hashes a word with one multiplication. A [`Map`] compares its keys, so a collision only costs time.
#[derive(Default)]
pub(crate) struct WordHasher(u64);

impl Hasher for WordHasher {
    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64((*byte).into()));
    }

    fn write_u32(&mut self, word: u32) {
        self.write_u64(word.into());
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(26) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn finish(&self) -> u64 {
        self.0.rotate_left(26)
    }
}

/// Computes hashes that are strong enough to stand in for their values.
#[derive(Default)]
pub(crate) struct Fingerprinter {
    bytes: Vec<u8>,
}

impl Fingerprinter {
    pub(crate) fn of(&mut self, value: &impl Hash) -> u128 {
        self.bytes.clear();
        value.hash(self);
        xxh3_128(&self.bytes)
    }
}

impl Hasher for Fingerprinter {
    #[inline]
    fn write(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        xxh3_128(&self.bytes) as u64
    }
}
