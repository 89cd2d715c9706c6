//! `server.properties`: the subset of Kafka's keys that this broker supports.
//!
//! [`KafkaKey`] has the state of each of Kafka's keys. A key that is unknown or has no effect causes a warning. An invalid
//! value is an error that contains the key, the value and the expected values.
//! Keys that are defaults for topics are in `broker-core`, in the table of topic keys.

mod kafka_keys;
mod properties;
pub(crate) mod run_time;
mod secrets;
mod security;
mod shares;
mod tiering;
mod warnings;

pub use kafka_keys::{KafkaKey, KeyState};
pub use properties::{decode_properties, key_of_variable, parse_properties};
pub use secrets::{is_secret, shown_key};
pub use security::SecurityConfig;
pub(crate) use security::of_listener;
pub use tiering::TieringConfig;

use broker_core::group::{Assignor, ConsumerGroupConfig, GroupConfig, GroupDefault, MigrationPolicy};
use broker_core::metadata::{TopicKey, check_rules};
use broker_core::transaction::TransactionConfig;
use broker_types::NodeId;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

/// An invalid or missing value.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{key}: {problem}")]
pub struct ConfigError {
    pub key: String,
    pub problem: String,
}

impl ConfigError {
    pub(crate) fn new(key: &str, problem: impl Into<String>) -> Self {
        ConfigError { key: key.to_owned(), problem: problem.into() }
    }
}

fn refuse(key: &str, value: &str, expected: impl fmt::Display) -> ConfigError {
    ConfigError { key: key.to_owned(), problem: format!("invalid value `{value}`; expected {expected}") }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Endpoint {
    /// `PLAINTEXT`, `CONTROLLER`, ...
    pub name: String,
    /// Empty for all interfaces.
    pub host: String,
    /// 0 for any free port.
    pub port: u16,
}

impl Endpoint {
    /// Kafka ignores the case of listener names.
    fn is_named(&self, name: &str) -> bool {
        self.name.eq_ignore_ascii_case(name)
    }
}

/// One voter of `controller.quorum.voters`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct VoterEndpoint {
    pub id: NodeId,
    /// The host of its controller listener.
    pub host: String,
    /// The port of its controller listener.
    pub port: u16,
}

/// Kafka's type of a key, with the number that DescribeConfigs reports.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyType {
    Boolean = 1,
    String = 2,
    Int = 3,
    Short = 4,
    Long = 5,
    List = 7,
}

/// A key that this broker supports, except for the defaults of topics.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Key {
    pub name: &'static str,
    pub kind: KeyType,
    /// Kafka's default as text.
    pub default: Option<String>,
}

