//! Chooses one value for each key, because all simulated nodes have the same settings. The role that acts on a key decides it.
//!
//! Where the files do not show the value of that role, a run that can depend on the value is inconclusive.
//!
//! A cluster created with Kafka 4.1 or later takes `min.insync.replicas` from its first controller, while an older
//! cluster uses the brokers' value. If the files do not show which case applies, the run takes the lower value.

use super::node::{Gap, Node, Role};
use super::{Found, Properties, suggestions};
use crate::UnknownSetting;
use crate::grammar::cluster::kafka_version::ELIGIBLE_LEADERS;
use broker_node::KafkaKey;
use reports::NoteKind::Remark;
use std::collections::BTreeSet;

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
const OF_BOTH: [&str; 7] =
    ["connection", "default.replication.", "max.connections", "metadata.", "num.partitions", "queued.", "socket."];
const MINIMUM: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";
const SESSION: &str = "broker.session.timeout.ms";
/// Controllers size the topics that clients create, and brokers the automatic ones. No single value stands for both.
const SIZES: [&str; 2] = ["default.replication.factor", "num.partitions"];
const ROLES: [Role; 2] = [Role::Broker, Role::Controller];

/// The settings for all simulated nodes.
pub(crate) struct Merged {
    pub(crate) shown: Properties,
    /// See [`Found::if_unknown`].
    pub(crate) assumed: Properties,
    pub(crate) unknown: Vec<UnknownSetting>,
}

/// Why the value of a key is not simply the one in the user's file.
enum Choice {
    /// The real cluster ignores the other values too.
    AsInKafka(String),
    /// The files do not show which value counts, so the run takes the less safe one.
    Unknown(String),
}

impl Found {
    /// A node that names no role is a broker. It also stands for the controllers, unless another node is one.
    fn nodes_of(&self, role: Role) -> Vec<&Node> {
        let has_controller = self.nodes.iter().any(|node| node.declares(Role::Controller));
        let has_role = |node: &&Node| match role {
            Role::Broker => node.is_broker(),
            Role::Controller if has_controller => node.declares(Role::Controller),
            Role::Controller => node.omits_roles(),
        };
        self.nodes.iter().filter(has_role).collect()
    }

    /// `None` if each role uses its own value, or if the files do not tell whose value counts.
    fn deciding_role(&self, key: &str) -> Option<Role> {
        let is_in = |starts: &[&str]| starts.iter().any(|start| key.starts_with(start));
        match key {
            MINIMUM => self.role_of_minimum(),
            _ if is_in(&OF_CONTROLLERS) => Some(Role::Controller),
            _ => (!is_in(&OF_BOTH)).then_some(Role::Broker),
        }
    }

    fn role_of_minimum(&self) -> Option<Role> {
        // The minimum of the controllers would be among the values for the whole cluster.
        if self.shows_cluster_wide {
            return Some(Role::Broker);
        }
        let of_controllers = self.nodes_of(Role::Controller).iter().filter_map(|node| node.version).max();
        match of_controllers {
            Some(version) if version.is_at_least(ELIGIBLE_LEADERS) => Some(Role::Controller),
            Some(_) => Some(Role::Broker),
            None => self
                .nodes
                .iter()
                .filter_map(|node| node.version)
                .max()?
                .is_before(ELIGIBLE_LEADERS)
                .then_some(Role::Broker),
        }
    }

    /// The value in effect, in Kafka's order of precedence. Without a node, only the cluster's value is known.
    fn value<'a>(&'a self, node: Option<&'a Node>, key: &str) -> Option<&'a String> {
        node.and_then(|node| node.dynamic.get(key)).or(self.cluster_wide.get(key)).or_else(|| node?.properties.get(key))
    }

    /// `None` stands for Kafka's default.
    fn changed_value<'a>(&'a self, node: Option<&'a Node>, key: &KafkaKey) -> Option<&'a String> {
        self.value(node, key.name).filter(|value| !key.is_default(value))
    }

    fn missing(&self, role: Role) -> Option<Gap> {
        let cause = format!("No file describes a {}", role.name());
        let missing_file = if role == Role::Broker { "a broker's file" } else { "a controller's file" };
        self.nodes_of(role).is_empty().then_some(Gap { cause, missing_file, hides_all: true })
    }

    /// Why the files do not show the value that counts for this key.
    fn gap_for(&self, key: &str) -> Option<Gap> {
        if self.cluster_wide.contains_key(key) {
            return None;
        }
        let deciding = self.deciding_role(key);
        let mut roles = ROLES.into_iter().filter(|role| deciding.is_none_or(|deciding| deciding == *role));
        roles.find_map(|role| {
            self.missing(role).or_else(|| self.nodes_of(role).iter().find_map(|node| node.gap_for(key)).cloned())
        })
    }

