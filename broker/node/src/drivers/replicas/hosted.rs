//! One replica with its files: opening them, appending batches, and saving what changed.

use super::stall::Stall;
use crate::drivers::checks::Checks;
use crate::storage::{
    Checksums, EpochEntry, Flush, Flushed, Listing, Log, LogBatch, LogConfig, OpenLog, ProducerSnapshotEntry, Recovery,
    StorageError, entry, list_producer_snapshots, prefix_file, read_epoch_checkpoint, remove_producer_snapshots_beyond,
    thin_producer_snapshots, write_epoch_checkpoint, write_producer_snapshot,
};
use broker_core::log::{LeaderEpochCache, RecoveredLog};
use broker_core::partition::{BatchId, Input, PartitionMetadata, Reach, Replica, ReplicaConfig};
use broker_env::SharedEnv;
use broker_planted::{Bug, planted};
use broker_types::observation::{LogLoaded, ProducerEntry, ReplicaState};
use broker_types::{AbortedTransaction, BatchSummary, LeaderEpoch, MonoTime, Observation, Offset, TopicPartition};
use broker_wire::record_batch::RecordBatch;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};

mod idle;
mod prefix;
#[cfg(test)]
mod properties;
mod rebuild;
#[cfg(test)]
mod tests;

pub(super) use idle::restore_idle_times;
pub(super) use rebuild::{keep_producers, producers, replay_producers};

/// Name of the epoch checkpoint in a partition's directory.
const EPOCHS: &str = "leader-epoch-checkpoint";

pub(super) struct Hosted {
    pub(super) name: TopicPartition,
    pub(super) replica: Replica,
    pub(super) log: Log,
    /// The index of the log directory.
    pub(super) directory: usize,
    /// Set at the end of a move to another directory, while no file may change.
    pub(super) frozen: Option<Frozen>,
    /// Whether the operator was told that a read has found a damaged batch.
    pub(super) has_logged_damage: bool,
    /// Batches that the replica has neither appended nor discarded yet.
    pub(super) batches: VecDeque<(BatchId, RecordBatch)>,
    /// The replica's latest metadata.
    pub(super) metadata: Option<PartitionMetadata>,
    /// When the replica gets [`Input::Wakeup`]; not later than it needs it.
    pub(super) wakeup: Option<MonoTime>,
    /// Identifies the last change to what clients can read. Two replicas never have the same number, except 0.
    pub(super) last_move: u64,
    /// The partition may be resting in a fetch session.
    pub(super) rests: bool,
    /// The high watermark that was last sent to the checkpoint.
    pub(super) checkpointed: Option<Offset>,
    pub(super) stall: Stall,
    pub(super) checks: Checks,
    /// What may have changed since the last check.
    pub(super) unchecked: Reach,
    /// While batches are being written: what the replica processes after that.
    pub(super) inputs_after_append: Option<VecDeque<Input>>,
    /// The log cleaner has cleaned everything below it.
    pub(super) cleaned: Offset,
    pub(super) cleaning: CleaningState,
    /// A [`Save`] is running.
    saving: bool,
    /// Everything below it must become durable.
    flush_to: Offset,
    /// A new segment was started since the last snapshot of the producers.
    rolled: bool,
    /// The contents of the epoch checkpoint, as soon as no save is running.
    saved_epochs: Vec<EpochEntry>,
    /// The offsets in the file `remote-prefix`, as soon as no job is running.
    saved_prefix: Option<std::ops::Range<Offset>>,
}

pub(super) struct Frozen {
    /// The directory that the log moves to.
    pub(super) to: usize,
    /// What the replica processes after the move.
    pub(super) inputs: Vec<Input>,
}

/// What the log cleaner does with a log.
pub(super) enum CleaningState {
    Idle {
        not_before: MonoTime,
    },
    Running {
        number: u64,
        /// The cleaning ends early once this is dropped.
        _wanted: tokio::sync::mpsc::Receiver<()>,
    },
    /// It has a damaged batch.
    Uncleanable,
    /// The copy with this number is made in another log directory.
    Moving(u64),
}

