//! The choice of a broker, as plain data. Only the command line makes it.

use crate::{BrokerSystem, ClientKind};
use reports::changes::{Changes, Place};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

pub const METADATA_VERSION: &str = "metadata.version";
/// With this value of `--mutant`, Kafka has the switches of all mutants, but none is on.
pub const NO_MUTANT: &str = "none";

/// The broker that the nodes of a scenario begin with. Match it without a wildcard, so that a new kind of broker fails
/// to compile wherever it needs a decision.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Software {
    /// Our broker, which runs inside this program.
    BuiltIn {
        /// The checker ignores the broker's own reports, and derives its facts from files and messages.
        derives_facts: bool,
    },
    Apache(Arc<Installation>),
    /// Any other Kafka-compatible broker, as a system file or a Compose file describes it.
    Described(Arc<BrokerSystem>),
}

impl Default for Software {
    fn default() -> Self {
        Software::BuiltIn { derives_facts: false }
    }
}

/// One installation of Apache Kafka, and the Java that runs it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Installation {
    /// The value of `--kafka`.
    pub given: String,
    pub tuning: Tuning,
    /// The number of classes that `--patch` changes.
    pub patched_classes: usize,
    pub version: String,
    /// A hash of the names and the contents of the jars.
    pub jars: String,
    pub class_path: String,
    pub java: String,
    pub java_version: String,
    pub defaults: Defaults,
    /// A warm JVM that the nodes go on from. Without it, each start is that of a new JVM.
    pub image: Option<PathBuf>,
    pub agent: Option<Agent>,
    /// The agent's number for what `--mutant` removes.
    #[serde(default)]
    pub removed_side: Option<u32>,
    /// That of `--upgrade-to`. It gets the patches.
    pub upgrade: Option<Arc<Installation>>,
}

/// The Java agent, as it fits one installation.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Agent {
    pub jar: String,
    /// Those that find their targets.
    pub probes: Vec<String>,
    /// `None` if there is no older code to compare with.
    pub changed_methods: Option<Vec<String>>,
    /// Their changed lines and branches, each with the agent's name for it.
    pub changed_places: Vec<(String, Place)>,
    /// The places of both sides of each condition that only the older code has.
    pub removed_places: Vec<(String, Place)>,
    /// Whether the agent adds the switches of mutants to Kafka's core classes.
    pub has_switches: bool,
    /// The hashes of the branches of the older code in those methods, each with a weight.
    pub near_changes: Vec<(u32, u32)>,
    /// The changed lines of the older code, each with the hash of its method, and their branches, each with its own.
    pub former_places: Vec<(u32, Place)>,
    /// All bytecode and all resources are those of the older code.
    pub is_unchanged: bool,
}

impl Installation {
    /// Those of the version that gets the patches.
    pub fn changed_methods(&self) -> Option<Vec<String>> {
        self.upgrade.as_deref().unwrap_or(self).agent.as_ref()?.changed_methods.clone()
    }

    /// The same with their lines and branches, before any run.
    pub fn changes(&self) -> Option<Changes> {
        let agent = self.upgrade.as_deref().unwrap_or(self).agent.as_ref()?;
        let places = agent.changed_places.iter().map(|(_, place)| place.clone()).collect();
        Some(Changes { methods: self.changed_methods()?, places, ..Changes::default() })
    }
}

/// What a user has changed about the JVMs of Apache Kafka.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Tuning {
    /// The value of `--upgrade-to`.
    pub upgrade_to: Option<String>,
    pub patches: Vec<String>,
    /// The value of `--changes-since`.
    pub changes_since: Option<String>,
    pub no_agent: bool,
    /// The agent reports each branch that a node reaches.
    #[serde(default)]
    pub record_branches: bool,
    /// The value of `--mutant`.
    #[serde(default)]
    pub mutant: Option<String>,
    /// Only for a baseline: the tested version and its patches. The baseline watches the lines in which it differs.
    #[serde(default)]
    pub tested: Option<(String, Vec<String>)>,
    pub jvm_options: Vec<String>,
    /// Each logger with its level.
    pub log_levels: Vec<(String, String)>,
}

/// The files that `format` writes into a log directory, by their relative paths. Each node writes `meta.properties` with its own ids.
pub type Formatted = BTreeMap<String, Vec<u8>>;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Defaults {
    /// The directory with the metadata log, and any other one.
    pub of_controller: [Formatted; 2],
    pub of_broker: [Formatted; 2],
    pub features: BTreeMap<String, i16>,
    /// The documented settings of brokers, and those of topics.
    pub keys: BTreeSet<String>,
    pub topic_keys: BTreeSet<String>,
}

impl Defaults {
    /// The files of a new log directory. `index` counts from 0.
    pub fn formatted(&self, is_controller: bool, index: usize) -> &Formatted {
        let directories = if is_controller { &self.of_controller } else { &self.of_broker };
        &directories[index.min(1)]
    }
}

/// A path as the value of a flag.
fn as_value(path: &str) -> String {
    if path.starts_with('-') { format!("./{path}") } else { path.to_owned() }
}

