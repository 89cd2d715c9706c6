//! Tiered storage in the replicas' task: it asks [`Tiers`] what to do, and leaves all waiting to [`crate::drivers::remote`].

use super::files::Done;
use super::{Replicas, metadata};
use crate::drivers::remote::{self, rebuild::Rebuild};
use crate::mailbox::replicas::{ListedOffset, Trimmed};
use crate::remote::{Source, Span};
use crate::storage::StorageError;
use broker_core::log::remote::Tiers;
use broker_core::partition::{FetchPosition, Input, OffsetQuery};
use broker_types::lean::LeanSet;
use broker_types::observation::{Expired, Offloaded};
use broker_types::{LeaderEpoch, Offset, ReplicaRole, TopicIdPartition, Uuid, WallTime};
use tokio::sync::oneshot;

impl Replicas {
    /// The partitions that are tiered, or were and still have segments in the store; and whether this broker leads each.
    pub(super) fn tiered(&self) -> Vec<(TopicIdPartition, bool)> {
        let stored = self.node.remote.catalog.partitions();
        let all = self.partitions.ids().filter(|id| self.tiering(*id).is_some() || stored.binary_search(id).is_ok());
        all.map(|partition| (partition, self.led_in(partition).is_some())).collect()
    }

    /// Drops `reply` if there is nothing to copy.
    pub(super) fn prepare_copy(
        &mut self,
        partition: TopicIdPartition,
        reply: oneshot::Sender<Result<Source, StorageError>>,
    ) {
        if self.tiering(partition).is_some_and(|tiering| tiering.copies)
            && let Some(epoch) = self.led_in(partition)
            && let Some(segment) = self.with_tiers(partition, |tiers| tiers.next_copy().copied())
        {
            self.partitions.prepare_copy(partition, epoch, segment, reply);
        }
    }

    /// Applies both kinds of retention. No append may be in flight.
    pub(super) async fn trim(&mut self, partition: TopicIdPartition, readable: &LeanSet<Uuid>) -> Option<Trimmed> {
        self.partitions.get(partition).filter(|hosted| hosted.frozen.is_none() && self.image.cleans_up())?;
        let (tiering, decided, led_in) = (self.tiering(partition), self.decided(), self.led_in(partition));
        let mut unread = Vec::new();
        if let Some(metadata::Tiering { total, local, .. }) = tiering {
            let now = WallTime(decided.wall_ms);
            let expired =
                |tiers: Tiers<'_>| tiers.deleted_until().or_else(|| led_in.and(tiers.expired_until(total, now)));
            if let Some(until) = self.with_tiers(partition, expired) {
                self.node.observe(Expired { partition, until, decided }.into());
                self.drive(partition, Input::Expired { until });
            }
            let due = self.with_tiers(partition, |tiers| {
                let offsets = tiers.log.offsets();
                local.expired_until(tiers.local, offsets.high_watermark, now).max(Some(offsets.log_start))
            })?;
            let log = &self.partitions.get(partition)?.log;
            if due == log.log_end() && due > log.active_base() && !self.partitions.roll(partition).await {
                return None;
            }
            self.partitions.remove_old_segments(partition);

            unread = self.with_tiers(partition, |tiers| Some(tiers.copies_below(due)))?;
            unread.retain(|piece| !readable.contains(&piece.segment.id.id));
            let due = unread.first().map_or(due, |piece| piece.offsets.start);
            if let Some(until) = self.with_tiers(partition, |tiers| tiers.offload_until(due)) {
                self.node.observe(Offloaded { partition, until, decided }.into());
                self.drive(partition, Input::Offloaded { until });
                self.partitions.offload(partition, until);
            }
        }

        let obsolete = self.with_tiers(partition, |tiers| tiers.next_deletion(led_in?, tiering.is_some()).cloned());
        Some(Trimmed { unread: unread.into_iter().map(|piece| piece.segment).collect(), obsolete })
    }

    /// Once a topic is no longer tiered, its logs start with what is on their disks (KIP-950).
    pub(super) fn drop_prefix_unless_tiered(&mut self, partition: TopicIdPartition) {
        let Some(log) = self.partitions.get(partition).map(|hosted| hosted.replica.log()) else { return };
        let until = log.local_start();
        if until > log.offsets().log_start && self.tiering(partition).is_none() {
            self.node.observe(Expired { partition, until, decided: self.decided() }.into());
            self.drive(partition, Input::Expired { until });
        }
    }

    pub(super) fn load_prefix(&mut self, partition: TopicIdPartition, position: FetchPosition) {
        self.leaders.stop(partition);
        let Some(topic) = self.partitions.topic(partition).cloned() else { return };
        let (node, done) = (self.node.clone(), self.partitions.done());
        remote::spawn(&self.node, "rebuild", async move {
            let prefix = Rebuild { partition, topic, position }.run(&node).await;
            let _ = done.send(Done::Prefix(partition, position, prefix.map(Box::new))).await;
        });
    }

    /// Answers [`OffsetQuery::Tiered`] and [`OffsetQuery::PendingUpload`].
    pub(super) fn tiered_offset(&self, partition: TopicIdPartition, query: OffsetQuery) -> Option<ListedOffset> {
        self.tiering(partition)?;
        self.with_tiers(partition, |tiers| {
            let (offsets, offset) =
                (tiers.log.offsets(), tiers.copied_end() + -i64::from(query == OffsetQuery::Tiered));
            let listed = ListedOffset { timestamp: None, offset, leader_epoch: tiers.log.epochs().epoch_at(offset) };
            (offsets.log_start..offsets.log_end).contains(&offset).then_some(listed)
        })
    }

    /// What a log has from this offset on only in the store, if anything.
    pub(super) fn span(&self, partition: TopicIdPartition, from: Offset) -> Option<Span> {
        let log = self.partitions.get(partition)?.replica.log();
        let offsets =
            Some(from.max(log.offsets().log_start)..log.local_start()).filter(|offsets| !offsets.is_empty())?;
        Some(Span { log: self.node.remote.catalog.log(partition), lineage: log.epochs().clone(), offsets })
    }

    fn tiering(&self, partition: TopicIdPartition) -> Option<metadata::Tiering> {
        metadata::tiering(&self.image, &self.node.config, self.partitions.topic(partition)?)
    }

    fn led_in(&self, partition: TopicIdPartition) -> Option<LeaderEpoch> {
        let replica = &self.partitions.get(partition)?.replica;
        replica.leader_epoch().filter(|_| replica.role() == Some(ReplicaRole::Leader))
    }

    fn with_tiers<T>(&self, partition: TopicIdPartition, decide: impl FnOnce(Tiers<'_>) -> Option<T>) -> Option<T> {
        let hosted = self.partitions.get(partition)?;
        decide(Tiers {
            log: hosted.replica.log(),
            local: &hosted.log.facts(),
            remote: &self.node.remote.catalog.log(partition),
        })
    }
}
