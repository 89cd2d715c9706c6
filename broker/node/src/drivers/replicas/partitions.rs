//! The partitions with a replica on this broker.

mod directories;

use super::files::{Done, Files, Ready};
use super::hosted::{CleaningState, Hosted};
use super::metadata;
use crate::drivers::checkpoints::OffsetFile;
use crate::mailbox::replicas::{LogStats, ProducerCounts, RemoteStats};
use crate::node::Node;
use crate::remote::Source;
use crate::storage::{self, AbortedSearch, CleanedSegment, Flushed, LogBatch, TimeSearch};
use broker_core::log::{ProducerSnapshotRow, SegmentFacts};
use broker_core::metadata::MetadataImage;
use broker_core::partition::{BatchId, FollowerFetch, Input, Leadership, Output, PartitionMetadata, Reach};
use broker_env::watch;
use broker_planted::{Bug, planted};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::SegmentsDeleted;
use broker_types::{
    AbortedTransaction, BatchSummary, ErrorCode, LeaderEpoch, MonoTime, Offset, TopicIdPartition, TopicName,
    TopicPartition,
};
use broker_wire::record_batch::RecordBatch;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// The largest decompressed batch that a search by timestamp reads.
const SEARCH_MAX_BYTES: usize = 64 << 20;

pub(super) struct Partitions {
    node: Arc<Node>,
    files: Files,
    hosted: LeanMap<TopicIdPartition, Hosted>,
    /// The partitions whose replica is with a job. To others they are not here yet.
    away: LeanMap<TopicIdPartition, Away>,
    /// The partitions whose logs cannot be opened, or in which a read has found a damaged batch.
    damaged: LeanMap<TopicIdPartition, (TopicPartition, usize)>,
    /// The partitions whose logs are, or may be, in a directory that has failed. A second log must not be created for them.
    offline: LeanSet<TopicIdPartition>,
    /// The number of logs in each directory.
    counts: LeanMap<usize, usize>,
    /// When replicas need [`Input::Wakeup`].
    wakeups: LeanSet<(MonoTime, TopicIdPartition)>,
    /// The leaderships that coordinators subscribed to, also of partitions that are not here.
    leaderships: LeanMap<TopicIdPartition, watch::Sender<Option<Leadership>>>,
    last_id: u64,
    /// The number of [`moved`](Partitions::moved) calls.
    moves: u64,
    /// The partitions that have changed while they rested in fetch sessions.
    to_wake: Vec<TopicIdPartition>,
}

/// A replica whose log a job opens or changes.
struct Away {
    name: TopicPartition,
    directory: usize,
    /// Distinguishes this job from one for an earlier replica of the partition, which was deleted meanwhile.
    job: u64,
    /// The epoch that the replica follows in; `None` while its log is opened.
    leader_epoch: Option<LeaderEpoch>,
    /// What the replica must process when it is back.
    inputs: Vec<Input>,
}

impl Partitions {
    pub(super) fn new(node: Arc<Node>, files: Files) -> Self {
        Partitions {
            node,
            files,
            hosted: LeanMap::new(),
            away: LeanMap::new(),
            damaged: LeanMap::new(),
            offline: LeanSet::new(),
            counts: LeanMap::new(),
            moves: 0,
            to_wake: Vec::new(),
            wakeups: LeanSet::new(),
            leaderships: LeanMap::new(),
            last_id: 0,
        }
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.hosted.keys().copied()
    }

    pub(super) fn contains(&self, partition: TopicIdPartition) -> bool {
        self.hosted.contains_key(&partition)
    }

    pub(super) fn get(&self, partition: TopicIdPartition) -> Option<&Hosted> {
        self.hosted.get(&partition)
    }

    pub(super) fn get_mut(&mut self, partition: TopicIdPartition) -> Option<&mut Hosted> {
        self.hosted.get_mut(&partition)
    }

    pub(super) fn topic(&self, partition: TopicIdPartition) -> Option<&TopicName> {
        self.hosted.get(&partition).map(|hosted| &hosted.name.topic)
    }