macro_rules! keys {
    ($($(#[$doc:meta])* $field:ident: $kind:ident = $key:literal, $default:expr, $min:expr;)*) => {
        /// Numeric and boolean keys, with Kafka's defaults and ranges.
        #[derive(Clone, PartialEq, Eq, Debug)]
        pub struct Settings {
            $($(#[$doc])* pub $field: keys!(@type $kind),)*
        }

        impl Default for Settings {
            fn default() -> Self {
                Settings { $($field: keys!(@default $kind, $default),)* }
            }
        }

        impl Settings {
            pub const KEYS: &'static [&'static str] = &[$($key,)*];

            /// Every key of this table.
            fn keys() -> Vec<Key> {
                let defaults = Settings::default();
                vec![$(Key {
                    name: $key,
                    kind: keys!(@kind $kind),
                    default: Some(keys!(@show $kind, defaults.$field)),
                },)*]
            }

            /// Sets one key; `Ok(false)` when it is not in this table.
            fn set(&mut self, key: &str, value: &str) -> Result<bool, ConfigError> {
                match key {
                    $($key => self.$field = keys!(@parse $kind, key, value, $min),)*
                    _ => return Ok(false),
                }
                Ok(true)
            }
        }
    };
    (@type int) => { i64 };
    (@type short) => { i64 };
    (@type long) => { i64 };
    (@type ms) => { Duration };
    (@type long_ms) => { Duration };
    (@type bool) => { bool };
    (@type names) => { Vec<String> };
    (@type name) => { String };
    (@kind int) => { KeyType::Int };
    (@kind short) => { KeyType::Short };
    (@kind long) => { KeyType::Long };
    (@kind ms) => { KeyType::Int };
    (@kind long_ms) => { KeyType::Long };
    (@kind bool) => { KeyType::Boolean };
    (@kind names) => { KeyType::List };
    (@kind name) => { KeyType::String };
    (@show ms, $value:expr) => { $value.as_millis().to_string() };
    (@show long_ms, $value:expr) => { $value.as_millis().to_string() };
    (@show names, $value:expr) => { $value.join(",") };
    (@show $kind:ident, $value:expr) => { $value.to_string() };
    (@default ms, $d:expr) => { Duration::from_millis($d) };
    (@default long_ms, $d:expr) => { Duration::from_millis($d) };
    (@default names, $d:expr) => { $d.map(str::to_owned).to_vec() };
    (@default name, $d:expr) => { $d.to_owned() };
    (@default $kind:ident, $d:expr) => { $d };
    (@parse ms, $key:expr, $value:expr, $min:expr) => {
        Duration::from_millis(u64::try_from(parse_int($key, $value, $min)?).unwrap_or(0))
    };
    (@parse long_ms, $key:expr, $value:expr, $min:expr) => { keys!(@parse ms, $key, $value, $min) };
    (@parse names, $key:expr, $value:expr, $allowed:expr) => { parse_names($key, $value, &$allowed)? };
    (@parse name, $key:expr, $value:expr, $allowed:expr) => {
        match &parse_names($key, $value, &$allowed)?[..] {
            [name] => name.clone(),
            _ => return Err(refuse($key, $value, format_args!("one of {}", $allowed.join(", ")))),
        }
    };
    (@parse bool, $key:expr, $value:expr, $min:expr) => {
        match $value.to_ascii_lowercase().as_str() {
            "true" => true,
            "false" => false,
            _ => return Err(refuse($key, $value, "true, false")),
        }
    };
    (@parse $kind:ident, $key:expr, $value:expr, $min:expr) => { parse_int($key, $value, $min)? };
}

fn parse_int(key: &str, value: &str, min: i64) -> Result<i64, ConfigError> {
    match value.trim().parse::<i64>() {
        Ok(number) if number >= min => Ok(number),
        _ => Err(refuse(key, value, format_args!("a whole number, {min} or more"))),
    }
}

/// The entries of a list, without empty ones.
fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim).filter(|entry| !entry.is_empty())
}

/// Names from a list, separated by commas, in any case.
fn parse_names(key: &str, value: &str, allowed: &[&str]) -> Result<Vec<String>, ConfigError> {
    let names: Vec<String> = entries(value).map(|name| short_name(name).to_ascii_lowercase()).collect();
    if !names.is_empty() && names.iter().all(|name| allowed.contains(&name.as_str())) {
        return Ok(names);
    }
    Err(refuse(key, value, format_args!("{}, separated by commas", allowed.join(", "))))
}

/// Kafka's assignors can also be named by their classes.
fn short_name(name: &str) -> &str {
    let class = name.strip_prefix("org.apache.kafka.coordinator.group.assignor.");
    class.and_then(|class| class.strip_suffix("Assignor")).unwrap_or(name)
}

keys! {
    /// Whether a metadata request creates missing topics.
    auto_create_topics: bool = "auto.create.topics.enable", true, 0;
    /// Whether topics can be deleted.
    delete_topics: bool = "delete.topic.enable", true, 0;
    /// Whether the controller moves leaderships back to the preferred replicas.
    auto_leader_rebalance: bool = "auto.leader.rebalance.enable", true, 0;
    /// The time between two such moves.
    leader_imbalance_check_interval_seconds: long = "leader.imbalance.check.interval.seconds", 300, 1;
    /// The default number of partitions.
    num_partitions: int = "num.partitions", 1, 1;
    /// The default replication factor.
    default_replication_factor: int = "default.replication.factor", 1, 1;
    /// The time between two heartbeats to the controller.
    heartbeat_interval: ms = "broker.heartbeat.interval.ms", 2000, 1;
    /// The controller fences a broker without heartbeats for this long.
    session_timeout: ms = "broker.session.timeout.ms", 9000, 1;
    /// A voter without a leader starts an election after this time, plus jitter.
    quorum_election_timeout: ms = "controller.quorum.election.timeout.ms", 1000, 1;
    /// A voter that could not fetch for this long looks for a new leader.
    quorum_fetch_timeout: ms = "controller.quorum.fetch.timeout.ms", 2000, 1;
    /// The longest pause after a lost election.
    quorum_election_backoff_max: ms = "controller.quorum.election.backoff.max.ms", 1000, 0;
    /// The timeout of quorum requests.
    quorum_request_timeout: ms = "controller.quorum.request.timeout.ms", 2000, 1;
    /// The pause before a failed quorum request is repeated.
    quorum_retry_backoff: ms = "controller.quorum.retry.backoff.ms", 20, 0;
    /// A controller that is not a voter makes itself one.
    quorum_auto_join: bool = "controller.quorum.auto.join.enable", false, 0;
    /// The largest response to a fetch of the metadata log.
    quorum_fetch_max_bytes: int = "controller.quorum.fetch.max.bytes", 1_048_576, 1;
    /// The active controller writes a no-op record after this idle time; 0 for never.
    metadata_max_idle_interval: ms = "metadata.max.idle.interval.ms", 500, 0;
    /// A follower that was not caught up for this long leaves the ISR.
    replica_lag_time_max: long_ms = "replica.lag.time.max.ms", 30_000, 1;
    /// The longest time that a follower's fetch waits for data.
    replica_fetch_wait_max: ms = "replica.fetch.wait.max.ms", 500, 0;
    /// A follower's fetch is answered early once there are this many bytes.
    replica_fetch_min_bytes: int = "replica.fetch.min.bytes", 1, 0;
    /// The most bytes per partition in a follower's fetch.
    replica_fetch_max_bytes: int = "replica.fetch.max.bytes", 1_048_576, 0;
    /// The most bytes in a follower's fetch.
    replica_fetch_response_max_bytes: int = "replica.fetch.response.max.bytes", 10_485_760, 0;
    /// The pause after a failed fetch.
    replica_fetch_backoff: ms = "replica.fetch.backoff.ms", 1000, 0;
    /// The timeout of a follower's fetch.
    replica_socket_timeout: ms = "replica.socket.timeout.ms", 30_000, 1;
    /// The time between two high watermark checkpoints.
    replica_high_watermark_checkpoint_interval: long_ms = "replica.high.watermark.checkpoint.interval.ms", 5000, 1;
    /// A broker stops if it still leads a partition of a failed log directory after this time.
    log_dir_failure_timeout: long_ms = "log.dir.failure.timeout.ms", 30_000, 1;
    /// The time between two recovery point checkpoints.
    log_flush_offset_checkpoint_interval: ms = "log.flush.offset.checkpoint.interval.ms", 60_000, 1;
    socket_request_max_bytes: int = "socket.request.max.bytes", 104_857_600, 1;
    /// The largest number of fetch sessions (KIP-227). Other clients list all their partitions in each fetch.
    fetch_session_slots: int = "max.incremental.fetch.session.cache.slots", 1000, 0;
    /// The most bytes in a consumer's fetch.
    fetch_max_bytes: int = "fetch.max.bytes", 57_671_680, 1024;
    /// The largest number of connections.
    max_connections: int = "max.connections", 2_147_483_647, 0;
    /// The largest number of connections from one address.
    max_connections_per_ip: int = "max.connections.per.ip", 2_147_483_647, 0;
    /// Idle connections are closed after this time; a negative value turns that off.
    connections_max_idle: long_ms = "connections.max.idle.ms", 600_000, 1;
    /// The largest number of decoded requests that wait to be processed.
    queued_max_requests: int = "queued.max.requests", 500, 1;
    /// The most bytes of large requests that wait to be processed; -1 for no limit.
    queued_max_request_bytes: long = "queued.max.request.bytes", -1, -1;
    /// The timeout of requests between nodes.
    request_timeout: ms = "request.timeout.ms", 30_000, 1;
    /// Idle producer ids expire after this time.
    producer_id_expiration: ms = "producer.id.expiration.ms", 86_400_000, 1;
    /// The number of partitions of `__consumer_offsets`, when it is created.
    offsets_topic_partitions: int = "offsets.topic.num.partitions", 50, 1;
    /// The replication factor of `__consumer_offsets`. It is created only when there are so many brokers.
    offsets_topic_replication_factor: short = "offsets.topic.replication.factor", 3, 1;
    /// The size of a segment of `__consumer_offsets`.
    offsets_topic_segment_bytes: int = "offsets.topic.segment.bytes", 104_857_600, 1;
    /// The number of partitions of `__transaction_state`, when it is created.
    transaction_topic_partitions: int = "transaction.state.log.num.partitions", 50, 1;
    /// The replication factor of `__transaction_state`. It is created only when there are so many brokers.
    transaction_topic_replication_factor: short = "transaction.state.log.replication.factor", 3, 1;
    /// `min.insync.replicas` of `__transaction_state`.
    transaction_topic_min_isr: int = "transaction.state.log.min.isr", 2, 1;
    /// The size of a segment of `__transaction_state`.
    transaction_topic_segment_bytes: int = "transaction.state.log.segment.bytes", 104_857_600, 1;
    /// The longest timeout that a transactional producer can choose.
    transaction_max_timeout: ms = "transaction.max.timeout.ms", 900_000, 1;
    /// The time between two searches for transactions that have timed out.
    transaction_timeout_check_interval: ms = "transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000, 1;
    /// Unused transactional ids expire after this time.
    transactional_id_expiration: ms = "transactional.id.expiration.ms", 604_800_000, 1;
    /// The time between two searches for expired transactional ids.
    transactional_id_expiration_check_interval: ms = "transaction.remove.expired.transaction.cleanup.interval.ms",
        3_600_000, 1;
    /// A change of a group must be committed within this time.
    offsets_commit_timeout: ms = "offsets.commit.timeout.ms", 5000, 1;
    /// Committed offsets expire this many minutes after their group has become empty.
    offsets_retention_minutes: int = "offsets.retention.minutes", 10_080, 1;
    /// The time between two searches for expired offsets.
    offsets_retention_check_interval: long_ms = "offsets.retention.check.interval.ms", 600_000, 1;
    /// The longest text that a client can commit with an offset.
    offset_metadata_max_bytes: int = "offset.metadata.max.bytes", 4096, 0;
    /// The shortest session timeout of a classic group member.
    group_min_session_timeout: ms = "group.min.session.timeout.ms", 6000, 0;
    /// The longest session timeout of a classic group member.
    group_max_session_timeout: ms = "group.max.session.timeout.ms", 1_800_000, 0;
    /// The largest number of members of a classic group.
    group_max_size: int = "group.max.size", 2_147_483_647, 1;
    /// A new group waits this long for more members.
    group_initial_rebalance_delay: ms = "group.initial.rebalance.delay.ms", 3000, 0;
    /// The protocols that groups can use.
    group_protocols: names = "group.coordinator.rebalance.protocols", ["classic", "consumer", "streams"],
        ["classic", "consumer", "share", "streams"];
    /// The session timeout of a KIP-848 group.
    group_consumer_session_timeout: ms = "group.consumer.session.timeout.ms", 45_000, 1;
    /// The lowest session timeout that can be set for one group.
    group_consumer_min_session_timeout: ms = "group.consumer.min.session.timeout.ms", 45_000, 1;
    /// The highest session timeout that can be set for one group.
    group_consumer_max_session_timeout: ms = "group.consumer.max.session.timeout.ms", 60_000, 1;
    /// The heartbeat interval of a KIP-848 group.
    group_consumer_heartbeat_interval: ms = "group.consumer.heartbeat.interval.ms", 5000, 1;
    /// The lowest heartbeat interval that can be set for one group.
    group_consumer_min_heartbeat_interval: ms = "group.consumer.min.heartbeat.interval.ms", 5000, 1;
    /// The highest heartbeat interval that can be set for one group.
    group_consumer_max_heartbeat_interval: ms = "group.consumer.max.heartbeat.interval.ms", 15_000, 1;
    /// The shortest time between two assignments of a KIP-848 group.
    group_consumer_assignment_interval: ms = "group.consumer.assignment.interval.ms", 1000, 0;
    /// The lowest assignment interval that can be set for one group.
    group_consumer_min_assignment_interval: ms = "group.consumer.min.assignment.interval.ms", 0, 0;
    /// The highest assignment interval that can be set for one group.
    group_consumer_max_assignment_interval: ms = "group.consumer.max.assignment.interval.ms", 15_000, 0;
    /// The largest number of members of a KIP-848 group.
    group_consumer_max_size: int = "group.consumer.max.size", 2_147_483_647, 1;
    /// The assignors that members of KIP-848 groups can choose. The first one is the default.
    group_consumer_assignors: names = "group.consumer.assignors", ["uniform", "range"], ["uniform", "range"];
    /// Topics are matched with regular expressions again after this time.
    group_consumer_regex_refresh_interval: ms = "group.consumer.regex.refresh.interval.ms", 600_000, 10_000;
    /// Whether a group with members can change its protocol.
    group_consumer_migration_policy: name = "group.consumer.migration.policy", "bidirectional",
        ["disabled", "downgrade", "upgrade", "bidirectional"];
    /// Whether the controller moves leaderships away before the broker stops.
    controlled_shutdown: bool = "controlled.shutdown.enable", true, 0;
    /// The time between two searches for expired segments.
    log_retention_check_interval: long_ms = "log.retention.check.interval.ms", 300_000, 1;
    /// The time from the start to the first such search.
    log_initial_task_delay: long_ms = "log.initial.task.delay.ms", 30_000, 0;
    /// Whether logs are compacted.
    log_cleaner_enable: bool = "log.cleaner.enable", true, 0;
    /// A node writes a snapshot of the metadata after this many bytes of its log.
    metadata_bytes_between_snapshots: long = "metadata.log.max.record.bytes.between.snapshots", 20_971_520, 1;
    /// The same after this time; 0 for never.
    metadata_snapshot_interval: long_ms = "metadata.log.max.snapshot.interval.ms", 3_600_000, 0;
    /// The size of a segment of the metadata log.
    metadata_log_segment_bytes: int = "metadata.log.segment.bytes", 1_073_741_824, 8_388_608;
    /// The longest time span of such a segment.
    metadata_log_segment_ms: long = "metadata.log.segment.ms", 604_800_000, i64::MIN;
    /// The oldest snapshot is deleted while the metadata log and its snapshots are larger; negative for no limit.
    metadata_retention_bytes: long = "metadata.max.retention.bytes", 104_857_600, i64::MIN;
    /// The oldest snapshot is deleted when it is older; negative for no limit.
    metadata_retention_ms: long = "metadata.max.retention.ms", 604_800_000, i64::MIN;
    /// The most bytes of a snapshot in one response.
    quorum_fetch_snapshot_max_bytes: int = "controller.quorum.fetch.snapshot.max.bytes", 1_048_576, 1;
    /// Whether topics can be tiered (KIP-405).
    remote_storage: bool = "remote.log.storage.system.enable", false, 0;
    /// The time between two searches for segments to copy, to take off the disk and to delete from the store.
    remote_task_interval: long_ms = "remote.log.manager.task.interval.ms", 30_000, 1;
    /// The largest number of reads of the store that run, or whose results wait for their consumers.
    remote_max_reads: int = "remote.log.reader.max.pending.tasks", 100, 1;
}

/// A node's whole configuration.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// `node.id`.
    pub node_id: NodeId,
    /// `process.roles` has `broker`.
    pub is_broker: bool,
    /// `process.roles` has `controller`.
    pub is_controller: bool,
    /// From `meta.properties`.
    pub cluster_id: String,
    /// `controller.quorum.voters`, in order of id. Without that key, it is empty until the node starts.
    pub voters: Vec<VoterEndpoint>,
    /// The hosts and ports of `controller.quorum.bootstrap.servers`.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// The advertised address of this node's first controller listener; `None` on a node that is only a broker.
    pub own_voter: Option<VoterEndpoint>,
    /// `listeners` that serve clients and brokers.
    pub listeners: Vec<Endpoint>,
    /// `advertised.listeners` without those of the controller; the same as `listeners` by default.
    pub advertised_listeners: Vec<Endpoint>,
    /// `listeners` named in `controller.listener.names`.
    pub controller_listeners: Vec<Endpoint>,
    /// `inter.broker.listener.name`.
    pub inter_broker_listener: String,
    /// The first of `log.dirs`, the directories for partitions.
    pub log_dir: PathBuf,
    /// The others.
    pub more_log_dirs: Vec<PathBuf>,
    /// `metadata.log.dir`: the directory of `__cluster_metadata-0`; by default `log_dir`.
    pub metadata_log_dir: PathBuf,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `replica.selector.class` is the rack-aware one: leaders send consumers to followers in their rack (KIP-392).
    pub reads_from_followers: bool,
    /// TLS, SASL and ACLs.
    pub security: SecurityConfig,
    /// The keys of tiered storage that Kafka leaves to its plug-ins.
    pub tiering: TieringConfig,
    /// All other keys.
    pub settings: Settings,
    /// All keys and values as configured, for the defaults of topics and for DescribeConfigs.
    pub given: BTreeMap<String, String>,
    /// Whether every state machine checks its invariants, and panics if one is broken. This is not a key: the caller of
    /// [`Broker::start`](crate::Broker::start) sets it. Small machines are checked after each step, so it suits tests.
    pub check_invariants: bool,
    /// How many files and connections the node can have open; `None` for any number. This is not a key either.
    pub open_files: Option<u32>,
    /// Whether a controller refuses new settings that break [Kafka's rules](Config::check_rules). This is not a key either.
    pub checks_rules: bool,
}

