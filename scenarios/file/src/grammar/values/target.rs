//! The nodes that a fault hits, by name or by role.

use super::quantity::written_as_text;
use broker_types::{NodeId, TopicPartition};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

/// The node id of the first controller, unless the brokers are the controllers. The first broker has node id 1.
pub const FIRST_CONTROLLER_ID: i32 = 101;

/// One or more nodes, by name or by role. A role is resolved when its step fires.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Target {
    /// `broker-N`: the broker with node id N, from 1.
    Broker(u32),
    /// `controller-N`: the N-th controller, from 1; its node id is 100 + N. In combined mode, the same node as `broker-N`.
    Controller(u32),
    /// `leader(T-P)`: the partition's leader.
    Leader(TopicPartition),
    /// `follower(T-P, N)`: the N-th replica, from 1, in replica order without the leader.
    Follower(TopicPartition, u32),
    /// `isr(T-P)`: every member of the in-sync replica set.
    Isr(TopicPartition),
    /// `replicas(T-P)`: every replica.
    Replicas(TopicPartition),
    /// `active-controller`: the leader of the metadata quorum.
    ActiveController,
    /// `coordinator(group G)`: the broker that coordinates the consumer group.
    GroupCoordinator(String),
    /// `coordinator(transaction T)`: the broker that coordinates the transactional id.
    TransactionCoordinator(String),
    /// `rack(R)`: every node of the rack, brokers and controllers.
    Rack(String),
    /// `any broker`: one, drawn from the seed before the run.
    AnyBroker,
    /// `any controller`: one, drawn from the seed before the run.
    AnyController,
    /// `any node`: one broker or controller, drawn from the seed before the run.
    AnyNode,
    /// `all`: every broker and every controller.
    All,
    /// `rest`: all nodes that no other group of the partition names.
    Rest,
    /// `clients`: every client; only in a partition.
    Clients,
    /// `event-node`: the node that had the event of a step with `on`.
    EventNode,
    /// `service(NAME)`: the hosts of a service of `--system`, or one of them.
    Service(String),
}

/// Every form of [`Target`] with its meaning, for error messages and documentation.
pub const TARGETS: &[(&str, &str)] = &[
    ("broker-N", "the broker with node id N, from 1"),
    ("controller-N", "the N-th controller, from 1 (node id 100 + N; in combined mode the same as `broker-N`)"),
    ("leader(T-P)", "the leader of partition P of topic T"),
    ("follower(T-P, N)", "the N-th replica, from 1, in replica order without the leader"),
    ("isr(T-P)", "every in-sync replica"),
    ("replicas(T-P)", "every replica"),
    ("active-controller", "the leader of the metadata quorum"),
    ("coordinator(group G)", "the coordinator of consumer group G"),
    ("coordinator(transaction T)", "the coordinator of transactional id T"),
    ("rack(R)", "every broker and controller of rack R, and the clients whose `runs-in` puts them there"),
    ("any broker", "one broker, chosen by the seed"),
    ("any controller", "one controller, chosen by the seed"),
    ("any node", "one broker or controller, chosen by the seed"),
    ("all", "every broker and controller"),
    ("rest", "in a partition: all nodes that no other group names"),
    ("clients", "in a partition: the clients, which otherwise reach both sides"),
    ("event-node", "in a step with `on`: the node that had the event"),
    (
        "service(NAME)",
        "in a fault of the network, a disk or a clock: all hosts of a service of `--system`, or one such as `billing-2`",
    ),
];

impl Target {
    /// Whether it may name more than one node.
    #[must_use]
    pub fn is_set(&self) -> bool {
        matches!(
            self,
            Target::Isr(_)
                | Target::Replicas(_)
                | Target::Rack(_)
                | Target::All
                | Target::Rest
                | Target::Clients
                | Target::Service(_)
        )
    }

    /// Whether the seed decides. A resolved schedule has no such targets.
    #[must_use]
    pub fn is_drawn(&self) -> bool {
        matches!(self, Target::AnyBroker | Target::AnyController | Target::AnyNode)
    }

    /// The partition that a role refers to.
    #[must_use]
    pub fn partition(&self) -> Option<&TopicPartition> {
        match self {
            Target::Leader(partition)
            | Target::Follower(partition, _)
            | Target::Isr(partition)
            | Target::Replicas(partition) => Some(partition),
            _ => None,
        }
    }
}

