//! Compares a run with production's defaults, and with the cluster that `--config` describes.

use broker_node::KafkaKey;
use broker_types::NodeId;
use reports::AssumptionKind::{Default, Setting};
use reports::account::Account;
use reports::{Assumption, ShortTimer};
use scenarios_file::{Action, AutoOffsetReset, ConfigScope, Preset, Scenario, Workload, config_keys};

type Properties = std::collections::BTreeMap<String, String>;

pub(crate) fn of(scenario: &Scenario, account: &Account) -> Vec<Assumption> {
    let given = &scenario.cluster.given;
    let mut all = given.assumptions.clone();
    all.extend(account.short_timers.iter().map(ShortTimer::assumption));
    if let Some(described) = &given.described {
        all.extend(other_node_settings(scenario, described));
        all.extend(other_topic_settings(scenario, described));
    }

    let starts_early = |workload: &Workload| match workload {
        Workload::Consume(clients) => clients.fetching.auto_offset_reset == AutoOffsetReset::Earliest,
        Workload::ShareConsume(clients) => clients.auto_offset_reset == AutoOffsetReset::Earliest,
        _ => false,
    };
    if scenario.defaults == Preset::Production && scenario.workloads.iter().any(starts_early) {
        let text = "Consumers without an offset start at the earliest one. Kafka's default is the latest.";
        all.push(Default.minor(text.to_owned()));
    }
    all
}

pub(crate) fn short_timers(scenario: &Scenario, account: &Account) -> Vec<ShortTimer> {
    let links = || account.entries.iter().flat_map(|entry| &entry.why).flat_map(|why| why.links());
    let timers = scenario.short_timers().into_iter().map(|timer| ShortTimer {
        field: timer.field.to_owned(),
        key: timer.key.to_owned(),
        short: timer.short.to_string(),
        production: timer.production.to_string(),
        has_ended_wait: links().any(|link| link.timer.as_deref() == Some(timer.key)),
    });
    timers.collect()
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
