//! What the files of a replica show: its log is opened, grows, is truncated, loses its beginning, or is compacted.

mod cleaner;
pub(crate) mod deleted_topics;
pub(crate) mod log_files;
pub(crate) mod memory_state;
mod stall;

use super::Deriver;
use crate::history::moment;
use crate::node_names::log_dir;
use crate::observers::files::removals::stored;
use crate::observers::probes::Probe;
use broker_types::lean::LeanMap;
use broker_types::observation::{
    Appended, BecameLeader, Cleaned, Decided, Expired, HighWatermark, LogLoaded, LogStart, ReplicaPlaced,
    ReplicaRemoved, TransactionMarker, Truncated,
};
use broker_types::{
    CoordinatorKind, LeaderEpoch, NodeId, Offset, ProducerStamp, ReplicaRole, TopicIdPartition, TopicName, Uuid,
};
use broker_wire::messages::share::AcquiredRecords;
use broker_wire::record_batch::{RecordBatch, split_fetched_batches};
use bytes::Bytes;
use log_files::{Log, marker};
use stall::Stall;
use std::collections::BTreeSet;

use sim::DiskSnapshot;

/// A node, and the name of a folder in one of its log directories.
pub(super) type Key = (NodeId, String);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    None,
    Follower(LeaderEpoch),
    Leader(LeaderEpoch),
}

pub(super) struct Replica {
    pub(super) partition: TopicIdPartition,
    /// Until the current process has opened the log, this is what the former one had.
    pub(super) log: Log,
    pub(super) is_open: bool,
    pub(super) directory: u32,
    /// It can be inside the first segment.
    pub(super) start: Offset,
    /// As reported. Between two steps of its node, the files can say more.
    pub(super) end: Offset,
    pub(super) high_watermark: Offset,
    pub(super) role: Role,
    /// While it leads: where its epoch starts, its ISR, and up to where each follower has shown that it has this log.
    pub(super) epoch_start: Offset,
    pub(super) isr: Vec<NodeId>,
    pub(super) copied: LeanMap<NodeId, Offset>,
    /// The followers outside the ISR that have fetched, or were unfenced, since the last change of the partition that added no member.
    pub(super) fetching: BTreeSet<NodeId>,
    /// A truncation has ended in a gap of compaction, between `end` and this offset. The files do not show where.
    gap_end: Option<Offset>,
    /// A log cleaner has worked in its folder.
    pub(super) is_cleaned: bool,
    /// The base of the segment that it wrote last, and when. A broker can serve that file before a slow disk has renamed it.
    cleaner_wrote: Option<(Offset, checker::SimTime)>,
    stall: Stall,
}

impl Replica {
    fn new(partition: TopicIdPartition) -> Self {
        Replica {
            partition,
            log: Log::default(),
            is_open: false,
            directory: 0,
            start: Offset::ZERO,
            end: Offset::ZERO,
            high_watermark: Offset::ZERO,
            role: Role::None,
            epoch_start: Offset::ZERO,
            isr: Vec::new(),
            copied: LeanMap::new(),
            fetching: BTreeSet::new(),
            gap_end: None,
            is_cleaned: false,
            cleaner_wrote: None,
            stall: Stall::default(),
        }
    }

    pub(super) fn close(&mut self) {
        (self.is_open, self.role) = (false, Role::None);
        self.stall = Stall::default();
    }
}

/// The files in a replica's folder at this moment.
pub(super) struct Folder {
    pub(super) disk: DiskSnapshot,
    /// With a slash at the end.
    pub(super) path: String,
    directory: u32,
}

impl Folder {
    pub(super) fn text(&self, name: &str) -> Option<String> {
        Some(String::from_utf8_lossy(&self.disk.read(&format!("{}{name}", self.path))?).into_owned())
    }

    pub(super) fn topic_id(&self) -> Option<Uuid> {
        Uuid::parse(self.text("partition.metadata")?.split_once("topic_id:")?.1.trim())
    }
}

/// The share coordinator deletes its own records, by no request that passes the network.
pub(super) fn is_pruned((_, folder): &Key) -> bool {
    folder.starts_with(CoordinatorKind::Share.topic())
}

impl Deriver {
    pub(super) fn replica(&mut self, key: &Key) -> &mut Replica {
        self.replicas.get_mut(key).expect("its folder was found")
    }

