//! The batches in the segment files of one replica.

use crate::observers::files::removals::stored;
use crate::observers::files::replica_files::named;
use broker_types::{LeaderEpoch, Offset};
use broker_wire::record_batch::{RecordBatch, split_replicated_batches};
use broker_wire::records::control::ControlRecord;
use checker::StoredSegment;
use sim::DiskSnapshot;

/// The offset and the length at the beginning of a batch.
const PREFIX: usize = 12;
/// A batch has its offset, its epoch and its checksum in this many bytes.
const IDENTITY: usize = 21;

#[derive(Clone)]
pub(crate) struct Segment {
    pub(crate) base: Offset,
    pub(crate) batches: Vec<RecordBatch>,
    /// Of these batches. What follows them in the file is torn or damaged.
    pub(crate) bytes: u64,
}

impl Segment {
    fn is_start_of(&self, disk: &DiskSnapshot, path: &str) -> bool {
        self.batches.last().is_none_or(|last| {
            let found = disk.read_at(path, self.bytes - last.size() as u64, IDENTITY);
            disk.len(path) >= Some(self.bytes) && found.as_deref() == last.bytes().get(..IDENTITY)
        })
    }

    fn next_batch(&self, disk: &DiskSnapshot, path: &str) -> Option<RecordBatch> {
        let length = disk.read_at(path, self.bytes, PREFIX)?.get(8..PREFIX)?.try_into().ok()?;
        let bytes = disk.read_at(path, self.bytes, PREFIX + u32::from_be_bytes(length) as usize)?;
        split_replicated_batches(bytes).ok()?.pop()
    }

    fn end(&self) -> Offset {
        self.batches.last().map_or(self.base, |last| last.summary().end_offset())
    }

    /// `None` if the records of a batch cannot be read.
    pub(crate) fn stored(&self) -> Option<StoredSegment> {
        Some(StoredSegment { base: self.base, batches: self.batches.iter().map(stored).collect::<Option<_>>()? })
    }
}

/// Has at least one segment, once it was read.
#[derive(Clone, Default)]
pub(crate) struct Log {
    pub(crate) segments: Vec<Segment>,
}

impl Log {
    pub(crate) fn start(&self) -> Offset {
        self.segments.first().map_or(Offset::ZERO, |first| first.base)
    }

    pub(crate) fn end(&self) -> Offset {
        self.segments.last().map_or(Offset::ZERO, Segment::end)
    }

    /// The base of the last segment that does not begin where the one before it ends.
    pub(crate) fn last_hole_end(&self) -> Option<Offset> {
        self.segments.windows(2).rfind(|pair| pair[0].end() < pair[1].base).map(|pair| pair[1].base)
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// The batches that end after `offset`.
    pub(crate) fn from(&self, offset: Offset) -> impl Iterator<Item = &RecordBatch> {
        let later = self.segments.iter().skip(self.segments.partition_point(|segment| segment.end() <= offset));
        later.flat_map(move |Segment { batches, .. }| {
            &batches[batches.partition_point(|batch| batch.summary().end_offset() <= offset)..]
        })
    }

    pub(crate) fn batch_at(&self, offset: Offset) -> Option<&RecordBatch> {
        self.from(offset).next().filter(|batch| batch.summary().base_offset <= offset)
    }

    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.batch_at(offset)?.summary().leader_epoch
    }

    pub(crate) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.segments.iter().rev().find_map(|segment| segment.batches.last())?.summary().leader_epoch
    }

    pub(crate) fn has(&self, batch: &RecordBatch) -> bool {
        let own = self.batch_at(batch.summary().base_offset);
        own.is_some_and(|own| own.bytes()[..IDENTITY] == batch.bytes()[..IDENTITY])
    }

    /// Reads what has changed in `folder`. Returns the former log, unless it has only grown.
    ///
    /// # Errors
    /// The folder has no segment at this moment.
    pub(crate) fn update(&mut self, disk: &DiskSnapshot, folder: &str) -> Result<Option<Log>, ()> {
        // A broker reads a cleaner's segment from the moment when it has this name, before those that it replaces are gone.
        let swaps = named(disk, folder, ".log.swap");
        let logs = named(disk, folder, ".log").into_iter().filter(|base| !swaps.contains(base));
        let file = |suffix| move |base| (Offset(base), format!("{folder}{base:020}.{suffix}"));
        let mut files: Vec<_> = logs.map(file("log")).chain(swaps.iter().copied().map(file("log.swap"))).collect();
        files.sort();
        if files.is_empty() {
            return Err(());
        }
        let is_kept = |segment: &Segment, (base, path): &(Offset, String)| {
            segment.base == *base && segment.is_start_of(disk, path)
        };
        let has_grown = self.segments.len() <= files.len()
            && self.segments.iter().zip(&files).all(|(own, file)| is_kept(own, file))
            // A cleaner can append the records of later segments to one that it leaves as it is.
            && self.segments.iter().zip(&files).rev().skip(1).all(|(own, (_, path))| disk.len(path) == Some(own.bytes));
        let former = (!has_grown).then(|| self.clone());
        let (mut known, mut replaced_until) = (std::mem::take(&mut self.segments).into_iter().peekable(), Offset::ZERO);
        for file @ (base, path) in &files {
            if *base < replaced_until {
                continue;
            }
            while known.next_if(|segment| segment.base < *base).is_some() {}
            let kept = known.next_if(|segment| is_kept(segment, file));
            let mut segment = kept.unwrap_or(Segment { base: *base, batches: Vec::new(), bytes: 0 });
            while let Some(batch) = segment.next_batch(disk, path) {
                segment.bytes += batch.size() as u64;
                segment.batches.push(batch);
            }
            if path.ends_with("swap") {
                replaced_until = segment.end();
            }
            self.segments.push(segment);
        }
        Ok(former)
    }
}

/// The most that the records of one batch may take.
pub(crate) const BATCH_BYTES: usize = 1 << 30;

pub(crate) fn control_record(batch: &RecordBatch) -> Option<ControlRecord> {
    let record = batch.header().is_control().then(|| batch.records(batch.size()).ok()?.next()?.ok())??;
    ControlRecord::decode(&record.key?, &record.value?).ok()
}

/// The decision in a batch that ends a transaction.
pub(crate) fn marker(batch: &RecordBatch) -> Option<broker_types::EndTransactionMarker> {
    if let ControlRecord::EndTransaction(marker) = control_record(batch)? { Some(marker) } else { None }
}