#[derive(Clone, Debug)]
pub struct Parsed {
    pub config: Config,
    /// Keys that Kafka does not have, in order.
    pub unknown: Vec<String>,
}

pub(crate) const VOTERS: &str = "controller.quorum.voters";
pub(crate) const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";

const ZOOKEEPER_MODE: &str = "this configuration is for ZooKeeper mode, but this broker has only KRaft mode, like Kafka 4. \
    Remove the zookeeper.* keys and use an empty log.dirs. For a single node, replace broker.id with node.id=1, and set \
    process.roles=broker,controller, controller.listener.names=CONTROLLER and controller.quorum.voters=1@localhost:9093. \
    Add CONTROLLER://localhost:9093 to listeners, then run `broker format`";

/// A timeout that is turned off: 100 years.
const NEVER: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The keys that are not in [`Settings`], with Kafka's defaults.
const STRUCTURAL: &[(&str, KeyType, Option<&str>)] = &[
    ("node.id", KeyType::Int, None),
    ("broker.id", KeyType::Int, Some("-1")),
    ("process.roles", KeyType::List, None),
    ("controller.quorum.voters", KeyType::List, Some("")),
    (BOOTSTRAP_SERVERS, KeyType::List, Some("")),
    ("config.providers", KeyType::List, Some("")),
    ("listeners", KeyType::List, Some("PLAINTEXT://:9092")),
    ("advertised.listeners", KeyType::List, None),
    ("controller.listener.names", KeyType::List, None),
    ("inter.broker.listener.name", KeyType::String, None),
    (
        "listener.security.protocol.map",
        KeyType::String,
        Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
    ),
    ("log.dirs", KeyType::List, None),
    ("log.dir", KeyType::List, Some("/tmp/kafka-logs")),
    ("metadata.log.dir", KeyType::String, None),
    ("broker.rack", KeyType::String, None),
    ("replica.selector.class", KeyType::String, None),
];

