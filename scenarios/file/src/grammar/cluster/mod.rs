//! Nodes and topics.

pub(crate) mod broker_system;
pub(crate) mod given_settings;
pub(crate) mod kafka_version;
pub(crate) mod software;

use super::values::config_value::ConfigValue;
use super::values::target::{FIRST_CONTROLLER_ID, broker_id, node_number};
use broker_types::NodeId;
use given_settings::SetEffect;
use kafka_version::KafkaVersion;
use schemars::JsonSchema;
use serde::Serialize;
use software::Software;
use std::collections::BTreeMap;

/// Kafka configuration by key.
pub type Config = BTreeMap<String, ConfigValue>;

/// The nodes of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(default, deny_unknown_fields)]
pub struct Cluster {
    /// The number of brokers. Their node ids start at 1, and skip 101 to 200.
    #[schemars(range(min = 1, max = Cluster::MAX_BROKERS))]
    pub brokers: u32,
    /// The number of controllers. Their node ids start at 101. With 0, the brokers are the controllers (combined mode).
    #[schemars(range(max = 9))]
    pub controllers: u32,
    /// Rack names, assigned round-robin to brokers and to controllers. Without racks, `broker.rack` is not set.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub racks: Vec<String>,
    /// The version of the real cluster that the scenario stands for. `--config` sets it. Our broker then has only the
    /// features of that version, and a run in which our broker is safer than Kafka is inconclusive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kafka_version: Option<KafkaVersion>,
    /// The level of the feature `transaction.version` when the run begins. 2 is the newest.
    #[schemars(range(max = 2))]
    pub transaction_version: u8,
    /// Whether the controller elects eligible leader replicas (KIP-966). Clusters from before Kafka 4.1 have them off.
    pub eligible_leaders: bool,
    /// The number of log directories per broker. The first directory also holds the metadata log. Default: 1.
    #[serde(skip_serializing_if = "is_one")]
    #[schemars(range(min = 1, max = 8))]
    pub log_dirs: u32,
    /// Kafka configuration keys for every node.
    #[serde(skip_serializing_if = "Config::is_empty")]
    pub config: Config,
    /// Only the command line chooses it.
    #[serde(skip)]
    pub software: Software,
    #[serde(skip)]
    pub given: given_settings::Given,
    #[serde(skip)]
    pub required: RequiredFeatures,
}

/// The features that a file sets to their defaults. On Apache Kafka, an omitted one has the default of that version instead.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RequiredFeatures {
    pub transaction_version: bool,
    pub eligible_leaders: bool,
}

impl Default for Cluster {
    fn default() -> Self {
        Cluster {
            brokers: 3,
            controllers: 3,
            racks: Vec::new(),
            kafka_version: None,
            transaction_version: 2,
            eligible_leaders: true,
            log_dirs: 1,
            config: Config::new(),
            software: Software::default(),
            given: given_settings::Given::default(),
            required: RequiredFeatures::default(),
        }
    }
}

impl Cluster {
    /// `None` if the file leaves it to the broker.
    pub fn wanted_transaction_version(&self) -> Option<u8> {
        let is_set =
            self.required.transaction_version || self.transaction_version != Cluster::default().transaction_version;
        is_set.then_some(self.transaction_version)
    }

    /// `None` if the file leaves it to the broker.
    pub fn wants_eligible_leaders(&self) -> Option<bool> {
        (self.required.eligible_leaders || !self.eligible_leaders).then_some(self.eligible_leaders)
    }

    /// Whether its topics can be tiered.
    pub fn has_store(&self) -> bool {
        self.config
            .get("remote.log.storage.system.enable")
            .is_some_and(|value| value.to_string().trim().eq_ignore_ascii_case("true"))
    }

    pub const MAX_BROKERS: u32 = 200;
    pub const MAX_CONTROLLERS: u32 = 9;
    pub const MAX_LOG_DIRS: u32 = 8;

    /// The number of partitions of `__consumer_offsets`: 3, unless the scenario configures it. Kafka's default of 50 would
    /// mostly add work.
    #[must_use]
    pub fn offsets_partitions(&self) -> u32 {
        self.integer("offsets.topic.num.partitions").unwrap_or(3)
    }

    /// The number of replicas of each of them: 3, as in Kafka, but not more than there are brokers.
    #[must_use]
    pub fn offsets_replicas(&self) -> u32 {
        self.integer("offsets.topic.replication.factor").unwrap_or(self.brokers.min(3))
    }

