//! The share coordinator of one partition of `__share_group_state`. It stores what share groups have settled.
//!
//! The log is not compacted. The coordinator writes snapshots, and moves the log start to the oldest one that is needed.

mod state;

use crate::coordinator::{self, Coordinated, Machine, Now, Parked, Runtime, Timers, after_append};
use crate::metadata::MetadataImage;
use broker_types::observation::ShareKey;
use broker_types::{ErrorCode, LeaderEpoch, Mark, MonoTime, Offset, TopicId, TopicIdPartition};
use broker_wire::messages::share::{OfTopic, StateResult};
use broker_wire::messages::share_state::*;
use broker_wire::records::share::{ShareRecord, ShareUpdateValue};
use broker_wire::{Request, Response};
use state::{Share, Shares};
use std::convert::Infallible;
use std::time::Duration;

/// The most ranges of one share partition. Its snapshot then fits into a batch of the default size.
const MAX_RANGES: usize = 40_000;

type Input = coordinator::Input<ShareRecord, Infallible>;
type Output = coordinator::Output<ShareRecord, Prune>;

/// Move the start of this partition of `__share_group_state`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Prune {
    pub partition: i32,
    pub epoch: LeaderEpoch,
    pub start: Offset,
}

/// The keys `share.coordinator.*`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShareCoordinatorConfig {
    pub write_timeout: Duration,
    pub updates_per_snapshot: u32,
    /// A share partition without a snapshot in this time gets one, so that it does not hold back the log start.
    pub cold_interval: Duration,
    pub prune_interval: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Timer {
    Snapshots,
    Prune,
}

/// See the module's documentation.
#[derive(Clone, PartialEq, Debug)]
pub struct ShareCoordinator {
    config: ShareCoordinatorConfig,
    log: Runtime<Shares, Infallible>,
    image: MetadataImage,
    timers: Timers<Timer>,
    pruned: Prune,
    /// The log end at the last round of snapshots.
    cold_below: Offset,
}

impl Machine for ShareCoordinator {
    type Record = ShareRecord;
    type Event = Infallible;
    type Action = Prune;

    fn step(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Load(batch) => self.log.load(&batch),
            Input::Loaded => {
                self.log.finish_loading();
                self.log.start(&[], out);
                self.timers.set(Timer::Snapshots, now.mono + self.config.cold_interval);
                self.timers.set(Timer::Prune, now.mono + self.config.prune_interval);
            }
            Input::Committed(end) => _ = self.log.commit(end, out),
            Input::AppendFailed { base, error } => {
                for Parked::Reply(id) in self.log.revert(base) {
                    self.log.refuse(id, after_append(error), out);
                }
            }
            Input::Metadata(image) => {
                let former = std::mem::replace(&mut self.image, image);
                if self.log.is_loaded() && !former.topic_ids().ptr_eq(self.image.topic_ids()) {
                    self.forget_deleted(now, &|topic| former.topic(topic).is_some(), out);
                }
            }
            Input::Request { id, version, request, .. } if self.log.is_loaded() => {
                let response = self.answer(now, &request, out);
                self.log.park(now, id, version, request, response);
            }
            Input::Request { id, version, request, .. } => {
                out.push(Output::Reply {
                    id,
                    response: Shares::refused(&request, version, ErrorCode::CoordinatorLoadInProgress),
                });
            }
            Input::Wakeup => self.wake(now, out),
            Input::Unload => {
                self.log.refuse_all(out);
                out.extend(self.log.is_loaded().then(|| Output::Observe(self.log.unloaded())));
            }
        }
        self.log.next_task(out);
    }

    fn wakeup(&self) -> Option<MonoTime> {
        self.timers.next().into_iter().chain(self.log.deadline()).min()
    }

    fn size(&self) -> (usize, usize) {
        (self.log.latest().0.len(), 0)
    }

    fn check_invariants(&self) {
        self.log.check_invariants();
    }
}

/// The result for each partition of a request.
macro_rules! each {
    ($body:ident, $result:ident, $decide:expr) => {
        OfTopic::list(OfTopic::entries(&$body.topics).map(|(topic, asked)| {
            let partition = asked.partition;
            let key = ShareKey { group: $body.group.clone(), partition: TopicIdPartition { topic, partition } };
            let result = $decide(&key, asked).unwrap_or_else(|error| $result { error, ..$result::default() });
            (topic, $result { partition, ..result })
        }))
    };
}

