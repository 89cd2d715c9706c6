//! One leader's locks for one share partition, from its load on. Other leaders play no part, so these rules have no excuses.

use crate::SimTime;
use crate::findings::{Findings, Source};
use crate::registry::{SHARE_ANSWERS, SHARE_COUNTS, SHARE_HOLDER};
use broker_types::lean::LeanMap;
use broker_types::observation::{Acknowledgement, Delivery, ShareChanged, ShareEvent, Unlock};
use broker_types::{MemberId, MonoTime, Offset};
use rangemap::{RangeMap, RangeSet};
use std::fmt;
use std::ops::Range;

#[derive(Clone, PartialEq, Eq, Debug)]
struct Lock {
    member: MemberId,
    until: MonoTime,
    /// When it has ended even on a slow clock.
    overdue: SimTime,
    /// The result of an acknowledgement that is being stored.
    storing: Option<Delivery>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Record {
    lock: Option<Lock>,
    is_settled: bool,
    count: i16,
}

impl Record {
    fn holder(&self) -> Option<&MemberId> {
        self.lock.as_ref().filter(|lock| lock.storing.is_none()).map(|lock| &lock.member)
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.lock {
            Some(Lock { member, storing: None, .. }) => write!(f, "held by {member}")?,
            Some(Lock { member, .. }) => write!(f, "waiting for the acknowledgement of {member} to be stored")?,
            None if self.is_settled => return f.write_str("settled"),
            None => f.write_str("available")?,
        }
        write!(f, ", with delivery count {}", self.count)
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Tenure {
    /// Every offset.
    records: RangeMap<Offset, Record>,
    pub(crate) delivery_limit: i16,
    max_locks: i64,
    pub(crate) read_committed: bool,
    /// When `read_committed` was last changed.
    pub(crate) configured: SimTime,
    /// The time of the last event.
    pub(crate) changed: SimTime,
    pub(crate) is_loaded: bool,
    /// The fetches since the last event that left its records aside, and when the first of them was sent.
    pub(crate) passed_over: Option<(usize, SimTime)>,
    /// When each member's records were last stored or renewed. Kept across loads, like the next field.
    confirmed: LeanMap<MemberId, RangeMap<Offset, SimTime>>,
    highest_start: Offset,
}

const SETTLED: Record = Record { lock: None, is_settled: true, count: 0 };

impl Tenure {
    fn start(&self) -> Offset {
        self.records.iter().find(|(_, record)| !record.is_settled).map_or(Offset::ZERO, |(offsets, _)| offsets.start)
    }

    pub(crate) fn observe(&mut self, source: Source<'_>, out: &mut Findings, fact: &ShareChanged) {
        (self.changed, self.passed_over) = (source.at, None);
        match &*fact.event {
            ShareEvent::Loaded(stored) => {
                (self.records, self.is_loaded) = ([(Offset::ZERO..Offset(i64::MAX), Record::default())].into(), true);
                self.records.extend(
                    stored
                        .ranges
                        .iter()
                        .map(|range| (range.offsets.clone(), Record { count: range.count, ..Record::default() })),
                );
                self.records.extend(super::stored::settled(stored).into_iter().map(|offsets| (offsets, SETTLED)));
            }
            ShareEvent::Unloaded => self.is_loaded = false,
            &ShareEvent::Configured { delivery_limit, max_locks, read_committed } => {
                (self.delivery_limit, self.max_locks, self.read_committed, self.configured) =
                    (delivery_limit, max_locks, read_committed, source.at);
            }
            ShareEvent::Refused { member, offsets } => {
                out.opportunity(SHARE_ANSWERS, 1);
                if self
                    .records
                    .overlapping(offsets)
                    .all(|(within, record)| within.end <= self.start() || record.holder() == Some(member))
                {
                    out.violation(SHARE_ANSWERS, source, || {
                        evidence(source, fact, "but it holds all that are not below the start".to_owned())
                    });
                }
            }
            ShareEvent::Acquired { offsets, .. }
            | ShareEvent::Renewed { offsets, .. }
            | ShareEvent::Acknowledged { offsets, .. }
            | ShareEvent::Written { offsets, .. }
            | ShareEvent::Unlocked { offsets, .. } => {
                let parts: Vec<_> = self
                    .records
                    .overlapping(offsets)
                    .map(|(within, record)| {
                        (within.start.max(offsets.start)..within.end.min(offsets.end), record.clone())
                    })
                    .collect();
                for (offsets, record) in parts {
                    self.check(source, out, fact, offsets.start, &record);
                    self.apply(source.at, fact, offsets, record);
                }
            }
        }
        self.highest_start = self.highest_start.max(self.start());
    }

    fn check(&self, source: Source<'_>, out: &mut Findings, fact: &ShareChanged, offset: Offset, record: &Record) {
        let mut require = |check, holds: bool| {
            out.opportunity(check, 1);
            if !holds {
                out.violation(check, source, || evidence(source, fact, format!("but offset {offset} was {record}")));
            }
        };
        let fits_limit = |to: &Delivery| to.is_settled() == (record.count >= self.delivery_limit);
        match &*fact.event {
            ShareEvent::Acquired { count, .. } => {
                require(SHARE_HOLDER, record.lock.is_none() && !record.is_settled);
                require(SHARE_COUNTS, record.is_settled || *count == record.count.saturating_add(1));
            }
            ShareEvent::Renewed { member, .. } => require(SHARE_ANSWERS, record.holder() == Some(member)),
            ShareEvent::Acknowledged { member, kind, to, .. } => {
                require(SHARE_ANSWERS, record.holder() == Some(member));
                require(SHARE_COUNTS, if *kind == Acknowledgement::Release { fits_limit(to) } else { to.is_settled() });
            }
            ShareEvent::Unlocked { why: why @ (Unlock::LockExpired | Unlock::SessionEnded), to, .. } => {
                let is_over =
                    record.lock.as_ref().is_some_and(|lock| lock.until <= fact.now || *why == Unlock::SessionEnded);
                require(SHARE_HOLDER, record.holder().is_some() && is_over);
                require(SHARE_COUNTS, fits_limit(to));
            }
            _ => {}
        }
    }

    fn apply(&mut self, at: SimTime, fact: &ShareChanged, offsets: Range<Offset>, mut record: Record) {
        let lock = |member: &MemberId, until: MonoTime| {
            let overdue = SimTime(at.0.saturating_add((until.since(fact.now).as_nanos() * 5 / 4) as u64));
            Some(Lock { member: member.clone(), until, overdue, storing: None })
        };
        let mut confirm =
            |member: &MemberId| self.confirmed.entry(member.clone()).or_default().insert(offsets.clone(), at);
        match (&*fact.event, &mut record.lock) {
            (ShareEvent::Acquired { member, count, until, .. }, _) => {
                record = Record { lock: lock(member, *until), is_settled: false, count: *count }
            }
            (ShareEvent::Renewed { member, until, .. }, _) => {
                confirm(member);
                record.lock = lock(member, *until);
            }
            (ShareEvent::Acknowledged { to, .. }, Some(lock)) => lock.storing = Some(*to),
            (ShareEvent::Written { is_stored: false, .. }, Some(lock)) => lock.storing = None,
            (ShareEvent::Written { .. }, Some(lock)) => {
                confirm(&lock.member);
                (record.is_settled, record.lock) = (lock.storing.is_some_and(Delivery::is_settled), None);
            }
            (ShareEvent::Unlocked { to, .. }, _) => (record.is_settled, record.lock) = (to.is_settled(), None),
            _ => {}
        }
        self.records.insert(offsets, if record.is_settled { SETTLED } else { record });
    }

    /// Those of `offsets` for which an acknowledgement of `member` took effect at `since` or later, and whether all others are below
    /// the start.
    pub(crate) fn effect(
        &self,
        member: &MemberId,
        offsets: &Range<Offset>,
        since: SimTime,
    ) -> (RangeSet<Offset>, bool) {
        let recent = self
            .confirmed
            .get(member)
            .into_iter()
            .flat_map(|own| own.overlapping(offsets))
            .filter(|(_, at)| **at >= since);
        let recent: RangeSet<_> =
            recent.map(|(within, _)| within.start.max(offsets.start)..within.end.min(offsets.end)).collect();
        let is_whole = recent.gaps(offsets).all(|gap| gap.end <= self.highest_start);
        (recent, is_whole)
    }

    /// Those of `offsets` that are settled once their acknowledgement is stored.
    pub(crate) fn being_settled(&self, offsets: &Range<Offset>) -> impl Iterator<Item = Range<Offset>> {
        let settles =
            |record: &Record| record.lock.as_ref().and_then(|lock| lock.storing).is_some_and(Delivery::is_settled);
        let parts = self.records.overlapping(offsets).filter(move |(_, record)| settles(record));
        parts.map(|(within, _)| within.start.max(offsets.start)..within.end.min(offsets.end))
    }

    /// What a fetch that was sent at that time should have got, if the log was readable below `end`.
    pub(crate) fn withheld(&self, sent: SimTime, end: Offset) -> Option<String> {
        let start = self.start();
        self.records.iter().find_map(|(offsets, record)| match &record.lock {
            Some(lock) => (lock.storing.is_none() && lock.overdue < sent)
                .then(|| format!("offset {} is still {record}, although its lock is over", offsets.start)),
            None => (!record.is_settled && offsets.start < end && offsets.start - start < self.max_locks)
                .then(|| format!("offset {} was {record}, all the time", offsets.start)),
        })
    }
}

pub(crate) fn evidence(source: Source<'_>, fact: &ShareChanged, why: String) -> Vec<String> {
    vec![format!("{} at {}, {}: {fact}", source.name(), source.time(), source.partition(fact.partition)), why]
}
