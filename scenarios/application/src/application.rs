//! A command with its options.

use crate::stored::command_options::{CommandOptions, ContainerFlags};
use crate::{add_defaults, extend_retention};
use broker_security::TestUser;
use broker_types::lean::LeanSet;
use reports::guests::Inputs;
use scenarios_file::Scenario;
use scenarios_host::machine::{Places, Record};
use scenarios_program::secrets;
use scenarios_program::shell::quote;
use scenarios_system::services::member::in_shell;
use scenarios_system::{Deployment, Role};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

/// It has no `Debug`, because of its passwords.
#[derive(Clone, Serialize, Deserialize)]
pub struct Application {
    /// The words after `--`. Empty for a system without a command.
    pub command: Vec<String>,
    pub deployment: Deployment,
    pub options: CommandOptions,
    /// A run ends when this is not zero.
    #[serde(skip)]
    pub signal: Arc<AtomicUsize>,
}

impl CommandOptions {
    /// A replay does not need the line of the check, because the user types it again.
    #[must_use]
    pub fn without_secrets(&self) -> Self {
        let check = self.check.as_ref().map(|line| secrets::known().hide_in_command(line));
        CommandOptions { check, ..self.clone() }
    }

    /// The end of a line for a shell, with all that no folder supplies: ` --user ann:PASSWORD -- python billing.py`.
    pub fn typed(&self, command: &[String]) -> String {
        let users = self.users.iter().map(|name| format!(" --user {}", quote(&format!("{name}:PASSWORD"))));
        let ContainerFlags { is_compose, more_files, images, services, left_out, .. } = &self.containers;
        let programs = [
            (if *is_compose { "--compose" } else { "--system" }, self.system.as_slice()),
            ("--compose", more_files),
            ("--service", services),
            ("--without", left_out),
            ("--images", images),
            ("--check", self.check.as_slice()),
        ];
        let programs = programs.into_iter().flat_map(|(flag, values)| {
            values
                .iter()
                .map(move |value| format!(" {flag}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quote(value)))
        });
        let dashes = command.first().map(|_| " --".to_owned());
        let words = command.iter().map(|word| format!(" {}", quote(word)));
        let programs: String = programs.chain(dashes).chain(words).collect();
        users.collect::<String>() + &secrets::known().hide_in_command(&programs)
    }

    /// The number of hosts that run `-- COMMAND`.
    pub fn command_instances(&self) -> u32 {
        if self.system.is_some() { self.containers.command_instances } else { self.instances }
    }

    /// The arguments of `trial run` for a shell, without defaults.
    fn flags(&self) -> String {
        let topics = self.topics.iter().map(|(name, count)| format!("--topic {}", quote(&format!("{name}:{count}"))));
        let others = [
            (self.command_instances() > 1).then(|| format!("--instances {}", self.command_instances())),
            (self.restarts > 0).then(|| format!("--restarts {}", self.restarts)),
            (self.time_limit != Self::TIME_LIMIT)
                .then(|| format!("--time-limit {}", scenarios_file::SimDuration(self.time_limit))),
            (self.max_bytes != Self::MAX_BYTES)
                .then(|| format!("--max-size {}", scenarios_file::Bytes(self.max_bytes))),
            (self.date != self.goal.default_date()).then(|| format!("--date {}", self.date)),
            self.tls.then(|| "--tls".to_owned()),
        ];
        let all = topics.chain(self.copy_flags.iter().map(|flag| quote(flag))).chain(others.into_iter().flatten());
        all.fold(String::new(), |line, flag| format!("{line} {flag}"))
    }
}

impl Application {
    /// What follows the seed and the settings in the command that repeats a run.
    pub fn arguments(&self) -> String {
        self.options.flags() + &self.options.typed(&self.command)
    }

    /// What a run depended on. `read` are the files of its guests.
    pub(crate) fn inputs(&self, read: &LeanSet<PathBuf>) -> Inputs {
        Inputs {
            command: self.command.iter().map(|word| secrets::known().hide_in_command(word)).collect(),
            check: self.options.check.as_ref().map(|line| secrets::known().hide_in_command(line)),
            ..self.deployment.inputs(read)
        }
    }

    /// Gives the application the folders of a recorded run, also in what the user has typed.
    pub fn move_to(&mut self, record: &Record, recorded: &Inputs, places: &Places) {
        self.deployment.move_to(record);

        let words = self.command.iter_mut().zip(&recorded.command);
        for (typed, recorded) in words.chain(self.options.check.iter_mut().zip(&recorded.check)) {
            if places.spellings(typed).contains(recorded) {
                typed.clone_from(recorded);
            }
        }

        for member in &mut self.deployment.members {
            match (member.role, &self.options.check) {
                (Role::Command, _) => member.command.clone_from(&self.command),
                (Role::Check, Some(line)) => member.command = in_shell(line),
                _ => {}
            }
        }
    }

    pub(crate) fn users(&self) -> Vec<TestUser> {
        let users = self.options.users.iter().zip(&self.deployment.passwords);
        users.filter_map(|(name, password)| format!("{name}:{password}").parse().ok()).collect()
    }

    /// Gives a scenario the topics and the settings that the command needs.
    pub fn add_defaults(&self, scenario: &mut Scenario) {
        let CommandOptions { topics, goal, max_bytes, date, .. } = &self.options;
        // The partitions of `--topic` replace those of the Compose file.
        self.deployment.compose.topics.iter().for_each(|topic| topic.add_to(scenario));
        add_defaults(scenario, topics, goal, *max_bytes);
        extend_retention(scenario, goal, date.millis);
    }
}