impl ShareCoordinator {
    /// Starts to load a partition that this node leads in `epoch`. Everything below `end` is committed.
    #[must_use]
    pub fn new(
        config: ShareCoordinatorConfig,
        partition: i32,
        (epoch, start, end): (LeaderEpoch, Offset, Offset),
        image: MetadataImage,
    ) -> Self {
        // The log can start inside a batch, which is loaded whole.
        let log = Runtime::new(partition, (epoch, Offset::ZERO, end), config.write_timeout);
        ShareCoordinator {
            config,
            log,
            image,
            timers: Timers::default(),
            pruned: Prune { partition, epoch, start },
            cold_below: end,
        }
    }

    fn answer(&mut self, now: Now, request: &Request, out: &mut Vec<Output>) -> Response {
        match request {
            Request::InitializeShareGroupState(body) => {
                Response::InitializeShareGroupState(InitializeShareGroupStateResponse {
                    topics: each!(body, StateResult, |key, asked| self.initialize(now, key, asked, out)),
                })
            }
            Request::ReadShareGroupState(body) => Response::ReadShareGroupState(ReadShareGroupStateResponse {
                topics: each!(body, ReadState, |key, asked| self.read(now, key, asked, out)),
            }),
            Request::WriteShareGroupState(body) => Response::WriteShareGroupState(WriteShareGroupStateResponse {
                topics: each!(body, StateResult, |key, asked| self.write(now, key, asked, out)),
            }),
            Request::DeleteShareGroupState(body) => Response::DeleteShareGroupState(DeleteShareGroupStateResponse {
                topics: each!(body, StateResult, |key, _| Ok(self.replace(now, key, None, out))),
            }),
            Request::ReadShareGroupStateSummary(body) => {
                Response::ReadShareGroupStateSummary(ReadShareGroupStateSummaryResponse {
                    topics: each!(body, StateSummary, |key, _| self.summary(key)),
                })
            }
            _ => Shares::refused(request, 0, ErrorCode::UnsupportedVersion),
        }
    }

    fn find(&self, key: &ShareKey) -> Result<Option<&Share>, ErrorCode> {
        self.image.partition(key.partition).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        Ok(self.log.latest().0.get(key).map(|share| &**share))
    }

    /// The state, if no newer leader has read it.
    fn for_leader(&self, key: &ShareKey, epoch: Option<LeaderEpoch>) -> Result<&Share, ErrorCode> {
        let share = self.find(key)?.ok_or(ErrorCode::InvalidRequest)?;
        if epoch.is_some() && epoch < share.leader_epoch { Err(ErrorCode::FencedLeaderEpoch) } else { Ok(share) }
    }

    fn initialize(
        &mut self,
        now: Now,
        key: &ShareKey,
        asked: &InitialState,
        out: &mut Vec<Output>,
    ) -> Result<StateResult, ErrorCode> {
        let (InitialState { state_epoch, start, .. }, former) = (asked.clone(), self.find(key)?);
        match former {
            _ if state_epoch < 0 => Err(ErrorCode::InvalidRequest),
            Some(former) if state_epoch < former.state_epoch => Err(ErrorCode::FencedStateEpoch),
            // A late copy of the request must not undo what the group has consumed since.
            Some(former) if state_epoch == former.state_epoch => Ok(StateResult::default()),
            _ => {
                let (snapshot_epoch, leader_epoch) =
                    former.map_or((-1, None), |former| (former.snapshot_epoch, former.leader_epoch));
                let share = Share { snapshot_epoch, state_epoch, leader_epoch, start, ..Share::default() };
                Ok(self.replace(now, key, Some(&share), out))
            }
        }
    }

    /// Always writes. That fences the former leader, and a deposed coordinator cannot answer with an old state.
    fn read(
        &mut self,
        now: Now,
        key: &ShareKey,
        asked: &StateQuery,
        out: &mut Vec<Output>,
    ) -> Result<ReadState, ErrorCode> {
        let (share, StateQuery { partition, leader_epoch }) =
            (self.for_leader(key, asked.leader_epoch)?, asked.clone());
        let Share { state_epoch, start, .. } = *share;
        let state = ReadState { state_epoch, start, batches: share.batches(), ..ReadState::default() };
        self.write(
            now,
            key,
            &WrittenState { partition, state_epoch, leader_epoch, start, settled: None, batches: Vec::new() },
            out,
        )?;
        Ok(state)
    }

