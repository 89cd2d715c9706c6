//! Every check: its stable name, the guarantee it checks, and the source of that guarantee.

use checker_histories::CheckResult;

/// The evidence that a check uses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Evidence {
    /// The history of client operations.
    BlackBox,
    /// What brokers and controllers report while the run goes on, and each request of a client.
    WhiteBox,
    /// The state of the cluster at the end, after all faults.
    End,
}

/// What a run can show of its brokers. That depends on their software.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Insight {
    /// What they have answered to clients.
    History,
    /// Their files, and the messages that they send.
    FilesAndMessages,
    /// The moment at which a leader of the quorum gives up.
    Resignations,
    /// What only a node knows, and the exact moment of its decisions.
    Memory,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CheckInfo {
    /// The stable name, used in scenario files and reports.
    pub id: &'static str,
    /// What has happened if the check fails, without the period at the end.
    pub failure: &'static str,
    /// What Kafka guarantees, in one sentence.
    pub guarantee: &'static str,
    /// The KIPs, APIs and settings behind the guarantee.
    pub source: &'static str,
    /// The evidence that the check uses.
    pub evidence: Evidence,
    /// Without this, the check is off.
    pub needs: Insight,
    /// A finding is a loss of records.
    pub is_loss: bool,
    /// Its index in [`CHECKS`].
    pub(crate) position: usize,
}

impl CheckInfo {
    /// The check named `id`.
    #[must_use]
    pub fn find(id: &str) -> Option<&'static CheckInfo> {
        CHECKS.iter().find(|check| check.id == id)
    }

    /// Whether it depends on several logs, so that it is not judged within the reach of a legal loss.
    #[must_use]
    pub fn is_promise(&self) -> bool {
        PROMISES.iter().any(|promise| promise.position == self.position)
    }
}

const PROMISES: &[&CheckInfo] = &[
    CONTIGUITY,
    POLL_SKIP,
    ABORTED_READ,
    PRECOMMITTED_READ,
    TORN_TRANSACTION,
    HANGING_TRANSACTION,
    TRANSACTION_CYCLE,
    ZOMBIE_WRITE,
    INITIALISED_EPOCHS,
    ABORTED_OFFSET,
    TRANSFORM_ONCE,
    COMPACTED_LAST_VALUE,
    CONSERVATION,
    GROUP_DELIVERY,
    SHARE_SETTLED,
    SHARE_SKIPPED,
    DOUBLE_OWNERSHIP,
    STALE_COMMIT,
    LOST_OFFSET,
    LINEARIZABLE_OFFSET,
    UNRESOLVED_OP,
    CLIENT_PROGRESS,
    TRANSACTION_MARKERS,
    TRANSACTION_DATA,
    TRANSACTION_TIMEOUT,
    TRANSACTIONS_DECIDED,
    FATAL_ERROR,
    CANARIES,
];

/// The checks whose deadlines for a recovery hold while its fault lasts.
pub const RECOVERY_CHECKS: [&str; 8] = [
    CONTROLLER_ELECTION.id,
    CONTROLLER_HANDOVER.id,
    BROKER_FENCING.id,
    LEADER_FAILOVER.id,
    ISR_SHRINK.id,
    CONTROLLED_SHUTDOWN.id,
    COORDINATOR_FAILOVER.id,
    PREFERRED_LEADER.id,
];

macro_rules! checks {
    (@is_loss) => { false };
    (@is_loss loss) => { true };
    ($($constant:ident = $evidence:ident($needs:ident) $id:literal $($loss:ident)?, $failure:literal, $guarantee:literal, $source:literal;)*) => {
        #[allow(non_camel_case_types, clippy::upper_case_acronyms)]
        enum Position { $($constant),* }
        $(pub(crate) const $constant: &CheckInfo = &CheckInfo {
            id: $id,
            failure: $failure,
            guarantee: $guarantee,
            source: $source,
            evidence: Evidence::$evidence,
            needs: Insight::$needs,
            is_loss: checks!(@is_loss $($loss)?),
            position: Position::$constant as usize,
        };)*
        /// All checks: those of the history, of observations, and of the end.
        pub const CHECKS: &[CheckInfo] = &[$(*$constant),*];
    };
}

