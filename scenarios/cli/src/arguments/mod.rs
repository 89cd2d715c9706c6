//! The arguments that several commands share.

mod apache_kafka;
mod application;
mod campaign;
mod inspection;
pub(crate) mod jobs;
mod programs;
mod recorded_run;
mod settings;
mod simulation;
pub(crate) mod values;

pub(crate) use application::{ApplicationArgs, Expectation, InputFormat, UserParser, first_given};
pub(crate) use campaign::{BaselineArgs, CampaignArgs, CiArgs};
pub(crate) use inspection::LookArgs;
pub(crate) use programs::{CheckLine, ProgramArgs};
pub(crate) use recorded_run::{RetypedArgs, TimelineLimit};
pub(crate) use scenarios_campaign::engine::{Format, Progress};
pub(crate) use settings::{BrokerArgs, SettingArgs, WaiverArgs};
pub(crate) use simulation::SimulationArgs;

use clap::{Args, ValueEnum};
use scenarios_campaign::engine::Output;
use std::io::IsTerminal;

/// Options of every command.
#[derive(Args, Debug, Clone)]
pub(crate) struct Common {
    /// The format of the results on stdout.
    #[arg(long, global = true, value_enum, default_value_t = Format::Text, env = "TRIAL_FORMAT")]
    pub(crate) format: Format,
    /// When to use colors. `NO_COLOR` turns them off as well.
    #[arg(long, global = true, value_enum, default_value_t = When::Auto, env = "TRIAL_COLOR")]
    color: When,
    /// How to show progress on stderr.
    #[arg(long, global = true, value_enum, default_value_t = Progress::Auto, env = "TRIAL_PROGRESS")]
    progress: Progress,
    /// Prints only the verdict.
    #[arg(short, long, global = true, conflicts_with = "verbose", env = "TRIAL_QUIET")]
    pub(crate) quiet: bool,
    /// Lists all events and all checks.
    #[arg(short, long, global = true, env = "TRIAL_VERBOSE")]
    pub(crate) verbose: bool,
}

impl Common {
    /// Whether output on stdout is colored.
    pub(crate) fn is_colored(&self) -> bool {
        match self.color {
            When::Always => true,
            When::Never => false,
            When::Auto => std::io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none(),
        }
    }

    /// How progress is shown on stderr.
    pub(crate) fn progress(&self) -> Progress {
        match self.progress {
            Progress::Auto if self.quiet => Progress::None,
            Progress::Auto if !std::io::stderr().is_terminal() => Progress::Plain,
            other => other,
        }
    }

    pub(crate) fn output(&self) -> Output {
        Output { format: self.format, progress: self.progress(), quiet: self.quiet, verbose: self.verbose }
    }
}

#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
enum When {
    /// If stdout is a terminal.
    Auto,
    Always,
    Never,
}