impl CleaningState {
    pub(super) const READY: CleaningState = CleaningState::Idle { not_before: MonoTime(0) };

    pub(super) fn is_running(&self, wanted: u64) -> bool {
        matches!(self, CleaningState::Running { number, .. } if *number == wanted)
    }
}

/// Writes and syncs what changed since the last save. The replica goes on meanwhile.
pub(super) struct Save {
    dir: PathBuf,
    epochs: Option<Vec<EpochEntry>>,
    flush: Option<Flush>,
    producers: Option<(Offset, Vec<ProducerSnapshotEntry>)>,
    /// Of all segments, if there are `producers`.
    bases: Vec<Offset>,
    listing: Option<Listing>,
}

/// What the broker knows of a log before it opens it.
#[derive(Clone, Copy, Default)]
pub(super) struct Known {
    pub(super) high_watermark: Offset,
    pub(super) uptime_ms: i64,
    /// The log must have all that was durable. Otherwise it opens with what is left.
    pub(super) must_be_whole: bool,
}

/// Opens a partition's log and creates its replica.
pub(super) async fn open(
    env: &SharedEnv,
    dir: &Path,
    name: TopicPartition,
    config: ReplicaConfig,
    log_config: LogConfig,
    opening: OpenLog,
    Known { high_watermark, uptime_ms, must_be_whole }: Known,
) -> Result<(Hosted, Observation), StorageError> {
    let disk = env.disk();
    // A snapshot is written after the segments below it were synced, so they cannot have lost their ends. A partition that Kafka has
    // cleaned then opens whole, even without the checkpoints of its log directory.
    let cleaned = list_producer_snapshots(disk, dir).await.ok().and_then(|ends| ends.last().copied());
    let (cleaned, checksums) = (cleaned.unwrap_or_default(), Checksums::read(disk, dir).await?);
    let durable_end = match checksums {
        _ if !must_be_whole => Offset::ZERO,
        Some(_) => opening.recovery_point.max(cleaned),
        None => opening.recovery_point,
    };
    let recovery = Recovery { lists_batches: false, cleaned, checksums, durable_end, checks_start: must_be_whole };
    let (mut log, loaded) = Log::open_with(env.clone(), dir, log_config, opening, recovery).await?;
    let now = env.mono();
    let stored = read_epoch_checkpoint(disk, &dir.join(EPOCHS)).await.ok();
    let checkpoint = stored.as_deref().unwrap_or_default();
    // The checkpoint is only up to date below the recovery point. Beyond it, the batches decide. An entry there may belong to
    // records that were truncated or lost, and the log may have grown past its beginning since then.
    let decided_by_batches = match loaded.recovered_from {
        // Deleted records return if the checkpoint of the log start is lost.
        _ if checkpoint.first().is_none_or(|first| first.start > loaded.log_start) => loaded.log_start,
        Some(recovered) => recovered,
        None => loaded.log_end,
    };
    let below = checkpoint.iter().filter(|entry| entry.start < decided_by_batches);
    let mut epochs = LeaderEpochCache::from_entries(below.map(|entry| (entry.epoch, entry.start)));
    let mut scan = log.scan(decided_by_batches);
    while let Some(batch) = scan.next().await? {
        if batch.leader_epoch == Some(LeaderEpoch(0)) && epochs.latest().is_none() && planted(Bug::L16) {
            continue;
        }
        if let Some(epoch) = batch.leader_epoch {
            // Compaction may have removed the first batches.
            let start = if epochs.latest().is_none() { loaded.log_start } else { batch.base_offset };
            epochs.assign(epoch, start.min(batch.base_offset));
        }
    }
    // Write down which epochs were dropped. Otherwise they come back at the next start, when the log has grown past their
    // beginning. Records of another epoch would then count as theirs, and this replica would truncate committed records.
    let saved_epochs = rows_of(&epochs);
    if stored.as_ref() != Some(&saved_epochs) {
        write_epoch_checkpoint(disk, &dir.join(EPOCHS), &saved_epochs).await?;
    }
    // Remove snapshots beyond the log's end: the log continues with other batches. They exist because the log was damaged, or because
    // an earlier release synced a snapshot before the batches below it.
    remove_producer_snapshots_beyond(disk, dir, loaded.log_end).await?;
    let (mut producers, aborted) =
        replay_producers(env, &log.view(), loaded.log_end, high_watermark, loaded.recovered_from).await?;
    log.restore_aborted(aborted).await?;
    log.listing().write(disk, &|base| loaded.recovered_from.is_some_and(|from| base >= from)).await?;
    restore_idle_times(disk, dir, &mut producers, uptime_ms).await?;
    let found = RecoveredLog {
        log_start: loaded.log_start,
        log_end: loaded.log_end,
        high_watermark,
        flushed_end: log.recovery_point(),
        epochs,
        producers,
    };
    let partition = config.partition;
    let mut replica = Replica::new(config, found, now);
    let remote = match prefix_file::read(&**env, &dir.join(prefix_file::CURRENT)).await {
        Err(StorageError::Corrupt { path, .. }) if !must_be_whole => {
            crate::storage::remove_durably(disk, &path).await.map(|()| None)
        }
        read => read,
    }?;
    // Otherwise the log start has passed it.
    if let Some(remote) = remote.as_ref().filter(|remote| loaded.log_start <= remote.end && !planted(Bug::D09)) {
        replica = replica.with_remote(&remote.epochs);
    }
    let fact = Observation::LogLoaded(LogLoaded {
        partition,
        log_start: replica.log().offsets().log_start,
        log_end: loaded.log_end,
        high_watermark: replica.log().offsets().high_watermark,
        truncated_bytes: loaded.truncated_bytes,
        last_epoch: replica.log().epochs().latest(),
    });
    let hosted = Hosted {
        name,
        replica,
        log,
        directory: 0,
        frozen: None,
        has_logged_damage: false,
        batches: VecDeque::new(),
        metadata: None,
        wakeup: None,
        last_move: 0,
        rests: false,
        checkpointed: None,
        stall: Stall::default(),
        checks: Checks::default(),
        unchecked: Reach::Everything,
        inputs_after_append: None,
        cleaned: Offset::ZERO,
        cleaning: CleaningState::READY,
        saving: false,
        flush_to: Offset::ZERO,
        rolled: false,
        saved_epochs,
        saved_prefix: remote.as_ref().and_then(prefix::offsets_of),
    };
    Ok((hosted, fact))
}

