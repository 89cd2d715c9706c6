//! Compares each snapshot of the metadata with a replay of the committed metadata log.

use crate::cluster::derived::Deriver;
use crate::cluster::derived::replicas::Key;
use crate::cluster::derived::replicas::log_files::{BATCH_BYTES, Log};
use crate::history::moment;
use crate::node_names::METADATA_FOLDER;
use crate::observers::files::removals::first_difference;
use broker_core::metadata::MetadataImage;
use broker_types::lean::LeanMap;
use broker_types::observation::FeatureChanged;
use broker_types::{LeaderEpoch, NodeId, Offset, OffsetAndEpoch, Uuid};
use broker_wire::record_batch::split_batches;
use broker_wire::records::RecordError;
use broker_wire::records::metadata::MetadataRecord;
use bytes::Bytes;
use std::error::Error;

/// The quorum keeps this feature in control records, and Kafka's metadata image ignores it (KAFKA-18979).
const KRAFT_VERSION: &str = "kraft.version";

#[derive(Default)]
pub(crate) struct Snapshots {
    /// The metadata after each committed batch, by the end of that batch. The images share their unchanged parts.
    images: LeanMap<Offset, MetadataImage>,
    /// The snapshots that end beyond the replayed log. Without probes, a commit can show later than its snapshot.
    waiting: LeanMap<(Offset, NodeId), Bytes>,
}

/// Removes the differences that carry no information: the order of lists that are maps in Kafka, and default values
/// that depend on a feature level.
fn normalized(image: &MetadataImage) -> Result<MetadataImage, Box<dyn Error>> {
    let has_eligible_leaders = image.features().contains_key(FeatureChanged::ELIGIBLE_LEADERS);
    let mut records = image.to_records();
    records.retain(|record| !matches!(record, MetadataRecord::FeatureLevel(level) if &*level.name == KRAFT_VERSION));
    for record in &mut records {
        let (endpoints, features) = match record {
            MetadataRecord::RegisterBroker(broker) => (&mut broker.endpoints, &mut broker.features),
            MetadataRecord::RegisterController(controller) => (&mut controller.endpoints, &mut controller.features),
            MetadataRecord::Partition(partition) => {
                if partition.directories.iter().all(|directory| *directory == Uuid::ZERO) {
                    partition.directories.clear();
                }
                if !has_eligible_leaders {
                    partition.elr.clear();
                    partition.last_known_elr.clear();
                }
                continue;
            }
            _ => continue,
        };
        endpoints.sort_by_key(|endpoint| endpoint.name.clone());
        features.sort_by_key(|feature| feature.name.clone());
    }
    Ok(MetadataImage::from_records(&records, MetadataImage::new().end())?)
}

/// The end and the epoch in a name such as `00000000000000000042-0000000001.checkpoint`.
fn snapshot_id(name: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
    Some(OffsetAndEpoch { offset: Offset(offset.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) })
}

impl Deriver {
    /// Call this after each replayed batch.
    pub(crate) fn keep_image_for_snapshots(&mut self) {
        self.snapshots.images.insert(self.replayed, self.image.clone());
        let replayed = self.replayed;
        let due = Vec::from_iter(self.snapshots.waiting.extract_if(|(end, _), _| *end <= replayed));
        for ((end, node), bytes) in due {
            self.compare_snapshot(node, end, bytes);
        }
    }

    /// A snapshot gets its final name only when it is complete, whether the node has written or fetched it.
    pub(crate) fn snapshot_changed(&mut self, node: NodeId, path: &str, end: Offset) {
        // The snapshot at offset 0 has the bootstrap records, which are not in the log yet.
        if end == Offset::ZERO {
            return;
        }
        let Some(bytes) = self.world.read_file(self.hosts[&node], path) else { return };
        if end <= self.replayed {
            self.compare_snapshot(node, end, bytes);
        } else {
            self.snapshots.waiting.insert((end, node), bytes);
        }
    }

    fn compare_snapshot(&self, node: NodeId, end: Offset, bytes: Bytes) {
        // Older versions of Kafka can end a snapshot inside a batch.
        let Some(Ok(replay)) = self.snapshots.images.get(&end).map(normalized) else {
            return self.skip_case("quorum-snapshot");
        };
        let difference = match self.read_snapshot(node, bytes) {
            Ok(snapshot) => (snapshot != replay).then(|| {
                let [field, stored, replayed] = first_difference(&snapshot, &replay);
                format!("in {field}, the snapshot has `{stored}`, and a replay of the log has `{replayed}`")
            }),
            Err(error) if matches!(error.downcast_ref(), Some(RecordError::UnknownType(_))) => {
                return self.skip_case("quorum-snapshot");
            }
            Err(error) => Some(format!("the snapshot cannot be read: {error}")),
        };
        self.shared.judge(|judge| judge.snapshot_compared(moment(self.world.now()), node, end, difference));
    }

    fn read_snapshot(&self, node: NodeId, bytes: Bytes) -> Result<MetadataImage, Box<dyn Error>> {
        let mut records = Vec::new();
        for batch in split_batches(bytes)?.iter().filter(|batch| !batch.header().is_control()) {
            for record in batch.records(BATCH_BYTES)? {
                records.extend(self.translate(node, &record?.value.unwrap_or_default())?);
            }
        }
        normalized(&MetadataImage::from_records(&records, MetadataImage::new().end())?)
    }

    /// A node has deleted its metadata log below `start`. Tells the checker how much its newest snapshot covers.
    pub(crate) fn metadata_deleted(&self, key: &Key, start: Offset, former: Option<&Log>) {
        let newest = self.world.last_file(self.hosts[&key.0], METADATA_FOLDER, &|name| snapshot_id(name).is_some());
        let last_epoch = former.unwrap_or(&self.replicas[key].log).last_epoch();
        let covered = match newest.as_deref().and_then(snapshot_id) {
            // The snapshot of a later epoch replaces the whole log, including an uncommitted tail beyond its end.
            Some(snapshot) if last_epoch.is_some_and(|last| last < snapshot.epoch) => snapshot.offset.max(start),
            Some(snapshot) => snapshot.offset,
            None => Offset::ZERO,
        };
        self.shared.judge(|judge| judge.snapshot_stored(key.0, covered));
    }
}
