//! Retention and compaction of this broker's logs: when they run, and on which log.
//!
//! Retention runs in the replicas' task, because it only moves a log's start. Each cleaning runs in a task of its own
//! ([`cleaner`](super::cleaner)), and returns here for each segment that it has written.

use super::cleaner;
use super::files::{Progress, Ticket};
use super::hosted::{CleaningState, Hosted};
use super::metadata::{CleanerSettings, Policy};
use super::{Replicas, metadata};
use crate::storage::StorageError;
use broker_core::log::compaction::{Compaction, Dirty, MapLimits, Pass};
use broker_core::partition::Input;
use broker_types::lean::LeanSet;
use broker_types::observation::{Cleaned, Decided, Expired};
use broker_types::{MonoTime, Offset, TopicIdPartition, TopicPartition, WallTime};
use rand_core::Rng;
use std::sync::atomic::Ordering;

/// The timers of retention and of the log cleaner.
pub(super) struct Cleanup {
    retention_due: MonoTime,
    cleaner_due: MonoTime,
    /// The directories in which a cleaning runs. It can outlive its partition.
    running: LeanSet<TopicPartition>,
    cleanings: u64,
}

impl Cleanup {
    pub(super) fn new(retention_due: MonoTime) -> Self {
        Cleanup { retention_due, cleaner_due: MonoTime::NEVER, running: LeanSet::new(), cleanings: 0 }
    }

    pub(super) fn wakeup(&self) -> MonoTime {
        self.retention_due.min(self.cleaner_due)
    }

    /// The settings have changed. The cleaner looks for work at `due` at the latest.
    pub(super) fn look_by(&mut self, due: MonoTime) {
        self.cleaner_due = self.cleaner_due.min(due);
    }
}

impl Replicas {
    /// Does what is due. No append may be in flight.
    pub(super) async fn clean_up(&mut self) {
        let (now, settings) = (self.node.env.mono(), metadata::cleaner(&self.image, &self.node.config));
        let (all, compacted) = (now >= self.cleanup.retention_due, now >= self.cleanup.cleaner_due);
        if all {
            self.cleanup.retention_due = now + self.node.config.settings.log_retention_check_interval;
        }
        if compacted {
            self.cleanup.cleaner_due = now + settings.backoff;
        }
        if !self.image.cleans_up() || self.node.failed.load(Ordering::Relaxed) {
            return;
        }
        let mut policies = self.policies();
        // As in Kafka, compacted logs expire in each round of the cleaner.
        for (partition, policy) in policies.iter().filter(|(_, policy)| all || policy.compaction.is_some()) {
            self.expire(*partition, policy).await;
        }
        if compacted {
            policies.retain(|(_, policy)| policy.compaction.is_some());
            self.start_cleanings(&policies, &settings);
        }
    }

    /// The policy of each log that has records.
    fn policies(&self) -> Vec<(TopicIdPartition, Policy)> {
        let mut all: Vec<(TopicIdPartition, Policy)> = Vec::new();
        for partition in self.partitions.ids() {
            let Some(hosted) = self.partitions.get(partition).filter(|hosted| hosted.log.size() > 0) else { continue };
            let known = all.last().filter(|(last, _)| last.topic == partition.topic).map(|(_, policy)| *policy);
            let read = || metadata::policy(&self.image, &self.node.config, &hosted.name.topic);
            all.push((partition, known.unwrap_or_else(read)));
        }
        all
    }

    pub(super) fn decided(&self) -> Decided {
        Decided { wall_ms: self.node.env.wall().0, metadata_end: self.image.end().offset }
    }

    async fn expire(&mut self, partition: TopicIdPartition, policy: &Policy) {
        let decided = self.decided();
        let is_idle = |hosted: &&Hosted| !self.cleanup.running.contains(&hosted.name) && hosted.frozen.is_none();
        let Some(hosted) = self.partitions.get(partition).filter(is_idle) else { return };
        let mut limit = hosted.replica.log().offsets().high_watermark;
        if hosted.name.topic.as_str() == broker_types::TopicName::REMOTE_METADATA {
            limit = limit.min(self.node.remote.catalog.first_needed(partition, &self.image));
        }
        let expired = policy.retention.expired_until(&hosted.log.facts(), limit, WallTime(decided.wall_ms));
        if let Some(until) = expired {
            self.node.observe(Expired { partition, until, decided }.into());
            if until == hosted.log.log_end()
                && until > hosted.log.active_base()
                && !self.partitions.roll(partition).await
            {
                return;
            }
            self.drive(partition, Input::Expired { until });
        }
        // A segment can end below a log start that has moved while it was active.
        self.partitions.remove_old_segments(partition);
    }

