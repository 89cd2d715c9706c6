//! Compares the settings of a run's nodes with those of the cluster that `--config` describes.

use broker_node::KafkaKey;
use broker_types::{CoordinatorKind, NodeId};
use reports::{NoteKind, RunReport, Unverified};
use scenarios_file::{KafkaVersion, Scenario};

/// The beginning of the keys of each coordinator's topic.
const OF_COORDINATORS: [(&str, CoordinatorKind); 3] = [
    ("offsets.topic.", CoordinatorKind::Group),
    ("transaction.state.log.", CoordinatorKind::Transaction),
    ("share.coordinator.state.topic.", CoordinatorKind::Share),
];

/// Reports the settings that the size of the scenario's cluster or its workloads force on the nodes.
pub(super) fn report_differences(report: &mut RunReport, scenario: &Scenario) {
    let Some(described) = &scenario.cluster.given.described else { return };
    let properties = crate::cluster::properties(scenario, NodeId(1));
    let former = scenario.cluster.kafka_version.map_or(&[][..], KafkaVersion::former_defaults);

    for key in KafkaKey::all().iter().filter(|key| scenarios_file::is_simulated(key)) {
        let default = former.iter().find(|(name, _)| *name == key.name).map_or(key.default, |(_, value)| value);
        let real = described.get(key.name).map_or(default, String::as_str);
        let Some(own) = properties.get(key.name).filter(|own| *own != real) else { continue };

        let text = format!("The run has {}={own}, but your cluster has {}.", key.name, real.replace("null", "none"));
        if can_change_verdict(key.name, report) {
            report.notes.requirements.add(Unverified::Setting.of(key.name, &text));
        } else {
            report.notes.list(NoteKind::Detail.note(text));
        }
    }
}

fn can_change_verdict(key: &str, report: &RunReport) -> bool {
    let Some((_, coordinator)) = OF_COORDINATORS.iter().find(|(start, _)| key.starts_with(start)) else { return true };
    // Kafka creates a coordinator's topic when a client first needs it. Its partitions only spread the work.
    let is_used = report.run.topics.values().any(|name| name.as_str() == coordinator.topic());
    is_used && !key.ends_with(".num.partitions")
}
