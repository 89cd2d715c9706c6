//! Reads the files of one replica by Kafka's formats, independently of the broker's own code.

use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId};
use broker_wire::record_batch::{BatchError, BatchHeader, HEADER_LEN, RecordBatch, split_batches};
use bytes::{Buf, Bytes};
use checker::{BatchEnd, LastBatch, OffsetEntry, ProducerRow, ReplicaEnd, SegmentEnd, SnapshotEnd, TimeEntry};
use sim::DiskSnapshot;

/// Size of an entry in an offset index: relative offset and position.
const OFFSET_ENTRY: usize = 8;
/// Size of an entry in a time index: timestamp and relative offset.
const TIME_ENTRY: usize = 12;
/// Size of the header of a producer snapshot: version, CRC and number of entries.
const SNAPSHOT_HEAD: usize = 10;
/// The CRC of a producer snapshot covers everything from here.
const SNAPSHOT_CRC_FROM: usize = 6;
/// Size of an entry in a producer snapshot.
const SNAPSHOT_ENTRY: usize = 46;
/// The only version of producer snapshots.
const SNAPSHOT_VERSION: i16 = 1;

/// Reads the replica in `folder`, whose path ends with a slash.
pub(crate) fn read_replica(disk: &DiskSnapshot, folder: &str, node: NodeId, high_watermark: Offset) -> ReplicaEnd {
    let mut batches: Vec<BatchEnd> = Vec::new();
    let mut segments: Vec<SegmentEnd> = Vec::new();
    let mut hash = xxhash_rust::xxh3::Xxh3::new();
    let mut damage = None;
    let logs = named(disk, folder, ".log");
    // The cleaner may be replacing segments. Once the first old one is gone, the `.swap` files count in place of all of them.
    let swaps: Vec<i64> = named(disk, folder, ".log.swap").into_iter().filter(|base| !logs.contains(base)).collect();
    let mut replaced_until = i64::MIN;
    for base in logs.iter().chain(&swaps).copied().collect::<LeanSet<i64>>() {
        if base < replaced_until {
            continue;
        }
        let is_swap = swaps.contains(&base);
        let read = |suffix: &str| disk.read(&format!("{folder}{base:020}{suffix}"));
        let swap = |suffix: &str| is_swap.then(|| read(&format!("{suffix}.swap"))).flatten();
        let file = |suffix: &str| swap(suffix).or_else(|| read(suffix)).unwrap_or_default();
        let bytes = file(".log");
        hash.update(&bytes);
        match read_batches(bytes) {
            Ok(found) => {
                if let Some(last) = found.last().filter(|_| is_swap) {
                    replaced_until = last.last.0 + 1;
                }
                segments.push(segment(Offset(base), found.len(), &file(".index"), &file(".timeindex")));
                batches.extend(found);
            }
            Err(error) => damage = Some(format!("{folder}{base:020}.log: {error}")),
        }
    }
    let snapshots = named(disk, folder, ".snapshot").into_iter().map(|end| {
        let bytes = disk.read(&format!("{folder}{end:020}.snapshot")).unwrap_or_default();
        SnapshotEnd { end: Offset(end), producers: producers(&bytes).map_err(str::to_owned) }
    });
    let is_whole = damage.is_none();
    let checkpoint = disk.read(&format!("{folder}leader-epoch-checkpoint"));
    let epoch_starts = checkpoint.map(|text| epoch_starts(&text));
    if let Some(Err(line)) = &epoch_starts {
        damage.get_or_insert(format!("leader-epoch-checkpoint has an invalid line: '{line}'"));
    }
    // An empty segment has its offset only in its name.
    let bases = || segments.iter().map(|segment| segment.base);
    let is_cleaned_away = segments.first().is_some_and(|first| first.batches == 0) && cleaned(disk, folder).is_some();
    let log_start =
        batches.first().filter(|_| !is_cleaned_away).map(|batch| batch.base).or(bases().next()).unwrap_or_default();
    let log_end = batches.last().map(|batch| batch.last + 1).max(bases().next_back()).unwrap_or_default();
    ReplicaEnd {
        node,
        log_start,
        log_end,
        high_watermark,
        file_digest: Some(hash.digest128()),
        damage,
        epoch_starts: epoch_starts.and_then(Result::ok),
        segments: is_whole.then_some(segments),
        producer_snapshots: is_whole.then(|| snapshots.collect()),
        last_stable: last_stable(&batches, high_watermark),
        batches,
        cleaned: cleaned(disk, folder),
    }
}

