//! What stands in for a missing probe, as with `--no-agent` and `--derive-facts`. These facts can be earlier or later than a node's own.

use super::Deriver;
use super::coordinators::commits::stores;
use super::coordinators::kind_of;
use super::replicas::{Key, Replica, Role, is_pruned};
use crate::node_names::log_dir;
use crate::observers::files::metadata_disks;
use crate::observers::frames::Message;
use crate::observers::probes::Probe;
use broker_core::metadata::LOST_DIRECTORY;
use broker_types::observation::{DirectoryOffline, HighWatermark, IsrCommitted, IsrProposed, PartitionChanged};
use broker_types::{CoordinatorKind, DirectoryId, LeaderEpoch, NodeId, Offset, ReplicaRole, TopicIdPartition};
use broker_wire::record_batch::RecordBatch;
use broker_wire::records::metadata::PartitionChangeRecord;
use broker_wire::{Request, Response};
use checker::Rule;

impl Deriver {
    /// The high watermark of a replica is at least `to`.
    pub(super) fn raise_high_watermark(&mut self, key: &Key, to: Offset) {
        if self.has(Probe::Watermark) {
            return;
        }
        self.lead_epoch_that_commits(key, to);

        let replica = self.replica(key);
        let (partition, log_end) = (replica.partition, replica.end);
        let (leader_epoch, role, high_watermark) = match replica.role {
            // Until it has committed a record of its own, it can only repeat what it knew as a follower.
            Role::Leader(_) if partition == TopicIdPartition::METADATA && to <= replica.epoch_start => return,
            Role::Leader(epoch) => (epoch, ReplicaRole::Leader, to),
            Role::Follower(epoch) => (epoch, ReplicaRole::Follower, to.min(log_end)),
            Role::None => return,
        };
        if high_watermark > replica.high_watermark {
            self.set_high_watermark(key, HighWatermark { partition, leader_epoch, high_watermark, log_end, role });
        }
    }

    /// A leader that was elected again can commit up to `end` with its new ISR before its files show that epoch. It cannot act on an
    /// election that it has not fetched, so such a commit is judged by the ISR of the epoch that it knows.
    fn lead_epoch_that_commits(&mut self, key: &Key, end: Offset) {
        let Replica { partition, role: Role::Leader(known), .. } = self.replicas[key] else { return };
        if self.has(Probe::Isr) || !self.waits_for_isr(key, end) {
            return;
        }

        let fetched = self.fetched_metadata_end(key.0);
        for epoch in self.elections_after(key, known).collect::<Vec<_>>() {
            if self.elections[&(partition, epoch)].metadata_offset < fetched && self.waits_for_isr(key, end) {
                self.lead(key.0, partition, epoch);
            }
        }
    }

    /// Where the metadata in the log and the snapshots of a node ends.
    fn fetched_metadata_end(&self, node: NodeId) -> Offset {
        let log = self.replicas.get(&self.key(node, TopicIdPartition::METADATA)).map(|replica| replica.log.end());
        let snapshot = metadata_disks::newest(&self.world, self.hosts[&node], ".checkpoint", i64::MAX).map(Offset);
        log.max(snapshot).unwrap_or_default()
    }

    /// The epochs after `known` for which this replica was elected, in ascending order.
    fn elections_after(&self, key: &Key, known: LeaderEpoch) -> impl Iterator<Item = LeaderEpoch> {
        let (node, partition) = (key.0, self.replicas[key].partition);
        let later = self.elected.range((partition, known.next())..).take_while(move |((id, _), _)| *id == partition);
        later.filter(move |(_, elected)| **elected == node).map(|((_, epoch), _)| *epoch)
    }

    /// Whether this replica leads, and a follower in its ISR has never had the records below `end`.
    fn waits_for_isr(&self, key: &Key, end: Offset) -> bool {
        let leader = &self.replicas[key];
        let lacks_records = |member: &NodeId| {
            let own_end = self.replicas.get(&(*member, key.1.clone())).map(|own| own.end);
            own_end.max(leader.copied.get(member).copied()) < Some(end)
        };
        let mut followers = leader.isr.iter().filter(|member| **member != key.0);
        matches!(leader.role, Role::Leader(_)) && leader.high_watermark < end && followers.any(lacks_records)
    }

