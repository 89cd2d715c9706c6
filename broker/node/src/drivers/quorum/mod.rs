//! One task drives the raft machine and the metadata log, on every node, and the controller if the node has one.
//!
//! The controller must see elections, commits and failed appends in the order in which raft reports them, so both
//! machines share one queue of inputs. As in Kafka, this task waits for its own fsyncs.

mod open;
mod peers;
mod snapshots;
mod start;
mod voters;

pub(crate) use start::{create_metadata_dir, open_quorum, own_disks};

use super::deadline::Deadline;
use crate::mailbox::quorum::{QuorumMessage, SnapshotPart};
use crate::node::Node;
use crate::race::first_of;
use crate::storage::{
    CounterFile, Log, LogBatch, QuorumStateFile, SnapshotFiles, StorageError, read_slices, voters_batch, voters_in,
    write_quorum_state, write_voter_disks,
};
use broker_core::controller::{self, CommittedBatch, Controller, ControllerResponse, Refusal};
use broker_core::metadata::MetadataImage;
use broker_core::raft::{self, BatchId, FetchOutcome, FetchedRecords, LogRange, ProposedBatch, Raft, Reply, SendId};
use broker_env::watch;
use broker_types::TopicIdPartition;
use broker_types::lean::LeanMap;
use broker_types::observation::{Appended, MetadataContradicted, Truncated};
use broker_types::{ErrorCode, LeaderEpoch, MonoTime, NodeId, Observation, Offset, OffsetAndEpoch, ReplicaRole};
use broker_wire::record_batch::{Compression, RecordBatch, RecordBatchBuilder, split_fetched_batches};
use broker_wire::records::control::{ControlRecord, LeaderChange, Voter};
use broker_wire::records::metadata::MetadataRecord;
use bytes::{Bytes, BytesMut};
use open::MetadataLog;
use peers::Peers;
use snapshots::SnapshotWork;
use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use voters::VoterWork;

/// Most messages received at once.
const GULP: usize = 64;
/// Bytes of the committed log that are read and decoded at once.
const COMMIT_READ_BYTES: usize = 1 << 20;

/// Where the driver publishes the metadata and the leader.
pub(crate) struct Publish {
    pub(crate) metadata: watch::Sender<Arc<MetadataImage>>,
    pub(crate) leader: watch::Sender<raft::LeaderAndEpoch>,
}

/// Why the node must stop.
enum Failure {
    Storage(StorageError),
    /// The leader's log contradicts what this node has as committed.
    Contradicted(String),
}

impl From<StorageError> for Failure {
    fn from(error: StorageError) -> Self {
        Failure::Storage(error)
    }
}

/// What the driver waits for.
enum Event {
    Messages,
    Wakeup,
    Stopped,
}

enum Next {
    Raft(raft::Input),
    Controller(controller::Input),
    /// More is committed than was replayed.
    Replay,
    Snapshot(SnapshotPart),
    /// The log starts at the end of this snapshot.
    MoveLogStart(OffsetAndEpoch),
}

pub(crate) struct Quorum {
    node: Arc<Node>,
    raft: Raft,
    controller: Option<Controller>,
    log: Log,
    /// See [`MetadataLog::flushed_end`].
    flushed_end: CounterFile,
    snapshots: SnapshotWork,
    /// The path of `quorum-state`.
    state_file: PathBuf,
    inbox: mpsc::Receiver<QuorumMessage>,
    publish: Publish,
    /// The committed log, replayed. Every node needs it for its broker, and an elected controller starts from it.
    image: MetadataImage,
    /// See [`Controller::check_invariants_since`].
    checked: [MetadataImage; 2],
    next: VecDeque<Next>,
    next_id: u64,
    peers: Peers,
    voters: VoterWork,
    peer_replies: LeanMap<raft::RequestId, oneshot::Sender<(Reply, Bytes)>>,
    controller_replies: LeanMap<controller::RequestId, oneshot::Sender<Result<ControllerResponse, Refusal>>>,
    /// Batches that were proposed or fetched, until they are appended.
    batches: LeanMap<BatchId, Vec<RecordBatch>>,
    shutting_down: Vec<oneshot::Sender<()>>,
    raft_out: Vec<raft::Output>,
    controller_out: Vec<controller::Output>,
}