/// Adds the indexes to a replica that was read without them. Apache Kafka preallocates the index files of an active
/// segment with zeros, and trims them when it closes the segment. If those files `are_stale`, they are left out.
pub(crate) fn add_preallocated_indexes(disk: &DiskSnapshot, folder: &str, replica: &mut ReplicaEnd, are_stale: bool) {
    // The cleaner renames a segment's files one at a time, so an index may belong to the old or to the new batches.
    if disk.names_after(folder).any(|name| name.ends_with(".swap")) {
        replica.segments = None;
    }

    let Some(segments) = &mut replica.segments else { return };
    let active = segments.last().map(|last| last.base);
    for known in segments.iter_mut().filter(|known| !are_stale || Some(known.base) != active) {
        let read = |suffix: &str, entry_bytes: usize| {
            let path = format!("{folder}{:020}{suffix}", known.base.0);
            let mut used = used_bytes(disk, &path).next_multiple_of(entry_bytes);
            // A broker takes the zeros in a closed segment's index for entries. The first of them proves that.
            if Some(known.base) != active {
                used += entry_bytes;
            }
            disk.read_at(&path, 0, used).unwrap_or_default()
        };
        *known = segment(known.base, known.batches, &read(".index", OFFSET_ENTRY), &read(".timeindex", TIME_ENTRY));
    }
}

/// The length of a file without the zeros at its end. The search stops at the first block of zeros.
fn used_bytes(disk: &DiskSnapshot, path: &str) -> usize {
    const BLOCK: usize = 4096;
    let last_used = |start: usize| {
        let block = disk.read_at(path, start as u64, BLOCK)?;
        Some(start + block.iter().rposition(|byte| *byte != 0)?)
    };
    (0..).step_by(BLOCK).map_while(last_used).last().map_or(0, |last| last + 1)
}

pub(crate) fn cleaned(disk: &DiskSnapshot, folder: &str) -> Option<Offset> {
    super::checkpoints::entry(&|path| disk.read(path), folder, "cleaner-offset-checkpoint")
}

/// Where the first transaction begins whose end is not committed, but at most the high watermark. `None` without transactions.
fn last_stable(batches: &[BatchEnd], high_watermark: Offset) -> Option<Offset> {
    let mut open: LeanMap<ProducerId, Offset> = LeanMap::new();
    let mut has_any = false;
    for batch in batches.iter().filter(|batch| batch.is_transactional) {
        let Some(producer) = batch.producer else { continue };
        has_any = true;
        if !batch.is_control {
            open.entry(producer.id).or_insert(batch.base);
        } else if batch.last < high_watermark {
            open.remove(&producer.id);
        }
    }
    has_any.then(|| open.into_values().fold(high_watermark, Offset::min))
}

/// The offsets in the names of files with this suffix, in order.
pub(crate) fn named(disk: &DiskSnapshot, folder: &str, suffix: &str) -> Vec<i64> {
    let names = disk.names_after(folder).filter_map(|name| name.strip_suffix(suffix)?.parse().ok());
    let mut offsets: Vec<i64> = names.collect();
    offsets.sort();
    offsets
}

/// The base offset of the first batch in a folder that a power loss could take away.
pub(crate) fn first_unsynced(world: &sim::World, host: sim::HostId, folder: &str) -> Option<Offset> {
    let (name, durable) = world.unsynced_files(host, folder).into_iter().find(|(name, _)| name.ends_with(".log"))?;
    let disk = world.files_snapshot(host, folder, &|other| other == name);
    let path = format!("{folder}{name}");
    // Usually a batch begins where the synced bytes end. Its checksum shows that without a scan of the segment.
    let header = BatchHeader::parse(&disk.read_at(&path, durable, HEADER_LEN)?);
    if let Ok(header) = header
        && RecordBatch::parse(disk.read_at(&path, durable, header.size())?).is_ok()
    {
        return Some(header.base());
    }

    let bytes = disk.read(&path)?;
    let mut position = 0;
    loop {
        let header = BatchHeader::parse(bytes.get(position..)?).ok()?;
        position += header.size();
        if position as u64 > durable {
            return Some(header.base());
        }
    }
}

