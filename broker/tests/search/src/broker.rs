//! A real replica, with a driver that keeps its disk and its messages in flight.

use crate::bounds::Bounds;
use crate::controller::{Answer, Proposal, Version};
use crate::log::{Entry, Log, Record};
use crate::table::Node;
use broker_core::log::{LeaderEpochCache, ProducerState, RecoveredLog};
use broker_core::partition::{
    Acks, AlterPartitionResponse, AppendOrigin, BatchId, ConsumerFetch, FetchPosition, FetchResponse, FetchResult,
    FollowerFetch, Input, Output, PartitionMetadata, Produce, ProposalId, Read, Replica, ReplicaConfig, RequestId,
    TopicConfig,
};
use broker_types::{BrokerEpoch, BrokerId, ErrorCode, LeaderEpoch, MonoTime, Offset, TopicIdPartition, Uuid};
use std::collections::VecDeque;
use std::hash::Hash;
use std::rc::Rc;
use std::time::Duration;

const LAG_TIME: Duration = Duration::from_secs(30);

/// A leader's response to a fetch. It contains at most one record.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Fetched {
    Records { next: Option<Entry>, high_watermark: Offset },
    Diverging { epoch: LeaderEpoch, end_offset: Offset },
    Error(ErrorCode),
}

impl Fetched {
    pub(crate) const TIMEOUT: Fetched = Fetched::Error(ErrorCode::NetworkException);
}

/// A message that is still in the network after its request has timed out. A crash of the broker drops it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Late {
    /// A follower's request to this broker.
    Fetch(FollowerFetch),
    /// The response to this broker's fetch from that position.
    Response(FetchPosition, Fetched),
    /// This broker's request to the controller.
    Proposal(Rc<Proposal>),
}

/// How far an ISR change has come.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum IsrChange {
    Sent(Rc<Proposal>),
    Answered(Answer),
}

#[derive(PartialEq, Eq, Hash, Debug)]
pub(crate) enum BrokerEvent {
    Start {
        broker_epoch: BrokerEpoch,
        after_power_loss: bool,
    },
    Crash,
    Metadata(Rc<Version>),
    Write(Record),
    Sync,
    PassLagTime,
    /// A follower's fetch arrives.
    Serve(FollowerFetch),
    /// A follower's fetch to this broker becomes late.
    DelayFetch(FollowerFetch),
    /// The response to the pending fetch arrives.
    Receive(Fetched),
    /// The pending fetch times out, and its response becomes late.
    DelayResponse(Fetched),
    /// The controller has decided on the ISR change, and its answer is on the way.
    Decided(Answer),
    DeliverAnswer,
    /// The ISR change times out. Its request becomes late, unless the controller has received it.
    TimeOutIsrChange,
    /// The late message with this index leaves the network.
    DeliverLate(u8),
}

/// What others learn from one step of a broker.
#[derive(Clone, Copy, Default)]
pub(crate) struct BrokerReply {
    /// The part of the log that ends with the last record that was acknowledged, or that a consumer can read.
    pub(crate) committed: Log,
    /// The response to [`BrokerEvent::Serve`].
    pub(crate) fetched: Option<Fetched>,
}

#[derive(Clone)]
pub(crate) struct BrokerNode {
    id: BrokerId,
    flushes: bool,
    hw_needs_min_isr: bool,
    /// The disk and the page cache.
    pub(crate) log: Log,
    pub(crate) synced_end: Offset,
    /// Whether a power loss has ever removed records from the log.
    pub(crate) has_lost_records: bool,
    /// `None` while the broker is down.
    pub(crate) process: Option<Process>,
}

/// The state that a crash ends.
#[derive(Clone)]
pub(crate) struct Process {
    pub(crate) replica: Replica,
    now: MonoTime,
    broker_epoch: BrokerEpoch,
    pub(crate) fetch: Option<FetchPosition>,
    pub(crate) isr_change: Option<(ProposalId, IsrChange)>,
    pub(crate) late: Vec<Late>,
    pub(crate) wants_sync: bool,
    /// One bit for each record whose produce request has no response yet.
    waiting: u8,
}

impl Process {
    pub(crate) fn is_waiting(&self, record: Record) -> bool {
        self.waiting & (1 << record.0) != 0
    }