    /// A leader without followers sends no message with its high watermark.
    pub(super) fn commit_alone(&mut self, key: &Key) -> Option<()> {
        if self.has(Probe::Watermark) {
            return None;
        }
        let Replica { partition, role, end: log_end, high_watermark, .. } = self.replicas[key];
        let known = self.image.partition(partition)?;
        if role != Role::Leader(known.leader_epoch) || known.isr != [key.0] || high_watermark >= log_end {
            return None;
        }
        let rules = self.shared.judge(|judge| judge.context().rules(partition))?;
        if known.replicas == [key.0] {
            self.is_flushed(key).then(|| self.raise_high_watermark(key, log_end));
        } else if rules.min_isr <= 1 {
            // A replica that is about to join may hold it back, so the judge does not get it.
            let (leader_epoch, role) = (known.leader_epoch, ReplicaRole::Leader);
            let fact = HighWatermark { partition, leader_epoch, high_watermark: log_end, log_end, role };
            self.shared.with(|inner| inner.view.observe(self.world.now(), key.0, &fact.into()));
        }
        Some(())
    }

    /// False while the last batch waits for the sync that its topic asks for.
    pub(super) fn is_flushed(&self, key: &Key) -> bool {
        let Replica { partition, directory, ref log, .. } = self.replicas[key];
        let needs_sync = self.shared.judge(|judge| judge.context().rules(partition).flush_before_ack) == Some(true);
        log.segments.last().filter(|last| needs_sync && last.bytes > 0).is_none_or(|last| {
            let path = format!("{}/{}/{:020}.log", log_dir(directory), key.1, last.base.0);
            !self.world.synced_from(self.hosts[&key.0], path, last.bytes - 1).is_empty()
        })
    }

    /// Up to where the whole ISR has this log, if this replica leads and may commit.
    fn isr_end(&self, key: &Key) -> Option<Offset> {
        if self.has(Probe::Watermark) {
            return None;
        }
        let replica = &self.replicas[key];
        let known =
            self.image.partition(replica.partition).filter(|one| replica.role == Role::Leader(one.leader_epoch))?;
        let min_isr = self.shared.judge(|judge| judge.context().rules(replica.partition).min_isr)?;
        let end_of = |member: &NodeId| match *member == key.0 {
            true => (known.isr.len() > 1 || self.is_flushed(key)).then(|| replica.log.end()),
            false => replica.copied.get(member).copied(),
        };
        let commits = known.isr.len() >= min_isr as usize && self.world.is_up(self.hosts[&key.0]);
        if commits { known.isr.iter().map(end_of).min()? } else { None }
    }

    /// The high watermark that follows from the fetches of the followers, if this replica leads.
    pub(super) fn replicated_end(&self, key: &Key) -> Option<Offset> {
        let end = self.isr_end(key)?;
        let replica = &self.replicas[key];
        let Role::Leader(epoch) = replica.role else { return None };
        // The leader also waits for a follower that has caught up and is about to join. Its files show that before its next fetch.
        let reached = |node: NodeId| {
            let own = self.replicas.get(&(node, key.1.clone())).filter(|own| own.role == Role::Follower(epoch));
            replica.copied.get(&node).copied().max(own.map(|own| own.end))
        };
        let mut caught_up = replica.fetching.iter().filter(|node| reached(**node) >= Some(replica.high_watermark));
        caught_up.try_fold(end, |end, node| Some(end.min(*replica.copied.get(node)?)))
    }

    /// No message has shown the high watermark that this answer needs.
    pub(super) fn coordinator_answered(&mut self, node: NodeId) {
        let own = self.replicas.keys().filter(|key| key.0 == node && kind_of(key).is_some());
        for (key, end) in own.filter_map(|key| Some((key.clone(), self.replicated_end(key)?))).collect::<Vec<_>>() {
            self.raise_high_watermark(&key, end);
        }
    }

    /// A leader does not wait for a follower whose fetch has not reached it. So an accepted commit that the whole
    /// ISR has is committed, even if such a follower seems about to join.
    pub(super) fn offsets_accepted(&mut self, node: NodeId, message: &Message) -> Option<()> {
        let Request::OffsetCommit(request) = message.call.request.as_deref()? else { return None };
        let own = self.replicas.keys().filter(|key| key.0 == node && kind_of(key) == Some(CoordinatorKind::Group));
        let ends = own.filter_map(|key| {
            let replica = &self.replicas[key];
            let end = self.isr_end(key).filter(|end| replica.high_watermark < *end)?;
            let Response::OffsetCommit(response) = message.decode_response()? else { return None };
            // A later batch with the same offsets may belong to a request that still waits.
            let first = replica.log.from(replica.epoch_start).find(|batch| stores(batch, request, &response))?;
            Some((key.clone(), first.summary().end_offset())).filter(|(_, first_end)| *first_end <= end)
        });
        for (key, end) in ends.collect::<Vec<_>>() {
            self.raise_high_watermark(&key, end);
        }
        Some(())
    }

