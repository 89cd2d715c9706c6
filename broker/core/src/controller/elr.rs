//! Eligible leader replicas (ELR, KIP-966).
//!
//! The high watermark stands still while the ISR is smaller than `min.insync.replicas`. A replica that leaves such an
//! ISR therefore keeps every committed record, and stays eligible to lead. It loses that status when its broker returns
//! from an unclean shutdown, because the end of its log may have been in the page cache only.
//!
//! This is safe as long as no leader uses a lower minimum than the controller. The controller therefore uses only values
//! from the metadata log, and single brokers cannot have a value of their own there.
//!
//! # Difference from Kafka
//!
//! A higher minimum also raises the partition epochs, so that a leader cannot change its ISR until it has that minimum. Otherwise:
//!
//! 1. The minimum rises from 1 to 2, and the leader's metadata is late.
//! 2. The leader removes its follower. The controller agrees, and keeps the follower eligible.
//! 3. The leader commits alone by the old minimum, and crashes. The follower is elected without those records.

use super::{Active, ControllerConfig, Refusal};
use crate::metadata::{ELIGIBLE_LEADERS, MetadataImage, PartitionRegistration};
use broker_planted::{Bug, planted};
use broker_types::{BrokerId, ErrorCode, TopicId};
use broker_wire::records::metadata::{
    ConfigRecord, ConfigResource, ConfigResourceType, MetadataRecord, PartitionChangeRecord,
};

pub(super) const MIN_ISR: &str = "min.insync.replicas";

pub(super) fn is_enabled(image: &MetadataImage) -> bool {
    image.features().contains_key(ELIGIBLE_LEADERS)
}

/// The eligible replicas of a partition that changes to these `replicas` and this `isr`, in the order of its replicas.
pub(super) fn after(
    image: &MetadataImage,
    topic: TopicId,
    before: &PartitionRegistration,
    replicas: &[BrokerId],
    isr: &[BrokerId],
) -> Vec<BrokerId> {
    if isr.len() >= min_isr(image, topic, replicas) {
        return Vec::new();
    }
    let has_committed = |replica: &BrokerId| before.isr.contains(replica) || before.elr.contains(replica);
    replicas.iter().copied().filter(|replica| has_committed(replica) && !isr.contains(replica)).collect()
}

/// Replicas that leave a smaller ISR than this stay eligible.
fn min_isr(image: &MetadataImage, topic: TopicId, replicas: &[BrokerId]) -> usize {
    // A partition with an empty ISR keeps its candidates when the feature is turned off.
    if !is_enabled(image) {
        return 1;
    }
    let own = image.topic(topic).and_then(|topic| configured(image, &ConfigResource::topic(&topic.name)));
    own.or_else(|| configured(image, &ConfigResource::all_brokers())).unwrap_or(1).max(1).min(replicas.len())
}

fn configured(image: &MetadataImage, resource: &ConfigResource) -> Option<usize> {
    image.config(resource)?.get(MIN_ISR)?.trim().parse().ok()
}

/// Refuses a change that could give a leader a lower minimum than the controller.
pub(super) fn check_config(image: &MetadataImage, record: &MetadataRecord) -> Result<(), Refusal> {
    let MetadataRecord::Config(ConfigRecord { resource, key, value }) = record else { return Ok(()) };
    if !is_enabled(image) || &**key != MIN_ISR || resource.kind != ConfigResourceType::Broker {
        return Ok(());
    }
    let problem = match (resource.name.is_empty(), value) {
        (false, _) => "cannot be set for one broker",
        (true, None) => "of the cluster cannot be removed",
        (true, Some(_)) => return Ok(()),
    };
    Err(Refusal::new(ErrorCode::InvalidConfig, format!("{MIN_ISR} {problem} while {ELIGIBLE_LEADERS} is 1")))
}

impl Active {
    /// The records that must follow `records`, which may change the feature or a minimum.
    pub(super) fn elr_records(&self, config: &ControllerConfig, records: &[MetadataRecord]) -> Vec<MetadataRecord> {
        let image = self.image_after(records);
        let mut following = if is_enabled(&image) { shared_minimum(config, &image) } else { Vec::new() };
        for (id, partition) in image.partitions().filter(|(_, partition)| !partition.elr.is_empty()) {
            // With a lower minimum, the high watermark moves again and leaves these replicas behind.
            if after(&image, id.topic, partition, &partition.replicas, &partition.isr).is_empty() {
                let record = PartitionChangeRecord::new(id.topic, id.partition);
                following
                    .push(MetadataRecord::PartitionChange(PartitionChangeRecord { elr: Some(Vec::new()), ..record }));
            }
        }

        let image = self.image_after(&[records, &following].concat());
        for (id, partition) in image.partitions().filter(|(_, partition)| partition.leader.is_some()) {
            let [old, new] = [self.image(), &image].map(|image| min_isr(image, id.topic, &partition.replicas));
            if new > old && !planted(Bug::A09) {
                following.push(MetadataRecord::PartitionChange(PartitionChangeRecord::new(id.topic, id.partition)));
            }
        }
        following
    }
}

/// Makes the minimum in the controller's file that of the cluster, and removes those of single brokers.
///
/// Kafka also writes the default of 1. That would silently replace a higher value in the files of the brokers.
fn shared_minimum(config: &ControllerConfig, image: &MetadataImage) -> Vec<MetadataRecord> {
    let record = |resource: &ConfigResource, value: Option<usize>| {
        let value = value.map(|value| value.to_string().into());
        MetadataRecord::Config(ConfigRecord { resource: resource.clone(), key: MIN_ISR.into(), value })
    };
    let cluster = ConfigResource::all_brokers();
    let in_file = config.properties.get(MIN_ISR).and_then(|value| value.trim().parse().ok());
    let shared = in_file.filter(|min| *min > 1 && configured(image, &cluster).is_none());
    let single = image.configs().iter().filter(|(resource, values)| {
        resource.kind == ConfigResourceType::Broker && **resource != cluster && values.contains_key(MIN_ISR)
    });
    let removed = single.map(|(resource, _)| record(resource, None));
    shared.map(|min| record(&cluster, Some(min))).into_iter().chain(removed).collect()
}
