//! The log cleaner changes no record, and removes one only if no consumer can miss it.
//!
//! | what | may go when |
//! |---|---|
//! | a record | it is aborted or has no key, or a later record has its key, is stable, committed and older than the minimum lag |
//! | a tombstone | the same, or its horizon has passed and no earlier record of its key remains |
//! | a marker | its horizon has passed and no batch of its transaction remains |
//! | the last batch of a producer | only if the producer may have expired; its records can |
//!
//! Apache Kafka keeps the batch that restores a producer's epoch and sequence. That is its last data batch, unless a
//! later marker has another epoch.

use super::{Log, StoredBatch, StoredRecord};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, ProducerEpoch, ProducerId};
use std::ops::Range;

/// One new segment, which replaces the offsets `range`.
pub(crate) struct Rewrite<'a> {
    pub(crate) range: Range<Offset>,
    pub(crate) batches: &'a [StoredBatch],
    /// A producer whose last batch is below this offset may have expired.
    pub(crate) idle_below: Offset,
    /// The producer epoch of the old batch at an offset, if the cleaner follows Apache Kafka's rule for last batches.
    pub(crate) producer_epoch: Option<&'a dyn Fn(Offset) -> Option<ProducerEpoch>>,
}

/// Returns the first offset that the cleaner got wrong, and why.
pub(crate) fn mistake(log: Log<'_>, new: &Rewrite<'_>) -> Option<(Offset, String)> {
    if !log.rules.is_compacted {
        return Some((new.range.start, "cleanup.policy does not include compact".to_owned()));
    }
    let old = Old::read(log);
    changed(&old, new).or_else(|| removed(&old, new))
}

/// The log before the cleaning, from its start on.
struct Old<'a> {
    log: Log<'a>,
    batches: LeanMap<Offset, &'a StoredBatch>,
    /// The batches of aborted transactions.
    aborted: LeanSet<Offset>,
    /// The last stable offset.
    stable: Offset,
}

impl<'a> Old<'a> {
    fn read(log: Log<'a>) -> Self {
        let all = log.segments.iter().flat_map(|segment| &segment.batches);
        let batches: LeanMap<_, _> = all.map(|batch| (batch.base, batch)).collect();
        let mut open: LeanMap<ProducerId, Vec<&StoredBatch>> = LeanMap::new();
        let mut aborted = LeanSet::new();
        for batch in batches.values().filter(|batch| batch.is_transactional && batch.last < log.high_watermark) {
            let Some(producer) = batch.producer else { continue };
            if batch.is_control {
                let ended = open.remove(&producer).filter(|_| batch.aborts);
                aborted.extend(ended.into_iter().flatten().map(|batch| batch.base));
            } else {
                open.entry(producer).or_default().push(batch);
            }
        }
        let open = open.values().flatten().filter(|batch| batch.last >= log.start);
        let stable = open.map(|batch| batch.base).fold(log.high_watermark, Offset::min);
        Old { log, batches, aborted, stable }
    }

    /// The last record of each of these keys that may replace earlier ones, from the batch at `from` on.
    fn successors(&self, keys: &LeanSet<&[u8]>, from: Offset) -> LeanMap<&'a [u8], Offset> {
        let Log { now, rules, .. } = self.log;
        let counts = |batch: &&&StoredBatch| {
            let is_old = rules.min_lag_ms == 0 || now.saturating_sub(batch.max_timestamp) >= rules.min_lag_ms;
            is_old && !batch.is_control && batch.last < self.stable && !self.aborted.contains(&batch.base)
        };
        let records =
            self.batches.range(from..).map(|(_, batch)| batch).filter(counts).flat_map(|batch| &batch.records);
        records
            .filter_map(|record| Some((record.key.as_deref().filter(|key| keys.contains(key))?, record.offset)))
            .collect()
    }

    fn has_passed(&self, batch: &StoredBatch) -> Result<(), String> {
        match batch.horizon {
            None => Err("it had no delete horizon yet".to_owned()),
            Some(horizon) if self.log.now < horizon => {
                Err(format!("its delete horizon was {} ms away", horizon - self.log.now))
            }
            Some(_) => Ok(()),
        }
    }
}

/// Finds something in the new segment that the old ones did not have.
fn changed(old: &Old<'_>, new: &Rewrite<'_>) -> Option<(Offset, String)> {
    new.batches.iter().find_map(|batch| {
        let Some(former) = old.batches.get(&batch.base).filter(|former| former.last == batch.last) else {
            return Some((batch.base, format!("the log had no batch with offsets {} to {}", batch.base, batch.last)));
        };
        let had = |record: &&StoredRecord| find(former, record.offset) == Some(*record);
        if let Some(record) = batch.records.iter().find(|record| !had(record)) {
            return Some((record.offset, format!("the record at offset {} has changed", record.offset)));
        }
        let origin = |batch: &StoredBatch| (batch.producer, batch.is_transactional, batch.is_control);
        if !batch.records.is_empty() && origin(batch) != origin(former) {
            return Some((batch.base, format!("the batch at offset {} has another producer or kind", batch.base)));
        }
        let earliest = former.horizon.unwrap_or(old.log.now.saturating_add(old.log.rules.delete_retention_ms));
        let early = batch.horizon.filter(|horizon| *horizon < earliest)?;
        let what = format!("the batch at offset {} got a delete horizon {} ms too early", batch.base, earliest - early);
        Some((batch.base, what))
    })
}

