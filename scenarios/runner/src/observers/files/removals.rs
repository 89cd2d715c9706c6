//! Reads the files of a node at the moment in which it removes records or reports a snapshot, and passes them to the judge.

use super::replica_files::named;
use crate::node_names::METADATA_FOLDER;
use broker_core::metadata::MetadataImage;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{LeaderEpoch, Offset, OffsetAndEpoch};
use broker_wire::record_batch::{Record, RecordBatch, split_batches, split_fetched_batches};
use broker_wire::records::metadata::MetadataRecord;
use checker::{StoredBatch, StoredRecord, StoredSegment};
use sim::{DiskSnapshot, HostId, World};
use std::error::Error;
use std::hash::{Hash, Hasher};

/// The most that the records of one batch may take.
const BATCH_BYTES: usize = 1 << 30;
/// The judge goes through this many decoded batches in the time of one step of a task.
const JUDGED_PER_STEP: usize = 8;
/// The type of an abort marker, in the key of its record.
const ABORT: [u8; 2] = [0, 0];

/// The segments of each replica as the judge last read them. A cleaner changes one at a time, and the judge needs all of them each time.
#[derive(Default)]
pub(crate) struct Segments {
    /// By host and folder, with the hash of each file.
    logs: LeanMap<(HostId, String), (Vec<StoredSegment>, Vec<u128>)>,
}

impl Segments {
    /// The segments of a partition; `None` if one is damaged, which other checks report.
    pub(crate) fn read(&mut self, world: &World, host: HostId, folder: &str) -> Option<&[StoredSegment]> {
        let (segments, digests) = self.logs.entry((host, folder.to_owned())).or_default();
        let mut known = std::mem::take(segments).into_iter().zip(std::mem::take(digests)).peekable();
        for (base, digest) in world.digests(host, folder, &|name| name.strip_suffix(".log")?.parse().ok()) {
            let base = Offset(base);
            while known.next_if(|(old, _)| old.base < base).is_some() {}
            let segment = match known.next_if(|(old, had)| (old.base, *had) == (base, digest)) {
                Some((unchanged, _)) => unchanged,
                None => StoredSegment { base, batches: batches(world, host, &file_of(folder, base, "log"))? },
            };
            segments.push(segment);
            digests.push(digest);
        }

        let count: usize = segments.iter().map(|segment| segment.batches.len()).sum();
        world.charge((segments.len() + count / JUDGED_PER_STEP) as u64);
        Some(segments)
    }
}

pub(crate) fn file_of(folder: &str, base: Offset, suffix: &str) -> String {
    format!("{folder}{:020}.{suffix}", base.0)
}

/// The batches in a file.
pub(crate) fn batches(world: &World, host: HostId, path: &str) -> Option<Vec<StoredBatch>> {
    let batches = split_fetched_batches(world.read_file(host, path)?).ok()?;
    world.charge(batches.len() as u64);
    batches.iter().map(stored).collect()
}

pub(crate) fn stored(batch: &RecordBatch) -> Option<StoredBatch> {
    let summary = batch.summary();
    let records: Vec<Record> = batch.records(BATCH_BYTES).ok()?.collect::<Result<_, _>>().ok()?;
    let record = |record: &Record| {
        let mut digest = xxhash_rust::xxh3::Xxh3::new();
        (record.timestamp, &record.value).hash(&mut digest);
        record.headers.iter().for_each(|header| (&header.key, &header.value).hash(&mut digest));
        StoredRecord {
            offset: record.offset,
            key: record.key.as_deref().map(<[u8]>::to_vec),
            is_tombstone: record.value.is_none(),
            digest: digest.finish(),
        }
    };
    let key = records.first().and_then(|record| record.key.as_deref());
    Some(StoredBatch {
        base: summary.base_offset,
        last: summary.last_from(summary.base_offset),
        bytes: summary.size.into(),
        max_timestamp: summary.max_timestamp,
        producer: summary.producer.map(|stamp| stamp.id),
        is_transactional: summary.is_transactional,
        is_control: summary.is_control,
        aborts: summary.is_control && key.is_some_and(|key| key.ends_with(&ABORT)),
        horizon: batch.header().delete_horizon(),
        records: records.iter().map(record).collect(),
    })
}

/// The metadata at the end of each snapshot so far, by a replay of the log. A log begins at one of them, or at offset 0.
#[derive(Default)]
pub(crate) struct Replays {
    images: LeanMap<Offset, MetadataImage>,
    /// The end and the hash of each snapshot that was right. Most nodes write the same bytes.
    right: LeanSet<(Offset, u128)>,
}

