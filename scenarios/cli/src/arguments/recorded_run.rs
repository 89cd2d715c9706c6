//! The arguments of `trial explain --cures`.

use super::{apache_kafka, application};
use clap::Args;

#[derive(Args, Debug, Clone)]
pub(crate) struct CureArgs {
    /// Tests the report's suggested fixes: reruns the same faults with each fix, and compares the client impact.
    #[arg(long, conflicts_with = "record")]
    pub(crate) cures: bool,
    /// The number of runs for each suggested fix. The first run uses the recorded seed.
    #[arg(long = "runs", alias = "seeds", value_name = "N", default_value_t = 5, requires = "cures")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) seeds: u64,
    /// The number of parallel runs. Default: the number of available cores.
    #[arg(long, value_name = "N", requires = "cures")]
    pub(crate) jobs: Option<std::num::NonZeroUsize>,
    /// The SASL users of the recorded run. Pass them again, because a run's folder stores no passwords.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = application::UserParser, requires = "cures")]
    pub(crate) users: Vec<broker_security::TestUser>,
    /// The Apache Kafka that the recorded run used. For safety, this choice is never read from the run's folder.
    #[arg(long, value_name = "VERSION|DIR", requires = "cures")]
    pub(crate) kafka: Option<String>,
    #[command(flatten)]
    pub(crate) tuning: apache_kafka::TuningArgs,
    #[command(flatten)]
    pub(crate) programs: super::ProgramArgs,
    /// The application command that the recorded run used. For safety, a command stored in the run's folder is never
    /// executed.
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<std::ffi::OsString>,
}