impl Quorum {
    #[allow(clippy::too_many_arguments)]
    fn new(
        node: Arc<Node>,
        raft: Raft,
        controller: Option<Controller>,
        MetadataLog { log, flushed_end, image, snapshots, .. }: MetadataLog,
        state_file: PathBuf,
        inbox: mpsc::Receiver<QuorumMessage>,
        publish: Publish,
    ) -> Self {
        let files = SnapshotFiles { dir: log.dir().to_owned() };
        let mut next = VecDeque::new();
        if image.last_offset().is_some() {
            next.push_back(Next::Raft(raft::Input::SnapshotWritten(image.end())));
            publish.metadata.send(Arc::new(image.clone()));
        }
        Quorum {
            snapshots: SnapshotWork::new(files, snapshots, &node.config.settings, node.env.mono()),
            node,
            raft,
            controller,
            log,
            flushed_end,
            state_file,
            inbox,
            publish,
            image,
            checked: [MetadataImage::new(), MetadataImage::new()],
            next,
            next_id: 0,
            peers: Peers::default(),
            voters: VoterWork::default(),
            peer_replies: LeanMap::new(),
            controller_replies: LeanMap::new(),
            batches: LeanMap::new(),
            shutting_down: Vec::new(),
            raft_out: Vec::new(),
            controller_out: Vec::new(),
        }
    }

    /// The metadata after all records on the disk. Which of them are committed is unknown until there is a quorum.
    pub(crate) async fn stored_image(&mut self) -> Result<MetadataImage, StorageError> {
        let (mut image, end) = (self.image.clone(), self.log.log_end());
        while image.end().offset < end {
            let from = image.end().offset;
            let bytes = self.read_bytes(from, COMMIT_READ_BYTES, end).await?;
            for batch in split_fetched_batches(bytes).map_err(|error| self.corrupt(error.to_string()))? {
                let batch = decode(&batch).map_err(|what| self.corrupt(what))?;
                image.try_replay(&batch).map_err(|error| self.corrupt(error.to_string()))?;
            }
            if image.end().offset <= from {
                return Err(self.corrupt(format!("no batch at {from} below {end}")));
            }
        }
        Ok(image.visible().clone())
    }

    /// Runs until the node stops or the metadata log fails. With `upgrades`, a leader sets `kraft.version` to 1 as soon as it can.
    pub(crate) async fn run(mut self, upgrades: bool) {
        self.voters.upgrades = upgrades;
        self.publish_voters();
        self.next.push_back(Next::Raft(raft::Input::Wakeup));
        let mut timer = Deadline::never(&*self.node.env);
        let mut messages = Vec::with_capacity(GULP);
        let mut stopping = self.node.stopping.clone();
        loop {
            match self.work().await {
                Ok(()) => {}
                Err(Failure::Storage(error)) => return self.node.fail_log_dir(&error),
                Err(Failure::Contradicted(evidence)) => {
                    self.observe(MetadataContradicted { evidence: evidence.as_str().into() }.into());
                    return self.node.fail(&evidence);
                }
            }
            let wakeup = [self.raft.wakeup(), self.controller.as_ref().and_then(Controller::wakeup)];
            timer.set(wakeup.into_iter().flatten().min().unwrap_or(MonoTime::NEVER));
            let event = first_of! {
                stopping.wait_for(|stop| *stop) => |_| Event::Stopped,
                self.inbox.recv_many(&mut messages, GULP) => |count| if count == 0 { Event::Stopped } else { Event::Messages },
                &mut timer => |()| Event::Wakeup,
            };
            match event.await {
                // A node that has shut down touches its disk no more.
                Event::Stopped => return,
                Event::Messages => {
                    for message in messages.drain(..) {
                        self.take(message);
                    }
                }
                Event::Wakeup => {
                    self.next.push_back(Next::Raft(raft::Input::Wakeup));
                    if self.controller.is_some() {
                        self.next.push_back(Next::Controller(controller::Input::Wakeup));
                    }
                }
            }
        }
    }

