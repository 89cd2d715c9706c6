//! Passes what a node reports on to the trace, the judge and the view, and shows the judge the files behind it.

use super::{Inner, Shared};
use crate::history::{START, moment};
use crate::node_names::METADATA_FOLDER;
use crate::observers::files::{metadata_disks, removals, replica_files, restarts, tiered_objects};
use crate::observers::trace_encoding::{OBSERVATION, encode};
use broker_types::observation::{Decided, HighWatermark, ReplicaState, SnapshotLoaded, SnapshotWritten};
use broker_types::{NodeId, Observation, Observer, Offset, ReplicaRole, TopicIdPartition};
use sim::{HostId, Incarnation, World};
use std::sync::Arc;

/// The observer of one process.
pub(super) struct WorldObserver {
    pub(super) world: World,
    pub(super) shared: Arc<Shared>,
    pub(super) node: NodeId,
    pub(super) host: HostId,
    pub(super) incarnation: Incarnation,
    pub(super) voters: Arc<[(NodeId, HostId)]>,
    /// Derived facts come after their files have changed.
    pub(super) is_derived: bool,
}

impl WorldObserver {
    /// Shows the judge the files that a fact is about, while they are still there.
    fn check_files(&self, inner: &mut Inner, fact: &Observation) -> Option<()> {
        let judge = inner.judge.as_mut()?;
        let node = self.node;
        let at = moment(self.world.now());
        let rules = |id: TopicIdPartition, decided: Decided| {
            Some(inner.settings.removal_rules(inner.view.names.get(&id.topic)?, node, decided.metadata_end))
        };
        match *fact {
            Observation::Expired(_) | Observation::Cleaned(_) if self.is_derived => {}
            Observation::QuorumVote(ref vote) if !self.is_derived => {
                judge.vote_stored(at, node, vote, restarts::vote(&self.world, self.host));
            }
            Observation::Expired(ref fact) => {
                let folder = inner.view.folder(node, fact.partition);
                match inner.stored.read(&self.world, self.host, &folder) {
                    Some(segments) => judge.expired(at, node, fact, rules(fact.partition, fact.decided)?, segments),
                    // Bit rot has hit a record, and retention does not read it.
                    None => judge.deletion_requested(fact.partition, fact.until),
                }
            }
            Observation::Offloaded(ref fact) if !self.is_derived => {
                let folder = inner.view.folder(node, fact.partition);
                let segments = inner.stored.read(&self.world, self.host, &folder).unwrap_or_default();
                judge.offloaded(at, node, fact, rules(fact.partition, fact.decided)?, segments);
            }
            Observation::RemoteSegmentChanged(ref fact) => {
                let name = inner.view.names.get(&fact.partition.topic)?;
                let is_wanted =
                    inner.view.topic_id(name) == Some(fact.partition.topic) && !inner.settings.was_untiered(name);
                judge.segment_changed(at, fact, tiered_objects::read(&self.world, fact), is_wanted);
            }
            Observation::Cleaned(ref fact) => {
                let name = inner.view.folder(node, fact.partition);
                let new =
                    removals::batches(&self.world, self.host, &removals::file_of(&name, fact.from, "log.cleaned"));
                match (inner.stored.read(&self.world, self.host, &name), new, rules(fact.partition, fact.decided)) {
                    (Some(old), Some(new), Some(rules)) => judge.rewritten(at, node, fact, rules, (old, &new)),
                    _ => judge.rewritten_unseen(at, fact),
                }
            }
            Observation::LogLoaded(ref log) if judge.has_unknown_batches(node, log.partition) => {
                inner.view.names.get(&log.partition.topic)?;
                let folder = inner.view.folder(node, log.partition);
                let disk = self.world.folder_snapshot(self.host, &folder).unwrap_or_default();
                let batches = replica_files::read_replica(&disk, &folder, node, log.high_watermark).batches;
                // The folder may be that of an earlier copy in another directory.
                if batches.last().map(|last| last.leader_epoch) == log.last_epoch {
                    judge.log_read(node, log.partition, &batches);
                }
            }
            Observation::SnapshotWritten(SnapshotWritten { end, epoch, .. })
            | Observation::SnapshotLoaded(SnapshotLoaded { end, epoch, .. }) => {
                let first =
                    metadata_disks::newest(&self.world, self.host, ".log", inner.replays.start(end).0).unwrap_or(0);
                let first = format!("{first:020}");
                let snapshot = removals::snapshot_name(end, epoch);
                let disk = self.world.files_snapshot(self.host, METADATA_FOLDER, &|name| {
                    name == snapshot || name.ends_with(".log") && *name >= *first
                });
                judge.snapshot_compared(at, node, end, inner.replays.compare(&disk, end, epoch)?);
            }
            _ => {}
        }
        Some(())
    }
}

