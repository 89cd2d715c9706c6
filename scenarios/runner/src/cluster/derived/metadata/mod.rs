//! What the committed records of the metadata log change.

mod quorum;
pub(crate) mod snapshots;

use super::replicas::Key;
use super::replicas::log_files::BATCH_BYTES;
use super::{Deriver, Election};

use crate::observers::probes::Probe;
use broker_core::coordinator::Batch;

use broker_types::observation::{BrokerRegistered, IsrCommitted};
use broker_types::{NodeId, Observation, Observer, TopicIdPartition};
use broker_wire::record_batch::RecordBatch;
use broker_wire::records::RecordError;
use broker_wire::records::metadata::{ConfigResource, ConfigResourceType, MetadataRecord, PartitionChangeRecord};
use bytes::Bytes;
use std::error::Error;

/// Kafka 3 writes this type of record into each new cluster.
const ZK_MIGRATION_STATE: i64 = 21;
/// Kafka 4 empties the eligible leaders with it when `min.insync.replicas` changes.
const CLEAR_ELR: i64 = 28;
const MIN_ISR: &str = "min.insync.replicas";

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
                    .give_up(format!("the checker cannot replay the metadata log at offset {base}: {error}"));
            }
        }
    }

    /// The records of our broker that have the effect of this one.
    pub(super) fn translate(&self, node: NodeId, value: &Bytes) -> Result<Vec<MetadataRecord>, RecordError> {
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
                        self.note_sign(super::bug_symptoms::CLEARED_WHILE_OFFLINE, node, *id);
                    }
                });
                Ok(hit.map(|(id, _)| MetadataRecord::PartitionChange(cleared(id))).collect())
            }
            record => Ok(vec![record?]),
        }
    }

    /// Call it before the image has the record.
    fn note_signs_of(&mut self, node: NodeId, record: &MetadataRecord) -> Option<()> {
        match record {
            MetadataRecord::PartitionChange(change) => {
                let partition = TopicIdPartition { topic: change.topic, partition: change.partition };
                let is_placed = change.directories.is_some() && change.replicas.is_none() && change.isr.is_none();
                if is_placed && change.elr.as_ref().is_some_and(Vec::is_empty) {
                    self.note_sign(super::bug_symptoms::CLEARED_WITH_DIRECTORY, node, partition);
                }

                let former = self.image.partition(partition)?;
                if let Some((leader, raised)) = former.leader.zip(self.raised_minimums.get(&change.topic))
                    && change.elr.iter().flatten().any(|one| former.isr.contains(one))
                    && self.shared.metadata_end(leader) <= Some(*raised)
                {
                    self.note_sign(super::bug_symptoms::SHRUNK_BY_OLD_MINIMUM, leader, partition);
                }

                let eligible = change.elr.as_ref().unwrap_or(&former.elr);
                change
                    .replicas
                    .as_ref()?
                    .iter()
                    .find(|one| eligible.contains(one) && !former.replicas.contains(one))?;
                self.note_sign(super::bug_symptoms::RETURNED_AS_ELIGIBLE, node, partition);
            }
            MetadataRecord::Config(change) if &*change.key == MIN_ISR => {
                for topic in self.image.topics().values() {
                    let resources = [ConfigResource::topic(&topic.name), ConfigResource::all_brokers()];
                    let old = |of: &ConfigResource| self.image.config(of)?.get(MIN_ISR)?.trim().parse::<u32>().ok();
                    let new =
                        |of| if of == &change.resource { change.value.as_ref()?.trim().parse().ok() } else { old(of) };
                    if resources.iter().find_map(new).unwrap_or(1) > resources.iter().find_map(old).unwrap_or(1) {
                        self.raised_minimums.insert(topic.id, self.replayed);
                    }
                }
            }
            MetadataRecord::RemoveTopic(removed) => {
                let name = &self.image.topic(removed.topic)?.name;
                let resource = ConfigResource { kind: ConfigResourceType::Topic, name: name.as_str().into() };
                self.image.config(&resource)?.keys().find(|key| key.starts_with("retention."))?;
                self.had_retention.insert(name.clone());
            }
            MetadataRecord::RegisterBroker(registered) => {
                for topic in self.had_retention.iter().filter_map(|name| self.image.topic_by_name(name)) {
                    for &partition in topic.partitions.keys() {
                        let partition = TopicIdPartition { topic: topic.id, partition };
                        self.note_sign(super::bug_symptoms::STARTED_AFTER_NAMESAKE, registered.broker, partition);
                    }
                }
            }
            _ => {}
        }
        Some(())
    }

    pub(super) fn replay_batch(&mut self, node: NodeId, batch: &RecordBatch) -> Result<(), Box<dyn Error>> {
        let (summary, mut changes) = (batch.summary(), Vec::new());
        let (base, epoch) = (summary.base_offset, summary.leader_epoch.unwrap_or_default());
        if base != self.replayed {
            return Err(format!("the next batch should begin at offset {}", self.replayed).into());
        }
        for record in batch.records(BATCH_BYTES)?.filter(|_| !summary.is_control) {
            for record in self.translate(node, &record?.value.unwrap_or_default())? {
                match &record {
                    MetadataRecord::FeatureLevel(feature) => {
                        self.shared
                            .derived(|derived| derived.features.insert((*feature.name).to_owned(), feature.level));
                    }
                    MetadataRecord::RegisterController(record) if self.has(Probe::Metadata) => {
                        self.shared.derived(|derived| derived.registered_controllers.insert(record.controller, true));
                    }
                    // A broker names its remaining directories when one has failed.
                    MetadataRecord::BrokerRegistrationChange(change) if !change.log_dirs.is_empty() => {
                        self.directories_left(change.broker, &change.log_dirs);
                    }
                    MetadataRecord::PartitionChange(change) => {
                        self.directories_lost(change);
                    }
                    MetadataRecord::RemoveTopic(removed) => {
                        self.topic_deleted(removed.topic);
                    }
                    MetadataRecord::Config(change) => self.reasons.config_changed(change),
                    _ => {}
                }
                self.note_signs_of(node, &record);
                // The image counts its own records.
                let at = self.image.end().offset;
                let one = Batch { base: at, last: at, epoch, records: vec![record], transaction: None };
                changes.extend(self.image.try_replay(&one)?);
            }
        }
        self.replayed = summary.end_offset();
        self.keep_image_for_snapshots();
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
                self.note_sign(super::bug_symptoms::REMOVED_BUT_ELIGIBLE, node, fact.partition);
            }
            let (first, count) = (TopicIdPartition { partition: 0, ..fact.partition }, fact.replicas.len());
            if fact.isr.len() < count && self.image.partition(first).is_some_and(|first| first.replicas.len() != count)
            {
                self.note_sign(super::bug_symptoms::UNEVEN_REPLICAS, node, fact.partition);
            }
            self.infer_own_proposal(epoch, fact);
            let (partition, leader_epoch, partition_epoch) = (fact.partition, fact.leader_epoch, fact.partition_epoch);
            if let Some(election) = self.elections.get_mut(&(partition, leader_epoch)) {
                election.isr.clone_from(&fact.isr);
            } else {
                self.elections
                    .insert((partition, leader_epoch), Election { metadata_offset: base, isr: fact.isr.clone() });
                self.elected.extend(fact.leader.map(|leader| ((partition, leader_epoch), leader)));
            }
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
                && !self.has(Probe::Isr)
                && let Some(leader) = leader
                && let Some((key, _)) = self.leading(leader, partition).filter(|(_, epoch)| *epoch == fact.leader_epoch)
            {
                self.replica(&key).isr = fact.isr.to_vec();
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
