//! The features whose level all nodes of a cluster share (KIP-584).

/// A feature with the levels that this build supports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Feature {
    /// For example `metadata.version`.
    pub name: &'static str,
    /// 0 if a cluster can do without the feature.
    pub min: i16,
    /// New clusters use this level.
    pub max: i16,
}

/// The feature that turns on eligible leader replicas (KIP-966).
pub(crate) const ELIGIBLE_LEADERS: &str = broker_types::observation::FeatureChanged::ELIGIBLE_LEADERS;

/// The feature that turns on retention, compaction, and the deletion of the metadata log behind its snapshots. Kafka does not have it.
/// Earlier releases kept every record, so their clusters delete nothing until their owner sets it.
pub const LOG_CLEANUP: &str = "log.cleanup.version";

/// The feature that turns on share groups (KIP-932).
pub const SHARE_GROUPS: &str = "share.version";

/// The feature that turns on streams groups (KIP-1071).
pub const STREAMS_GROUPS: &str = "streams.version";

/// At level 1, the voters are in the metadata log, and can change (KIP-853). The quorum records this level, not the controller.
pub const KRAFT_VERSION: Feature = Feature { name: "kraft.version", min: 0, max: 1 };

/// The features whose levels the controller records. A new log begins with their levels, in this order: `metadata.version` determines how the rest is read.
pub const FEATURES: &[Feature] = &[
    Feature { name: "metadata.version", min: 7, max: 30 },
    Feature { name: "group.version", min: 0, max: 1 },
    Feature { name: "transaction.version", min: 0, max: 2 },
    Feature { name: ELIGIBLE_LEADERS, min: 0, max: 1 },
    Feature { name: LOG_CLEANUP, min: 0, max: 1 },
    Feature { name: SHARE_GROUPS, min: 0, max: 1 },
    Feature { name: STREAMS_GROUPS, min: 0, max: 1 },
];