    pub(super) fn key(&self, node: NodeId, partition: TopicIdPartition) -> Key {
        match partition {
            TopicIdPartition::METADATA => (node, format!("{}-0", TopicName::METADATA)),
            _ => (node, self.shared.view(|view| view.partition_name(partition))),
        }
    }

    pub(super) fn folder(&self, (node, name): &Key) -> Option<Folder> {
        let mut copies = Vec::from_iter((1..=self.log_dirs).filter_map(|directory| {
            let path = format!("{}/{name}/", log_dir(directory));
            Some(Folder { disk: self.world.folder_snapshot(self.hosts[node], &path)?, path, directory })
        }));
        if copies.len() < 2 {
            return copies.pop();
        }

        // A directory that has failed can keep an older copy, or the log of a deleted topic with the same name.
        let process = self.processes.get(node);
        let topic = name.rsplit_once('-').and_then(|(topic, _)| self.shared.view(|view| view.topic_id(topic)));
        copies.into_iter().min_by_key(|copy| {
            let is_of_other_topic = topic.zip(copy.topic_id()).is_some_and(|(current, own)| current != own);
            let is_written = process.is_some_and(|process| process.written_in.get(name) == Some(&copy.directory));
            let has_failed = process.is_some_and(|process| process.failed_directories.contains(&copy.directory));
            (is_of_other_topic, !is_written, has_failed)
        })
    }

    /// A broker can have a log in two directories, and uses the copy in which it writes segments.
    fn segment_written(&mut self, key: &Key, path: &str) -> Option<()> {
        let host = self.hosts[&key.0];
        let has_segment = |directory: u32| {
            let folder = format!("{}/{}/", log_dir(directory), key.1);
            self.world.last_file(host, &folder, &|name| name.strip_suffix(".log").is_some()).is_some()
        };
        let is_in = |directory: &u32| path.strip_prefix(&log_dir(*directory)).is_some_and(|rest| rest.starts_with('/'));
        let directory = (1..=self.log_dirs).find(is_in).filter(|directory| has_segment(*directory))?;
        let followed = self.replicas.get(key).map(|replica| replica.directory);
        let leaves_copy = followed.is_some_and(|former| former != 0 && former != directory && has_segment(former));

        self.process(key.0)?.written_in.insert(key.1.clone(), directory);
        (leaves_copy && self.folder(key)?.directory == directory).then(|| self.removed(key))?
    }

    /// Finds out whose log a folder has. `None` if its topic does not exist.
    fn identify(&mut self, key: &Key, folder: &Folder) -> Option<TopicIdPartition> {
        let (topic, index) = key.1.rsplit_once('-')?;
        let partition = if topic == TopicName::METADATA {
            TopicIdPartition::METADATA
        } else {
            let current = TopicIdPartition {
                topic: self.shared.view(|view| view.topic_id(topic))?,
                partition: index.parse().ok()?,
            };
            let known = self.replicas.get(key).map(|known| known.partition.topic);
            folder.topic_id().or(known).is_none_or(|id| id == current.topic).then_some(current)?
        };
        if self.replicas.get(key).is_none_or(|known| known.partition != partition) {
            self.replicas.insert(key.clone(), Replica::new(partition));
        }
        Some(partition)
    }