    /// Records that clients can read more or less than before.
    pub(super) fn moved(&mut self, partition: TopicIdPartition) {
        self.moves += 1;
        if let Some(hosted) = self.hosted.get_mut(&partition) {
            hosted.last_move = self.moves;
        }
    }

    /// The number of the last [`moved`](Self::moved) of a partition. `None` if it had none yet, or is not here.
    pub(super) fn last_move(&self, partition: TopicIdPartition) -> Option<u64> {
        self.hosted.get(&partition).map(|hosted| hosted.last_move).filter(|last| *last > 0)
    }

    /// See [`broker_core::partition::Replica::is_idle_fetch`].
    pub(super) fn is_idle_fetch(&self, partition: TopicIdPartition, fetch: &FollowerFetch) -> bool {
        self.hosted.get(&partition).is_some_and(|hosted| hosted.replica.is_idle_fetch(fetch))
    }

    /// Records that a partition rests in a fetch session. [`Self::take_to_wake`] returns it after its next change.
    pub(super) fn rest(&mut self, partition: TopicIdPartition) {
        self.hosted.get_mut(&partition).expect("it was just read").rests = true;
    }

    pub(super) fn take_to_wake(&mut self) -> Vec<TopicIdPartition> {
        std::mem::take(&mut self.to_wake)
    }

    /// Whether a job is opening or changing this partition's log, or has found it damaged.
    pub(super) fn is_away(&self, partition: TopicIdPartition) -> bool {
        self.away.contains_key(&partition) || self.damaged.contains_key(&partition)
    }

    /// Whether no replica is with a job.
    pub(super) fn are_all_here(&self) -> bool {
        self.away.is_empty()
    }

    /// Whether a replica waits for the end of its move.
    pub(super) fn has_frozen(&self) -> bool {
        self.hosted.values().any(|hosted| hosted.frozen.is_some())
    }

    /// Returns the error for a partition that is not here.
    pub(super) fn absent(&self, partition: TopicIdPartition) -> ErrorCode {
        // The node's image may be newer than the metadata of the replicas.
        match self.node.image().partition(partition) {
            Some(_) if self.node.failed.load(Ordering::Relaxed) || self.damaged.contains_key(&partition) => {
                ErrorCode::KafkaStorageError
            }
            Some(now) if self.is_offline(partition) && now.replicas.contains(&self.node.config.node_id) => {
                ErrorCode::KafkaStorageError
            }
            Some(_) => ErrorCode::NotLeaderOrFollower,
            None => ErrorCode::UnknownTopicOrPartition,
        }
    }

    /// Like [`Self::absent`], for a request of a leader epoch. A replica that is with a job still compares epochs (KIP-320).
    pub(super) fn absent_in(&self, partition: TopicIdPartition, asked: Option<LeaderEpoch>) -> ErrorCode {
        let own = self.away.get(&partition).and_then(|away| away.leader_epoch);
        match (self.absent(partition), asked.zip(own)) {
            (ErrorCode::NotLeaderOrFollower, Some((asked, own))) if asked < own => ErrorCode::FencedLeaderEpoch,
            (ErrorCode::NotLeaderOrFollower, Some((asked, own))) if asked > own => ErrorCode::UnknownLeaderEpoch,
            (error, _) => error,
        }
    }

    // ---- stepping replicas

    /// Steps a replica. Returns `false` if the partition is not here. If it is with a job or waits for an append, keeps the
    /// input for later.
    pub(super) fn step(&mut self, partition: TopicIdPartition, input: Input, out: &mut Vec<Output>) -> bool {
        let Some(hosted) = self.hosted.get_mut(&partition) else {
            if let Some(away) = self.away.get_mut(&partition) {
                away.inputs.push(input);
            }
            return false;
        };
        if let Some(later) = &mut hosted.inputs_after_append {
            later.push_back(input);
            return false;
        }
        if let Some(frozen) = &mut hosted.frozen
            && matches!(
                input,
                Input::Produce(_)
                    | Input::FetchResponse(_)
                    | Input::LeaderOffsets { .. }
                    | Input::Metadata(_)
                    | Input::Prefix { .. }
            )
        {
            frozen.inputs.push(input);
            return false;
        }
        if matches!(input, Input::Metadata(_)) {
            hosted.show_state(&self.node, partition);
        }
        let ends_rest = hosted.rests && hosted.replica.ends_idle_fetches(&input);
        hosted.unchecked = hosted.unchecked.max(input.reach());
        let now = self.node.env.mono();
        hosted.replica.step(now, input, out);
        if let Some(wait) = hosted.stall.update(now, &hosted.replica) {
            self.node.observe(wait.into());
        }
        if ends_rest || hosted.rests && matches!(out.last(), Some(Output::Moved { .. })) {
            hosted.rests = false;
            self.to_wake.push(partition);
        }
        if hosted.checks.are_due(&self.node.config, hosted.replica.log().producers().len()) {
            hosted.replica.check_invariants_within(std::mem::replace(&mut hosted.unchecked, Reach::Nothing));
        }
        schedule(&mut self.wakeups, partition, hosted);
        true
    }

