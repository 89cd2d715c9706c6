//! What the clients of a scenario do.

mod batching;
mod fetching;
mod share;
mod transactional;

pub use batching::Batching;
pub use fetching::{AutoOffsetReset, FetchRequests, Fetching};
pub use share::ShareConsume;
pub use transactional::{ListAppend, Transactional, Transfer, Transform};

use super::timers;
use super::values::quantity::{ByteRange, Bytes, DurationRange, Proportion, Rate, SimDuration};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Serialize;
use std::borrow::Cow;

/// One `[[workload]]`: clients that all do the same.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    /// Producers.
    Produce(Produce),
    /// Consumers.
    Consume(Consume),
    /// Clients that create, change and delete topics.
    AdminChurn(AdminChurn),
    /// Members of a group that copy records in transactions.
    #[serde(rename = "consume-transform-produce")]
    Transform(Transform),
    /// Clients that move tokens between accounts.
    Transfer(Transfer),
    /// Clients that write to several partitions and read them, in the same transactions.
    ListAppend(ListAppend),
    /// Clients that ask about offsets, metadata, groups, transactions, producers and the quorum.
    Query(Requests),
    /// Clients that administer topics, groups and transactional ids of their own, and send requests that must be refused.
    AdminRequests(Requests),
    /// Clients that draw sequences of writes, reads, transactions, commits and group requests, and compare the results
    /// with a model.
    RequestSequences(Requests),
    /// Clients that create users, ACLs and quotas, and try what those users may not do. The whole cluster then has SASL and ACLs.
    Access(Requests),
    /// Members of a share group accept, release, reject and renew records, and stall.
    ShareConsume(ShareConsume),
}

impl Workload {
    /// The key in a scenario file.
    #[must_use]
    pub fn word(&self) -> &'static str {
        match self {
            Workload::Produce(_) => "produce",
            Workload::Consume(_) => "consume",
            Workload::AdminChurn(_) => "admin-churn",
            Workload::Transform(_) => "consume-transform-produce",
            Workload::Transfer(_) => "transfer",
            Workload::ListAppend(_) => "list-append",
            Workload::Query(_) => "query",
            Workload::AdminRequests(_) => "admin-requests",
            Workload::RequestSequences(_) => "request-sequences",
            Workload::Access(_) => "access",
            Workload::ShareConsume(_) => "share-consume",
        }
    }

    /// The rack of the client with this index in the workload.
    #[must_use]
    pub fn rack_of(&self, client: usize) -> Option<&str> {
        let (Workload::Produce(Produce { runs_in, .. }) | Workload::Consume(Consume { runs_in, .. })) = self else {
            return None;
        };
        Some(&runs_in[client.checked_rem(runs_in.len())?])
    }

    /// Whether the clients of the workload write to this topic.
    #[must_use]
    pub fn writes_to(&self, topic: &str) -> bool {
        match self {
            Workload::Produce(produce) => produce.topic == topic,
            Workload::Transform(transform) => transform.to == topic,
            Workload::Transfer(transfer) => transfer.topic == topic,
            Workload::ListAppend(append) => append.topics.iter().any(|own| own == topic),
            _ => false,
        }
    }

    /// The topics that its members subscribe to. Empty without a group.
    pub fn subscribed(&self) -> Vec<&str> {
        match self {
            Workload::Consume(consume) if consume.group.is_some() => consume.topics().collect(),
            other => Vec::from_iter(other.membership().map(|(topic, _)| topic)),
        }
    }

    /// The group whose members do this, and the topic that they read.
    #[must_use]
    pub fn membership(&self) -> Option<(&str, GroupMembership)> {
        match self {
            Workload::Consume(consume) => Some((&consume.topic, consume.group.clone()?)),
            Workload::Transform(transform) => Some((&transform.from, transform.membership())),
            Workload::ShareConsume(share) => Some((&share.topic, share.membership())),
            _ => None,
        }
    }
}