    pub(super) fn path_changed(&mut self, node: NodeId, path: &str) -> Option<()> {
        let is_running = self.process(node).is_some();
        let mut names = path.split('/').skip(2);
        let (key, file) = ((node, names.next()?.to_owned()), names.next().unwrap_or_default());
        self.read_deleted(&key, file.strip_suffix(".log").is_some());
        if !is_running {
            return None;
        }

        // A node may delete the metadata below a snapshot, also inside a segment.
        if let Some(end) = file.strip_suffix(".checkpoint").and_then(|name| name.split_once('-')?.0.parse().ok()) {
            self.snapshot_changed(node, path, Offset(end));
            return self.shared.judge(|judge| judge.deletion_requested(TopicIdPartition::METADATA, Offset(end)));
        }
        if self.log_dirs > 1 && file.strip_suffix(".log").is_some() {
            self.segment_written(&key, path);
        }
        let is_segment = file.contains(".log");
        if !is_segment && !["", "leader-epoch-checkpoint", "quorum-state"].contains(&file) {
            return None;
        }
        let is_cleaning = is_segment && !file.ends_with(".log") && !file.ends_with(".deleted");
        // The copy in another log directory is cleaned by itself, and later replaces the log.
        if let Some((name, _)) = key.1.strip_suffix("-future").and_then(|name| name.rsplit_once('.')) {
            self.replicas.get_mut(&(node, name.to_owned()))?.is_cleaned |= is_cleaning;
        }
        let Some(folder) = self.folder(&key) else { return self.removed(&key) };
        let partition = self.identify(&key, &folder)?;
        self.replica(&key).is_cleaned |= is_cleaning;
        if let Some(base) = file.strip_suffix(".log.cleaned").filter(|_| folder.disk.len(path).is_some()) {
            let base = Offset(base.parse().ok()?);
            self.replica(&key).cleaner_wrote = Some((base, moment(self.world.now())));
            if self.replica(&key).is_open {
                self.shared.judge(|judge| judge.cleaner_wrote(node, partition, base));
            }
        }

        if !self.replica(&key).is_open && is_segment {
            self.follow_recovery(&key, &folder);
        }
        if self.replica(&key).is_open {
            self.read(&key, &folder);
        }
        match partition {
            TopicIdPartition::METADATA if is_segment => self.advance_quorum(node),
            TopicIdPartition::METADATA => self.read_quorum_state(&key, &folder),
            _ if is_segment => None,
            _ => self.read_epochs(&key),
        }
    }

    /// A leader adds its epoch to this file before it does anything else.
    pub(super) fn read_epochs(&mut self, key: &Key) -> Option<()> {
        self.process(key.0).filter(|process| process.is_registered)?;
        let folder = self.folder(key)?;
        let (partition, checkpoint) = (self.identify(key, &folder)?, folder.text("leader-epoch-checkpoint")?);
        // Its first entry shows how far the share coordinator has pruned the log, before any message does.
        let first = checkpoint.lines().find_map(|line| line.split_once(' ')?.1.parse().ok());
        if let Some(start) = first {
            self.check_pruning(key, Offset(start), None);
        }
        let (epoch, _) = checkpoint.lines().last().filter(|_| !self.has(Probe::Isr))?.split_once(' ')?;
        self.lead(key.0, partition, LeaderEpoch(epoch.parse().ok()?))
    }

    /// `former` is the log before its first segments were deleted.
    fn check_pruning(&self, key: &Key, log_start: Offset, former: Option<&Log>) {
        let Some(Replica { partition, log, .. }) = self.replicas.get(key).filter(|_| is_pruned(key)) else { return };
        let deleted = former.into_iter().flat_map(|former| &former.segments);
        let segments = || deleted.clone().chain(&log.segments).map(|segment| segment.stored()).collect();
        // A high watermark shows only after it has moved, so each snapshot in the log counts.
        let (fact, committed) = (LogStart { partition: *partition, log_start }, Offset(i64::MAX));
        self.shared.judge(|judge| judge.pruned(moment(self.world.now()), key.0, &fact, committed, &segments));
    }

    fn removed(&mut self, key: &Key) -> Option<()> {
        self.process(key.0)?.unopened.remove(&key.1);
        let partition = self.replicas.get(key)?.partition;
        let registration = self.image.partition(partition);
        // Between two renames, a log that moves is in no directory. A replica that is being added again may remove its former log.
        let is_copy = |path: &str| path.contains(&format!("/{}.", key.1)) && path.contains("-future/");
        let has_copy = || self.world.disk_snapshot(self.hosts[&key.0]).files().any(|(path, _)| is_copy(path));
        let assigned = registration.filter(|known| self.log_dirs > 1 && known.replicas.contains(&key.0));
        if assigned.is_some_and(|known| !known.adding.contains(&key.0) || has_copy()) {
            return None;
        }
        let exists = registration.is_some();

        // A broker may start an empty log again, for example if its folder does not name the topic yet.
        let former = self.processes.get_mut(&key.0)?.probed.remove(&key.1);
        // Its coordinator resigns only afterwards.
        if former.is_some_and(|log| log.is_coordinator) {
            self.probed(key).is_coordinator = true;
        }
        let had_records = self.replicas.remove(key)?.end > Offset::ZERO;
        (exists && had_records).then(|| self.report(key.0, ReplicaRemoved { partition }))
    }

