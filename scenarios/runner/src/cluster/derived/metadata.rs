//! What the committed records of the metadata log change.

use super::Deriver;
use super::replicas::Key;
use crate::cluster::log_dir;
use broker_core::coordinator::Batch;
use broker_core::metadata::LOST_DIRECTORY;
use broker_types::observation::{BrokerRegistered, DirectoryOffline, IsrCommitted, IsrProposed, PartitionChanged};
use broker_types::{DirectoryId, LeaderEpoch, NodeId, Observation, Observer, TopicIdPartition};
use broker_wire::record_batch::RecordBatch;
use broker_wire::records::RecordError;
use broker_wire::records::metadata::{MetadataRecord, PartitionChangeRecord};
use bytes::Bytes;
use std::error::Error;

/// The most that the records of one batch may take.
pub(super) const BATCH_BYTES: usize = 1 << 30;
/// Kafka 3 writes this type of record into each new cluster.
const ZK_MIGRATION_STATE: i64 = 21;
/// Kafka 4 empties the eligible leaders with it when `min.insync.replicas` changes.
const CLEAR_ELR: i64 = 28;

/// The topic in version 0 of a ClearElrRecord; empty for all topics. Its length plus one is a varint of one or two bytes.
fn cleared_topic(value: &[u8]) -> Option<&str> {
    let (length, rest) = match value {
        [_, _, 0, low @ ..0x80, rest @ ..] => (usize::from(*low), rest),
        [_, _, 0, low, high, rest @ ..] => (usize::from(low & 0x7f) | usize::from(*high) << 7, rest),
        _ => return None,
    };
    str::from_utf8(rest.get(..length.checked_sub(1)?)?).ok()
}

impl Deriver {
    pub(super) fn replay_metadata(&mut self, key: &Key) {
        let leader = &self.replicas[key];
        let committed = leader.log.from(self.replayed);
        let committed = committed.take_while(|batch| batch.summary().end_offset() <= leader.high_watermark);
        for batch in committed.cloned().collect::<Vec<_>>() {
            if let Err(error) = self.replay_batch(key.0, &batch) {
                let base = batch.summary().base_offset;
                return self
                    .shared
                    .give_up(format!("the judge cannot replay the metadata log at offset {base}: {error}"));
            }
        }
    }

    /// An unfenced broker may join wherever the high watermark has stood still. Its fetch session need not name those partitions again.
    fn may_join(&mut self, broker: NodeId) {
        for replica in self.replicas.values_mut().filter(|replica| replica.high_watermark < replica.end) {
            let known = self.image.partition(replica.partition);
            if known.is_some_and(|known| known.replicas.contains(&broker) && !known.isr.contains(&broker)) {
                replica.copied.entry(broker).or_default();
                replica.fetching.insert(broker);
            }
        }
    }

