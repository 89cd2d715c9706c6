//! The names in a cluster, by which a known bug is tied to its symptoms.

use crate::cluster::View;
use crate::node_names::node_name;
use broker_types::{NodeId, TopicName};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct Layout {
    pub nodes: BTreeMap<String, NodeId>,
    /// The nodes that have, or had, a log of each partition.
    pub partitions: BTreeMap<String, BTreeSet<NodeId>>,
    /// The partition that stores each group and each transactional id.
    pub homes: BTreeMap<String, String>,
    /// The partitions of the transaction that each transactional id has left open.
    pub open_transactions: BTreeMap<String, Vec<String>>,
}

impl Layout {
    pub(crate) fn of(view: &View, nodes: impl Iterator<Item = NodeId>) -> Layout {
        let mut partitions = BTreeMap::from([(format!("{}-0", TopicName::METADATA), BTreeSet::new())]);
        for (id, state) in &view.partitions {
            partitions
                .entry(view.partition_name(*id))
                .or_default()
                .extend(state.replicas.iter().chain(state.logs.keys()));
        }
        let homes = view.coordinated().into_iter().map(|((_, name), home)| (name, view.partition_name(home)));
        let nodes = nodes.map(|node| (node_name(node), node)).collect();
        let open = view.open_transactions.iter().map(|(id, partitions)| {
            (id.as_str().to_owned(), partitions.iter().map(|partition| view.partition_name(*partition)).collect())
        });
        Layout { nodes, partitions, homes: homes.collect(), open_transactions: open.collect() }
    }
}
