//! The nodes and the topics that the files of `--config` describe.

use super::created_topics::CreatedTopic;
use crate::{Scenario, suggestions};
use reports::Unverified;
use reports::text::counted;
use std::collections::{BTreeMap, BTreeSet};
use toml::{Table, Value};

#[derive(Debug, Default)]
pub(crate) struct Layout {
    pub(crate) brokers: Option<u32>,
    pub(crate) controllers: Option<u32>,
    /// The real ids of the brokers that have a replica.
    pub(crate) broker_ids: BTreeSet<u32>,
    /// The replication factors of the internal topics, by their keys.
    pub(crate) internal_replicas: BTreeMap<&'static str, u32>,
    /// Each topic with the real ids of each partition's replicas, if the files show them.
    topics: BTreeMap<String, (CreatedTopic, Vec<Vec<u32>>)>,
}

impl Layout {
    pub(crate) fn add(&mut self, topic: CreatedTopic, assignment: Vec<Vec<u32>>) -> Result<(), String> {
        let repeated = self.topics.insert(topic.name.clone(), (topic, assignment));
        repeated.map_or(Ok(()), |(topic, _)| Err(format!("topic {} occurs twice", suggestions::shortened(&topic.name))))
    }

    /// Adds what another file describes.
    pub(crate) fn extend(&mut self, other: Layout) -> Result<(), String> {
        if self.brokers.zip(other.brokers).is_some_and(|(earlier, later)| earlier != later) {
            return Err("an earlier file has another number of brokers".to_owned());
        }
        self.brokers = self.brokers.or(other.brokers);
        self.controllers = self.controllers.or(other.controllers);
        self.broker_ids.extend(other.broker_ids);
        self.internal_replicas.extend(other.internal_replicas);
        other.topics.into_values().try_for_each(|(topic, assignment)| self.add(topic, assignment))
    }

    pub(crate) fn topics(&self) -> impl Iterator<Item = &CreatedTopic> {
        self.topics.values().map(|(topic, _)| topic)
    }

    fn broker_count(&self) -> Option<u32> {
        self.brokers.max(Some(self.broker_ids.len() as u32).filter(|count| *count > 0))
    }

    /// A note that says what was read.
    pub(crate) fn note(&self) -> Option<String> {
        let brokers = self.broker_count().map(|count| counted(count.into(), "broker"));
        let topics = (!self.topics.is_empty()).then(|| counted(self.topics.len() as u64, "topic"));
        let parts = Vec::from_iter(brokers.into_iter().chain(topics));
        (!parts.is_empty()).then(|| format!("read {}", parts.join(" and ")))
    }

    /// The text of a scenario file with these nodes and topics. Brokers are numbered in the order of their real ids.
    pub(crate) fn to_toml(&self) -> Option<String> {
        self.note()?;
        let sizes = |sizes: [(&str, Option<u32>); 2]| {
            Table::from_iter(sizes.into_iter().filter_map(|(key, size)| Some((key.to_owned(), size?.into()))))
        };
        let numbers = BTreeMap::from_iter(self.broker_ids.iter().zip(1u32..));
        let topics = self.topics.iter().map(|(name, (topic, assignment))| {
            let mut table = sizes([("partitions", topic.partitions), ("replication-factor", topic.replicas)]);
            table.insert("name".to_owned(), name.as_str().into());
            table
                .insert("config".to_owned(), Value::try_from(topic.typed_config()).expect("settings are plain values"));
            if !assignment.is_empty() {
                let lists = assignment.iter().map(|ids| Vec::from_iter(ids.iter().map(|id| numbers[id])));
                table.insert("replicas".to_owned(), Vec::from_iter(lists).into());
            }
            table
        });

        let cluster = sizes([("brokers", self.broker_count()), ("controllers", self.controllers)]);
        let file = [("cluster".to_owned(), cluster.into()), ("topic".to_owned(), Vec::from_iter(topics).into())];
        Some(Table::from_iter(file).to_string())
    }

    /// Adds the topics to a scenario that was not read with [`Self::to_toml`], such as that of an application.
    pub(crate) fn add_topics_to(&self, scenario: &mut Scenario) {
        let sized = scenario.topics.iter().filter(|topic| !topic.omitted.partitions);
        let sized = BTreeSet::from_iter(sized.map(|topic| topic.name.clone()));
        for topic in self.topics().filter(|topic| !sized.contains(&topic.name)) {
            topic.add_to(scenario);
            topic.replicate(scenario, false);
        }
    }

    /// Where a scenario differs from these nodes, and what the files do not show of them.
    pub(crate) fn requirements(&self, scenario: &Scenario) -> Vec<checker::Requirement> {
        let brokers = scenario.cluster.brokers;
        let other_size = self.broker_count().filter(|count| *count != brokers);
        let other_size = other_size.map(|count| {
            let own = counted(count.into(), "broker");
            Unverified::BrokerCount.because(&format!(
                "Your cluster has {own}, but this scenario has {brokers}. Use a scenario file without `brokers`."
            ))
        });
        let racks = (!self.broker_ids.is_empty() && !scenario.cluster.racks.is_empty()).then(|| {
            Unverified::Racks.because(
                "No file shows the racks of your brokers, so they take the scenario's racks in the order of their ids.",
            )
        });
        other_size.into_iter().chain(racks).collect()
    }
}
