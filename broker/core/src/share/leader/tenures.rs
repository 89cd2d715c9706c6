//! Loads share partitions, stores their changes, and drops them.

use super::fetches::Reading;
use super::{BACKOFF, Output, ShareLeader, TenureId, Timer, for_clients};
use crate::coordinator::RequestId;
use crate::log::ReadLimit;
use crate::metadata::{MetadataImage, Start};
use crate::partition::{Leadership, OffsetQuery, OffsetRequest};
use crate::share::partition::{Rules, SharePartition};
use broker_planted::{Bug, planted};
use broker_types::lean::LeanSet;
use broker_types::observation::{ShareChanged, ShareEvent, ShareKey, StoredShare, Unlock};
use broker_types::{ErrorCode, GroupId, Mark, MonoTime, Offset, TopicIdPartition};
use broker_wire::messages::share::OfTopic;
use broker_wire::messages::share_state::*;
use broker_wire::records::share::StateBatch;
use broker_wire::{Request, Response};

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Tenure {
    pub(super) key: ShareKey,
    pub(super) leads: Option<Leadership>,
    /// The state that was read, while its start is chosen and stored.
    starting: Option<StoredShare>,
    /// `None` until it is loaded.
    pub(super) records: Option<SharePartition>,
    /// The fetches that want records, oldest first.
    pub(super) waiting: LeanSet<RequestId>,
    /// The requests that wait for the next write, and for the one in flight.
    pub(super) unsent: Vec<RequestId>,
    sent: Vec<RequestId>,
    pub(super) reading: Option<Reading>,
    /// Nothing was found at this offset and high watermark.
    pub(super) unreadable: Option<(Offset, Offset)>,
    /// The size of a record in the last read.
    pub(super) record_bytes: usize,
    /// When a fetch last acquired records.
    pub(super) served: Option<MonoTime>,
}

impl Tenure {
    pub(super) fn report(&mut self, now: MonoTime, out: &mut Vec<Output>) {
        for event in self.records.iter_mut().flat_map(|records| records.events.drain(..)) {
            let marks = [
                (Mark::RecordRedelivered, matches!(event, ShareEvent::Acquired { count: 2.., .. })),
                (Mark::LockExpired, matches!(event, ShareEvent::Unlocked { why: Unlock::LockExpired, .. })),
                (Mark::DeliveryLimit, event.reaches_limit()),
            ];
            let ShareKey { group, partition } = self.key.clone();
            out.push(Output::Observe(ShareChanged { partition, group, now, event: event.into() }.into()));
            out.extend(
                marks.into_iter().filter(|(_, is_reached)| *is_reached).map(|(mark, _)| Output::Observe(mark.into())),
            );
        }
    }

    fn write(&self, id: TenureId, state: WrittenState) -> Output {
        let body = WriteShareGroupStateRequest {
            group: self.key.group.clone(),
            topics: OfTopic::list([(self.key.partition.topic, state)]),
        };
        Output::AskCoordinator(id, self.key.clone(), Request::WriteShareGroupState(body))
    }
}

impl ShareLeader {
    /// Finds the tenure of a partition, or begins one.
    pub(super) fn load(
        &mut self,
        group: &GroupId,
        partition: TopicIdPartition,
        out: &mut Vec<Output>,
    ) -> Result<TenureId, ErrorCode> {
        if self.image.partition(partition).ok_or(ErrorCode::UnknownTopicOrPartition)?.leader
            != Some(self.settings.broker)
        {
            return Err(ErrorCode::NotLeaderOrFollower);
        }
        Ok(*self.loaded.entry(group.clone()).or_default().entry(partition).or_insert_with(|| {
            self.next_tenure += 1;
            let (id, key) = (TenureId(self.next_tenure), ShareKey { group: group.clone(), partition });
            let tenure = Tenure {
                key,
                leads: None,
                starting: None,
                served: None,
                records: None,
                waiting: LeanSet::new(),
                unsent: Vec::new(),
                sent: Vec::new(),
                reading: None,
                unreadable: None,
                record_bytes: usize::MAX,
            };
            self.tenures.insert(id, tenure);
            out.push(Output::Watch(id, partition));
            id
        }))
    }

