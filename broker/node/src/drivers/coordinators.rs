//! Drives the coordinators of this broker: one task for each partition of their three topics.
//!
//! While the broker leads a partition, the task loads its log into a [`Machine`], and then passes on requests, commits and timers.
//! Otherwise it refuses requests, and clients look for another coordinator.

use super::checks::Checks;
use super::deadline::Deadline;
use super::local_partitions::LocalPartitions;
use super::rebalances::Rebalances;
use crate::mailbox::coordinators::{CoordinatorMessage, Coordinators, INBOX};
use crate::node::Node;
use crate::race::{First, first_of, race};
use broker_core::coordinator::{Batch, Input, Machine, Now, Output, RequestId, Transactional};
use broker_core::metadata::MetadataImage;
use broker_core::partition::{AppendOrigin, Leadership, TransactionalWrite};
use broker_env::watch;
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::{
    CoordinatorKind, ErrorCode, LeaderEpoch, MonoTime, Observation, Offset, ProducerId, TopicId, TopicIdPartition,
    TopicName,
};
use broker_wire::record_batch::{Compression, RecordBatch, RecordBatchBuilder};
use broker_wire::records::RecordError;
use broker_wire::records::control::ControlRecord;
use broker_wire::{Request, Response};
use bytes::Bytes;
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{mpsc, oneshot};

/// Most messages received at once.
const GULP: usize = 256;
/// Bytes of the log that are read at once while loading, as in Kafka.
const LOAD_BYTES: usize = 5 << 20;
/// Records are merged into one batch until it has this size.
const MERGED_BYTES: usize = 256 << 10;

/// A kind of coordinator, with everything that its driver needs.
pub(super) trait Driven: Machine<Record: Send, Event: Send, Action: Send> + Sized + Send + 'static {
    const KIND: CoordinatorKind;
    /// The name of the tasks.
    const NAME: &str;

    /// Begins a leadership of `partition`.
    fn new(node: &Node, partition: i32, leads: Leadership, image: MetadataImage) -> Self;
    fn mailboxes(node: &Node) -> &Coordinators<Self::Event>;
    fn count(node: &Node, added: (i64, i64));
    fn refused(request: &Request, error: ErrorCode) -> Response;
    fn encode(&self, record: &Self::Record) -> Result<(Bytes, Option<Bytes>), RecordError>;
    fn decode(key: Bytes, value: Option<Bytes>) -> Result<Self::Record, RecordError>;
    /// Carries out an action in the background. Its result goes to `coordinator`.
    fn act(node: &Arc<Node>, action: Self::Action, coordinator: mpsc::Sender<CoordinatorMessage<Self::Event>>);
}

/// Starts the tasks when the topic of these coordinators exists, and notifies them of deleted topics.
pub(super) async fn run<M: Driven>(node: Arc<Node>, partitions: LocalPartitions) {
    let mut metadata = node.metadata.clone();
    let mut stopping = node.stopping.clone();
    let mut served: Option<TopicId> = None;
    let mut known = MetadataImage::new();
    loop {
        let image = metadata.borrow_and_update().clone();
        if !image.topic_ids().ptr_eq(known.topic_ids()) {
            let topic = image.topic_by_name(&TopicName::from(M::KIND.topic()));
            if topic.map(|topic| topic.id) != served {
                served = topic.map(|topic| topic.id);
                let all = topic.map(|topic| topic.partitions.keys().map(|index| (*index, topic.id)).collect());
                start_all::<M>(&node, &partitions, all.unwrap_or_default());
            } else if image.lacks_topic_of(&known) {
                for coordinator in M::mailboxes(&node).all() {
                    let _ = coordinator.try_send(CoordinatorMessage::TopicsDeleted);
                }
            }
            known = MetadataImage::clone(&image);
        }
        // The channel closes without a stop if the runtime drops the quorum's task first.
        if let First::Left(_) | First::Right(Err(_)) = race(stopping.wait_for(|stop| *stop), metadata.changed()).await {
            return M::mailboxes(&node).replace(LeanMap::new());
        }
    }
}

