//! Creation and deletion of topics and partitions.

use super::configs::{check_among, check_value};
use super::placement::{Placer, default_directory};
use super::repeated::{refuse_repeated, repeated};
use super::{
    Active, ControllerConfig, ControllerResponse, CreatedConfig, CreatedTopic, Decision, NewPartitions, NewTopic,
    Refusal, TopicRef, check_batch_size,
};
use crate::metadata::{TOPIC_KEYS, TopicConfigs, TopicImage, required_settings};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{BrokerId, ErrorCode, LeaderEpoch, PartitionEpoch, TopicId, TopicName, Uuid};
use broker_wire::records::metadata::{
    ConfigRecord, ConfigResource, ConfigResourceType, LeaderRecoveryState, MetadataRecord, PartitionRecord,
    RemoveTopicRecord, TopicRecord,
};
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::sync::Arc;

/// A configuration key and its value.
type Setting = (Arc<str>, Arc<str>);

const MAX_NAME_LENGTH: usize = 249;

impl Active {
    pub(super) fn create_topics(
        &self,
        config: &ControllerConfig,
        rng: &mut ChaCha8Rng,
        topics: &[NewTopic],
        validate_only: bool,
    ) -> Result<Decision, Refusal> {
        let repeated = repeated(topics.iter().map(|topic| &topic.name));
        let mut taken: LeanSet<TopicId> = LeanSet::new();
        let mut collisions: LeanMap<String, TopicName> = LeanMap::new();
        for name in self.image().topic_ids().keys().filter(|name| name.as_str().contains(['.', '_'])) {
            collisions.insert(without_dots(name), name.clone());
        }
        let (mut records, mut results) = (Vec::new(), Vec::with_capacity(topics.len()));
        for topic in topics.iter().filter(|topic| !repeated.contains(&topic.name)) {
            let result = self.new_topic(config, rng, topic, &mut taken, &collisions);
            let result = result.and_then(|(created, new)| {
                check_batch_size(config, &new)?;
                if topic.name.as_str().contains(['.', '_']) {
                    collisions.insert(without_dots(&topic.name), topic.name.clone());
                }
                records.extend(new);
                Ok(created)
            });
            results.push((topic.name.clone(), result));
            // Checked for each topic, because a large request could exhaust the memory before the end.
            check_batch_size(config, &records)?;
        }
        results.extend(repeated.into_iter().map(|name| (name.clone(), Err(refuse_repeated()))));
        if validate_only {
            records.clear();
            results.iter_mut().filter_map(|(_, r)| r.as_mut().ok()).for_each(|created| created.id = Uuid::ZERO);
        }
        Ok(Decision { records, response: ControllerResponse::CreateTopics(results) })
    }

    fn new_topic(
        &self,
        config: &ControllerConfig,
        rng: &mut ChaCha8Rng,
        topic: &NewTopic,
        taken: &mut LeanSet<TopicId>,
        collisions: &LeanMap<String, TopicName>,
    ) -> Result<(CreatedTopic, Vec<MetadataRecord>), Refusal> {
        let name = &topic.name;
        check_name(name)?;
        if self.image().topic_ids().contains_key(name) {
            return Err(Refusal::new(ErrorCode::TopicAlreadyExists, format!("topic {name} already exists")));
        }
        if let Some(other) = collisions.get(&without_dots(name)) {
            let message = format!("topic {name} differs from {other} only in '.' and '_'");
            return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
        }
        let configs = checked_configs(config, topic)?;
        self.check_topic_settings(config, name, &topic.configs)?;
        let assignments = self.assignments(config, rng, topic)?;
        let id = draw_topic_id(rng, |id| taken.contains(&id) || self.image().topic(id).is_some());
        taken.insert(id);
        let own = configs.iter().cloned().collect();
        let defaults = TopicConfigs::of_broker(self.image(), config.node, &config.properties);
        let created = CreatedTopic {
            id,
            partitions: assignments.len() as i32,
            replication_factor: assignments.first().map_or(0, |replicas| replicas.len() as i16),
            configs: described(defaults.with_own(&own)),
        };
        let mut records = vec![MetadataRecord::Topic(TopicRecord { name: name.clone(), id })];
        let resource = ConfigResource::topic(name);
        records.extend(configs.into_iter().map(|(key, value)| {
            MetadataRecord::Config(ConfigRecord { resource: resource.clone(), key, value: Some(value) })
        }));
        for (index, replicas) in (0..).zip(assignments) {
            records.push(self.new_partition(id, index, replicas)?);
        }
        Ok((created, records))
    }