/// Producers that write records with unique values at a steady rate, each record to the partition of its key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(deny_unknown_fields)]
pub struct Produce {
    /// The topic to write to.
    pub topic: String,
    /// The number of producers. Each has its own connections and, if it is idempotent, its own producer id.
    #[schemars(default = "one", range(min = 1, max = 1000))]
    pub clients: u32,
    /// The racks in which the clients run, assigned in turn. A crash, power loss, pause or network fault of
    /// `rack(R)` then hits the clients in that rack too. By default, clients are outside all racks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs_in: Vec<String>,
    /// The rate of records of all producers together.
    #[schemars(default)]
    pub rate: Rate,
    /// When a record counts as written.
    #[schemars(default)]
    pub acks: Acks,
    /// Whether the brokers recognize a batch that is sent twice. Needs `acks = "all"`, and is then on by default.
    #[schemars(default = "yes")]
    pub idempotence: bool,
    /// The number of different keys. With 0, records have no keys and go to the partitions in turn.
    #[schemars(default = "default_keys", range(max = 1_000_000))]
    pub keys: u32,
    /// The share of records without a value. In a compacted topic, such a record deletes its key. Default: 0%.
    #[serde(skip_serializing_if = "is_default")]
    #[schemars(default)]
    pub tombstones: Proportion,
    /// The size of a value, chosen at random for each record. At most 16MiB.
    #[schemars(default = "default_value_bytes")]
    pub value_bytes: ByteRange,
    /// How long a producer waits for more records before it sends a batch. The default is 0s if the workload
    /// has a `delivery-timeout`.
    #[schemars(default = "default_linger")]
    pub linger: SimDuration,
    /// The compression codec.
    #[schemars(default)]
    pub compression: Compression,
    /// Unanswered requests per connection: `max.in.flight.requests.per.connection`. At most 5 with idempotence.
    #[schemars(default = "default_max_in_flight", range(min = 1, max = 100))]
    pub max_in_flight: u32,
    /// `request.timeout.ms`, from 100ms to 5m. By default 30s, or what `delivery-timeout` leaves after `linger`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_timeout: Option<SimDuration>,
    /// `metadata.max.age.ms`, from 100ms to 5m: how often a producer looks for added partitions. By default, it does not use them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata_max_age: Option<SimDuration>,
    /// `delivery.timeout.ms`, at least `linger` plus `request-timeout`. By default 2m. After the last fault, a run
    /// waits at most an hour for deliveries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery_timeout: Option<SimDuration>,
    /// `retries`. By default, only `delivery-timeout` limits them. At least 1 with idempotence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retries: Option<u32>,
    /// `batch.size`, at most 100MiB. By default 16KiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_bytes: Option<crate::Bytes>,
    /// The maximum age of a record's timestamp, from 1ms to 60s. Each age is random, so timestamps are out of order. By
    /// default, records carry the current time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp_age: Option<SimDuration>,
    /// Sends binary keys, empty values, odd headers, and values that resemble unwritten sectors or record batches.
    #[serde(skip_serializing_if = "is_default")]
    #[schemars(default)]
    pub any_bytes: bool,
}