checks! {
    LOST_WRITE = BlackBox(History) "lost-write" loss,
        "An acknowledged record is gone",
        "An acknowledged record is never lost: no consumer reads past its offset without receiving it.",
        "Kafka design, replication; KIP-101, KIP-966";
    UNSEEN = BlackBox(History) "unseen" loss,
        "An acknowledged record is missing at the end",
        "An acknowledged record is found when the log is read to its end.",
        "Kafka design, replication; KIP-966";
    DIRTY_READ = BlackBox(History) "dirty-read" loss,
        "A record that a consumer had read is gone",
        "A record that a consumer received is committed: it does not disappear later.",
        "high watermark; KIP-101, KIP-966 (ConsistentRead)";
    INCONSISTENT_OFFSET = BlackBox(History) "inconsistent-offset" loss,
        "Readers got different records at the same offset",
        "An offset has the same record for every reader, at any time.",
        "KIP-101, KIP-279, KIP-320";
    FAILED_WRITE_READ = BlackBox(History) "failed-write-read",
        "A rejected record was read",
        "A record that was rejected is never read.",
        "produce error codes without effect";
    DUPLICATE = BlackBox(History) "duplicate",
        "A record was written twice",
        "A record of an idempotent producer is written once, even if the producer retries.",
        "KIP-98, KIP-360";
    CONTIGUITY = BlackBox(History) "contiguity",
        "A fetch left out or repeated a record",
        "A fetch returns all visible records in its range, once and in order, and none before its position.",
        "Fetch API";
    POLL_SKIP = BlackBox(History) "poll-skip",
        "A consumer skipped a record",
        "A consumer that does not seek receives every record between two polls.",
        "KafkaConsumer position";
    NONMONOTONIC_POLL = BlackBox(History) "nonmonotonic-poll",
        "A consumer went back to an earlier offset",
        "A consumer that does not seek never goes back to an earlier offset.",
        "KafkaConsumer position";
    NONMONOTONIC_SEND = BlackBox(History) "nonmonotonic-send",
        "Records of one producer are in the wrong order",
        "Records from one producer to one partition are stored in the order in which they were sent.",
        "KIP-98; max.in.flight.requests.per.connection";
    GARBAGE_READ = BlackBox(History) "garbage-read",
        "A consumer read a record that no producer sent",
        "Every record that is read was sent to that partition.",
        "Kafka design";
    FUTURE_READ = BlackBox(History) "future-read",
        "A record was read before it was sent",
        "No record is read before it is sent.",
        "real time";
    RECORD_INTEGRITY = BlackBox(History) "record-integrity",
        "A record changed between the producer and the consumer",
        "A record is read exactly as it was sent: key, value, headers and timestamp.",
        "record format v2, CRC-32C";
    ISOLATION_BOUND = BlackBox(History) "isolation-bound",
        "A fetch returned records that are not committed yet",
        "A fetch returns only records below its high watermark, with read_committed below its last stable offset, and log start <= last stable offset <= high watermark.",
        "Fetch API; KIP-98";
    STALE_POLL = BlackBox(History) "stale-poll",
        "A leader did not show an acknowledged record",
        "The high watermark in a current leader's fetch response covers every record that was acknowledged before the fetch.",
        "KIP-207; acks=all";
    APPEND_ORDER = BlackBox(History) "l1-append-order",
        "A later record has a lower offset",
        "A record that was acknowledged before another one was sent has the lower offset.",
        "linearizability of appends; acks=all";
    END_READS = BlackBox(History) "l2-end-reads",
        "A leader returned a wrong log end",
        "The log end that a current leader returns covers every record acknowledged before the request, and none sent after the response.",
        "ListOffsets; KIP-207";
    END_MONOTONE = BlackBox(History) "l3-end-monotone",
        "The log end moved back",
        "The log end never moves back, even if the leader changes.",
        "ListOffsets; KIP-207";
    LOG_START = BlackBox(History) "l4-log-start",
        "The start of a log moved back",
        "The start of a broker's log never moves back and is never above the high watermark.",
        "Fetch API; KIP-107";
    ABORTED_READ = BlackBox(History) "aborted-read",
        "A consumer read a record of an aborted transaction",
        "With read_committed, a consumer receives no record of an aborted transaction.",
        "KIP-98";
    PRECOMMITTED_READ = BlackBox(History) "precommitted-read",
        "A consumer read a record of an open transaction",
        "With read_committed, a consumer receives no record of a transaction before its producer commits it.",
        "KIP-98";
    TORN_TRANSACTION = BlackBox(History) "torn-transaction" loss,
        "Only a part of a transaction is readable",
        "In the end, all records of a transaction are readable, or none.",
        "KIP-98; KIP-890";
    HANGING_TRANSACTION = BlackBox(History) "hanging-transaction",
        "A transaction stays open although its producer has ended it",
        "After all transactions have ended or timed out, consumers with read_committed can read each partition to its end.",
        "KIP-98; KIP-890";
    TRANSACTION_CYCLE = BlackBox(History) "transaction-cycle",
        "Transactions depend on each other in a circle",
        "A transaction is read only after its commit, and reads nothing from transactions that started after that.",
        "KIP-98; read_committed";
    ZOMBIE_WRITE = BlackBox(History) "zombie-write",
        "A fenced producer wrote a record",
        "After a producer is initialized, no request of an earlier producer with its transactional id takes effect.",
        "KIP-98, KIP-360; transactional.id";
    INITIALISED_EPOCHS = BlackBox(History) "initialised-epochs",
        "A new producer did not get a higher epoch",
        "Each initialization of a transactional id returns a higher epoch than before, or a new producer id.",
        "KIP-98, KIP-360, KIP-890";
    ABORTED_OFFSET = BlackBox(History) "aborted-offset",
        "The offset of an aborted transaction took effect",
        "An offset that was committed in a transaction takes effect only if the transaction commits.",
        "KIP-98, KIP-447";
    TRANSFORM_ONCE = BlackBox(History) "transform-once",
        "A record was not processed exactly once",
        "In exactly-once processing, every input below the group's committed offset has exactly one output, in order, and inputs above it have none.",
        "KIP-98, KIP-447; exactly-once processing";
    COMPACTED_LAST_VALUE = BlackBox(History) "compacted-last-value",
        "Compaction removed the last value of a key",
        "Compaction keeps the last committed record of every key.",
        "log compaction; KIP-98";
    CONSERVATION = BlackBox(History) "conservation",
        "Transfers changed the sum of all accounts",
        "Transfers in transactions do not change the sum of all accounts.",
        "KIP-98";
    GROUP_DELIVERY = BlackBox(History) "group-delivery",
        "A group skipped an acknowledged record",
        "Every acknowledged record below a group's committed offset was delivered to a member of the group.",
        "KafkaConsumer, at-least-once; OffsetCommit";
    DOUBLE_OWNERSHIP = BlackBox(History) "double-ownership",
        "Two members of a group owned the same partition",
        "Two members of a group never own a partition in the same generation, and a former owner cannot commit after the next one has taken over.",
        "KIP-429, KIP-848; ILLEGAL_GENERATION, STALE_MEMBER_EPOCH";
    STALE_COMMIT = BlackBox(History) "stale-commit",
        "A former member of a group committed an offset",
        "Commits with an old generation fail, except in a KIP-848 group for partitions that the member has kept since then. No two members commit the same records in transactions.",
        "KIP-447, KIP-848, KIP-1251; ILLEGAL_GENERATION, STALE_MEMBER_EPOCH";
    LOST_OFFSET = BlackBox(History) "lost-offset",
        "A group lost a committed offset",
        "A group that asks for its committed offset gets the last one.",
        "OffsetFetch; KIP-447 (require_stable)";
    LINEARIZABLE_OFFSET = BlackBox(History) "linearizable-offset",
        "A group got an old offset",
        "A group's committed offset is linearizable: with require_stable, a fetch returns the last commit.",
        "KIP-447; OffsetFetch";
    LINEARIZABLE_TOPIC = BlackBox(History) "linearizable-topic",
        "A response about a topic is wrong",
        "Topic requests to the active controller are linearizable: each takes effect at one moment between request and response.",
        "KIP-500; CreateTopics, DeleteTopics, CreatePartitions";
    METADATA_ANSWERS = BlackBox(History) "metadata-answers",
        "A broker returned outdated metadata",
        "A broker's metadata never goes back to an older leader epoch or to fewer partitions, and all brokers name the same leader for an epoch.",
        "Metadata; KIP-320, KIP-500";
    CONFIG_ANSWERS = BlackBox(History) "config-answers",
        "A broker returned an old configuration value",
        "After a broker has returned a configuration value, it never returns an older one.",
        "DescribeConfigs, IncrementalAlterConfigs; KIP-339, KIP-500";
    PRODUCER_ID_ONCE = BlackBox(History) "producer-id-once",
        "Two producers got the same producer id",
        "No two producers get the same producer id.",
        "KIP-98, KIP-730";
    UNRESOLVED_OP = BlackBox(History) "unresolved-op",
        "A client's request never returned",
        "Every client operation returns within its timeout, with success or an error.",
        "delivery.timeout.ms, default.api.timeout.ms";
    CLIENT_PROGRESS = BlackBox(History) "client-progress",
        "Clients were stuck although no fault was active",
        "While no fault is active, reads, writes, commits, rebalances and transactions complete in time, also if \
         nodes have different versions.",
        "broker.session.timeout.ms, request.timeout.ms, session.timeout.ms, max.poll.interval.ms";

    LEADER_PER_EPOCH = WhiteBox(FilesAndMessages) "leader-per-epoch",
        "Two processes led a partition in the same epoch",
        "Only one broker appends to a partition as leader of a leader epoch, and it does not continue after a restart.",
        "KIP-101, KIP-320; KIP-631";
    DEPOSED_LEADER = WhiteBox(Resignations) "deposed-leader",
        "A leader kept its role after it was replaced",
        "A broker stops leading once its metadata has a later leader epoch, and a leader of the quorum resigns if a majority follows another one.",
        "KIP-631; controller.quorum.fetch.timeout.ms";
    LEADER_COMPLETENESS = WhiteBox(FilesAndMessages) "leader-completeness" loss,
        "A new leader lacks a committed record",
        "A leader elected from the ISR has every committed record.",
        "ISR replication; KIP-966 (LeaderCompleteness)";
    COMMITTED_TRUNCATED = WhiteBox(FilesAndMessages) "committed-truncated" loss,
        "A replica removed a committed record",
        "A member of the ISR never truncates a committed record.",
        "KIP-101, KIP-279, KIP-320";
    LOG_MATCHING = WhiteBox(FilesAndMessages) "log-matching" loss,
        "Replicas have different records at the same offset",
        "Replicas have the same records below their high watermarks, and an offset and a leader epoch identify one batch.",
        "KIP-101, KIP-279 (LogMatching)";
    ACK_RULE = WhiteBox(FilesAndMessages) "ack-rule",
        "A record was acknowledged before it was replicated",
        "acks=all succeeds only for records below the high watermark, while the ISR has at least min.insync.replicas members.",
        "acks=all; KIP-966";
    COMMIT_PROGRESS = WhiteBox(Memory) "commit-progress",
        "A partition stopped committing records",
        "While a partition's leader and min.insync.replicas members of its ISR work, it commits new records in time, even if other nodes fail.",
        "acks=all; broker.session.timeout.ms, replica.lag.time.max.ms, replica.fetch.wait.max.ms";
    CONTROLLER_ELECTION = WhiteBox(FilesAndMessages) "controller-election",
        "The quorum did not elect a controller in time",
        "While a majority of the voters is running and connected, the quorum replaces a failed controller in time.",
        "controller.quorum.fetch.timeout.ms, controller.quorum.election.timeout.ms; KIP-595, KIP-996";
    CONTROLLER_HANDOVER = WhiteBox(Memory) "controller-handover",
        "The voters ignored that the controller had left",
        "When the controller resigns or shuts down, a voter starts an election without waiting for its fetch timeout.",
        "EndQuorumEpoch, controller.quorum.election.backoff.max.ms; KIP-595";
    BROKER_FENCING = WhiteBox(FilesAndMessages) "broker-fencing",
        "A silent broker was not fenced in time",
        "A working controller fences a broker that has sent no heartbeat for a session, also after a failover.",
        "broker.session.timeout.ms; KIP-631";
    LEADER_FAILOVER = WhiteBox(Memory) "leader-failover",
        "A partition did not get a new leader in time",
        "If a partition has no leader and a replica may lead, the controller elects one, which takes over at once.",
        "KIP-631, KIP-966";
    ISR_SHRINK = WhiteBox(Memory) "isr-shrink",
        "A lagging follower stayed in the ISR for too long",
        "A leader that can reach the controller removes a lagging follower from the ISR in time.",
        "replica.lag.time.max.ms; KIP-497";
    CONTROLLED_SHUTDOWN = WhiteBox(FilesAndMessages) "controlled-shutdown",
        "A controlled shutdown did not finish in time",
        "A broker that shuts down hands over its partitions, and may stop as soon as all active brokers know of that.",
        "controlled.shutdown.enable, broker.heartbeat.interval.ms; KIP-631, KIP-841";
    COORDINATOR_FAILOVER = WhiteBox(Memory) "coordinator-failover",
        "A new coordinator did not take over in time",
        "A leader that can commit to a group, transaction or share state partition loads it and coordinates in time.",
        "KIP-98, KIP-848, KIP-932";
    PREFERRED_LEADER = WhiteBox(FilesAndMessages) "preferred-leader",
        "The preferred leader was not restored in time",
        "A working controller elects a preferred leader that is in the ISR within one check interval.",
        "auto.leader.rebalance.enable, leader.imbalance.check.interval.seconds";
    ANSWER_IN_TIME = WhiteBox(Memory) "answer-in-time",
        "A broker answered too late",
        "A broker that works answers each request within the timeout in the request.",
        "timeout_ms of Produce and CreateTopics, max_wait_ms of Fetch";
    ERROR_REASON = WhiteBox(Memory) "error-reason",
        "A client got an error without a reason",
        "Each error code in a response has a reason in the run: a fault, a change of the cluster, or the request itself.",
        "the error codes of Kafka's protocol";
    PROMPT_ANSWER = WhiteBox(Memory) "prompt-answer",
        "An undisturbed cluster was slow",
        "While nothing is disturbed, a request or a new leader waits no longer than the network and the disks need.",
        "delayed operations complete as soon as their condition holds";
    FETCH_PROGRESS = WhiteBox(Memory) "fetch-progress",
        "A partition of a consumer or a follower starved",
        "While nothing is disturbed, each partition of a consumer that has records to read advances, however slow the consumer is. So does each follower outside the ISR, unless it is throttled.",
        "KIP-74; remote.fetch.max.wait.ms";
    CALM_CLUSTER = WhiteBox(Memory) "calm-cluster",
        "An undisturbed cluster acted as after a fault",
        "While nothing is disturbed, no controller is replaced, no broker is fenced, and no ISR loses a replica. A broker that shuts down hands over its partitions first.",
        "controller.quorum.fetch.timeout.ms, broker.session.timeout.ms, replica.lag.time.max.ms";
    EXPIRY_PROGRESS = WhiteBox(Memory) "expiry-progress",
        "A broker kept what had expired",
        "While nothing is disturbed, brokers delete empty groups, idle transactional ids and idle producers after their time.",
        "offsets.retention.minutes, transactional.id.expiration.ms, producer.id.expiration.ms; KIP-211";
    NODE_STATE = WhiteBox(Memory) "node-state",
        "The state of a node contradicts its log",
        "A replica's offsets, epochs and producers follow from its log, also after a restart. What a node counts as synced, committed or refused is so. Its roles are the registered ones, and nodes at one metadata offset have the same metadata.",
        "KIP-101, KIP-98, KIP-631; recovery-point-offset-checkpoint";
    REMOTE_COPY = WhiteBox(Memory) "remote-copy",
        "A segment in the object store differs from the log",
        "A finished copy has the committed batches of its offsets and no open transaction. Its epochs, producers and aborted transactions follow from the log.",
        "KIP-405";
    LOCAL_DELETION = WhiteBox(Memory) "local-deletion",
        "Records left a disk too early",
        "A segment of a tiered log leaves a disk only if the store has these records, of these leader epochs, the broker can read it, and local retention allows it.",
        "local.retention.ms, local.retention.bytes; KIP-405";
    REMOTE_HOLE = WhiteBox(Memory) "remote-hole",
        "Records of a tiered log are in neither tier",
        "The store has each record that a replica lacks on its disk. A log start rises only as far as retention or DeleteRecords allow, and before objects go.",
        "KIP-405, KIP-950";
    REMOTE_METADATA = WhiteBox(Memory) "remote-metadata",
        "The object store contradicts its metadata",
        "A segment changes its state only forwards. Its objects come after the start of its copy, stay until the start of its deletion, and are gone at its end.",
        "__remote_log_metadata; KIP-405";
    REMOTE_PROGRESS = WhiteBox(Memory) "remote-progress",
        "Tiered storage leaves work undone",
        "After faults end, closed segments are copied, both retentions hold, and the store keeps nothing that is expired, half deleted or of a deleted topic.",
        "KIP-405, KIP-950";
    SHARE_HOLDER = WhiteBox(Memory) "share-holder",
        "A leader handed out a record that was not available",
        "From its load on, a leader hands out a record again only after a stored release, the end of the session, or a full lock time.",
        "share.record.lock.duration.ms; KIP-932, KIP-1222";
    SHARE_COUNTS = WhiteBox(Memory) "share-counts",
        "A delivery count is wrong",
        "Each acquisition adds one to the loaded count. A record that fails is archived exactly when it has reached the limit.",
        "share.delivery.count.limit; KIP-932";
    SHARE_RECORDS = WhiteBox(FilesAndMessages) "share-records",
        "A share group got the wrong records",
        "Acquired offsets come with the batches of the leader's log, between its start and its high watermark. With read_committed, they are stable and not aborted.",
        "share.isolation.level; KIP-932";
    SHARE_ANSWERS = WhiteBox(Memory) "share-answers",
        "A share consumer got a wrong answer",
        "An acknowledgement succeeds only from the holder and once it is stored, or below the start. A holder is not refused, an open session stays known, and a lag fits a stored state.",
        "ShareAcknowledge; KIP-932, KIP-1226";
    SHARE_STATE = WhiteBox(Memory) "share-state",
        "The stored state of a share group went back",
        "Between resets, epochs and the start never fall, settled records stay settled, and no older leader writes after a read. A leader serves from a stored state.",
        "__share_group_state; KIP-932";
    SHARE_PROGRESS = WhiteBox(Memory) "share-progress",
        "A share partition is stuck",
        "In a fault-free cluster, a lock ends on time, and an available record reaches a waiting member unless the window is full. No partition of a member starves.",
        "share.partition.max.record.locks; KIP-932";
    SHARE_SETTLED = WhiteBox(FilesAndMessages) "share-settled",
        "A settled record was delivered again",
        "After an accept or a reject has succeeded, no later fetch acquires the record, except at a deposed leader.",
        "KIP-932";
    SHARE_SKIPPED = WhiteBox(FilesAndMessages) "share-skipped",
        "A share group skipped a record",
        "After the faults, each committed record from the group's first start on was accepted, rejected or delivered up to the limit, unless it was deleted, compacted or aborted.",
        "share.auto.offset.reset; KIP-932";
    FETCH_SIZE = WhiteBox(FilesAndMessages) "fetch-size",
        "A fetch response is larger than requested",
        "A fetch response has no more bytes than the request allows, unless its first batch alone is larger.",
        "fetch.max.bytes, max.partition.fetch.bytes; KIP-74";
    HIGH_WATERMARK = WhiteBox(FilesAndMessages) "high-watermark",
        "A high watermark is above what is replicated",
        "All records below a leader's high watermark are on every member of the ISR, and a follower's high watermark is never above a leader's.",
        "KIP-497, KIP-966";
    HIGH_WATERMARK_MONOTONE = WhiteBox(Memory) "high-watermark-monotone",
        "A leader's high watermark moved back",
        "A leader's high watermark never decreases within its leader epoch.",
        "KIP-207, KIP-966";
    LEADER_IN_ISR = WhiteBox(FilesAndMessages) "leader-in-isr",
        "A leader is not in its ISR",
        "A partition's leader is in its ISR.",
        "KIP-497, KIP-631";
    REASSIGNMENT = WhiteBox(FilesAndMessages) "reassignment",
        "A reassignment changed the replicas wrongly",
        "Replicas are added only by a reassignment, and removed only at its end, in a new leader epoch. It ends when the new ones are in the ISR, or when it is cancelled.",
        "KIP-455";
    LOG_DIRECTORIES = WhiteBox(Memory) "log-directories",
        "A broker has mishandled a log directory",
        "A failed directory takes only its own replicas offline, and these soon lead no more. Nor does a replica whose disk hangs or cannot read. Foreign files stay.",
        "KIP-858";
    ISR_OF_REPLICAS = WhiteBox(FilesAndMessages) "isr-of-replicas",
        "An ISR is invalid",
        "The members of an ISR are replicas, each listed once. It is empty only with eligible leader replicas.",
        "KIP-497, KIP-966";
    ISR_UNFENCED = WhiteBox(FilesAndMessages) "isr-unfenced",
        "A fenced broker is in an ISR",
        "A fenced broker does not join an ISR, and leaves it unless it is the last member.",
        "KIP-841, KIP-903";
    CLEAN_ELECTION = WhiteBox(FilesAndMessages) "clean-election" loss,
        "A new leader was not in the ISR",
        "A new leader comes from the ISR, else from the eligible replicas, else is the last leader, unless unclean elections are enabled.",
        "unclean.leader.election.enable; KIP-966";
    ELIGIBLE_LEADERS = WhiteBox(FilesAndMessages) "eligible-leaders",
        "The eligible leaders of a partition are wrong",
        "Replicas that leave an ISR below min.insync.replicas stay eligible until an unclean shutdown, and have all committed records.",
        "KIP-966";
    REGISTRATION_EPOCHS = WhiteBox(FilesAndMessages) "registration-epochs",
        "The epochs of a partition are wrong",
        "Every change of a partition increases its partition epoch by one, every change of its leader also increases the leader epoch by one, and neither ever decreases.",
        "KIP-320, KIP-497";
    REGISTRATION_AGREEMENT = WhiteBox(FilesAndMessages) "registration-agreement",
        "Nodes have different metadata",
        "All nodes have the same metadata: a partition epoch stands for one leader, one ISR and one set of replicas.",
        "KIP-500, KIP-631 (state machine safety)";
    BROKER_EPOCHS = WhiteBox(FilesAndMessages) "broker-epochs",
        "A broker registered with a wrong epoch",
        "Every registration of a broker has a higher broker epoch than the one before, which was fenced first.",
        "KIP-631, KIP-841";
    QUORUM_LEADER_PER_EPOCH = WhiteBox(FilesAndMessages) "quorum-leader-per-epoch",
        "Two controllers led in the same epoch",
        "A quorum epoch has at most one leader, and all nodes agree on it.",
        "KIP-595 (NeverTwoLeadersInSameEpoch)";
    QUORUM_VOTE = WhiteBox(FilesAndMessages) "quorum-vote",
        "A controller voted twice in an epoch",
        "A voter votes for one candidate in a quorum epoch, even if it restarts.",
        "KIP-595, KIP-996";
    QUORUM_EPOCH_MONOTONE = WhiteBox(FilesAndMessages) "quorum-epoch-monotone",
        "A controller went back to an earlier epoch",
        "A node's quorum epoch never decreases, even if it restarts.",
        "KIP-595 (MonotonicEpoch)";
    QUORUM_HIGH_WATERMARK = WhiteBox(FilesAndMessages) "quorum-high-watermark",
        "Metadata counted as committed too early",
        "Committed metadata is on a majority of the voters and includes a record of the leader's own epoch, and the high watermark never moves back.",
        "KIP-595 (MonotonicHighWatermark, MajorityReachedHighWatermark)";
    METADATA_LEADER_COMPLETENESS = WhiteBox(FilesAndMessages) "metadata-leader-completeness" loss,
        "A new active controller lacks committed metadata",
        "An elected controller has every committed metadata record.",
        "KIP-595 (LeaderHasAllAckedValues)";
    METADATA_TRUNCATED = WhiteBox(FilesAndMessages) "metadata-truncated" loss,
        "A controller removed committed metadata",
        "A voter never truncates a committed metadata record.",
        "KIP-595";
    METADATA_LOG_MATCHING = WhiteBox(FilesAndMessages) "metadata-log-matching" loss,
        "Controllers have different metadata at the same offset",
        "Metadata logs have the same records below their high watermarks, and an offset and an epoch identify one batch.",
        "KIP-595 (NoLogDivergence)";
    TRUNCATION_POINT = WhiteBox(FilesAndMessages) "truncation-point",
        "A replica truncated its log at a wrong offset",
        "A follower truncates its log only where it differs from its leader's, and a voter never truncates below its own high watermark.",
        "KIP-101, KIP-279, KIP-320; KIP-595";
    RECOVERED_LOG = WhiteBox(FilesAndMessages) "recovered-log",
        "A broker did not recover its log correctly",
        "When a log is opened, its start, high watermark and end are in order, and records are missing only if the node lost data.",
        "log recovery; KIP-966";
    ISR_PROPOSAL = WhiteBox(Memory) "isr-proposal",
        "An ISR changed without its leader's request",
        "An ISR grows only as its leader proposed for the current registration, and the leader uses the ISR that the controller committed.",
        "KIP-497; KIP-966 (ReplicationQuorumSuperset)";
    ISR_COMPLETE = WhiteBox(FilesAndMessages) "isr-complete",
        "A replica joined the ISR without all committed records",
        "A replica that joins the ISR has every committed record, and all records from before the leader's epoch.",
        "KIP-320, KIP-966 (LeaderCandidateCompleteness)";
    QUORUM_SNAPSHOT = WhiteBox(FilesAndMessages) "quorum-snapshot",
        "A snapshot of the metadata is wrong or missing",
        "A snapshot has exactly what a replay of the metadata log gives, and a node deletes only the part of that log that its snapshot covers.",
        "KIP-630";
    QUORUM_ROLES = WhiteBox(Memory) "quorum-roles",
        "A controller took a role without the votes for it",
        "A node asks for pre-votes before it becomes a candidate, leads only with votes from a majority, and resigns only if it leads.",
        "KIP-595, KIP-996";
    VOTER_CHANGES = WhiteBox(FilesAndMessages) "voter-changes",
        "The voters of the metadata quorum changed wrongly",
        "A leader adds or removes one voter at a time, after it has committed the last change and a record of its own epoch. It stops leading once its own removal is committed.",
        "KIP-853";
    LINEARIZABLE_VOTERS = WhiteBox(FilesAndMessages) "linearizable-voters",
        "An answer about a voter contradicts the committed voters",
        "A change of the voters that succeeds is committed during its request. DUPLICATE_VOTER and VOTER_NOT_FOUND agree with voters of that time.",
        "KIP-853";
    CONTROLLER_ANSWER = WhiteBox(Memory) "controller-answer",
        "A controller answered before its change was committed",
        "The controller answers a request only after the records behind the answer are committed.",
        "KIP-631";
    RIGHT_TO_SEND = WhiteBox(FilesAndMessages) "right-to-send",
        "A node granted or confirmed something without the right to do so",
        "A fetch, a vote, a marker or a successful response follows from the role, the log and the disk that its sender has at that moment.",
        "KIP-98, KIP-497, KIP-595, KIP-631, KIP-730, KIP-848, KIP-996";
    DELETED_SEGMENTS = WhiteBox(FilesAndMessages) "deleted-segments",
        "Retention deleted the wrong segments",
        "Retention deletes whole, committed segments that are beyond a limit of time or size, the oldest first, and never the active one.",
        "retention.ms, retention.bytes; KIP-107";
    CLEANED_RANGE = WhiteBox(Memory) "cleaned-range",
        "The log cleaner rewrote records too early",
        "The log cleaner rewrites only committed records, and never the active segment.",
        "cleanup.policy=compact";
    CLEANED_RECORDS = WhiteBox(Memory) "cleaned-records",
        "The log cleaner removed a record that must stay",
        "The log cleaner changes no record. It keeps the last committed record of each key, the last batch of each producer, and tombstones and markers until their delete horizon.",
        "cleanup.policy=compact, min.compaction.lag.ms, delete.retention.ms; KIP-98, KIP-534";
    PRODUCER_SEQUENCE = WhiteBox(FilesAndMessages) "producer-sequence",
        "A producer's batches do not continue its sequence",
        "A producer's batches continue its sequence: epochs never decrease, a new epoch starts at 0, and no batch is missing or repeated.",
        "KIP-98, KIP-360";
    COORDINATOR_PER_EPOCH = WhiteBox(Memory) "coordinator-per-epoch",
        "Two brokers coordinated the same groups or transactions",
        "Only one broker coordinates a partition's groups or transactions in a leader epoch, after it has loaded them.",
        "KIP-98; KIP-848";
    COORDINATOR_ANSWER = WhiteBox(Memory) "coordinator-answer",
        "A coordinator answered too early, or with a wrong epoch",
        "A coordinator accepts offsets only once they are replicated, never fences a member that joins, and increases a producer's epoch when it aborts by itself or ends a transaction of version 2.",
        "OffsetCommit; KIP-98, KIP-848, KIP-890";
    GROUP_EPOCH_MONOTONE = WhiteBox(Memory) "group-epoch-monotone",
        "An epoch of a group moved back",
        "The epochs of a group, of its members and of its coordinator never decrease.",
        "KIP-848; KIP-62";
    SINGLE_OWNER = WhiteBox(Memory) "single-owner",
        "A partition was assigned to two members of a group",
        "A partition belongs to one member of a group at a time; in a classic group, to one member in each generation.",
        "KIP-848 (NoDoubleClientAssignment); KIP-429";
    STABLE_GROUP = WhiteBox(Memory) "stable-group",
        "A group counts as stable, but its assignment is not complete",
        "In a stable group, every member has the group's epoch and exactly its target assignment, and no partition is in two targets. The coordinator skips no partition of a topic.",
        "KIP-848 (ValidStableGroupState)";
    COMMIT_FENCING = WhiteBox(Memory) "commit-fencing",
        "A commit of a former member was accepted",
        "Members commit offsets only in their current epoch, or in an older one for a partition that they have kept since then; other clients only while the group is empty.",
        "KIP-345, KIP-848, KIP-1251";
    TRANSACTION_STATE = WhiteBox(Memory) "transaction-state",
        "A transaction changed its state in a wrong way",
        "A transaction's state changes only as Kafka allows: a decision is never reversed, and an open transaction keeps its partitions.",
        "KIP-98, KIP-890";
    PRODUCER_EPOCHS = WhiteBox(Memory) "producer-epochs",
        "An epoch of a transactional producer moved back",
        "The producer epoch and the coordinator epoch of a transactional id never decrease, and no two ids share a producer id.",
        "KIP-98, KIP-360";
    TRANSACTION_MARKERS = WhiteBox(Memory) "transaction-markers",
        "A transaction ended without the right markers",
        "A marker follows a committed decision in the log of its coordinator. When a transaction completes, every partition in it has a marker with the decision after all of its data, and coordinator epochs of markers never decrease.",
        "KIP-98, KIP-890";
    TRANSACTION_DATA = WhiteBox(Memory) "transaction-data",
        "A record was written outside its transaction",
        "A producer writes transactional data only to partitions of its open transaction and in one epoch, and writes nothing else there meanwhile.",
        "KIP-890";
    SESSION_TIMEOUT = WhiteBox(Memory) "session-timeout",
        "A silent member stayed in its group",
        "A coordinator that works removes a member that has sent nothing for its session timeout.",
        "session.timeout.ms, group.consumer.session.timeout.ms; KIP-62, KIP-848";
    REBALANCE_TIMEOUT = WhiteBox(Memory) "rebalance-timeout",
        "A rebalance waited too long for a member",
        "A coordinator that works waits no longer than the rebalance timeout for a member to join, to assign or to revoke partitions.",
        "max.poll.interval.ms; KIP-62, KIP-848";
    TRANSACTION_TIMEOUT = WhiteBox(Memory) "transaction-timeout",
        "A transaction stayed open for too long",
        "A coordinator that works aborts a transaction at its first search after the transaction's timeout, and completes a decided one without delay.",
        "transaction.timeout.ms, transaction.abort.timed.out.transaction.cleanup.interval.ms; KIP-98";
    LAST_STABLE_OFFSET = WhiteBox(FilesAndMessages) "last-stable-offset",
        "A fetch returned a wrong last stable offset",
        "The last stable offset is the start of the first transaction without a marker below the high watermark, or else the high watermark.",
        "Fetch API; KIP-98";
    ABORTED_TRANSACTIONS = WhiteBox(FilesAndMessages) "aborted-transactions",
        "A fetch returned a wrong list of aborted transactions",
        "With read_committed, a fetch lists every aborted transaction whose records it returns, and none that is open, committed or ended before its position.",
        "Fetch API; KIP-98";
    UNSTABLE_OFFSETS = WhiteBox(Memory) "unstable-offsets",
        "The offset of an open transaction was handled wrongly",
        "With require_stable, an offset fetch is refused while an open transaction has an offset for the partition, \
         and not while no transaction is open. Such an offset does not expire.",
        "OffsetFetch; KIP-447 (UNSTABLE_OFFSET_COMMIT)";
    OFFSET_ANSWERS = WhiteBox(Memory) "offset-answers",
        "A fetched offset does not follow from its coordinator's log",
        "A fetch of offsets returns what the log of the coordinator that answered had committed at some moment of the request, also after a loss.",
        "OffsetFetch; KIP-98, KIP-447";
    LOADED_STATE = WhiteBox(Memory) "loaded-state",
        "A coordinator loaded another state than its log has",
        "A new coordinator has exactly the groups, members, offsets and transactions that follow from the records in its own log.",
        "KIP-98, KIP-848";
    LOG_ANSWERS = WhiteBox(Memory) "log-answers",
        "A broker's answer does not follow from its log",
        "The batches, offsets, epochs and producers that a broker returns follow from its log at some moment of the request, and it refuses exactly the requests for another leader or epoch.",
        "ListOffsets, OffsetForLeaderEpoch, DescribeProducers, Fetch; KIP-207, KIP-320, KIP-734";
    DESCRIBED_STATE = WhiteBox(Memory) "described-state",
        "A description differs from the committed state",
        "A description or list of partitions, groups, transactions or the quorum shows a state that was committed.",
        "Metadata, DescribeTopicPartitions, DescribeGroups, ConsumerGroupDescribe, DescribeTransactions, DescribeQuorum";
    REQUEST_RULES = WhiteBox(History) "request-rules",
        "A request got the wrong result",
        "An invalid or outdated request is refused with Kafka's error code, and a valid one has its effect.",
        "the error codes of each API; KIP-98, KIP-339, KIP-345, KIP-496, KIP-848";
    AUTHORIZATION = WhiteBox(Memory) "authorization",
        "A principal got what its ACLs do not say",
        "A principal without the right never reads or writes, and one with it is not denied. A broker applies every ACL that it has replayed, or that existed when it started.",
        "KIP-11, KIP-290, KIP-801";
    QUOTAS = WhiteBox(Memory) "quotas",
        "A throttled client was too fast, or lost records",
        "A connection that ignores its throttle time still keeps its quota, and reads all that was acknowledged to it. A ShareFetch gets at most ten seconds of its quota, or one batch.",
        "KIP-13, KIP-219";
    COMMITTED_ON_DISK = WhiteBox(FilesAndMessages) "committed-on-disk" loss,
        "No disk has a committed record any more",
        "In the end, at least one replica has every committed record on its disk.",
        "ISR replication; KIP-966 (NoCommittedRecordLostGlobally)";

    LEADER_EVERYWHERE = End(FilesAndMessages) "leader-everywhere",
        "A partition has no leader",
        "After faults end, every partition has a leader if a replica that may lead is running.",
        "KIP-631";
    REASSIGNMENTS_END = End(FilesAndMessages) "reassignments-end",
        "A reassignment did not end",
        "After faults end, every reassignment whose replicas are running ends.",
        "KIP-455";
    ISR_FULL = End(FilesAndMessages) "isr-full",
        "A replica did not rejoin the ISR",
        "After faults end, every running replica rejoins the ISR.",
        "replica.lag.time.max.ms; KIP-497";
    HIGH_WATERMARK_AT_END = End(FilesAndMessages) "high-watermark-at-log-end",
        "Records were never committed",
        "After traffic ends, the high watermark reaches the log end on every replica.",
        "ISR replication";
    REPLICAS_EQUAL = End(FilesAndMessages) "replicas-equal" loss,
        "Replicas are different at the end",
        "After traffic ends, all replicas of a partition have the same bytes.",
        "Fetch API: followers copy batches as they are";
    ONE_CONTROLLER = End(Memory) "one-controller",
        "Controllers do not agree on their leader",
        "After faults end, all controllers follow the same leader and have its high watermark.",
        "KIP-595";
    METADATA_EVERYWHERE = End(Memory) "metadata-everywhere",
        "A node has old metadata at the end",
        "After faults end, every running node has the newest registration of every partition.",
        "KIP-500, KIP-631 (EventuallyMetadataConverges)";
    BROKERS_UNFENCED = End(FilesAndMessages) "brokers-unfenced",
        "A running broker stays fenced",
        "After faults end, every running broker is registered and unfenced.",
        "KIP-631";
    CONVERGES = End(FilesAndMessages) "converges",
        "The cluster did not recover in time",
        "After faults end, the cluster recovers within the time that its timeouts allow.",
        "election, session and replica lag timeouts";
    LOG_READABLE = End(FilesAndMessages) "log-readable",
        "A log on a disk is damaged",
        "Every log on a disk can be parsed: batches are complete, offsets increase, and leader epochs never decrease.",
        "record format v2, CRC-32C";
    EPOCH_CACHE = End(FilesAndMessages) "epoch-cache",
        "A leader epoch checkpoint is wrong",
        "The leader epoch checkpoint has the start offset of each epoch in the log, in order.",
        "KIP-101";
    INDEX_ENTRIES = End(FilesAndMessages) "index-entries",
        "An index points to the wrong place",
        "The entries of a segment's indexes are in order, and each points to the right batch.",
        "OffsetIndex, TimeIndex; KIP-33";
    PRODUCER_SNAPSHOT = End(FilesAndMessages) "producer-snapshot",
        "A producer snapshot is wrong",
        "A producer snapshot agrees with the batches below it and is not past the log end.",
        "ProducerStateManager; KIP-98";
    CLEANUP_PROGRESS = End(FilesAndMessages) "cleanup-progress",
        "Old records are not cleaned up",
        "After faults end, retention deletes expired segments, and the log cleaner cleans logs that are dirty enough.",
        "cleanup.policy, retention.ms, retention.bytes, min.cleanable.dirty.ratio, max.compaction.lag.ms; KIP-107, KIP-354";
    GROUPS_STABLE = End(FilesAndMessages) "groups-stable",
        "A group did not become stable",
        "After faults end, every group with members is stable and reads all partitions that it subscribes to.",
        "KIP-848 (EventuallyConverges)";
    TRANSACTIONS_DECIDED = End(History) "transactions-decided",
        "A transaction never ended",
        "After traffic ends and timeouts have passed, no transaction is open: the last stable offset is the high watermark.",
        "KIP-98, KIP-890";
    FATAL_ERROR = End(History) "fatal-error",
        "A client failed without a cause",
        "A group member or a transactional producer gets a fatal error only after a fault or a timeout that explains it.",
        "KIP-98, KIP-345, KIP-848";
    CANARIES = End(History) "canaries",
        "A request failed after all faults had ended",
        "After faults end, the cluster serves new requests.",
        "liveness";
}

