//! What the derivation of facts leaves for the rest of the runner.

use super::{ProbedNode, Signs};
use crate::cluster::{Shared, locked};
use crate::observers::controller_retries::Retries;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{NodeId, TopicIdPartition};
use std::collections::BTreeMap;

#[derive(Default)]
pub(in crate::cluster) struct DerivedState {
    /// The logs that were truncated or moved since they were opened, if the facts are derived. Apache Kafka does not
    /// erase truncated entries from the index files of an active segment.
    pub(in crate::cluster) with_stale_indexes: LeanSet<(NodeId, TopicIdPartition)>,
    /// Batches that were sent to the name of a replaced topic, with the topic that got them, until the recorder has them.
    pub(in crate::cluster) writes_by_name: Vec<(broker_types::TopicId, bytes::Bytes)>,
    /// What the probes of each running process have reported.
    pub(in crate::cluster) probed: LeanMap<NodeId, ProbedNode>,
    pub(in crate::cluster) retries: Retries,
    /// The controllers that have ever registered (KIP-919), and whether they have since their last start.
    pub(in crate::cluster) registered_controllers: BTreeMap<NodeId, bool>,
    /// The levels of the features, if the facts are derived.
    pub(in crate::cluster) features: BTreeMap<String, i16>,
    /// Why derived facts are incomplete.
    pub(in crate::cluster) unreadable: Option<String>,
    /// The signs of known bugs that no node logs.
    pub(in crate::cluster) signs: Signs,
}

impl Shared {
    pub(in crate::cluster) fn derived<T>(&self, act: impl FnOnce(&mut DerivedState) -> T) -> T {
        act(&mut locked(&self.derived))
    }

    pub(crate) fn take_writes_by_name(&self) -> Vec<(broker_types::TopicId, bytes::Bytes)> {
        self.derived(|derived| std::mem::take(&mut derived.writes_by_name))
    }

    pub(in crate::cluster) fn probed<T>(&self, node: NodeId, access: impl FnOnce(&mut ProbedNode) -> T) -> T {
        self.derived(|derived| access(derived.probed.entry(node).or_default()))
    }

    /// The level of a feature that a node knows. If its facts are derived, that is the committed level.
    pub(crate) fn feature(&self, node: NodeId, name: &str) -> i16 {
        match self.metadata_view(node) {
            Some(view) => view.metadata().features().get(name).copied().unwrap_or(0),
            None => self.derived(|derived| derived.features.get(name).copied().unwrap_or(0)),
        }
    }

    /// The judge cannot follow the nodes any more, so the run must not pass.
    pub fn give_up(&self, why: String) {
        self.derived(|derived| _ = derived.unreadable.get_or_insert(why));
    }

    /// Why the judge lacks facts about the nodes.
    pub(crate) fn unreadable(&self) -> Option<String> {
        self.derived(|derived| derived.unreadable.clone())
    }

    pub(crate) fn signs(&self) -> Signs {
        self.derived(|derived| derived.signs.clone())
    }
}