    /// The replica of a node that has shown that it uses the log.
    pub(super) fn used(&mut self, node: NodeId, partition: TopicIdPartition) -> Option<Key> {
        self.process(node)?;
        let key = self.key(node, partition);
        if !self.replicas.get(&key).is_some_and(|known| known.is_open && known.partition == partition) {
            let folder = self.folder(&key)?;
            self.identify(&key, &folder).filter(|found| *found == partition)?;
            let mut log = Log::default();
            log.update(&folder.disk, &folder.path).ok()?;
            self.open(&key, &folder, log)?;
        }
        Some(key)
    }

    /// Recovery may shorten a log. So it counts as open only when it is empty, when it grows, when its records expire, or
    /// when a message names it.
    fn follow_recovery(&mut self, key: &Key, folder: &Folder) -> Option<()> {
        let (log, _) = self.process(key.0)?.unopened.entry(key.1.clone()).or_default();
        let before = log.clone();
        log.update(&folder.disk, &folder.path).ok()?;
        let log = log.clone();
        let opened = match () {
            () if before.bytes() > 0 && log.start() > before.start() && self.is_own_expiry(key, log.start()) => before,
            () if log.from(before.end()).next().is_some() => before,
            () if log.bytes() == 0 && log.start() == Offset::ZERO => log,
            () => return None,
        };
        self.open(key, folder, opened)
    }

    fn open(&mut self, key: &Key, folder: &Folder, log: Log) -> Option<()> {
        let found = self.process(key.0)?.unopened.remove(&key.1).map_or(0, |(_, bytes)| bytes);
        let probed = self.probed(key).clone();
        let high_watermark = probed.high_watermark.min(log.end());
        let replica = self.replica(key);
        let (partition, is_cleaned) = (replica.partition, replica.is_cleaned);
        let loaded = LogLoaded {
            partition,
            log_start: log.start(),
            log_end: log.end(),
            high_watermark,
            truncated_bytes: if is_cleaned { 0 } else { found.saturating_sub(log.bytes()) },
            last_epoch: log.last_epoch(),
        };
        let former = std::mem::replace(
            replica,
            Replica {
                is_open: true,
                start: log.start(),
                end: log.end(),
                log,
                is_cleaned,
                high_watermark,
                ..Replica::new(partition)
            },
        );
        self.place(key, folder.directory);
        self.report(key.0, loaded);
        self.shared.derived(|derived| derived.with_stale_indexes.remove(&(key.0, partition)));
        // Its checkpoint can start the log inside a segment.
        if partition != TopicIdPartition::METADATA && probed.start > loaded.log_start && probed.start <= loaded.log_end
        {
            self.replica(key).start = probed.start;
            self.report(key.0, LogStart { partition, log_start: probed.start });
        }
        let cleaned = self.shared.judge(|judge| judge.context().cleaned_below.get(&partition).copied()).flatten();
        if self.replicas[key].log.last_hole_end() > cleaned {
            self.note_sign(super::bug_symptoms::OPENED_WITH_HOLE, key.0, partition);
            if partition == TopicIdPartition::METADATA {
                self.note_sign(super::bug_symptoms::METADATA_WITH_HOLE, key.0, partition);
            }
        }
        let end = self.replicas[key].end;
        if partition == TopicIdPartition::METADATA
            && end < former.high_watermark
            && former.log.from(end).count() == 1
            && self.shared.judge(|judge| judge.voters_of(key.0) == [(key.0, true)]) == Some(true)
        {
            self.note_sign(super::bug_symptoms::SINGLE_VOTER_LOST_BATCH, key.0, partition);
        }
        if partition == TopicIdPartition::METADATA {
            let synced = self.shared.with(|inner| inner.disks.safe_end(&self.world, key.0, self.hosts[&key.0]));
            if synced < end {
                self.note_sign(super::bug_symptoms::OPENED_WITHOUT_SYNC, key.0, partition);
            }
        }
        // Recovery completes the work of a cleaner.
        if is_cleaned {
            self.report_cleaning(key, &former.log);
        }
        if let Some(state) = std::mem::take(&mut self.probed(key).loaded).remove(&folder.directory) {
            self.state_reported(key, state);
        }
        Some(())
    }

    fn place(&mut self, key: &Key, directory: u32) {
        let replica = self.replica(key);
        let (partition, former) = (replica.partition, std::mem::replace(&mut replica.directory, directory));
        if former != directory && self.log_dirs > 1 && partition != TopicIdPartition::METADATA {
            self.shared.derived(|derived| derived.with_stale_indexes.insert((key.0, partition)));
            self.report(key.0, ReplicaPlaced { partition, directory, has_moved: former != 0 });
        }
    }