    /// Like [`Self::coordinator_answered`], for the markers of transactions, when a leader confirms some or a coordinator goes on.
    pub(super) fn commit_markers(&mut self) {
        let waiting = self.replicas.iter().filter(|(_, replica)| replica.high_watermark < replica.end);
        let ends = waiting.filter_map(|(key, replica)| {
            let end = self.replicated_end(key)?;
            let batches = replica.log.from(replica.high_watermark).map(RecordBatch::summary);
            let last = batches.filter(|batch| batch.is_control && batch.end_offset() <= end).last()?;
            (last.end_offset() <= replica.end).then(|| (key.clone(), last.end_offset()))
        });
        for (key, end) in ends.collect::<Vec<_>>() {
            self.raise_high_watermark(&key, end);
        }
    }

    /// An unfenced broker may join wherever the high watermark has stood still. Its fetch session need not name those partitions again.
    pub(super) fn may_join(&mut self, broker: NodeId) {
        for replica in self.replicas.values_mut().filter(|replica| replica.high_watermark < replica.end) {
            let known = self.image.partition(replica.partition);
            if known.is_some_and(|known| known.replicas.contains(&broker) && !known.isr.contains(&broker)) {
                replica.copied.entry(broker).or_default();
                replica.fetching.insert(broker);
            }
        }
    }

    /// A single voter that commits before it syncs may have used all its records for this answer.
    pub(super) fn single_voter_answered(&mut self, node: NodeId) -> Option<()> {
        if self.has(Probe::Watermark) {
            return None;
        }
        let (key, _) = self.leading(node, TopicIdPartition::METADATA)?;
        let has_committed = self.shared.judge(|judge| {
            !judge.context().requires(Rule::SingleVoterSyncsFirst) && judge.voters_of(node) == [(node, true)]
        })?;
        has_committed.then(|| self.raise_high_watermark(&key, self.replicas[&key].end))
    }

    /// Applies Raft's rule to the leader's disk and to the fetches of its followers. So the judge knows each record before any node
    /// can act on it.
    pub(super) fn advance_quorum(&mut self, node: NodeId) -> Option<()> {
        if self.has(Probe::Watermark) {
            return None;
        }
        let (key, _) = self.leading(node, TopicIdPartition::METADATA)?;
        let synced = self.shared.with(|inner| inner.disks.safe_end(&self.world, node, self.hosts[&node]));
        let leader = &self.replicas[&key];
        let end_of =
            |voter| if voter == node { synced } else { leader.copied.get(&voter).copied().unwrap_or_default() };
        let voters = self.shared.judge(|judge| judge.voters_of(node))?.into_iter();
        let mut ends: Vec<Offset> =
            voters.map(|(voter, has_disk)| if has_disk { end_of(voter) } else { Offset::ZERO }).collect();
        ends.sort();
        self.raise_high_watermark(&key, ends[ends.len().checked_sub(1)? / 2]);
        Some(())
    }

    /// A follower has begun to lead in the next epoch for which it was elected.
    pub(super) fn lead_next_epoch(&mut self, key: &Key) -> Option<()> {
        if self.has(Probe::Isr) {
            return None;
        }
        let Replica { partition, role: Role::Follower(followed), .. } = self.replicas[key] else { return None };
        let epoch = self.elections_after(key, followed).next()?;
        self.lead(key.0, partition, epoch)
    }

    /// The leader may know the committed ISR from now on.
    pub(super) fn report_isr(&mut self, partition: TopicIdPartition) -> Option<()> {
        if self.has(Probe::Isr) {
            return None;
        }
        let known = self.image.partition(partition)?;
        let (leader, leader_epoch, partition_epoch) = (known.leader?, known.leader_epoch, known.partition_epoch);
        let fact = IsrCommitted { partition, leader_epoch, partition_epoch, isr: known.isr.clone().into() };
        // A leader that stays in the next epoch can use the new ISR before its files show that epoch.
        let (key, _) =
            self.leading(leader, partition).filter(|(_, epoch)| [*epoch, epoch.next()].contains(&leader_epoch))?;
        self.replica(&key).isr = fact.isr.to_vec();
        self.report(leader, fact);
        self.commit_alone(&key)
    }