pub(crate) fn read_batches(bytes: Bytes) -> Result<Vec<BatchEnd>, BatchError> {
    Ok(split_batches(bytes)?.iter().map(|batch| batch_end(batch.summary())).collect())
}

pub(crate) fn batch_end(summary: broker_types::BatchSummary) -> BatchEnd {
    BatchEnd {
        base: summary.base_offset,
        last: summary.last_from(summary.base_offset),
        leader_epoch: summary.leader_epoch.unwrap_or_default(),
        crc: summary.crc,
        size: summary.size,
        max_timestamp: summary.max_timestamp,
        producer: summary.producer,
        is_transactional: summary.is_transactional,
        is_control: summary.is_control,
    }
}

fn segment(base: Offset, batches: usize, index: &[u8], time_index: &[u8]) -> SegmentEnd {
    let offsets = index.as_chunks::<OFFSET_ENTRY>().0.iter().map(|entry| &entry[..]).map(|mut entry| OffsetEntry {
        offset: base + i64::from(entry.get_u32()),
        position: u64::from(entry.get_u32()),
    });
    let times = time_index
        .as_chunks::<TIME_ENTRY>()
        .0
        .iter()
        .map(|entry| &entry[..])
        .map(|mut entry| TimeEntry { timestamp: entry.get_i64(), offset: base + i64::from(entry.get_u32()) });
    SegmentEnd {
        base,
        batches,
        offsets: offsets.collect(),
        times: times.collect(),
        torn_bytes: index.len() % OFFSET_ENTRY + time_index.len() % TIME_ENTRY,
    }
}

/// The entries of a producer snapshot, or what is wrong with the file.
pub(crate) fn producers(bytes: &[u8]) -> Result<Vec<ProducerRow>, &'static str> {
    let (Some(mut head), Some(covered)) = (bytes.get(..SNAPSHOT_HEAD), bytes.get(SNAPSHOT_CRC_FROM..)) else {
        return Err("is shorter than its header");
    };
    let (version, crc, count) = (head.get_i16(), head.get_u32(), head.get_u32());
    let body = &bytes[SNAPSHOT_HEAD..];
    if version != SNAPSHOT_VERSION {
        return Err("has an unknown version");
    }
    if crc_fast::crc32_iscsi(covered) != crc {
        return Err("has a wrong CRC-32C");
    }
    if body.len() as u64 != u64::from(count) * SNAPSHOT_ENTRY as u64 {
        return Err("has a length that does not match its number of producers");
    }
    Ok(body.as_chunks::<SNAPSHOT_ENTRY>().0.iter().map(|entry| producer(entry)).collect())
}

fn producer(mut entry: &[u8]) -> ProducerRow {
    let (id, epoch) = (ProducerId(entry.get_i64()), ProducerEpoch(entry.get_i16()));
    let (sequence, offset, offset_delta) = (entry.get_i32(), entry.get_i64(), entry.get_i32());
    let timestamp = entry.get_i64();
    let _coordinator_epoch = entry.get_i32();
    let transaction_start = entry.get_i64();
    ProducerRow {
        id,
        epoch,
        last: (sequence >= 0).then_some(LastBatch { sequence, offset: Offset(offset), offset_delta }),
        timestamp,
        transaction_start: (transaction_start >= 0).then_some(Offset(transaction_start)),
    }
}

