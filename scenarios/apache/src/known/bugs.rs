//! The known bugs of Apache Kafka, with their signs and their symptoms.

use reports::{NO_EXCEPTION, NO_NODE_FAILURE};
use scenarios_runner::cluster::derived::signs::{
    CLEARED_WHILE_OFFLINE, CLEARED_WITH_DIRECTORY, METADATA_WITH_HOLE, OPENED_WITH_HOLE, REMOVED_BUT_ELIGIBLE,
    SHARE_FETCH_THROTTLED, SINGLE_VOTER_LOST_BATCH, TASKS_NOT_REPEATED, UNEVEN_REPLICAS, WROTE_UNREGISTERED,
};

/// The parts of one line.
pub(super) type Parts = &'static [&'static str];

/// What shows that a bug has happened, where, and when.
#[derive(Clone, Copy)]
pub(super) enum Sign {
    Logged(Parts),
    /// The second line, if the same node has logged the first one before.
    LoggedAfter(Parts, Parts),
    Derived(&'static str),
    /// A line in the evidence of a violation. Any other violation of the bug's own checks needs it too.
    Evidence(Parts),
    /// The same for a line that a function recognizes.
    EvidenceWith(fn(&str) -> bool),
}

/// Whether a batch has the offset that was due, with zeros in place of its first bytes. A sector can end anywhere in that field.
pub(super) fn has_torn_offset(line: &str) -> bool {
    let offsets = || {
        let (batch, before) = line.split_once(" follows batch ")?;
        let found: u64 = batch.rsplit_once("batch ")?.1.split_once("..=")?.0.parse().ok()?;
        let last: u64 = before.split_once("..=")?.1.split(' ').next()?.parse().ok()?;
        Some((found, last + 1))
    };
    offsets().is_some_and(|(found, due)| found < due && (0..8).any(|kept| due % (1 << (8 * kept)) == found))
}

/// Where the symptoms of a bug can be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    /// In the partitions and groups that its sign names.
    Partition,
    /// The same, and its own checks fail for the node with the sign.
    Replica,
    /// On the node with the sign, and in all partitions of that node.
    Node,
    /// In any transaction, and in what waits for one at the end of the run.
    Transactions,
}

pub(super) struct Bug {
    /// Its ticket, or its name in docs/findings.
    pub(super) name: &'static str,
    pub(super) title: &'static str,
    /// The first release with the fix in each series, ascending. Empty if 4.3.1 has the bug.
    pub(super) fixed_in: &'static [&'static str],
    /// It fails at least one of these checks.
    pub(super) checks: &'static [&'static str],
    /// Further checks that can fail with it. `None` if it loses or changes records, after which any check of those records can.
    pub(super) effects: Option<&'static [&'static str]>,
    pub(super) sign: Sign,
    pub(super) reach: Reach,
}

const OF_NODES: &[&str] = &[NO_EXCEPTION, NO_NODE_FAILURE];

/// These can fail if a broker or a leader does not come back.
const OUTAGE: &[&str] = &[
    "brokers-unfenced",
    "canaries",
    "client-progress",
    "cleanup-progress",
    "converges",
    "high-watermark-at-log-end",
    "isr-full",
    "leader-everywhere",
    "replicas-equal",
    "share-skipped",
    "unresolved-op",
];

