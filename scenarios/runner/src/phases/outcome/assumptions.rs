//! Compares a run with the cluster that `--config` describes.

use broker_node::KafkaKey;
use broker_types::NodeId;
use reports::Assumption;
use reports::AssumptionKind::Setting;
use scenarios_file::{Action, ConfigScope, Scenario, config_keys};

type Properties = std::collections::BTreeMap<String, String>;

pub(crate) fn of(scenario: &Scenario) -> Vec<Assumption> {
    let given = &scenario.cluster.given;
    let mut all = given.assumptions.clone();
    if let Some(described) = &given.described {
        all.extend(other_node_settings(scenario, described));
        all.extend(other_topic_settings(scenario, described));
    }

    all
}

/// What the described cluster has for the first of some keys that has a value.
fn real_value(described: &Properties, keys: &str) -> Option<(&'static str, String)> {
    keys.split(',').find_map(|name| {
        let key = KafkaKey::all().iter().find(|key| key.name == name)?;
        let value = described.get(name).map_or(key.default.to_owned(), String::clone);
        (value != "null").then_some((key.name, value))
    })
}

fn other_node_settings(scenario: &Scenario, described: &Properties) -> Vec<Assumption> {
    let properties = crate::cluster::properties(scenario, NodeId(1));
    let differences = KafkaKey::all().iter().filter(|key| scenarios_file::is_simulated(key)).filter_map(|key| {
        let own = properties.get(key.name)?;
        let real = real_value(described, key.name).map_or("none".to_owned(), |(_, value)| value);
        let text = format!("The run has {}={own}, but your cluster has {real}.", key.name);
        // The partitions of an internal topic only spread its work.
        let is_minor = key.name.ends_with(".num.partitions");
        (*own != real).then(|| if is_minor { Setting.minor(text) } else { Setting.decisive(text) })
    });
    differences.collect()
}

fn other_topic_settings(scenario: &Scenario, described: &Properties) -> Vec<Assumption> {
    let mut all = Vec::new();
    let is_uncertain =
        scenario.cluster.given.assumptions.iter().any(|given| given.kind == reports::AssumptionKind::Unknown);
    let your = if is_uncertain { "the assumed" } else { "your" };
    let mut topics = Vec::from_iter(&scenario.topics);
    for step in &scenario.steps {
        if let Action::CreateTopic(topic) = &step.action {
            topics.push(topic);
        }
    }

    for topic in topics {
        let replicas = topic.replication_factor.to_string();
        if let Some((key, real)) = real_value(described, "default.replication.factor")
            && real != replicas
        {
            all.push(
                Setting
                    .decisive(format!("A topic has a replication factor of {replicas}, but {your} {key} is {real}.")),
            );
        }
        for key in config_keys(ConfigScope::Topic) {
            if let Some(own) = topic.config.get(key.name)
                && let Some((default, real)) = real_value(described, key.broker_keys)
                && own.to_string() != real
            {
                let text =
                    format!("Topic {} has its own {}={own}, but {your} {default} is {real}.", topic.name, key.name);
                all.push(Setting.decisive(text));
            }
        }
    }
    all
}