impl Replays {
    /// The offset from which [`Self::compare`] needs the log.
    pub(crate) fn start(&self, end: Offset) -> Offset {
        self.images.range(..=end).next_back().map_or(Offset::ZERO, |(start, _)| *start)
    }

    /// Returns the first difference between a snapshot and the replay. Without a result, the records of that replay are not known.
    pub(crate) fn compare(&mut self, disk: &DiskSnapshot, end: Offset, epoch: LeaderEpoch) -> Option<Option<String>> {
        if !self.images.contains_key(&end) {
            let image = self.replay(disk, METADATA_FOLDER, end)?;
            self.images.insert(end, image);
        }
        let path = format!("{METADATA_FOLDER}{}", snapshot_name(end, epoch));
        let content = (end, xxhash_rust::xxh3::xxh3_128(&disk.read(&path).unwrap_or_default()));
        if self.right.contains(&content) {
            return Some(None);
        }
        let difference = match read_snapshot(disk, &path, OffsetAndEpoch { offset: end, epoch }) {
            Ok(snapshot) => difference(&snapshot, &self.images[&end]),
            Err(error) => Some(format!("{path} cannot be read: {error}")),
        };
        self.right.extend(difference.is_none().then_some(content));
        Some(difference)
    }

    fn replay(&self, disk: &DiskSnapshot, folder: &str, end: Offset) -> Option<MetadataImage> {
        let mut image =
            self.images.range(..end).next_back().map_or_else(MetadataImage::new, |(_, image)| image.clone());
        let bases = named(disk, folder, ".log");
        for base in &bases[bases.partition_point(|base| *base <= image.end().offset.0).saturating_sub(1)..] {
            for batch in split_fetched_batches(disk.read(&format!("{folder}{base:020}.log"))?).ok()? {
                let summary = batch.summary();
                if summary.base_offset == image.end().offset && summary.base_offset < end {
                    let next = OffsetAndEpoch { offset: summary.end_offset(), epoch: summary.leader_epoch? };
                    image.replay_batch(summary.base_offset, &metadata(&batch).ok()?, next, |_, _| {});
                }
            }
        }
        (image.end().offset == end).then_some(image)
    }
}

pub(crate) fn snapshot_name(end: Offset, epoch: LeaderEpoch) -> String {
    format!("{:020}-{:010}.checkpoint", end.0, epoch.0)
}

fn read_snapshot(disk: &DiskSnapshot, path: &str, end: OffsetAndEpoch) -> Result<MetadataImage, Box<dyn Error>> {
    let mut records = Vec::new();
    for batch in split_batches(disk.read(path).ok_or("it does not exist")?)? {
        records.extend(metadata(&batch)?);
    }
    Ok(MetadataImage::from_records(&records, end)?)
}

fn metadata(batch: &RecordBatch) -> Result<Vec<MetadataRecord>, Box<dyn Error>> {
    let records = batch.records(BATCH_BYTES)?.filter(|_| !batch.header().is_control());
    records.map(|record| Ok(MetadataRecord::decode(&record?.value.unwrap_or_default())?)).collect()
}

fn difference(snapshot: &MetadataImage, replay: &MetadataImage) -> Option<String> {
    (snapshot != replay).then(|| {
        let [field, ours, theirs] = first_difference(snapshot, replay);
        format!("in {field}, the snapshot has `{ours}`, and a replay of the log has `{theirs}`")
    })
}

/// The path of the first field in which two values differ, and both lines of their descriptions.
pub(crate) fn first_difference<T: std::fmt::Debug>(left: &T, right: &T) -> [String; 3] {
    let (left, right, mut path) = (format!("{left:#?}"), format!("{right:#?}"), Vec::new());
    for (left, right) in left.lines().zip(right.lines()) {
        path.truncate((left.len() - left.trim_start().len()) / 4);
        if left != right {
            let field = path.into_iter().flatten().collect::<Vec<_>>().join(".");
            return [&field, left, right].map(|text| text.trim().trim_end_matches(',').to_owned());
        }
        path.push(left.split_once(": ").map(|(name, _)| name.trim()).filter(|name| !name.starts_with([')', '}'])));
    }
    Default::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_names_its_field() {
        let state =
            |last| LeanMap::from([("a", LeanMap::from([("isr", [1, 2])])), ("b", LeanMap::from([("isr", [1, last])]))]);
        assert_eq!(first_difference(&state(2), &state(3)), ["\"b\".\"isr\"", "2", "3"]);
    }
}
