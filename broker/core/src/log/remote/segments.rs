//! The segments of one partition in the store: a replay of its records in `__remote_log_metadata`.

use crate::log::LeaderEpochCache;
use broker_types::observation::{RemoteSegmentChanged, RemoteState};
use broker_types::{LeaderEpoch, Offset, Uuid};
use broker_wire::records::remote::{Contents, RemoteRecord, SegmentAdded, SegmentId};
use imbl::OrdMap;
use std::ops::Range;
use std::sync::Arc;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RemoteSegment {
    pub id: SegmentId,
    pub base: Offset,
    /// Exclusive.
    pub end: Offset,
    pub epochs: LeaderEpochCache,
    pub bytes: u64,
    pub max_timestamp: i64,
    pub state: RemoteState,
    pub contents: Contents,
}

/// Offsets of a log that are in one segment.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Piece {
    pub segment: Arc<RemoteSegment>,
    pub offsets: Range<Offset>,
}

/// A clone is cheap.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RemoteLog {
    /// By end and id.
    segments: OrdMap<(Offset, Uuid), Arc<RemoteSegment>>,
    ends: OrdMap<Uuid, Offset>,
    /// For each leader epoch, the highest end of its records in a finished segment that was deleted.
    deleted: OrdMap<LeaderEpoch, Offset>,
}

impl RemoteSegment {
    /// `None` for a segment of another plug-in, whose objects this broker can neither read nor delete.
    #[must_use]
    pub fn new(record: &SegmentAdded) -> Option<Self> {
        Some(RemoteSegment {
            id: record.id.clone(),
            base: record.base,
            end: Offset(record.last.0.checked_add(1)?),
            epochs: LeaderEpochCache::from_entries(record.epochs.iter().map(|entry| (entry.epoch, entry.start))),
            bytes: record.size.try_into().ok()?,
            max_timestamp: record.max_timestamp,
            state: RemoteState::CopyStarted,
            contents: Contents::decode(record.custom.as_ref())?,
        })
    }

    /// The offsets that were in the writer's log.
    #[must_use]
    pub fn offsets(&self) -> Range<Offset> {
        self.epochs.entries().first().map_or(self.end, |first| first.start)..self.end
    }

    /// The end of the offsets from `from` on that have the same epochs in `lineage`.
    fn agrees_until(&self, lineage: &LeaderEpochCache, mut from: Offset) -> Offset {
        while let Some(epoch) = self.epochs.epoch_at(from).filter(|_| from < self.end)
            && lineage.epoch_at(from) == Some(epoch)
        {
            let ends = [&self.epochs, lineage].map(|epochs| epochs.end_offset_for(epoch, self.end));
            from = ends.into_iter().flatten().map(|end| end.offset).fold(self.end, Offset::min);
        }
        from
    }
}

impl RemoteLog {
    /// Applies the next record, and returns what has changed. A late record, such as that of a deposed leader, changes nothing.
    pub fn replay(&mut self, record: &RemoteRecord) -> Option<RemoteSegmentChanged> {
        let (id, known) = (record.id().id, self.get(record.id().id).cloned());
        let (segment, by) = match (record, known) {
            (RemoteRecord::Added(added), None) => (RemoteSegment::new(added)?, added.broker),
            (RemoteRecord::Updated(update), Some(known)) if update.state > known.state => {
                if known.state == RemoteState::CopyFinished {
                    self.note_deletion(&known);
                }
                let contents = Contents::decode(update.custom.as_ref()).unwrap_or_else(|| known.contents.clone());
                (RemoteSegment { state: update.state, contents, ..(*known).clone() }, update.broker)
            }
            _ => return None,
        };
        let RemoteSegment { base, end, state, .. } = segment;
        let epochs = segment.epochs.entries().iter().map(|entry| (entry.epoch, entry.start)).collect();
        if state == RemoteState::DeleteFinished {
            self.ends.remove(&id);
            self.segments.remove(&(end, id));
        } else {
            self.ends.insert(id, end);
            self.segments.insert((end, id), Arc::new(segment));
        }
        Some(RemoteSegmentChanged { partition: record.id().partition(), id, state, by, base, end, epochs })
    }

    fn note_deletion(&mut self, segment: &RemoteSegment) {
        let entries = segment.epochs.entries().iter();
        for end in entries.filter_map(|entry| segment.epochs.end_offset_for(entry.epoch, segment.end)) {
            let highest = self.deleted.entry(end.epoch).or_default();
            *highest = end.offset.max(*highest);
        }
    }

    /// If the record of a lineage at `offset` was deleted: the end of that deletion within its epoch.
    pub(super) fn deleted_until(&self, lineage: &LeaderEpochCache, offset: Offset) -> Option<Offset> {
        let epoch = lineage.epoch_at(offset)?;
        // Only the log start deletes finished segments, so a later deletion implies this one. Its own records may have expired.
        let end = self.deleted.range(epoch..).map(|(_, end)| *end).find(|end| *end > offset)?;
        Some(lineage.end_offset_for(epoch, end)?.offset.min(end))
    }

    #[must_use]
    pub fn get(&self, id: Uuid) -> Option<&Arc<RemoteSegment>> {
        self.segments.get(&(*self.ends.get(&id)?, id))
    }

    /// In any state, by their ends.
    pub fn segments(&self) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.segments.values()
    }

    /// The finished segments with these offsets of a lineage, in order, up to the first offset that none has.
    pub fn pieces(&self, lineage: &LeaderEpochCache, mut offsets: Range<Offset>) -> impl Iterator<Item = Piece> {
        std::iter::from_fn(move || {
            let from = Some(offsets.start).filter(|from| *from < offsets.end)?;
            let later = self.segments.range((from + 1, Uuid(0))..).map(|(_, segment)| segment);
            let mut finished = later.filter(|segment| segment.state == RemoteState::CopyFinished);
            let segment = finished.find(|segment| segment.agrees_until(lineage, from) > from)?.clone();
            offsets.start = segment.agrees_until(lineage, from).min(offsets.end);
            Some(Piece { segment, offsets: from..offsets.start })
        })
    }

    /// The first of these offsets that the store lacks, or their end.
    #[must_use]
    pub(crate) fn copied_until(&self, lineage: &LeaderEpochCache, offsets: Range<Offset>) -> Offset {
        self.pieces(lineage, offsets.clone()).last().map_or(offsets.start, |piece| piece.offsets.end)
    }
}
