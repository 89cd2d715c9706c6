//! The arguments of the actions in a `[[step]]`: `{ node = "broker-1", for = "5s" }`.

use super::node_edits::{DamageFile, LimitFiles, Reconfigure};
use crate::grammar::cluster::{Config, Topic};
use crate::grammar::fields::action_body::Body;
use crate::grammar::fields::references::Place;
use crate::grammar::fields::shared_values::{read_config, read_topic};
use crate::grammar::kafka_configs::ConfigScope;
use crate::grammar::values::api::Api;
use crate::grammar::values::partition_name::PartitionName;
use crate::grammar::values::quantity::{ByteRate, DurationRange, Proportion, SignedDuration, SimDuration};
use crate::grammar::values::target::{Target, Targets};
use schemars::JsonSchema;
use serde::Serialize;

/// What the table of actions needs to know about the arguments of an action.
pub(crate) trait Arguments: Sized {
    /// Reads the table of one action. Reports what is wrong and returns `None` if a required part is missing or wrong.
    fn read(body: &mut Body<'_, '_>) -> Option<Self>;

    /// Every target in it, in the order of the file.
    fn targets_mut(&mut self) -> Vec<&mut Target> {
        Vec::new()
    }

    /// `for` or `down`.
    fn lasts(&self) -> Option<SimDuration> {
        None
    }
}

/// Implements [`Arguments`] for a struct whose fields are all read by the method of [`Body`] with the same name, or by
/// the one after `=`.
macro_rules! arguments {
    (@read $body:ident $method:ident $($field:ident)?) => {
        $body.$method()
    };
    ($type:ident { $($field:ident $(= $read:ident)?),* } $(on $target:ident)? $(lasts $lasts:ident)?) => {
        impl Arguments for $type {
            fn read(body: &mut Body<'_, '_>) -> Option<Self> {
                // Reads every field before it gives up, so that one error does not hide the next.
                $(let $field = arguments!(@read body $($read)? $field);)*
                Some($type { $($field: $field?),* })
            }

            $(fn targets_mut(&mut self) -> Vec<&mut Target> {
                self.$target.targets_in()
            })?

            $(fn lasts(&self) -> Option<SimDuration> {
                self.$lasts
            })?
        }
    };
}

arguments!(NodeDown { node, directory, down } on node lasts down);
arguments!(NodeFault { node, directory, lasts } on node lasts lasts);
arguments!(DamageFile { node, how, file, lasts } on node lasts lasts);
arguments!(Reconfigure { node, change, lasts } on node lasts lasts);
arguments!(LimitFiles { node, limit } on node);
arguments!(NodeOnly { node } on node);
arguments!(RollingRestart { nodes, pause, down } on nodes);
arguments!(SlowLink { between, latency, lasts } on between lasts lasts);
arguments!(LossyLink { between, loss, lasts } on between lasts lasts);
arguments!(FlakyLink { between, every, lasts } on between lasts lasts);
arguments!(Throttle { between, rate, lasts } on between lasts lasts);
arguments!(RequestFault { api, node, nth } on node);
arguments!(DelayedRequestFault { api, node, nth, by } on node);
arguments!(SlowDisk { node, directory, latency, lasts } on node lasts lasts);
arguments!(ClockShift { node, by, lasts } on node lasts lasts);
arguments!(ClockDrift { node, ppm, lasts } on node lasts lasts);
arguments!(ElectLeader { partition, unclean });
arguments!(MoveReplicas { partition, directory });
arguments!(TopicOnly { topic });
arguments!(AddPartitions { topic, count });
arguments!(FeatureLevel { level });
arguments!(DeleteRecords { partition, before });
arguments!(GroupOnly { group });
arguments!(GroupPause { group, lasts } lasts lasts);
arguments!(GroupCrash { group, down } lasts down);
arguments!(ProducerOnly { topic = written_topic });
arguments!(ProducerPause { topic = written_topic, lasts } lasts lasts);
arguments!(ProducerCrash { topic = written_topic, down } lasts down);

/// The targets in one field.
trait HasTargets {
    fn targets_in(&mut self) -> Vec<&mut Target>;
}

impl HasTargets for Target {
    fn targets_in(&mut self) -> Vec<&mut Target> {
        vec![self]
    }
}

impl HasTargets for Targets {
    fn targets_in(&mut self) -> Vec<&mut Target> {
        self.0.iter_mut().collect()
    }
}

impl HasTargets for [Target; 2] {
    fn targets_in(&mut self) -> Vec<&mut Target> {
        self.iter_mut().collect()
    }
}

/// A node goes down, and may come back.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct NodeDown {
    /// The target node.
    pub node: Target,
    /// Only for `wipe`: the log directory to erase, counted from 1. Default: all log directories.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 8))]
    pub directory: Option<u32>,
    /// How long the node stays down. Default: until a `heal = {}` or the end of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<SimDuration>,
}