    fn integer(&self, key: &str) -> Option<u32> {
        self.config.get(key)?.to_string().trim().parse().ok()
    }

    /// Whether the brokers are the controllers.
    #[must_use]
    pub fn is_combined(&self) -> bool {
        self.controllers == 0
    }

    /// In order.
    pub fn broker_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.brokers).map(broker_id)
    }

    /// In order. The ids of the brokers in combined mode.
    pub fn controller_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        let voting_brokers = if self.is_combined() { self.brokers } else { 0 };
        (1..=voting_brokers).map(broker_id).chain((FIRST_CONTROLLER_ID..).map(NodeId).take(self.controllers as usize))
    }

    /// The brokers, then the other controllers.
    pub fn node_ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        let controllers: Vec<NodeId> = if self.is_combined() { Vec::new() } else { self.controller_ids().collect() };
        self.broker_ids().chain(controllers)
    }

    /// `None` if the scenario has no racks.
    #[must_use]
    pub fn rack_of(&self, node: NodeId) -> Option<&str> {
        let index = node_number(node).checked_sub(1)? as usize;
        (!self.racks.is_empty()).then(|| self.racks[index % self.racks.len()].as_str())
    }

    #[must_use]
    pub fn nodes_in_rack(&self, rack: &str) -> Vec<NodeId> {
        self.node_ids().filter(|node| self.rack_of(*node) == Some(rack)).collect()
    }
}

/// A topic that is created before the workloads start, or by a `create-topic` step.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[schemars(deny_unknown_fields)]
pub struct Topic {
    /// The name of the topic.
    pub name: String,
    /// The number of partitions. By default `num.partitions`, if that is set.
    #[schemars(default = "one", range(min = 1, max = Topic::MAX_PARTITIONS))]
    pub partitions: u32,
    /// The number of replicas of each partition, at most the number of brokers. By default `default.replication.factor`, if that is set.
    #[schemars(default = "three", range(min = 1, max = Cluster::MAX_BROKERS))]
    pub replication_factor: u32,
    /// The ids of the brokers of each partition, its preferred leader first: `[[1, 2], [2, 3]]`. By default, the controller chooses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replicas: Vec<Vec<u32>>,
    #[serde(skip)]
    pub omitted: Omitted,
    /// Kafka configuration keys for the topic.
    #[serde(skip_serializing_if = "Config::is_empty")]
    #[schemars(default)]
    pub config: Config,
}

/// The sizes that the file of a topic leaves to the cluster. This does not make two topics different.
#[derive(Clone, Copy, Eq, Debug, Default)]
pub struct Omitted {
    pub partitions: bool,
    pub replication_factor: bool,
}

impl PartialEq for Omitted {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

fn one() -> u32 {
    1
}

fn is_one(count: &u32) -> bool {
    *count == 1
}

fn three() -> u32 {
    3
}

impl Topic {
    /// A request may write 10,000 metadata records, and the topic's settings need some of them.
    pub const MAX_PARTITIONS: u32 = 9_900;

    #[must_use]
    pub fn new(name: &str, partitions: u32, replication_factor: u32) -> Self {
        Topic {
            name: name.to_string(),
            partitions,
            replication_factor,
            replicas: Vec::new(),
            omitted: Omitted::default(),
            config: Config::new(),
        }
    }

    /// Takes omitted sizes from the cluster's settings, as in Kafka. Returns each key that does not apply, with a line that says why.
    pub(crate) fn take_defaults(&mut self, cluster: &Cluster) -> Vec<(&'static str, SetEffect)> {
        let mut lines = Vec::new();
        for (key, size, is_omitted, most) in [
            ("num.partitions", &mut self.partitions, self.omitted.partitions, Topic::MAX_PARTITIONS),
            (
                "default.replication.factor",
                &mut self.replication_factor,
                self.omitted.replication_factor,
                cluster.brokers,
            ),
        ] {
            let because = |why: &str| format!("topic {} has {size} in place of {key}, because {why}", self.name);
            let effect = match cluster.integer(key).filter(|wanted| wanted != size) {
                Some(wanted) if is_omitted && (1..=most).contains(&wanted) => {
                    *size = wanted;
                    continue;
                }
                Some(_) if is_omitted => {
                    let clause = because(&format!("at most {most} are possible"));
                    SetEffect::NotSimulated { key: key.to_owned(), clause }
                }
                Some(_) => SetEffect::AsInKafka(because("its file says so")),
                None => continue,
            };
            lines.push((key, effect));
        }
        lines
    }
}
