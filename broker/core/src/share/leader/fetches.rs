//! Requests that wait for writes, for reads or for records. A fetch reads one partition at a time, and so does a tenure.

use super::{LogBatch, LogRead, Output, ShareLeader, TenureId, Timer};
use crate::coordinator::RequestId;
use crate::share::partition::Wanted;
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, GroupId, MemberId, MonoTime, Offset, TopicIdPartition};
use broker_wire::messages::share::{AcquiredRecords, OfTopic, ShareFetchRequest, ShareFetchResponse, SharedPartition};
use rangemap::RangeSet;

/// The most bytes that a fetch gets of one partition, unless it waits for more or the first batch is larger.
const MAX_READ_BYTES: usize = 1 << 20;
const MIN_READ_BYTES: usize = 16 << 10;

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Fetch {
    group: GroupId,
    wanted: Wanted,
    deadline: MonoTime,
    min_bytes: usize,
    /// The bytes that still fit into the response.
    room: usize,
    /// Those from which it has no records yet.
    pub(super) tenures: Vec<TenureId>,
    /// Those that had too few bytes: the high watermark at that time, and the bytes.
    short: LeanMap<TenureId, (Offset, usize)>,
    /// The number of writes that it waits for.
    pub(super) writes: usize,
    pub(super) is_reading: bool,
    has_records: bool,
    results: LeanMap<TopicIdPartition, SharedPartition>,
}

/// A read in flight.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) struct Reading {
    pub(super) fetch: RequestId,
    from: Offset,
    high_watermark: Offset,
    read_committed: bool,
}

impl Fetch {
    pub(super) fn new(now: MonoTime, (group, member): &(GroupId, MemberId), body: &ShareFetchRequest) -> Self {
        let [min_bytes, room] =
            [body.min_bytes.min(body.max_bytes), body.max_bytes].map(|bytes| bytes.try_into().unwrap_or(0));
        let wanted = Wanted {
            member: member.clone(),
            records: body.max_records.into(),
            is_exact: body.acquire_mode == 1,
            range_size: body.batch_size.into(),
        };
        Fetch {
            group: group.clone(),
            wanted,
            deadline: now + body.max_wait,
            min_bytes,
            room,
            tenures: Vec::new(),
            short: LeanMap::new(),
            writes: 0,
            is_reading: false,
            has_records: false,
            results: LeanMap::new(),
        }
    }

    pub(super) fn result(&mut self, partition: TopicIdPartition) -> &mut SharedPartition {
        self.results
            .entry(partition)
            .or_insert_with(|| SharedPartition { partition: partition.partition, ..Default::default() })
    }

    /// The client should learn of an error at once.
    pub(super) fn fail(&mut self, partition: TopicIdPartition, error: ErrorCode) {
        (self.result(partition).error, self.deadline) = (error, MonoTime::default());
    }

    pub(super) fn is_busy(&self) -> bool {
        self.writes > 0 || self.is_reading
    }

    fn is_patient(&self, now: MonoTime) -> bool {
        !self.has_records && now < self.deadline
    }
}

impl ShareLeader {
    pub(super) fn begin_fetch(&mut self, id: RequestId, mut fetch: Fetch, out: &mut Vec<Output>) {
        // The partition that has waited longest comes first, so that a full one does not starve the rest. A session cannot keep
        // that order, because a throttled member may time out, and open a new one for each fetch.
        fetch.tenures.sort_by_key(|tenure| self.tenures.get(tenure).and_then(|tenure| tenure.served));
        for tenure in &fetch.tenures {
            self.tenures.entry(*tenure).and_modify(|tenure| _ = tenure.waiting.insert(id));
        }
        self.timers.set(Timer::Fetch(id), fetch.deadline);
        self.fetches.insert(id, fetch);
        self.continue_fetch(id, out);
    }

    /// Lets a fetch acquire nothing more. `is_released`: its member has lost what it has acquired.
    pub(super) fn cut_short(&mut self, id: RequestId, is_released: bool, out: &mut Vec<Output>) {
        let Some(fetch) = self.fetches.get_mut(&id) else { return };
        fetch.wanted.records = 0;
        fetch.results.values_mut().filter(|_| is_released).for_each(|result| result.acquired.clear());
        self.continue_fetch(id, out);
    }

    /// Starts the next read of a fetch, or answers it, or lets it wait.
    pub(super) fn continue_fetch(&mut self, id: RequestId, out: &mut Vec<Output>) {
        let Some(fetch) = self.fetches.get(&id).filter(|fetch| !fetch.is_busy()) else { return };
        let has_room = fetch.wanted.records > 0 && (fetch.room > 0 || !fetch.has_records);
        if let Some(&tenure) = fetch
            .tenures
            .iter()
            .find(|tenure| has_room && self.next_read(**tenure).is_some() && self.may_read(id, **tenure))
        {
            return self.read(id, tenure, out);
        }
        if has_room && !fetch.tenures.is_empty() && fetch.is_patient(self.now.mono) {
            return;
        }
        let Some(fetch) = self.fetches.remove(&id) else { return };
        self.timers.cancel(&Timer::Fetch(id));
        for tenure in fetch.tenures {
            self.tenures.entry(tenure).and_modify(|tenure| _ = tenure.waiting.remove(&id));
        }
        let lock_duration = self.settings.duration(&self.image, &fetch.group, "share.record.lock.duration.ms");
        let topics = OfTopic::list(fetch.results.into_iter().map(|(partition, result)| (partition.topic, result)));
        out.push(Output::Reply(id, ShareFetchResponse { lock_duration, topics, ..Default::default() }));
    }

