//! What the results of an application or of a described broker depend on, besides the scenario and the command line.

use super::{ClientSpec, RunSpec};
use scenarios_file::Software;
use scenarios_host::machine::{Dependencies, Machine};
use std::ffi::OsString;
use std::path::PathBuf;

impl ClientSpec {
    /// The folder from which the application's relative paths start.
    pub fn working_folder(&self) -> PathBuf {
        match self {
            ClientSpec::Simulated(application) => application.deployment.folder.clone().into(),
            _ => std::env::current_dir().unwrap_or_default(),
        }
    }

    /// The dependencies that are known before the first run. Empty without an application.
    pub fn given_dependencies(&self) -> Dependencies {
        let Some(goal) = self.goal() else { return Dependencies::default() };
        let folder = self.working_folder();
        let mut dependencies = Dependencies::of_application(&goal.input_as_json(), &folder);

        if let ClientSpec::Simulated(application) = self {
            let images = application.deployment.members.iter().filter_map(|member| member.image());
            let images = images.map(|(name, id)| (format!("image {name}").into(), id.into()));
            let variables = Vec::from_iter(application.deployment.environment.iter().cloned().chain(images));
            dependencies.add_invocation(&variables, &application.deployment.given_words(), &folder);
        }
        if let ClientSpec::RealTime(service) = self {
            // Nothing records what a program reads in real time, so only the program itself is known.
            dependencies.add_unrecorded();
            dependencies.add_program(service.command.iter().flat_map(|command| command.words.clone()), &folder);
            let of_check = service.check.iter().flat_map(|line| line.split_whitespace());
            dependencies.add_program(of_check.map(OsString::from), &folder);
        }
        dependencies
    }
}

impl RunSpec {
    /// The files that the user's simulated programs have read in the run on this `machine`.
    pub fn dependencies_of_run(&self, machine: &Machine) -> Dependencies {
        let runs_users_broker = match self.scenario.cluster.software {
            Software::Described(_) => true,
            // The identity of Apache Kafka has the hash of its jars.
            Software::BuiltIn { .. } | Software::Apache(_) => false,
        };
        let mut dependencies = Dependencies::default();
        if runs_users_broker || matches!(self.clients, ClientSpec::Simulated(_)) {
            dependencies.add_files(machine, &self.clients.working_folder());
        }
        dependencies
    }
}