    /// The replicas of each partition: those in the request, otherwise placed here.
    fn assignments(
        &self,
        config: &ControllerConfig,
        rng: &mut ChaCha8Rng,
        topic: &NewTopic,
    ) -> Result<Vec<Vec<BrokerId>>, Refusal> {
        if topic.assignments.is_empty() {
            let replicas = topic.replication_factor.unwrap_or(config.default_replication_factor);
            let partitions = topic.partitions.unwrap_or(config.default_partitions);
            if replicas <= 0 {
                let message = format!("replication factor {replicas} is not at least 1");
                return Err(Refusal::new(ErrorCode::InvalidReplicationFactor, message));
            }
            if partitions <= 0 {
                let message = format!("{partitions} partitions are not at least 1");
                return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
            }
            check_partition_count(config, partitions)?;
            let mut placer = Placer::new(self.image(), rng);
            return (0..partitions).map(|_| placer.place(replicas, rng)).collect();
        }
        if topic.replication_factor.is_some() || topic.partitions.is_some() {
            let message =
                "the request assigns replicas, so it must not contain a partition count or replication factor";
            return Err(Refusal::new(ErrorCode::InvalidRequest, message));
        }
        let mut by_index: Vec<&(i32, Vec<BrokerId>)> = topic.assignments.iter().collect();
        by_index.sort_by_key(|(index, _)| *index);
        let mut assignments: Vec<Vec<BrokerId>> = Vec::with_capacity(by_index.len());
        for (expected, (index, replicas)) in (0..).zip(by_index) {
            if *index != expected {
                let message = "the partitions of an assignment must be numbered from 0 without gaps";
                return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
            }
            self.check_assignment(replicas, assignments.first().map(Vec::len))?;
            assignments.push(replicas.clone());
        }
        Ok(assignments)
    }

    pub(super) fn check_assignment(&self, replicas: &[BrokerId], others: Option<usize>) -> Result<(), Refusal> {
        let refuse = |message: String| Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
        let distinct: LeanSet<&BrokerId> = replicas.iter().collect();
        if replicas.is_empty() || distinct.len() != replicas.len() {
            return refuse(format!("{replicas:?} is not a list of distinct brokers"));
        }
        if let Some(unknown) = replicas.iter().find(|broker| self.image().broker(**broker).is_none()) {
            return refuse(format!("broker {unknown} is not registered"));
        }
        match others {
            Some(others) if others != replicas.len() => {
                refuse(format!("{} replicas, while other partitions have {others}", replicas.len()))
            }
            _ => Ok(()),
        }
    }

    /// The record of a new partition. Its ISR has only active brokers, because a fenced one could be elected later
    /// without any of the partition's records.
    fn new_partition(&self, topic: TopicId, index: i32, replicas: Vec<BrokerId>) -> Result<MetadataRecord, Refusal> {
        let isr: Vec<BrokerId> = replicas.iter().copied().filter(|r| self.image().is_active(*r)).collect();
        if isr.is_empty() {
            let message = format!("all brokers of {replicas:?} are fenced or shutting down");
            return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
        }
        Ok(MetadataRecord::Partition(PartitionRecord {
            partition: index,
            topic,
            directories: replicas.iter().map(|replica| default_directory(self.image(), *replica)).collect(),
            leader: isr.first().copied(),
            isr,
            replicas,
            removing: Vec::new(),
            adding: Vec::new(),
            recovery: LeaderRecoveryState::Recovered,
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            elr: Vec::new(),
            last_known_elr: Vec::new(),
        }))
    }