/// Replaces all coordinators. The former ones end when their mailboxes close.
fn start_all<M: Driven>(node: &Arc<Node>, partitions: &LocalPartitions, all: Vec<(i32, TopicId)>) {
    let started = all.into_iter().map(|(partition, topic)| {
        let (tx, inbox) = mpsc::channel(INBOX);
        let id = TopicIdPartition { topic, partition };
        let own = tx.downgrade();
        let task = Task::<M> { node: node.clone(), partitions: partitions.clone(), id, inbox, own };
        node.env.go(M::NAME, task.run());
        (partition, tx)
    });
    M::mailboxes(node).replace(started.collect());
}

/// The task of one partition.
struct Task<M: Driven> {
    node: Arc<Node>,
    partitions: LocalPartitions,
    id: TopicIdPartition,
    inbox: Inbox<M>,
    /// Sends to `inbox`.
    own: mpsc::WeakSender<CoordinatorMessage<M::Event>>,
}

type Inbox<M> = mpsc::Receiver<CoordinatorMessage<<M as Machine>::Event>>;

impl<M: Driven> Task<M> {
    async fn run(mut self) {
        let Ok(mut leadership) = self.partitions.subscribe(self.id).await else { return };
        loop {
            let leads = *leadership.borrow_and_update();
            let go_on = match leads {
                Some(leads) => self.lead(leads, &mut leadership).await,
                None => self.refuse_until(&mut leadership).await,
            };
            if !go_on {
                return;
            }
        }
    }

    /// Refuses requests until the leadership changes. `false` if the task must end.
    async fn refuse_until(&mut self, leadership: &mut watch::Receiver<Option<Leadership>>) -> bool {
        loop {
            match race(leadership.changed(), self.inbox.recv()).await {
                First::Left(changed) => return changed.is_ok(),
                First::Right(None) => return false,
                First::Right(Some(CoordinatorMessage::Request { request, reply, .. })) => {
                    let _ = reply.send(M::refused(&request, ErrorCode::NotCoordinator));
                }
                First::Right(Some(CoordinatorMessage::TopicsDeleted | CoordinatorMessage::Own(_))) => {}
            }
        }
    }

    /// Coordinates in one leader epoch. `false` if the task must end.
    async fn lead(&mut self, leads: Leadership, leadership: &mut watch::Receiver<Option<Leadership>>) -> bool {
        let is_shrunk = self.node.image().partition(self.id).is_some_and(|own| own.isr.len() < own.replicas.len());
        if is_shrunk && planted(Bug::G10) {
            return self.refuse_until(leadership).await;
        }
        let mut active = Active::new(self, leads);
        match active.load(&mut self.inbox, leads).await {
            Ok(()) => {}
            Err(LoadError::Ended) => return false,
            Err(error) => {
                let (topic, partition) = (M::KIND.topic(), self.id.partition);
                tracing::error!(topic, partition, %error, "cannot load the partition; another broker must lead it");
                active.step(Input::Unload);
                return self.refuse_until(leadership).await;
            }
        }
        let go_on = active.serve(&mut self.inbox, leadership).await;
        active.step(Input::Unload);
        go_on
    }
}

/// What an active coordinator waits for.
enum Event {
    /// Its epoch or its high watermark.
    LeadershipChanged,
    Messages,
    Wakeup,
    Ended,
}

/// Why a partition could not be loaded.
#[derive(Debug, thiserror::Error)]
enum LoadError {
    #[error("the task ends")]
    Ended,
    #[error("the log cannot be read: {0:?}")]
    Read(ErrorCode),
    #[error("record at offset {0}: {1}")]
    Record(Offset, RecordError),
}