impl Observer for WorldObserver {
    fn observe(&self, fact: Observation) {
        let at = self.world.now();
        if let Some(on_fact) = self.shared.on_fact.get() {
            on_fact(at);
        }

        // Only the judge needs the places of these facts. The events of the trace and the reports get them when they are committed.
        if matches!(fact, Observation::CoordinatorWrote(_) | Observation::CoordinatorRestored(_)) {
            encode(&fact, |payload| self.world.trace().absorb(at, payload));
            let at = moment(at);
            let incarnation = u32::try_from(self.incarnation.0).unwrap_or(u32::MAX);
            return self.shared.with(|inner| {
                if let Some(judge) = &mut inner.judge {
                    self.world.metered("judge", || judge.observe(at, self.node, incarnation, &fact));
                }
            });
        }
        // Every broker reads these, and again after each start.
        if let Observation::RemoteSegmentChanged(new) = &fact {
            if self.shared.with(|inner| inner.segments.get(&new.id).is_some_and(|known| known.state >= new.state)) {
                return;
            }
            self.shared.with(|inner| inner.segments.insert(new.id, new.clone()));
        }
        self.world.metered("trace", || encode(&fact, |payload| self.world.record(self.host, OBSERVATION, payload)));
        self.shared.with(|inner| {
            inner.view.observe(at, self.node, &fact);
            inner.view.check_predicates();
            let events = &mut inner.view.awaited;
            if events.happened.last().is_some_and(|event| event.node == Some(self.node)) && self.world.pause(self.host)
            {
                events.held.push(self.host);
            }
            inner.disks.observe(self.node, &fact);
            inner.follow_edit(self.node, &fact);
            if matches!(fact, Observation::LogDirFailed(_) | Observation::DirectoryOffline(_))
                && self.world.disk_has_filled_up(self.host)
            {
                inner.view.facts.full_disks.push((at.since(START), self.node));
                inner.judge.iter_mut().for_each(|judge| judge.disk_disturbed(self.node));
            }
            if let Observation::LogLoaded(log) = &fact {
                inner.opened.insert((self.node, log.partition));
            }
            if let Observation::ReplicaDamaged(replica) = &fact {
                inner.opened.remove(&(self.node, replica.partition));
            }
            if matches!(fact, Observation::LogLoaded(_) | Observation::Truncated(_)) {
                let is_recovered = matches!(fact, Observation::LogLoaded(_));
                inner.rewritten.extend(fact.partition().map(|partition| ((self.node, partition), is_recovered)));
            }
            if let Some(judge) = &mut inner.judge {
                if let Observation::HighWatermark(HighWatermark { partition, role: ReplicaRole::Leader, .. }) = fact
                    && partition == TopicIdPartition::METADATA
                {
                    for (voter, host) in self.voters.iter() {
                        judge.metadata_is_safe(*voter, inner.disks.safe_end(&self.world, *voter, *host));
                    }
                }
                let incarnation = u32::try_from(self.incarnation.0).unwrap_or(u32::MAX);
                let at = moment(at);
                inner.settings.observe(at, &fact, &inner.view, judge);
                if let Observation::LogStart(start) = &fact
                    && inner.view.topic_id(broker_types::CoordinatorKind::Share.topic()) == Some(start.partition.topic)
                {
                    let folder = inner.view.folder(self.node, start.partition);
                    let stored = std::cell::RefCell::new(&mut inner.stored);
                    let segments = || Some(stored.borrow_mut().read(&self.world, self.host, &folder)?.to_vec());
                    let own = inner.view.partitions.get(&start.partition).and_then(|state| state.logs.get(&self.node));
                    let committed = own.map_or(Offset::ZERO, |log| log.high_watermark);
                    judge.pruned(at, self.node, start, committed, &segments);
                }
                if let Observation::LogLoaded(log) = &fact
                    && inner.damaged.take(self.node, log)
                {
                    judge.damaged_batch_removed(self.node, log.partition, log.log_end);
                }
                self.world.metered("judge", || judge.observe(at, self.node, incarnation, &fact));
                inner.view.follow_offsets(judge);
            }
            self.check_files(inner, &fact);
        });
    }

    fn replica_state(&self, state: &ReplicaState) {
        let folder = self.shared.view(|view| view.folder(self.node, state.partition));
        let at = moment(self.world.now());
        let has_synced = state.recovery_point > Offset::ZERO;
        let unsynced = has_synced.then(|| replica_files::first_unsynced(&self.world, self.host, &folder)).flatten();
        self.shared.judge(|judge| judge.replica_state(at, self.node, state, unsynced));

        let rewritten = self.shared.with(|inner| inner.rewritten.remove(&(self.node, state.partition)));
        if self.shared.with(|inner| inner.edited.nodes.contains(&self.node)) {
            return;
        }
        if rewritten.is_some() {
            let lines = self.shared.with(|inner| {
                let checkpoints = inner.checkpoints.entry(self.node).or_default();
                restarts::committed_offsets(&self.world, self.host, &folder, checkpoints)
            });
            for (file, offset) in lines {
                self.shared.judge(|judge| judge.committed_offset_stored(at, self.node, state.partition, file, offset));
            }
        }
        if state.log_ends[0] > Offset::ZERO {
            let mut stored = self.shared.with(|inner| {
                let checkpoints = inner.checkpoints.entry(self.node).or_default();
                restarts::replica(&self.world, (self.node, self.host), &folder, rewritten.is_some(), checkpoints)
            });
            (stored.unsynced, stored.is_recovered) = (unsynced, rewritten == Some(true));
            self.shared.judge(|judge| judge.replica_stored(at, self.node, state, &stored));
        }
    }

    /// Every node replays the metadata log, and restarted ones replay all of it. Only the first report of each batch is passed on,
    /// and any that contradicts it. The first one is not always from the leader, whose process may end right after the commit.
    fn replayed(&self, base: Offset, changes: Vec<Observation>) {
        let known = self.shared.with(|inner| inner.replayed.insert(base, changes.clone()));
        if known.as_ref() != Some(&changes) {
            self.shared.settings(|settings| settings.replayed(base, &changes));
            changes.into_iter().for_each(|fact| self.observe(fact));
        }
    }
}
