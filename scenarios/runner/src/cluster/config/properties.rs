//! The `server.properties` of a scenario's nodes, and their addresses.

use super::{group_settings, security};
use crate::cluster::{BROKER_PORT, CONTROLLER_PORT, Shared, mailbox, tiers};
use crate::node_names::{log_dir, node_name};
use broker_node::Config;
use broker_types::NodeId;
use broker_wire::records::control::VoterListener;
use scenarios_file::{Scenario, Software};
use std::collections::BTreeMap;

pub fn properties(scenario: &Scenario, node: NodeId) -> BTreeMap<String, String> {
    let cluster = &scenario.cluster;
    let is_controller = cluster.controller_ids().any(|id| id == node);
    let is_broker = cluster.broker_ids().any(|id| id == node);
    let name = node_name(node);
    let voters: Vec<String> =
        cluster.controller_ids().map(|id| format!("{id}@{}:{CONTROLLER_PORT}", node_name(id))).collect();
    let mut listeners = Vec::new();
    if is_broker {
        listeners.push(format!("PLAINTEXT://{name}:{BROKER_PORT}"));
    }
    if is_controller {
        listeners.push(format!("CONTROLLER://{name}:{CONTROLLER_PORT}"));
    }
    let roles = match (is_broker, is_controller) {
        (true, true) => "broker,controller",
        (true, false) => "broker",
        _ => "controller",
    };
    let mut properties: BTreeMap<String, String> =
        cluster.config.iter().map(|(key, value)| (key.clone(), value.to_string())).collect();
    for (key, value) in [
        ("offsets.topic.num.partitions", cluster.offsets_partitions().to_string()),
        ("offsets.topic.replication.factor", cluster.offsets_replicas().to_string()),
        ("node.id", node.to_string()),
        ("process.roles", roles.to_owned()),
        ("controller.quorum.voters", voters.join(",")),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("listeners", listeners.join(",")),
        ("log.dirs", (1..=if is_broker { cluster.log_dirs } else { 1 }).map(log_dir).collect::<Vec<_>>().join(",")),
    ] {
        properties.insert(key.to_owned(), value);
    }
    let replicas = cluster.offsets_replicas();
    for (key, value) in [
        ("transaction.state.log.num.partitions", 3),
        ("share.coordinator.state.topic.num.partitions", 3),
        ("transaction.state.log.replication.factor", i64::from(replicas)),
        ("share.coordinator.state.topic.replication.factor", i64::from(replicas)),
        ("transaction.state.log.min.isr", i64::from(replicas.min(2))),
        ("share.coordinator.state.topic.min.isr", i64::from(replicas.min(2))),
    ] {
        properties.entry(key.to_owned()).or_insert(value.to_string());
    }
    group_settings::add(scenario, &mut properties);
    if cluster.kafka_version.is_some() {
        for (key, value) in cluster.emulated_version().iter().flat_map(|version| version.former_defaults()) {
            properties.entry((*key).to_owned()).or_insert((*value).to_owned());
        }
    } else if scenario.workloads.iter().any(|workload| workload.rack().is_some()) {
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        properties.entry("replica.selector.class".to_owned()).or_insert(selector.to_owned());
    }
    if let Some(rack) = cluster.rack_of(node) {
        properties.insert("broker.rack".to_owned(), rack.to_owned());
    }
    if cluster.has_store() {
        tiers::add_properties(scenario, &mut properties);
    }
    security::add_properties(scenario, &mut properties);
    properties
}

pub(in crate::cluster) fn replace_voters_by_addresses(properties: &mut BTreeMap<String, String>) {
    let voters = properties.remove("controller.quorum.voters").unwrap_or_default();
    let addresses: Vec<&str> = voters.split(',').filter_map(|voter| Some(voter.split_once('@')?.1)).collect();
    properties.insert("controller.quorum.bootstrap.servers".to_owned(), addresses.join(","));
}

pub(crate) fn controller_listener(shared: &Shared, node: NodeId) -> VoterListener {
    VoterListener {
        name: "CONTROLLER".into(),
        host: node_name(node).into(),
        port: shared.node_settings(node, |own| own.controller_port()),
    }
}

/// Adds a listener whose advertised address is the broker's real port, so that no response has to be rewritten.
pub(in crate::cluster) fn add_outside_listener(properties: &mut BTreeMap<String, String>, node: NodeId, port: u16) {
    let name = node_name(node);
    let map =
        properties.remove(security::PROTOCOL_MAP).unwrap_or("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned());
    for (key, value) in [
        ("listeners", format!("{},OUTSIDE://{name}:{}", properties["listeners"], mailbox::OUTSIDE_PORT)),
        ("advertised.listeners", format!("PLAINTEXT://{name}:{BROKER_PORT},OUTSIDE://127.0.0.1:{port}")),
        (security::PROTOCOL_MAP, format!("{map},OUTSIDE:PLAINTEXT")),
        ("inter.broker.listener.name", "PLAINTEXT".to_owned()),
    ] {
        properties.insert(key.to_owned(), value);
    }
}

/// The error of the first node that would not start with its whole configuration.
pub fn refused_by_nodes(scenario: &Scenario) -> Option<broker_node::ConfigError> {
    let error_of = |node| Config::from_properties(&properties(scenario, node)).err();
    // The nodes of one role differ only in their ids and addresses.
    scenario.cluster.broker_ids().take(1).chain(scenario.cluster.controller_ids().take(1)).find_map(error_of)
}

/// `bootstrap.servers` of a scenario.
#[must_use]
pub fn bootstrap(scenario: &Scenario) -> Vec<(String, u16)> {
    match &scenario.cluster.software {
        Software::Described(system) => system.brokers.iter().map(|broker| (broker.name.clone(), broker.port)).collect(),
        Software::BuiltIn { .. } | Software::Apache(_) => {
            scenario.cluster.broker_ids().map(|id| (node_name(id), BROKER_PORT)).collect()
        }
    }
}
