//! A share coordinator may give up a record of `__share_group_state` only for a later snapshot of the same share partition.

use super::StoredSegment;
use broker_types::Offset;
use broker_types::lean::LeanMap;

/// The type in the first two bytes of a key. The other bytes name the group and the partition.
const SNAPSHOT: [u8; 2] = [0, 0];

/// The first record below `start` that a coordinator needs to load the state at `committed`.
pub(crate) fn first_needed(segments: &[StoredSegment], start: Offset, committed: Offset) -> Option<Offset> {
    let records = segments.iter().flat_map(|segment| &segment.batches).flat_map(|batch| &batch.records);
    let mut needed = LeanMap::new();
    for record in records.take_while(|record| record.offset < committed.max(start)) {
        let Some((kind, share)) = record.key.as_deref().and_then(<[u8]>::split_first_chunk) else { continue };
        if *kind == SNAPSHOT {
            needed.remove(share);
        }
        if !record.is_tombstone {
            needed.entry(share).or_insert(record.offset);
        }
    }
    needed.into_values().min().filter(|first| *first < start)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{StoredBatch, StoredRecord};

    /// Each word is a snapshot, an update or a tombstone, and the letter of a share partition.
    fn needed(log: &str, start: i64, committed: i64) -> Option<i64> {
        let records = (0..).zip(log.split(' ')).map(|(offset, word)| StoredRecord {
            offset: Offset(offset),
            key: Some(vec![0, word.starts_with('u').into(), word.as_bytes()[1]]),
            is_tombstone: word.starts_with('t'),
            digest: 0,
        });
        let batches = vec![StoredBatch { records: records.collect(), ..StoredBatch::default() }];
        let segments = [StoredSegment { base: Offset::ZERO, batches }];
        first_needed(&segments, Offset(start), Offset(committed)).map(|offset| offset.0)
    }

    #[test]
    fn only_a_committed_snapshot_or_tombstone_replaces_earlier_records() {
        assert_eq!(needed("sA uA sB sA uB", 2, 5), None);
        assert_eq!(needed("sA uA sB sA uB", 3, 5), Some(2));
        assert_eq!(needed("sA uA sB sA uB", 2, 3), Some(0));
        assert_eq!(needed("sA uA tA", 3, 3), None);
        assert_eq!(needed("sA tA sA", 3, 3), Some(2));
    }
}
