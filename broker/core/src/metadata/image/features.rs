//! The finalized levels of features (KIP-584).

use super::MetadataImage;
use crate::metadata::features::LOG_CLEANUP;
use broker_wire::records::metadata::{FeatureLevelRecord, METADATA_VERSION, MetadataRecord};

impl MetadataImage {
    /// Whether nodes may remove old records: see [`LOG_CLEANUP`].
    #[must_use]
    pub fn cleans_up(&self) -> bool {
        self.features.contains_key(LOG_CLEANUP)
    }

    pub(super) fn replay_feature(&mut self, r: &FeatureLevelRecord) {
        match r.level {
            0 => self.features.remove(&r.name),
            level => self.features.insert(r.name.clone(), level),
        };
    }

    pub(super) fn write_features(&self, records: &mut Vec<MetadataRecord>) {
        // metadata.version comes first, because it determines how the rest is read.
        let (first, others): (Vec<_>, Vec<_>) =
            self.features.iter().partition(|(name, _)| &***name == METADATA_VERSION);
        for (name, level) in first.into_iter().chain(others) {
            records.push(MetadataRecord::FeatureLevel(FeatureLevelRecord { name: name.clone(), level: *level }));
        }
    }
}
