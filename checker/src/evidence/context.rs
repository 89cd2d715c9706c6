//! The configuration of a run and the faults in it. Checks need them to decide what is legal.
//!
//! The same finding can be a violation or a documented possibility. A record acknowledged with acks=1 may be lost with
//! its leader. A record acknowledged with acks=all may not, unless no replica with it is in sync or eligible.

mod listed;

use crate::evidence::cite;
use crate::evidence::history::{SessionId, SimTime, ValueId};
use crate::evidence::ledger::LedgerEntry;
use crate::evidence::rule::Rule;
use broker_types::{CoordinatorKind, NodeId, Offset, TopicId, TopicIdPartition};
use serde::{Deserialize, Serialize};
use serde_with::{As, Same, Seq};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How to treat losses that Kafka documents as possible.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Allowed {
    /// They are counted by reason and are no violations.
    #[default]
    Counted,
    /// The loss of an acknowledged record is a violation, and all other findings are counted.
    NoLoss,
    /// They are violations: the scenario expects more than its configuration guarantees.
    None,
    /// Only stale answers of deposed leaders and coordinators are counted. They lose nothing, and no setting prevents them.
    StaleReads,
}

impl Allowed {
    fn no_loss() -> Self {
        Allowed::NoLoss
    }
}

/// The configuration of one partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct PartitionRules {
    /// `min.insync.replicas`. At least 1.
    pub min_isr: u32,
    /// The number of replicas at creation.
    pub replication_factor: u32,
    /// `unclean.leader.election.enable`.
    pub unclean_election: bool,
    /// `flush.messages` is 1: a record is synced before it is acknowledged or counts for the high watermark.
    pub flush_before_ack: bool,
    /// Retention or DeleteRecords may remove its oldest records.
    pub may_be_trimmed: bool,
    /// `cleanup.policy` includes compact: a record may be removed when a later one has its key.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compacted: bool,
    /// When brokers must clean up its log.
    #[serde(skip_serializing_if = "Cleanup::is_never")]
    pub cleanup: Cleanup,
}

/// When brokers must clean up a log. By default never.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Cleanup {
    /// `retention.ms`, if the policy includes delete: a segment is deleted when its newest record is older. `None`: never.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_ms: Option<u64>,
    /// `retention.bytes`, if the policy includes delete: the oldest segment is deleted while the others have this size.
    /// `None`: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_bytes: Option<u64>,
    /// When the cleaner must run, if the policy includes compact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compaction: Option<Compaction>,
    /// The limits cover the object store, too. `remote-progress` then judges them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_tiered: bool,
}

impl Cleanup {
    fn is_never(&self) -> bool {
        *self == Cleanup::default()
    }
}

/// When the cleaner must run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Compaction {
    /// `min.cleanable.dirty.ratio` in millionths: the cleaner runs when a larger part of the bytes was never cleaned.
    pub min_dirty_ppm: u32,
    /// `min.compaction.lag.ms`: segments with a younger record are not cleaned.
    pub min_lag_ms: u64,
    /// `max.compaction.lag.ms`: the cleaner runs when a record that was never cleaned is older, whatever the ratio.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_lag_ms: Option<u64>,
}

impl Default for Compaction {
    /// Kafka's defaults.
    fn default() -> Self {
        Compaction { min_dirty_ppm: 500_000, min_lag_ms: 0, max_lag_ms: None }
    }
}

impl PartitionRules {
    /// As in Kafka, a partition never needs more replicas in sync than it has. `replicas` are the registered ones, if they
    /// were observed: the rules of a topic that a client has created are only defaults.
    pub(crate) fn effective_min_isr(&self, replicas: &[NodeId]) -> u32 {
        self.min_isr.min(if replicas.is_empty() { self.replication_factor.max(1) } else { replicas.len() as u32 })
    }
}

impl Default for PartitionRules {
    fn default() -> Self {
        PartitionRules {
            min_isr: 1,
            replication_factor: 1,
            unclean_election: false,
            flush_before_ack: false,
            may_be_trimmed: false,
            compacted: false,
            cleanup: Cleanup::default(),
        }
    }
}

/// `auto.offset.reset` of groups: where a group starts that has committed no offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OffsetReset {
    /// At the start of the log.
    #[default]
    Earliest,
    /// At its end. The group does not get records from before its first poll.
    Latest,
}

