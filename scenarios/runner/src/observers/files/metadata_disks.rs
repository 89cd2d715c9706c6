//! Which part of the metadata log is safe on the disk of each voter.

use crate::node_names::METADATA_FOLDER;
use broker_types::lean::LeanMap;
use broker_types::observation::Appended;
use broker_types::{NodeId, Observation, Offset, TopicIdPartition};
use broker_wire::record_batch::split_fetched_batches;
use sim::{HostId, World};

/// Where the synced part of each voter's log ended when it was last read: the segment, the position in it, and the offset.
#[derive(Default)]
pub(crate) struct MetadataDisks(LeanMap<NodeId, (Offset, u64, Offset)>);

impl MetadataDisks {
    /// The log of a node may have other batches than before.
    pub(crate) fn observe(&mut self, node: NodeId, fact: &Observation) {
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
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.0.remove(&node);
    }

    /// Up to which offset, exclusive, a power loss would leave the log as it is.
    pub(crate) fn safe_end(&mut self, world: &World, node: NodeId, host: HostId) -> Offset {
        let (segment, position, end) = self.0.entry(node).or_insert_with(|| {
            // A snapshot is synced before it gets its name, and stands for the records below it.
            let end = newest(world, host, ".checkpoint", i64::MAX).unwrap_or(0);
            let segment = newest(world, host, ".log", end).unwrap_or(end);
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

/// The highest offset, at most `limit`, after which a file of the metadata log with this suffix is named.
pub(crate) fn newest(world: &World, host: HostId, suffix: &str, limit: i64) -> Option<i64> {
    let offset = |name: &str| name.strip_suffix(suffix)?.get(..20)?.parse().ok().filter(|offset| *offset <= limit);
    offset(&world.last_file(host, METADATA_FOLDER, &|name| offset(name).is_some())?)
}