/// A temporary fault on a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct NodeFault {
    /// The target node.
    pub node: Target,
    /// Only for disk faults: the affected log directory, counted from 1. Default: all log directories.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 8))]
    pub directory: Option<u32>,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct NodeOnly {
    /// The target node.
    pub node: Target,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct BrokerOnly {
    /// `broker-N`.
    pub node: Target,
}

impl Arguments for BrokerOnly {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        Some(BrokerOnly { node: body.target("node", Place::Broker)? })
    }

    fn targets_mut(&mut self) -> Vec<&mut Target> {
        vec![&mut self.node]
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ControllerOnly {
    /// `controller-N`, `any controller` or `active-controller`.
    pub node: Target,
}

impl Arguments for ControllerOnly {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        Some(ControllerOnly { node: body.target("node", Place::Controller)? })
    }

    fn targets_mut(&mut self) -> Vec<&mut Target> {
        vec![&mut self.node]
    }
}

/// `{}`
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct NoArguments {}

impl Arguments for NoArguments {
    fn read(_: &mut Body<'_, '_>) -> Option<Self> {
        Some(NoArguments {})
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct RollingRestart {
    /// The nodes, in this order; a set of nodes in the order of their ids. Here `any broker` means every broker.
    pub nodes: Targets,
    /// The time between the return of one node and the shutdown of the next.
    pub pause: SimDuration,
    /// How long each node of a `rolling-restart` stays down after its shutdown. By default, it starts at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<SimDuration>,
}

/// Which packets are lost. Clients reach both sides unless a group names `clients`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(untagged)]
pub enum Partition {
    /// Nodes of different groups cannot reach each other.
    Groups(PartitionGroups),
    /// Packets from `from` to `to` are lost. Packets in the other direction arrive.
    OneWay(PartitionOneWay),
    /// Two halves cannot reach each other, but the bridge reaches both.
    Bridge(PartitionBridge),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct PartitionGroups {
    /// Two or more groups of nodes. `rest` stands for all unlisted nodes. A node in no group can reach all nodes.
    pub groups: Vec<Vec<Target>>,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct PartitionOneWay {
    /// Nodes whose packets are lost.
    pub from: Targets,
    /// Nodes that do not receive the packets.
    pub to: Targets,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct PartitionBridge {
    /// The node that reaches both halves. The other brokers alternate between the halves, in the order of their ids. The
    /// other controllers do the same.
    pub bridge: Target,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

impl Arguments for Partition {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        let forms = "a partition is `{ groups, for }`, `{ from, to, for }` (one way) or `{ bridge, for }`";
        for key in ["groups", "from", "to", "bridge"] {
            body.fields.get(key);
        }
        let keys = [("groups", &["from", "to", "bridge"][..]), ("bridge", &["from", "to"])];
        for (key, others) in keys {
            if body.fields.has(key)
                && let Some(other) = others.iter().find(|other| body.fields.has(other))
                && let Some(value) = body.fields.get(other)
            {
                value.contradicts(format!("`{other}` cannot be combined with `{key}`"), forms);
                return None;
            }
        }
        let lasts = body.lasts()?;
        if body.fields.has("groups") {
            return Some(Partition::Groups(PartitionGroups { groups: body.groups()?, lasts }));
        }
        if body.fields.has("bridge") {
            return Some(Partition::Bridge(PartitionBridge { bridge: body.target("bridge", Place::Node)?, lasts }));
        }
        if body.fields.has("from") || body.fields.has("to") {
            let (from, to) = (body.targets("from", Place::Side), body.targets("to", Place::Side));
            return Some(Partition::OneWay(PartitionOneWay { from: from?, to: to?, lasts }));
        }
        body.fields.missing("this partition does not name the nodes that it separates", forms);
        None
    }

    fn targets_mut(&mut self) -> Vec<&mut Target> {
        match self {
            Partition::Groups(partition) => partition.groups.iter_mut().flatten().collect(),
            Partition::OneWay(partition) => partition.from.0.iter_mut().chain(partition.to.0.iter_mut()).collect(),
            Partition::Bridge(partition) => vec![&mut partition.bridge],
        }
    }

    fn lasts(&self) -> Option<SimDuration> {
        match self {
            Partition::Groups(partition) => partition.lasts,
            Partition::OneWay(partition) => partition.lasts,
            Partition::Bridge(partition) => partition.lasts,
        }
    }
}

/// Added latency on a link, in both directions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct SlowLink {
    /// The two ends. If an end names several nodes, every pair is affected.
    pub between: [Target; 2],
    /// The one-way delay that is added to the network latency.
    pub latency: DurationRange,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

/// Packet loss on a link, in both directions.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct LossyLink {
    /// The two ends. If an end names several nodes, every pair is affected.
    pub between: [Target; 2],
    /// The fraction of packets that are lost and retransmitted.
    pub loss: Proportion,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct FlakyLink {
    /// The two ends. If an end names several nodes, every pair is affected.
    pub between: [Target; 2],
    /// The time between resets, chosen at random each time.
    pub every: DurationRange,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

/// A bandwidth limit that applies to each direction separately.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct Throttle {
    /// The two ends. If an end names several nodes, every pair is affected.
    pub between: [Target; 2],
    /// The remaining bandwidth.
    pub rate: ByteRate,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct RequestFault {
    /// The API of the request. Default: any API.
    #[serde(skip_serializing_if = "Api::is_any")]
    #[schemars(default = "Api::any")]
    pub api: Api,
    /// The node that receives the request and sends the response.
    pub node: Target,
    /// Which matching message is affected: 1 is the first after the step fires.
    #[schemars(default = "one", range(min = 1, max = 1_000_000))]
    pub nth: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct DelayedRequestFault {
    /// The API of the request. Default: any API.
    #[serde(skip_serializing_if = "Api::is_any")]
    #[schemars(default = "Api::any")]
    pub api: Api,
    /// The node that receives the request and sends the response.
    pub node: Target,
    /// Which matching message is affected: 1 is the first after the step fires.
    #[schemars(default = "one", range(min = 1, max = 1_000_000))]
    pub nth: u32,
    /// How long the message is delayed. Later messages on the same connection queue behind it.
    pub by: SimDuration,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct SlowDisk {
    /// The target node.
    pub node: Target,
    /// Only for disk faults: the affected log directory, counted from 1. Default: all log directories.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 8))]
    pub directory: Option<u32>,
    /// Added to the latency of each read and sync, or of each request for tiered storage.
    pub latency: DurationRange,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ClockShift {
    /// The target node.
    pub node: Target,
    /// How far the clock moves; negative moves it back.
    pub by: SignedDuration,
    /// How long the clock stays wrong. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ClockDrift {
    /// The target node.
    pub node: Target,
    /// Parts per million, from -500,000 to 500,000; positive runs fast.
    pub ppm: i32,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ElectLeader {
    /// The partition, as `orders-0`.
    pub partition: PartitionName,
    /// Whether a replica that is not in sync may lead.
    #[schemars(default)]
    pub unclean: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct Reassign {
    /// The partition, as `orders-0`.
    pub partition: PartitionName,
    /// The new replicas, with the preferred leader first.
    pub replicas: Vec<Target>,
}

impl Arguments for Reassign {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        let (partition, replicas) = (body.partition(), body.replicas());
        Some(Reassign { partition: partition?, replicas: replicas? })
    }

    fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.replicas.iter_mut().collect()
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct PartitionOnly {
    /// The partition, as `orders-0`.
    pub partition: PartitionName,
}

impl Arguments for PartitionOnly {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        Some(PartitionOnly { partition: body.partition()? })
    }
}

impl Arguments for Topic {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        read_topic(&mut body.fields)
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct TopicOnly {
    /// The topic.
    pub topic: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct AddPartitions {
    /// The topic.
    pub topic: String,
    /// The number of partitions to add.
    #[schemars(default = "one", range(min = 1, max = 1000))]
    pub count: u32,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct FeatureLevel {
    /// The new level, higher or lower than the present one.
    #[schemars(range(max = 2))]
    pub level: u8,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct AlterConfig {
    /// Changes this topic. Cannot be combined with `node`. Without either, the whole cluster changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Changes this broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<Target>,
    /// The new values, as Kafka configuration keys.
    pub config: Config,
}

impl Arguments for AlterConfig {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        let (topic_value, node_value) = (body.fields.get("topic"), body.fields.get("node"));
        let topic = if topic_value.is_some() { Some(body.topic()?) } else { None };
        let node = if node_value.is_some() { Some(body.node()?) } else { None };
        if topic.is_some()
            && let Some(value) = node_value
        {
            value.contradicts(
                "`node` cannot be combined with `topic`",
                "name one of them, or none of them to change the whole cluster",
            );
        }
        let scope = if topic.is_some() { ConfigScope::Topic } else { ConfigScope::Broker };
        let value = body.fields.need("config", "name the new values: `config = { \"min.insync.replicas\" = 1 }`")?;
        let config = read_config(&value, scope);
        if config.is_empty() {
            value.wrong("`config` is empty", "name at least one of Kafka's configuration keys");
        }
        Some(AlterConfig { topic, node, config })
    }

    fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.node.iter_mut().collect()
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct MoveReplicas {
    /// The partition, as `orders-0`.
    pub partition: PartitionName,
    /// The destination log directory, counted from 1. By default, each replica moves to its next log directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 8))]
    pub directory: Option<u32>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct DeleteRecords {
    /// The partition, as `orders-0`.
    pub partition: PartitionName,
    /// The new log start offset. Default: the high watermark.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct GroupOnly {
    /// `group.id`.
    pub group: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct GroupPause {
    /// `group.id`.
    pub group: String,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct GroupCrash {
    /// `group.id`.
    pub group: String,
    /// How long the process stays down. Default: until a `heal = {}` or the end of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ProducerOnly {
    /// A topic that the producer writes to.
    pub topic: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ProducerPause {
    /// A topic that the producer writes to.
    pub topic: String,
    /// How long the fault lasts. Default: until a `heal = {}` or the end of the run.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub lasts: Option<SimDuration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ProducerCrash {
    /// A topic that the producer writes to.
    pub topic: String,
    /// How long the process stays down. Default: until a `heal = {}` or the end of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<SimDuration>,
}

pub(crate) fn one() -> u32 {
    1
}