/// The values of `replica.selector.class`.
const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

impl Settings {
    /// Checks any key of a node, and sets it if it is one of these settings.
    fn apply(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        let checked = match TopicKey::of_broker_key(key) {
            Some((topic_key, unit)) => topic_key.check(value, unit),
            None => KafkaKey::find(key).map_or(Ok(()), |known| known.check_supported(value)),
        };
        checked.map_err(|problem| ConfigError { key: key.to_owned(), problem })?;
        shares::check(key, value)?;
        if key == "replica.selector.class" && !["", LEADER_SELECTOR, RACK_AWARE_SELECTOR].contains(&value) {
            return Err(refuse(key, value, format_args!("{LEADER_SELECTOR} or {RACK_AWARE_SELECTOR}")));
        }
        let is_negative = value.trim().parse().is_ok_and(|number: i64| number < 0);
        match key {
            kafka_keys::AUTHORIZER => security::check_authorizer(value)?,
            // The `broker` program removes this key when it has replaced the variables.
            "config.providers" if !value.is_empty() => {
                return Err(ConfigError::new(
                    key,
                    "only `broker` replaces variables; remove the key and write the values",
                ));
            }
            "connections.max.idle.ms" if is_negative => self.connections_max_idle = NEVER,
            "queued.max.request.bytes" if is_negative => self.queued_max_request_bytes = -1,
            _ => return self.set(key, value).map(drop),
        }
        Ok(())
    }

