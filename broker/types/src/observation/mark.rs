//! Marks: rare events that a scenario can require, to prove that a run reached them.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! marks {
    ($($name:literal $mark:ident $meaning:literal $advice:literal,)*) => {
        /// A rare event. Scenarios name it in `[expect] marks`, and a run counts how often it happened.
        ///
        /// Nodes report some marks themselves. The simulated world derives the others from observations and from what
        /// clients received.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
        pub enum Mark {
            $(#[doc = $meaning] $mark,)*
        }

        impl Mark {
            /// Every mark, in the order of the documentation.
            pub const ALL: &[Mark] = &[$(Mark::$mark,)*];

            /// The name in scenario files and reports.
            #[must_use]
            pub fn name(self) -> &'static str {
                match self { $(Mark::$mark => $name,)* }
            }

            /// What happened, as a sentence without a full stop.
            #[must_use]
            pub fn meaning(self) -> &'static str {
                match self { $(Mark::$mark => $meaning,)* }
            }

            /// How a scenario can reach it: a request without a full stop.
            #[must_use]
            pub fn advice(self) -> &'static str {
                match self { $(Mark::$mark => $advice,)* }
            }
        }
    };
}

marks! {
    "leader-elected" LeaderElected "a partition got a new leader"
        "stop or isolate the leader of a partition for longer than `broker.session.timeout.ms` (9 s)",
    "unclean-leader-elected" UncleanLeaderElected "a partition got a leader that was neither in the ISR nor eligible"
        "set `unclean.leader.election.enable`, and stop all in-sync replicas of a partition",
    "epoch-bumped" EpochBumped "a partition's leader epoch increased"
        "stop or isolate the leader of a partition for longer than `broker.session.timeout.ms` (9 s)",
    "controller-elected" ControllerElected "a controller won an election after the first one"
        "stop or isolate `active-controller` for some seconds",
    "quorum-resigned" QuorumResigned "the leader of the metadata quorum resigned"
        "isolate `active-controller` from the other controllers for some seconds",
    "isr-shrunk" IsrShrunk "an ISR lost a member"
        "stop or isolate a broker for longer than `broker.session.timeout.ms` (9 s), or slow it down for longer than `replica.lag.time.max.ms`",
    "isr-expanded" IsrExpanded "an ISR got a member back"
        "let a broker return that has left an ISR, at least some seconds before the end of the run",
    "isr-rejected" IsrRejected "the controller rejected an ISR change"
        "delay AlterPartition requests while the controller changes the same partition",
    "below-min-isr" BelowMinIsr "a produce request failed because too few replicas were in sync"
        "stop so many replicas that fewer than `min.insync.replicas` are left, and produce with acks=all",
    "broker-registered" BrokerRegistered "a broker registered again"
        "restart a broker, and let the run continue until it is back",
    "broker-fenced" BrokerFenced "the controller fenced a broker"
        "stop or isolate a broker for longer than `broker.session.timeout.ms` (9 s)",
    "broker-unfenced" BrokerUnfenced "the controller unfenced a broker"
        "let a fenced broker return before the end of the run",
    "controlled-shutdown" ControlledShutdown "a broker handed over its partitions and shut down"
        "use `shutdown` instead of `crash`",
    "log-truncated" LogTruncated "a replica truncated its log"
        "produce with acks=1 over slow links between brokers, and crash the leader",
    "torn-tail-truncated" TornTailTruncated "recovery removed a torn end of a log after a crash"
        "use `power-loss` on a broker that is being written to",
    "log-dir-failed" LogDirFailed "a log directory went offline"
        "use `sync-error` or `write-error` on a broker",
    "fetched-batch-refused" FetchedBatchRefused "a follower refused a batch that does not continue its log"
        "delay Fetch responses while the leader of a partition changes",
    "duplicate-batch" DuplicateBatch "a leader recognized a batch that a producer sent twice"
        "drop Produce responses of an idempotent producer",
    "offset-out-of-range" OffsetOutOfRange "a consumer asked for an offset outside the log"
        "let a consumer read from a leader that has lost records: unclean elections, or acks=1 and a power loss",
    "delivery-timed-out" DeliveryTimedOut "a producer gave up on a record after its delivery timeout"
        "leave a partition without a leader for longer than `delivery.timeout.ms` (2 min)",
    "topic-deleted" TopicDeleted "a topic was deleted"
        "use `delete-topic`, or the workload `admin-churn`",
    "coordinator-moved" CoordinatorMoved "another broker became the coordinator of groups or transactions"
        "stop `coordinator(group G)` or `coordinator(transaction T)` for longer than `broker.session.timeout.ms` (9 s)",
    "offset-expired" OffsetExpired "a coordinator deleted committed offsets that were too old"
        "set `offsets.retention.minutes` to a value shorter than the run, and leave a group empty",
    "rebalance" Rebalance "a group distributed its partitions again"
        "let a member join, leave or restart while the group is consuming",
    "transaction-committed" TransactionCommitted "a transaction was committed"
        "use a workload with transactions, and let the run continue until one has committed",
    "transaction-aborted" TransactionAborted "a transaction was aborted"
        "set `abort` in a workload with transactions, or let a transaction time out",
    "producer-fenced" ProducerFenced "a transactional producer learned that it may not write any more"
        "pause a member of a group with `consume-transform-produce` until another producer has taken its place",
    "producer-epoch-bumped" ProducerEpochBumped "an idempotent producer started a new epoch after an error"
        "let a record of an idempotent producer time out",
    "producer-id-replaced" ProducerIdReplaced "a transactional id got a new producer id, because the epochs of the old one were used up"
        "start a transactional producer close to the last epoch of its producer id",
    "eligible-leader-elected" EligibleLeaderElected "a partition with an empty ISR got a leader from its eligible replicas"
        "shut down or isolate all replicas of a partition, one after the other, and let them return",
    "segments-expired" SegmentsExpired "retention removed the oldest segments of a log"
        "set `retention.ms` or `retention.bytes`, `segment.ms` and `log.retention.check.interval.ms` to small values",
    "log-cleaned" LogCleaned "the log cleaner rewrote segments"
        "set `cleanup.policy` to `compact`, and `segment.ms` and `log.cleaner.backoff.ms` to small values",
    "snapshot-loaded" SnapshotLoaded "a node started from its snapshot of the metadata"
        "set `metadata.log.max.snapshot.interval.ms` to a few seconds, and restart a node",
    "snapshot-fetched" SnapshotFetched "a node was behind the start of the metadata log, and copied the leader's snapshot"
        "set `metadata.log.max.snapshot.interval.ms` and `metadata.max.retention.ms` to a few seconds, and stop a node for longer",
    "replication-throttled" ReplicationThrottled "a replica outside the ISR had to wait for a replication throttle"
        "set `leader.replication.throttled.rate` and a topic's `leader.replication.throttled.replicas`, and move a partition",
    "voters-changed" VotersChanged "the leader of the metadata quorum added or removed a voter"
        "use `remove-voter` on one of several controllers, and then `add-voter`",
    "broker-unregistered" BrokerUnregistered "a broker was removed from the cluster"
        "use `remove-broker` on one of several brokers",
    "replica-offline" ReplicaOffline "a replica went offline with its log directory, and its broker went on"
        "set `log-dirs = 2` in `[cluster]`, and use `write-error` with `directory = 2`",
    "replica-moved" ReplicaMoved "a replica moved to another log directory of its broker"
        "set `log-dirs = 2` in `[cluster]`, and use `move-replicas`",
    "segment-copied" SegmentCopied "a leader copied a segment to the object store"
        "set `remote.storage.enable` on a topic, and `segment.ms` and `remote.log.manager.task.interval.ms` to small values",
    "remote-read" RemoteRead "a broker read records from the object store for a consumer"
        "set `remote.storage.enable` and a small `local.retention.ms` on a topic, and read it from its beginning",
    "rebuilt-from-store" RebuiltFromStore "a follower skipped the records that its leader has only in the object store"
        "set `remote.storage.enable` and a small `local.retention.ms` on a topic, and move a partition or wipe a broker",
    "record-redelivered" RecordRedelivered "a share group got a record again"
        "use `share-consume` with `release`",
    "lock-expired" LockExpired "a member of a share group held a record for too long"
        "use `share-consume` with `stall`, and a small `group.share.record.lock.duration.ms`",
    "delivery-limit" DeliveryLimit "a share group gave up a record after its last delivery"
        "use `share-consume` with a large `release`",
    "share-write-failed" ShareWriteFailed "a leader could not store what a share group had consumed"
        "drop WriteShareGroupState requests for more than 10 s",
    "share-state-pruned" ShareStatePruned "a share coordinator moved the start of its log"
        "set `share.coordinator.state.topic.prune.interval.ms` and `share.coordinator.snapshot.update.records.per.snapshot` to small values",
    "standby-assigned" StandbyAssigned "a member of a streams group got a standby task"
        "set `group.streams.num.standby.replicas`, and let two members consume with the protocol `streams`",
}

impl fmt::Display for Mark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