    pub(super) fn wakeup(&self) -> Option<MonoTime> {
        self.wakeups.first().map(|(due, _)| *due)
    }

    /// Takes out one partition whose replica needs [`Input::Wakeup`] by now.
    pub(super) fn take_due(&mut self, now: MonoTime) -> Option<TopicIdPartition> {
        let (due, partition) = self.wakeups.first().copied().filter(|(due, _)| *due <= now)?;
        self.wakeups.remove(&(due, partition));
        if let Some(hosted) = self.hosted.get_mut(&partition) {
            hosted.wakeup = None;
        }
        Some(partition)
    }

    /// Whether `metadata` differs from what the replica has; it then counts as delivered.
    pub(super) fn update_metadata(&mut self, partition: TopicIdPartition, metadata: &PartitionMetadata) -> bool {
        let Some(hosted) = self.hosted.get_mut(&partition) else { return false };
        hosted.log.set_config(metadata::log_config(&self.node.image(), &self.node.config, &hosted.name.topic));
        let differs = hosted.metadata.as_ref() != Some(metadata);
        if differs {
            hosted.metadata = Some(metadata.clone());
        }
        differs
    }

    /// Keeps a batch until the replica appends or discards it. `None` if the partition is not here.
    pub(super) fn keep(&mut self, partition: TopicIdPartition, batch: RecordBatch) -> Option<(BatchId, BatchSummary)> {
        let (id, summary) = (self.new_id(), batch.summary());
        self.hosted.get_mut(&partition)?.batches.push_back((BatchId(id), batch));
        Some((BatchId(id), summary))
    }

    /// Subscribes to the leadership of a partition, which need not be here yet.
    pub(super) fn subscribe(&mut self, partition: TopicIdPartition) -> watch::Receiver<Option<Leadership>> {
        let current = self.hosted.get(&partition).and_then(|hosted| hosted.replica.leadership());
        self.leaderships.entry(partition).or_insert_with(|| watch::Sender::new(current)).subscribe()
    }

    /// Informs the subscribers if the leadership changed.
    pub(super) fn publish_leadership(&self, partition: TopicIdPartition) {
        let Some(subscribers) = self.leaderships.get(&partition) else { return };
        let current = self.hosted.get(&partition).and_then(|hosted| hosted.replica.leadership());
        let has_moved = || {
            self.node.image().partition(partition).is_some_and(|now| !now.replicas.contains(&self.node.config.node_id))
        };
        if *subscribers.borrow() != current && !(has_moved() && planted(Bug::T26)) {
            subscribers.send(current);
        }
    }

    // ---- reading logs

    /// The idempotent producers in a log; `None` if it is not here.
    pub(super) fn producers(&self, partition: TopicIdPartition) -> Option<Vec<ProducerSnapshotRow>> {
        Some(self.hosted.get(&partition)?.replica.log().producers().rows().collect())
    }

    /// Counts the producers in each log that is not with a job. A transaction is late after `limit`.
    pub(super) fn count_producers(&self, now: MonoTime, limit: Duration) -> ProducerCounts {
        let mut counts = ProducerCounts::default();
        for producers in self.hosted.values().map(|hosted| hosted.replica.log().producers()) {
            counts.producers += producers.len();
            counts.late_transactions += usize::from(producers.has_late_transaction(now, limit));
        }
        counts
    }

