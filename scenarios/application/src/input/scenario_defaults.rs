//! What a scenario gets for an application.

use crate::{Feed, Goal};
use scenarios_file::{Bytes, DiskModel, Omitted, Preset, Scenario, Topic};

/// Of each topic of `--copies` that nothing else defines.
const COPIED_PARTITIONS: u32 = 3;
/// Kafka's default of `retention.ms`.
pub(crate) const RETENTION_MS: u64 = 604_800_000;

/// Adds the topics of `--topic`, `--feed` and `--copies`, a question, and the defaults for outside clients. A second call changes nothing.
pub fn add_defaults(scenario: &mut Scenario, topics: &[(String, u32)], goal: &Goal, max_bytes: u64) {
    let replicas = scenario.cluster.brokers.min(3);
    let fed = goal.feed().map(Feed::topics).unwrap_or_default();
    let outputs = goal.outputs().iter().map(String::as_str);
    let copied = fed.keys().copied().chain(outputs).map(|name| (name, None));
    // All get the same number, because a copier can keep the partition of a record, and a join needs that too.
    let needed = fed.values().copied().max().unwrap_or(1);
    for (name, partitions) in topics.iter().map(|(name, partitions)| (name.as_str(), Some(*partitions))).chain(copied) {
        match scenario.topics.iter_mut().find(|topic| topic.name == *name) {
            Some(topic) => {
                topic.partitions = partitions.unwrap_or(topic.partitions);
                topic.omitted.partitions &= partitions.is_none();
            }
            None => scenario.topics.push(Topic {
                omitted: Omitted { partitions: partitions.is_none() && needed == 1, replication_factor: true },
                ..Topic::new(name, partitions.unwrap_or(COPIED_PARTITIONS.max(needed)), replicas)
            }),
        }
    }

    // Retention must not delete an old sample before the application has read it.
    if goal.feed().and_then(Feed::newest_timestamp).is_some() {
        for topic in scenario.topics.iter_mut().filter(|topic| fed.contains_key(topic.name.as_str())) {
            topic.config.entry("retention.ms".to_owned()).or_insert("-1".into());
        }
    }
    if scenario.question.is_empty() {
        scenario.answer = "Yes".to_owned();
        scenario.question = goal.question();
    }
    if scenario.defaults == Preset::Short {
        scenario.cluster.config.entry("group.initial.rebalance.delay.ms".to_owned()).or_insert("0".into());
    }
    scenario.disk.model.get_or_insert(DiskModel::Ordered);
    scenario.disk.capacity.get_or_insert(Bytes(max_bytes.max(64 << 20)));
}

/// Adds the age of the input to the retention of all topics, for an application that starts at `start_ms`. Call it after
/// [`add_defaults`]. A second call changes nothing.
///
/// An application may give its output the timestamps of its input, as Kafka Streams does. Retention stays limited, so it still deletes
/// output with a wrong timestamp, such as one in seconds.
pub fn extend_retention(scenario: &mut Scenario, goal: &Goal, start_ms: i64) {
    let Some(oldest) = goal.feed().and_then(Feed::oldest_timestamp) else { return };
    if oldest >= start_ms {
        return;
    }

    let retention = (RETENTION_MS + start_ms.abs_diff(oldest)).to_string();
    for topic in &mut scenario.topics {
        topic.config.entry("retention.ms".to_owned()).or_insert(retention.as_str().into());
    }
    // For the topics that the application creates.
    scenario.cluster.config.entry("log.retention.ms".to_owned()).or_insert(retention.as_str().into());
}