    fn take(&mut self, message: QuorumMessage) {
        match message {
            QuorumMessage::Peer { request, reply } => {
                let id = raft::RequestId(self.draw_id());
                self.peer_replies.insert(id, reply);
                self.next.push_back(Next::Raft(raft::Input::Request { id, request }));
            }
            QuorumMessage::Answer { from, id, answer } => {
                let input = match answer.and_then(|(response, bytes)| self.receive(response, bytes)) {
                    Some(response) => raft::Input::Response { from, id, response },
                    None => raft::Input::SendFailed { to: from, id },
                };
                self.next.push_back(Next::Raft(input));
            }
            QuorumMessage::Controller { request, reply } => {
                if self.controller.is_none() {
                    let _ = reply.send(Err(Refusal::from(ErrorCode::NotController)));
                    return;
                }
                let id = controller::RequestId(self.draw_id());
                self.controller_replies.insert(id, reply);
                self.next.push_back(Next::Controller(controller::Input::Request { id, request }));
            }
            QuorumMessage::Describe { reply } => {
                let _ = reply.send(self.raft.describe());
            }
            QuorumMessage::Shutdown { done } => {
                self.shutting_down.push(done);
                self.next.push_back(Next::Raft(raft::Input::Shutdown));
            }
            QuorumMessage::Snapshot(part) => self.next.push_back(Next::Snapshot(part)),
            QuorumMessage::Voters(request) => self.voters.requests.push_back(request),
        }
    }

    fn draw_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    /// Stores the batches of a Fetch response under an id. `None` if they are invalid.
    fn receive(&mut self, response: raft::Response<()>, bytes: Bytes) -> Option<raft::PeerResponse> {
        let fetch = match response {
            raft::Response::Vote(vote) => return Some(raft::Response::Vote(vote)),
            raft::Response::BeginQuorumEpoch(epoch) => return Some(raft::Response::BeginQuorumEpoch(epoch)),
            raft::Response::EndQuorumEpoch(epoch) => return Some(raft::Response::EndQuorumEpoch(epoch)),
            raft::Response::Fetch(fetch) => fetch,
        };
        let outcome = match fetch.outcome {
            FetchOutcome::Nothing => FetchOutcome::Nothing,
            FetchOutcome::Diverging(at) => FetchOutcome::Diverging(at),
            FetchOutcome::Snapshot(id) => FetchOutcome::Snapshot(id),
            FetchOutcome::Records(()) => {
                let batches = match split_fetched_batches(bytes) {
                    Ok(batches) => batches,
                    Err(error) => {
                        tracing::warn!(%error, "invalid metadata batches in a fetch response");
                        return None;
                    }
                };
                let voters = voters_in(&batches)
                    .inspect_err(|error| tracing::warn!(%error, "invalid control records in a fetch response"))
                    .ok()?;
                let id = BatchId(self.draw_id());
                let summaries = batches.iter().map(RecordBatch::summary).collect();
                self.batches.insert(id, batches);
                FetchOutcome::Records(FetchedRecords { id, batches: summaries, voters })
            }
        };
        Some(raft::Response::Fetch(raft::FetchResponse {
            error: fetch.error,
            current: fetch.current,
            high_watermark: fetch.high_watermark,
            log_start: fetch.log_start,
            outcome,
        }))
    }

    async fn work(&mut self) -> Result<(), Failure> {
        self.apply_inputs().await?;
        while self.controller.is_some() && Box::pin(self.change_voters()).await? {
            Box::pin(self.apply_inputs()).await?;
        }
        Ok(())
    }

    /// Applies the queued inputs, including those that their outputs add.
    async fn apply_inputs(&mut self) -> Result<(), Failure> {
        while let Some(next) = self.next.pop_front() {
            match next {
                Next::Raft(input) => self.step_raft(input).await?,
                Next::Replay => Box::pin(self.apply(self.raft.high_watermark())).await?,
                Next::Snapshot(part) => {
                    if let Some(input) = Box::pin(self.take_part(part)).await? {
                        Box::pin(self.step_raft(input)).await?;
                        Box::pin(self.drop_fetched()).await?;
                    }
                }
                Next::MoveLogStart(start) => {
                    Box::pin(self.step_raft(raft::Input::LogStartMoved(start))).await?;
                    self.delete_below_start();
                }
                Next::Controller(input) => {
                    let Some(controller) = &mut self.controller else { continue };
                    let mut out = std::mem::take(&mut self.controller_out);
                    controller.step(self.node.env.mono(), input, &mut out);
                    if self.node.config.check_invariants {
                        controller.check_invariants_since(&mut self.checked);
                    }
                    for output in out.drain(..) {
                        self.execute_for_controller(output);
                    }
                    self.controller_out = out;
                }
            }
        }
        Ok(())
    }