impl OffsetReset {
    fn is_earliest(&self) -> bool {
        *self == OffsetReset::Earliest
    }
}

/// How a node lost data.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LossKind {
    /// The page cache was lost, with all data that was not synced.
    PowerLoss,
    /// The disk was replaced by an empty one.
    DiskWipe,
    /// A sync failed and dropped the dirty pages, as Linux does.
    SyncError,
}

/// One event in which a node may have lost data.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Loss {
    pub node: NodeId,
    pub at: SimTime,
    /// The kind of loss.
    pub kind: LossKind,
}

/// Why records of a partition may be lost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExcuseKind {
    /// The leader changed. Records that only the former leader had (acks=0 and acks=1) may be lost.
    LeaderChange,
    /// The leader changed after the former leader lost power.
    LeaderPowerLoss,
    /// A replica outside the ISR was elected, which the configuration allows.
    UncleanElection,
    /// Too many members of the ISR lost data: `min.insync.replicas` or more.
    LossBeyondBudget,
    /// The high watermark of a new leader was below the start of its epoch (KIP-207). This excuses no loss, only fetch
    /// responses with a high watermark that is too low.
    HighWatermarkRecovering,
}

/// One event that excuses a loss or a stale response.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Excuse {
    pub kind: ExcuseKind,
    pub at: SimTime,
    /// The excuse covers records acknowledged up to this time: a deposed leader acknowledges records until it learns of its
    /// successor. `None`: it never ended.
    pub until: Option<SimTime>,
}

/// `transaction.version`. Since version 2 (KIP-890), each transaction has its own epoch. Before, a late or repeated
/// EndTxn could end a later transaction of its producer (KAFKA-17754).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TransactionVersion(pub u8);

impl Default for TransactionVersion {
    fn default() -> Self {
        TransactionVersion(2)
    }
}

/// The names and lines of the text from which a history was converted.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SourceNames {
    /// The name of each partition, by its number.
    pub(crate) partitions: Vec<String>,
    /// The text of each value, by [`ValueId`].
    pub(crate) values: Vec<String>,
    /// The line of each invocation and return, by time.
    lines: Vec<u32>,
}

impl SourceNames {
    pub(crate) fn set_line(&mut self, time: u32, line: u32) {
        let at = time as usize;
        self.lines.resize(self.lines.len().max(at + 1), 0);
        self.lines[at] = line;
    }
}

/// How long a working cluster may take, derived from its settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Patience {
    /// For the high watermark to reach an offset that every member of the ISR has.
    pub high_watermark: Duration,
    /// For a record to be committed while every member of the ISR works.
    pub commit: Duration,
    /// For a record to be committed after a member of the ISR has stopped sending heartbeats. The controller must fence it.
    pub fencing: Duration,
    /// For a record to be committed after a member of the ISR has stopped fetching. The leader must remove it from the ISR.
    pub lag: Duration,
    /// For 1 MiB of a response to arrive. A connection carries one send buffer in each round trip.
    pub per_mebibyte: Duration,
}

/// When a cluster has to work, and how long it may then take.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct ProgressLimits {
    /// For reads, writes, commits and transactions.
    pub request: Duration,
    pub rebalance: Duration,
    /// Until a coordinator has aborted a transaction that its producer has given up.
    #[serde(default)]
    pub open_transaction: Duration,
    /// The spans in which no fault was active, and the effects of earlier ones were over.
    pub calm: Vec<(SimTime, SimTime)>,
}

impl Patience {
    /// Whether a follower can leave the ISR this long after a new leader was registered, without a fault. If it asks before that leader
    /// knows of its role, the error comes with a waiting fetch. After its backoff, another fetch can be waiting.
    pub(crate) fn may_lag_at_first(&self, age: Duration) -> bool {
        let lag_time = self.lag.saturating_sub(self.commit) * 2 / 3;
        (lag_time..=self.commit + self.high_watermark).contains(&age)
    }

    pub(crate) fn high_watermark_ns(&self) -> u64 {
        u64::try_from(self.high_watermark.as_nanos()).unwrap_or(u64::MAX)
    }
}

/// A snapshot of the metadata, and where the node's log started at that time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WrittenSnapshot {
    pub at: SimTime,
    pub end: Offset,
    pub log_start: Offset,
}