fn rows_of(epochs: &LeaderEpochCache) -> Vec<EpochEntry> {
    epochs.entries().iter().map(|entry| EpochEntry { epoch: entry.epoch, start: entry.start }).collect()
}

impl Hosted {
    /// Shows the replica's state to an observer that checks invariants, unless batches are being written.
    pub(super) fn show_state(&self, node: &crate::node::Node, partition: broker_types::TopicIdPartition) {
        if !node.config.check_invariants || !self.batches.is_empty() || self.inputs_after_append.is_some() {
            return;
        }
        let log = self.replica.log();
        let producers = log.producers().rows().map(|row| {
            let (last_sequence, last_offset, transaction_start) =
                (row.last_sequence, row.last_offset, row.transaction_start);
            (
                row.id,
                ProducerEntry {
                    epoch: row.epoch,
                    last_sequence,
                    last_offset,
                    transaction_start,
                    coordinator_epoch: row.coordinator_epoch,
                },
            )
        });
        node.observer.replica_state(&ReplicaState {
            partition,
            log_ends: [log.offsets().log_end, self.log.log_end()],
            recovery_point: self.log.recovery_point(),
            epochs: log.epochs().entries().iter().map(|entry| (entry.epoch, entry.start)).collect(),
            producers: producers.collect(),
        });
    }