    /// Describes each log that is not with a job.
    pub(super) fn log_sizes(&self) -> Vec<LogStats> {
        let stats = |hosted: &Hosted| LogStats {
            partition: hosted.name.clone(),
            bytes: hosted.log.size(),
            segments: hosted.log.segment_count(),
            log_start: hosted.replica.log().offsets().log_start,
            remote: self.remote_stats(hosted),
            log_end: hosted.log.log_end(),
            is_uncleanable: matches!(hosted.cleaning, CleaningState::Uncleanable),
        };
        self.hosted.values().map(stats).collect()
    }

    fn remote_stats(&self, hosted: &Hosted) -> Option<RemoteStats> {
        metadata::tiering(&self.node.image(), &self.node.config, &hosted.name.topic)?;
        let remote = &self.node.remote.catalog.log(hosted.replica.config().partition);
        let tiers = broker_core::log::remote::Tiers { log: hosted.replica.log(), local: &hosted.log.facts(), remote };
        Some(RemoteStats {
            bytes: remote.segments().map(|segment| segment.bytes).sum(),
            segments: remote.segments().count(),
            uncopied_bytes: tiers.uncopied().map(|segment| segment.bytes).sum(),
            uncopied_segments: tiers.uncopied().count(),
        })
    }

    pub(super) fn read(
        &self,
        partition: TopicIdPartition,
        from: Offset,
        max_bytes: usize,
        up_to: Offset,
        min_one: bool,
    ) -> Result<storage::Read, ErrorCode> {
        let hosted = self.hosted.get(&partition).ok_or(ErrorCode::NotLeaderOrFollower)?;
        hosted.log.read(from, max_bytes, up_to, min_one).map_err(|error| error.code())
    }

    /// Prepares the search for aborted transactions in a read from `from`; `None` if there are none.
    pub(super) fn aborted_from(&self, partition: TopicIdPartition, from: Offset) -> Option<AbortedSearch> {
        self.hosted.get(&partition)?.log.aborted_from(from)
    }

    /// Searches for the first record at or after `timestamp`, or for the largest timestamp.
    pub(super) fn search(&self, partition: TopicIdPartition, timestamp: Option<i64>) -> Option<TimeSearch> {
        let log = &self.hosted.get(&partition)?.log;
        Some(match timestamp {
            Some(timestamp) => log.offset_for_timestamp(timestamp, SEARCH_MAX_BYTES),
            None => log.offset_of_max_timestamp(SEARCH_MAX_BYTES),
        })
    }

    // ---- executing outputs

    /// Lets a replica wait until its batches are written. It processes `inputs` after that.
    pub(super) fn begin_append(&mut self, partition: TopicIdPartition, inputs: VecDeque<Input>) {
        let hosted = self.hosted.get_mut(&partition).expect("its replica was just stepped");
        hosted.inputs_after_append = Some(inputs);
    }

    /// Writes batches that a replica has placed, up to and including `through`. Returns the result for the replica, and
    /// the inputs that waited for it.
    pub(super) async fn append(
        &mut self,
        partition: TopicIdPartition,
        batches: Vec<LogBatch>,
        through: BatchId,
    ) -> (Input, VecDeque<Input>) {
        let hosted = self.hosted.get_mut(&partition).expect("its replica waits for this");
        let reserved = hosted.replica.log().offsets().next;
        let end = batches.last().map_or(reserved, |batch| batch.summary.end_offset());
        assert!(end <= reserved, "{partition}: append up to {end}, but the replica has reserved only {reserved}");

        let result = match hosted.append(batches).await {
            Ok(rolled) => {
                if rolled {
                    self.files.save(partition, hosted);
                }
                Input::Appended { through }
            }
            Err(error) => {
                self.node.fail_log_dir(&error);
                Input::AppendFailed { batch: through }
            }
        };
        (result, hosted.inputs_after_append.take().unwrap_or_default())
    }

