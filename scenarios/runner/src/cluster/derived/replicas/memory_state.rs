//! The offsets, leader epochs and producers that a replica has in its memory.

use super::{Key, Replica};
use crate::cluster::derived::Deriver;
use crate::history::moment;
use crate::observers::files::removals::file_of;
use crate::observers::files::replica_files::{first_unsynced, named};
use broker_types::observation::{ProducerEntry, ReplicaState};
use broker_types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, TopicIdPartition};
use sim::DiskSnapshot;

/// The segment files of a log at the moment of a report.
#[derive(Clone)]
pub(crate) struct ReportedFiles {
    pub(crate) directory: u32,
    pub(crate) disk: DiskSnapshot,
}

/// A report of the probe `replica-state`.
#[derive(Clone)]
pub(crate) struct ReportedState {
    log_start: Offset,
    recovery_point: Offset,
    log_end: Offset,
    epochs: Vec<(LeaderEpoch, Offset)>,
    producers: Vec<(ProducerId, ProducerEntry)>,
    files: ReportedFiles,
}

/// Parses a Java list such as `[3, -1]`.
fn numbers(list: &str) -> Option<Vec<i64>> {
    let inner = list.strip_prefix('[')?.strip_suffix(']')?;
    inner.split_terminator(", ").map(|number| number.parse().ok()).collect()
}

fn producer(row: &[i64]) -> Option<(ProducerId, ProducerEntry)> {
    let &[id, epoch, sequence, offset, transaction_start, coordinator_epoch] = row else { return None };
    let known = |number: i64| (number >= 0).then_some(number);
    let entry = ProducerEntry {
        epoch: ProducerEpoch(epoch.try_into().ok()?),
        last_sequence: known(sequence).and_then(|sequence| sequence.try_into().ok()),
        last_offset: known(offset).map(Offset),
        transaction_start: known(transaction_start).map(Offset),
        coordinator_epoch: known(coordinator_epoch).and_then(|epoch| epoch.try_into().ok()).map(LeaderEpoch),
    };
    Some((ProducerId(id), entry))
}

impl ReportedState {
    pub(crate) fn parse([offsets, epochs, producers]: [&str; 3], files: ReportedFiles) -> Option<Self> {
        let [log_start, recovery_point, log_end] = <[i64; 3]>::try_from(numbers(offsets)?).ok()?.map(Offset);
        let epoch = |row: &[i64]| Some((LeaderEpoch(row[0].try_into().ok()?), Offset(*row.get(1)?)));
        Some(ReportedState {
            log_start,
            recovery_point,
            log_end,
            epochs: numbers(epochs)?.chunks(2).map(epoch).collect::<Option<_>>()?,
            producers: numbers(producers)?.chunks(6).map(producer).collect::<Option<_>>()?,
            files,
        })
    }
}

impl Deriver {
    pub(crate) fn state_reported(&mut self, key: &Key, state: ReportedState) {
        match self.replicas.get(key).filter(|replica| replica.is_open) {
            None => _ = self.probed(key).loaded.insert(state.files.directory, state),
            // The metadata log has no producers, and drops the epochs below a snapshot.
            Some(replica) if replica.partition == TopicIdPartition::METADATA => {}
            Some(_) if self.check_state(key, state).is_none() => self.skip_case("node-state"),
            Some(_) => {}
        }
    }

    /// Returns `None` if the log has changed since the report, because the checker knows only its present batches.
    fn check_state(&self, key: &Key, reported: ReportedState) -> Option<()> {
        let folder = self.folder_of_files(key, &reported.files)?;
        let disk = &reported.files.disk;
        let Replica { partition, ref log, start, end, is_cleaned, .. } = self.replicas[key];
        let active = log.segments.last()?;
        let is_unchanged = named(disk, &folder, ".log").last() == Some(&active.base.0)
            && disk.len(&file_of(&folder, active.base, "log")) == Some(active.bytes);
        if !is_unchanged || start < reported.log_start {
            return None;
        }

        // A truncation can end in a gap of compaction, which no file shows.
        let cleaned = self.shared.judge(|judge| judge.context().cleaned_below.get(&partition).copied())?;
        let is_in_gap = log.end() <= reported.log_end && Some(reported.log_end) <= cleaned;
        let state = ReplicaState {
            partition,
            log_ends: [if is_in_gap { end } else { reported.log_end }; 2],
            recovery_point: reported.recovery_point,
            epochs: reported.epochs,
            producers: reported.producers,
        };

        // The recovery point follows the log start without a sync. A cleaned segment can replace synced ones before
        // its own name is synced.
        let unsynced = first_unsynced(&self.world, self.hosts[&key.0], &folder);
        let unsynced = unsynced.filter(|offset| *offset >= start && !is_cleaned);
        self.shared.judge(|judge| judge.replica_state(moment(self.world.now()), key.0, &state, unsynced))
    }
}
