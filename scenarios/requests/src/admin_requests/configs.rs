//! Configurations, features and elections.

use super::round::{PARTITIONS, Round};
use super::topics::MAX_BATCH_BYTES;
use crate::client::log_dirs::move_request;
use crate::client::{Caller, ask};
use broker_types::ErrorCode as E;
use broker_wire::messages::convert::{text, to_topic_name};
use broker_wire::messages::describe_configs_request::DescribeConfigsResource;
use broker_wire::messages::elect_leaders_request::TopicPartitions;
use broker_wire::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use broker_wire::messages::update_features_request::FeatureUpdateKey;
use broker_wire::messages::{
    AlterConfigsRequest, DescribeConfigsRequest, ElectLeadersRequest, IncrementalAlterConfigsRequest,
    UpdateFeaturesRequest, alter_configs_request as whole,
};

// Kafka's numbers for resources and operations.
pub(super) const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const GROUP: i8 = 32;
pub(super) const SET: i8 = 0;
pub(super) const DELETE: i8 = 1;
pub(super) const APPEND: i8 = 2;
pub(super) const SUBTRACT: i8 = 3;

/// A key without an effect. Its value shows how far a broker has replayed the changes.
const STAMP: &str = "file.delete.delay.ms";

pub(super) async fn alter(
    round: &mut Round<'_>,
    (kind, name): (i8, &str),
    changes: &[(i8, &str, &str)],
    validate_only: bool,
    error: E,
) -> Option<()> {
    round.use_controller();
    let mut resource = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
    for (operation, key, value) in changes {
        resource.configs.push(
            AlterableConfig::default()
                .with_config_operation(*operation)
                .with_name(text(key))
                .with_value(Some(text(value))),
        );
    }
    let body =
        IncrementalAlterConfigsRequest::default().with_resources(vec![resource]).with_validate_only(validate_only);
    let result = ask!(round, IncrementalAlterConfigs, body).responses.pop()?;
    round.expect_code(&format!("IncrementalAlterConfigs of {name:?} with {changes:?}"), result.error_code, error)
}

/// Waits until the broker shows this stamp. The topic's other own values must then be `expected`.
async fn expect_own(round: &mut Round<'_>, stamp: &str, expected: &[&str]) -> Option<()> {
    loop {
        round.pause().await;
        let resource = DescribeConfigsResource::default()
            .with_resource_type(TOPIC)
            .with_resource_name(text(round.topic.as_str()))
            .with_configuration_keys(None);
        let all = ask!(round, DescribeConfigs, DescribeConfigsRequest::default().with_resources(vec![resource]))
            .results
            .pop()?
            .configs;
        let own = all.iter().filter(|one| one.config_source == 1);
        let mut own: Vec<_> =
            own.map(|one| format!("{}={}", one.name, one.value.as_deref().unwrap_or_default())).collect();
        own.sort();
        if let Ok(at) = own.binary_search(&format!("{STAMP}={stamp}")) {
            own.remove(at);
            return round.caller.expect(
                &format!("DescribeConfigs of {}", round.topic),
                own.join(" "),
                expected.join(" "),
            );
        }
    }
}

pub(super) async fn changes(round: &mut Round<'_>) -> Option<()> {
    const POLICY: &str = "cleanup.policy";
    const OTHER: &str = "delete.retention.ms";
    let name = round.topic.clone();
    let topic = (TOPIC, name.as_str());
    for change in [
        (SET, "color", "red"),
        (SET, "min.insync.replicas", "0"),
        (SET, "segment.ms", "0"),
        (SET, "segment.bytes", "1048575"),
        (SET, "compression.type", "zip"),
        (SET, "compression.gzip.level", "0"),
        (SET, "min.cleanable.dirty.ratio", "1.1"),
        (SET, "unclean.leader.election.enable", "yes"),
        (APPEND, POLICY, "archive"),
        (APPEND, "segment.ms", "1"),
    ] {
        alter(round, topic, &[(SET, OTHER, "1"), change], false, E::InvalidConfig).await?;
    }
    if scenarios_file::broken_rule(&round.caller.scenario).is_none() {
        let lags = [(SET, "min.compaction.lag.ms", "2"), (SET, "max.compaction.lag.ms", "1")];
        alter(round, topic, &lags, false, E::InvalidConfig).await?;
        for key in ["log.retention.ms", "max.connections", "log.cleaner.threads"] {
            alter(round, (BROKER, ""), &[(SET, key, "0")], true, E::InvalidRequest).await?;
        }
    }
    alter(round, topic, &[(SET, OTHER, "2"), (SET, OTHER, "3")], false, E::InvalidRequest).await?;
    alter(round, topic, &[(SET, OTHER, "4")], true, E::None).await?;
    alter(round, topic, &[(APPEND, POLICY, "compact,delete"), (SET, STAMP, "1")], false, E::None).await?;
    expect_own(round, "1", &["cleanup.policy=delete,compact", &format!("max.message.bytes={MAX_BATCH_BYTES}")]).await?;
    alter(
        round,
        topic,
        &[(SUBTRACT, POLICY, "compact"), (DELETE, "max.message.bytes", ""), (SET, STAMP, "2")],
        false,
        E::None,
    )
    .await?;
    expect_own(round, "2", &["cleanup.policy=delete"]).await?;
    // The older request replaces all values.
    let stamp = whole::AlterableConfig::default().with_name(text(STAMP)).with_value(Some(text("3")));
    let resource = whole::AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text(topic.1))
        .with_configs(vec![stamp]);
    let result =
        ask!(round, AlterConfigs, AlterConfigsRequest::default().with_resources(vec![resource])).responses.pop()?;
    round.expect_code("AlterConfigs", result.error_code, E::None)?;
    expect_own(round, "3", &[]).await
}