    /// Reports how an open log has changed.
    fn read(&mut self, key: &Key, folder: &Folder) -> Option<()> {
        let may_be_cleaned = self.replica(key).is_cleaned && !self.probed(key).is_truncating;
        let replica = self.replica(key);
        let from = replica.end;
        if let Some(former) = replica.log.update(&folder.disk, &folder.path).ok()? {
            let (start, end) = (replica.log.start(), replica.log.end());
            let gone = former.from(start).find(|batch| !replica.log.has(batch)).filter(|_| !may_be_cleaned);
            let to = gone.map_or(from, |batch| batch.summary().base_offset).min(end);
            // A truncation removes the later segments first, one by one.
            if gone.is_some() && end == former.end() {
                replica.log = former;
                return None;
            }
            if to < from.min(former.end()) {
                // In a compacted log, the batch before the first removed one can end much earlier.
                let first = former.from(to).next().map_or(to, |batch| batch.summary().base_offset).clamp(to, from);
                let from = std::mem::replace(&mut replica.gap_end, (to < first).then_some(first)).unwrap_or(from);
                (replica.start, replica.end) = (replica.start.min(to), to);
                self.report_truncation(key, from, first);
            }
            self.move_start(key, start, Some(&former));
            self.report_cleaning(key, &former);
        }
        self.place(key, folder.directory);
        let replica = self.replica(key);
        let new: Vec<RecordBatch> = replica.log.from(replica.end).cloned().collect();
        new.iter().for_each(|batch| self.appended(key, batch));
        self.update_stall(key);
        self.commit_alone(key)
    }

    fn report_truncation(&mut self, key: &Key, from: Offset, to: Offset) {
        let Replica { partition, role, high_watermark, .. } = self.replicas[key];
        self.shared.derived(|derived| derived.with_stale_indexes.insert((key.0, partition)));
        if to < from {
            self.report(key.0, Truncated { partition, from, to });
        }
        if partition == TopicIdPartition::METADATA
            && let Some(process) = self.process(key.0)
        {
            process.truncated_metadata = process.truncated_metadata.max(Some(from));
        }
        self.replica(key).high_watermark = high_watermark.min(to);
        if let (Role::Follower(leader_epoch), true) = (role, to < high_watermark) {
            let role = ReplicaRole::Follower;
            self.report(key.0, HighWatermark { partition, leader_epoch, high_watermark: to, log_end: to, role });
        }
    }

    /// The replica shows where its log ends. Apache Kafka's can end inside a gap.
    pub(super) fn leave_gap(&mut self, key: &Key, end: Offset) {
        let replica = self.replica(key);
        if let Some(from) = replica.gap_end.take() {
            let to = end.min(from).max(replica.end);
            replica.end = to;
            self.report_truncation(key, from, to);
        }
    }

    fn appended(&mut self, key: &Key, batch: &RecordBatch) {
        let (summary, partition) = (batch.summary(), self.replica(key).partition);
        let (base, leader_epoch) = (summary.base_offset, summary.leader_epoch.unwrap_or_default());
        self.leave_gap(key, base);
        match partition {
            TopicIdPartition::METADATA => self.lead_quorum(key, batch),
            _ => self.lead_from(key, leader_epoch, base),
        };
        let leads = self.replica(key).role == Role::Leader(leader_epoch);
        // Apache Kafka's coordinator writes 0 where a client has its sequence number.
        let has_sequence = !TopicName::from(key.1.rsplit_once('-').unwrap_or_default().0).is_internal();
        let stamped =
            |one: ProducerStamp| ProducerStamp { base_sequence: one.base_sequence.filter(|_| has_sequence), ..one };
        let appended = Appended {
            partition,
            base,
            last: summary.last_from(base),
            leader_epoch,
            size: summary.size,
            crc: summary.crc,
            producer: summary.producer.map(stamped),
            is_transactional: summary.is_transactional,
            is_control: summary.is_control,
            role: if leads { ReplicaRole::Leader } else { ReplicaRole::Follower },
        };
        if summary.is_control && partition == TopicIdPartition::METADATA {
            self.voters_appended(key.0, leads, batch);
        }
        if leads && partition == TopicIdPartition::METADATA {
            self.note_removed_leader(key.0);
        }
        if leads {
            self.coordinator_wrote(key, batch);
        }
        if leads && summary.producer.is_some() {
            let lag_ms = self.wall_ms(key.0).saturating_sub(summary.max_timestamp).try_into().unwrap_or(0);
            self.shared.judge(|judge| judge.timestamp_lagged(lag_ms));
        }
        self.replica(key).end = summary.end_offset();
        self.report(key.0, appended);
        if leads && key.1.starts_with(CoordinatorKind::Transaction.topic()) {
            self.commit_markers();
        }
        let is_follower =
            matches!(self.replica(key).role, Role::Follower(_)) || partition == TopicIdPartition::METADATA;
        // It acts on metadata from before its registration, whether or not that is committed by now.
        if !is_follower && !leads {
            self.note_sign(super::bug_symptoms::WROTE_UNREGISTERED, key.0, partition);
        }
        if let (true, Some(stamp), Some(marker)) = (leads, summary.producer, marker(batch)) {
            let (commit, coordinator_epoch) = (marker.commit, marker.coordinator_epoch);
            let (producer, producer_epoch) = (stamp.id, stamp.epoch);
            self.report(
                key.0,
                TransactionMarker { partition, offset: base, producer, producer_epoch, coordinator_epoch, commit },
            );
        }
    }

