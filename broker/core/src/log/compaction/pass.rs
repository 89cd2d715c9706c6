//! One cleaning of one log: what remains of each batch.

use super::Dirty;
use super::offset_map::{MapLimits, OffsetMap};
use crate::log::ProducerState;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{AbortedTransaction, BatchSummary, LeaderEpoch, Offset, ProducerEpoch, ProducerId, WallTime};
use std::ops::Range;

/// What the cleaner needs to know of a record.
#[derive(Clone, Copy, Debug)]
pub struct Keyed<'a> {
    pub offset: Offset,
    pub key: Option<&'a [u8]>,
    pub is_tombstone: bool,
}

/// What remains of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Remains {
    /// The batch as it is.
    Everything,
    /// The records that are kept, with this delete horizon in milliseconds.
    Records {
        horizon: Option<i64>,
    },
    /// Its header, because its producer's sequence numbers or epoch must survive.
    Header,
    /// A header without a producer, because its offsets must survive.
    Placeholder,
    Nothing,
}

/// See [`Pass::clean`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Decision {
    pub remains: Remains,
    /// The entry for the new index of aborted transactions, if the batch is a marker that needs one.
    pub aborted: Option<AbortedTransaction>,
}

/// The batches that a partition remembers of one producer.
#[derive(Clone, Debug)]
struct Producer {
    epoch: ProducerEpoch,
    /// The first and the last offset of the batches that it may retry.
    window: Option<(Offset, Offset)>,
}

/// One cleaning. It gets the batches twice: those of the dirty part with [`Pass::map`], then all with [`Pass::clean`].
#[derive(Clone, Debug)]
pub struct Pass {
    /// The offsets whose keys are in the map.
    dirty: Range<Offset>,
    map: OffsetMap,
    now: WallTime,
    delete_retention_ms: i64,
    /// All replicas are in sync, so none can miss a tombstone or a marker that goes now.
    may_forget: bool,
    producers: LeanMap<ProducerId, Producer>,
    /// By producer and marker.
    aborted: LeanMap<(ProducerId, Offset), AbortedTransaction>,
    /// The producers of which this pass has seen a transactional batch, but no marker after it.
    open: LeanSet<ProducerId>,
    /// The leader epoch of the last batch.
    epoch: Option<LeaderEpoch>,
}

impl Pass {
    /// `may_forget`: all replicas of the partition are in its ISR.
    #[must_use]
    pub fn new(
        dirty: &Dirty,
        producers: &ProducerState,
        limits: MapLimits,
        now: WallTime,
        delete_retention_ms: i64,
        may_forget: bool,
    ) -> Self {
        let producers = producers.entries().map(|(id, entry)| {
            let ends = entry.batches().first().zip(entry.batches().last());
            (
                id,
                Producer {
                    epoch: entry.epoch,
                    window: ends.map(|(first, last)| (first.base_offset(), last.last_offset)),
                },
            )
        });
        Pass {
            dirty: dirty.offsets.clone(),
            map: OffsetMap::new(limits, (dirty.offsets.end - dirty.offsets.start).unsigned_abs()),
            now,
            delete_retention_ms,
            may_forget,
            producers: producers.collect(),
            aborted: LeanMap::new(),
            open: LeanSet::new(),
            epoch: None,
        }
    }

    /// The offsets that this pass cleans. They end earlier than the dirty part once the map is full.
    #[must_use]
    pub fn dirty(&self) -> Range<Offset> {
        self.dirty.clone()
    }

    /// The share of the map's memory limit that its keys take.
    #[must_use]
    pub fn map_percent(&self) -> u64 {
        self.map.percent()
    }

    /// Begins a segment. `aborted` are the transactions that have records or their marker in it.
    pub fn begin_segment(&mut self, aborted: &[AbortedTransaction]) {
        let is_known = |one: &&AbortedTransaction| one.first < self.dirty.end || !planted(Bug::X03);
        self.aborted = aborted.iter().filter(is_known).map(|one| ((one.producer, one.marker), *one)).collect();
    }

    /// Begins a group. A transaction can span several, so what is open stays (KAFKA-8351).
    pub fn begin_group(&mut self) {
        if !self.open.is_empty() && planted(Bug::X04) {
            self.open.clear();
        }
    }

    /// Whether the records of this batch can replace others, or be replaced. Only those need to be read.
    #[must_use]
    pub fn needs_records(&self, batch: &BatchSummary) -> bool {
        let has_records = !batch.is_control && batch.record_count > 0 && batch.base_offset < self.dirty.end;
        has_records && (!self.is_aborted(batch) || planted(Bug::X10))
    }

