//! The checks, marks and events that derived facts are enough for.

use crate::apache::Software;
use crate::file::EventKind;
use broker_types::Mark;
use checker::{CheckInfo, Evidence, Rule};

/// Of the checks that need facts about nodes. The others need what only a node knows, or the exact moment of its decisions.
const JUDGED: &[&str] = &[
    "aborted-transactions",
    "ack-rule",
    "broker-epochs",
    "clean-election",
    "committed-on-disk",
    "committed-truncated",
    "deleted-segments",
    "eligible-leaders",
    "fetch-size",
    "high-watermark",
    "isr-complete",
    "isr-of-replicas",
    "isr-unfenced",
    "last-stable-offset",
    "leader-completeness",
    "leader-in-isr",
    "leader-per-epoch",
    "linearizable-voters",
    "log-matching",
    "metadata-leader-completeness",
    "metadata-log-matching",
    "metadata-truncated",
    "producer-sequence",
    "quorum-epoch-monotone",
    "quorum-high-watermark",
    "quorum-leader-per-epoch",
    "quorum-vote",
    "reassignment",
    "recovered-log",
    "registration-agreement",
    "registration-epochs",
    "request-rules",
    "share-records",
    "share-settled",
    "share-skipped",
    "truncation-point",
    "voter-changes",
];

/// The checks of the end that need a node's memory. Apache Kafka writes its indexes there.
const NOT_AT_THE_END: &[&str] = &["index-entries", "metadata-everywhere", "one-controller"];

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
const UNSEEN_RULES: &[Rule] = &[
    // A high watermark shows only after it has moved. `ack-rule` still counts the copies of each acknowledged batch.
    Rule::WatermarkNeedsMinIsr,
    Rule::DeposedLeaderStops,
    // A commit is derived when the last fetch is sent, before the leader has it.
    Rule::RemovedLeaderStopsAtOnce,
];

/// Our broker is stricter than Apache Kafka in these.
const OUR_OWN_RULES: &[Rule] = &[
    // Kafka accepts a new process as soon as the former session has expired.
    Rule::FenceBeforeRegistration,
    Rule::SingleVoterSyncsFirst,
    Rule::CleanerKeepsEpochStarts,
    Rule::GroupErrorsAwaitCommit,
    Rule::ChangesAreForwardedOnce,
    // It ignores the one that comes with a truncation, and a fetch session does not repeat it.
    Rule::IdleFollowerLearnsWatermark,
];

pub(crate) fn rules_off(software: &Software) -> Vec<Rule> {
    let unseen = UNSEEN_RULES.iter().filter(|_| software.is_derived);
    unseen.chain(OUR_OWN_RULES.iter().filter(|_| software.apache.is_some())).copied().collect()
}

pub(crate) fn is_seen(event: EventKind) -> bool {
    match event {
        EventKind::Mark(mark) => !UNSEEN_MARKS.contains(&mark),
        EventKind::Observation(name) => !UNSEEN_OBSERVATIONS.contains(&name),
        // A guest hands its changes to the disk after its turn, so it cannot be stopped between two of them.
        EventKind::Disk(_) => false,
        _ => true,
    }
}

/// Apache Kafka forwards a request about topics again, and a deposed controller answers some (docs/decisions/0010).
pub(crate) fn is_promised(check: &str, software: &Software) -> bool {
    software.apache.is_none() || check != "linearizable-topic"
}

pub(crate) fn is_judged(check: &str, software: &Software) -> bool {
    match CheckInfo::find(check).map(|check| check.evidence) {
        _ if !software.is_derived => true,
        // Our controller resigns without a change of its files.
        _ if check == "deposed-leader" => software.apache.is_some(),
        Some(Evidence::WhiteBox) => JUDGED.contains(&check),
        _ => !NOT_AT_THE_END.contains(&check) && is_promised(check, software),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_name_checks_of_their_kind() {
        assert!(UNSEEN_OBSERVATIONS.iter().all(|name| broker_types::Observation::NAMES.contains(name)));
        for (list, evidence) in [(JUDGED, Evidence::WhiteBox), (NOT_AT_THE_END, Evidence::End)] {
            for id in list {
                assert_eq!(CheckInfo::find(id).map(|check| check.evidence), Some(evidence), "{id}");
            }
        }
    }
}