    pub(super) fn leadership_changed(&mut self, id: TenureId, leads: Option<Leadership>, out: &mut Vec<Output>) {
        let Some(tenure) = self.tenures.get_mut(&id) else { return };
        match (std::mem::replace(&mut tenure.leads, leads), leads) {
            (None, Some(leads)) => {
                let ShareKey { group, partition: TopicIdPartition { topic, partition } } = tenure.key.clone();
                let topics = OfTopic::list([(topic, StateQuery { partition, leader_epoch: Some(leads.epoch) })]);
                let request = Request::ReadShareGroupState(ReadShareGroupStateRequest { group, topics });
                out.push(Output::AskCoordinator(id, tenure.key.clone(), request));
            }
            (Some(former), Some(leads)) if former.epoch == leads.epoch => _ = self.changed.insert(id),
            _ => self.unload(id, ErrorCode::NotLeaderOrFollower, out),
        }
    }

    pub(super) fn coordinator_answered(&mut self, id: TenureId, response: &Response, out: &mut Vec<Output>) {
        let Some(tenure) = self.tenures.get_mut(&id) else { return };
        let error = response.share_state_error().map(for_clients);
        match (&mut tenure.records, error, response) {
            (Some(records), None | Some(ErrorCode::CoordinatorNotAvailable), _) => {
                records.written(self.now.mono, error.is_none());
                tenure.report(self.now.mono, out);
                let (partition, sent) = (tenure.key.partition, std::mem::take(&mut tenure.sent));
                if error.is_some() {
                    out.push(Output::Observe(Mark::ShareWriteFailed.into()));
                    self.timers.set(Timer::Backoff(id), self.now.mono + BACKOFF);
                }
                // Fetches that have waited longer come first.
                self.continue_tenure(id, out);
                self.end_writes(sent, partition, error.unwrap_or_default(), out);
            }
            // Java's consumer throws at this error of a fetch, and repeats the fetch after the other.
            (None, Some(ErrorCode::CoordinatorNotAvailable), _) => self.unload(id, ErrorCode::NotLeaderOrFollower, out),
            (_, Some(error), _) => self.unload(id, error, out),
            (None, None, Response::ReadShareGroupState(body)) => {
                let Some((_, read)) = OfTopic::entries(&body.topics).next() else {
                    return self.unload(id, ErrorCode::UnknownServerError, out);
                };
                let (leader_epoch, ranges) = (
                    tenure.leads.map(|leads| leads.epoch),
                    read.batches.iter().filter_map(StateBatch::range).collect(),
                );
                tenure.starting =
                    Some(StoredShare { state_epoch: read.state_epoch, leader_epoch, start: read.start, ranges });
                if read.start.is_some() { self.serve(id) } else { self.find_start(id, out) }
            }
            (None, None, _) => self.serve(id),
        }
    }

    fn find_start(&mut self, id: TenureId, out: &mut Vec<Output>) {
        let Some(Tenure { key, leads: Some(leads), .. }) = self.tenures.get(&id) else { return };
        match Start::parse(&self.settings.value(&self.image, &key.group, "share.auto.offset.reset").value) {
            Some(Start::Earliest) => self.start_found(id, Ok(Some(leads.log_start)), out),
            Some(Start::Ago(age)) => {
                let timestamp =
                    Some(self.now.wall.0.saturating_sub(age.as_millis().try_into().unwrap_or(i64::MAX)).max(0));
                let query = OffsetQuery::Timestamp { timestamp, limit: ReadLimit::HighWatermark };
                out.push(Output::FindStart(
                    id,
                    key.partition,
                    OffsetRequest { current_leader_epoch: Some(leads.epoch), query },
                ));
            }
            _ => self.start_found(id, Ok(None), out),
        }
    }

    /// The start is stored before the first delivery. Otherwise the next leader would choose a later one, and skip records.
    pub(super) fn start_found(
        &mut self,
        id: TenureId,
        found: Result<Option<Offset>, ErrorCode>,
        out: &mut Vec<Output>,
    ) {
        let Some(tenure) = self.tenures.get_mut(&id) else { return };
        let (Ok(found), Some(stored)) = (found, &mut tenure.starting) else {
            return self.unload(id, ErrorCode::NotLeaderOrFollower, out);
        };
        stored.start = found.or(tenure.leads.map(|leads| leads.high_watermark));
        if planted(Bug::Q11) {
            return self.serve(id);
        }
        let (StoredShare { state_epoch, leader_epoch, start, .. }, partition) =
            (stored.clone(), tenure.key.partition.partition);
        out.push(tenure.write(
            id,
            WrittenState { partition, state_epoch, leader_epoch, start, settled: Some(0), batches: Vec::new() },
        ));
    }

