//! The settings and faults that only matter for share groups and streams groups.

use crate::swarm::cluster::cleanup::set;
use crate::swarm::safety::Safety;
use crate::swarm::{Dice, faults, grammar};
use reports::FaultKind as K;
use scenarios_file::{GroupProtocol, Scenario};

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice, safety: Safety, is_calm: bool) {
    let run = scenario.run.duration.0.as_millis() as u64;
    let mut keys = Vec::new();
    if scenario.share_groups().next().is_some() {
        keys.extend([
            ("group.share.assignment.interval.ms", 1, 5000),
            ("group.share.delivery.count.limit", 2, 10),
            ("group.share.partition.max.record.locks", 100, 120),
            ("share.coordinator.cold.partition.snapshot.interval.ms", run / 20, run / 3),
            ("share.coordinator.snapshot.update.records.per.snapshot", 1, 20),
            ("share.coordinator.state.topic.prune.interval.ms", run / 20, run / 3),
            ("share.coordinator.write.timeout.ms", 1500, 3000),
        ]);
        for workload in &mut scenario.workloads {
            if let scenarios_file::Workload::Produce(produce) = workload {
                produce
                    .metadata_max_age
                    .get_or_insert(scenarios_file::SimDuration::from_millis(dice.spread(300, 3000)));
            }
        }
        if !is_calm {
            add_faults(scenario, dice, safety);
        }
    }
    if scenario.memberships().any(|(_, group)| group.protocol == GroupProtocol::Streams) {
        keys.extend([
            ("group.streams.assignment.interval.ms", 1, 5000),
            ("group.streams.initial.rebalance.delay.ms", 1, 5000),
        ]);
        // As in Kafka, a group with changelogs stops when its sources get another number of partitions.
        let text = scenario.to_toml();
        if !["add-partitions", "delete-topic", "admin-churn"].iter().any(|word| text.contains(word)) {
            keys.push(("group.streams.num.standby.replicas", 1, 2));
        } else {
            scenario.cluster.config.remove("group.streams.num.standby.replicas");
        }
    }
    for (key, least, most) in keys {
        if dice.percent(50) {
            set(&mut scenario.cluster.config, key, dice.spread(least, most));
        }
    }
}

fn add_faults(scenario: &mut Scenario, dice: &mut Dice, safety: Safety) {
    let topic = scenario.share_groups().next().map(|share| share.topic.clone()).unwrap_or_default();
    for word in grammar::steps() {
        let fixed = match word.kind {
            K::DropRequest | K::DropResponse | K::DelayRequest | K::DelayResponse => {
                let rare =
                    dice.of(["ShareFetch", "ShareAcknowledge", "ReadShareGroupState", "InitializeShareGroupState"]);
                vec![("api", dice.of(["WriteShareGroupState", rare]).into()), ("node", "all".into())]
            }
            K::Reassign | K::ElectLeader | K::AddPartitions | K::DeleteRecords => {
                vec![("topic", topic.clone().into())]
            }
            _ => continue,
        };
        if dice.percent(30) {
            let head = format!("required = false\n{}", faults::trigger(scenario, dice));
            faults::add_fault(scenario, word, &head, &fixed, dice, safety);
        }
    }
}
