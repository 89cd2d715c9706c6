//! The arguments of the commands that read the folder of a run, or that repeat its run.

use super::apache_kafka::TuningArgs;
use super::application::UserParser;
use super::{BrokerArgs, ProgramArgs};
use clap::Args;
use std::ffi::OsString;

/// What the user must type again, because anyone can have written the folder of a run.
#[derive(Args, Debug, Clone)]
pub(crate) struct RetypedArgs {
    /// The SASL users of the recorded run. Pass them again, because a run's folder stores no passwords.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    pub(crate) users: Vec<broker_security::TestUser>,
    /// The file of HTTP requests that the recorded run used. Pass it again if it contains credentials, because a run's
    /// folder does not store them.
    #[arg(long, value_name = "FILE")]
    pub(crate) input: Option<std::path::PathBuf>,
    /// The broker that the recorded run used. For safety, this choice is never read from the run's folder.
    #[arg(long, value_name = "VERSION|DIR|FILE")]
    pub(crate) kafka: Option<String>,
    #[command(flatten)]
    tuning: TuningArgs,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// The application command that the recorded run used. For safety, a command stored in the run's folder is never
    /// executed.
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

impl RetypedArgs {
    pub(crate) fn broker(&self) -> BrokerArgs {
        BrokerArgs { kafka: self.kafka.clone(), tuning: self.tuning.clone(), ..BrokerArgs::default() }
    }
}

/// The limit of the commands that read the timeline of a run.
#[derive(Args, Debug, Clone, Copy)]
pub(crate) struct TimelineLimit {
    /// The maximum uncompressed size of a stored timeline. Larger timelines are rejected.
    #[arg(long, value_name = "MIB", default_value_t = 1024)]
    pub(crate) max_timeline_mib: u64,
}
