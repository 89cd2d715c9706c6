//! The marks, events and rules that files and messages do not show.

use broker_types::Mark;
use checker::Rule;
use scenarios_file::EventKind;

/// Only a node itself knows when it reaches these.
const UNSEEN_MARKS: &[Mark] = &[
    Mark::DeliveryLimit,
    Mark::DuplicateBatch,
    Mark::LockExpired,
    Mark::RecordRedelivered,
    Mark::ShareStatePruned,
    Mark::ShareWriteFailed,
    Mark::StandbyAssigned,
    Mark::FetchedBatchRefused,
    Mark::IsrRejected,
    Mark::LogDirFailed,
    Mark::RebuiltFromStore,
    Mark::RemoteRead,
    Mark::SegmentCopied,
    Mark::ReplicaOffline,
    Mark::ReplicationThrottled,
    Mark::SnapshotFetched,
    Mark::SnapshotLoaded,
];

/// These are not derived.
const UNSEEN_OBSERVATIONS: &[&str] = &[
    "ControllerAnswered",
    "CoordinatorUnloaded",
    "GroupDeleting",
    "LogDirFailed",
    "MemberLeaving",
    "MetadataContradicted",
    "QuorumCandidate",
    "QuorumDiskReplaced",
    "QuorumProspective",
    "QuorumRejoined",
    "RemoteSegmentChanged",
    "ReplicaDamaged",
    "ReplicaOffline",
    "SegmentsDeleted",
    "ShareChanged",
    "ShareGroupChanged",
    "SnapshotLoaded",
    "SnapshotWritten",
];

/// Files and messages do not show whether a broker keeps these.
pub(crate) const UNSEEN_RULES: &[Rule] = &[
    // A high watermark shows only after it has moved. `ack-rule` still counts the copies of each acknowledged batch.
    Rule::WatermarkNeedsMinIsr,
    Rule::DeposedLeaderStops,
    // Commits are derived from those answers.
    Rule::BrokersAnswerAfterCommits,
    // A commit is derived when the last fetch is sent, before the leader has it.
    Rule::RemovedLeaderStopsAtOnce,
];

pub(crate) fn is_seen(event: EventKind) -> bool {
    match event {
        EventKind::Mark(mark) => !UNSEEN_MARKS.contains(&mark),
        EventKind::Observation(name) => !UNSEEN_OBSERVATIONS.contains(&name),
        // A guest hands its changes to the disk after its turn, so it cannot be stopped between two of them.
        EventKind::Disk(_) => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_unseen_observations_exist() {
        assert!(UNSEEN_OBSERVATIONS.iter().all(|name| broker_types::Observation::NAMES.contains(name)));
    }
}