    /// No message shows the proposal of a leader that is also the active controller. If a change ends a reassignment with new
    /// members, they are judged as if that leader had proposed them: each must have all committed records.
    pub(super) fn infer_own_proposal(&mut self, quorum_epoch: LeaderEpoch, new: &PartitionChanged) -> Option<()> {
        if self.has(Probe::Isr) {
            return None;
        }
        let old = self.shared.view(|view| view.partitions.get(&new.partition).cloned())?;
        let leader = old.leader.filter(|leader| self.quorum_leaders.contains(&(quorum_epoch, *leader)))?;
        let has_grown = new.isr.iter().any(|member| !old.isr.contains(member));
        if has_grown && new.replicas.len() < old.replicas.len() && !new.unclean {
            let removed = old.isr.iter().filter(|member| !new.replicas.contains(member));
            let isr = removed.chain(&new.isr).copied().collect();
            let (partition, leader_epoch, partition_epoch) = (new.partition, old.leader_epoch, old.partition_epoch);
            self.report(leader, IsrProposed { partition, leader_epoch, partition_epoch, isr });
        }
        Some(())
    }

    /// Whether only the retention of this replica explains that its log now begins at `start`.
    pub(super) fn is_own_expiry(&self, key: &Key, start: Offset) -> bool {
        // The metadata log is shortened by its snapshots, in the same code as retention.
        if self.has(Probe::LogStart) && self.replicas[key].partition != TopicIdPartition::METADATA {
            return self.processes[&key.0].probed.get(&key.1).is_some_and(|log| log.is_expiring);
        }

        let Replica { partition, role, .. } = self.replicas[key];
        let is_requested =
            |judge: &mut checker::WhiteBox| judge.context().deleted_below.get(&partition) >= Some(&start);
        let has_led_there =
            |one: &Replica| one.partition == partition && matches!(one.role, Role::Leader(_)) && one.start >= start;
        // A follower that must truncate below its start deletes all segments, the oldest first.
        let is_on_other_branch = |leader: &Replica| match (role, leader.role) {
            (Role::Follower(epoch), Role::Leader(led)) if leader.partition == partition && led == epoch => {
                let is_older = self.replicas[key].log.last_epoch().is_some_and(|last| last < epoch);
                leader.end < start || is_older && leader.epoch_start < start
            }
            _ => false,
        };
        // Above that, a follower is truncating, or has a high watermark that no message has shown. Neither excuses a missing record.
        let is_committed = matches!(role, Role::Leader(_)) || self.committed.get(&partition) >= Some(&start);
        partition != TopicIdPartition::METADATA
            && is_committed
            && !self.replicas.values().any(is_on_other_branch)
            && !is_pruned(key)
            && self.shared.judge(is_requested) == Some(false)
            && !(matches!(role, Role::Follower(_)) && self.replicas.values().any(has_led_there))
    }

    pub(super) fn directories_left(&mut self, node: NodeId, ids: &[DirectoryId]) -> Option<()> {
        if self.has(Probe::Directory) {
            return None;
        }
        self.process(node)?;
        let disk = self.world.disk_snapshot(self.hosts[&node]);
        for directory in 1..=self.log_dirs {
            let meta = disk.read(&format!("{}/meta.properties", log_dir(directory))).unwrap_or_default();
            if !ids.iter().any(|id| String::from_utf8_lossy(&meta).contains(&id.to_string())) {
                self.report(node, DirectoryOffline { directory });
            }
        }
        Some(())
    }

    /// The controller can mark the replicas of a failed directory before it changes the registration.
    pub(super) fn directories_lost(&mut self, change: &PartitionChangeRecord) -> Option<()> {
        if self.has(Probe::Directory) {
            return None;
        }
        let partition = TopicIdPartition { topic: change.topic, partition: change.partition };
        let old = self.image.partition(partition)?.clone();
        for (node, directory) in
            change.replicas.as_ref().unwrap_or(&old.replicas).iter().zip(change.directories.as_ref()?)
        {
            let is_new = *directory == LOST_DIRECTORY && old.directory(*node) != Some(LOST_DIRECTORY);
            if is_new && self.process(*node).is_some() && !self.shared.view(|view| view.degraded.contains(node)) {
                let has_failed = |number: &u32| self.world.last_disk_error(self.hosts[node], &log_dir(*number));
                let directory =
                    (1..=self.log_dirs).filter(|number| has_failed(number).is_some()).max_by_key(has_failed);
                directory.into_iter().for_each(|directory| self.report(*node, DirectoryOffline { directory }));
            }
        }
        Some(())
    }
}
