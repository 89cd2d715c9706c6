//! The last offset of each key, in a fixed amount of memory. As in Kafka, a hash of 128 bits stands for the key.

use broker_types::Offset;
use xxhash_rust::xxh3::xxh3_128_with_seed;

/// The two halves of a hash, and the offset plus one. All zero if it is free, so that untouched slots take no memory.
type Slot = [u64; 3];

/// How large the map of one pass may be.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MapLimits {
    /// This pass's share of `log.cleaner.dedupe.buffer.size`. A key takes 24 bytes. The map has room for at least one.
    pub bytes: u64,
    /// `log.cleaner.io.buffer.load.factor` in millionths.
    pub load_ppm: u32,
    /// A random number, so that nobody can choose keys with the same hash.
    pub seed: u64,
}

#[derive(Clone, Debug)]
pub(super) struct OffsetMap {
    /// At least one is always free, which ends each search.
    slots: Vec<Slot>,
    keys: u64,
    max_keys: u64,
    /// The number of slots that the limits allow.
    allowed: u64,
    seed: u64,
}

impl OffsetMap {
    /// A map for at most `most_keys` keys, or as many as the limits allow.
    pub(super) fn new(limits: MapLimits, most_keys: u64) -> Self {
        let allowed = (limits.bytes / size_of::<Slot>() as u64).max(2);
        let loaded = u64::try_from(u128::from(allowed) * u128::from(limits.load_ppm) / 1_000_000).unwrap_or(u64::MAX);
        let count = allowed.min(most_keys.saturating_mul(2).max(2));
        let slots = vec![[0; 3]; usize::try_from(count).unwrap_or(usize::MAX)];
        OffsetMap { slots, keys: 0, max_keys: loaded.clamp(1, count - 1), allowed, seed: limits.seed }
    }

    /// Sets the last offset of a key. Returns `false` if the key is new and the map is full.
    pub(super) fn put(&mut self, key: &[u8], offset: Offset) -> bool {
        let (at, [high, low]) = self.find(key);
        if self.slots[at][2] == 0 {
            if self.keys == self.max_keys {
                return false;
            }
            self.keys += 1;
        }
        self.slots[at] = [high, low, offset.0.unsigned_abs() + 1];
        true
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<Offset> {
        self.slots[self.find(key).0][2].checked_sub(1).map(|offset| Offset(offset.cast_signed()))
    }

    pub(super) fn percent(&self) -> u64 {
        self.keys * 100 / self.allowed
    }

    /// The slot that has the key or is free for it, and the key's hash.
    fn find(&self, key: &[u8]) -> (usize, [u64; 2]) {
        let hash = xxh3_128_with_seed(key, self.seed);
        let hash = [(hash >> 64) as u64, hash as u64];
        let mut at = ((u128::from(hash[0]) * self.slots.len() as u128) >> 64) as usize;
        while self.slots[at][2] != 0 && self.slots[at][..2] != hash {
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
        (at, hash)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_map_stays_within_its_memory_and_still_updates_its_keys() {
        let mut map = OffsetMap::new(MapLimits { bytes: 2400, load_ppm: 900_000, seed: 1 }, u64::MAX);
        let added = (0..200_i64).take_while(|key| map.put(&key.to_be_bytes(), Offset(*key))).count();
        assert_eq!((added, size_of_val(&map.slots[..])), (90, 2400));
        assert!(map.put(&7_i64.to_be_bytes(), Offset(500)));
        assert_eq!([0_i64, 7, 90].map(|key| map.get(&key.to_be_bytes())), [Some(Offset(0)), Some(Offset(500)), None]);
    }

    #[test]
    fn the_smallest_map_has_room_for_one_key() {
        for load_ppm in [0, 1_000_000] {
            let mut map = OffsetMap::new(MapLimits { bytes: 0, load_ppm, seed: 1 }, 10);
            assert_eq!([b"a", b"b"].map(|key| map.put(key, Offset(1))), [true, false]);
        }
    }
}