    pub(super) fn delete_topics(&self, config: &ControllerConfig, topics: Vec<TopicRef>) -> Result<Decision, Refusal> {
        if !config.delete_topics {
            return Err(Refusal::new(ErrorCode::TopicDeletionDisabled, "delete.topic.enable is false"));
        }
        let repeated = repeated(topics.iter().cloned());
        let (mut records, mut deleted) = (Vec::new(), LeanSet::new());
        let mut results = Vec::with_capacity(topics.len());
        for asked in topics.into_iter().filter(|asked| !repeated.contains(asked)) {
            let (topic, unknown) = match &asked {
                TopicRef::Id(id) => (self.image().topic(*id), ErrorCode::UnknownTopicId),
                TopicRef::Name(name) => (self.image().topic_by_name(name), ErrorCode::UnknownTopicOrPartition),
            };
            let result = match topic {
                None => Err(Refusal::new(unknown, "no such topic")),
                Some(TopicImage { name, .. })
                    if name.as_str() == TopicName::REMOTE_METADATA
                        && let Some(tiered) = self.image().tiered_topic() =>
                {
                    let message = format!(
                        "{name} lists the segments of {tiered}; delete the tiered topics or turn their tiering off first"
                    );
                    Err(Refusal::new(ErrorCode::PolicyViolation, message))
                }
                Some(topic) if deleted.insert(topic.id) => {
                    records.push(MetadataRecord::RemoveTopic(RemoveTopicRecord { topic: topic.id }));
                    Ok((topic.id, topic.name.clone()))
                }
                // By its name and by its id.
                Some(_) => Err(refuse_repeated()),
            };
            results.push((asked, result));
        }
        results.extend(repeated.into_iter().map(|asked| (asked, Err(refuse_repeated()))));
        check_batch_size(config, &records)?;
        Ok(Decision { records, response: ControllerResponse::DeleteTopics(results) })
    }

    pub(super) fn create_partitions(
        &self,
        config: &ControllerConfig,
        rng: &mut ChaCha8Rng,
        topics: &[NewPartitions],
        validate_only: bool,
    ) -> Result<Decision, Refusal> {
        let repeated = repeated(topics.iter().map(|topic| &topic.name));
        let (mut records, mut results) = (Vec::new(), Vec::with_capacity(topics.len()));
        for new in topics.iter().filter(|new| !repeated.contains(&new.name)) {
            let result = match self.image().topic_by_name(&new.name) {
                Some(topic) => self.more_partitions(config, rng, topic, new),
                None => Err(Refusal::new(ErrorCode::UnknownTopicOrPartition, "no such topic")),
            };
            results.push((new.name.clone(), result.map(|new| records.extend(new))));
            check_batch_size(config, &records)?;
        }
        results.extend(repeated.into_iter().map(|name| (name.clone(), Err(refuse_repeated()))));
        if validate_only {
            records.clear();
        }
        Ok(Decision { records, response: ControllerResponse::CreatePartitions(results) })
    }