/// Puts results into the order of [`CHECKS`].
pub(crate) fn sort(results: &mut [CheckResult]) {
    results.sort_by_cached_key(|result| CHECKS.iter().position(|check| check.id == result.id));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::ledger::Reason;
    use broker_types::lean::LeanSet;

    const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/INVARIANTS.md");

    /// Replaces the text between `<!-- name -->` and `<!-- end -->`.
    fn replace_part(page: &str, name: &str, part: &str) -> String {
        let begin = format!("<!-- {name} -->\n");
        let (before, rest) = page.split_once(&begin).unwrap_or_else(|| panic!("docs/INVARIANTS.md lacks {begin}"));
        let (_, after) = rest.split_once("<!-- end -->").expect("each generated part has an end");
        format!("{before}{begin}{part}<!-- end -->{after}")
    }

    fn table(evidence: Evidence) -> String {
        let checks = CHECKS.iter().filter(|check| check.evidence == evidence);
        let rows = checks.map(|check| {
            format!(
                "| `{}`{} | {} | {} |\n",
                check.id,
                if check.is_promise() { "°" } else { "" },
                check.guarantee,
                check.source
            )
        });
        ["| check | guarantee | source |\n| --- | --- | --- |\n".to_owned()].into_iter().chain(rows).collect()
    }

    #[test]
    fn the_page_of_invariants_is_up_to_date() {
        let page = std::fs::read_to_string(PAGE).expect("docs/INVARIANTS.md is readable");
        let row =
            |reason: &Reason| format!("| `{reason}` | {} | {} |\n", reason.rule(), reason.prevention().unwrap_or(""));
        let rows: String = Reason::ALL.iter().map(row).collect();
        let mut expected = replace_part(
            &page,
            "reasons",
            &format!("| reason | Kafka's rule | prevented by |\n| --- | --- | --- |\n{rows}"),
        );
        for (name, evidence) in
            [("history", Evidence::BlackBox), ("observations", Evidence::WhiteBox), ("state", Evidence::End)]
        {
            expected = replace_part(&expected, name, &table(evidence));
        }
        if std::env::var("INSTA_UPDATE").is_ok_and(|how| how == "always") {
            std::fs::write(PAGE, &expected).expect("docs/INVARIANTS.md is writable");
            return;
        }
        assert!(
            page == expected,
            "docs/INVARIANTS.md is out of date; run: INSTA_UPDATE=always cargo test -p checker page"
        );
    }

    #[test]
    fn names_are_unique_and_guarantees_are_sentences() {
        let names: LeanSet<&str> = CHECKS.iter().map(|check| check.id).collect();
        assert_eq!(names.len(), CHECKS.len());
        for check in CHECKS {
            assert!(check.guarantee.ends_with('.') && check.guarantee.starts_with(char::is_alphabetic), "{}", check.id);
            assert!(!check.failure.ends_with('.') && check.failure.starts_with(char::is_uppercase), "{}", check.id);
            assert_eq!(CheckInfo::find(check.id), Some(check));
        }
    }
}