/// The node id of `broker-{number}`. The ids of brokers skip the hundred that belong to controllers.
#[must_use]
pub fn broker_id(number: u32) -> NodeId {
    let number = i32::try_from(number).unwrap_or(i32::MAX);
    NodeId(if number < FIRST_CONTROLLER_ID { number } else { number.saturating_add(100) })
}

/// Whether the node is a controller, and not also a broker.
#[must_use]
pub fn is_controller_id(node: NodeId) -> bool {
    (FIRST_CONTROLLER_ID..FIRST_CONTROLLER_ID + 100).contains(&node.0)
}

/// The number in the name of a broker or a controller.
#[must_use]
pub fn node_number(node: NodeId) -> u32 {
    u32::try_from(if node.0 < FIRST_CONTROLLER_ID { node.0 } else { node.0 - 100 }).unwrap_or(0)
}

/// Reads `name-12` as a topic and a partition: the last hyphen separates them, as in a log directory.
pub(crate) fn read_partition(text: &str) -> Result<TopicPartition, String> {
    let shape = || {
        format!(
            "invalid partition `{}`: expected a topic, a hyphen and a number, as in `orders-0`",
            crate::suggestions::shortened(text)
        )
    };
    let (topic, partition) = text.trim().rsplit_once('-').ok_or_else(shape)?;
    let index: i32 = partition.parse().map_err(|_| shape())?;
    if topic.is_empty() || index < 0 || partition.starts_with('+') {
        return Err(shape());
    }
    Ok(TopicPartition::new(topic, index))
}

fn unknown_target(text: &str) -> String {
    let words = TARGETS.iter().map(|(spelling, _)| *spelling);
    let shown = crate::suggestions::shortened(text);
    match crate::suggestions::closest(
        text.split('(').next().unwrap_or(text),
        words.map(|word| word.split('(').next().unwrap_or(word)),
    ) {
        Some(word) if text.contains('(') => format!("unknown target `{shown}`; did you mean `{word}(...)`?"),
        Some(word) => format!("unknown target `{shown}`; did you mean `{word}`?"),
        None => format!("unknown target `{shown}`"),
    }
}

impl FromStr for Target {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let numbered = |number: &str| match number.parse::<u32>() {
            Ok(0) => Err("nodes are numbered from 1".to_string()),
            Ok(number) if number <= 1000 => Ok(number),
            _ => Err(unknown_target(text)),
        };
        match text {
            "active-controller" => return Ok(Target::ActiveController),
            "any broker" => return Ok(Target::AnyBroker),
            "any controller" => return Ok(Target::AnyController),
            "any node" => return Ok(Target::AnyNode),
            "event-node" => return Ok(Target::EventNode),
            "all" => return Ok(Target::All),
            "rest" => return Ok(Target::Rest),
            "clients" => return Ok(Target::Clients),
            _ => {}
        }
        if let Some(number) = text.strip_prefix("broker-") {
            return numbered(number).map(Target::Broker);
        }
        if let Some(number) = text.strip_prefix("controller-") {
            return numbered(number).map(Target::Controller);
        }
        let Some((role, argument)) = text.strip_suffix(')').and_then(|text| text.split_once('(')) else {
            return Err(unknown_target(text));
        };
        let argument = argument.trim();
        match role.trim_end() {
            "leader" => read_partition(argument).map(Target::Leader),
            "isr" => read_partition(argument).map(Target::Isr),
            "replicas" => read_partition(argument).map(Target::Replicas),
            "follower" => {
                let shape = "`follower` takes a partition and a number from 1: `follower(orders-0, 1)`";
                let (partition, number) = argument.split_once(',').ok_or(shape)?;
                match number.trim().parse::<u32>() {
                    Ok(0) => Err("followers are numbered from 1, in replica order without the leader".to_string()),
                    Ok(number) => Ok(Target::Follower(read_partition(partition)?, number)),
                    Err(_) => Err(shape.to_string()),
                }
            }
            "coordinator" => match argument.split_once(' ').map(|(kind, name)| (kind, name.trim())) {
                Some(("group", name)) if !name.is_empty() => Ok(Target::GroupCoordinator(name.to_string())),
                Some(("transaction", name)) if !name.is_empty() => Ok(Target::TransactionCoordinator(name.to_string())),
                _ => Err("`coordinator` takes `group NAME` or `transaction NAME`".to_string()),
            },
            "service" if !argument.is_empty() => Ok(Target::Service(argument.to_string())),
            "rack" if !argument.is_empty() => Ok(Target::Rack(argument.to_string())),
            "rack" => Err("`rack` takes the name of a rack: `rack(a)`".to_string()),
            _ => Err(unknown_target(text)),
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Broker(number) => write!(f, "broker-{number}"),
            Target::Controller(number) => write!(f, "controller-{number}"),
            Target::Leader(partition) => write!(f, "leader({partition})"),
            Target::Follower(partition, number) => write!(f, "follower({partition}, {number})"),
            Target::Isr(partition) => write!(f, "isr({partition})"),
            Target::Replicas(partition) => write!(f, "replicas({partition})"),
            Target::ActiveController => f.write_str("active-controller"),
            Target::GroupCoordinator(group) => write!(f, "coordinator(group {group})"),
            Target::TransactionCoordinator(id) => write!(f, "coordinator(transaction {id})"),
            Target::Service(name) => write!(f, "service({name})"),
            Target::Rack(rack) => write!(f, "rack({rack})"),
            Target::AnyBroker => f.write_str("any broker"),
            Target::AnyController => f.write_str("any controller"),
            Target::AnyNode => f.write_str("any node"),
            Target::EventNode => f.write_str("event-node"),
            Target::All => f.write_str("all"),
            Target::Rest => f.write_str("rest"),
            Target::Clients => f.write_str("clients"),
        }
    }
}