    /// Takes the bytes of a batch, with the offset and the epoch that the replica gave it.
    pub(super) fn place(
        &mut self,
        partition: TopicIdPartition,
        batch: BatchId,
        at: Offset,
        leader_epoch: LeaderEpoch,
        aborted: Option<AbortedTransaction>,
    ) -> LogBatch {
        let hosted = self.hosted.get_mut(&partition).expect("its replica was just stepped");
        let bytes = hosted.take_batch(batch).expect("a batch is appended or discarded once");
        Hosted::place(bytes, at, leader_epoch, aborted)
    }

    /// Executes an output that concerns the log.
    pub(super) fn execute(&mut self, partition: TopicIdPartition, output: Output) {
        let Some(hosted) = self.hosted.get_mut(&partition) else { return };
        match output {
            Output::Discard { batch } => {
                hosted.take_batch(batch);
            }
            Output::LogStartMoved { to } => {
                let committed = hosted.replica.log().offsets().high_watermark;
                assert!(to <= committed, "{partition}: deletion up to {to}, above the high watermark {committed}");
                let has_moved = hosted.log.advance_log_start(to);
                self.remove_segments(partition, has_moved);
            }
            Output::CheckpointEpochs => self.files.save(partition, hosted),
            Output::Flush { to } => {
                hosted.request_flush(to);
                self.files.save(partition, hosted);
            }
            other => unreachable!("{other:?} does not concern the log"),
        }
    }

    /// Records the end of a save, and saves what has changed since it began. Returns up to where the log is durable.
    pub(super) fn saved(&mut self, partition: TopicIdPartition, flushed: Option<Flushed>) -> Option<Offset> {
        let hosted = self.hosted.get_mut(&partition)?;
        let durable = hosted.saved(flushed);
        self.files.save(partition, hosted);
        Some(durable)
    }

    // ---- retention and compaction

    /// Deletes the segments that end at or below the start of a log.
    pub(super) fn remove_old_segments(&mut self, partition: TopicIdPartition) {
        self.remove_segments(partition, false);
    }

    fn remove_segments(&mut self, partition: TopicIdPartition, has_moved: bool) {
        let Some(hosted) = self.hosted.get_mut(&partition).filter(|hosted| hosted.frozen.is_none()) else { return };
        let log = &mut hosted.log;
        let removed = log.remove_segments_below_start();
        if let Some(from) = removed.start() {
            let (until, active) = (log.first_base(), log.active_base());
            self.node.observe(SegmentsDeleted { partition, from, until, active }.into());
        }
        let prefix = hosted.take_changed_prefix(hosted.log.log_start());
        if has_moved || removed.start().is_some() || prefix.is_some() {
            self.files.move_log_start(hosted, removed, prefix);
        }
    }

    /// Deletes the segments below `until`, which are in the object store.
    pub(super) fn offload(&mut self, partition: TopicIdPartition, until: Offset) {
        let Some(hosted) = self.hosted.get_mut(&partition) else { return };
        let active = hosted.log.active_base();
        assert!(until <= active, "{partition}: offloading up to {until}, inside the active segment {active}");
        hosted.log.advance_log_start(until);
        let (removed, prefix) = (hosted.log.remove_segments_below_start(), hosted.take_changed_prefix(until));
        self.files.move_log_start(hosted, removed, prefix);
    }

    /// See [`Files::prepare_copy`].
    pub(super) fn prepare_copy(
        &mut self,
        partition: TopicIdPartition,
        epoch: LeaderEpoch,
        segment: SegmentFacts,
        reply: oneshot::Sender<Result<Source, storage::StorageError>>,
    ) {
        if let Some(hosted) = self.hosted.get(&partition).filter(|hosted| hosted.frozen.is_none()) {
            self.files.prepare_copy(hosted, epoch, segment, reply);
        }
    }

    /// Starts a new segment. Returns `false` if the disk has failed.
    pub(super) async fn roll(&mut self, partition: TopicIdPartition) -> bool {
        let Some(hosted) = self.hosted.get_mut(&partition) else { return false };
        let rolled = hosted.roll().await;
        rolled.map(|()| self.files.save(partition, hosted)).inspect_err(|error| self.node.fail_log_dir(error)).is_ok()
    }