    fn write(
        &mut self,
        now: Now,
        key: &ShareKey,
        asked: &WrittenState,
        out: &mut Vec<Output>,
    ) -> Result<StateResult, ErrorCode> {
        let mut share = self.for_leader(key, asked.leader_epoch)?.clone();
        if asked.state_epoch != share.state_epoch {
            return Err(ErrorCode::FencedStateEpoch);
        }
        let is_valid = asked.batches.iter().all(|batch| batch.range().is_some())
            && asked.batches.is_sorted_by(|a, b| a.last < b.first);
        if !is_valid {
            return Err(ErrorCode::InvalidRequest);
        }
        let WrittenState { leader_epoch, start, batches, .. } = asked.clone();
        let value =
            ShareUpdateValue { snapshot_epoch: share.snapshot_epoch, leader_epoch, start, settled: None, batches };
        share.update(&value);
        if share.ranges.len() > MAX_RANGES {
            return Err(ErrorCode::InvalidRequest);
        }
        if share.updates > self.config.updates_per_snapshot {
            return Ok(self.replace(now, key, Some(&share), out));
        }
        let (group, TopicIdPartition { topic, partition }) = (key.group.clone(), key.partition);
        let value = Some(ShareUpdateValue { start: share.start, settled: share.settled(), ..value });
        self.log.write(None, vec![ShareRecord::Update { group, topic, partition, value }], |_| Vec::new(), out);
        Ok(StateResult::default())
    }

    fn summary(&self, key: &ShareKey) -> Result<StateSummary, ErrorCode> {
        Ok(self.find(key)?.map_or_else(StateSummary::default, |share| StateSummary {
            state_epoch: share.state_epoch,
            leader_epoch: share.leader_epoch.map_or(0, |epoch| epoch.0),
            start: share.start,
            settled: share.settled(),
            ..StateSummary::default()
        }))
    }

    /// Writes a snapshot, or deletes the state.
    fn replace(&mut self, now: Now, key: &ShareKey, share: Option<&Share>, out: &mut Vec<Output>) -> StateResult {
        let (group, TopicIdPartition { topic, partition }) = (key.group.clone(), key.partition);
        let value = share.map(|share| share.snapshot(now.wall));
        self.log.write(None, vec![ShareRecord::Snapshot { group, topic, partition, value }], |_| Vec::new(), out);
        StateResult::default()
    }

    fn forget_deleted(&mut self, now: Now, has_existed: &dyn Fn(TopicId) -> bool, out: &mut Vec<Output>) {
        for key in self.log.latest().0.clone().keys() {
            if self.image.topic(key.partition.topic).is_none() && has_existed(key.partition.topic) {
                self.replace(now, key, None, out);
            }
        }
    }

    fn wake(&mut self, now: Now, out: &mut Vec<Output>) {
        self.log.refuse_overdue(now, out);
        while let Some(timer) = self.timers.pop(now.mono) {
            if timer == Timer::Snapshots {
                self.timers.set(timer, now.mono + self.config.cold_interval);
                self.write_cold(now, out);
                continue;
            }
            self.timers.set(timer, now.mono + self.config.prune_interval);
            let needed = self.log.committed().0.values().map(|share| share.snapshot_at).min();
            let start = needed.unwrap_or(self.log.committed_end());
            if start > self.pruned.start {
                self.pruned.start = start;
                out.extend([Output::Own(self.pruned), Output::Observe(Mark::ShareStatePruned.into())]);
            }
        }
    }

    fn write_cold(&mut self, now: Now, out: &mut Vec<Output>) {
        // No coordinator may have been loaded when the topic was deleted.
        self.forget_deleted(now, &|_| true, out);
        let shares = self.log.latest().0.clone();
        let needed = shares.values().map(|share| self.log.end() - share.snapshot_at).max();
        // A log of nothing but the latest snapshots cannot get shorter.
        if needed > Some(shares.len() as i64) {
            let cold_below = self.cold_below;
            for (key, share) in shares.iter().filter(|(_, share)| share.snapshot_at < cold_below) {
                self.replace(now, key, Some(share), out);
            }
        }
        self.cold_below = self.log.end();
    }
}