fn find(batch: &StoredBatch, offset: Offset) -> Option<&StoredRecord> {
    batch.records.binary_search_by_key(&offset, |record| record.offset).ok().map(|at| &batch.records[at])
}

/// The batch of each producer that must stay.
fn last_batches(old: &Old<'_>, new: &Rewrite<'_>) -> LeanMap<ProducerId, Offset> {
    let mut last: LeanMap<ProducerId, &StoredBatch> = LeanMap::new();
    for batch in old.batches.values() {
        let Some(producer) = batch.producer else { continue };
        let repeats_epoch = |earlier: &&StoredBatch| {
            let has_same_epoch = new.producer_epoch.is_some_and(|epoch| epoch(earlier.base) == epoch(batch.base));
            batch.is_control && !earlier.is_control && has_same_epoch
        };
        if !last.get(&producer).is_some_and(repeats_epoch) {
            last.insert(producer, batch);
        }
    }
    last.into_iter().map(|(producer, batch)| (producer, batch.base)).collect()
}

/// Finds something that had to stay.
fn removed(old: &Old<'_>, new: &Rewrite<'_>) -> Option<(Offset, String)> {
    let kept: LeanMap<Offset, &StoredBatch> = new.batches.iter().map(|batch| (batch.base, batch)).collect();
    // A long log has many keys, and one segment few of them.
    let records = old.batches.range(new.range.clone()).flat_map(|(_, batch)| &batch.records);
    let own_keys: LeanSet<&[u8]> = records.filter_map(|record| record.key.as_deref()).collect();
    let successors = old.successors(&own_keys, new.range.start);
    let last_batches = last_batches(old, new);
    // What a consumer has read of the new log so far.
    let mut keys: LeanMap<&[u8], Offset> = LeanMap::new();
    let mut open: LeanMap<ProducerId, Offset> = LeanMap::new();
    for batch in old.batches.range(..new.range.end).map(|(_, batch)| *batch).filter(|batch| batch.last >= old.log.start)
    {
        let remains = if batch.base < new.range.start { Some(batch) } else { kept.get(&batch.base).copied() };
        let is_aborted = old.aborted.contains(&batch.base);
        let unended = batch.producer.filter(|_| batch.is_control).and_then(|producer| open.remove(&producer));
        for record in batch.records.iter().filter(|record| record.offset >= old.log.start) {
            let key = record.key.as_deref().filter(|_| !batch.is_control && !is_aborted);
            if remains.is_some_and(|remains| find(remains, record.offset).is_some()) {
                keys.extend(key.filter(|key| own_keys.contains(key)).map(|key| (key, record.offset)));
                continue;
            }
            let (what, allowed) = match key {
                _ if record.offset >= old.stable => {
                    ("record", Err(format!("its last stable offset was {}", old.stable)))
                }
                _ if batch.is_control => match unended {
                    Some(first) => ("marker", Err(format!("its transaction still has the batch at offset {first}"))),
                    None => ("marker", old.has_passed(batch)),
                },
                None => continue,
                Some(key) if successors.get(key).is_some_and(|successor| *successor > record.offset) => continue,
                Some(key) if record.is_tombstone => match keys.get(key) {
                    Some(earlier) => ("tombstone", Err(format!("its key still has the record at offset {earlier}"))),
                    None => ("tombstone", old.has_passed(batch)),
                },
                Some(_) => ("record", Err("no later record of its key is committed, stable and old enough".to_owned())),
            };
            if let Err(why) = allowed {
                return Some((record.offset, format!("it removed the {what} at offset {}, but {why}", record.offset)));
            }
        }
        let Some(producer) = batch.producer else { continue };
        let has_header = remains.is_some_and(|remains| remains.producer == batch.producer);
        if has_header && batch.is_transactional && !batch.is_control {
            open.entry(producer).or_insert(batch.base);
        }
        if !has_header && batch.base >= new.idle_below && last_batches.get(&producer) == Some(&batch.base) {
            let noun = if new.producer_epoch.is_some() && !batch.is_control { "data batch" } else { "one" };
            let what = format!("it removed the batch at offset {}, the last {noun} of producer {producer}", batch.base);
            return Some((batch.base, what));
        }
    }
    None
}