    /// Reports the segments that lack batches of the `former` log.
    fn report_cleaning(&self, key: &Key, former: &Log) {
        let Replica { partition, ref log, cleaner_wrote, .. } = self.replicas[key];
        let active = log.segments.last().map_or(Offset::ZERO, |last| last.base);
        for pair in log.segments.windows(2) {
            let (from, until) = (pair[0].base, pair[1].base);
            if former.from(from).take_while(|batch| batch.summary().base_offset < until).all(|batch| log.has(batch)) {
                continue;
            }
            let fact = Cleaned { partition, from, until, active, decided: self.decided(key.0) };
            let at = cleaner_wrote.filter(|(base, _)| *base == from).map_or(moment(self.world.now()), |(_, at)| at);
            self.shared.judge(|judge| judge.cleaned_since(at, key.0, &fact));
            self.report(key.0, fact);
            self.shared.judge(|judge| match pair[0].batches.iter().map(stored).collect::<Option<Vec<_>>>() {
                Some(kept) => judge.records_removed(at, &fact, &kept),
                None => judge.rewritten_unseen(at, &fact),
            });
        }
    }

    /// The node has served these batches for the `acquired` offsets. They can be from its cleaner's file, if that still waits for its
    /// name. Such a file explains only its own content, and nothing beyond its last batch.
    pub(super) fn served(&self, key: &Key, acquired: &[AcquiredRecords], records: &Bytes) -> Option<()> {
        let Replica { partition, ref log, cleaner_wrote, .. } = self.replicas[key];
        let (from, at) = cleaner_wrote?;
        let folder = self.folder(key)?;
        let file = folder.disk.read(&format!("{}{:020}.log.cleaned", folder.path, from.0))?;
        let cleaned = split_fetched_batches(file).ok()?;
        let cleaned_end = cleaned.last()?.summary().end_offset();

        let is_acquired = |batch: &&RecordBatch| {
            let (base, end) = (batch.summary().base_offset, batch.summary().end_offset());
            acquired.iter().any(|records| records.first < end && base <= records.last)
        };
        let returned = split_fetched_batches(records.clone()).ok()?;
        let (inside, outside): (Vec<_>, Vec<_>) = returned
            .iter()
            .filter(is_acquired)
            .partition(|batch| (from..cleaned_end).contains(&batch.summary().base_offset));
        let expected = cleaned.iter().filter(is_acquired).map(RecordBatch::bytes);
        let is_from_file = inside.into_iter().map(RecordBatch::bytes).eq(expected);
        if !is_from_file || !outside.into_iter().all(|batch| log.has(batch)) {
            return None;
        }

        let active = log.segments.last()?.base;
        let acquired_end = acquired.iter().map(|records| records.last + 1).max().filter(|end| from < *end)?;
        let until = acquired_end.min(cleaned_end).min(active);
        let fact = Cleaned { partition, from, until, active, decided: self.decided(key.0) };
        self.shared.judge(|judge| judge.cleaned_since(at, key.0, &fact))
    }

    fn wall_ms(&self, node: NodeId) -> i64 {
        self.world.env(self.hosts[&node]).map_or(0, |env| env.wall().0)
    }