    /// Cleans the logs that are overdue or the dirtiest, as many as there are threads.
    fn start_cleanings(&mut self, policies: &[(TopicIdPartition, Policy)], settings: &CleanerSettings) {
        let (decided, now) = (self.decided(), self.node.env.mono());
        let dirty = |(partition, policy): &(TopicIdPartition, Policy)| {
            let (hosted, compaction) = (self.partitions.get(*partition)?, policy.compaction?);
            let is_ready = matches!(hosted.cleaning, CleaningState::Idle { not_before } if not_before <= now);
            if !is_ready || self.cleanup.running.contains(&hosted.name) {
                return None;
            }
            let (log, wall) = (hosted.replica.log(), WallTime(decided.wall_ms));
            Some((compaction.dirty(log, &hosted.log.facts(), hosted.cleaned, wall)?, *partition, compaction))
        };
        let mut all: Vec<_> = policies.iter().filter_map(dirty).collect();
        all.sort_by_key(|(dirty, ..)| std::cmp::Reverse((dirty.overdue_ms > 0, dirty.ppm)));
        let dirtiest = all.iter().map(|(dirty, ..)| dirty.ppm).max().unwrap_or(0);
        let overdue_ms = all.iter().map(|(dirty, ..)| dirty.overdue_ms).max().unwrap_or(0);
        self.node.counters.cleaner.measured(dirtiest, overdue_ms);
        let free = settings.threads.saturating_sub(self.cleanup.running.len());
        for (dirty, partition, compaction) in all.into_iter().take(free) {
            self.start_cleaning(partition, &dirty, &compaction, decided, settings);
        }
    }

    fn start_cleaning(
        &mut self,
        partition: TopicIdPartition,
        dirty: &Dirty,
        compaction: &Compaction,
        decided: Decided,
        settings: &CleanerSettings,
    ) {
        let are_in_sync = self.image.partition(partition).is_some_and(|one| one.isr.len() == one.replicas.len());
        let done = self.partitions.done();
        let Some(hosted) = self.partitions.get_mut(partition) else { return };
        let seed = self.node.env.entropy("log/cleaner").next_u64();
        let limits = MapLimits { bytes: settings.map_bytes, load_ppm: settings.load_ppm, seed };
        let (producers, now) = (hosted.replica.log().producers(), WallTime(decided.wall_ms));
        let pass = Pass::new(dirty, producers, limits, now, compaction.delete_retention_ms, are_in_sync);
        self.cleanup.cleanings += 1;
        self.cleanup.running.insert(hosted.name.clone());
        let ticket = Ticket { partition, name: hosted.name.clone(), number: self.cleanup.cleanings, decided };
        let (wanted, still_wanted) = tokio::sync::mpsc::channel::<()>(1);
        hosted.cleaning = CleaningState::Running { number: ticket.number, _wanted: still_wanted };
        let cleaning = hosted.log.cleaning(pass, settings.io, move || !wanted.is_closed());
        self.node.env.go("log-cleaner", cleaner::run(self.node.clone(), ticket, cleaning, done));
    }

    pub(super) fn cleaning_progressed(&mut self, ticket: Ticket, progress: Progress) {
        let Ticket { partition, name, number, decided } = ticket;
        let is_current = self.partitions.get(partition).is_some_and(|hosted| hosted.cleaning.is_running(number));
        match progress {
            Progress::Written { segment, swapped } => {
                let (from, until) = (segment.offsets.start, segment.offsets.end);
                let is_compacted = metadata::policy(&self.image, &self.node.config, &name.topic).compaction.is_some();
                if is_current
                    && is_compacted
                    && let Some(active) = self.partitions.replace(partition, *segment, swapped)
                {
                    self.node.observe(Cleaned { partition, until, active, from, decided }.into());
                }
            }
            Progress::Ended(result) => {
                self.cleanup.running.remove(&name);
                self.cleanup.look_by(self.node.env.mono());
                if is_current {
                    self.cleaning_ended(partition, &name, result);
                }
            }
        }
    }

    fn cleaning_ended(
        &mut self,
        partition: TopicIdPartition,
        name: &TopicPartition,
        result: Result<Option<Offset>, StorageError>,
    ) {
        let now = self.node.env.mono();
        let later = CleaningState::Idle { not_before: now + metadata::cleaner(&self.image, &self.node.config).backoff };
        let state = match result {
            Ok(Some(until)) => {
                self.partitions.cleaned(partition, until);
                CleaningState::Idle { not_before: now }
            }
            Ok(None) => later,
            Err(error @ StorageError::Corrupt { .. }) => {
                tracing::error!(partition = %name, %error, "this log is not compacted until the broker restarts");
                CleaningState::Uncleanable
            }
            // The log itself is unchanged. If its disk has failed, the next append finds that.
            Err(error) => {
                tracing::warn!(partition = %name, %error, "the log cleaner will try again");
                later
            }
        };
        if let Some(hosted) = self.partitions.get_mut(partition) {
            hosted.cleaning = state;
        }
    }
}