const TARGET_PATTERN: &str = concat!(
    r"^(broker-\d+|controller-\d+|leader\(.+-\d+\)|follower\(.+-\d+\s*,\s*\d+\)|isr\(.+-\d+\)|replicas\(.+-\d+\)",
    r"|active-controller|coordinator\((group|transaction) .+\)|rack\(.+\)|service\(.+\)|any broker|any controller|any node|all|rest|clients|event-node)$"
);

written_as_text!(Target, TARGET_PATTERN, "Nodes by name or by role: `broker-1`, `leader(orders-0)`, `any broker`.");

/// Some targets together: one text, or a list of texts.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Targets(pub Vec<Target>);

impl From<Target> for Targets {
    fn from(only: Target) -> Self {
        Targets(vec![only])
    }
}

impl fmt::Display for Targets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, target) in self.0.iter().enumerate() {
            write!(f, "{}{target}", if index == 0 { "" } else { ", " })?;
        }
        Ok(())
    }
}

impl Serialize for Targets {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.as_slice() {
            [only] => only.serialize(serializer),
            several => several.serialize(serializer),
        }
    }
}

impl JsonSchema for Targets {
    fn schema_name() -> Cow<'static, str> {
        "Targets".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let one = generator.subschema_for::<Target>();
        json_schema!({
            "description": "One target, or a list of them.",
            "anyOf": [one, { "type": "array", "items": one, "minItems": 1 }]
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_target_reads_back_what_it_prints() {
        let orders = TopicPartition::new("orders-by-day", 3);
        for target in [
            Target::Broker(1),
            Target::Controller(2),
            Target::Leader(orders.clone()),
            Target::Follower(orders.clone(), 2),
            Target::Isr(orders.clone()),
            Target::Replicas(orders),
            Target::ActiveController,
            Target::GroupCoordinator("billing (eu)".into()),
            Target::TransactionCoordinator("tx-1".into()),
            Target::Rack("a".into()),
            Target::Service("db".into()),
            Target::AnyBroker,
            Target::AnyController,
            Target::AnyNode,
            Target::All,
            Target::Rest,
            Target::Clients,
            Target::EventNode,
        ] {
            assert_eq!(target.to_string().parse::<Target>(), Ok(target.clone()), "{target}");
        }
        assert_eq!("follower(orders-0,1)".parse(), Ok(Target::Follower(TopicPartition::new("orders", 0), 1)));
    }

    #[test]
    fn an_unknown_target_has_a_suggestion() {
        let error_of = |text: &str| text.parse::<Target>().unwrap_err();
        assert!(
            error_of("leeder(orders-0)").contains("did you mean `leader(...)`"),
            "{}",
            error_of("leeder(orders-0)")
        );
        assert!(error_of("any brokr").contains("`any broker`"), "{}", error_of("any brokr"));
        assert!(error_of("broker-0").contains("from 1"));
        assert!(error_of("follower(orders-0, 0)").contains("from 1"));
        assert!(error_of("leader(orders)").contains("invalid partition"));
        for text in
            ["", "(", ")", "leader(", "leader()", "coordinator(group )", "rack()", "broker--1", "broker-99999999999"]
        {
            assert!(text.parse::<Target>().is_err(), "{text}");
        }
    }
}