    /// Replaces segments by a cleaned one, unless they were deleted meanwhile. Returns the base offset of the active segment.
    pub(super) fn replace(
        &mut self,
        partition: TopicIdPartition,
        segment: CleanedSegment,
        swapped: oneshot::Sender<()>,
    ) -> Option<Offset> {
        let (hosted, until) = (self.hosted.get_mut(&partition)?, segment.offsets.end);
        let swap = hosted.log.replace(segment)?;
        self.files.swap(hosted, swap, until, swapped);
        Some(hosted.log.active_base())
    }

    /// Records that a log is clean below `until`.
    pub(super) fn cleaned(&mut self, partition: TopicIdPartition, until: Offset) {
        if let Some(hosted) = self.hosted.get_mut(&partition) {
            hosted.cleaned = until;
            self.files.cleaned(hosted);
        }
    }

    /// Where a cleaning reports.
    pub(super) fn done(&self) -> mpsc::Sender<Done> {
        self.files.done()
    }

    // ---- replicas that are with a job

    /// Opens the log of a partition, or creates it.
    pub(super) fn open(&mut self, partition: TopicIdPartition, name: TopicPartition, directory: usize) {
        let job = self.new_id();
        self.files.open(partition, job, &name, directory);
        self.placed(partition, None, directory);
        self.away.insert(partition, Away { name, directory, job, leader_epoch: None, inputs: Vec::new() });
    }

    /// Executes an output that changes the whole log. `outputs` are executed after that.
    pub(super) fn change_log(&mut self, partition: TopicIdPartition, change: Output, outputs: Vec<Output>) {
        let Some(mut hosted) = self.remove(partition) else { return };
        // A cleaning may have read the records that go.
        hosted.cleaning = CleaningState::READY;
        let job = self.new_id();
        let leader_epoch = hosted.replica.leader_epoch();
        self.away.insert(
            partition,
            Away { name: hosted.name.clone(), directory: hosted.directory, job, leader_epoch, inputs: Vec::new() },
        );
        self.files.change(partition, job, hosted, change, outputs);
    }

    /// Puts back a replica that was with a job. Returns the outputs and inputs with which it goes on; `None` if the partition
    /// was deleted meanwhile. A leader's log is never changed as a whole, so no request waits for a deleted replica.
    pub(super) fn put_back(&mut self, ready: Ready) -> Option<(Vec<Output>, Vec<Input>)> {
        let Ready { partition, job, mut hosted, outputs, input } = ready;
        if self.away.get(&partition).is_none_or(|away| away.job != job) {
            return None;
        }
        let away = self.away.remove(&partition)?;
        // The result of a save that ended meanwhile was ignored.
        hosted.saved(None);
        self.files.save(partition, &mut hosted);
        schedule(&mut self.wakeups, partition, &mut hosted);
        self.hosted.insert(partition, hosted);
        Some((outputs, input.into_iter().chain(away.inputs).collect()))
    }

    pub(super) fn damaged(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.damaged.keys().copied()
    }

    pub(super) fn is_damaged(&self, partition: TopicIdPartition) -> bool {
        self.damaged.contains_key(&partition)
    }

    /// Renames the folder of a damaged log, and opens an empty one.
    pub(super) fn begin_again(&mut self, partition: TopicIdPartition) {
        if let Some((name, directory)) = self.damaged.remove(&partition) {
            self.counts.entry(directory).and_modify(|count| *count -= 1);
            self.files.give_up(partition, &name, directory);
            self.open(partition, name, directory);
        }
    }

    /// See [`Files::delete_found`].
    pub(super) fn delete_found(&mut self, partition: TopicIdPartition, name: &TopicPartition) {
        self.files.delete_found(partition, name);
    }

    /// See [`Files::miss`].
    pub(super) fn miss(&mut self, name: &TopicPartition, directory: usize) {
        self.files.miss(name, directory);
    }

    /// Records that a log cannot be opened. Its replica neither leads nor follows, and the others go on.
    pub(super) fn set_damaged(&mut self, partition: TopicIdPartition, job: u64) {
        if self.away.get(&partition).is_some_and(|away| away.job == job) {
            self.damaged.extend(self.away.remove(&partition).map(|away| (partition, (away.name, away.directory))));
        }
    }

