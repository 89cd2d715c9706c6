//! Compares a run with the cluster that `--config` describes.

use broker_node::KafkaKey;
use broker_types::NodeId;
use reports::Assumption;
use reports::AssumptionKind::Setting;
use scenarios_file::{KafkaVersion, Scenario};

type Properties = std::collections::BTreeMap<String, String>;

pub(crate) fn of(scenario: &Scenario) -> Vec<Assumption> {
    let given = &scenario.cluster.given;
    let mut all = given.assumptions.clone();
    if let Some(described) = &given.described {
        all.extend(other_node_settings(scenario, described));
    }

    all
}

/// The settings that the size of the scenario's cluster or its workloads force on the nodes.
fn other_node_settings(scenario: &Scenario, described: &Properties) -> Vec<Assumption> {
    let properties = crate::cluster::properties(scenario, NodeId(1));
    let former = scenario.cluster.kafka_version.map_or(&[][..], KafkaVersion::former_defaults);
    let differences = KafkaKey::all().iter().filter(|key| scenarios_file::is_simulated(key)).filter_map(|key| {
        let own = properties.get(key.name)?;
        let default = former.iter().find(|(name, _)| *name == key.name).map_or(key.default, |(_, value)| value);
        let real = described.get(key.name).map_or(default, String::as_str);
        let text = format!("The run has {}={own}, but your cluster has {}.", key.name, real.replace("null", "none"));
        // The partitions of an internal topic only spread its work.
        let is_minor = key.name.ends_with(".num.partitions");
        (own != real).then(|| if is_minor { Setting.minor(text) } else { Setting.decisive(text) })
    });
    differences.collect()
}
