//! The records of one partition that a share group is working on, from a leader's load until it drops them.
//!
//! An acknowledgement takes effect when it is stored. Everything else takes effect at once and is stored afterwards.

mod acquire;

pub use acquire::LogBatch;
pub(super) use acquire::Wanted;
use broker_planted::{Bug, planted};
use broker_types::observation::{Acknowledgement, Delivery, ShareEvent, StoredRange, StoredShare, Unlock};
use broker_types::{ErrorCode, LeaderEpoch, MemberId, MonoTime, Offset};
use broker_wire::messages::share::AcknowledgementBatch;
use broker_wire::messages::share_state::WrittenState;
use broker_wire::records::share::StateBatch;
use rangemap::RangeMap;
use std::ops::Range;
use std::time::Duration;

/// The settings of a group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Rules {
    pub(super) lock: Duration,
    pub(super) delivery_limit: i16,
    /// The largest distance from the start to a record that is acquired.
    pub(super) max_locks: i64,
    pub(super) read_committed: bool,
    pub(super) may_renew: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Lock {
    member: MemberId,
    until: MonoTime,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum State {
    Free(Delivery),
    Held(Lock),
    /// Its acknowledgement waits for a write, and its lock does not end meanwhile.
    Storing {
        lock: Lock,
        to: Delivery,
        is_sent: bool,
    },
}

#[derive(Clone, PartialEq, Eq, Debug)]
struct Record {
    state: State,
    count: i16,
    /// The number of records that were first delivered together with it.
    portion: i64,
}

impl Record {
    const NEW: Record = Record { state: State::Free(Delivery::Available), count: 0, portion: 0 };

    fn is_available(&self) -> bool {
        match self.state {
            State::Storing { to: Delivery::Available, .. } => planted(Bug::Q05),
            _ => self.state == State::Free(Delivery::Available),
        }
    }

    fn lock(&self) -> Option<&Lock> {
        if let State::Held(lock) = &self.state { Some(lock) } else { None }
    }

    /// Its state once all writes have succeeded; `None` while it is held.
    fn outcome(&self) -> Option<Delivery> {
        match self.state {
            State::Free(to) | State::Storing { to, .. } => Some(to),
            State::Held(_) => None,
        }
    }
}

const END: Offset = Offset(i64::MAX);

/// Valid acknowledgements, in order.
pub(super) type Results = Vec<(Range<Offset>, Acknowledgement)>;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct SharePartition {
    rules: Rules,
    state_epoch: i32,
    leader_epoch: Option<LeaderEpoch>,
    /// Every offset from the start on. The first is not settled.
    records: RangeMap<Offset, Record>,
    /// The highest start that was stored.
    stored_start: Offset,
    /// Changes for the next write.
    unsent: RangeMap<Offset, (Delivery, i16)>,
    /// The write in flight.
    sent: Option<WrittenState>,
    /// What has happened since the caller last took them.
    pub(super) events: Vec<ShareEvent>,
}

impl SharePartition {
    pub(super) fn new(stored: StoredShare, rules: Rules) -> Self {
        let start = stored.start.unwrap_or_default().min(END + -1);
        let first = stored.ranges.first().filter(|_| planted(Bug::Q01)).map_or(start, |range| range.offsets.start);
        let mut records = RangeMap::from_iter([(first..END, Record::NEW)]);
        for StoredRange { offsets, state, count } in stored.ranges.iter().filter(|range| range.offsets.start >= start) {
            records.insert(
                offsets.clone(),
                Record { state: State::Free(*state), count: *count, portion: offsets.end - offsets.start },
            );
        }
        let StoredShare { state_epoch, leader_epoch, .. } = stored;
        let events = vec![ShareEvent::Loaded(stored)];
        let mut loaded = SharePartition {
            rules,
            state_epoch,
            leader_epoch,
            records,
            stored_start: start,
            unsent: RangeMap::new(),
            sent: None,
            events,
        };
        loaded.configure(rules);
        loaded.advance_start();
        loaded
    }

    pub(super) fn rules(&self) -> Rules {
        self.rules
    }

    pub(super) fn configure(&mut self, rules: Rules) {
        let Rules { delivery_limit, max_locks, read_committed, .. } = rules;
        self.rules = rules;
        self.events.push(ShareEvent::Configured { delivery_limit, max_locks, read_committed });
    }

    fn start(&self) -> Offset {
        self.records.first_range_value().map_or(END, |(offsets, _)| offsets.start)
    }

    /// The offset after the last record that was delivered.
    fn end(&self) -> Offset {
        self.records
            .last_range_value()
            .filter(|(_, record)| **record == Record::NEW)
            .map_or(END, |(offsets, _)| offsets.start)
    }

    fn advance_start(&mut self) {
        while let Some((offsets, Record { state: State::Free(state), .. })) = self.records.first_range_value()
            && state.is_settled()
        {
            self.records.remove(offsets.clone());
        }
    }

    /// The records at these offsets that meet a condition.
    fn select(&self, within: &Range<Offset>, is_wanted: impl Fn(&Record) -> bool) -> Vec<(Range<Offset>, Record)> {
        let found = self.records.overlapping(within).filter(|(_, record)| !within.is_empty() && is_wanted(record));
        found
            .map(|(offsets, record)| (offsets.start.max(within.start)..offsets.end.min(within.end), record.clone()))
            .collect()
    }

    fn after_failure(&self, record: &Record) -> Delivery {
        if record.count >= self.rules.delivery_limit { Delivery::Archived } else { Delivery::Available }
    }

    fn unlock(&mut self, within: &Range<Offset>, why: Unlock, is_wanted: impl Fn(&Record) -> bool) {
        for (offsets, record) in self.select(within, is_wanted) {
            let to = if record.lock().is_some() { self.after_failure(&record) } else { Delivery::Archived };
            self.unsent.insert(offsets.clone(), (to, record.count));
            self.records.insert(offsets.clone(), Record { state: State::Free(to), ..record });
            self.events.push(ShareEvent::Unlocked { offsets, why, to });
        }
        self.advance_start();
    }

    pub(super) fn next_expiry(&self) -> Option<MonoTime> {
        self.records.iter().filter_map(|(_, record)| Some(record.lock()?.until)).min()
    }

    pub(super) fn expire_locks(&mut self, now: MonoTime) {
        self.unlock(&(Offset::ZERO..END), Unlock::LockExpired, |record| {
            record.lock().is_some_and(|lock| lock.until <= now)
        });
    }

    pub(super) fn session_ended(&mut self, member: &MemberId) {
        self.unlock(&(Offset::ZERO..END), Unlock::SessionEnded, |record| {
            record.lock().is_some_and(|lock| lock.member == *member)
        });
    }

    pub(super) fn log_starts_at(&mut self, log_start: Offset) {
        let offsets = self.start()..log_start;
        if !offsets.is_empty() {
            self.records.remove(offsets.clone());
            self.events.push(ShareEvent::Unlocked { offsets, why: Unlock::Removed, to: Delivery::Archived });
            self.advance_start();
        }
    }

    /// Applies all results or none. Returns whether the answer must wait for the next write.
    pub(super) fn acknowledge(
        &mut self,
        now: MonoTime,
        member: &MemberId,
        results: &Results,
    ) -> Result<bool, ErrorCode> {
        for (offsets, kind) in results {
            if *kind == Acknowledgement::Renew && !self.rules.may_renew {
                return Err(ErrorCode::InvalidRecordState);
            }
            if self
                .records
                .overlapping(offsets)
                .any(|(_, record)| record.lock().is_none_or(|lock| lock.member != *member))
            {
                self.events.push(ShareEvent::Refused { member: member.clone(), offsets: offsets.clone() });
                let is_beyond = offsets.end > self.end() && self.end() > self.start();
                return Err(if is_beyond { ErrorCode::InvalidRequest } else { ErrorCode::InvalidRecordState });
            }
        }
        let mut waits = false;
        for &(ref within, kind) in results {
            for (offsets, record) in self.select(within, |_| true) {
                let (member, Some(lock)) = (member.clone(), record.lock().cloned()) else { continue };
                let to = match kind {
                    Acknowledgement::Renew => {
                        let until = now + self.rules.lock;
                        self.records
                            .insert(offsets.clone(), Record { state: State::Held(Lock { until, ..lock }), ..record });
                        self.events.push(ShareEvent::Renewed { member, offsets, until });
                        continue;
                    }
                    Acknowledgement::Accept => Delivery::Acknowledged,
                    Acknowledgement::Release => self.after_failure(&record),
                    _ => Delivery::Archived,
                };
                self.unsent.insert(offsets.clone(), (to, record.count));
                self.records
                    .insert(offsets.clone(), Record { state: State::Storing { lock, to, is_sent: false }, ..record });
                self.events.push(ShareEvent::Acknowledged { member, offsets, kind, to });
                waits = true;
            }
        }
        Ok(waits)
    }

    pub(super) fn is_writing(&self) -> bool {
        self.sent.is_some()
    }

    /// Starts a write of all changes, unless one is in flight.
    pub(super) fn next_write(&mut self, partition: i32) -> Option<WrittenState> {
        if self.is_writing() || self.unsent.is_empty() && self.start() <= self.stored_start {
            return None;
        }
        for (offsets, mut record) in
            self.select(&(Offset::ZERO..END), |record| matches!(record.state, State::Storing { .. }))
        {
            if let State::Storing { is_sent, .. } = &mut record.state {
                *is_sent = true;
            }
            self.records.insert(offsets, record);
        }
        let is_settled = |(_, record): &(&Range<Offset>, &Record)| record.outcome().is_some_and(Delivery::is_settled);
        let mut rest = self.records.iter().skip_while(is_settled);
        let start = rest.next().map_or(END, |(offsets, _)| offsets.start);
        let settled =
            rest.filter(is_settled).map(|(offsets, _)| offsets.end - offsets.start).sum::<i64>().try_into().ok();
        let changes = std::mem::take(&mut self.unsent).into_iter();
        let batches =
            changes.map(|(offsets, (state, count))| StateBatch::from(&StoredRange { offsets, state, count })).collect();
        let SharePartition { state_epoch, leader_epoch, .. } = *self;
        self.sent = Some(WrittenState { partition, state_epoch, leader_epoch, start: Some(start), settled, batches });
        self.sent.clone()
    }

    /// The write in flight has ended. One that failed may have been stored as well.
    pub(super) fn written(&mut self, now: MonoTime, is_stored: bool) {
        let Some(sent) = self.sent.take() else { return };
        for (offsets, record) in
            self.select(&(Offset::ZERO..END), |record| matches!(record.state, State::Storing { is_sent: true, .. }))
        {
            let State::Storing { mut lock, to, .. } = record.state else { continue };
            if !is_stored && lock.until <= now && planted(Bug::Q04) {
                lock.until = MonoTime::NEVER;
            }
            let state = if is_stored { State::Free(to) } else { State::Held(lock) };
            self.records.insert(offsets.clone(), Record { state, ..record });
            self.events.push(ShareEvent::Written { offsets, is_stored });
        }
        if is_stored {
            self.stored_start = self.stored_start.max(sent.start.unwrap_or_default());
        }
        for failed in sent.batches.iter().filter(|_| !is_stored).filter_map(StateBatch::range) {
            for (offsets, record) in self.select(&failed.offsets, |record| matches!(record.state, State::Free(_))) {
                self.unsent.extend(record.outcome().map(|state| (offsets, (state, record.count))));
            }
        }
        self.advance_start();
    }

    pub(super) fn check_invariants(&self) {
        let all = self.start()..END;
        assert_eq!(self.records.gaps(&all).next(), None, "records without a state");
        for (offsets, record) in self.records.iter() {
            if let State::Storing { is_sent, .. } = record.state {
                assert!(
                    if is_sent { self.is_writing() } else { self.unsent.overlaps(offsets) },
                    "no write has {offsets:?}"
                );
            }
        }
    }
}

/// Checks the acknowledgements of one partition by themselves. `None` if they are invalid.
pub(super) fn results(batches: &[AcknowledgementBatch], renews: bool) -> Option<Results> {
    let mut results = Results::new();
    for &AcknowledgementBatch { first, last, ref kinds } in batches {
        let next = results.last().map_or(Offset::ZERO, |(offsets, _)| offsets.end);
        (next <= first && first <= last && last < END).then_some(())?;
        let width = match kinds.len() as i64 {
            1 => last - first + 1,
            count => (count == last - first + 1).then_some(1)?,
        };
        let mut from = first;
        for equal in kinds.chunk_by(|a, b| a == b) {
            let kind = Acknowledgement::from_code(equal[0]).filter(|kind| renews || *kind != Acknowledgement::Renew)?;
            let to = from + width * equal.len() as i64;
            results.push((from..to, kind));
            from = to;
        }
    }
    Some(results)
}
