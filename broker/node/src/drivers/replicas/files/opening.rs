//! Opens the log of a replica. One that has less than the broker left behind is not opened, and keeps its files.

use super::{Done, Files, Found, Ready, Tools};
use crate::drivers::checkpoints::OffsetFile;
use crate::drivers::replicas::hosted::{self, Hosted, Known};
use crate::drivers::replicas::metadata;
use crate::log_dirs::LogDirs;
use crate::storage::{LogDirContents, OpenLog, PartitionDir, StorageError, prefix_file, read_whole, remove_durably};
use broker_core::partition::{Output, ReplicaConfig};
use broker_planted::{Bug, planted};
use broker_types::observation::ReplicaDamaged;
use broker_types::{Observation, Offset, TopicId, TopicIdPartition, TopicPartition};
use std::collections::BTreeMap;

/// With this file in a partition's folder, the next start goes on with what is left.
const ACCEPT_LOSS: &str = "accept-loss";
/// Two random ids differ in about 64 bits. One that is as close as this is the same id, damaged.
const MAX_DAMAGED_BITS: u32 = 16;

impl Found {
    pub(super) fn new(
        dirs: &LogDirs,
        contents: &LogDirContents,
        name: &TopicPartition,
        folder: Option<&PartitionDir>,
    ) -> Self {
        let offset = |offsets: &BTreeMap<TopicPartition, Offset>| offsets.get(name).copied().unwrap_or(Offset::ZERO);
        let missed = contents.missed.get(name).copied();
        // Once the dropped directories are back, they show whether the log exists. One may have failed before it had the folder.
        let is_obsolete = folder.is_none() && dirs.dropped.is_empty() && missed == Some(dirs.checksum());
        Found {
            has_folder: folder.is_some(),
            is_listed: contents.recovery_points.contains_key(name) && !is_obsolete,
            missed,
            topic_id: folder.and_then(|folder| folder.topic_id),
            opening: OpenLog {
                recovery_point: offset(&contents.recovery_points),
                log_start: offset(&contents.log_starts),
                clean_shutdown: contents.clean_shutdown.is_some(),
            },
            high_watermark: offset(&contents.high_watermarks),
            cleaned: offset(&contents.cleaned),
        }
    }

    /// Whether it is, or was, a log of this topic. Otherwise it belongs to a deleted topic of the same name, or its topic id was
    /// never synced (KAFKA-16814).
    fn is_of(&self, topic: TopicId) -> bool {
        self.topic_id
            .map_or(self.is_listed, |id| (id.0 ^ topic.0).count_ones() <= MAX_DAMAGED_BITS || planted(Bug::C11))
    }
}

impl Files {
    pub(super) fn named(&self, name: &TopicPartition) -> impl Iterator<Item = (usize, &Found)> {
        self.found.range((name.clone(), 0)..=(name.clone(), usize::MAX)).map(|((_, index), found)| (*index, found))
    }

    /// The directories that had a log of this partition at the start, or else should have had one.
    pub(in crate::drivers::replicas) fn holding(
        &self,
        partition: TopicIdPartition,
        name: &TopicPartition,
    ) -> Vec<usize> {
        // During a move, both directories list the log.
        let may_exist =
            self.named(name).any(|(_, found)| found.has_folder) || self.node.log_dirs.offline().next().is_some();
        let own =
            self.named(name).filter(|(_, found)| found.is_of(partition.topic) && (found.has_folder || !may_exist));
        own.map(|(index, _)| index).collect()
    }

    /// Records that a log which no directory has is missing, and not new.
    pub(in crate::drivers::replicas) fn miss(&mut self, name: &TopicPartition, directory: usize) {
        let missed = Some(self.node.log_dirs.checksum());
        self.found.entry((name.clone(), directory)).or_insert(Found { is_listed: true, missed, ..Found::default() });
    }

    /// Renames the folder of a log, so that the replica begins again.
    pub(in crate::drivers::replicas) fn give_up(
        &mut self,
        partition: TopicIdPartition,
        name: &TopicPartition,
        directory: usize,
    ) {
        let (tools, own) = (self.tools(directory), name.clone());
        self.jobs.start(name, directory, async move { tools.set_aside(&own, Some(partition.topic)).await });
    }
}