    /// The time between two elections of preferred leaders; `None` for never.
    pub(crate) fn preferred_election_interval(&self) -> Option<Duration> {
        let interval = Duration::from_secs(self.leader_imbalance_check_interval_seconds.unsigned_abs());
        self.auto_leader_rebalance.then_some(interval)
    }
}

impl Config {
    /// The directory of the metadata log and its snapshots.
    pub(crate) fn metadata_partition_dir(&self) -> PathBuf {
        self.metadata_log_dir.join(format!("{}-0", broker_types::TopicName::METADATA))
    }

    /// Checks one key by itself. Only [`Config::from_properties`] checks ids, roles, listeners and directories.
    pub fn check_key(key: &str, value: &str) -> Result<(), ConfigError> {
        Settings::default().apply(key, value)
    }

    /// Refuses values with which a node would run, but do harm, such as `log.retention.ms=0`. The keys are those of one broker, or
    /// of one topic.
    pub fn check_rules(properties: &BTreeMap<String, String>) -> Result<(), ConfigError> {
        // As in Kafka, a file can close a node to all clients.
        properties.keys().filter(|key| *key != "max.connections").try_for_each(|key| {
            check_rules(key, &|key| properties.get(key).cloned()).map_err(|problem| ConfigError::new(key, problem))
        })
    }

