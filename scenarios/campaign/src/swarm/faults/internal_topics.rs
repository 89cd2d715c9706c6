//! An operator who treats an internal topic like any other.

use crate::swarm::grammar::targets::coordinators_partition;
use crate::swarm::random::Dice;
use broker_types::{CoordinatorKind, TopicName, TopicPartition};
use scenarios_file::{
    Action, AddPartitions, AlterConfig, Config, DeleteRecords, PartitionName, Scenario, Step, TopicOnly, Trigger,
};
use std::time::Duration;

const TIERED: &str = "remote.storage.enable";

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice) {
    let run = scenario.run.duration.0.as_millis() as u64;
    let mut actions = Vec::new();
    if let Some(partition) = coordinators_partition(scenario, dice)
        && dice.percent(10)
    {
        actions.push(cleanup(partition.topic.as_str(), run, dice));
    }
    if scenario.share_groups().next().is_some() && dice.percent(10) {
        actions.push(cleanup(CoordinatorKind::Share.topic(), run, dice));
    }
    if scenario.cluster.has_store() && dice.percent(40) {
        let topic = TopicName::REMOTE_METADATA.to_owned();
        actions.push(cleanup(&topic, run, dice));
        actions.push(match dice.between(0, 2) {
            0 if is_always_tiered(scenario) => Action::DeleteTopic(TopicOnly { topic }),
            1 => Action::AddPartitions(AddPartitions { topic, count: 1 }),
            _ => {
                let partition = PartitionName(TopicPartition::new(topic.as_str(), dice.of([0, 1])));
                Action::DeleteRecords(DeleteRecords { partition, before: None })
            }
        });
    }

    // The harm shows at the next restart, so these steps come early.
    for action in actions {
        let trigger = Trigger::At(Duration::from_millis(dice.between(run / 10, run / 2)).into());
        scenario.steps.push(Step { trigger, action, required: false });
    }
}

fn cleanup(topic: &str, run: u64, dice: &mut Dice) -> Action {
    let mut config = Config::from([("cleanup.policy".to_owned(), dice.of(["delete", "delete", "compact"]).into())]);
    for key in ["retention.ms", "segment.ms"] {
        crate::swarm::cluster::cleanup::set(&mut config, key, dice.spread(run / 40, run / 8));
    }
    Action::AlterConfig(AlterConfig { topic: Some(topic.to_owned()), node: None, config })
}

/// Otherwise the deletion could succeed. The cluster would then accept any store, also that of a `reconfigure`.
fn is_always_tiered(scenario: &Scenario) -> bool {
    let switches = |action| matches!(action, Action::AlterConfig(change) if change.config.contains_key(TIERED));
    let mut tiered = scenario.topics.iter().filter(|topic| topic.config.get(TIERED) == Some(&"true".into()));
    tiered.any(|topic| !scenario.deletes(&topic.name)) && !scenario.actions().any(switches)
}
