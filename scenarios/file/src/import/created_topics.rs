//! The topics that the jobs of a Compose project create, or that a file of `--config` describes.

use crate::grammar::cluster::{Config, Omitted, Topic};
use crate::grammar::kafka_configs::{self, ConfigScope, check_value, sentence};
use crate::grammar::scenario::Scenario;
use crate::grammar::values::config_value::ConfigValue;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A size that is `None` comes from the cluster's settings.
#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CreatedTopic {
    pub name: String,
    pub partitions: Option<u32>,
    pub replicas: Option<u32>,
    config: BTreeMap<String, String>,
}

impl CreatedTopic {
    pub fn new(name: &str) -> Self {
        CreatedTopic { name: name.to_owned(), ..CreatedTopic::default() }
    }

    /// # Errors
    /// Why a simulated topic cannot have this setting.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        let known = kafka_configs::find(ConfigScope::Topic, key);
        known.and_then(|known| known.accepts(&ConfigValue::typed(value))).map_err(sentence)?;
        check_value(ConfigScope::Topic, key, value).map_err(|why| format!("{key}: {why}"))?;
        self.config.insert(key.to_owned(), value.to_owned());
        Ok(())
    }

    /// Leaves the number of replicas and the minimum ISR to the cluster.
    pub fn ignore_replication(&mut self) {
        self.replicas = None;
        self.config.retain(|key, _| !super::replication::is_key(key));
    }

    /// Adds the topic without its replication, which [`crate::Overrides`] decides. A scenario's own settings stay.
    pub fn add_to(&self, scenario: &mut Scenario) {
        if scenario.topics.iter().all(|topic| topic.name != self.name) {
            let omitted = Omitted { partitions: true, replication_factor: true };
            scenario.topics.push(Topic { omitted, ..Topic::new(&self.name, 1, scenario.cluster.brokers.min(3)) });
        }
        let mut unreplicated = self.clone();
        unreplicated.ignore_replication();
        for topic in scenario.topics.iter_mut().filter(|topic| topic.name == self.name) {
            topic.partitions = self.partitions.unwrap_or(topic.partitions);
            topic.omitted.partitions &= self.partitions.is_none();
            unreplicated.fill_settings(topic);
        }
    }

    /// Gives the topic its replicas and all its settings, unless the user's own scenario states them.
    pub(super) fn replicate(&self, scenario: &mut Scenario, is_built_in: bool) {
        for topic in scenario.topics.iter_mut().filter(|topic| topic.name == self.name) {
            let is_open = (is_built_in || topic.omitted.replication_factor) && topic.replicas.is_empty();
            if is_open && let Some(replicas) = self.replicas {
                topic.replication_factor = replicas.min(scenario.cluster.brokers);
                topic.omitted.replication_factor = false;
            }
            self.fill_settings(topic);
        }
    }

    pub(super) fn typed_config(&self) -> Config {
        self.config.iter().map(|(key, value)| (key.clone(), ConfigValue::typed(value))).collect()
    }

    fn fill_settings(&self, topic: &mut Topic) {
        for (key, value) in self.typed_config() {
            topic.config.entry(key).or_insert(value);
        }
    }
}