    async fn step_raft(&mut self, input: raft::Input) -> Result<(), Failure> {
        let fetched = match &input {
            raft::Input::Response { response: raft::Response::Fetch(fetch), .. } => match &fetch.outcome {
                FetchOutcome::Records(records) => Some(records.id),
                _ => None,
            },
            _ => None,
        };
        let mut out = std::mem::take(&mut self.raft_out);
        self.raft.step(self.node.env.mono(), input, &mut out);
        if self.node.config.check_invariants {
            self.raft.check_invariants();
        }
        for output in out.drain(..) {
            self.execute(output).await?;
        }
        self.raft_out = out;
        // Drop the fetched batches that raft did not append.
        fetched.map(|id| self.batches.remove(&id));
        Ok(())
    }

    /// Large futures are boxed, because each output moves this one.
    async fn execute(&mut self, output: raft::Output) -> Result<(), Failure> {
        match output {
            raft::Output::Persist(state) => {
                let file = QuorumStateFile {
                    epoch: state.epoch,
                    leader: state.leader,
                    voted: state.voted.map(|voter| voter.id),
                    voters: self.raft.config().voters.ids().collect(),
                };
                Box::pin(write_quorum_state(self.node.env.disk(), &self.state_file, &file)).await?;
                self.next.push_back(Next::Raft(raft::Input::Persisted));
            }
            raft::Output::AppendLeaderChange { at, epoch, leader, voters, granting } => {
                let voters_of = |ids: Vec<NodeId>| ids.into_iter().map(|id| Voter { id, directory: None }).collect();
                let change = LeaderChange { leader, voters: voters_of(voters), granting_voters: voters_of(granting) };
                let (key, value) = ControlRecord::LeaderChange(change).encode();
                let now = self.node.env.wall().0;
                let batch = RecordBatchBuilder::control(at, epoch, now, None, &key, &value).expect("a small batch");
                self.append(vec![batch], ReplicaRole::Leader).await?;
            }
            raft::Output::Append { batch, at, last, epoch } => {
                let batches = self.batches.remove(&batch).expect("raft appends what was proposed");
                let summary = batches[0].summary();
                assert_eq!(
                    (summary.base_offset, summary.last_from(at), summary.leader_epoch),
                    (at, last, Some(epoch)),
                    "the controller's base offset is the log end"
                );
                self.append(batches, ReplicaRole::Leader).await?;
            }
            raft::Output::AppendVoters { at, epoch, voters, is_first } => {
                let batch = voters_batch(at, epoch, self.node.env.wall().0, &voters, is_first);
                self.append(vec![batch], ReplicaRole::Leader).await?;
            }
            raft::Output::VotersChanged => self.publish_voters(),
            raft::Output::ProposalRefused { batch, .. } => {
                self.batches.remove(&batch);
                self.next.push_back(Next::Controller(controller::Input::AppendFailed));
            }
            raft::Output::AppendFetched { records, batches, at, end } => {
                let mut fetched = self.batches.remove(&records).expect("raft appends what was fetched");
                fetched.truncate(batches);
                let bounds = fetched.first().zip(fetched.last());
                let bounds = bounds.map(|(first, last)| (first.summary().base_offset, last.summary().end_offset()));
                assert_eq!(bounds, Some((at, end)), "raft counts what it appends");
                self.append(fetched, ReplicaRole::Follower).await?;
            }
            raft::Output::Truncate { to } => {
                let from = self.log.log_end();
                let applied = self.image.end().offset;
                assert!(to >= applied, "truncation from {from} to {to}, below the applied metadata at {applied}");
                // Reported first, because the process can end while the log is being truncated.
                self.observe(Observation::Truncated(Truncated { partition: TopicIdPartition::METADATA, from, to }));
                self.flushed_end.set(self.flushed_end.get().min(to.0)).await?;
                Box::pin(self.log.truncate_to(to)).await?;
            }
            raft::Output::Flush { to } => {
                self.log.flush_now().await?;
                let durable = self.log.recovery_point();
                let end = self.log.log_end();
                assert!(durable == end, "a sync up to {to} has left the metadata from {durable} to {end} unsynced");
                self.flushed_end.set(durable.0).await?;
                self.next.push_back(Next::Raft(raft::Input::LogFlushed { to }));
            }
            raft::Output::Send { to, id, request } => self.send(to, id, request),
            raft::Output::Reply { id, response } => {
                if let Some(reply) = self.peer_replies.remove(&id) {
                    let bytes = match &response {
                        raft::Response::Fetch(fetch) => match fetch.outcome {
                            FetchOutcome::Records(range) => Box::pin(self.read(range)).await?,
                            FetchOutcome::Snapshot(id) => {
                                self.snapshots.offer(id, self.node.env.mono());
                                Bytes::new()
                            }
                            _ => Bytes::new(),
                        },
                        _ => Bytes::new(),
                    };
                    let _ = reply.send((response, bytes));
                }
            }
            raft::Output::HighWatermark { offset } => Box::pin(self.apply(offset)).await?,
            raft::Output::BecameLeader { epoch, start } => {
                let (next_offset, image) = (start + 1, Box::new(self.image.clone()));
                self.next.push_back(Next::Controller(controller::Input::BecameLeader { epoch, next_offset, image }));
            }
            raft::Output::LostLeadership { .. } => {
                self.next.push_back(Next::Controller(controller::Input::LostLeadership));
            }
            raft::Output::LeaderChanged { current } => {
                self.publish.leader.send(current);
            }
            raft::Output::NeedSnapshot { from, snapshot } => self.fetch_snapshot(from, snapshot),
            raft::Output::LoadSnapshot(_) => Box::pin(self.load_fetched()).await?,
            raft::Output::Observe(fact) => self.observe(fact),
            raft::Output::ShutdownReady => {
                for done in self.shutting_down.drain(..) {
                    let _ = done.send(());
                }
            }
            raft::Output::Fault(fault) => return Err(Failure::Contradicted(fault.to_string())),
            raft::Output::RememberDisks(known) => {
                Box::pin(write_voter_disks(self.node.env.disk(), self.log.dir(), self.raft.config().directory, &known))
                    .await?;
            }
        }
        Ok(())
    }

