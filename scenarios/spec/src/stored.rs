//! The spec in the folder of a run, and its recovery from the folders of releases that stored none.

use reports::{RunOrigin, Seed};
use scenarios_application::RECORDING;
use scenarios_file::Scenario;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// A [`StoredSpec`]. Folders before version 5 do not have it.
pub const SPEC: &str = "spec.json";

/// What a folder may decide about a later run, beside its scenario.
///
/// Anyone can have written a folder. So this has no password, and nothing that chooses code: no command, jars, patch or JVM option.
/// The user types those again.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StoredSpec {
    pub seed: Seed,
    pub bug: Option<String>,
    pub clients: StoredClients,
    pub derives_facts: bool,
    pub from_wire: bool,
    /// A replay has the same assumptions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub given: Option<scenarios_file::Given>,
    /// The page of a campaign prints this command. Nothing runs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replay: Option<reports::Replay>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StoredClients {
    Workloads,
    /// The folder has the options of the command.
    Simulated,
    /// The folder has a [`RECORDING`].
    Recorded,
}

impl StoredSpec {
    /// Recovers the spec of a folder before version 5 from its results, and from the command in them.
    ///
    /// # Errors
    /// What is wrong with the seed in the results.
    pub fn of_older_folder(folder: &Path, origin: &RunOrigin) -> Result<Self, &'static str> {
        let command = origin.reproduce.trim_start_matches("cargo ");
        let has_flag = |flag| command.split(' ').take_while(|word| *word != "--").any(|word| word == flag);
        let clients = match origin.guests {
            Some(_) => StoredClients::Simulated,
            None if command.starts_with("trial replay ") || folder.join(RECORDING).exists() => StoredClients::Recorded,
            None => StoredClients::Workloads,
        };
        Ok(StoredSpec {
            replay: None,
            seed: origin.seed.parse()?,
            bug: origin.bug.clone(),
            clients,
            derives_facts: has_flag("--derive-facts"),
            from_wire: clients == StoredClients::Workloads && has_flag("--from-wire"),
            given: None,
        })
    }
}

/// Up to 7e3fd76, the scenario in a folder stated all features, also those that its Apache Kafka lacked. So a stored
/// scenario requires its features only if a later release has run it on Apache Kafka. Our broker has them all.
pub fn drop_unrequired_features(scenario: &mut Scenario, origin: &RunOrigin) {
    if origin.kafka.as_ref().is_none_or(|kafka| kafka.flags.is_none()) {
        scenario.cluster.required = Default::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn recovered(mut results: Value) -> StoredSpec {
        results["seed"] = "000000000000002a".into();
        StoredSpec::of_older_folder("no-such-folder".as_ref(), &serde_json::from_value(results).unwrap()).unwrap()
    }

    #[test]
    fn the_command_of_an_older_folder_supplies_its_flags() {
        let spec = recovered(json!({ "reproduce": "cargo trial run idle --from-wire" }));
        assert_eq!((spec.seed, spec.clients), (Seed(42), StoredClients::Workloads));
        assert!(spec.from_wire && !spec.derives_facts);
        assert_eq!(recovered(json!({ "reproduce": "trial replay folder" })).clients, StoredClients::Recorded);
    }

    #[test]
    fn the_arguments_of_an_application_are_not_flags_of_the_run() {
        let spec =
            recovered(json!({ "guests": { "inputs": {} }, "reproduce": "trial run idle -- app --derive-facts" }));
        assert_eq!((spec.clients, spec.derives_facts), (StoredClients::Simulated, false));
    }
}