    fn directories_left(&mut self, node: NodeId, ids: &[DirectoryId]) -> Option<()> {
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
    fn directories_lost(&mut self, change: &PartitionChangeRecord) -> Option<()> {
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

    /// No message shows the proposal of a leader that is also the active controller. If a change ends a reassignment with new
    /// members, they are judged as if that leader had proposed them: each must have all committed records.
    fn infer_own_proposal(&mut self, quorum_epoch: LeaderEpoch, new: &PartitionChanged) -> Option<()> {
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

    /// The records of our broker that have the effect of this one.
    fn translate(&self, node: NodeId, value: &Bytes) -> Result<Vec<MetadataRecord>, RecordError> {
        match MetadataRecord::decode(value) {
            Err(RecordError::UnknownType(ZK_MIGRATION_STATE)) => Ok(Vec::new()),
            Err(RecordError::UnknownType(CLEAR_ELR)) => {
                let name = cleared_topic(value).ok_or(RecordError::UnknownType(CLEAR_ELR))?;
                let topic = self.image.topic_ids().get(&broker_types::TopicName::from(name)).copied();
                let hit = self.image.partitions().filter(|(id, known)| {
                    (name.is_empty() || Some(id.topic) == topic) && known.elr.len() + known.last_known_elr.len() > 0
                });
                let cleared = |id: TopicIdPartition| PartitionChangeRecord {
                    elr: Some(Vec::new()),
                    last_known_elr: Some(Vec::new()),
                    ..PartitionChangeRecord::new(id.topic, id.partition)
                };
                let hit = hit.inspect(|(id, known)| {
                    self.shared.judge(|judge| judge.eligible_leaders_cleared(*id));
                    if known.leader.is_none() {
                        self.note_sign(super::signs::CLEARED_WHILE_OFFLINE, node, *id);
                    }
                });
                Ok(hit.map(|(id, _)| MetadataRecord::PartitionChange(cleared(id))).collect())
            }
            record => Ok(vec![record?]),
        }
    }

    fn replay_batch(&mut self, node: NodeId, batch: &RecordBatch) -> Result<(), Box<dyn Error>> {
        let (summary, mut changes) = (batch.summary(), Vec::new());
        let (base, epoch) = (summary.base_offset, summary.leader_epoch.unwrap_or_default());
        if base != self.replayed {
            return Err(format!("the next batch should begin at offset {}", self.replayed).into());
        }
        for record in batch.records(BATCH_BYTES)?.filter(|_| !summary.is_control) {
            for record in self.translate(node, &record?.value.unwrap_or_default())? {
                match &record {
                    MetadataRecord::FeatureLevel(feature) => {
                        self.shared.with(|inner| inner.features.insert((*feature.name).to_owned(), feature.level));
                    }
                    // A broker names its remaining directories when one has failed.
                    MetadataRecord::BrokerRegistrationChange(change) if !change.log_dirs.is_empty() => {
                        self.directories_left(change.broker, &change.log_dirs);
                    }
                    MetadataRecord::PartitionChange(change) => {
                        self.directories_lost(change);
                        let is_placed =
                            change.directories.is_some() && change.replicas.is_none() && change.isr.is_none();
                        if is_placed && change.elr.as_ref().is_some_and(Vec::is_empty) {
                            let partition = TopicIdPartition { topic: change.topic, partition: change.partition };
                            self.note_sign(super::signs::CLEARED_WITH_DIRECTORY, node, partition);
                        }
                    }
                    _ => {}
                }
                // The image counts its own records.
                let at = self.image.end().offset;
                let one = Batch { base: at, last: at, epoch, records: vec![record], transaction: None };
                changes.extend(self.image.try_replay(&one)?);
            }
        }
        self.replayed = summary.end_offset();
        let mut changed = Vec::new();
        for change in &mut changes {
            // If no controller has fenced its former process, it goes on in the same epochs.
            if let Observation::BrokerRegistered(BrokerRegistered { broker, .. }) = change {
                if self.process(*broker).is_some_and(|process| !std::mem::replace(&mut process.is_registered, true)) {
                    self.elected.retain(|_, elected| elected != broker);
                }
                let led = self.image.partitions().filter(|(_, known)| known.leader == Some(*broker));
                self.elected.extend(led.map(|(id, known)| ((id, known.leader_epoch), *broker)));
            }
            if let Observation::BrokerUnfenced(fact) = change {
                self.may_join(fact.broker);
            }
            let Observation::PartitionChanged(fact) = change else { continue };
            // Apache Kafka goes on listing a broker that a reassignment has removed, but does not elect it.
            let has_listed = !fact.elr.is_empty();
            fact.elr = fact.elr.iter().copied().filter(|node| fact.replicas.contains(node)).collect();
            if has_listed && fact.elr.is_empty() && fact.leader.is_none() {
                self.note_sign(super::signs::REMOVED_BUT_ELIGIBLE, node, fact.partition);
            }
            let (first, count) = (TopicIdPartition { partition: 0, ..fact.partition }, fact.replicas.len());
            if fact.isr.len() < count && self.image.partition(first).is_some_and(|first| first.replicas.len() != count)
            {
                self.note_sign(super::signs::UNEVEN_REPLICAS, node, fact.partition);
            }
            self.infer_own_proposal(epoch, fact);
            let was_elected = self.epochs.insert(fact.partition, fact.leader_epoch) == Some(fact.leader_epoch);
            self.elected.extend(
                fact.leader.filter(|_| !was_elected).map(|leader| ((fact.partition, fact.leader_epoch), leader)),
            );
            let (partition, leader_epoch, partition_epoch) = (fact.partition, fact.leader_epoch, fact.partition_epoch);
            changed
                .push((fact.leader, IsrCommitted { partition, leader_epoch, partition_epoch, isr: fact.isr.clone() }));
        }
        if !changes.is_empty() {
            self.observer(node).replayed(base, changes);
        }
        for (leader, fact) in changed {
            let partition = fact.partition;
            // A follower stays about to join while another one joins before it.
            for replica in self.replicas.values_mut().filter(|replica| replica.partition == partition) {
                let has_grown = replica.fetching.iter().any(|node| fact.isr.contains(node));
                replica.fetching.retain(|node| has_grown && !fact.isr.contains(node));
            }
            // The same batch can replace a leader, which still gets this ISR in the answer to its proposal.
            if self.image.partition(partition).is_some_and(|known| known.leader_epoch > fact.leader_epoch)
                && let Some(leader) = leader
                && self.leading(leader, partition).is_some_and(|(_, epoch)| epoch == fact.leader_epoch)
            {
                self.report(leader, fact);
            }
            self.report_isr(partition);
            // A broker that is the only voter can act on a record before it is synced.
            let leader =
                self.image.partition(partition).and_then(|known| known.leader).filter(|leader| *leader == node);
            leader.and_then(|leader| self.read_epochs(&self.key(leader, partition)));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topic_of_a_clear_elr_record_is_read() {
        let long = [&[1, 28, 0, 0xc9, 1][..], &[b'a'; 200], &[0]].concat();
        assert_eq!(cleared_topic(b"\x01\x1c\x00\x03in\x00"), Some("in"));
        assert_eq!(cleared_topic(b"\x01\x1c\x00\x01\x00"), Some(""));
        assert_eq!(cleared_topic(&long).map(str::len), Some(200));
        assert_eq!(cleared_topic(b"\x01\x1c\x01\x01\x00"), None, "a later version may mean something else");
    }
}