fn one() -> u32 {
    1
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

fn yes() -> bool {
    true
}

fn default_keys() -> u32 {
    16
}

fn default_value_bytes() -> ByteRange {
    ByteRange { min: Bytes(16), max: Bytes(512) }
}

fn default_linger() -> SimDuration {
    timers::LINGER.production
}

fn default_max_in_flight() -> u32 {
    5
}

impl Default for Rate {
    fn default() -> Self {
        Rate::per_second(100)
    }
}

impl Produce {
    /// Uses the defaults for everything but the topic.
    #[must_use]
    pub fn to(topic: &str) -> Self {
        Produce {
            runs_in: Vec::new(),
            topic: topic.to_string(),
            clients: one(),
            rate: Rate::default(),
            acks: Acks::All,
            idempotence: yes(),
            keys: default_keys(),
            tombstones: Proportion::default(),
            value_bytes: default_value_bytes(),
            linger: default_linger(),
            compression: Compression::None,
            max_in_flight: default_max_in_flight(),
            request_timeout: None,
            metadata_max_age: None,
            delivery_timeout: None,
            retries: None,
            batch_bytes: None,
            timestamp_age: None,
            any_bytes: false,
        }
    }
}

/// `acks`: when the leader answers a produce request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize)]
pub enum Acks {
    /// `"all"`: when every in-sync replica has the records.
    #[default]
    #[serde(rename = "all")]
    All,
    /// `"1"`: when the leader has them.
    #[serde(rename = "1")]
    Leader,
    /// `"0"`: never; the producer does not wait.
    #[serde(rename = "0")]
    None,
}

impl JsonSchema for Acks {
    fn schema_name() -> Cow<'static, str> {
        "Acks".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "description": "When the leader answers a produce request: when every in-sync replica has the records, when it has them itself, or never.",
            "enum": ["all", "1", "0", "-1", -1, 0, 1]
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Compression {
    #[default]
    None,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

/// Consumers that read a topic from its beginning until the end of the run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(deny_unknown_fields)]
pub struct Consume {
    /// The topic to read.
    pub topic: String,
    /// More topics that the same consumers read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_topics: Vec<String>,
    /// The number of consumers without a group. Each reads every partition. 1 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<u32>,
    /// The members of a group share the partitions. Either this or `clients` is `Some`.
    #[serde(flatten)]
    pub group: Option<GroupMembership>,
    /// The racks in which the clients run, assigned in turn. A crash, power loss, pause or network fault of
    /// `rack(R)` then hits the clients in that rack too. By default, clients are outside all racks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub runs_in: Vec<String>,
    /// Which records the consumers see.
    #[schemars(default)]
    pub isolation: Isolation,
    #[serde(flatten)]
    pub fetching: Fetching,
}

impl Consume {
    /// Consumers without a group.
    #[must_use]
    pub fn assigned(topic: &str, clients: u32) -> Self {
        Consume {
            runs_in: Vec::new(),
            topic: topic.to_string(),
            clients: Some(clients),
            group: None,
            isolation: Isolation::ReadUncommitted,
            other_topics: Vec::new(),
            fetching: Fetching::default(),
        }
    }

    pub fn topics(&self) -> impl Iterator<Item = &str> {
        std::iter::once(&self.topic).chain(&self.other_topics).map(String::as_str)
    }
}

/// Clients that send randomly generated requests, one at a time. The checker validates each response.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(default, deny_unknown_fields)]
pub struct Requests {
    /// The number of clients.
    #[schemars(range(min = 1, max = 100))]
    pub clients: u32,
    /// The rate of requests of all clients together.
    pub rate: Rate,
}

impl Default for Requests {
    fn default() -> Self {
        Requests { clients: 2, rate: Rate::per_second(20) }
    }
}

/// Clients that create, delete, expand and describe topics in random order. Each client sends one request at a time,
/// and never retries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(deny_unknown_fields)]
pub struct AdminChurn {
    /// The number of clients.
    #[schemars(default = "default_churn_clients", range(min = 1, max = 100))]
    pub clients: u32,
    /// The rate of requests of all clients together.
    #[schemars(default = "default_churn_rate")]
    pub rate: Rate,
    /// The number of topics, named `churn-0`, `churn-1` and so on. Each has one to five partitions, and at most three replicas.
    #[schemars(default = "default_churn_topics", range(min = 1, max = 100))]
    pub topics: u32,
}

fn default_churn_clients() -> u32 {
    2
}

fn default_churn_rate() -> Rate {
    Rate::per_second(5)
}

fn default_churn_topics() -> u32 {
    4
}

impl AdminChurn {
    /// Counts from 0.
    #[must_use]
    pub fn topic(number: u32) -> String {
        format!("churn-{number}")
    }
}

impl Default for AdminChurn {
    fn default() -> Self {
        AdminChurn { clients: default_churn_clients(), rate: default_churn_rate(), topics: default_churn_topics() }
    }
}

/// Consumers that share a topic's partitions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct GroupMembership {
    /// `group.id`.
    pub group: String,
    /// The number of members.
    #[schemars(default = "one", range(min = 1, max = 1000))]
    pub members: u32,
    /// How the group assigns its partitions.
    #[schemars(default)]
    pub protocol: GroupProtocol,
    /// How long a member processes a record, chosen at random for each record.
    #[schemars(default)]
    pub processing: DurationRange,
    /// When members commit.
    #[schemars(default)]
    pub commit: CommitMode,
    /// Whether each member has a `group.instance.id`. It can then restart without a rebalance (KIP-345).
    #[schemars(default)]
    pub static_members: bool,
    /// `session.timeout.ms`; with the protocol `consumer`, the brokers' `group.consumer.session.timeout.ms`.
    #[schemars(default = "default_session_timeout")]
    pub session_timeout: SimDuration,
    /// `max.poll.interval.ms`, which also limits rebalances.
    #[schemars(default = "default_max_poll_interval")]
    pub max_poll_interval: SimDuration,
    /// The assignor that the members prefer. Not with the protocol `cooperative`, which has only one. Default: `range`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assignor: Option<GroupAssignor>,
    /// How the members name their topics. Default: `names`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub subscription: Subscription,
    /// How long a member takes to revoke partitions, chosen at random each time. No delay by default.
    #[serde(default, skip_serializing_if = "is_default")]
    pub revoke_delay: DurationRange,
    /// `heartbeat.interval.ms` of the classic protocols. By default a third of `session-timeout`, or 3s if that is less.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub heartbeat_interval: Option<SimDuration>,
    /// With the protocol `streams`: how many members share a process, as with `num.stream.threads`. By default 1.
    #[schemars(range(min = 1, max = 1000))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub threads: Option<u32>,
}

/// How partitions are distributed among members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum GroupAssignor {
    /// Each topic is divided into contiguous ranges.
    Range,
    /// The partitions of all topics are spread evenly. Classic members call it `cooperative-sticky`.
    Uniform,
}

impl GroupAssignor {
    /// Its name in `group.consumer.assignors`.
    pub fn name(self) -> &'static str {
        match self {
            GroupAssignor::Range => "range",
            GroupAssignor::Uniform => "uniform",
        }
    }
}