    /// Builds a configuration from properties. Fails on the first missing or invalid key. `cluster.id` is not a key of Kafka's;
    /// normally it comes from `meta.properties`.
    pub fn from_properties(properties: &BTreeMap<String, String>) -> Result<Parsed, ConfigError> {
        let get = |key: &str| properties.get(key).map(String::as_str).filter(|value| !value.is_empty());
        if get("zookeeper.connect").is_some() && get("process.roles").is_none() {
            return Err(ConfigError::new("zookeeper.connect", ZOOKEEPER_MODE));
        }
        let mut settings = Settings::default();
        for (key, value) in properties {
            settings.apply(key, value)?;
        }
        let unknown = warnings::keys_in_state(properties, None);
        let require = |key: &str, what: &str| {
            get(key).ok_or_else(|| ConfigError { key: key.to_owned(), problem: format!("missing; expected {what}") })
        };

        let id_key = if get("node.id").is_none() && get("broker.id").is_some() { "broker.id" } else { "node.id" };
        let id = require(id_key, "a whole number, 0 or more")?;
        let node_id =
            NodeId(i32::try_from(parse_int(id_key, id, 0)?).map_err(|_| refuse(id_key, id, "0 to 2147483647"))?);
        let (mut is_broker, mut is_controller) = (false, false);
        for role in require("process.roles", "broker, controller, or both with a comma")?.split(',') {
            match role.trim() {
                "broker" => is_broker = true,
                "controller" => is_controller = true,
                other => return Err(refuse("process.roles", other, "broker, controller, or both with a comma")),
            }
        }
        let voters = get(VOTERS).map(parse_voters).transpose()?.unwrap_or_default();
        // As in Kafka, a list of voters takes precedence.
        let bootstrap_servers =
            parse_servers(get(BOOTSTRAP_SERVERS).filter(|_| voters.is_empty()).unwrap_or_default())?;
        if voters.is_empty() && bootstrap_servers.is_empty() && !is_controller {
            return Err(ConfigError::new(VOTERS, format!("missing; set it or {BOOTSTRAP_SERVERS}")));
        }
        let controller_names: Vec<&str> =
            entries(require("controller.listener.names", "the controllers' listeners")?).collect();
        let is_for_controllers = |endpoint: &Endpoint| controller_names.iter().any(|name| endpoint.is_named(name));
        let all = parse_endpoints("listeners", get("listeners").unwrap_or("PLAINTEXT://:9092"))?;
        let (controller_listeners, listeners): (Vec<_>, Vec<_>) = all.into_iter().partition(is_for_controllers);
        if is_controller && controller_listeners.is_empty() {
            return Err(ConfigError {
                key: "listeners".to_owned(),
                problem: format!(
                    "a controller needs a listener named in controller.listener.names ({controller_names:?})"
                ),
            });
        }
        if is_broker && listeners.is_empty() {
            return Err(ConfigError {
                key: "listeners".to_owned(),
                problem: "a broker needs a listener that is not in controller.listener.names".to_owned(),
            });
        }
        if is_controller && !voters.is_empty() && !voters.iter().any(|voter| voter.id == node_id) {
            return Err(ConfigError {
                key: "controller.quorum.voters".to_owned(),
                problem: format!("node.id {node_id} is a controller but not a voter"),
            });
        }
        let advertised = parse_endpoints("advertised.listeners", get("advertised.listeners").unwrap_or_default())?;
        let own_voter = controller_names
            .iter()
            .find_map(|name| named(&advertised, name).or(named(&controller_listeners, name)))
            .filter(|_| is_controller)
            .map(|own| VoterEndpoint { id: node_id, host: own.host.clone(), port: own.port });
        let mut advertised_listeners: Vec<_> = advertised.into_iter().filter(|one| !is_for_controllers(one)).collect();
        if advertised_listeners.is_empty() {
            advertised_listeners.clone_from(&listeners);
        }
        for endpoint in &mut advertised_listeners {
            if let Some(listener) = named(&listeners, &endpoint.name) {
                endpoint.name.clone_from(&listener.name);
            }
        }
        if let Some(wrong) = advertised_listeners.iter().find(|endpoint| endpoint.host == "0.0.0.0") {
            return Err(refuse("advertised.listeners", &wrong.host, "a host that clients can reach, never 0.0.0.0"));
        }
        let inter_broker_listener = match get("inter.broker.listener.name") {
            Some(name) if !is_broker || named(&listeners, name).is_some() => {
                named(&listeners, name).map_or(name, |endpoint| &endpoint.name).to_owned()
            }
            Some(name) => {
                let names: Vec<_> = listeners.iter().map(|endpoint| endpoint.name.as_str()).collect();
                return Err(refuse("inter.broker.listener.name", name, names.join(", ")));
            }
            None => named(&advertised_listeners, get(kafka_keys::INTER_BROKER_PROTOCOL).unwrap_or("PLAINTEXT"))
                .or(listeners.first())
                .map_or_else(|| "PLAINTEXT".to_owned(), |endpoint| endpoint.name.clone()),
        };
        let served =
            listeners.iter().filter(|_| is_broker).chain(controller_listeners.iter().filter(|_| is_controller));
        let secured = security::Listeners {
            served: served.collect(),
            advertised: &advertised_listeners,
            of_brokers: is_broker.then_some(&inter_broker_listener),
            of_controllers: &controller_names,
        };
        let security = SecurityConfig::read(properties, &secured)?;
        let (log_dir, more_log_dirs) = parse_log_dirs(get("log.dirs").or(get("log.dir")).unwrap_or("/tmp/kafka-logs"))?;
        let metadata_log_dir = get("metadata.log.dir").map_or_else(|| log_dir.clone(), PathBuf::from);
        let reads_from_followers = get("replica.selector.class") == Some(RACK_AWARE_SELECTOR);
        let mut given = properties.clone();
        // Like Kafka, report the id under both names.
        given.extend(["node.id", "broker.id"].map(|key| (key.to_owned(), id.to_owned())));
        Ok(Parsed {
            config: Config {
                node_id,
                is_broker,
                is_controller,
                cluster_id: get("cluster.id").unwrap_or_default().to_owned(),
                voters,
                bootstrap_servers,
                own_voter,
                listeners,
                advertised_listeners,
                controller_listeners,
                inter_broker_listener,
                log_dir,
                more_log_dirs,
                metadata_log_dir,
                rack: get("broker.rack").map(str::to_owned),
                reads_from_followers,
                security,
                tiering: if settings.remote_storage {
                    TieringConfig::read(properties)?
                } else {
                    TieringConfig::default()
                },
                settings,
                given,
                check_invariants: false,
                open_files: None,
                checks_rules: true,
            },
            unknown,
        })
    }

    /// Every key that this broker supports, except for the defaults of topics and the keys for security.
    #[must_use]
    pub fn keys() -> Vec<Key> {
        let structural = STRUCTURAL.iter();
        let structural =
            structural.map(|(name, kind, default)| Key { name, kind: *kind, default: default.map(str::to_owned) });
        structural.chain(Settings::keys()).chain(shares::keys()).collect()
    }

    /// The settings of this broker's group coordinators.
    #[must_use]
    pub fn group_config(&self) -> GroupConfig {
        let settings = &self.settings;
        GroupConfig {
            min_session_timeout: settings.group_min_session_timeout,
            max_session_timeout: settings.group_max_session_timeout,
            max_size: usize::try_from(settings.group_max_size).unwrap_or(usize::MAX),
            initial_rebalance_delay: settings.group_initial_rebalance_delay,
            offset_metadata_max: usize::try_from(settings.offset_metadata_max_bytes).unwrap_or(usize::MAX),
            offset_commit_timeout: settings.offsets_commit_timeout,
            offsets_retention: Duration::from_secs(settings.offsets_retention_minutes.unsigned_abs() * 60),
            offsets_retention_check_interval: settings.offsets_retention_check_interval,
            consumer: self.consumer_group_config(),
            settings: self.group_settings(),
            share_max_size: self.share_number("group.share.max.size"),
            streams_max_size: self.share_number("group.streams.max.size"),
        }
    }

