//! What the results of an application depend on, besides its scenario and its command line.

use super::ClientSpec;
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

    /// The files that a simulated application has read in the run on this `machine`.
    pub fn dependencies_of_run(&self, machine: &Machine) -> Dependencies {
        let mut dependencies = Dependencies::default();
        if let ClientSpec::Simulated(_) = self {
            dependencies.add_files(machine, &self.working_folder());
        }
        dependencies
    }
}
