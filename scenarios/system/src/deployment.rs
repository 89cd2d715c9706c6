//! Everything that runs on the simulated hosts of a run, besides the built-in broker and its clients.

use crate::Member;
use scenarios_file::CreatedTopic;
use scenarios_host::machine::Machine;
use scenarios_program::secrets;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::path::PathBuf;

/// The default folder of runs. Guests see it empty, because each run changes it.
pub(crate) const RUNS: &str = "target/trial";

/// What a Compose file describes besides its services.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Compose {
    /// The brokers of the Compose file, as a file for `--config`.
    #[serde(skip)]
    pub cluster: Option<String>,
    /// The topics that its brokers and jobs create.
    pub topics: Vec<CreatedTopic>,
    /// Where a run differs from the file.
    pub differences: crate::differences::Differences,
    /// The folder of the project.
    pub(crate) folder: Option<PathBuf>,
}

/// The members of a run, and what they find on their hosts. It has no `Debug`, because of its passwords.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Deployment {
    /// Only ever from the command line, or from the file that it names. The check is the last one.
    pub members: Vec<Member>,
    /// The system file or the Compose file that describes the members.
    pub file: Option<PathBuf>,
    pub compose: Compose,
    /// Where [`Deployment::set_up`] has left its result.
    pub prepared: Option<PathBuf>,
    /// The variables and the working folder of the members without a container.
    pub environment: Vec<(OsString, OsString)>,
    pub folder: OsString,
    /// The passwords with which the members log in to the cluster.
    pub passwords: Vec<String>,
    /// Whether the JVMs get the Java agent, in a run that delays their threads.
    #[serde(skip)]
    pub has_agent: bool,
    /// The real files of one run.
    #[serde(skip)]
    pub machine: Machine,
}

impl Deployment {
    /// Tells the filter of this process about the secrets in the variables and commands, and about those of the users.
    pub fn register_secrets(&self) {
        for (name, value) in &self.environment {
            secrets::learn(&name.to_string_lossy(), &value.to_string_lossy());
        }
        for (name, value) in self.members.iter().flat_map(|member| &member.environment) {
            secrets::learn(name, value);
        }
        for password in &self.passwords {
            secrets::learn("PASSWORD", password);
        }
        self.members.iter().flat_map(Member::commands).for_each(secrets::learn_command);
    }

    /// The commands, variables and passwords that the user has given to the members, with their secrets.
    pub fn given_words(&self) -> Vec<String> {
        let of_member = |member: &Member| {
            let variables = member.environment.iter().map(|(name, value)| format!("{name}={value}"));
            // Compose reads files that no guest does, so only their effect on a container is known.
            let setup = member.container.as_ref().map(|container| {
                let all = (container.portable(), &member.after, &member.published, &member.peers, &member.brokers);
                serde_json::json!(all).to_string()
            });
            Vec::from_iter(member.commands().flatten().cloned().chain(variables).chain(setup))
        };
        self.members.iter().flat_map(of_member).chain(self.passwords.iter().cloned()).collect()
    }
}