impl Software {
    /// The arguments that give another `trial run` the same broker.
    pub fn flags(&self) -> Vec<String> {
        match self {
            Software::BuiltIn { derives_facts } => Vec::from_iter(derives_facts.then(|| "--derive-facts".to_owned())),
            Software::Apache(kafka) => {
                let cold = kafka.image.is_none().then_some("--cold-jvm");
                ["--kafka", &as_value(&kafka.given)]
                    .into_iter()
                    .chain(cold)
                    .map(str::to_owned)
                    .chain(kafka.tuning.flags())
                    .collect()
            }
            Software::Described(system) => vec!["--kafka".to_owned(), as_value(&system.given)],
        }
    }

    /// Tells builds of Apache Kafka and of other brokers apart. Empty for our broker.
    pub fn identity(&self) -> String {
        let first = match self {
            Software::BuiltIn { .. } => return String::new(),
            Software::Apache(kafka) => kafka,
            Software::Described(system) => return format!("{} with the programs {}", system.given, system.digest),
        };
        let jars = |kafka: &Arc<Installation>| {
            format!(
                "{} with the jars {}{}",
                kafka.version,
                kafka.jars,
                if kafka.image.is_some() { "" } else { " and cold JVMs" }
            )
        };
        let upgrade = first.upgrade.iter().map(|newer| format!("and then {}", jars(newer)));
        [vec![jars(first)], upgrade.collect(), first.tuning.mutant_flags(), first.tuning.jvm_flags()].concat().join(" ")
    }

    /// The clients for which a scenario with workloads is read.
    pub fn client_kind(&self) -> ClientKind {
        match self {
            Software::BuiltIn { .. } | Software::Apache(_) => ClientKind::Own,
            Software::Described(_) => ClientKind::OwnWithServices,
        }
    }

    /// Whether the nodes are simulated processes, which write logs and depend on the files of this machine.
    pub fn runs_as_guests(&self) -> bool {
        match self {
            Software::BuiltIn { .. } => false,
            Software::Apache(_) | Software::Described(_) => true,
        }
    }

    /// Whether the checker derives what the nodes do from their files and messages.
    pub fn derives_facts(&self) -> bool {
        match self {
            Software::BuiltIn { derives_facts } => *derives_facts,
            Software::Apache(_) => true,
            // Only its responses are checked.
            Software::Described(_) => false,
        }
    }

    /// Whether a scenario decides the number of nodes and their settings.
    pub fn is_configured_by_scenario(&self) -> bool {
        match self {
            Software::BuiltIn { .. } | Software::Apache(_) => true,
            Software::Described(_) => false,
        }
    }

    /// The Java agent of the version that the nodes begin with.
    pub fn agent(&self) -> Option<&Agent> {
        match self {
            Software::Apache(kafka) => kafka.agent.as_ref(),
            Software::BuiltIn { .. } | Software::Described(_) => None,
        }
    }

    /// The changed code that the agent watches. See [`Installation::changes`].
    pub fn changes(&self) -> Option<Changes> {
        match self {
            Software::Apache(kafka) => kafka.changes(),
            Software::BuiltIn { .. } | Software::Described(_) => None,
        }
    }

    pub fn has_mutant(&self) -> bool {
        match self {
            Software::Apache(kafka) => kafka.tuning.mutant.as_ref().is_some_and(|name| name != NO_MUTANT),
            Software::BuiltIn { .. } | Software::Described(_) => false,
        }
    }

    /// Whether the agent can report the event `changed-line`.
    pub fn watches_changes(&self) -> bool {
        match self {
            Software::Apache(kafka) => kafka.tuning.mutant.is_some() || kafka.changed_methods().is_some(),
            Software::BuiltIn { .. } | Software::Described(_) => false,
        }
    }

    /// Whether the step `upgrade` installs another version.
    pub fn has_upgrade(&self) -> bool {
        match self {
            Software::Apache(kafka) => kafka.upgrade.is_some(),
            Software::BuiltIn { .. } | Software::Described(_) => false,
        }
    }
}

impl Tuning {
    /// The arguments that give another command the same values.
    pub fn flags(&self) -> Vec<String> {
        let patches = self.patches.iter().flat_map(|patch| ["--patch".to_owned(), as_value(patch)]);
        let upgrade = self.upgrade_to.iter().flat_map(|given| ["--upgrade-to".to_owned(), as_value(given)]);
        let older = self
            .changes_since
            .iter()
            .filter(|_| !self.no_agent)
            .flat_map(|given| ["--changes-since".to_owned(), as_value(given)]);
        let branches = self.record_branches.then(|| "--record-branches".to_owned());
        upgrade.chain(patches).chain(older).chain(branches).chain(self.mutant_flags()).chain(self.jvm_flags()).collect()
    }

    fn mutant_flags(&self) -> Vec<String> {
        self.mutant.iter().flat_map(|name| ["--mutant".to_owned(), name.clone()]).collect()
    }

    /// The same without the upgrade and the patches, which the hashes of the jars cover wherever they are.
    pub fn jvm_flags(&self) -> Vec<String> {
        let options = self.jvm_options.iter().map(|option| ("--jvm-option", option.clone()));
        let levels = self.log_levels.iter().map(|(logger, level)| ("--kafka-log", format!("{logger}={level}")));
        options
            .chain(levels)
            .flat_map(|(flag, value)| [flag.to_owned(), value])
            .chain(self.no_agent.then(|| "--no-agent".to_owned()))
            .collect()
    }
}
