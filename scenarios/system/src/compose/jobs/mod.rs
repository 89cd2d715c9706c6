//! Finds the topics that the jobs and the brokers of a project create.
//!
//! A job's script runs in a simulation of its own, with this machine's shell. Kafka's tools are replaced by a stand-in
//! that only reports its arguments, so loops, variables and mounted scripts work without the job's image.

pub(crate) mod calls;
mod files;
mod simulation;

use super::resolve::Resolved;
use crate::error::JobError;
use calls::Topics;
use scenarios_file::compose::Service;
use scenarios_file::{BrokerService, CreatedTopic};

/// The folders of Kafka's tools in the images of Apache, Bitnami and Confluent, and the folders of the start scripts.
const PROGRAM_FOLDERS: [&str; 8] = [
    "/usr/local/bin",
    "/usr/bin",
    "/bin",
    "/opt/kafka/bin",
    "/opt/bitnami/kafka/bin",
    "/etc/confluent/docker",
    "/etc/kafka/docker",
    "/opt/bitnami/scripts/kafka",
];

#[derive(Default)]
pub(super) struct CreatedTopics(Topics);

fn command_of(service: &Service) -> Vec<String> {
    let mut words: Vec<String> = service.words().cloned().skip_while(String::is_empty).collect();
    // The entry point of Redpanda's image passes the command to its tool.
    let is_redpanda = service.image.as_ref().is_some_and(|image| image.contains("/redpanda"));
    if is_redpanda && service.entrypoint.is_none() && words.first().is_some_and(|first| first != "rpk") {
        words.insert(0, "rpk".to_owned());
    }
    words
}

impl CreatedTopics {
    /// Adds the effect of a job. After an error, nothing of it is added.
    ///
    /// # Errors
    /// Why the effect is unknown.
    pub(super) fn add_job(&mut self, resolved: &Resolved, service: &Service) -> Result<(), JobError> {
        self.add_command(resolved, service, command_of(service))
    }

    /// Adds the topics that a broker's container creates: by a variable, or in its command, hooks or health check.
    pub(super) fn add_broker(
        &mut self,
        resolved: &Resolved,
        service: &Service,
        broker: &BrokerService,
    ) -> Result<(), JobError> {
        let variable = |wanted: &str| service.environment.get(wanted).and_then(Option::as_deref);
        if let Some(list) = variable("KAFKA_CREATE_TOPICS").filter(|list| broker.creates_topics && !list.is_empty()) {
            self.0.add_listed(list, variable("KAFKA_CREATE_TOPICS_SEPARATOR").unwrap_or(","))?;
        }

        let check = match service.healthcheck.test.split_first() {
            Some((kind, line)) if kind == "CMD-SHELL" => [&["sh".to_owned(), "-c".to_owned()], line].concat(),
            Some((_, words)) => words.to_vec(),
            None => Vec::new(),
        };
        let hooks = service.post_start.iter().map(|hook| hook.command.clone());
        let may_create = |words: &Vec<String>| words.iter().any(|word| word.contains("create"));
        let commands = [command_of(service), check].into_iter().filter(may_create).chain(hooks);
        commands.into_iter().try_for_each(|command| self.add_command(resolved, service, command))
    }

    fn add_command(&mut self, resolved: &Resolved, service: &Service, command: Vec<String>) -> Result<(), JobError> {
        let mut topics = self.0.clone();
        let existing = topics.all.iter().map(|topic| topic.name.clone()).collect();
        simulation::calls(resolved, service, command, existing)?.iter().try_for_each(|call| topics.apply(call))?;
        self.0 = topics;
        Ok(())
    }

    pub(super) fn into_topics(self) -> Vec<CreatedTopic> {
        self.0.all
    }
}