    /// The pending fetch: its receiver and its request.
    pub(crate) fn fetch_request(&self) -> Option<(BrokerId, FollowerFetch)> {
        let position = self.fetch?;
        let request = FollowerFetch {
            replica: self.replica.config().local,
            broker_epoch: Some(self.broker_epoch),
            offset: position.offset,
            last_fetched_epoch: position.last_fetched_epoch,
            current_leader_epoch: Some(position.leader_epoch),
            log_start: position.log_start,
            waited: false,
        };
        Some((position.leader, request))
    }

    /// The end of what a consumer can read from this replica.
    fn readable_end(&mut self) -> Offset {
        let fetch = ConsumerFetch {
            offset: Offset::ZERO,
            read_committed: false,
            current_leader_epoch: None,
            last_fetched_epoch: None,
            from_follower: true,
            nearby: Box::default(),
        };
        let mut out = Vec::new();
        self.replica.step(self.now, Input::ConsumerFetch(fetch), &mut out);
        match out.first() {
            Some(Output::Read(Ok(Read::Records { up_to, .. }))) => *up_to,
            _ => Offset::ZERO,
        }
    }

    fn key(&self) -> impl Hash {
        // The number of a fetch matters only for whether a response answers the pending fetch.
        let unnumbered = |position| FetchPosition { number: 0, ..position };
        let late = self.late.iter().map(|message| match *message {
            Late::Response(position, fetched) => {
                (Late::Response(unnumbered(position), fetched), self.fetch == Some(position))
            }
            _ => (message.clone(), false),
        });
        let isr_change = self.isr_change.as_ref().map(|(_, change)| change);
        let in_flight = (self.fetch.map(unnumbered), isr_change, late.collect::<Vec<_>>());
        (self.replica.comparison_key(self.now), self.broker_epoch, in_flight, self.wants_sync, self.waiting)
    }
}

impl BrokerNode {
    /// A broker with an empty disk that has not started yet.
    pub(crate) fn new(id: BrokerId, bounds: &Bounds) -> Self {
        BrokerNode {
            id,
            flushes: bounds.flushes,
            hw_needs_min_isr: bounds.hw_needs_min_isr,
            log: Log::default(),
            synced_end: Offset::ZERO,
            has_lost_records: false,
            process: None,
        }
    }

    fn running(&mut self) -> &mut Process {
        self.process.as_mut().expect("only a running broker has events")
    }

    fn start(&mut self, broker_epoch: BrokerEpoch, after_power_loss: bool) {
        if after_power_loss {
            self.has_lost_records |= self.synced_end < self.log.end();
            self.log = self.log.prefix(self.synced_end);
        }
        let config = ReplicaConfig {
            replica_lag_time_max: LAG_TIME,
            fetch_backoff: Duration::ZERO,
            alter_partition_backoff: Duration::ZERO,
            hw_needs_min_isr: self.hw_needs_min_isr,
            ..ReplicaConfig::new(self.id, TopicIdPartition { topic: Uuid(7), partition: 0 })
        };
        let now = MonoTime::default();
        let epochs = self.log.iter().zip(0..).map(|(entry, offset)| (entry.epoch(), Offset(offset)));
        let found = RecoveredLog {
            log_end: self.log.end(),
            flushed_end: self.synced_end,
            epochs: LeaderEpochCache::from_entries(epochs),
            producers: producers_in(&self.log, now),
            ..RecoveredLog::empty()
        };
        self.process = Some(Process {
            replica: Replica::new(config, found, now),
            now,
            broker_epoch,
            fetch: None,
            isr_change: None,
            late: Vec::new(),
            wants_sync: false,
            waiting: 0,
        });
    }