impl Tools {
    pub(super) async fn open(
        self,
        partition: TopicIdPartition,
        job: u64,
        name: TopicPartition,
        found: Option<Found>,
    ) -> Result<(), StorageError> {
        let place = self.opening.acquire().await;
        let recovery_point = |offset| vec![(OffsetFile::RecoveryPoints, name.clone(), Some(offset))];
        let mut kept = None;
        if let Some(found) = found.as_ref().filter(|found| found.is_of(partition.topic)) {
            if let Some(checksum) = found.missed {
                // Before the recovery point, which alone would mean that this directory had the log. A restored folder means that.
                let change = (OffsetFile::Missed, name.clone(), (!found.has_folder).then_some(checksum));
                self.checkpoints.write(vec![change]).await?;
            }
            let (disk, mark) = (self.node.env.disk(), self.dir.partition_path(&name).join(ACCEPT_LOSS));
            let accepts_loss = read_whole(disk, &mark).await?.is_some();
            match self.load(partition, &name, found, !accepts_loss).await {
                Err(StorageError::Corrupt { .. }) if accepts_loss => {}
                Err(error @ StorageError::Corrupt { .. }) => {
                    self.checkpoints.write(recovery_point(found.opening.recovery_point)).await?;
                    self.node.observe(ReplicaDamaged { partition, evidence: error.to_string().into() }.into());
                    tracing::error!(
                        "{name} is copied again as soon as another replica leads. If none does, restore its files and restart. Or accept a loss of \
                         records: elect another replica with kafka-leader-election --election-type unclean; without one, create {} and restart",
                        mark.display()
                    );
                    let _ = self.done.send(Done::Damaged { partition, job }).await;
                    return Ok(());
                }
                loaded => kept = Some(loaded?),
            }
            if let Some((hosted, _)) = &kept
                && hosted.log.recovery_point() < found.opening.recovery_point
            {
                self.checkpoints.write(recovery_point(hosted.log.recovery_point())).await?;
            }
            if accepts_loss {
                remove_durably(disk, &mark).await?;
            }
        }
        let is_kept = kept.is_some();
        let is_listed = is_kept && found.as_ref().is_some_and(|found| found.is_listed);
        let (hosted, fact) = match kept {
            Some(kept) => kept,
            None => self.create(partition, &name, found).await?,
        };
        self.ready(Ready { partition, job, hosted, outputs: vec![Output::Observe(fact)], input: None }).await;
        drop(place);
        if !is_listed {
            // The replica goes on. Its records cannot become durable before the directory, because a flush is a later job.
            let _place = self.syncing.acquire().await;
            if is_kept {
                self.dir.rewrite_partition_metadata(&name).await?;
            }
            self.dir.sync_partition(&name).await?;
            self.checkpoints.write_later(recovery_point(Offset::ZERO)).await;
        }
        Ok(())
    }

    async fn create(
        &self,
        partition: TopicIdPartition,
        name: &TopicPartition,
        former: Option<Found>,
    ) -> Result<(Hosted, Observation), StorageError> {
        if let Some(former) = former {
            self.set_aside(name, former.topic_id).await?;
        }
        self.dir.create_partition(name, partition.topic).await?;
        self.load(
            partition,
            name,
            &Found { has_folder: true, topic_id: Some(partition.topic), ..Found::default() },
            false,
        )
        .await
    }

    async fn load(
        &self,
        partition: TopicIdPartition,
        name: &TopicPartition,
        found: &Found,
        must_be_whole: bool,
    ) -> Result<(Hosted, Observation), StorageError> {
        let (node, settings, path) = (&self.node, &self.node.config.settings, self.dir.partition_path(name));
        if !found.has_folder {
            return Err(StorageError::corrupt(
                &path,
                "this broker had the partition, but none of log.dirs has its folder",
            ));
        }
        if found.topic_id != Some(partition.topic) && !planted(Bug::C11) {
            let what =
                format!("missing or damaged; expected the lines `version: 0` and `topic_id: {}`", partition.topic);
            return Err(StorageError::corrupt(&path.join("partition.metadata"), what));
        }
        let config = ReplicaConfig {
            replica_lag_time_max: settings.replica_lag_time_max,
            fetch_backoff: settings.replica_fetch_backoff,
            producer_id_expiration: settings.producer_id_expiration,
            ..ReplicaConfig::new(node.config.node_id, partition)
        };
        if !settings.remote_storage && metadata::tiering(&node.image(), &node.config, &name.topic).is_some() {
            tracing::error!("{name} is neither copied nor deleted: {}", crate::remote::RemoteError::NoStore);
        }
        let log_config = metadata::log_config(&node.image(), &node.config, &name.topic);
        let known =
            Known { high_watermark: found.high_watermark, uptime_ms: node.uptime.ms(node.env.mono()), must_be_whole };
        let open =
            |opening, known| hosted::open(&node.env, &path, name.clone(), config.clone(), log_config, opening, known);
        let mut opening = found.opening;
        if let Some(prefix) = prefix_file::read(&*node.env, &path.join(prefix_file::PENDING)).await? {
            let (mut former, _) = Box::pin(open(opening, Known { must_be_whole: false, ..known })).await?;
            Box::pin(self.rebuild(partition, &mut former, &prefix)).await?;
            opening = OpenLog { log_start: prefix.end, ..OpenLog::default() };
        }
        let (mut hosted, fact) = open(opening, known).await?;
        (hosted.cleaned, hosted.directory) = (found.cleaned, self.index);
        self.limit_cleaned(&mut hosted).await?;
        Ok((hosted, fact))
    }
}