    /// The settings of this broker's transaction coordinators.
    #[must_use]
    pub fn transaction_config(&self) -> TransactionConfig {
        let settings = &self.settings;
        TransactionConfig {
            max_timeout: settings.transaction_max_timeout,
            timeout_check_interval: settings.transaction_timeout_check_interval,
            id_expiration: settings.transactional_id_expiration,
            expiration_check_interval: settings.transactional_id_expiration_check_interval,
            request_timeout: settings.request_timeout,
            offsets_partitions: i32::try_from(settings.offsets_topic_partitions).unwrap_or(i32::MAX),
        }
    }

    fn consumer_group_config(&self) -> ConsumerGroupConfig {
        let settings = &self.settings;
        let assignors = settings.group_consumer_assignors.iter().filter_map(|name| Assignor::parse(name)).collect();
        let policy = MigrationPolicy::parse(&settings.group_consumer_migration_policy);
        ConsumerGroupConfig {
            is_enabled: settings.group_protocols.iter().any(|name| name == "consumer"),
            session_timeout: GroupDefault {
                default: settings.group_consumer_session_timeout,
                min: settings.group_consumer_min_session_timeout,
                max: settings.group_consumer_max_session_timeout,
            },
            heartbeat_interval: GroupDefault {
                default: settings.group_consumer_heartbeat_interval,
                min: settings.group_consumer_min_heartbeat_interval,
                max: settings.group_consumer_max_heartbeat_interval,
            },
            assignment_interval: GroupDefault {
                default: settings.group_consumer_assignment_interval,
                min: settings.group_consumer_min_assignment_interval,
                max: settings.group_consumer_max_assignment_interval,
            },
            broker: Some(self.node_id),
            max_size: usize::try_from(settings.group_consumer_max_size).unwrap_or(usize::MAX),
            assignors,
            regex_refresh_interval: settings.group_consumer_regex_refresh_interval,
            migration_policy: policy.unwrap_or(MigrationPolicy::Bidirectional),
        }
    }

    /// All of `log.dirs`, in order.
    pub(crate) fn log_dirs(&self) -> impl Iterator<Item = &PathBuf> {
        [&self.log_dir].into_iter().chain(&self.more_log_dirs)
    }

    /// The directories that the node uses, without duplicates.
    #[must_use]
    pub fn directories(&self) -> Vec<PathBuf> {
        let mut directories: Vec<PathBuf> = self.log_dirs().cloned().collect();
        if !directories.contains(&self.metadata_log_dir) {
            directories.push(self.metadata_log_dir.clone());
        }
        directories
    }

    #[must_use]
    pub(crate) fn voter_ids(&self) -> Vec<NodeId> {
        self.voters.iter().map(|voter| voter.id).collect()
    }
}

fn named<'a>(endpoints: &'a [Endpoint], name: &str) -> Option<&'a Endpoint> {
    endpoints.iter().find(|endpoint| endpoint.is_named(name))
}

/// Returns the first directory and the others.
fn parse_log_dirs(text: &str) -> Result<(PathBuf, Vec<PathBuf>), ConfigError> {
    const MOST: usize = 256;
    let mut all: Vec<PathBuf> = Vec::new();
    for entry in entries(text) {
        let path = PathBuf::from(entry);
        if all.iter().any(|other| other.starts_with(&path) || path.starts_with(other)) {
            return Err(refuse("log.dirs", entry, "each directory once, and none inside another"));
        }
        all.push(path);
    }
    match all.split_first() {
        Some((first, others)) if all.len() <= MOST => Ok((first.clone(), others.to_vec())),
        _ => Err(refuse("log.dirs", text, format_args!("1 to {MOST} directories"))),
    }
}

fn parse_servers(text: &str) -> Result<Vec<(String, u16)>, ConfigError> {
    let server = |entry: &str| {
        let address = entry.split_once("://").map_or(entry, |(_, address)| address);
        let parsed = split_host_port(address).filter(|(host, _)| !host.is_empty() && !host.contains('@'));
        parsed.ok_or_else(|| refuse(BOOTSTRAP_SERVERS, entry, "host:port, separated by commas"))
    };
    entries(text).map(server).collect()
}

pub(crate) fn parse_voters(text: &str) -> Result<Vec<VoterEndpoint>, ConfigError> {
    let key = "controller.quorum.voters";
    let expected = "id@host:port, separated by commas";
    let mut voters = Vec::new();
    for part in text.trim_end_matches(',').split(',') {
        let part = part.trim();
        let voter = part.split_once('@').and_then(|(id, address)| {
            let (host, port) = split_host_port(address.split_once("://").map_or(address, |(_, rest)| rest))?;
            Some(VoterEndpoint { id: NodeId(id.parse().ok().filter(|id| *id >= 0)?), host, port })
        });
        voters.push(voter.ok_or_else(|| refuse(key, part, expected))?);
    }
    voters.sort_by_key(|voter| voter.id);
    if let Some(pair) = voters.windows(2).find(|pair| pair[0].id == pair[1].id) {
        return Err(refuse(key, text, format_args!("each id once; {} comes twice", pair[0].id)));
    }
    Ok(voters)
}

/// `host:port` or `[v6]:port`.
fn split_host_port(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|inner| inner.strip_suffix(']')).unwrap_or(host);
    Some((host.to_owned(), port.parse().ok()?))
}

