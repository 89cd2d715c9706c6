//! The arguments that change the settings of a scenario, and its broker.

use super::apache_kafka::TuningArgs;
use clap::Args;
use scenarios_file::ClientKind;
use scenarios_program::{Error, Result};
use std::path::{Path, PathBuf};

/// The extensions of a system file and of a Compose file.
const SYSTEM_FILES: [&str; 4] = ["toml", "yaml", "yml", "json"];

/// Settings and limits of the runs of a scenario.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct SettingArgs {
    /// Sets a Kafka configuration key, such as `min.insync.replicas=1`. The value applies to all nodes, topics or
    /// clients, and overrides --config. `kafka.version=3.9` states the version of your cluster. Can be repeated.
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Simulates your cluster: its settings, and the features of its Kafka version. Accepts a server.properties, a
    /// Strimzi or Confluent resource, a Compose file, kafka-configs output or a broker log. Refuses a setting that it
    /// cannot simulate, unless the setting is harmless. Can be repeated, for example to add the controllers' file.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) waivers: WaiverArgs,
    /// Rejects a scenario whose estimated memory per run exceeds this size. Default: 4GiB.
    #[arg(long, value_name = "SIZE", env = "TRIAL_MAX_MEMORY")]
    pub(crate) max_memory: Option<scenarios_file::Bytes>,
    /// Ignores `fail-fast` in the scenario, so that a failed run reaches its final checks. Implied by --accept and
    /// --baseline.
    #[arg(long)]
    pub(crate) run_to_end: bool,
    /// Crashes the node that has the N-th `changed-line` event, for one second. Can be repeated.
    #[arg(long, value_name = "N", requires = "kafka", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) crash_at_change: Vec<u32>,
    #[command(flatten)]
    pub(crate) broker: BrokerArgs,
}

#[derive(Args, Debug, Clone, Default)]
pub(crate) struct WaiverArgs {
    /// Lets a run pass although it cannot simulate or check this one part of your system, such as `store:cache`. The
    /// report of an inconclusive run prints the name. Can be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) waive: Vec<reports::Waiver>,
}

/// The broker that the nodes run.
#[derive(Args, Debug, Clone, Default)]
pub(crate) struct BrokerArgs {
    /// Runs another broker instead of the built-in one, on Linux on x86-64. For Apache Kafka, which needs Java, give a
    /// version such as 4.3.1, which Maven downloads, or the folder of a distribution or of a built checkout. For any
    /// other broker, give the system file or the Compose file that describes it.
    #[arg(long, value_name = "VERSION|DIR|FILE")]
    pub(crate) kafka: Option<String>,
    /// Starts a fresh JVM for each Apache Kafka node instead of copying a warmed-up JVM. This is slower, and the same
    /// seed produces a different run.
    #[arg(long, requires = "kafka")]
    pub(crate) cold_jvm: bool,
    #[command(flatten)]
    pub(crate) tuning: TuningArgs,
    /// Checks the built-in broker from its files and network traffic alone, in the same way as Apache Kafka.
    #[arg(long, conflicts_with = "kafka")]
    pub(crate) derive_facts: bool,
}

impl BrokerArgs {
    /// The value of `--kafka`, if it names the file of a system.
    pub(crate) fn system(&self) -> Option<&str> {
        let is_file = |path: &Path| {
            let has_extension =
                path.extension().is_some_and(|end| SYSTEM_FILES.iter().any(|known| end.eq_ignore_ascii_case(known)));
            has_extension && !path.is_dir()
        };
        self.kafka.as_deref().filter(|given| is_file(given.as_ref()))
    }

    /// Refuses the first of these flags that is given, if a file describes the broker.
    pub(crate) fn refuse_with_system(&self, flags: &[(bool, &str)]) -> Result<()> {
        match self.system().and(flags.iter().find(|(is_given, _)| *is_given)) {
            Some((_, flag)) => Err(Error::Usage(format!("`--kafka FILE` cannot be combined with {flag}"))),
            None => Ok(()),
        }
    }

    pub(crate) fn client_kind(&self) -> ClientKind {
        if self.system().is_some() { ClientKind::OwnWithServices } else { ClientKind::Own }
    }
}