    fn serve(&mut self, id: TenureId) {
        let rules = self.rules(&self.tenures[&id].key.group);
        self.tenures.entry(id).and_modify(|tenure| {
            tenure.records = tenure.starting.take().map(|stored| SharePartition::new(stored, rules));
        });
        self.changed.insert(id);
    }

    fn rules(&self, group: &GroupId) -> Rules {
        let (settings, image) = (&self.settings, &self.image);
        Rules {
            lock: settings.duration(image, group, "share.record.lock.duration.ms"),
            delivery_limit: settings.number(image, group, "share.delivery.count.limit").try_into().unwrap_or(i16::MAX),
            max_locks: settings.number(image, group, "share.partition.max.record.locks"),
            read_committed: settings.value(image, group, "share.isolation.level").value == "read_committed",
            may_renew: settings
                .value(image, group, "share.renew.acknowledge.enable")
                .value
                .eq_ignore_ascii_case("true"),
        }
    }

    pub(super) fn metadata_changed(&mut self, image: MetadataImage) {
        if std::mem::replace(&mut self.image, image).configs().ptr_eq(self.image.configs()) {
            return;
        }
        for (group, loaded) in &self.loaded {
            let rules = self.rules(group);
            for id in loaded.values() {
                let records = self.tenures.get_mut(id).and_then(|tenure| tenure.records.as_mut());
                if let Some(records) = records.filter(|records| records.rules() != rules) {
                    records.configure(rules);
                    self.changed.insert(*id);
                }
            }
        }
    }

    /// Does what follows from a change: timers, the next write, and a read for a waiting fetch.
    pub(super) fn continue_tenure(&mut self, id: TenureId, out: &mut Vec<Output>) {
        let Some(tenure) = self.tenures.get_mut(&id) else { return };
        let (Some(records), Some(leads)) = (&mut tenure.records, tenure.leads) else { return };
        records.log_starts_at(leads.log_start);
        records.expire_locks(self.now.mono);
        match records.next_expiry() {
            Some(at) => self.timers.set(Timer::Locks(id), at),
            None => self.timers.cancel(&Timer::Locks(id)),
        }
        let may_write = !self.timers.contains(&Timer::Backoff(id));
        let write = may_write.then(|| records.next_write(tenure.key.partition.partition)).flatten();
        let is_idle = !records.is_writing() && tenure.unsent.is_empty();
        tenure.report(self.now.mono, out);
        if let Some(state) = write {
            tenure.sent = std::mem::take(&mut tenure.unsent);
            out.push(tenure.write(id, state));
        }
        let tenure = &self.tenures[&id];
        if is_idle && !self.has_sessions(&tenure.key.group) {
            self.unload(id, ErrorCode::NotLeaderOrFollower, out);
        } else if self.next_read(id).is_some()
            && let Some(&fetch) = tenure.waiting.iter().find(|fetch| self.may_read(**fetch, id))
        {
            self.read(fetch, id, out);
        }
    }

    fn end_writes(
        &mut self,
        requests: Vec<RequestId>,
        partition: TopicIdPartition,
        error: ErrorCode,
        out: &mut Vec<Output>,
    ) {
        for id in requests {
            if let Some(fetch) = self.fetches.get_mut(&id) {
                (fetch.result(partition).acknowledge_error, fetch.writes) = (error, fetch.writes - 1);
                self.continue_fetch(id, out);
            }
        }
    }

    fn unload(&mut self, id: TenureId, error: ErrorCode, out: &mut Vec<Output>) {
        let Some(mut tenure) = self.tenures.remove(&id) else { return };
        let ShareKey { group, partition } = tenure.key.clone();
        if self.loaded.get_mut(&group).is_some_and(|loaded| loaded.remove(&partition).is_some() && loaded.is_empty()) {
            self.loaded.remove(&group);
        }
        [Timer::Locks(id), Timer::Backoff(id), Timer::Reread(id)].iter().for_each(|timer| self.timers.cancel(timer));
        tenure.records.iter_mut().for_each(|records| records.events.push(ShareEvent::Unloaded));
        tenure.report(self.now.mono, out);
        out.push(Output::Unwatch(id));
        for waiting in tenure.waiting {
            if let Some(fetch) = self.fetches.get_mut(&waiting) {
                fetch.is_reading &= tenure.reading.is_none_or(|reading| reading.fetch != waiting);
                fetch.tenures.retain(|other| *other != id);
                fetch.fail(partition, error);
                self.continue_fetch(waiting, out);
            }
        }
        self.end_writes([tenure.sent, tenure.unsent].concat(), partition, error, out);
    }
}