/// A coordinator during one leadership.
struct Active<M: Driven> {
    node: Arc<Node>,
    partitions: LocalPartitions,
    id: TopicIdPartition,
    epoch: LeaderEpoch,
    machine: M,
    own: mpsc::WeakSender<CoordinatorMessage<M::Event>>,
    /// The metadata that the machine has.
    image: Arc<MetadataImage>,
    next_request: u64,
    replies: LeanMap<RequestId, oneshot::Sender<Response>>,
    proposed: VecDeque<Batch<M::Record>>,
    /// Producers whose transactions the transaction coordinator has confirmed.
    confirmed: LeanMap<ProducerId, TransactionalWrite>,
    /// The machine's size as the node's counters include it, unless it has changed since.
    counted: (i64, i64),
    has_changed: bool,
    rebalances: Rebalances,
    checks: Checks,
    out: Vec<Output<M::Record, M::Action>>,
}

impl<M: Driven> Drop for Active<M> {
    fn drop(&mut self) {
        self.count((0, 0));
    }
}

impl<M: Driven> Active<M> {
    fn new(task: &Task<M>, leads: Leadership) -> Self {
        let node = task.node.clone();
        let image = node.image();
        Active {
            machine: M::new(&node, task.id.partition, leads, MetadataImage::clone(&image)),
            own: task.own.clone(),
            node,
            partitions: task.partitions.clone(),
            id: task.id,
            epoch: leads.epoch,
            image,
            next_request: 0,
            replies: LeanMap::new(),
            proposed: VecDeque::new(),
            confirmed: LeanMap::new(),
            counted: (0, 0),
            has_changed: false,
            rebalances: Rebalances::default(),
            checks: Checks::default(),
            out: Vec::new(),
        }
    }

    /// Loads everything that earlier leaders wrote. Requests are answered meanwhile.
    async fn load(&mut self, inbox: &mut Inbox<M>, leads: Leadership) -> Result<(), LoadError> {
        let begun = self.node.env.mono();
        let mut next = leads.log_start;
        while next < leads.high_watermark {
            let partitions = self.partitions.clone();
            let mut read = pin!(partitions.read(self.id, self.epoch, next, LOAD_BYTES));
            let batches = loop {
                match race(read.as_mut(), inbox.recv()).await {
                    First::Left(batches) => break batches.map_err(LoadError::Read)?,
                    First::Right(None) => return Err(LoadError::Ended),
                    First::Right(Some(message)) => self.receive(message),
                }
            };
            // Compaction may have removed the last records.
            if batches.is_empty() {
                break;
            }
            for batch in batches {
                let batch = decode::<M>(&batch)?;
                next = batch.last + 1;
                self.step(Input::Load(batch));
            }
        }
        self.step(Input::Loaded);
        let took = i64::try_from((self.node.env.mono() - begun).as_millis()).unwrap_or(i64::MAX);
        let counters = &self.node.counters;
        let longest = match M::KIND {
            CoordinatorKind::Group => &counters.groups_load_max_ms,
            CoordinatorKind::Transaction => &counters.transactions_load_max_ms,
            CoordinatorKind::Share => return Ok(()),
        };
        longest.fetch_max(took, Ordering::Relaxed);
        Ok(())
    }

    fn count(&mut self, now: (i64, i64)) {
        M::count(&self.node, (now.0 - self.counted.0, now.1 - self.counted.1));
        self.counted = now;
    }

