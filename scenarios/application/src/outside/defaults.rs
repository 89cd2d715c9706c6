//! What a scenario gets for an application.

use super::Goal;
use scenarios_file::{Bytes, Omitted, Scenario, Topic};

/// Of each topic of `--copies` that nothing else defines.
const COPIED_PARTITIONS: u32 = 3;

/// Adds the topics of `--topic`, `--feed` and `--copies`, a question, and the defaults for outside clients. A second call changes nothing.
pub fn add_defaults(scenario: &mut Scenario, topics: &[(String, u32)], goal: &Goal, max_bytes: u64) {
    let replicas = scenario.cluster.brokers.min(3);
    let copied =
        goal.feed.iter().flat_map(|feed| [&feed.input].into_iter().chain(&feed.outputs)).map(|name| (name, None));
    for (name, partitions) in topics.iter().map(|(name, partitions)| (name, Some(*partitions))).chain(copied) {
        match scenario.topics.iter_mut().find(|topic| topic.name == *name) {
            Some(topic) => {
                topic.partitions = partitions.unwrap_or(topic.partitions);
                topic.omitted.partitions &= partitions.is_none();
            }
            None => scenario.topics.push(Topic {
                omitted: Omitted { partitions: partitions.is_none(), replication_factor: true },
                ..Topic::new(name, partitions.unwrap_or(COPIED_PARTITIONS), replicas)
            }),
        }
    }
    if scenario.question.is_empty() {
        scenario.answer = "Yes".to_owned();
        scenario.question = goal.question();
    }
    // The consumers of a test should not wait for others.
    let delay = "group.initial.rebalance.delay.ms";
    if scenario.defaults == scenarios_file::Preset::Short && !scenario.cluster.config.contains_key(delay) {
        scenario.cluster.config.insert(delay.to_owned(), "0".into());
        scenario.cluster.given.skips_rebalance_delay = true;
    }
    scenario.disk.capacity.get_or_insert(Bytes(max_bytes.max(64 << 20)));
}