    fn execute_for_controller(&mut self, output: controller::Output) {
        match output {
            controller::Output::Propose { epoch, base, records } => {
                let count = u32::try_from(records.len()).expect("bounded by max_batch_records");
                let batch = self.encode(epoch, base, &records);
                let id = BatchId(self.draw_id());
                self.batches.insert(id, vec![batch]);
                let batches = vec![ProposedBatch { id, records: count }];
                self.next.push_back(Next::Raft(raft::Input::Propose { epoch, batches }));
            }
            controller::Output::Reply { id, response } => match self.controller_replies.remove(&id) {
                Some(reply) => drop(reply.send(response)),
                None => self.voters.answer(id, response.map(drop)),
            },
            controller::Output::Resign { epoch } => {
                self.next.push_back(Next::Raft(raft::Input::Resign { epoch }));
            }
            controller::Output::Observe(fact) => self.observe(fact),
        }
    }

    fn encode(&self, epoch: LeaderEpoch, base: Offset, records: &[MetadataRecord]) -> RecordBatch {
        let now = self.node.env.wall().0;
        let mut builder = RecordBatchBuilder::new(Compression::None).at(base, epoch);
        let mut value = BytesMut::new();
        for record in records {
            value.clear();
            record.encode(&mut value);
            builder.push(now, None, Some(&value), &[]).expect("a batch of metadata is bounded by its controller");
        }
        builder.build().expect("a batch of at least one record")
    }