/// The settings of brokers on which the timeouts of groups and transactions depend.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CoordinatorTimers {
    /// `group.consumer.session.timeout.ms`
    pub consumer_session: Duration,
    /// `group.initial.rebalance.delay.ms`
    pub initial_rebalance_delay: Duration,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`
    pub transaction_check: Duration,
}

/// Everything that checks need besides the history.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Context {
    /// The configuration of partitions that are not in `partitions`.
    pub defaults: PartitionRules,
    /// Commits and clients fail only after this many times their limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overtime: Option<u32>,
    /// `offsets.commit.timeout.ms`, if the time of an OffsetCommit is judged by it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit_timeout_ms: Option<u64>,
    /// `metadata.max.retention.ms`, if each move of the metadata log's start is observed.
    #[serde(skip)]
    pub metadata_retention: Option<Duration>,
    /// The snapshots of the metadata that each process of a node has written, in order.
    #[serde(skip)]
    pub snapshots: BTreeMap<(NodeId, u32), Vec<WrittenSnapshot>>,
    /// The configuration of single partitions.
    #[serde(with = "As::<Seq<(Same, Same)>>")]
    pub partitions: BTreeMap<TopicIdPartition, PartitionRules>,
    /// The highest offset below which an operator requested the deletion of records, or retention was allowed to delete them.
    #[serde(with = "As::<Seq<(Same, Same)>>", skip_serializing_if = "BTreeMap::is_empty")]
    pub deleted_below: BTreeMap<TopicIdPartition, Offset>,
    /// The highest log start that a replica has reported.
    #[serde(with = "As::<Seq<(Same, Same)>>", skip_serializing_if = "BTreeMap::is_empty")]
    pub log_starts: BTreeMap<TopicIdPartition, Offset>,
    /// The highest offset up to which the log cleaner of a replica has rewritten its log.
    #[serde(with = "As::<Seq<(Same, Same)>>", skip_serializing_if = "BTreeMap::is_empty")]
    pub cleaned_below: BTreeMap<TopicIdPartition, Offset>,
    /// The leaders of a partition, from the first one that had not copied all deleted records: where its epoch starts, and the
    /// first offset that it copied.
    #[serde(with = "As::<Seq<(Same, Same)>>", skip_serializing_if = "BTreeMap::is_empty")]
    pub copied_from: BTreeMap<TopicIdPartition, Vec<(Offset, Offset)>>,
    /// Replaced values of `min.insync.replicas` that a broker may still use.
    #[serde(skip)]
    pub former_min_isr: BTreeSet<(TopicIdPartition, NodeId, u32)>,
    /// One entry for each open request for an unclean election.
    #[serde(skip)]
    pub requested_elections: Vec<TopicIdPartition>,
    /// `transaction.version` of the cluster.
    pub transaction_version: TransactionVersion,
    /// How to treat losses that Kafka documents as possible. A history that omits the key allows no loss.
    #[serde(default = "Allowed::no_loss")]
    pub allowed: Allowed,
    /// Power losses, disk wipes and so on, in order of time.
    pub losses: Vec<Loss>,
    /// When coordinators deleted groups without members. The generations of such a group start again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted_groups: Vec<(String, SimTime)>,
    /// The groups that a coordinator has run by KIP-848. The member that caused it may never have got an assignment.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub consumer_groups: BTreeSet<String>,
    /// When each generation of a group was first reported, in order of time.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub generations: BTreeMap<String, Vec<(SimTime, i32)>>,
    /// What the run lost, from [`crate::WhiteBox::ledger`]. Only these entries allow findings. Histories without it, from older
    /// builds and other clusters, are judged by `excuses`, `losses`, `old_coordinators` and `transaction_version`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ledger: Option<Vec<LedgerEntry>>,
    /// Which batches were lost, and when records were removed, from [`crate::WhiteBox::lineage`]. Without it, a loss concerns any
    /// record at its offsets, and a removal any time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lineage: Option<super::summary::Lineage>,
    /// The coordinators that have loaded a log from which a loss may have removed records.
    #[serde(skip)]
    pub old_coordinators: BTreeSet<CoordinatorKind>,
    /// The excuses for losses by partition, from [`crate::WhiteBox::excuses`]. `None` if the brokers were not observed,
    /// as in a history from another cluster: checks then use `losses` and the configuration.
    #[serde(with = "As::<Option<Seq<(Same, Same)>>>")]
    pub excuses: Option<BTreeMap<TopicIdPartition, Vec<Excuse>>>,
    /// Partitions whose final reads reached the end of the log.
    pub final_reads_reached_end: BTreeSet<TopicIdPartition>,
    /// Topics that the cluster no longer had at the end, although nobody deleted them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub vanished_topics: BTreeSet<String>,
    /// Why the history lacks a part of its evidence, such as final reads. It can then fail, but not pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
    /// The guarantees that no workload could test on this cluster, each with the reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub untested: Vec<String>,
    /// No client outside the history has committed an offset of its groups. A history with a ledger need not say so.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_all_commits: bool,
    /// The history was built from requests and responses, so it has no seeks, and no records that were delivered to a member.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_from_wire: bool,
    /// What such a history lacks about the members of groups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outside_members: Vec<(SessionId, OutsideMember)>,
    /// What this broker does not promise, or what the evidence about it does not show.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rules_off: Vec<Rule>,
    /// Beyond its first violations, a check also keeps the first of each further log and node. Those may have another cause.
    #[serde(skip)]
    pub keeps_each_place: bool,
    /// Names of topics, for evidence.
    #[serde(with = "As::<Seq<(Same, Same)>>")]
    pub topics: BTreeMap<TopicId, String>,
    /// Names of nodes, for evidence.
    #[serde(with = "As::<Seq<(Same, Same)>>")]
    pub nodes: BTreeMap<NodeId, String>,
    /// Names of the clients behind sessions, for evidence.
    #[serde(with = "As::<Seq<(Same, Same)>>", skip_serializing_if = "BTreeMap::is_empty")]
    pub sessions: BTreeMap<SessionId, String>,
    /// The voters of the metadata quorum. If empty, rules that need them are skipped.
    pub voters: Vec<NodeId>,
    /// Where groups start.
    #[serde(skip_serializing_if = "OffsetReset::is_earliest")]
    pub offset_reset: OffsetReset,
    /// The offsets that a member skipped with `auto.offset.reset=latest`, with its group and the name of the partition.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped: Vec<(String, String, std::ops::Range<Offset>)>,
    /// The positions that a member of a group brought from a deleted topic to a new one of the same name.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub kept_positions: Vec<(String, TopicIdPartition, Offset)>,
    /// The polls after which a member exceeded `max.poll.interval.ms`, by the time of their return.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub slow_polls: Vec<(SessionId, SimTime)>,
    /// When consumers wanted records.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub polling: Vec<PollingSpan>,
    /// When the processes of nodes ended. `None` if the nodes were not observed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stops: Option<Vec<(NodeId, SimTime)>>,
    /// The sum of all accounts, which transfers do not change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conserved_total: Option<i64>,
    /// `producer.id.expiration.ms`: after this time without a batch, a broker forgets a producer, and accepts its retries as
    /// new records. `None` if the run is shorter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub producer_expiration_ms: Option<u64>,
    /// Apache Kafka takes a producer's idle time from the timestamps of its records. `None` if brokers measure it.
    #[serde(skip)]
    pub timestamp_error: Option<TimestampError>,
    /// For each observed partition, the offset from which its batches were too recent for an expiry at the end.
    #[serde(skip)]
    pub idle_below: BTreeMap<TopicIdPartition, Offset>,
    /// `offsets.retention.minutes` in milliseconds: a coordinator forgets committed offsets that are older, if their group has
    /// no members. `None` if the run is shorter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offsets_retention_ms: Option<u64>,
    /// The number of batches that the white box remembers. With more, the checks that need them end as unknown. 0 means
    /// [`Context::BATCHES`].
    pub max_batches: usize,
    /// How long replication may take. `None` if that has no limit, for example because packets are lost.
    #[serde(skip)]
    pub patience: Option<Patience>,
    /// `None` if the times of the faults are unknown, or if this cluster can stand still without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<ProgressLimits>,
    /// Takes the place of `progress` if the times of the faults are unknown: how long a consumer may get no record from
    /// a partition that keeps acknowledging writes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_deadline: Option<Duration>,
    /// `None` if the network itself loses or throttles packets, so that the run is never calm.
    #[serde(skip)]
    pub pace: Option<super::reply::Pace>,
    /// Whether followers fetch so little at a time that `patience` holds for each batch, not for all that wait.
    #[serde(skip)]
    pub has_small_fetches: bool,
    /// `None` if they are unknown. Then the timeouts of groups and transactions are not checked.
    #[serde(skip)]
    pub coordinator_timers: Option<CoordinatorTimers>,
    /// `None` if the settings are unknown. Then recoveries have no deadlines.
    #[serde(skip)]
    pub recovery_timers: Option<super::health::RecoveryTimers>,
    /// `controller.quorum.fetch.timeout.ms`. If it is unknown, a leader of the quorum need not resign.
    #[serde(skip)]
    pub quorum_fetch_timeout: Option<Duration>,
    /// Consumers start at the beginning of each partition, so every record must be read by one of them. Then an acknowledged
    /// record is lost if only later ones were read.
    #[serde(skip)]
    pub every_record_is_read: bool,
    /// For histories that were converted from another format.
    #[serde(skip)]
    pub source: Option<SourceNames>,
}

/// A period in which a consumer polled the same partitions without a long break.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PollingSpan {
    pub session: SessionId,
    /// The names of the partitions: `orders-0`.
    pub partitions: Vec<String>,
    pub from: SimTime,
    pub to: SimTime,
    /// How long the consumer's own settings and work can delay a record.
    pub own_delay: Duration,
}

/// A member of a group, as its requests show it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct OutsideMember {
    /// Its service or instance, if the application has several.
    pub host: Option<String>,
    /// Its last request to the coordinator before each assignment of any member, and after the last one.
    pub heard: Vec<SimTime>,
    /// When it left its group, or its process ended.
    pub ended: Option<SimTime>,
}

/// How much older than it is a batch can appear to a broker.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct TimestampError {
    /// The sum of the faults of wall clocks.
    pub clock_jumps_ms: u64,
    /// The greatest age of a timestamp at the time when a leader appended its batch.
    pub lag_ms: u64,
}

impl Context {
    /// A producer whose last batch is below this offset may have expired by the end of the run.
    pub(crate) fn idle_below(&self, partition: TopicIdPartition) -> Offset {
        let unobserved = self.producer_expiration_ms.map_or(Offset::ZERO, |_limit| Offset(i64::MAX));
        self.idle_below.get(&partition).copied().unwrap_or(unobserved)
    }

    /// The default of `max_batches`: 224 MB at 56 bytes each.
    pub const BATCHES: usize = 4_000_000;

    #[must_use]
    pub fn requires(&self, rule: Rule) -> bool {
        !self.rules_off.contains(&rule)
    }

    /// The coordinator whose state is in this topic.
    pub(crate) fn coordinator_of(&self, topic: TopicId) -> Option<CoordinatorKind> {
        let name = self.topics.get(&topic)?;
        CoordinatorKind::ALL.iter().copied().find(|kind| kind.topic() == name)
    }

    /// Whether another topic has had the name of this one.
    pub(crate) fn is_created_again(&self, topic: TopicId) -> bool {
        let name = self.topics.get(&topic);
        self.topics.iter().any(|(id, other)| *id != topic && Some(other) == name)
    }

    /// Whether a broker may have forgotten a producer whose batches were written at `before` and `after`.
    pub(crate) fn may_forget_producer(&self, before: SimTime, after: SimTime) -> bool {
        self.producer_expiration_ms.is_some_and(|limit| after.0.saturating_sub(before.0) / 1_000_000 >= limit)
    }

    /// Whether a coordinator may have forgotten an offset by `now` that was committed at `committed`.
    pub(crate) fn may_forget_offset(&self, committed: SimTime, now: SimTime) -> bool {
        self.offsets_retention_ms.is_some_and(|limit| now.0.saturating_sub(committed.0) / 1_000_000 >= limit)
    }

    /// The configuration of `partition`.
    #[must_use]
    pub fn rules(&self, partition: TopicIdPartition) -> PartitionRules {
        self.partitions.get(&partition).copied().unwrap_or(self.defaults)
    }

    /// The same with the lowest `min.insync.replicas` that `node` may be using.
    pub(crate) fn laxest_rules(&self, partition: TopicIdPartition, node: NodeId) -> PartitionRules {
        self.rules_at(partition, node, u32::min)
    }

    /// The same with the highest one.
    pub(crate) fn strictest_rules(&self, partition: TopicIdPartition, node: NodeId) -> PartitionRules {
        self.rules_at(partition, node, u32::max)
    }

    fn rules_at(&self, partition: TopicIdPartition, node: NodeId, pick: fn(u32, u32) -> u32) -> PartitionRules {
        let rules = self.rules(partition);
        let former = self.former_min_isr.range((partition, node, 0)..=(partition, node, u32::MAX));
        PartitionRules { min_isr: former.map(|(.., min_isr)| *min_isr).fold(rules.min_isr, pick), ..rules }
    }

    /// Whether retention or an operator may have removed the record at `offset`.
    pub(crate) fn may_trim(&self, partition: TopicIdPartition, offset: Offset) -> bool {
        self.rules(partition).may_be_trimmed || self.deleted_below.get(&partition).is_some_and(|limit| offset < *limit)
    }

    /// The offset below which some replica has cleaned its log.
    pub(crate) fn cleaned_until(&self, partition: TopicIdPartition) -> Offset {
        self.cleaned_below.get(&partition).copied().unwrap_or_default()
    }

    /// Whether the log cleaner may have rewritten `offset`. With a ledger, its work was observed.
    pub(crate) fn may_clean(&self, partition: TopicIdPartition, offset: Offset) -> bool {
        offset < self.cleaned_until(partition) || self.ledger.is_none() && self.rules(partition).compacted
    }

    /// The offset below which records were deleted: that was allowed, and a replica did it.
    pub(crate) fn trimmed_below(&self, partition: TopicIdPartition) -> Offset {
        self.log_starts.get(&partition).min(self.deleted_below.get(&partition)).copied().unwrap_or_default()
    }

    /// `orders-0`, or the topic's id if its name is unknown.
    #[must_use]
    pub fn partition_name(&self, partition: TopicIdPartition) -> String {
        cite::partition(match (&self.source, self.topics.get(&partition.topic)) {
            _ if partition == TopicIdPartition::METADATA => "__cluster_metadata-0".to_owned(),
            (Some(source), _) => source.partitions[partition.partition as usize].clone(),
            (None, Some(name)) => format!("{name}-{}", partition.partition),
            (None, None) => partition.to_string(),
        })
    }

    /// `broker-1`, or `node 1` if its name is unknown.
    #[must_use]
    pub fn node_name(&self, node: NodeId) -> String {
        cite::node(self.nodes.get(&node).cloned().unwrap_or_else(|| format!("node {node}")))
    }

    /// `member-2`, or `session 9` if its name is unknown.
    #[must_use]
    pub fn session_name(&self, session: SessionId) -> String {
        self.sessions.get(&session).cloned().unwrap_or_else(|| format!("session {}", session.0))
    }

    /// Whether the session belongs to the runner, whose probes only show that the cluster has recovered.
    #[must_use]
    pub fn is_probe(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_some_and(|name| name == "runner" || name == "canary")
    }

    /// The number of a value, or its text in a converted history.
    pub(crate) fn value_name(&self, value: ValueId) -> String {
        match &self.source {
            Some(source) => source.values[value.0 as usize].clone(),
            None => value.0.to_string(),
        }
    }

    /// `12.345s`, or `line 17` in a converted history.
    pub(crate) fn time(&self, at: SimTime) -> String {
        match &self.source {
            Some(source) => format!("line {}", source.lines[at.0 as usize]),
            None => seconds(at),
        }
    }

    /// `broker-1, broker-2`.
    pub(crate) fn node_names(&self, nodes: &[NodeId]) -> String {
        nodes.iter().map(|node| self.node_name(*node)).collect::<Vec<_>>().join(", ")
    }
}

/// Formats a time as seconds: `12.345s`.
#[must_use]
pub(crate) fn seconds(at: SimTime) -> String {
    cite::with(|facts| facts.latest_ns = facts.latest_ns.max(Some(at.0)));
    format!("{}.{:03}s", at.0 / 1_000_000_000, at.0 / 1_000_000 % 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_follower_may_lag_only_if_two_waits_and_a_backoff_exceed_the_lag_time() {
        let may_lag = |(lag_time, age): (u64, u64)| {
            let [high_watermark, commit, lag] = [600, 1600, lag_time * 3 / 2 + 1600].map(Duration::from_millis);
            let patience = Patience { high_watermark, commit, lag, fencing: lag, per_mebibyte: lag };
            patience.may_lag_at_first(Duration::from_millis(age))
        };
        assert_eq!([(2000, 2100), (2000, 1900), (2000, 2300), (3000, 2100)].map(may_lag), [true, false, false, false]);
    }
}
