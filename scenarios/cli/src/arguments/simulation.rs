//! The arguments for an application that runs inside the simulation.

use super::{ApplicationArgs, ProgramArgs, UserParser, first_given};
use clap::Args;
use scenarios_file::MAX_INSTANCES;
use std::ffi::OsString;

/// What `run`, `explore`, `hunt` and `shrink` take with a command.
#[derive(Args, Debug, Clone)]
pub(crate) struct SimulationArgs {
    #[command(flatten)]
    pub(crate) application: ApplicationArgs,
    #[command(flatten)]
    pub(crate) hosts: HostArgs,
    #[command(flatten)]
    pub(crate) programs: ProgramArgs,
    /// The command that starts your application. The application replaces the scenario's workloads. To simulate it,
    /// `trial` needs Linux on x86-64.
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<OsString>,
}

impl SimulationArgs {
    /// The name of a flag that is on the command line, and that needs an application.
    pub(crate) fn given(&self) -> Option<&'static str> {
        self.application.given().or(self.hosts.given())
    }
}

/// The hosts of a command inside the simulated world.
#[derive(Args, Debug, Clone)]
pub(crate) struct HostArgs {
    /// Runs N instances of the application, each on its own host. KAFKA_TRIAL_INSTANCE holds the instance number.
    /// Default: 1.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(MAX_INSTANCES)))]
    pub(crate) instances: Option<u32>,
    /// Enables TLS for the application. KAFKA_CLIENT_PROPERTIES and KAFKA_LIBRDKAFKA_CONF point to files with the
    /// client settings.
    #[arg(long)]
    pub(crate) tls: bool,
    /// Adds a SASL user for PLAIN and SCRAM, and requires all clients to log in. Can be repeated.
    #[arg(long = "user", value_name = "NAME:PASSWORD", value_parser = UserParser)]
    pub(crate) users: Vec<broker_security::TestUser>,
    /// The simulated date for the run and its setup commands: `2026-03-01`, `2026-03-01T23:59:00Z`. Default: the latest
    /// timestamp in the input, or noon UTC on 2026-01-01.
    #[arg(long)]
    pub(crate) date: Option<scenarios_system::date::Date>,
}

impl HostArgs {
    /// The name of a flag that is on the command line.
    pub(crate) fn given(&self) -> Option<&'static str> {
        first_given([
            ("--instances", self.instances.is_some()),
            ("--tls", self.tls),
            ("--date", self.date.is_some()),
            ("--user", !self.users.is_empty()),
        ])
    }
}