    /// Serves until the leadership ends. `false` if the task must end.
    async fn serve(&mut self, inbox: &mut Inbox<M>, leadership: &mut watch::Receiver<Option<Leadership>>) -> bool {
        let mut timer = Deadline::never(&*self.node.env);
        let mut messages = Vec::with_capacity(GULP);
        // The load can have completed a transaction.
        self.append().await;
        loop {
            timer.set(self.machine.wakeup().unwrap_or(MonoTime::NEVER));
            let event = first_of! {
                leadership.changed() => |changed| changed.map_or(Event::Ended, |()| Event::LeadershipChanged),
                inbox.recv_many(&mut messages, GULP) => |count| if count == 0 { Event::Ended } else { Event::Messages },
                &mut timer => |()| Event::Wakeup,
            };
            match event.await {
                Event::Ended => return false,
                Event::LeadershipChanged => match *leadership.borrow_and_update() {
                    Some(leads) if leads.epoch == self.epoch => self.step(Input::Committed(leads.high_watermark)),
                    // Later commits confirm records of the new leader.
                    _ => return true,
                },
                Event::Messages => {
                    for message in messages.drain(..) {
                        self.receive(message);
                    }
                }
                Event::Wakeup => {
                    self.update_metadata();
                    self.step(Input::Wakeup);
                }
            }
            self.append().await;
            if std::mem::take(&mut self.has_changed) {
                let (first, second) = self.machine.size();
                self.count((first as i64, second as i64));
            }
        }
    }

    fn receive(&mut self, message: CoordinatorMessage<M::Event>) {
        self.update_metadata();
        match message {
            CoordinatorMessage::Request { client, version, request, write, reply } => {
                self.confirmed.extend(write);
                self.next_request += 1;
                let id = RequestId(self.next_request);
                self.replies.insert(id, reply);
                self.step(Input::Request { id, client, version, request });
            }
            CoordinatorMessage::TopicsDeleted => {}
            CoordinatorMessage::Own(event) => self.step(Input::Own(event)),
        }
    }

    fn update_metadata(&mut self) {
        let image = self.node.image();
        let is_same = image.topics().ptr_eq(self.image.topics())
            && image.configs().ptr_eq(self.image.configs())
            && image.security().acls().ptr_eq(self.image.security().acls())
            && image.brokers().ptr_eq(self.image.brokers());
        if !is_same {
            self.step(Input::Metadata(MetadataImage::clone(&image)));
            self.image = image;
        }
    }

    fn step(&mut self, input: Input<M::Record, M::Event>) {
        let now = Now { mono: self.node.env.mono(), wall: self.node.env.wall() };
        let mut out = std::mem::take(&mut self.out);
        self.machine.step(now, input, &mut out);
        let (first, second) = self.counted;
        if self.checks.are_due(&self.node.config, (first + second) as usize) {
            self.machine.check_invariants();
        }
        let facts = out.iter().filter_map(|output| if let Output::Observe(fact) = output { Some(fact) } else { None });
        self.node.counters.rebalances.fetch_add(self.rebalances.completed(facts), Ordering::Relaxed);
        for output in out.drain(..) {
            match output {
                Output::Append(batch) => self.proposed.push_back(batch),
                Output::Reply { id, response } => {
                    if let Some(reply) = self.replies.remove(&id) {
                        let _ = reply.send(response);
                    }
                }
                Output::Observe(fact) => {
                    self.has_changed |=
                        !matches!(fact, Observation::OffsetCommitted(_) | Observation::CoordinatorWrote(_));
                    self.node.observe(fact);
                }
                Output::Own(action) => {
                    // This fails if another coordinator has replaced this one. The result does not matter then.
                    if let Some(own) = self.own.upgrade() {
                        M::act(&self.node, action, own);
                    }
                }
            }
        }
        self.out = out;
    }