    /// Applies the event to the driver. Returns the replica's input, if the event reaches the replica.
    fn translate(&mut self, event: &BrokerEvent) -> Option<Input> {
        match *event {
            BrokerEvent::Start { broker_epoch, after_power_loss } => self.start(broker_epoch, after_power_loss),
            BrokerEvent::Crash => self.process = None,
            BrokerEvent::Metadata(ref version) => return Some(self.metadata(version)),
            BrokerEvent::Write(record) => {
                self.running().waiting |= 1 << record.0;
                return Some(produce(record));
            }
            BrokerEvent::Sync => {
                self.running().wants_sync = false;
                self.synced_end = self.log.end();
                return Some(Input::Flushed { to: self.synced_end });
            }
            BrokerEvent::PassLagTime => {
                self.running().now += LAG_TIME + Duration::from_millis(1);
                return Some(Input::Wakeup);
            }
            BrokerEvent::Serve(fetch) => return Some(Input::FollowerFetch(fetch)),
            BrokerEvent::DelayFetch(fetch) => self.running().late.push(Late::Fetch(fetch)),
            BrokerEvent::Receive(fetched) => return Some(fetch_response(self.running().fetch.take()?, fetched)),
            BrokerEvent::DelayResponse(fetched) => {
                let position = self.running().fetch.take()?;
                self.running().late.push(Late::Response(position, fetched));
                return Some(fetch_response(position, Fetched::TIMEOUT));
            }
            BrokerEvent::Decided(ref answer) => {
                self.running().isr_change.as_mut()?.1 = IsrChange::Answered(answer.clone());
            }
            BrokerEvent::DeliverAnswer => {
                let (proposal, IsrChange::Answered(answer)) = self.running().isr_change.take()? else {
                    panic!("the controller has not answered yet");
                };
                return Some(Input::AlterPartition(AlterPartitionResponse { proposal, result: (*answer).clone() }));
            }
            BrokerEvent::TimeOutIsrChange => {
                let (proposal, change) = self.running().isr_change.take()?;
                if let IsrChange::Sent(request) = change {
                    self.running().late.push(Late::Proposal(request));
                }
                let result = Err(ErrorCode::NetworkException);
                return Some(Input::AlterPartition(AlterPartitionResponse { proposal, result }));
            }
            BrokerEvent::DeliverLate(index) => match self.running().late.remove(index.into()) {
                Late::Fetch(fetch) => return Some(Input::FollowerFetch(fetch)),
                Late::Response(position, fetched) => return Some(fetch_response(position, fetched)),
                Late::Proposal(_) => {}
            },
        }
        None
    }

    fn metadata(&mut self, Version { partition, live, min_isr }: &Version) -> Input {
        let topic = TopicConfig {
            min_insync_replicas: (*min_isr).into(),
            flush_messages: if self.flushes { 1 } else { u64::MAX },
            ..TopicConfig::default()
        };
        Input::Metadata(Box::new(PartitionMetadata {
            leader: partition.leader,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            isr: partition.isr.as_slice().into(),
            replicas: partition.replicas.as_slice().into(),
            eligible: live.clone(),
            local_broker_epoch: self.running().broker_epoch,
            topic,
        }))
    }

    /// Steps the replica with `input`, and with the completions and timers that follow at once.
    fn drive(&mut self, input: Input, reply: &mut BrokerReply) {
        const MAX_STEPS: usize = 100;
        let mut inputs = VecDeque::from([input]);
        for _ in 0..MAX_STEPS {
            let process = self.running();
            let is_due = process.replica.wakeup().is_some_and(|at| at <= process.now);
            let Some(input) = inputs.pop_front().or(is_due.then_some(Input::Wakeup)) else { return };

            let mut out = Vec::new();
            process.replica.step(process.now, input, &mut out);
            process.replica.check_invariants();
            inputs.extend(out.into_iter().filter_map(|output| self.execute(output, reply)));
        }
        panic!("broker {} is still busy after {MAX_STEPS} steps without a message", self.id);
    }