/// The lines `epoch offset` of a leader epoch checkpoint, which follow its version and their number; or an invalid line.
pub(crate) fn epoch_starts(text: &[u8]) -> Result<Vec<(LeaderEpoch, Offset)>, String> {
    let text = String::from_utf8_lossy(text);
    let entries = text.lines().skip(2).map(|line| {
        let mut words = line.split(' ').map(str::parse::<i64>);
        match (words.next(), words.next(), words.next()) {
            (Some(Ok(epoch)), Some(Ok(start)), None) => {
                Ok((LeaderEpoch(i32::try_from(epoch).map_err(|_| line.to_owned())?), Offset(start)))
            }
            _ => Err(line.to_owned()),
        }
    });
    entries.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Written by Kafka 4.3 after one idempotent batch of three records.
    const SNAPSHOT: [u8; 56] = [
        0x00, 0x01, 0xc8, 0x65, 0x93, 0xfa, 0x00, 0x00, 0x00, 0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00,
        0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x02, 0x00, 0x00, 0x00, 0x02,
        0x00, 0x00, 0x01, 0xa1, 0xfd, 0xa1, 0x3b, 0xc3, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
        0xff, 0xff,
    ];

    #[test]
    fn a_producer_snapshot_of_kafka_is_read() {
        let row = ProducerRow {
            id: ProducerId(0),
            epoch: ProducerEpoch(0),
            last: Some(LastBatch { sequence: 2, offset: Offset(2), offset_delta: 2 }),
            timestamp: 0x01a1_fda1_3bc3,
            transaction_start: None,
        };
        assert_eq!(producers(&SNAPSHOT), Ok(vec![row]));
        let mut open = SNAPSHOT;
        open[48..].copy_from_slice(&1_i64.to_be_bytes());
        let crc = crc_fast::crc32_iscsi(&open[SNAPSHOT_CRC_FROM..]);
        open[2..6].copy_from_slice(&crc.to_be_bytes());
        assert_eq!(producers(&open), Ok(vec![ProducerRow { transaction_start: Some(Offset(1)), ..row }]));
    }

    #[test]
    fn a_truncated_or_changed_producer_snapshot_is_an_error() {
        for at in 0..SNAPSHOT.len() {
            assert!(producers(&SNAPSHOT[..at]).is_err(), "cut at {at}");
            let mut changed = SNAPSHOT;
            changed[at] ^= 1;
            assert!(producers(&changed).is_err(), "changed at {at}");
        }
    }

    #[test]
    fn zeros_count_as_an_entry_only_in_the_index_of_a_closed_segment() {
        let outcome = sim::run(1, sim::Config::default(), |world| async move {
            let host = world.add_node("broker", std::sync::Arc::new(|_, _| Box::pin(async {})));
            // The last bytes of the entry are zeros too.
            let index = [&[0, 0, 0, 4, 0, 0, 1, 0][..], &[0; 8000]].concat();
            for base in [0, 10] {
                world.edit_file(host, &format!("/data/t-0/{base:020}.log"), Some(Bytes::new()));
                world.edit_file(host, &format!("/data/t-0/{base:020}.index"), Some(index.clone().into()));
            }

            let disk = world.disk_snapshot(host);
            [false, true].map(|are_stale| {
                let mut replica = read_replica(&disk.clone().without("index"), "/data/t-0/", NodeId(1), Offset::ZERO);
                add_preallocated_indexes(&disk, "/data/t-0/", &mut replica, are_stale);
                Vec::from_iter(replica.segments.unwrap().iter().map(|read| (read.offsets.len(), read.torn_bytes)))
            })
        });
        let sim::RunEnd::Finished(entries) = outcome.end else { panic!("the run did not finish") };
        assert_eq!(entries, [[(2, 0), (1, 0)], [(2, 0), (0, 0)]]);
    }

    #[test]
    fn index_entries_are_relative_to_the_base_offset() {
        let index = [0, 0, 0, 4, 0, 0, 1, 0, 0x80, 0, 0, 0, 0x80, 0, 0, 1, 9];
        let times = [0, 0, 0, 0, 0, 0, 3, 0xe8, 0, 0, 0, 2, 7, 7];
        let read = segment(Offset(100), 5, &index, &times);
        let entry = |offset, position| OffsetEntry { offset: Offset(offset), position };
        assert_eq!(read.offsets, [entry(104, 256), entry(100 + (1 << 31), (1 << 31) + 1)]);
        assert_eq!(read.times, [TimeEntry { timestamp: 1000, offset: Offset(102) }]);
        assert_eq!((read.base, read.batches, read.torn_bytes), (Offset(100), 5, 1 + 2));
    }
}
