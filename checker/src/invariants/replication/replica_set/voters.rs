//! Voters of the metadata log that lose their disks.

use super::ReplicaSet;
use crate::findings::{Findings, Source};
use crate::registry::METADATA_LEADER_COMPLETENESS;
use broker_types::observation::MetadataContradicted;
use broker_types::{NodeId, Offset};

impl ReplicaSet {
    pub(crate) fn voter_wiped(&mut self, node: NodeId) {
        self.wiped_ends.insert(node, self.log_end_of(node));
        self.voter_changes.wiped(node);
    }

    /// Whether a voter had the records below `end` on a disk that it has lost. The leader may still count that.
    pub(super) fn had_on_lost_disk(&self, voter: NodeId, end: Offset) -> bool {
        self.wiped_ends.get(&voter).is_some_and(|had| *had >= end)
    }

    pub(super) fn log_end_of(&self, node: NodeId) -> Offset {
        self.lineage
            .replicas
            .iter()
            .find(|replica| replica.node == node)
            .map_or(Offset::ZERO, |replica| replica.log.end())
    }

    pub(crate) fn contradicted(&self, source: Source<'_>, out: &mut Findings, fact: &MetadataContradicted) {
        out.violation(METADATA_LEADER_COMPLETENESS, source, || {
            let stopped =
                format!("{} stopped at {}, because its leader lacks committed metadata", source.name(), source.time());
            vec![stopped, fact.evidence.to_string()]
        });
    }
}