    /// For a key that decides whether an acknowledged record survives: the value of a run whose files cannot show it. That is the
    /// less safe one of Kafka's default and of the values of other nodes.
    fn if_unknown(&self, key: &KafkaKey) -> Option<&'static str> {
        match key.name {
            MINIMUM => Some("1"),
            UNCLEAN if self.nodes.iter().any(|node| self.changed_value(Some(node), key).is_some()) => Some("true"),
            UNCLEAN => Some("false"),
            _ => None,
        }
    }

    /// The value that counts for a key that the files show.
    ///
    /// # Errors
    /// The names of two nodes of the deciding role that differ in the key.
    fn choose(&self, key: &KafkaKey) -> Result<(Option<String>, Option<Choice>), String> {
        let name = key.name;
        let role = self.deciding_role(name);
        let deciding = self.nodes_of(role.unwrap_or(Role::Broker));
        let first = deciding.first().copied();
        let value = self.changed_value(first, key);
        if let Some(other) = deciding.iter().find(|node| self.changed_value(Some(node), key) != value) {
            let [first, other] = [deciding[0], other].map(|node| suggestions::shortened(&node.name));
            return Err(format!("{name} ({first} and {other})"));
        }

        let chosen = self.value(first, name).cloned();
        let mut unused = self.nodes.iter().map(|node| self.changed_value(Some(node), key)).filter(|own| *own != value);
        let choice = match role.map(Role::name) {
            Some(role) => unused.any(|own| own.is_some()).then(|| {
                Choice::AsInKafka(format!(
                    "Your {name} is set on a node that is not a {role}, but the {role}s' value counts."
                ))
            }),
            None if unused.next().is_none() => None,
            None if name == MINIMUM => {
                let values = self.nodes.iter().map(|node| self.value(Some(node), name));
                // An invalid value sorts first, so that the caller refuses it.
                let lowest = values.min_by_key(|value| value.map_or(Some(1), |text| text.trim().parse::<u32>().ok()));
                let text = format!(
                    "Your brokers and controllers differ in {name}. The controllers' value counts if the cluster began \
                     with Kafka 4.1 or later, which is unknown. The run assumes the lower value; choose with --set."
                );
                return Ok((lowest.flatten().cloned(), Some(Choice::Unknown(text))));
            }
            None if SIZES.contains(&name) => return Err(format!("{name} (the brokers and the controllers)")),
            // The other keys limit the connections and the metadata log of each node. Clients connect only to brokers.
            None => None,
        };
        Ok((chosen, choice.or_else(|| self.replaced_by_cluster(name))))
    }

    fn replaced_by_cluster(&self, key: &str) -> Option<Choice> {
        let shared = self.cluster_wide.get(key)?;
        let is_replaced = self.nodes.iter().any(|node| node.properties.get(key).is_some_and(|own| own != shared));
        let text = format!("Your {key} has a value for the whole cluster, which replaces the value in a node's file.");
        is_replaced.then_some(Choice::AsInKafka(text))
    }

    /// # Errors
    /// The nodes of one role differ in a key that `matters`.
    pub(crate) fn merged(&mut self, matters: &dyn Fn(&KafkaKey) -> bool) -> Result<Merged, String> {
        let mut merged = Merged { shown: self.listed(), assumed: Properties::new(), unknown: Vec::new() };
        let mut differences = Vec::new();
        let of_nodes = self.nodes.iter().filter_map(|node| node.gap.clone());
        for Gap { cause, missing_file, .. } in BTreeSet::from_iter(of_nodes.chain(self.missing(Role::Broker))) {
            let reason = format!("{cause}, so some settings are unknown. Add {missing_file} with another --config.");
            merged.unknown.push(UnknownSetting { key: None, reason });
        }
        let hides_any_key = !merged.unknown.is_empty();

        for key in KafkaKey::all().iter().filter(|key| matters(key)) {
            let name = key.name.to_owned();
            merged.shown.remove(&name);
            if [MINIMUM, UNCLEAN, SESSION].contains(&key.name)
                && let Some(Gap { cause, missing_file, .. }) = self.gap_for(&name)
            {
                let remedy = format!("Add {missing_file} with another --config, or use --set {name}=VALUE.");
                if !hides_any_key {
                    let reason = format!("{cause}, so {name} is unknown. {remedy}");
                    merged.unknown.push(UnknownSetting { key: Some(name.clone()), reason });
                }
                if let Some(value) = self.if_unknown(key) {
                    // The less safe value can explain a failure.
                    if key.name == MINIMUM || value == "true" {
                        let text = format!("{cause}, so the run assumes {name}={value}. {remedy}");
                        self.listed_notes.push(Remark.note(text));
                    }
                    merged.assumed.insert(name, value.to_owned());
                    continue;
                }
            }
            match self.choose(key) {
                Ok((value, choice)) => {
                    match choice {
                        Some(Choice::Unknown(text)) => {
                            merged.unknown.push(UnknownSetting { key: Some(name.clone()), reason: text.clone() });
                            self.listed_notes.push(Remark.note(text));
                        }
                        Some(Choice::AsInKafka(text)) => self.listed_notes.push(Remark.note(text)),
                        None => {}
                    }
                    merged.shown.extend(value.map(|value| (name, value)));
                }
                Err(difference) => differences.push(difference),
            }
        }

        if differences.is_empty() {
            return Ok(merged);
        }
        Err(format!(
            "it has several different brokers or controllers, but all simulated nodes share their settings; \
             choose with --set: {}",
            differences.join(", ")
        ))
    }
}
