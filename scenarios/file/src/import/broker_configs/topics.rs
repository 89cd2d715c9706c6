//! The topics of a real cluster: the output of `kafka-topics --describe`, and Strimzi's resources of kind KafkaTopic.

use super::{Found, scalar, suggestions};
use crate::import::created_topics::CreatedTopic;
use serde_json::Value;
use std::collections::BTreeMap;

/// The settings of the nodes with which Kafka creates these topics.
const INTERNAL: [(&str, &str); 3] = [
    ("__consumer_offsets", "offsets.topic.replication.factor"),
    ("__transaction_state", "transaction.state.log.replication.factor"),
    ("__share_group_state", "share.coordinator.state.topic.replication.factor"),
];

pub(super) fn is_description(text: &str) -> bool {
    text.lines().any(|line| line.trim_start().starts_with("Topic:") && line.contains("PartitionCount:"))
}

/// The word after a label. Versions differ in whether a space follows the colon.
fn field<'a>(line: &'a str, label: &str) -> Option<&'a str> {
    let (_, rest) = line.split_once(label)?;
    rest.strip_prefix(' ').unwrap_or(rest).split(char::is_whitespace).next()
}

/// Splits `a=1,b=x,y` into its settings. A value can be a list.
fn settings(text: &str) -> Vec<(&str, String)> {
    let mut all: Vec<(&str, String)> = Vec::new();
    for part in text.split(',').filter(|part| !part.is_empty()) {
        match (part.split_once('='), all.last_mut()) {
            (None, Some((_, list))) => *list = format!("{list},{part}"),
            (setting, _) => all.push(setting.map_or((part, String::new()), |(key, value)| (key, value.to_owned()))),
        }
    }
    all
}

/// Reads the output of `kafka-topics --describe`.
pub(super) fn described(text: &str) -> Result<Found, String> {
    let mut topics = Vec::new();
    let mut assignments = BTreeMap::<&str, BTreeMap<u32, Vec<u32>>>::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| line.trim_start().starts_with("Topic:")) {
        let missing = |label: &str| format!("line {number}: expected a value after `{label}`");
        let word = |label| field(line, label).ok_or_else(|| missing(label));
        let count = |label| word(label)?.parse::<u32>().map_err(|_| missing(label));
        let name = word("Topic:")?;
        if line.contains("PartitionCount:") {
            let config = settings(field(line, "Configs:").unwrap_or_default());
            topics.push((name, count("PartitionCount:")?, count("ReplicationFactor:")?, config));
        } else if line.contains("Adding Replicas:") {
            return Err(format!("line {number}: this partition is being reassigned; describe the topics afterwards"));
        } else {
            let replicas = word("Replicas:")?.split(',').map(|id| id.parse().map_err(|_| missing("Replicas:")));
            assignments.entry(name).or_default().insert(count("Partition:")?, replicas.collect::<Result<_, _>>()?);
        }
    }

    let mut found = Found { may_be_empty: true, ..Found::default() };
    for (name, partitions, replicas, config) in topics {
        let listed = assignments.remove(name).unwrap_or_default();
        if !listed.is_empty() && !listed.keys().copied().eq(0..partitions) {
            let name = suggestions::shortened(name);
            return Err(format!("topic {name} has {partitions} partitions, but {} are listed", listed.len()));
        }
        let mut topic = CreatedTopic::new(name);
        topic.partitions = Some(partitions);
        topic.replicas = Some(replicas);
        found.add_topic(topic, config, listed.into_values().collect())?;
    }
    match assignments.keys().next() {
        Some(name) => Err(format!("topic {} lacks its line with PartitionCount", suggestions::shortened(name))),
        None => Ok(found),
    }
}

/// Adds one resource of kind KafkaTopic.
pub(super) fn add_resource(found: &mut Found, resource: &Value) -> Result<(), String> {
    let spec = &resource["spec"];
    let name = spec["topicName"].as_str().or(resource["metadata"]["name"].as_str());
    let mut topic = CreatedTopic::new(name.ok_or("a KafkaTopic has no name")?);
    let invalid = |key: &str| {
        format!("KafkaTopic {} has an invalid `{}`", suggestions::shortened(&topic.name), suggestions::shortened(key))
    };
    let count = |key| scalar(&spec[key]).map(|text| text.parse().map_err(|_| invalid(key))).transpose();
    let config = spec["config"].as_object().into_iter().flatten();
    let config = config.map(|(key, value)| Ok((key.as_str(), scalar(value).ok_or_else(|| invalid(key))?)));
    let config = config.collect::<Result<_, String>>()?;
    let sizes = [count("partitions")?, count("replicas")?];
    [topic.partitions, topic.replicas] = sizes;
    found.add_topic(topic, config, Vec::new())
}

/// Replaces the keys that only Kafka 3 and earlier have. The two about formats concern clients older than 0.11.
fn of_kafka_4(mut config: Vec<(&str, String)>) -> Vec<(&str, String)> {
    config.retain(|(key, _)| !["message.format.version", "message.downconversion.enable"].contains(key));
    let difference = config.extract_if(.., |(key, _)| *key == "message.timestamp.difference.max.ms").last();
    if let Some((_, limit)) = difference {
        // They come first, so that the topic's own values replace them.
        let keys = ["message.timestamp.before.max.ms", "message.timestamp.after.max.ms"];
        config.splice(..0, keys.map(|key| (key, limit.clone())));
    }
    config
}

impl Found {
    fn add_topic(
        &mut self,
        mut topic: CreatedTopic,
        config: Vec<(&str, String)>,
        assignment: Vec<Vec<u32>>,
    ) -> Result<(), String> {
        self.layout.broker_ids.extend(assignment.iter().flatten());
        let name = suggestions::shortened(&topic.name);
        if let Some(((_, key), replicas)) = INTERNAL.iter().find(|(own, _)| *own == topic.name).zip(topic.replicas) {
            self.layout.internal_replicas.insert(key, replicas);
        } else if topic.name.starts_with("__") {
            self.notes.push(format!("left out the internal topic {name}"));
        } else {
            for (key, value) in of_kafka_4(config) {
                let remedy = "to test without the setting, remove it from the file";
                topic.set(key, &value).map_err(|why| format!("topic {name}: {why}; {remedy}"))?;
            }
            self.layout.add(topic, assignment)?;
        }
        Ok(())
    }
}
