//! The names in a cluster, by which a known bug is tied to its symptoms.

use crate::apache::Layout;
use crate::cluster::{View, node_name};
use broker_types::lean::LeanCollect;
use broker_types::{NodeId, TopicName};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn of(view: &View, nodes: impl Iterator<Item = NodeId>) -> Layout {
    let mut partitions = BTreeMap::from([(format!("{}-0", TopicName::METADATA), BTreeSet::new())]);
    for (id, state) in &view.partitions {
        partitions.entry(view.partition_name(*id)).or_default().extend(state.replicas.iter().chain(state.logs.keys()));
    }
    let homes = view.coordinated().into_iter().map(|((_, name), home)| (name, view.partition_name(home)));
    let nodes = nodes.map(|node| (node_name(node), node)).lean_collect();
    Layout { nodes, partitions, homes: homes.lean_collect() }
}