    async fn append(&mut self, batches: Vec<RecordBatch>, role: ReplicaRole) -> Result<(), StorageError> {
        let summaries: Vec<_> = batches.iter().map(RecordBatch::summary).collect();
        let place = |batch: RecordBatch| LogBatch {
            summary: batch.summary(),
            parts: [batch.into_bytes(), Bytes::new()],
            aborted: None,
        };
        self.log.append(batches.into_iter().map(place).collect()).await?;
        for summary in summaries {
            self.observe(Observation::Appended(Appended {
                partition: TopicIdPartition::METADATA,
                base: summary.base_offset,
                last: summary.last_from(summary.base_offset),
                leader_epoch: summary.leader_epoch.unwrap_or_default(),
                size: summary.size,
                crc: summary.crc,
                producer: summary.producer,
                is_transactional: summary.is_transactional,
                is_control: summary.is_control,
                role,
            }));
        }
        Ok(())
    }

    async fn read(&mut self, range: LogRange) -> Result<Bytes, StorageError> {
        let max = usize::try_from(self.node.config.settings.quorum_fetch_max_bytes).unwrap_or(1 << 20);
        self.read_bytes(range.from, max, range.to).await
    }

    async fn read_bytes(&mut self, from: Offset, max: usize, up_to: Offset) -> Result<Bytes, StorageError> {
        let slices = self.log.read(from, max, up_to, true)?.found().await?;
        let mut pieces = read_slices(&slices).await.map_err(|error| self.corrupt(error.to_string()))?;
        if pieces.len() == 1 {
            return Ok(pieces.remove(0));
        }
        Ok(pieces.concat().into())
    }

    fn corrupt(&self, what: impl Into<String>) -> StorageError {
        StorageError::Corrupt { path: self.log.dir().to_owned(), what: what.into() }
    }

    fn send(&mut self, to: NodeId, id: SendId, request: raft::Request) {
        if !self.peers.send(&self.node, to, id, request) {
            self.next.push_back(Next::Raft(raft::Input::SendFailed { to, id }));
        }
    }

    /// Replays the newly committed batches, publishes the result, and passes them on to the controller. A long log is replayed in
    /// parts, so that the controller's inputs take bounded memory.
    async fn apply(&mut self, high_watermark: Offset) -> Result<(), Failure> {
        if self.image.end().offset < high_watermark {
            let from = self.image.end().offset;
            let bytes = self.read_bytes(from, COMMIT_READ_BYTES, high_watermark).await?;
            let batches = split_fetched_batches(bytes).map_err(|error| self.corrupt(error.to_string()))?;
            if batches.is_empty() {
                return Err(self.corrupt(format!("no batch at {from} below {high_watermark}")).into());
            }
            for batch in batches {
                let committed = decode(&batch).map_err(|what| self.corrupt(what))?;
                let end = self.image.end().offset;
                if committed.base != end {
                    return Err(self.corrupt(format!("batch at {} instead of {end}", committed.base)).into());
                }
                let changes = match self.controller.as_ref().and_then(|controller| controller.after(&committed)) {
                    Some((image, changes)) => {
                        self.image = image.clone();
                        changes.to_vec()
                    }
                    None => {
                        self.image.try_replay(&committed).map_err(|error| Failure::Contradicted(error.to_string()))?
                    }
                };
                self.node.replayed(committed.base, changes);
                self.snapshots.replayed(batch.size(), batch.header().max_timestamp);
                if self.controller.is_some() {
                    self.next.push_back(Next::Controller(controller::Input::Committed(committed)));
                }
            }
        }
        if self.image.end().offset < high_watermark {
            self.next.push_back(Next::Replay);
            return Ok(());
        }
        self.remember_voters().await?;
        self.publish.metadata.send(Arc::new(self.image.visible().clone()));
        Ok(self.maintain_snapshots().await?)
    }

    fn observe(&self, fact: Observation) {
        self.node.observe(fact);
    }
}

fn decode(batch: &RecordBatch) -> Result<CommittedBatch, String> {
    let summary = batch.summary();
    let mut records = Vec::new();
    if !summary.is_control {
        for record in batch.records(COMMIT_READ_BYTES * 16).map_err(|error| error.to_string())? {
            let record = record.map_err(|error| error.to_string())?;
            let value = record.value.unwrap_or_default();
            records.push(MetadataRecord::decode(&value).map_err(|error| error.to_string())?);
        }
    }
    let base = summary.base_offset;
    Ok(CommittedBatch {
        base,
        last: summary.last_from(base),
        epoch: summary.leader_epoch.unwrap_or_default(),
        records,
        transaction: None,
    })
}