    fn decided(&self, node: NodeId) -> Decided {
        Decided { wall_ms: self.wall_ms(node), metadata_end: self.shared.metadata_end(node).unwrap_or_default() }
    }

    /// The log starts at `start` or later. `former` is the log before its first segments were deleted.
    pub(super) fn move_start(&mut self, key: &Key, start: Offset, former: Option<&Log>) {
        let (node, partition) = (key.0, self.replica(key).partition);
        let is_tiered = self.shared.allow_tiered_expiry(partition, start, former.is_none());
        if start <= self.replica(key).start {
            return;
        }
        self.check_pruning(key, start, former);
        let has_expired = !is_tiered && self.is_own_expiry(key, start);
        // A replica deletes only committed records by itself.
        if has_expired || matches!(self.replica(key).role, Role::Leader(_)) {
            self.raise_high_watermark(key, start);
        }
        if has_expired {
            // Before it has a role, it has the high watermark of its checkpoint.
            if let Replica { role: Role::None, end: log_end, ref log, .. } = self.replicas[key]
                && !self.has(Probe::Watermark)
            {
                let (leader_epoch, role) =
                    (former.unwrap_or(log).last_epoch().unwrap_or_default(), ReplicaRole::Follower);
                self.report(
                    node,
                    HighWatermark { partition, leader_epoch, high_watermark: start.min(log_end), log_end, role },
                );
            }
            let fact = Expired { partition, until: start, decided: self.decided(node) };
            let segments = former.unwrap_or(&self.replicas[key].log).segments.iter().map(|segment| segment.stored());
            let (segments, topic) =
                (segments.collect::<Option<Vec<_>>>(), key.1.rsplit_once('-').unwrap_or_default().0);
            let rules = self.shared.settings(|settings| settings.removal_rules(topic, node, fact.decided.metadata_end));
            self.report(node, fact);
            self.shared.judge(|judge| match &segments {
                Some(segments) => judge.expired(moment(self.world.now()), node, &fact, rules, segments),
                None => judge.deletion_requested(partition, start),
            });
        }
        if partition == TopicIdPartition::METADATA {
            self.metadata_deleted(key, start, former);
        }
        let replica = self.replica(key);
        (replica.start, replica.end) = (start, replica.end.max(start));
        self.report(node, LogStart { partition, log_start: start });
    }

    /// The node acts as the leader of this epoch, if it was elected for it.
    pub(super) fn lead(&mut self, node: NodeId, partition: TopicIdPartition, epoch: LeaderEpoch) -> Option<()> {
        self.elected.get(&(partition, epoch)).filter(|elected| **elected == node)?;
        let key = self.used(node, partition)?;
        let start = self.replica(&key).end;
        self.lead_from(&key, epoch, start);
        self.commit_alone(&key)
    }

    fn lead_from(&mut self, key: &Key, leader_epoch: LeaderEpoch, start: Offset) -> Option<()> {
        let partition = self.replica(key).partition;
        self.elected.get(&(partition, leader_epoch)).filter(|elected| **elected == key.0)?;
        self.elected.retain(|(id, epoch), node| (*id, *node) != (partition, key.0) || *epoch > leader_epoch);
        let replica = self.replica(key);
        (replica.role, replica.epoch_start) = (Role::Leader(leader_epoch), start);
        replica.copied.clear();
        let registered = self.elections[&(partition, leader_epoch)].isr.clone();
        let isr = self.probed(key).led.clone().map_or(registered, |led| led.isr);
        self.replica(key).isr = isr.to_vec();
        self.report(key.0, BecameLeader { partition, leader_epoch, start, isr });
        self.coordinator_elected(key, leader_epoch, start)
    }

    pub(super) fn set_high_watermark(&mut self, key: &Key, fact: HighWatermark) {
        let HighWatermark { partition, leader_epoch, high_watermark, role, .. } = fact;
        self.replica(key).high_watermark = high_watermark;
        let committed = self.committed.entry(partition).or_default();
        *committed = high_watermark.max(*committed);
        self.report(key.0, fact);
        self.update_stall(key);
        match (role, partition) {
            (ReplicaRole::Follower, _) => {}
            (_, TopicIdPartition::METADATA) => self.replay_metadata(key),
            _ => self.replay_coordinator(key, leader_epoch),
        }
    }
}
