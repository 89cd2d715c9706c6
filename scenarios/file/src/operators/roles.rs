//! Chooses one value for each key, because all simulated nodes have the same settings. The role that acts on a key decides it.

use super::{Found, Properties, words};
use broker_node::KafkaKey;
use reports::AssumptionKind::{Ignored, Setting};

/// The beginnings of the keys by which controllers decide.
const OF_CONTROLLERS: [&str; 7] = [
    "auto.leader.rebalance.",
    "broker.session.",
    "controller.quorum.",
    "delete.topic.",
    "leader.imbalance.",
    "metadata.max.idle.",
    "unclean.leader.",
];
/// Each role uses its own value. For example, controllers size the topics that are asked for, and brokers the automatic ones.
const OF_BOTH: [&str; 8] = [
    "connection",
    "default.replication.",
    "max.connections",
    "metadata.",
    MINIMUM,
    "num.partitions",
    "queued.",
    "socket.",
];
const MINIMUM: &str = "min.insync.replicas";

fn has_role(properties: &Properties, role: &str) -> bool {
    properties
        .get("process.roles")
        .is_none_or(|roles| roles.contains(role) || !roles.contains("broker") && !roles.contains("controller"))
}

impl Found {
    fn deciding_role(&self, key: &str) -> Option<&'static str> {
        let is_in = |starts: &[&str]| starts.iter().any(|start| key.starts_with(start));
        if is_in(&OF_CONTROLLERS) || key == MINIMUM && self.has_minimum_of_controllers {
            return Some("controller");
        }
        (!is_in(&OF_BOTH)).then_some("broker")
    }

    /// # Errors
    /// The nodes of one role differ in a key that `matters`.
    pub(crate) fn merged(&mut self, matters: &dyn Fn(&KafkaKey) -> bool) -> Result<Properties, String> {
        let mut all: Properties = self.nodes.iter().flat_map(|(_, properties)| properties.clone()).collect();
        let mut differences = Vec::new();
        for key in KafkaKey::all().iter().filter(|key| matters(key)) {
            // `None` stands for Kafka's default.
            let value_of =
                |properties: &Properties| properties.get(key.name).filter(|value| !key.is_default(value)).cloned();
            let role = self.deciding_role(key.name);
            let (deciding, others): (Vec<_>, Vec<_>) =
                self.nodes.iter().partition(|(_, properties)| has_role(properties, role.unwrap_or("broker")));
            let value = deciding.first().and_then(|(_, properties)| value_of(properties));

            if let Some((other, _)) = deciding.iter().find(|(_, properties)| value_of(properties) != value) {
                let [first, other] = [&deciding[0].0, other].map(|name| words::shortened(name));
                differences.push(format!("{} ({first} and {other})", key.name));
            }

            let name = key.name;
            let mut unused = others.iter().map(|(_, properties)| value_of(properties)).filter(|other| *other != value);
            self.assumptions.extend(match role {
                Some(role) => unused.any(|other| other.is_some()).then(|| {
                    Ignored.decisive(format!(
                        "Your {name} is set on a node that is not a {role}, but the {role}s' value counts."
                    ))
                }),
                None => unused.next().map(|_| {
                    Setting.decisive(format!(
                        "Your brokers and controllers differ in {name}. All nodes here have the brokers' value."
                    ))
                }),
            });

            all.remove(name);
            all.extend(
                deciding.first().and_then(|(_, properties)| Some((name.to_owned(), properties.get(name)?.clone()))),
            );
        }

        for role in ["broker", "controller"] {
            if !self.nodes.iter().any(|(_, properties)| has_role(properties, role)) {
                self.assumptions.push(
                    Setting.decisive(format!("The file describes no {role}, so their keys have Kafka's defaults.")),
                );
            }
        }
        if differences.is_empty() {
            return Ok(all);
        }
        Err(format!(
            "it has several different brokers, but all simulated ones share their settings; choose with --set: {}",
            differences.join(", ")
        ))
    }
}