    fn is_aborted(&self, batch: &BatchSummary) -> bool {
        let Some(producer) = batch.producer.filter(|_| batch.is_transactional) else { return false };
        let mut later = self.aborted.range((producer.id, batch.base_offset)..=(producer.id, Offset(i64::MAX)));
        later.next().is_some_and(|(_, aborted)| aborted.first < batch.end_offset())
    }

    /// Adds the keys of a batch that [needs it](Self::needs_records). Returns `false` once the map is full.
    pub fn map<'a>(&mut self, records: impl Iterator<Item = Keyed<'a>>) -> bool {
        for record in records.filter(|record| record.offset >= self.dirty.start) {
            if record.key.is_some_and(|key| !self.map.put(key, record.offset)) {
                self.dirty.end = record.offset;
                return false;
            }
        }
        true
    }

    /// Decides about the next batch, whose delete horizon is `horizon`. `records` are empty unless it [needs
    /// them](Self::needs_records), and are reduced to those that stay. `is_last`: it ends its group.
    pub fn clean<'a, R>(
        &mut self,
        batch: &BatchSummary,
        horizon: Option<i64>,
        records: &mut Vec<R>,
        keyed: impl Fn(&R) -> Keyed<'a>,
        is_last: bool,
    ) -> Decision {
        let begins_epoch = std::mem::replace(&mut self.epoch, batch.leader_epoch) != batch.leader_epoch;
        let producer = batch.producer.filter(|_| batch.is_transactional).map(|stamp| stamp.id);
        let ends_records = producer.is_some_and(|id| batch.is_control && self.open.remove(&id));
        self.open.extend(producer.filter(|_| !batch.is_control));
        let aborted = producer.filter(|_| ends_records).and_then(|id| self.aborted.get(&(id, batch.base_offset)));
        let aborted = aborted.copied();
        let remains = match () {
            () if batch.base_offset >= self.dirty.end || ends_records => Remains::Everything,
            () if batch.record_count == 0 => Remains::Nothing,
            () if batch.is_control => self.marker(horizon),
            () if self.is_aborted(batch) => Remains::Nothing,
            () => self.records(batch, horizon, records, keyed),
        };
        let remains = match remains {
            Remains::Nothing if self.is_remembered(batch) => Remains::Header,
            Remains::Nothing if begins_epoch || is_last => Remains::Placeholder,
            remains => remains,
        };
        Decision { remains, aborted }
    }

    /// What remains of a marker whose transaction has no records any more.
    fn marker(&self, horizon: Option<i64>) -> Remains {
        match horizon {
            None => Remains::Records { horizon: Some(self.new_horizon()) },
            Some(horizon) if self.has_passed(horizon) => Remains::Nothing,
            Some(_) => Remains::Everything,
        }
    }

    fn records<'a, R>(
        &self,
        batch: &BatchSummary,
        horizon: Option<i64>,
        records: &mut Vec<R>,
        keyed: impl Fn(&R) -> Keyed<'a>,
    ) -> Remains {
        let mut has_tombstones = false;
        let tombstones_go = || match horizon {
            Some(horizon) => self.has_passed(horizon),
            None => self.has_passed(batch.max_timestamp.saturating_add(self.delete_retention_ms)) && planted(Bug::X05),
        };
        records.retain(|record| {
            let Keyed { offset, key, is_tombstone } = keyed(record);
            if offset >= self.dirty.end {
                return true;
            }
            let is_last = key.is_some_and(|key| self.map.get(key).is_none_or(|last| last <= offset));
            let stays = is_last && !(is_tombstone && tombstones_go());
            has_tombstones |= stays && is_tombstone;
            stays
        });
        match horizon {
            _ if records.is_empty() => Remains::Nothing,
            None if has_tombstones => Remains::Records { horizon: Some(self.new_horizon()) },
            _ if records.len() == batch.record_count as usize => Remains::Everything,
            horizon => Remains::Records { horizon },
        }
    }

    fn new_horizon(&self) -> i64 {
        self.now.0.saturating_add(self.delete_retention_ms)
    }

    fn has_passed(&self, horizon: i64) -> bool {
        self.may_forget && self.now.0 >= horizon
    }

    /// Whether a replica that reads this log needs the batch for the state of its producer.
    fn is_remembered(&self, batch: &BatchSummary) -> bool {
        let Some((stamp, producer)) = batch.producer.and_then(|stamp| Some((stamp, self.producers.get(&stamp.id)?)))
        else {
            return false;
        };
        let is_needed = match (batch.is_control, producer.window) {
            (true, window) => window.is_none_or(|(_, last)| last < batch.base_offset),
            (false, window) => window.is_some_and(|(first, _)| first <= batch.base_offset),
        };
        is_needed && stamp.epoch == producer.epoch && !planted(Bug::Z16)
    }
}