/// Requests that change nothing for other clients.
pub(super) async fn of_cluster(round: &mut Round<'_>) -> Option<()> {
    const SESSION: &str = "consumer.session.timeout.ms";
    let name = round.group.clone();
    let (min, max) = (
        round.number("group.consumer.min.session.timeout.ms", 45_000),
        round.number("group.consumer.max.session.timeout.ms", 60_000),
    );
    for (value, error) in [
        (min.saturating_sub(1), E::InvalidConfig),
        (max + 1, E::InvalidConfig),
        (max, if min <= max { E::None } else { E::InvalidConfig }),
    ] {
        alter(round, (GROUP, name.as_str()), &[(SET, SESSION, &value.to_string())], false, error).await?;
    }
    // A broker may refuse less than half, and more than twice, the current number.
    let threads = round.number("log.cleaner.threads", 1).max(1).to_string();
    for (resource, change, error) in [
        ((GROUP, name.as_str()), (DELETE, SESSION, ""), E::None),
        ((GROUP, name.as_str()), (SET, "color", "red"), E::InvalidConfig),
        ((GROUP, ""), (SET, SESSION, "50000"), E::InvalidRequest),
        ((TOPIC, "round.none"), (SET, STAMP, "1"), E::UnknownTopicOrPartition),
        ((BROKER, "first"), (SET, "log.cleaner.threads", "1"), E::InvalidRequest),
        ((BROKER, ""), (SET, "node.id", "7"), E::InvalidRequest),
        ((BROKER, ""), (SET, "log.cleaner.io.max.bytes.per.second", "fast"), E::InvalidRequest),
        ((BROKER, ""), (SET, "log.cleaner.threads", threads.as_str()), E::None),
    ] {
        alter(round, resource, &[change], false, error).await?;
    }
    for (feature, level) in
        [("color.version", 1), ("transaction.version", 99), ("metadata.version", 7), ("group.version", 0)]
    {
        let update = FeatureUpdateKey::default().with_feature(text(feature)).with_max_version_level(level);
        let result = ask!(round, UpdateFeatures, UpdateFeaturesRequest::default().with_feature_updates(vec![update]));
        round.expect_code(
            &format!("an upgrade of {feature} to {level}"),
            result.error_code,
            E::InvalidUpdateVersion,
        )?;
    }
    absent_replica(round).await?;
    elections(round).await
}

/// Kafka's tool for reassignments repeats this request until the replica exists, but only after this error.
async fn absent_replica(round: &mut Round<'_>) -> Option<()> {
    let name = round.topic.clone();
    round.use_leader(name.as_str(), 0).await?;
    let (caller, broker) = (&round.caller, round.caller.call.broker);
    // A partition that has never changed cannot have left a replica behind. A failed directory has another error.
    let is_absent = |caller: &Caller| {
        caller.scene.shared.view(|view| {
            view.partition(name.as_str(), 1)
                .is_some_and(|one| one.leader_epoch.0 == 0 && !one.replicas.contains(&broker))
        })
    };
    if caller.scenario.cluster.log_dirs > 1 || !is_absent(caller) {
        return Some(());
    }
    let body = move_request(&round.topic, 1, &scenarios_runner::node_names::log_dir(1));
    let result = ask!(round, AlterReplicaLogDirs, body).results.pop()?.partitions.pop()?;
    is_absent(round.caller).then_some(())?;
    round.expect_code(
        "AlterReplicaLogDirs of a replica that the broker lacks",
        result.error_code,
        E::ReplicaNotAvailable,
    )
}

async fn elections(round: &mut Round<'_>) -> Option<()> {
    let name = round.topic.clone();
    round.use_leader(name.as_str(), 0).await?;
    let leads_as_preferred = |round: &Round<'_>| {
        let first = round.caller.scene.shared.view(|view| view.partition(name.as_str(), 0)?.replicas.first().copied());
        first.filter(|first| *first == round.caller.call.broker)
    };
    leads_as_preferred(round)?;
    for (kind, index, error) in
        [(0, 0, E::ElectionNotNeeded), (1, 0, E::ElectionNotNeeded), (0, PARTITIONS, E::UnknownTopicOrPartition)]
    {
        let partitions = TopicPartitions::default().with_topic(to_topic_name(&name)).with_partitions(vec![index]);
        // An unclean election that arrives late could take effect.
        if kind == 1 && round.caller.scenario.steps.len() + round.caller.scenario.nemesis.len() > 0 {
            continue;
        }
        let body =
            ElectLeadersRequest::default().with_election_type(kind).with_topic_partitions(Some(vec![partitions]));
        let result = ask!(round, ElectLeaders, body).replica_election_results.pop()?.partition_result.pop()?;
        // An operator who drains a broker also moves this partition, and so can change its preferred replica.
        leads_as_preferred(round)?;
        round.expect_code(&format!("ElectLeaders of type {kind} for partition {index}"), result.error_code, error)?;
    }
    Some(())
}
