//! Which records a fetch gets.

use super::{Lock, Record, SharePartition, State};
use broker_planted::{Bug, planted};
use broker_types::observation::{ShareEvent, Unlock};
use broker_types::{MemberId, MonoTime, Offset};
use broker_wire::messages::share::AcquiredRecords;
use std::ops::Range;

/// A batch that was read from the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LogBatch {
    pub offsets: Range<Offset>,
    pub bytes: usize,
    /// Only set with `read_committed`.
    pub is_aborted: bool,
}

/// What a fetch still has room for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::share) struct Wanted {
    pub(in crate::share) member: MemberId,
    pub(in crate::share) records: i64,
    /// Otherwise `records` is rounded up to the end of a batch.
    pub(in crate::share) is_exact: bool,
    /// Adjacent ranges are joined until they have this size.
    pub(in crate::share) range_size: i64,
}

impl SharePartition {
    /// The end of the offsets that may be acquired.
    fn window_end(&self) -> Offset {
        Offset(self.start().0.saturating_add(self.rules.max_locks)).max(self.end())
    }

    /// Where the next fetch reads. `None` while the window is full.
    pub(in crate::share) fn next_offset(&self) -> Option<Offset> {
        let (offsets, _) = self.records.iter().find(|(_, record)| record.is_available())?;
        Some(offsets.start).filter(|next| *next < self.window_end())
    }

    /// Locks available records of `batches`, which are what the log has from the offset `from` on.
    pub(in crate::share) fn acquire(
        &mut self,
        now: MonoTime,
        wanted: &mut Wanted,
        mut from: Offset,
        batches: &[LogBatch],
    ) -> Vec<AcquiredRecords> {
        let until = now + self.rules.lock;
        let mut acquired: Vec<(Range<Offset>, Record)> = Vec::new();
        'log: for batch in batches {
            let is_gone = |record: &Record| record.is_available() && !(record.count > 0 && planted(Bug::Q06));
            self.unlock(&(from..batch.offsets.start), Unlock::Removed, is_gone);
            from = batch.offsets.end;
            if batch.offsets.start >= self.window_end() {
                break;
            }
            if batch.is_aborted {
                self.unlock(&batch.offsets, Unlock::Aborted, Record::is_available);
            }
            if self.start() == self.end()
                && batch.offsets.start < self.start()
                && self.start() < from
                && planted(Bug::Q02)
            {
                self.records.insert(batch.offsets.start..self.start(), Record::NEW);
            }
            for (mut offsets, record) in self.select(&batch.offsets, Record::is_available) {
                let share = self.reduced_portion(&record);
                let mut size = (offsets.end - offsets.start).min(share.unwrap_or(i64::MAX));
                if wanted.is_exact {
                    size = size.min(wanted.records).min(self.window_end() - offsets.start);
                }
                if wanted.records <= 0 || size <= 0 || share.is_some() && !acquired.is_empty() {
                    break 'log;
                }
                (offsets.end, wanted.records) = (offsets.start + size, wanted.records - size);
                match acquired.last_mut() {
                    Some((last, known))
                        if last.end == offsets.start
                            && *known == record
                            && last.end - last.start < wanted.range_size =>
                    {
                        last.end = offsets.end;
                    }
                    _ => acquired.push((offsets, record)),
                }
                if share.is_some() {
                    break 'log;
                }
            }
        }
        let lock = |(offsets, record): (Range<Offset>, Record)| {
            let (member, count) = (wanted.member.clone(), record.count.saturating_add(1));
            let portion = if record.count == 0 { offsets.end - offsets.start } else { record.portion };
            let state = State::Held(Lock { member: member.clone(), until });
            self.records.insert(offsets.clone(), Record { state, count, portion });
            self.events.push(ShareEvent::Acquired { member, offsets: offsets.clone(), count, until });
            AcquiredRecords { first: offsets.start, last: offsets.end + -1, count }
        };
        acquired.into_iter().map(lock).collect()
    }

    /// Records that keep failing are delivered in ever smaller portions, and alone for the last time. Otherwise one bad record would
    /// get all its neighbors archived.
    fn reduced_portion(&self, record: &Record) -> Option<i64> {
        let limit = self.rules.delivery_limit;
        let halvings = u32::try_from(record.count - (limit - limit / 2).max(2)).ok()? + 1;
        Some(if record.count >= limit - 1 { 1 } else { record.portion.checked_shr(halvings).unwrap_or(0).max(1) })
    }
}