fn parse_endpoints(key: &str, text: &str) -> Result<Vec<Endpoint>, ConfigError> {
    let expected = "NAME://host:port, separated by commas";
    let mut endpoints: Vec<Endpoint> = Vec::new();
    for part in entries(text) {
        let endpoint = part.split_once("://").and_then(|(name, address)| {
            let (host, port) = split_host_port(address)?;
            (!name.is_empty()).then(|| Endpoint { name: name.to_owned(), host, port })
        });
        let endpoint = endpoint.ok_or_else(|| refuse(key, part, expected))?;
        if endpoints.iter().any(|other| other.name == endpoint.name) {
            return Err(refuse(key, part, "each listener name once"));
        }
        endpoints.push(endpoint);
    }
    Ok(endpoints)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(text: &str) -> BTreeMap<String, String> {
        parse_properties(text)
    }

    const COMBINED: &str = "node.id=1\nprocess.roles=broker,controller\ncontroller.quorum.voters=1@localhost:9093\n\
        controller.listener.names=CONTROLLER\nlisteners=PLAINTEXT://localhost:9092,CONTROLLER://[::1]:9093\n";

    #[test]
    fn a_combined_node_reads_its_listeners_apart() {
        let parsed = Config::from_properties(&properties(COMBINED)).unwrap();
        assert!(parsed.unknown.is_empty());
        let config = parsed.config;
        assert_eq!((config.is_broker, config.is_controller), (true, true));
        assert_eq!(config.listeners[0].port, 9092);
        assert_eq!(
            config.controller_listeners[0],
            Endpoint { name: "CONTROLLER".into(), host: "::1".into(), port: 9093 }
        );
        assert_eq!(config.inter_broker_listener, "PLAINTEXT");
    }

    #[test]
    fn an_unknown_key_is_reported_and_an_invalid_value_is_refused_with_the_expected_ones() {
        let text = format!("{COMBINED}no.such.key=1\nlog.retention.hours=1\nlog.roll.hours=1\n");
        let parsed = Config::from_properties(&properties(&text)).unwrap();
        assert_eq!(parsed.unknown, ["no.such.key"]);
        for (line, expected) in [
            (
                "min.insync.replicas=0",
                "min.insync.replicas: invalid value `0`; expected a whole number from 1 to 2147483647",
            ),
            (
                "log.preallocate=true",
                "log.preallocate: invalid value `true`; only the default `false` is supported: segments cannot be \
                 preallocated yet",
            ),
            ("num.partitions=0", "num.partitions: invalid value `0`; expected a whole number, 1 or more"),
            (
                "auto.create.topics.enable=maybe",
                "auto.create.topics.enable: invalid value `maybe`; expected true, false",
            ),
            (
                "process.roles=king",
                "process.roles: invalid value `king`; expected broker, controller, or both with a comma",
            ),
            ("node.id=-3", "node.id: invalid value `-3`; expected a whole number, 0 or more"),
            (
                "controller.quorum.voters=1:9",
                "controller.quorum.voters: invalid value `1:9`; expected id@host:port, separated by commas",
            ),
            (
                "advertised.listeners=PLAINTEXT://0.0.0.0:9",
                "advertised.listeners: invalid value `0.0.0.0`; expected a host that clients can reach, never 0.0.0.0",
            ),
            (
                "log.dirs=/a,/a/b",
                "log.dirs: invalid value `/a/b`; expected each directory once, and none inside another",
            ),
        ] {
            let error = Config::from_properties(&properties(&format!("{COMBINED}{line}\n"))).unwrap_err();
            assert_eq!(error.to_string(), expected);
        }
    }

    #[test]
    fn keys_have_kafkas_types() {
        let of = |kind| {
            let keys = Config::keys().into_iter().filter(|key| key.kind == kind).map(|key| key.name);
            keys.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(
            of(KeyType::Boolean),
            "auto.create.topics.enable delete.topic.enable auto.leader.rebalance.enable \
             controller.quorum.auto.join.enable controlled.shutdown.enable log.cleaner.enable \
             remote.log.storage.system.enable"
        );
        assert_eq!(
            of(KeyType::Short),
            "offsets.topic.replication.factor transaction.state.log.replication.factor \
 share.coordinator.state.topic.min.isr share.coordinator.state.topic.replication.factor"
        );
        assert_eq!(
            of(KeyType::Long),
            "leader.imbalance.check.interval.seconds \
             replica.lag.time.max.ms replica.high.watermark.checkpoint.interval.ms log.dir.failure.timeout.ms \
             connections.max.idle.ms queued.max.request.bytes offsets.retention.check.interval.ms log.retention.check.interval.ms \
             log.initial.task.delay.ms metadata.log.max.record.bytes.between.snapshots \
             metadata.log.max.snapshot.interval.ms metadata.log.segment.ms metadata.max.retention.bytes \
             metadata.max.retention.ms remote.log.manager.task.interval.ms"
        );
        assert_eq!(
            of(KeyType::String),
            "inter.broker.listener.name listener.security.protocol.map metadata.log.dir broker.rack \
             replica.selector.class group.consumer.migration.policy"
        );
        assert_eq!(
            of(KeyType::List),
            "process.roles controller.quorum.voters controller.quorum.bootstrap.servers config.providers \
             listeners advertised.listeners controller.listener.names log.dirs \
             log.dir group.coordinator.rebalance.protocols group.consumer.assignors"
        );
    }

    #[test]
    fn properties_read_as_java_reads_them() {
        let read = properties("# c\n! c\n a = b \nlong=one,\\\n  two\nempty=\na=c\n");
        assert_eq!(read["a"], "c");
        assert_eq!(read["long"], "one,two");
        assert_eq!(read["empty"], "");
        assert_eq!(read.len(), 3);
    }
}