    /// Takes out a batch, which is usually the oldest.
    pub(super) fn take_batch(&mut self, batch: BatchId) -> Option<RecordBatch> {
        let index = self.batches.iter().position(|(id, _)| *id == batch)?;
        self.batches.remove(index).map(|(_, bytes)| bytes)
    }

    /// Appends batches. Returns whether a new segment was started. The old one must then be saved.
    pub(super) async fn append(&mut self, batches: Vec<LogBatch>) -> Result<bool, StorageError> {
        assert!(self.frozen.is_none(), "{}: append while the log changes its directory", self.name);
        let active = self.log.active_base();
        self.log.append(batches).await?;
        let rolled = self.log.active_base() != active;
        if rolled {
            self.rolled = true;
            self.request_flush(self.log.log_end());
        }
        Ok(rolled)
    }

    /// Starts a new segment without an append. The old one must then be saved.
    pub(super) async fn roll(&mut self) -> Result<(), StorageError> {
        assert!(self.frozen.is_none(), "{}: roll while the log changes its directory", self.name);
        self.log.roll_now().await?;
        self.rolled = true;
        self.request_flush(self.log.log_end());
        Ok(())
    }

    pub(super) fn request_flush(&mut self, to: Offset) {
        self.flush_to = self.flush_to.max(to);
    }

    /// Returns what is not saved yet; `None` if there is nothing, or if a save is running. Pass its result to [`Hosted::saved`],
    /// then call this again.
    pub(super) fn save(&mut self) -> Option<Save> {
        if self.saving || self.frozen.is_some() {
            return None;
        }
        let epochs = rows_of(self.replica.log().epochs());
        let epochs = (epochs != self.saved_epochs).then_some(epochs);
        // After an append, the replica has not processed it yet. The snapshot is then as of the end before these batches.
        let producers = self.rolled.then(|| producer_snapshot(&self.replica));
        // The next start takes a snapshot as proof that the records below it were synced.
        let flush_to = producers.as_ref().map_or(self.flush_to, |(end, _)| self.flush_to.max(*end));
        if let Some((end, _)) = &producers {
            let written = self.log.log_end();
            assert!(*end <= written, "{}: a producer snapshot at {end} of a log that ends at {written}", self.name);
        }
        let flush = (flush_to > self.log.recovery_point()).then(|| self.log.flush());
        if epochs.is_none() && flush.is_none() && producers.is_none() {
            return None;
        }
        self.saving = true;
        self.rolled = false;
        if let Some(epochs) = &epochs {
            self.saved_epochs.clone_from(epochs);
        }
        let bases = producers.iter().flat_map(|_| self.log.segments()).map(|segment| segment.base).collect();
        let listing = producers.is_some().then(|| self.log.listing());
        Some(Save { dir: self.log.dir().to_owned(), epochs, flush, producers, bases, listing })
    }

    /// Records the result of a save. Returns up to where the log is durable.
    pub(super) fn saved(&mut self, flushed: Option<Flushed>) -> Offset {
        self.saving = false;
        if let Some(flushed) = flushed {
            self.log.flushed(flushed);
        }
        self.log.recovery_point()
    }

    /// A leader's log only grows, and a copy in another directory would keep the removed records.
    fn assert_may_truncate(&self, to: Offset) {
        let end = self.log.log_end();
        let is_leader = self.replica.role() == Some(broker_types::ReplicaRole::Leader);
        assert!(!is_leader, "{}: the leader truncates from {end} to {to}", self.name);
        assert!(self.frozen.is_none(), "{}: truncation to {to} while the log changes its directory", self.name);
    }