pub(super) const BUGS: &[Bug] = &[
    Bug {
        name: "KAFKA-14616",
        title: "a broker keeps the log of a topic that was replaced while it was down",
        fixed_in: &["3.7.0"],
        checks: &["converges"],
        effects: Some(OUTAGE),
        sign: Sign::Logged(&["Unable to start fetching", "InconsistentTopicIdException"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "KAFKA-20322",
        title: "an upgraded coordinator sends markers that older brokers refuse",
        fixed_in: &["4.2.1"],
        checks: &["client-progress", "hanging-transaction", "transactions-decided"],
        effects: Some(&["canaries", "unresolved-op"]),
        sign: Sign::Logged(&["WRITE_TXN_MARKERS with version 2"]),
        reach: Reach::Transactions,
    },
    Bug {
        name: "KAFKA-15489",
        title: "a leader of the quorum that is cut off never resigns",
        fixed_in: &["3.7.0"],
        checks: &["deposed-leader"],
        effects: Some(&[]),
        sign: Sign::Evidence(&["still acted as leader of quorum epoch"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "KAFKA-16541",
        title: "a power loss destroys the file of leader epochs",
        fixed_in: &["3.8.0"],
        checks: OF_NODES,
        effects: Some(OUTAGE),
        sign: Sign::Evidence(&["Malformed line in checkpoint file", "leader-epoch-checkpoint"]),
        reach: Reach::Node,
    },
    Bug {
        name: "KAFKA-16814",
        title: "a broker does not start after a crash while it created a log",
        fixed_in: &["3.7.1"],
        checks: OF_NODES,
        effects: Some(OUTAGE),
        sign: Sign::Evidence(&["does not have a topic ID"]),
        reach: Reach::Node,
    },
    Bug {
        name: "KAFKA-19571",
        title: "a sync meets a move between log directories, and a healthy directory fails",
        fixed_in: &["4.0.2", "4.1.2", "4.2.0"],
        checks: &[NO_NODE_FAILURE],
        effects: Some(OUTAGE),
        sign: Sign::Evidence(&["ClosedChannelException in FileRecords.flush"]),
        reach: Reach::Node,
    },
    Bug {
        name: "directory-change-clears-eligible-leaders",
        title: "a partition loses its eligible leaders when a broker reports the directory of its replica",
        fixed_in: &["4.3.0"],
        checks: &["eligible-leaders"],
        effects: Some(&[]),
        sign: Sign::Derived(CLEARED_WITH_DIRECTORY),
        reach: Reach::Partition,
    },
    Bug {
        name: "KAFKA-20734",
        title: "a partition without a leader never gets the marker of a transaction",
        fixed_in: &[],
        checks: &["aborted-read", "conservation", "hanging-transaction", "torn-transaction", "transform-once"],
        effects: Some(&["canaries", "compacted-last-value", "contiguity", "transactions-decided"]),
        sign: Sign::Logged(&["while trying to send transaction markers", "likely deleted already"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "offline-partition-forgets-its-leaders",
        title: "a partition gets no leader if min.insync.replicas changes while it has none",
        fixed_in: &[],
        checks: &["leader-everywhere"],
        effects: Some(OUTAGE),
        sign: Sign::Derived(CLEARED_WHILE_OFFLINE),
        reach: Reach::Partition,
    },
    Bug {
        name: "coordinator-forgets-assignors",
        title: "a new coordinator knows only the assignor that a group uses",
        fixed_in: &[],
        checks: &["fatal-error"],
        effects: Some(&["canaries"]),
        sign: Sign::Evidence(&["gets the fatal error INCONSISTENT_GROUP_PROTOCOL"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "recovery-deletes-segments",
        title: "an error of the disk during recovery makes a broker delete intact records",
        fixed_in: &[],
        checks: &["committed-truncated", "metadata-leader-completeness", "metadata-truncated", "recovered-log"],
        effects: None,
        sign: Sign::Logged(&["Found invalid offset during recovery"]),
        reach: Reach::Replica,
    },
    Bug {
        name: "unregistered-broker-writes",
        title: "a restarted broker writes in the leader epoch of its former process",
        fixed_in: &[],
        checks: &["log-matching"],
        effects: None,
        sign: Sign::Derived(WROTE_UNREGISTERED),
        reach: Reach::Partition,
    },
    Bug {
        name: "failed-sync-loses-metadata",
        title: "a voter counts the bytes of a failed sync as synced after its restart",
        fixed_in: &[],
        checks: &[
            "metadata-leader-completeness",
            "metadata-log-matching",
            "metadata-truncated",
            "quorum-high-watermark",
        ],
        effects: None,
        sign: Sign::Logged(&["Error while flushing log for __cluster_metadata"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "replaced-reassignment-never-ends",
        title: "a reassignment whose target is replaced both adds and removes a broker",
        fixed_in: &[],
        checks: &["reassignment"],
        effects: Some(&["reassignments-end"]),
        sign: Sign::Evidence(&["without being a replica, or is in both"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "rebuilt-replica-shows-aborted-records",
        title: "a follower that is rebuilt from the object store loses its producers",
        fixed_in: &[],
        checks: &["aborted-read"],
        effects: Some(&[]),
        sign: Sign::Logged(&["Updated the epoch cache from remote tier"]),
        reach: Reach::Replica,
    },
    Bug {
        name: "truncation-deletes-tiered-records",
        title: "a truncation below the local start drops the records in the object store",
        fixed_in: &[],
        checks: &["lost-write"],
        effects: None,
        sign: Sign::Logged(&["Deleted remote log segment", "due to leader-epoch-cache truncation"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "static-member-fences-itself",
        title: "a static member that repeats its first heartbeat gets a fatal error",
        fixed_in: &[],
        checks: &["fatal-error"],
        effects: Some(&[]),
        sign: Sign::Evidence(&["gets the fatal error UNRELEASED_INSTANCE_ID"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "late-registration",
        title: "a late registration of its former process leaves a broker fenced",
        fixed_in: &[],
        checks: &["brokers-unfenced"],
        effects: Some(OUTAGE),
        sign: Sign::Logged(&["heartbeat request but received error STALE_BROKER_EPOCH"]),
        reach: Reach::Node,
    },
    Bug {
        name: "duplicate-log-directories",
        title: "a broker has one log in two directories, and does not start",
        fixed_in: &[],
        checks: OF_NODES,
        effects: Some(OUTAGE),
        sign: Sign::Evidence(&["Duplicate log directories for"]),
        reach: Reach::Node,
    },
    Bug {
        name: "torn-batch-header",
        title: "recovery keeps a batch whose offset a power loss has erased",
        fixed_in: &[],
        checks: &["log-readable"],
        effects: None,
        sign: Sign::EvidenceWith(has_torn_offset),
        reach: Reach::Partition,
    },
    Bug {
        name: "empty-time-index-expires-records",
        title: "retention deletes a new segment whose time index a power loss has erased",
        fixed_in: &[],
        checks: &["deleted-segments"],
        effects: None,
        sign: Sign::Logged(&["largestRecordTimestamp=0) due to log retention time"]),
        reach: Reach::Replica,
    },
    Bug {
        name: "full-time-index",
        title: "a follower or the cleaner stops when it overfills a small time index",
        fixed_in: &[],
        checks: OF_NODES,
        effects: Some(OUTAGE),
        sign: Sign::Evidence(&["in TimeIndex.maybeAppend"]),
        reach: Reach::Node,
    },
    Bug {
        name: "minimum-isr-of-partition-0",
        title: "the controller caps min.insync.replicas by the replicas of another partition",
        fixed_in: &[],
        checks: &["eligible-leaders"],
        effects: Some(&[]),
        sign: Sign::Derived(UNEVEN_REPLICAS),
        reach: Reach::Partition,
    },
    Bug {
        name: "late-isr-change-loses-records",
        title: "a late copy of a refused AlterPartition adds a replica that is behind",
        fixed_in: &[],
        checks: &["isr-complete"],
        effects: None,
        sign: Sign::LoggedAfter(
            &["name=alter-partition]", "isconnect"],
            &["Failed to alter partition", "INELIGIBLE_REPLICA"],
        ),
        reach: Reach::Partition,
    },
    Bug {
        name: "new-replica-repeats-deleted-record",
        title: "a new replica writes the retry of a deleted record again",
        fixed_in: &[],
        checks: &["duplicate"],
        effects: Some(&[]),
        sign: Sign::Evidence(&["(producer-trimmed)"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "share-groups-skip-records",
        title: "a share group that starts at the latest offset skips its first records",
        fixed_in: &[],
        checks: &["share-skipped"],
        effects: Some(&[]),
        sign: Sign::Evidence(&["starts at the latest offset, and no earlier accept or reject"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "uncopied-segments-leave-the-disk",
        title: "after a truncation, local retention deletes segments that were not copied",
        fixed_in: &[],
        checks: &["nonmonotonic-poll"],
        effects: Some(&[]),
        sign: Sign::LoggedAfter(&["Truncating", "below high watermark"], &["due to local log retention"]),
        reach: Reach::Replica,
    },
    Bug {
        name: "recovery-leaves-a-hole",
        title: "recovery keeps a segment although the one before it has lost its end",
        fixed_in: &[],
        checks: &["committed-on-disk", "contiguity", "isr-complete", "log-matching", "lost-write", "replicas-equal"],
        effects: None,
        sign: Sign::Derived(OPENED_WITH_HOLE),
        reach: Reach::Partition,
    },
    Bug {
        name: "index-above-its-limit",
        title: "a broker does not start if an index has more entries than its size allows",
        fixed_in: &[],
        checks: OF_NODES,
        effects: Some(OUTAGE),
        sign: Sign::Evidence(&["IllegalArgumentException in AbstractIndex.resize"]),
        reach: Reach::Node,
    },
    Bug {
        name: "move-is-stopped-while-it-ends",
        title: "a move between log directories is stopped in its last step, so the controller can get the wrong directory",
        fixed_in: &[],
        checks: &[NO_EXCEPTION],
        effects: Some(&[]),
        sign: Sign::Evidence(&["NullPointerException in ReplicaAlterLogDirsThread.updateReassignmentState"]),
        reach: Reach::Node,
    },
    Bug {
        name: "streams-member-misses-its-tasks",
        title: "a streams group does not repeat the tasks of a lost response",
        fixed_in: &[],
        checks: &["canaries"],
        effects: Some(&[]),
        sign: Sign::Derived(TASKS_NOT_REPEATED),
        reach: Reach::Partition,
    },
    Bug {
        name: "voter-truncates-to-its-snapshot",
        title: "a restarted voter exits when it truncates its log to the end of its snapshot",
        fixed_in: &[],
        checks: &[NO_NODE_FAILURE],
        effects: Some(&[]),
        sign: Sign::Evidence(&["Log doesn't have a last fetch epoch and there is a snapshot"]),
        reach: Reach::Node,
    },
    Bug {
        name: "share-fetch-has-no-range",
        title: "a share fetch fails if its first batch begins after the last offset that it may acquire",
        fixed_in: &[],
        checks: &[NO_EXCEPTION],
        effects: Some(&[]),
        sign: Sign::Evidence(&["IllegalArgumentException in SharePartition.acquire"]),
        reach: Reach::Node,
    },
    Bug {
        name: "group-without-protocol-is-converted",
        title: "a member of the new protocol cannot join a classic group before that has chosen its assignor",
        fixed_in: &[],
        checks: &[NO_EXCEPTION],
        effects: Some(&[]),
        sign: Sign::Evidence(&["NoSuchElementException in ConsumerGroup.fromClassicGroup"]),
        reach: Reach::Node,
    },
    Bug {
        name: "removed-replica-stays-eligible",
        title: "a partition gets no leader while a broker that a reassignment has removed is still eligible",
        fixed_in: &[],
        checks: &["leader-everywhere"],
        effects: Some(OUTAGE),
        sign: Sign::Derived(REMOVED_BUT_ELIGIBLE),
        reach: Reach::Partition,
    },
    Bug {
        name: "throttled-share-fetch-drops-records",
        title: "a share fetch that a quota empties counts as a delivery, so records are archived unread",
        fixed_in: &[],
        checks: &["share-skipped"],
        effects: Some(&[]),
        sign: Sign::Derived(SHARE_FETCH_THROTTLED),
        reach: Reach::Partition,
    },
    Bug {
        name: "stop-during-start",
        title: "a node that is stopped while it starts goes on without its quorum, and logs a fatal error",
        fixed_in: &[],
        checks: &[NO_EXCEPTION],
        effects: Some(&[]),
        sign: Sign::Evidence(&["NullPointerException", "raftManager", "is null"]),
        reach: Reach::Node,
    },
    Bug {
        name: "broker-skips-lost-metadata",
        title: "a broker replays its metadata log across a hole that a power loss has left, and keeps wrong metadata",
        fixed_in: &[],
        checks: &[NO_EXCEPTION],
        effects: Some(OUTAGE),
        sign: Sign::Derived(METADATA_WITH_HOLE),
        reach: Reach::Node,
    },
    Bug {
        name: "single-voter-commits-before-sync",
        title: "the only voter commits metadata before it has synced it, and a power loss erases it",
        fixed_in: &[],
        checks: &["metadata-leader-completeness"],
        effects: None,
        sign: Sign::Derived(SINGLE_VOTER_LOST_BATCH),
        reach: Reach::Replica,
    },
    Bug {
        name: "old-session-outlasts-registration",
        title: "after a clean stop, a broker waits for the end of its old session, and gives up its registration before that",
        fixed_in: &[],
        checks: &[NO_NODE_FAILURE],
        effects: Some(OUTAGE),
        sign: Sign::LoggedAfter(&["DUPLICATE_BROKER_REGISTRATION"], &["unable to register with the controller quorum"]),
        reach: Reach::Node,
    },
    // Only the programs in docs/findings can see these three.
    Bug {
        name: "refused-first-batch-is-lost",
        title: "a producer's second batch overtakes its refused first one",
        fixed_in: &[],
        checks: &["command"],
        effects: Some(&[]),
        sign: Sign::Evidence(&["was reported as delivered, but the log has"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "removed-member-commits",
        title: "a removed member of a mixed group commits for another member's partition",
        fixed_in: &[],
        checks: &["command"],
        effects: Some(&[]),
        sign: Sign::Evidence(&["The removed member has committed", "which another member owns"]),
        reach: Reach::Partition,
    },
    Bug {
        name: "static-leader-misses-new-partitions",
        title: "a static leader of a group misses partitions that are added while it restarts",
        fixed_in: &[],
        checks: &["command"],
        effects: Some(&[]),
        sign: Sign::Evidence(&["After 60 s, the only member has"]),
        reach: Reach::Partition,
    },
];
