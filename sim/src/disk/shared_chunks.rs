//! Lets files with equal content share their memory. The replicas of a log write the same bytes at about the same time.

use broker_types::lean::LeanMap;
use bytes::Bytes;
use std::cell::RefCell;
use std::collections::VecDeque;

/// The number of recent chunks that a new one is compared with. They stay in memory even if their files are deleted.
const REMEMBERED: usize = 1024;

#[derive(Default)]
struct Recent {
    by_hash: LeanMap<u64, Bytes>,
    /// The oldest comes first.
    hashes: VecDeque<u64>,
}

thread_local! {
    /// A world has one thread.
    static RECENT: RefCell<Recent> = RefCell::default();
}

/// Returns a buffer with these bytes: a recent one if there is any, and otherwise a copy.
pub(super) fn share(bytes: &[u8]) -> Bytes {
    let hash = xxhash_rust::xxh3::xxh3_64(bytes);
    RECENT.with_borrow_mut(|Recent { by_hash, hashes }| {
        if let Some(known) = by_hash.get(&hash).filter(|known| **known == bytes) {
            return known.clone();
        }
        if hashes.len() == REMEMBERED {
            hashes.pop_front().and_then(|oldest| by_hash.remove(&oldest));
        }
        let copy = Bytes::copy_from_slice(bytes);
        by_hash.insert(hash, copy.clone());
        hashes.push_back(hash);
        copy
    })
}
