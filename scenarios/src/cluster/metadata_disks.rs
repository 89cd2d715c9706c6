//! Which part of the metadata log is safe on the disk of each voter.

use super::METADATA_FOLDER;
use super::replica_files::named;
use broker_types::observation::Appended;
use broker_types::{NodeId, Observation, Offset, TopicIdPartition};
use broker_wire::record_batch::split_fetched_batches;
use sim::{HostId, World};
use std::collections::BTreeMap;

/// Where the synced part of each voter's log ended when it was last read: the segment, the position in it, and the offset.
#[derive(Default)]
pub(super) struct MetadataDisks(BTreeMap<NodeId, (Offset, u64, Offset)>);

impl MetadataDisks {
    /// The log of a node may have other batches than before.
    pub(super) fn observe(&mut self, node: NodeId, fact: &Observation) {
        let is_changed = match fact {
            Observation::LogLoaded(fact) => fact.partition == TopicIdPartition::METADATA,
            Observation::LogStart(fact) => fact.partition == TopicIdPartition::METADATA,
            Observation::SnapshotLoaded(_) => true,
            Observation::SegmentsDeleted(fact) => fact.partition == TopicIdPartition::METADATA,
            Observation::Appended(Appended { partition: TopicIdPartition::METADATA, base, .. }) => {
                self.0.get(&node).is_some_and(|(_, _, end)| base < end)
            }
            _ => false,
        };
        if is_changed {
            self.forget(node);
        }
    }

    /// The node may have lost its disk.
    pub(super) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Up to which offset, exclusive, a power loss would leave the log as it is.
    pub(super) fn safe_end(&mut self, world: &World, node: NodeId, host: HostId) -> Offset {
        let (segment, position, end) = self.0.entry(node).or_insert_with(|| {
            // A snapshot is synced before it gets its name, and stands for the records below it.
            let disk = world
                .files_snapshot(host, METADATA_FOLDER, &|name| name.ends_with(".log") || name.ends_with(".checkpoint"));
            let ends = disk.names_after(METADATA_FOLDER).filter(|name| name.ends_with(".checkpoint"));
            let end = ends.filter_map(|name| name.split_once('-')?.0.parse().ok()).max().unwrap_or(0);
            let segment = named(&disk, METADATA_FOLDER, ".log").into_iter().rfind(|base| *base <= end).unwrap_or(end);
            (Offset(segment), 0, Offset(end))
        });
        let read = |segment: Offset, position| {
            world.synced_from(host, format!("{METADATA_FOLDER}{:020}.log", segment.0), position)
        };
        let mut synced = read(*segment, *position);
        loop {
            for batch in split_fetched_batches(synced).unwrap_or_default() {
                *position += batch.size() as u64;
                *end = batch.summary().end_offset().max(*end);
            }
            // The next segment is named after the end of this one.
            synced = read(*end, 0);
            if segment == end || synced.is_empty() {
                return *end;
            }
            (*segment, *position) = (*end, 0);
        }
    }
}
