//! What an operator has changed in the settings of one node.

use super::security;
use crate::cluster::{BROKER_PORT, CONTROLLER_PORT};
use crate::node_names::node_name;
use broker_types::NodeId;
use scenarios_file::{Action, NodeChange, Scenario};
use std::collections::BTreeMap;

const MOVED_BROKER_PORT: u16 = 9192;
pub(crate) const MOVED_CONTROLLER_PORT: u16 = 9193;

#[derive(Clone, Debug, Default)]
pub(crate) struct NodeSettings {
    pub(crate) changes: Vec<NodeChange>,
    pub(crate) open_files: Option<u32>,
}

impl NodeSettings {
    pub(crate) fn controller_port(&self) -> u16 {
        if self.changes.contains(&NodeChange::Address) { MOVED_CONTROLLER_PORT } else { CONTROLLER_PORT }
    }

    /// The node has lost its metadata. It would now accept any first directory, but the testbed reads the usual one.
    pub(crate) fn reinstall(&mut self) {
        self.changes.retain(|change| *change != NodeChange::NewFirstDirectory);
    }

    pub(crate) fn apply(&self, node: NodeId, properties: &mut BTreeMap<String, String>) {
        for change in &self.changes {
            let dirs = properties.entry("log.dirs".to_owned()).or_default();
            match change {
                NodeChange::NewFirstDirectory => dirs.insert_str(0, "/new,"),
                NodeChange::DropDirectory => dirs.truncate(dirs.rfind(',').unwrap_or(dirs.len())),
                NodeChange::Address => change_ports(&node_name(node), properties),
                NodeChange::Password => security::use_second_user(properties),
                // The simulated store has no address; a fault redirects the requests.
                NodeChange::Store => {}
            }
        }
    }
}

/// The former port of a broker stays open for `bootstrap.servers`, but is no longer advertised.
fn change_ports(host: &str, properties: &mut BTreeMap<String, String>) {
    for (old, new) in [(BROKER_PORT, MOVED_BROKER_PORT), (CONTROLLER_PORT, MOVED_CONTROLLER_PORT)] {
        properties
            .values_mut()
            .for_each(|value| *value = value.replace(&format!("{host}:{old}"), &format!("{host}:{new}")));
    }
    if properties["process.roles"].contains("broker") {
        let listeners = properties["listeners"].clone();
        properties.insert("listeners".to_owned(), format!("{listeners},FORMER://{host}:{BROKER_PORT}"));
        properties.entry("advertised.listeners".to_owned()).or_insert(listeners);
        let map = properties
            .entry(security::PROTOCOL_MAP.to_owned())
            .or_insert("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned());
        *map += if map.contains("SASL") { ",FORMER:SASL_PLAINTEXT" } else { ",FORMER:PLAINTEXT" };
    }
}

/// Both ports of each controller, if the scenario changes an address.
pub(crate) fn bootstrap_servers(scenario: &Scenario) -> Vec<(String, u16)> {
    let moves = scenario
        .steps
        .iter()
        .any(|step| matches!(&step.action, Action::Reconfigure(one) if one.change == NodeChange::Address));
    let voters = scenario.cluster.controller_ids().filter(|_| moves);
    voters.flat_map(|voter| [CONTROLLER_PORT, MOVED_CONTROLLER_PORT].map(|port| (node_name(voter), port))).collect()
}