/// How members name their topics.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Subscription {
    /// With a list of names.
    #[default]
    Names,
    /// With a pattern that matches exactly these topics. With the protocol `consumer`, the coordinator matches it. Otherwise, each member looks through all topics of the cluster.
    Pattern,
}

fn default_session_timeout() -> SimDuration {
    timers::SESSION.production
}

fn default_max_poll_interval() -> SimDuration {
    timers::POLL.production
}

impl GroupMembership {
    /// One member with the default configuration.
    #[must_use]
    pub fn of(group: &str) -> Self {
        GroupMembership {
            group: group.to_string(),
            members: one(),
            protocol: GroupProtocol::Classic,
            processing: DurationRange::default(),
            commit: CommitMode::Auto,
            static_members: false,
            session_timeout: default_session_timeout(),
            max_poll_interval: default_max_poll_interval(),
            assignor: None,
            subscription: Subscription::Names,
            revoke_delay: DurationRange::default(),
            heartbeat_interval: None,
            threads: None,
        }
    }
}

/// When a member commits its offsets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CommitMode {
    /// `enable.auto.commit`: from time to time, and before it gives up partitions.
    #[default]
    Auto,
    /// After each poll whose records it has processed. It waits for the result.
    AfterProcessing,
}

/// How a group assigns its partitions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum GroupProtocol {
    /// One of the members assigns the partitions. In a rebalance, all members give up everything.
    #[default]
    Classic,
    /// One of the members assigns the partitions. In a rebalance, members keep what they can (KIP-429).
    Cooperative,
    /// The coordinator assigns the partitions (KIP-848).
    Consumer,
    /// KIP-1071: a streams group, in which each topic is a subtopology.
    Streams,
    /// Only of the workload `share-consume`.
    #[schemars(skip)]
    Share,
}

impl GroupProtocol {
    /// The word in the brokers' keys for its sessions. `None` if members choose them.
    pub fn keyword(self) -> Option<&'static str> {
        match self {
            Self::Classic | Self::Cooperative => None,
            Self::Consumer => Some("consumer"),
            Self::Streams => Some("streams"),
            Self::Share => Some("share"),
        }
    }

    /// Whether members of other protocols can be in the same group.
    pub fn can_mix(self) -> bool {
        !matches!(self, Self::Streams | Self::Share)
    }
}

/// `isolation.level`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Isolation {
    /// All records below the high watermark.
    #[default]
    ReadUncommitted,
    /// No records of open or aborted transactions.
    ReadCommitted,
}

/// The heartbeat interval of a classic member that sets none. Kafka recommends at most a third of the session timeout.
#[must_use]
pub fn default_heartbeat_interval(session_timeout: SimDuration) -> SimDuration {
    SimDuration(std::time::Duration::from_millis((session_timeout.nanos() / 3_000_000).min(3000)))
}
