//! The scenarios that `trial verify` runs beside the catalog. Any command takes their names, but no list shows them.

/// A folder, with the name and the text of each file.
type Folder = (&'static str, &'static [(&'static str, &'static str)]);

macro_rules! kept {
    ($folder:literal: $($name:literal)*) => {
        ($folder, &[$(($name, include_str!(concat!("../../kept/", $folder, "/", $name, ".toml")))),*])
    };
}

const KEPT: [Folder; 5] = [
    kept!("dense":
        "dense-broker-removed" "dense-classic-group" "dense-combined-nodes" "dense-compacted-former-producer"
        "dense-compacted-transactions" "dense-compaction" "dense-consumer-group" "dense-controller-hands-over"
        "dense-controller-stays-down" "dense-controllers-fail" "dense-coordinator-before-markers"
        "dense-coordinators-cannot-write" "dense-coordinators-stay-down" "dense-copiers-rebalance"
        "dense-damaged-producer-snapshot" "dense-deposed-coordinator" "dense-diverging-logs"
        "dense-elected-controller-cut-off" "dense-empty-replica" "dense-expired-ids" "dense-expired-transactions"
        "dense-fenced-follower" "dense-follower-reads" "dense-followers-cut-off" "dense-fresh-snapshot"
        "dense-group-coordinator-fails" "dense-group-migration" "dense-interrupted-moves" "dense-isr-changes"
        "dense-last-replica" "dense-late-fencing" "dense-late-high-watermark" "dense-late-requests" "dense-late-syncs"
        "dense-leader-crashes" "dense-leader-misses-metadata" "dense-leader-stays-down" "dense-leaders-cut-off"
        "dense-leaders-pause" "dense-log-directories" "dense-lost-answers" "dense-markers-in-outage"
        "dense-minimum-changes" "dense-no-eligible-leaders" "dense-offsets-coordinator-fails"
        "dense-old-coordinator-cannot-write" "dense-open-transactions-restart" "dense-partitions-leave-their-brokers"
        "dense-pattern-group" "dense-pending-offsets" "dense-preferred-leaders" "dense-producer-stays-down"
        "dense-queries" "dense-quick-storm" "dense-reassignments" "dense-recovery" "dense-recreated-topic"
        "dense-repeated-batches" "dense-repeated-markers" "dense-requests-on-slow-links" "dense-requests-to-full-groups"
        "dense-retention" "dense-retry-after-deletion" "dense-rolling-restart" "dense-share-group"
        "dense-share-topic-changes"
        "dense-shrink-before-metadata" "dense-shutdown-in-outage" "dense-size-retention" "dense-slow-markers"
        "dense-slow-markers-old-clients" "dense-small-cleaner" "dense-snapshot-fetch" "dense-snapshots"
        "dense-split-votes" "dense-static-members" "dense-streams-group" "dense-tiered-queries" "dense-tiered-storage"
        "dense-topic-on-a-fenced-broker" "dense-transaction-upgrade" "dense-unclean-election" "dense-uncommitted-tail"
        "dense-unusual-requests" "dense-voters-change" "dense-voters-change-in-outage" "dense-zombie-producers"
    ),
    kept!("guards":
        "guard-absent-static-member" "guard-alternating-leaders" "guard-any-bytes" "guard-cancelled-move"
        "guard-compaction-turned-off" "guard-damaged-checkpoints" "guard-damaged-indexes" "guard-damaged-metadata"
        "guard-damaged-segments" "guard-damaged-single-files" "guard-failing-cleanups" "guard-fetch-sessions"
        "guard-full-groups" "guard-isr-request-for-a-lost-replica" "guard-large-batches" "guard-late-vote-request"
        "guard-leader-below-log-start" "guard-loading-coordinators" "guard-log-starts-inside-a-batch"
        "guard-marker-meets-a-failed-disk" "guard-minimum-rises-during-write" "guard-only-classic-groups"
        "guard-pending-offset-at-expiry" "guard-racks-change" "guard-refused-first-batch" "guard-share-window"
        "guard-shutdowns" "guard-stale-isr-request" "guard-timestamps" "guard-truncation-at-an-index-entry"
        "guard-unusual-requests" "guard-voter-wiped-after-a-change" "guard-voter-wiped-alone"
    ),
    kept!("long": "long-last-epoch"),
    kept!("storms":
        "storm-01" "storm-02" "storm-03" "storm-04" "storm-05" "storm-06" "storm-07" "storm-08" "storm-09" "storm-10"
        "storm-11" "storm-12" "storm-13" "storm-14" "storm-15" "storm-16" "storm-17" "storm-18" "storm-19" "storm-20"
        "storm-21" "storm-22" "storm-23" "storm-24" "storm-25" "storm-26" "storm-27" "storm-28" "storm-29" "storm-30"
        "storm-31" "storm-32" "storm-33" "storm-34" "storm-35" "storm-36" "storm-37" "storm-38" "storm-39" "storm-40"
        "storm-41" "storm-42" "storm-43" "storm-44" "storm-45" "storm-46" "storm-47" "storm-48" "storm-49" "storm-50"
        "storm-51" "storm-52" "storm-53" "storm-54" "storm-55" "storm-56" "storm-57" "storm-58" "storm-59" "storm-60"
    ),
    kept!("draws":
        "draw-01" "draw-02" "draw-03" "draw-04" "draw-05" "draw-06" "draw-07" "draw-08" "draw-09" "draw-10" "draw-11"
        "draw-12" "draw-13" "draw-14" "draw-15" "draw-16" "draw-17" "draw-18" "draw-19" "draw-20" "draw-21" "draw-22"
        "draw-23" "draw-24" "draw-25" "draw-26" "draw-27" "draw-28" "draw-29" "draw-30" "draw-31" "draw-32" "draw-33"
        "draw-34" "draw-35" "draw-36" "draw-37" "draw-38" "draw-39" "draw-40" "draw-41" "draw-42" "draw-43" "draw-44"
        "draw-45" "draw-46" "draw-47" "draw-48" "draw-49" "draw-50" "draw-51" "draw-52" "draw-53" "draw-54" "draw-55"
        "draw-56" "draw-57" "draw-58" "draw-59" "draw-60"
    ),
];

/// The scenarios in a folder of `scenarios/kept`.
pub fn kept_names(folder: &str) -> impl Iterator<Item = &'static str> {
    KEPT.iter().filter(move |(own, _)| *own == folder).flat_map(|(_, files)| files.iter().map(|(name, _)| *name))
}

/// The path and the text of a scenario.
pub(super) fn file(name: &str) -> Option<(String, &'static str)> {
    KEPT.iter().find_map(|(folder, files)| {
        let (_, text) = files.iter().find(|(own, _)| *own == name)?;
        Some((format!("scenarios/kept/{folder}/{name}.toml"), *text))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[allow(clippy::disallowed_methods, reason = "it reads the repository")]
    fn each_file_is_listed_under_its_name() {
        for (folder, files) in KEPT {
            let path = format!("{}/../kept/{folder}", env!("CARGO_MANIFEST_DIR"));
            assert_eq!(std::fs::read_dir(path).unwrap().count(), files.len(), "{folder}");
            assert!(files.iter().all(|(name, _)| crate::find(name).unwrap().scenario.name == *name));
        }
    }
}