    /// Executes an output. Returns its completion, if the disk reports one at once.
    fn execute(&mut self, output: Output, reply: &mut BrokerReply) -> Option<Input> {
        match output {
            Output::Append { batch, at, leader_epoch, .. } => {
                assert_eq!(at, self.log.end(), "broker {} appends away from the end of {}", self.id, self.log);
                self.log.push(Entry::new(Record(batch.0 as u8), leader_epoch));
                return Some(Input::Appended { through: batch });
            }
            Output::Truncate { to } => {
                self.log = self.log.prefix(to);
                self.synced_end = self.synced_end.min(to);
            }
            Output::ReloadProducers { up_to } => {
                let now = self.running().now;
                return Some(Input::ProducersReloaded { up_to, producers: Box::new(producers_in(&self.log, now)) });
            }
            Output::Flush { .. } => self.running().wants_sync = true,
            Output::Reply { request, result } => {
                let record = Record(request.0 as u8);
                self.running().waiting &= !(1 << record.0);
                if result.error.is_none() {
                    let offset = result.base_offset.expect("an acknowledgement has an offset");
                    let stored = self.log.at(offset).map(|entry| entry.record);
                    assert_eq!(stored, Some(record), "broker {} acknowledges offset {offset} of {}", self.id, self.log);
                    self.commit(offset + 1, reply);
                }
            }
            Output::Read(read) => reply.fetched = Some(self.fetched(read)),
            Output::ProposeIsr { proposal, isr, leader_epoch, partition_epoch } => {
                let broker_epoch = self.running().broker_epoch;
                let request = Proposal { broker: self.id, broker_epoch, isr, leader_epoch, partition_epoch };
                let former = self.running().isr_change.replace((proposal, IsrChange::Sent(Rc::new(request))));
                assert_eq!(former, None, "broker {} sends two ISR changes at once", self.id);
            }
            Output::FetchFrom { position, .. } => self.running().fetch = Some(position),
            Output::StopFetching => self.running().fetch = None,
            Output::Discard { .. } | Output::CheckpointEpochs | Output::Moved { .. } | Output::Observe(_) => {}
            other => panic!("broker {} needs {other:?}, although no log start has moved", self.id),
        }
        None
    }

    fn commit(&self, end: Offset, reply: &mut BrokerReply) {
        if end > reply.committed.end() {
            reply.committed = self.log.prefix(end);
        }
    }

    fn fetched(&self, read: Result<Read, ErrorCode>) -> Fetched {
        match read {
            Ok(Read::Records { from, up_to, ends, .. }) => {
                Fetched::Records { next: self.log.prefix(up_to).at(from), high_watermark: ends.high_watermark }
            }
            Ok(Read::Diverging { epoch, end_offset, .. }) => Fetched::Diverging { epoch, end_offset },
            Ok(Read::Nearby { replica, .. }) => panic!("broker {} sends a follower to broker {replica}", self.id),
            Err(error) => Fetched::Error(error),
        }
    }
}

impl Node for BrokerNode {
    type Event = BrokerEvent;
    type Reply = BrokerReply;

    fn step(&mut self, event: &BrokerEvent) -> BrokerReply {
        let mut reply = BrokerReply::default();
        if let Some(input) = self.translate(event) {
            self.drive(input, &mut reply);
            let readable_end = self.running().readable_end();
            self.commit(readable_end, &mut reply);
        }
        reply
    }

    fn key(&self) -> impl Hash {
        (self.id, self.log, self.synced_end, self.has_lost_records, self.process.as_ref().map(Process::key))
    }
}

/// The record's number also names its request and its batch, because a broker holds only one of each at a time.
fn produce(record: Record) -> Input {
    Input::Produce(Produce {
        request: RequestId(record.0.into()),
        batch: BatchId(record.0.into()),
        summary: record.batch(),
        error_before: None,
        acks: Acks::All,
        origin: AppendOrigin::Client,
        transaction: None,
        leader_epoch: None,
        deadline: MonoTime::NEVER,
    })
}

fn fetch_response(position: FetchPosition, fetched: Fetched) -> Input {
    let result = match fetched {
        Fetched::Records { next, high_watermark } => {
            let batch = next.map(|entry| (BatchId(entry.record.0.into()), entry.batch_at(position.offset)));
            FetchResult::Records { batches: batch.into_iter().collect(), high_watermark, log_start: Offset::ZERO }
        }
        Fetched::Diverging { epoch, end_offset } => FetchResult::Diverging { epoch, end_offset },
        Fetched::Error(error) => FetchResult::Error(error),
    };
    Input::FetchResponse(FetchResponse { position, result })
}

fn producers_in(log: &Log, now: MonoTime) -> ProducerState {
    let mut producers = ProducerState::default();
    for (entry, offset) in log.iter().zip((0..).map(Offset)) {
        producers.replay(offset, &entry.batch_at(offset), now);
    }
    producers
}