    /// Where a tenure could read now, and the high watermark.
    pub(super) fn next_read(&self, id: TenureId) -> Option<(Offset, Offset)> {
        let tenure = self.tenures.get(&id).filter(|tenure| tenure.reading.is_none())?;
        let next = (tenure.records.as_ref()?.next_offset()?, tenure.leads?.high_watermark);
        (next.0 < next.1 && tenure.unreadable != Some(next)).then_some(next)
    }

    pub(super) fn may_read(&self, id: RequestId, tenure: TenureId) -> bool {
        let (fetch, end) = (&self.fetches[&id], self.tenures[&tenure].leads.map(|leads| leads.high_watermark));
        let is_short =
            fetch.short.get(&tenure).is_some_and(|(seen, _)| Some(*seen) == end) && fetch.is_patient(self.now.mono);
        !fetch.is_busy() && !is_short
    }

    pub(super) fn read(&mut self, id: RequestId, of: TenureId, out: &mut Vec<Output>) {
        let Some((from, high_watermark)) = self.next_read(of) else { return };
        let (Some(fetch), Some(tenure)) = (self.fetches.get_mut(&id), self.tenures.get_mut(&of)) else { return };
        let (Some(leads), Some(records)) = (tenure.leads, &tenure.records) else { return };
        // What is read and not acquired is read again by the next fetch.
        let expected =
            tenure.record_bytes.saturating_mul(fetch.wanted.records.unsigned_abs() as usize).saturating_mul(2);
        let max_bytes = expected.clamp(MIN_READ_BYTES, MAX_READ_BYTES).max(fetch.min_bytes * 2).min(fetch.room);
        let read_committed = records.rules().read_committed;
        (fetch.is_reading, tenure.reading) = (true, Some(Reading { fetch: id, from, high_watermark, read_committed }));
        out.push(Output::Read(
            of,
            LogRead { partition: tenure.key.partition, epoch: leads.epoch, from, max_bytes, read_committed },
        ));
    }

    pub(super) fn records_read(
        &mut self,
        of: TenureId,
        batches: Result<Vec<LogBatch>, ErrorCode>,
        out: &mut Vec<Output>,
    ) {
        let Some(tenure) = self.tenures.get_mut(&of) else { return };
        let Some(Reading { fetch: id, from, high_watermark, read_committed }) = tenure.reading.take() else { return };
        let (Some(fetch), Some(records)) = (self.fetches.get_mut(&id), &mut tenure.records) else { return };
        let (now, partition) = (self.now.mono, tenure.key.partition);
        fetch.is_reading = false;
        let is_done = match batches.as_deref() {
            Ok(_) if read_committed != records.rules().read_committed => false,
            Ok(batches @ [first, ..]) => {
                let bytes: usize = batches.iter().map(|batch| batch.bytes).sum();
                tenure.record_bytes = first.bytes / (first.offsets.end - first.offsets.start).max(1) as usize + 1;
                fetch.short.insert(of, (high_watermark, bytes));
                let is_short = fetch.short.values().map(|(_, bytes)| bytes).sum::<usize>() < fetch.min_bytes;
                match () {
                    () if is_short && fetch.is_patient(now) => false,
                    () if fetch.has_records && bytes > fetch.room => true,
                    () => {
                        fetch.short.remove(&of);
                        let acquired = records.acquire(now, &mut fetch.wanted, from, batches);
                        // A fetch whose session has ended during the read gets nothing, and must not use up the turn.
                        if !acquired.is_empty() {
                            tenure.served = Some(now);
                        }
                        let is_stuck = records.next_offset() == Some(from);
                        fetch.deliver(id, partition, acquired, batches, out) || is_stuck || now >= fetch.deadline
                    }
                }
            }
            // A transaction is open, the object store is slow, or the log start has moved.
            Ok([]) | Err(ErrorCode::OffsetOutOfRange) => {
                tenure.unreadable = Some((from, high_watermark));
                self.timers.set(Timer::Reread(of), now + super::BACKOFF);
                false
            }
            Err(error) => {
                fetch.fail(partition, super::for_clients(*error));
                true
            }
        };
        if is_done {
            fetch.tenures.retain(|other| *other != of);
            tenure.waiting.remove(&id);
        }
        tenure.report(now, out);
        self.changed.insert(of);
        self.continue_fetch(id, out);
    }
}

impl Fetch {
    /// Adds the batches with acquired records to the response. Returns whether there are any.
    fn deliver(
        &mut self,
        id: RequestId,
        partition: TopicIdPartition,
        acquired: Vec<AcquiredRecords>,
        batches: &[LogBatch],
        out: &mut Vec<Output>,
    ) -> bool {
        if acquired.is_empty() {
            return false;
        }
        let (mut pieces, mut position) = (RangeSet::new(), 0);
        for batch in batches {
            let next = acquired.get(acquired.partition_point(|range| range.last < batch.offsets.start));
            if next.is_some_and(|range| range.first < batch.offsets.end) {
                pieces.insert(position..position + batch.bytes);
                self.room = self.room.saturating_sub(batch.bytes);
            }
            position += batch.bytes;
        }
        out.push(Output::Attach(id, partition, pieces.into_iter().collect()));
        (self.result(partition).acquired, self.has_records) = (acquired, true);
        true
    }
}