    fn more_partitions(
        &self,
        config: &ControllerConfig,
        rng: &mut ChaCha8Rng,
        topic: &TopicImage,
        new: &NewPartitions,
    ) -> Result<Vec<MetadataRecord>, Refusal> {
        // Kafka allows this, and no longer finds the stored offsets, transactions or segments after its next restart.
        if topic.name.is_internal() || topic.name.as_str() == TopicName::REMOTE_METADATA {
            let message = format!(
                "{} cannot get more partitions, because their number determines where its records are stored",
                topic.name
            );
            return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
        }
        let present = topic.partitions.len() as i32;
        if new.count <= present {
            let message = format!("the topic has {present} partitions; {} would not be an increase", new.count);
            return Err(Refusal::new(ErrorCode::InvalidPartitions, message));
        }
        let added = new.count - present;
        check_partition_count(config, added)?;
        let replicas = topic.partitions.get(&0).map_or(1, |partition| partition.replicas.len());
        let assignments = match &new.assignments {
            Some(assignments) => {
                if assignments.len() as i64 != i64::from(added) {
                    let message = format!("{} assignments for {added} new partitions", assignments.len());
                    return Err(Refusal::new(ErrorCode::InvalidReplicaAssignment, message));
                }
                assignments.iter().try_for_each(|a| self.check_assignment(a, Some(replicas)))?;
                assignments.clone()
            }
            None => {
                let mut placer = Placer::new(self.image(), rng);
                (0..added).map(|_| placer.place(replicas as i16, rng)).collect::<Result<_, _>>()?
            }
        };
        (present..).zip(assignments).map(|(index, replicas)| self.new_partition(topic.id, index, replicas)).collect()
    }
}

/// Refuses too many partitions before placing them, so that a request for two billion costs nothing.
fn check_partition_count(config: &ControllerConfig, partitions: i32) -> Result<(), Refusal> {
    if usize::try_from(partitions).is_ok_and(|partitions| partitions < config.max_batch_records) {
        return Ok(());
    }
    let message = format!("{partitions} partitions are more than one request may create");
    Err(Refusal::new(ErrorCode::PolicyViolation, message))
}

/// Kafka's rules for topic names.
pub(crate) fn check_name(name: &TopicName) -> Result<(), Refusal> {
    let text = name.as_str();
    if text == TopicName::METADATA {
        return Err(Refusal::new(ErrorCode::InvalidRequest, format!("the name {text} is reserved")));
    }
    let is_legal = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let why = match text {
        "" => "the topic name is empty".to_owned(),
        "." | ".." => format!("{text:?} is not a valid topic name"),
        _ if text.len() > MAX_NAME_LENGTH => format!("the name has {} characters, more than 249", text.len()),
        _ if !text.chars().all(is_legal) => {
            format!("{text:?} contains characters other than ASCII letters, digits, '.', '_' and '-'")
        }
        _ => return Ok(()),
    };
    Err(Refusal::new(ErrorCode::InvalidTopicException, why))
}

/// Names that differ only in '.' and '_' are refused, because their metrics would have the same names.
fn without_dots(name: &TopicName) -> String {
    name.as_str().replace('.', "_")
}

fn checked_configs(config: &ControllerConfig, topic: &NewTopic) -> Result<Vec<Setting>, Refusal> {
    let required = required_settings(topic.name.as_str()).iter();
    let mut configs: LeanMap<Arc<str>, Arc<str>> = required.map(|&(key, value)| (key.into(), value.into())).collect();
    for (key, value) in &topic.configs {
        let Some(value) = value else {
            return Err(Refusal::new(ErrorCode::InvalidConfig, format!("{key} has no value")));
        };
        check_value(ConfigResourceType::Topic, key, value)?;
        configs.insert(key.clone(), value.clone());
    }
    for key in configs.keys() {
        check_among(config, ConfigResourceType::Topic, key, &|key| configs.get(key).map(ToString::to_string))?;
    }
    Ok(configs.into_iter().collect())
}

/// Every key that has a value.
fn described(configs: TopicConfigs<'_>) -> Vec<CreatedConfig> {
    let described = TOPIC_KEYS.iter().filter_map(|key| {
        let effective = configs.values(key).next()?;
        Some(CreatedConfig { key: key.name, value: effective.value.into(), source: effective.source })
    });
    described.collect()
}

fn draw_topic_id(rng: &mut ChaCha8Rng, is_taken: impl Fn(TopicId) -> bool) -> TopicId {
    loop {
        let id = Uuid::draw(|| rng.next_u64());
        if !is_taken(id) {
            return id;
        }
    }
}