    /// Truncates the log to end at `to`. Returns whether the recovery point moved back.
    pub(super) async fn truncate_to(&mut self, env: &SharedEnv, to: Offset) -> Result<bool, StorageError> {
        self.assert_may_truncate(to);
        let before = self.log.recovery_point();
        // Snapshots go first, so that none outlives its batches if the process ends in between.
        remove_producer_snapshots_beyond(env.disk(), self.log.dir(), to).await?;
        if let Some(cut) = self.log.truncate_to(to).await?
            && cut.to < to
        {
            remove_producer_snapshots_beyond(env.disk(), self.log.dir(), cut.to).await?;
        }
        self.log.listing().write(env.disk(), &|_| false).await?;
        self.flush_to = self.flush_to.min(self.log.log_end());
        // The replica may have lost its producers with the records.
        self.rolled = false;
        Ok(self.log.recovery_point() < before)
    }

    /// Removes all records. The log continues at `offset`.
    pub(super) async fn truncate_fully(&mut self, env: &SharedEnv, offset: Offset) -> Result<(), StorageError> {
        self.assert_may_truncate(offset);
        // Snapshots go first. Otherwise a crash in between could leave one at exactly the new start.
        remove_producer_snapshots_beyond(env.disk(), self.log.dir(), Offset::ZERO).await?;
        Checksums::remove(env.disk(), self.log.dir()).await?;
        self.flush_to = Offset::ZERO;
        self.rolled = false;
        self.log.truncate_fully_and_start_at(offset).await
    }

    /// Saves everything and closes the log. Returns its recovery point. No save may be running.
    pub(super) async fn close(mut self, env: &SharedEnv) -> Result<Offset, StorageError> {
        self.saving = false;
        // The next start then reads no batches.
        self.rolled = true;
        self.request_flush(self.log.log_end());
        if let Some(save) = self.save() {
            let flushed = save.run(env).await?;
            self.saved(flushed);
        }
        if let Some(prefix) = self.take_changed_prefix(self.log.log_start()) {
            prefix_file::save(env.disk(), self.log.dir(), &prefix).await?;
        }
        self.log.close_listed().await
    }

    /// Writes the offset and the epoch that the replica chose into a batch.
    pub(super) fn place(
        batch: RecordBatch,
        at: Offset,
        epoch: LeaderEpoch,
        aborted: Option<AbortedTransaction>,
    ) -> LogBatch {
        let mut summary: BatchSummary = batch.summary();
        if summary.base_offset == at && summary.leader_epoch == Some(epoch) {
            return LogBatch { summary, parts: [batch.into_bytes(), bytes::Bytes::new()], aborted };
        }
        summary.base_offset = at;
        summary.leader_epoch = Some(epoch);
        LogBatch { summary, parts: batch.assign(at, epoch), aborted }
    }
}

impl Save {
    /// Whether it makes records durable.
    pub(super) fn is_flush(&self) -> bool {
        self.flush.is_some()
    }

    /// Returns what was flushed.
    pub(super) async fn run(self, env: &SharedEnv) -> Result<Option<Flushed>, StorageError> {
        // Epochs go first. After a flush, the next start reads no batches below the recovery point, and so no epochs.
        if let Some(epochs) = self.epochs {
            write_epoch_checkpoint(env.disk(), &self.dir.join(EPOCHS), &epochs).await?;
        }
        let flushed = match self.flush {
            Some(flush) => Some(flush.run().await?),
            None => None,
        };
        if let Some(listing) = self.listing {
            listing.write(env.disk(), &|_| false).await?;
        }
        if let Some((end, producers)) = self.producers {
            write_producer_snapshot(env.disk(), &self.dir, end, &producers).await?;
            thin_producer_snapshots(env.disk(), &self.dir, &self.bases).await?;
        }
        Ok(flushed)
    }
}

/// The producers, and the log end that they are as of. Batches that were written but not reported to the replica yet are not
/// part of it, and lie at or above that end.
fn producer_snapshot(replica: &Replica) -> (Offset, Vec<ProducerSnapshotEntry>) {
    let log = replica.log();
    let entries = log.producers().rows().map(|mut row| {
        if row.transaction_start.is_some() && planted(Bug::T35) {
            row.transaction_start = None;
        }
        entry(&row)
    });
    (log.offsets().log_end, entries.collect())
}
