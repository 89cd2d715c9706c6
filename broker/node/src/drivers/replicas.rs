//! The driver of this broker's replicas. One task owns all of them, with their logs and the requests that wait for them.
//!
//! It waits for a message, for metadata or for a wakeup, steps the replicas and executes their outputs. Connections check
//! the bytes of records before a request comes here, and read them from disk afterwards. This task only decides, and appends
//! to the page cache. Everything that may wait for the disk runs elsewhere; see [`files`].

mod cleaner;
mod cleanup;
mod damage;
mod directories;
mod fetches;
mod files;
mod hosted;
mod jobs;
mod leaders;
mod metadata;
mod offsets;
mod partitions;
mod remote_reads;
mod stall;
mod tiers;
mod waiting;

use super::deadline::Deadline;
use crate::admission::Hold;
use crate::log_dirs::Opened;
use crate::mailbox::isr::Proposal;
use crate::mailbox::replicas::{Fetched, FetchedResult, ListedOffset, Produce, ReplicaMessage};
use crate::node::Node;
use crate::race::{First, first_of, race};
use crate::storage::LogBatch;
use broker_core::metadata::{MetadataDelta, MetadataImage, PartitionRegistration};
use broker_core::partition::{
    self, AlterPartitionResponse, BatchId, FetchResponse, FetchResult, Input, Output, ProduceResult, Read, Verification,
};
use broker_env::watch;
use broker_planted::{Bug, planted};
use broker_types::observation::ReplicaRemoved;
use broker_types::{BrokerEpoch, ErrorCode, MonoTime, Offset, TopicIdPartition, TopicPartition};
use cleanup::Cleanup;
use directories::Moves;
use files::{Done, Files};
use leaders::Leaders;
use offsets::FoundOffset;
use partitions::Partitions;
use std::collections::{BTreeMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use waiting::Waiting;

/// The largest number of messages taken at once.
const MAX_MESSAGES: usize = 128;
/// The largest number of ended jobs that wait for this task.
const MAX_DONE: usize = 1024;
/// How much longer than `transaction.max.timeout.ms` a transaction must be open to count as late, as in Kafka.
const LATE_TRANSACTION: Duration = Duration::from_mins(5);

/// What the replicas have processed of this broker's metadata.
#[derive(Clone, Copy, Default, Debug)]
pub(crate) struct Applied {
    /// The last offset of the metadata log, inclusive.
    pub(crate) offset: Option<Offset>,
    /// The logs of the partitions in the first metadata are open, or the controller knows that they are damaged.
    pub(crate) logs_are_open: bool,
}

/// See the module's documentation.
pub(crate) struct Replicas {
    node: Arc<Node>,
    inbox: mpsc::Receiver<ReplicaMessage>,
    /// The results of jobs.
    done: mpsc::Receiver<Done>,
    applied: watch::Sender<Applied>,
    proposals: mpsc::Sender<Proposal>,
    partitions: Partitions,
    waiting: Waiting,
    leaders: Leaders,
    cleanup: Cleanup,
    moves: Moves,
    remote_reads: remote_reads::RemoteReads,
    /// The metadata that the replicas have.
    image: Arc<MetadataImage>,
    /// What executed outputs resulted in, for the replica that is being stepped.
    inputs: VecDeque<Input>,
    /// What [`Self::write_appends`] writes before the next message.
    appends: VecDeque<Append>,
    /// Empty between two steps; kept for its capacity.
    out: Vec<Output>,
    high_watermark_checkpoint_due: MonoTime,
    recovery_point_checkpoint_due: MonoTime,
}

/// What the driver waits for.
enum Event {
    Messages,
    JobDone(Done),
    /// The metadata or the broker's epoch has changed, or a log directory has failed.
    Changed {
        watched: Watched,
        has_failed: bool,
    },
    Wakeup,
    Ended,
}

/// The same while it closes.
enum Closing {
    JobDone(Done),
    DirectoryFailed,
    /// The last log directory has failed.
    Ended,
}

/// A replica's answer to a query, which it gives in the step of that query.
enum Answer {
    Read(Result<Read, ErrorCode>),
    Verify(Result<Option<Verification>, ErrorCode>),
    Offset(FoundOffset),
}

/// Batches that a replica has placed at the end of its log, up to and including `through`.
struct Append {
    partition: TopicIdPartition,
    batches: Vec<LogBatch>,
    through: BatchId,
    /// What to execute once they are written.
    outputs: Vec<Output>,
}

impl Replicas {
    pub(crate) fn new(
        node: Arc<Node>,
        inbox: mpsc::Receiver<ReplicaMessage>,
        own: mpsc::Sender<ReplicaMessage>,
        proposals: mpsc::Sender<Proposal>,
        opened: Opened,
        applied: watch::Sender<Applied>,
    ) -> Self {
        let (jobs, done) = mpsc::channel(MAX_DONE);
        let mut moves = Moves::default();
        for (index, (_, found)) in &opened {
            moves.interrupted.extend(found.arriving.iter().map(|name| (name.clone(), *index)));
        }
        let files = Files::new(node.clone(), opened, jobs);
        let now = node.env.mono();
        let settings = &node.config.settings;
        Replicas {
            high_watermark_checkpoint_due: now + settings.replica_high_watermark_checkpoint_interval,
            recovery_point_checkpoint_due: now + settings.log_flush_offset_checkpoint_interval,
            partitions: Partitions::new(node.clone(), files),
            cleanup: Cleanup::new(now + settings.log_initial_task_delay),
            moves,
            waiting: Waiting::default(),
            remote_reads: remote_reads::RemoteReads::default(),
            leaders: Leaders::new(node.clone(), own),
            node,
            inbox,
            done,
            applied,
            proposals,
            image: Arc::new(MetadataImage::new()),
            inputs: VecDeque::new(),
            appends: VecDeque::new(),
            out: Vec::new(),
        }
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self) {
        let (metadata, broker_epoch) = (self.node.metadata.clone(), self.node.broker_epoch.clone());
        let mut changed =
            pin!(next_change(Watched { metadata, broker_epoch, failures: self.node.log_dirs.failures.subscribe() }));
        let mut timer = Deadline::never(&*self.node.env);
        let mut messages = Vec::with_capacity(MAX_MESSAGES);
        let mut requests_first = false;
        loop {
            self.answer_released_fetches();
            self.leaders.send_requests(&self.image);
            timer.set(self.wakeup());
            requests_first = !requests_first;
            match self.next_event(&mut messages, changed.as_mut(), &mut timer, requests_first).await {
                Event::Ended => return,
                Event::Messages => {
                    for message in messages.drain(..) {
                        if let ReplicaMessage::Shutdown { done } = message {
                            self.close().await;
                            let _ = done.send(());
                            return;
                        }
                        let hold = match message {
                            ReplicaMessage::Trim { partition, readable, reply } => {
                                let _ = Box::pin(self.trim(partition, &readable)).await.map(|left| reply.send(left));
                                None
                            }
                            message => self.handle(message),
                        };
                        self.write_appends().await;
                        self.wake_changed_partitions();
                        drop(hold);
                    }
                }
                Event::JobDone(done) => self.finish_job(done),
                Event::Changed { watched, has_failed } => {
                    changed.set(next_change(watched));
                    if has_failed {
                        self.directory_failed();
                    }
                    self.apply_metadata();
                }
                Event::Wakeup => {
                    if self.node.env.mono() >= self.cleanup.wakeup() {
                        Box::pin(self.clean_up()).await;
                    }
                    self.wake();
                }
            }
            self.write_appends().await;
        }
    }

    /// Requests and the other events take turns, so that neither many requests nor many new partitions keep the rest waiting.
    async fn next_event(
        &mut self,
        messages: &mut Vec<ReplicaMessage>,
        changed: impl Future<Output = (Watched, bool)>,
        timer: &mut Deadline,
        requests_first: bool,
    ) -> Event {
        let others = first_of! {
            self.done.recv() => |done| done.map_or(Event::Ended, Event::JobDone),
            changed => |(watched, has_failed)| Event::Changed { watched, has_failed },
            timer => |()| Event::Wakeup,
        };
        let requests = first_of! {
            self.inbox.recv_many(messages, MAX_MESSAGES) => |count| if count == 0 { Event::Ended } else { Event::Messages }
        };
        if requests_first { race(requests, others).await } else { race(others, requests).await }.either()
    }

    fn wakeup(&self) -> MonoTime {
        let due = [self.partitions.wakeup(), self.waiting.wakeup(), self.leaders.wakeup()];
        let checkpoints = self.high_watermark_checkpoint_due.min(self.recovery_point_checkpoint_due);
        due.into_iter().flatten().fold(checkpoints.min(self.cleanup.wakeup()), MonoTime::min)
    }

    fn wake(&mut self) {
        let now = self.node.env.mono();
        self.waiting.expire(now);
        while let Some(partition) = self.partitions.take_due(now) {
            self.drive(partition, Input::Wakeup);
        }
        let settings = &self.node.config.settings;
        if now >= self.high_watermark_checkpoint_due {
            self.high_watermark_checkpoint_due = now + settings.replica_high_watermark_checkpoint_interval;
            self.waiting.remove_abandoned();
            self.remote_reads.expire(now);
            self.partitions.checkpoint_high_watermarks();
        }
        if now >= self.recovery_point_checkpoint_due {
            self.recovery_point_checkpoint_due = now + settings.log_flush_offset_checkpoint_interval;
            self.partitions.checkpoint_recovery_points();
        }
    }

    /// Handles one message. If it is a request, the caller releases its [`Hold`] once its batches are written.
    fn handle(&mut self, message: ReplicaMessage) -> Option<Hold> {
        match message {
            ReplicaMessage::Produce { produce, reply, hold } => {
                // Requests from inside the broker have bounds of their own.
                let max_waiting = hold.as_ref().map(|_| self.node.config.settings.queued_max_requests * 64);
                self.produce(produce, max_waiting, reply);
                return hold;
            }
            ReplicaMessage::Fetch { fetch, reply, hold } => {
                self.begin_fetch(fetch, reply);
                return hold;
            }
            ReplicaMessage::Damaged { partition, origin, error, reply } => {
                let _ = reply.send(self.read_found_damage(partition, &origin, &error));
            }
            ReplicaMessage::Offsets { requests, timeout, reply } => self.find_offsets(requests, timeout, reply),
            ReplicaMessage::Verify { partition, producer, reply } => {
                let answer = match self.partitions.contains(partition) {
                    true => match self.drive(partition, Input::Verify(producer)) {
                        Some(Answer::Verify(answer)) => answer,
                        _ => Err(ErrorCode::NotLeaderOrFollower),
                    },
                    false => Err(self.partitions.absent(partition)),
                };
                let _ = reply.send(answer);
            }
            ReplicaMessage::Producers { partition, reply } => {
                let _ =
                    reply.send(self.partitions.producers(partition).ok_or_else(|| self.partitions.absent(partition)));
            }
            ReplicaMessage::LogSizes(reply) => {
                let _ = reply.send(self.partitions.log_sizes());
            }
            ReplicaMessage::Placements(reply) => {
                let _ = reply.send(self.placements());
            }
            ReplicaMessage::Move { partition, to, reply } => {
                let _ = reply.send(self.request_move(partition, to));
            }
            ReplicaMessage::CountProducers(reply) => {
                let now = self.node.env.mono();
                let limit = self.node.config.settings.transaction_max_timeout + LATE_TRANSACTION;
                let _ = reply.send(self.partitions.count_producers(now, limit));
            }
            ReplicaMessage::Subscribe { partition, reply } => {
                let _ = reply.send(self.partitions.subscribe(partition));
            }
            ReplicaMessage::Fetched { leader, outcome } => {
                for answer in self.leaders.fetched(&self.image, leader, outcome) {
                    self.fetched(answer);
                }
            }
            ReplicaMessage::LeaderOffsets { leader, partition, position, result } => {
                self.leaders.answered(leader);
                self.drive(partition, Input::LeaderOffsets { position, result });
            }
            ReplicaMessage::Altered(answers) => {
                for (partition, answer) in answers {
                    self.drive(partition, Input::AlterPartition(answer));
                }
            }
            ReplicaMessage::Tiered(reply) => _ = reply.send(self.tiered()),
            ReplicaMessage::NextCopy { partition, reply } => self.prepare_copy(partition, reply),
            ReplicaMessage::Trim { .. } | ReplicaMessage::Shutdown { .. } => unreachable!("handled by the loop"),
        }
        None
    }

    /// Waits for the replicas that are with a job, then closes all logs.
    async fn close(mut self) {
        let mut stopping = self.node.stopping.clone();
        let mut failures = self.node.log_dirs.failures.subscribe();
        self.moves.have_ended = true;
        self.directory_failed();
        while !self.partitions.are_all_here() || self.partitions.has_frozen() {
            let event = first_of! {
                stopping.wait_for(|stop| *stop) => |_| Closing::Ended,
                failures.changed() => |_| Closing::DirectoryFailed,
                self.done.recv() => |done| done.map_or(Closing::Ended, Closing::JobDone),
            };
            match event.await {
                Closing::Ended => return,
                Closing::DirectoryFailed => self.directory_failed(),
                Closing::JobDone(done) => {
                    self.finish_job(done);
                    self.write_appends().await;
                }
            }
        }
        // Nobody receives the results of the remaining jobs.
        drop((self.done, self.moves));
        self.partitions.close().await;
    }

    // ---- stepping a replica

    /// Steps one replica and executes its outputs, then does the same with the inputs that result, until there are none.
    fn drive(&mut self, partition: TopicIdPartition, input: Input) -> Option<Answer> {
        let answer = self.step(partition, input);
        self.process_inputs(partition);
        answer
    }

    fn process_inputs(&mut self, partition: TopicIdPartition) {
        while let Some(input) = self.inputs.pop_front() {
            self.step(partition, input);
        }
    }

    fn step(&mut self, partition: TopicIdPartition, input: Input) -> Option<Answer> {
        let mut out = std::mem::take(&mut self.out);
        let answer =
            if self.partitions.step(partition, input, &mut out) { self.execute_all(partition, &mut out) } else { None };
        self.out = out;
        answer
    }

    fn execute_all(&mut self, partition: TopicIdPartition, out: &mut Vec<Output>) -> Option<Answer> {
        let mut answer = None;
        // Successive appends are written together.
        let mut appends = Vec::new();
        let mut outputs = out.drain(..);
        while let Some(output) = outputs.next() {
            match output {
                Output::Append { batch, at, leader_epoch, aborted } => {
                    appends.push(self.partitions.place(partition, batch, at, leader_epoch, aborted));
                    if !matches!(outputs.as_slice().first(), Some(Output::Append { .. })) {
                        let outputs = outputs.collect();
                        self.appends.push_back(Append { partition, batches: appends, through: batch, outputs });
                        self.partitions.begin_append(partition, std::mem::take(&mut self.inputs));
                        break;
                    }
                }
                Output::Truncate { .. } | Output::TruncateFullyAndStartAt { .. } | Output::ReloadProducers { .. } => {
                    self.partitions.change_log(partition, output, outputs.collect());
                    break;
                }
                Output::Read(read) => answer = Some(Answer::Read(read)),
                Output::Verify(verified) => answer = Some(Answer::Verify(verified)),
                Output::Offset(found) => {
                    let listed = |partition::FoundOffset { offset, leader_epoch, .. }| ListedOffset {
                        timestamp: None,
                        offset,
                        leader_epoch,
                    };
                    answer = Some(Answer::Offset(FoundOffset::Known(found.map(|found| found.map(listed)))));
                }
                Output::SearchTimestamp { timestamp, below, otherwise } => {
                    let search = self.partitions.search(partition, timestamp);
                    let remote = self.span(partition, Offset::ZERO).map(|span| Box::new((partition, span)));
                    answer =
                        search.map(|search| Answer::Offset(FoundOffset::Search { search, remote, below, otherwise }));
                }
                Output::Observe(fact) => self.node.observe(fact),
                output => self.execute(partition, output),
            }
        }
        answer
    }

    /// Writes what replicas have appended, and goes on with these replicas.
    async fn write_appends(&mut self) {
        while let Some(append) = self.appends.pop_front() {
            let Append { partition, batches, through, mut outputs } = append;
            let (result, later) = self.partitions.append(partition, batches, through).await;
            self.inputs = later;
            self.inputs.push_front(result);
            if !outputs.is_empty() {
                self.execute_all(partition, &mut outputs);
            }
            self.process_inputs(partition);
        }
    }

    fn execute(&mut self, partition: TopicIdPartition, output: Output) {
        match output {
            Output::Reply { request, result } => self.waiting.produced(request, result),
            Output::Moved { ends, all } => {
                self.partitions.moved(partition);
                self.waiting.moved(partition, &ends, all);
                self.partitions.publish_leadership(partition);
            }
            Output::ProposeIsr { proposal, isr, leader_epoch, partition_epoch } => {
                let sent =
                    self.proposals.try_send(Proposal { partition, proposal, isr, leader_epoch, partition_epoch });
                if sent.is_err() {
                    let result = Err(ErrorCode::NetworkException);
                    self.inputs.push_back(Input::AlterPartition(AlterPartitionResponse { proposal, result }));
                }
            }
            Output::FetchFrom { position, delay } => self.leaders.fetch(partition, position, delay),
            Output::AskLeaderOffsets { position } => {
                if let Some(topic) = self.partitions.topic(partition) {
                    self.leaders.ask_offsets(partition, topic.clone(), position);
                }
            }
            Output::LoadPrefix { position } => self.load_prefix(partition, position),
            Output::StopFetching => self.leaders.stop(partition),
            output => self.partitions.execute(partition, output),
        }
    }

    // ---- requests

    fn produce(&mut self, produce: Produce, max_waiting: Option<i64>, reply: oneshot::Sender<Vec<ProduceResult>>) {
        let Produce { batches, errors_before, acks, origin, transaction, leader_epoch, deadline } = produce;
        let Some(requests) = self.waiting.add_produce(batches.len(), max_waiting, reply) else { return };
        for (index, (request, (partition, bytes))) in requests.zip(batches).enumerate() {
            let transaction = transaction.as_ref().and_then(|writes| writes.get(index).copied());
            let Some((batch, summary)) = self.partitions.keep(partition, bytes) else {
                let error = self.partitions.absent(partition);
                self.waiting.produced(request, ProduceResult::failed(error));
                continue;
            };
            let produce = partition::Produce {
                request,
                batch,
                summary,
                error_before: errors_before.get(&partition).copied(),
                acks,
                origin,
                transaction,
                leader_epoch,
                deadline,
            };
            self.drive(partition, Input::Produce(produce));
        }
    }

    // ---- completions

    fn fetched(&mut self, fetched: Fetched) {
        let Fetched { partition, position, result } = fetched;
        let result = match result {
            FetchedResult::Other(result) => result,
            FetchedResult::Records { batches, high_watermark, log_start } => {
                let mut kept = Vec::with_capacity(batches.len());
                for batch in batches {
                    let Some(batch) = self.partitions.keep(partition, batch) else { return };
                    kept.push(batch);
                }
                FetchResult::Records { batches: kept, high_watermark, log_start }
            }
        };
        self.drive(partition, Input::FetchResponse(FetchResponse { position, result }));
    }

    fn finish_job(&mut self, done: Done) {
        match done {
            Done::Ready(ready) => {
                let partition = ready.partition;
                let Some((mut outputs, mut inputs)) = self.partitions.put_back(*ready) else { return };
                if let Some(Input::TruncatedFurther { .. }) = inputs.first() {
                    // The remaining outputs assume a longer log. Their fetch, or the one that follows the reload of the
                    // producers, would acknowledge offsets that this replica no longer has.
                    outputs.retain(|output| !matches!(output, Output::FetchFrom { .. }));
                    self.partitions.step(partition, inputs.remove(0), &mut outputs);
                }
                self.execute_all(partition, &mut outputs);
                self.inputs.extend(inputs);
                self.process_inputs(partition);
                self.update_metadata(partition);
                self.advance_moves();
                self.report_applied();
            }
            Done::Saved { partition, flushed } => {
                if let Some(to) = self.partitions.saved(partition, flushed) {
                    self.drive(partition, Input::Flushed { to });
                }
            }
            Done::Damaged { partition, job } => {
                self.partitions.set_damaged(partition, job);
                self.replace_damaged();
                self.report_applied();
            }
            Done::Prefix(partition, position, prefix) => _ = self.drive(partition, Input::Prefix { position, prefix }),
            Done::RemoteRead(ended) => self.remote_read_ended(*ended),
            Done::Cleaning(ticket, progress) => self.cleaning_progressed(ticket, progress),
            Done::Moving(partition, number, moved) => {
                self.move_progressed(partition, number, moved);
                self.advance_moves();
            }
        }
    }

    // ---- metadata

    /// Passes changed metadata on to the replicas, and opens and deletes logs.
    ///
    /// Replicas get no metadata before this broker's registration is accepted and replayed. Otherwise a restarted leader
    /// could resume an epoch although it lost the end of its log (KAFKA-14139).
    fn apply_metadata(&mut self) {
        let image = self.node.image();
        let own = self.node.config.node_id;
        let Some(epoch) = *self.node.broker_epoch.borrow() else { return };
        if image.broker(own).is_none_or(|broker| broker.epoch < epoch) || self.node.failed.load(Ordering::Relaxed) {
            return;
        }
        let delta = MetadataDelta::between(&self.image, &image);
        let first = self.image.brokers().is_empty();
        let epoch_in = |image: &MetadataImage, broker| image.broker(broker).map(|broker| broker.epoch);
        for broker in delta.brokers.keys().filter(|id| epoch_in(&self.image, **id) != epoch_in(&image, **id)) {
            self.leaders.restarted(*broker);
        }
        self.image = image;
        if !delta.is_empty() {
            self.apply(&delta, first);
            self.replace_damaged();
            self.advance_moves();
        }
        self.report_applied();
    }

    fn apply(&mut self, delta: &MetadataDelta, first: bool) {
        let own = self.node.config.node_id;
        let changes = delta.local_changes(own);
        for partition in changes.stop {
            self.stop_replica(partition, self.partitions.absent(partition));
            if self.image.partition(partition).is_some() {
                self.node.observe(ReplicaRemoved { partition }.into());
            }
            self.partitions.delete(partition);
            self.compare_directory(partition);
        }
        let mut changed: BTreeMap<TopicIdPartition, Arc<PartitionRegistration>> = changes.lead;
        changed.extend(changes.follow);
        for (partition, now) in &changed {
            if now.may_have_returned(own, delta.partitions[partition].before.as_deref()) {
                self.drop_if_compacted(*partition);
            }
            if !self.partitions.contains(*partition)
                && !self.partitions.is_away(*partition)
                && !self.partitions.is_offline(*partition)
                && let Some(topic) = self.image.topic(partition.topic)
            {
                let name = TopicPartition { topic: topic.name.clone(), partition: partition.partition };
                self.place(*partition, name, first);
            }
            self.compare_directory(*partition);
        }
        if first {
            self.partitions.set_strays_aside(&self.image, |partition| changed.contains_key(&partition));
        }
        // Brokers, configurations and features concern every partition.
        let all = !delta.brokers.is_empty() || !delta.configs.is_empty() || delta.features;
        if all {
            self.leaders.configure_throttles(&self.image);
            self.cleanup.look_by(self.node.env.mono() + metadata::cleaner(&self.image, &self.node.config).backoff);
        }
        let affected: Vec<_> = if all { self.partitions.ids().collect() } else { changed.into_keys().collect() };
        for partition in affected {
            self.update_metadata(partition);
        }
    }

    /// Tombstones wait only for the replicas of the moment. In a log that was not among them, deleted keys would come back.
    fn drop_if_compacted(&mut self, partition: TopicIdPartition) {
        let Some(topic) = self.image.topic(partition.topic).map(|topic| topic.name.clone()) else { return };
        let is_compacted = metadata::policy(&self.image, &self.node.config, &topic).compaction.is_some();
        let name = TopicPartition { topic, partition: partition.partition };
        if is_compacted
            && self.partitions.directory(partition).or(self.partitions.find(partition, &name, None)).is_some()
        {
            self.stop_replica(partition, ErrorCode::NotLeaderOrFollower);
            self.node.observe(ReplicaRemoved { partition }.into());
            self.partitions.delete(partition);
            self.partitions.delete_found(partition, &name);
        }
    }

    /// Passes the latest metadata to a replica, unless a job has it.
    fn update_metadata(&mut self, partition: TopicIdPartition) {
        let Some(epoch) = *self.node.broker_epoch.borrow() else { return };
        let (Some(registration), Some(topic)) = (self.image.partition(partition), self.partitions.topic(partition))
        else {
            return;
        };
        let own = self.image.broker(self.node.config.node_id);
        if own.is_some_and(|own| own.in_controlled_shutdown) && planted(Bug::C12) {
            return;
        }
        let metadata = metadata::partition_metadata(&self.image, &self.node.config, topic, registration, epoch);
        if self.partitions.update_metadata(partition, &metadata) {
            self.drive(partition, Input::Metadata(Box::new(metadata)));
        }
        self.drop_prefix_unless_tiered(partition);
    }

    /// Reports to the heartbeats how far the metadata was applied.
    fn report_applied(&self) {
        let offset = self.image.last_offset();
        let logs_are_open =
            self.applied.borrow().logs_are_open || self.partitions.are_all_here() && self.has_reported_damage();
        self.applied.send(Applied { offset, logs_are_open });
    }
}

struct Watched {
    metadata: watch::Receiver<Arc<MetadataImage>>,
    broker_epoch: watch::Receiver<Option<BrokerEpoch>>,
    failures: watch::Receiver<()>,
}

/// Waits for a change. Returns the receivers, and whether a log directory has failed.
async fn next_change(mut watched: Watched) -> (Watched, bool) {
    async fn changed<T>(value: &mut watch::Receiver<T>) {
        if value.changed().await.is_err() {
            // It cannot change again.
            std::future::pending::<()>().await;
        }
    }
    let others = race(changed(&mut watched.metadata), changed(&mut watched.broker_epoch));
    let has_failed = matches!(race(changed(&mut watched.failures), others).await, First::Left(()));
    (watched, has_failed)
}