    /// Appends the proposed records, in as few batches as possible.
    async fn append(&mut self) {
        while let Some(first) = self.proposed.front() {
            let (base, transaction) = (first.base, first.transaction);
            let (origin, write) = match transaction {
                Some(Transactional::Marker { version, .. }) => (AppendOrigin::Marker { version }, None),
                Some(Transactional::Records(producer)) => {
                    (AppendOrigin::Coordinator, self.confirmed.get(&producer.id).copied())
                }
                None => (AppendOrigin::Coordinator, None),
            };
            let result = match self.next_batch() {
                Some(batch) => self.partitions.append_in_transaction(self.id, self.epoch, batch, origin, write).await,
                None => Err(ErrorCode::MessageTooLarge),
            };
            let error = match result {
                Ok(offset) if offset == base => continue,
                // The log has a record that this coordinator did not write. It cannot continue before the next leadership.
                Ok(_) => ErrorCode::NotLeaderOrFollower,
                Err(error) => error,
            };
            let (topic, partition) = (M::KIND.topic(), self.id.partition);
            tracing::warn!(topic, partition, %base, ?error, "a coordinator cannot write");
            // Later records depend on those that were not written.
            self.proposed.clear();
            self.step(Input::AppendFailed { base, error });
        }
        self.confirmed.clear();
    }

    /// Encodes the first records. `None` if one of the first batch is too large.
    fn next_batch(&mut self) -> Option<RecordBatch> {
        let timestamp = self.node.env.wall().0;
        let transaction = self.proposed.front()?.transaction;
        let mut builder = RecordBatchBuilder::new(Compression::None);
        match transaction {
            Some(Transactional::Marker { producer, marker, .. }) => {
                self.proposed.pop_front();
                let (key, value) = ControlRecord::EndTransaction(marker).encode();
                let (base, epoch) = (Offset::ZERO, self.epoch);
                return RecordBatchBuilder::control(base, epoch, timestamp, Some(producer), &key, &value).ok();
            }
            Some(Transactional::Records(producer)) => builder = builder.producer(producer).transactional(),
            None => {}
        }
        let mut merged = 0;
        while let Some(batch) = self.proposed.front().filter(|batch| merged == 0 || batch.transaction.is_none()) {
            let encoded = batch.records.iter().map(|record| self.machine.encode(record));
            let encoded = encoded.collect::<Result<Vec<_>, _>>().ok()?;
            let size: usize = encoded.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len)).sum();
            let largest = encoded.iter().filter_map(|(key, value)| Some(key.len() + value.as_ref()?.len())).max();
            // Clients decide the size of a group's records. The others are bounded, and a transaction must always be able to end.
            let fits =
                || M::KIND != CoordinatorKind::Group || self.node.check_group_record(largest.unwrap_or(0)).is_ok();
            if merged > 0 && (transaction.is_some() || merged + size > MERGED_BYTES) || !fits() {
                break;
            }
            for (key, value) in &encoded {
                builder.push(timestamp, Some(key), value.as_deref(), &[]).ok()?;
            }
            merged += size;
            self.proposed.pop_front();
        }
        (merged > 0).then(|| builder.build().ok())?
    }
}

/// Reads one batch of the log. Record types that this broker does not know are skipped.
fn decode<M: Driven>(batch: &RecordBatch) -> Result<Batch<M::Record>, LoadError> {
    let (header, summary) = (batch.header(), batch.summary());
    let (base, last) = (header.base(), Offset(header.end_offset().0 - 1));
    let epoch = summary.leader_epoch.unwrap_or(LeaderEpoch(0));
    let mut records = Vec::new();
    if !header.is_control() {
        for record in batch.records(usize::MAX).map_err(|error| LoadError::Read(error.code()))? {
            let record = record.map_err(|error| LoadError::Read(error.code()))?;
            match M::decode(record.key.unwrap_or_default(), record.value) {
                Ok(record) => records.push(record),
                Err(RecordError::UnknownType(_)) => {}
                Err(error) => return Err(LoadError::Record(record.offset, error)),
            }
        }
    }
    // Compaction can leave the header of a marker.
    let transaction =
        summary.producer.filter(|_| summary.is_transactional && summary.record_count > 0).map(|producer| match summary
            .marker
        {
            Some(marker) => Transactional::Marker { producer, marker, version: 0 },
            None => Transactional::Records(producer),
        });
    Ok(Batch { base, last, epoch, records, transaction })
}