    /// Closes the log of a stopped replica, which then counts as one that cannot be opened.
    pub(super) fn close_damaged(&mut self, partition: TopicIdPartition) {
        let Some(hosted) = self.remove(partition) else { return };
        self.damaged.insert(partition, (hosted.name.clone(), hosted.directory));
        self.publish_leadership(partition);
        self.files.close_one(hosted);
    }

    /// Deletes the log of a partition that has no replica here any more.
    pub(super) fn delete(&mut self, partition: TopicIdPartition) {
        if let Some(count) = self.directory(partition).and_then(|directory| self.counts.get_mut(&directory)) {
            *count -= 1;
        }
        if self.node.image().partition(partition).is_none() {
            self.offline.remove(&partition);
        }
        let away = self.away.remove(&partition).map(|away| (away.name, away.directory));
        if let Some((name, directory)) = away.or(self.damaged.remove(&partition)) {
            self.files.delete(partition, &name, directory, None);
        } else if let Some(hosted) = self.remove(partition) {
            self.publish_leadership(partition);
            if let Some(frozen) = &hosted.frozen {
                self.files.delete(partition, &hosted.name, frozen.to, None);
            }
            self.files.delete(partition, &hosted.name.clone(), hosted.directory, Some(hosted));
        }
    }

    fn remove(&mut self, partition: TopicIdPartition) -> Option<Hosted> {
        let mut hosted = self.hosted.remove(&partition)?;
        if let Some(wakeup) = hosted.wakeup.take() {
            self.wakeups.remove(&(wakeup, partition));
        }
        Some(hosted)
    }

    /// See [`Files::set_strays_aside`].
    pub(super) fn set_strays_aside(&mut self, image: &MetadataImage, is_here: impl Fn(TopicIdPartition) -> bool) {
        self.files.set_strays_aside(image, is_here);
    }

    fn new_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    // ---- checkpoints and shutdown

    pub(super) fn checkpoint_high_watermarks(&mut self) {
        let changed = self.hosted.iter_mut().filter_map(|(partition, hosted)| {
            let offset = hosted.replica.log().offsets().high_watermark;
            let is_checked =
                self.node.config.check_invariants && hosted.frozen.is_none() && hosted.inputs_after_append.is_none();
            assert!(
                !is_checked || hosted.batches.is_empty(),
                "{}: {} batches were neither appended nor discarded",
                hosted.name,
                hosted.batches.len()
            );
            if hosted.checkpointed != Some(offset) {
                hosted.show_state(&self.node, *partition);
            }
            (hosted.checkpointed.replace(offset) != Some(offset)).then_some((&*hosted, offset))
        });
        if !self.files.checkpoint(OffsetFile::HighWatermarks, changed) {
            self.hosted.values_mut().for_each(|hosted| hosted.checkpointed = None);
        }
    }

    pub(super) fn checkpoint_recovery_points(&mut self) {
        let offsets = self.hosted.values().map(|hosted| (hosted, hosted.log.recovery_point()));
        // Before its first flush, the folder of a log may not be durable.
        self.files.checkpoint(OffsetFile::RecoveryPoints, offsets.filter(|(_, offset)| *offset > Offset::ZERO));
    }

    /// Syncs and closes all logs, and marks the shutdown as clean.
    pub(super) async fn close(self) {
        for subscribers in self.leaderships.values() {
            subscribers.send(None);
        }
        if self.node.failed.load(Ordering::Relaxed) {
            return;
        }
        self.files.close(self.hosted.into_values().collect(), !self.damaged.is_empty()).await;
    }
}

/// Moves a replica's wakeup to an earlier time if it needs that. One that is too early stays: it would move with each request.
fn schedule(wakeups: &mut LeanSet<(MonoTime, TopicIdPartition)>, partition: TopicIdPartition, hosted: &mut Hosted) {
    if let Some(new) = hosted.replica.wakeup().filter(|new| hosted.wakeup.is_none_or(|old| *new < old)) {
        if let Some(old) = hosted.wakeup.replace(new) {
            wakeups.remove(&(old, partition));
        }
        wakeups.insert((new, partition));
    }
}
