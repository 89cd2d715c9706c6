//! Whether the replicas are in sync, and what is missing for that.

use super::progress::Wait;
use crate::cluster::{Cluster, PartitionView, View, controllers_agree, metadata_ends};
use crate::node_names::node_name;
use broker_types::{NodeId, Offset, TopicIdPartition};
use checker::Unrecovered;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Watches the replicas on the nodes of `core` catch up.
pub(crate) struct CatchUp<'a> {
    cluster: &'a Cluster,
    core: &'a BTreeSet<NodeId>,
    /// The end of each partition's log when all of them had leaders and full ISRs. `None` while one of them has not.
    /// Replicas need not be equal, because members of groups may still write.
    pub(crate) goal: Option<BTreeMap<TopicIdPartition, Offset>>,
    /// Follows the log ends of the replicas that are behind.
    pub(crate) wait: Wait<(TopicIdPartition, NodeId)>,
    /// The committed end of the metadata log at the beginning. Later records are no progress, because they never stop.
    metadata_end: Offset,
    /// Whether followers need the high watermark, too.
    pub(crate) awaits_watermarks: bool,
}

impl<'a> CatchUp<'a> {
    pub(crate) fn new(cluster: &'a Cluster, core: &'a BTreeSet<NodeId>, patience: Duration) -> Self {
        let metadata_end = metadata_ends(cluster).max().unwrap_or_default();
        CatchUp {
            cluster,
            core,
            metadata_end,
            awaits_watermarks: true,
            goal: None,
            wait: Wait::new(cluster.world.now(), patience),
        }
    }

    /// The first thing that is missing now; `None` if everything is in sync.
    pub(crate) fn missing(&mut self) -> Option<Unrecovered> {
        let (cluster, core, goal) = (self.cluster, self.core, self.goal.take());
        cluster.shared.view(|view| self.note_metadata_progress(view));
        let missing = missing_node(cluster, core).or_else(|| {
            cluster.shared.view(|view| {
                self.note_progress(view, goal.as_ref());
                missing_member(view, core).or_else(|| {
                    let end = |(id, state): (_, &PartitionView)| Some((id, state.logs.get(&state.leader?)?.log_end));
                    // A new leader can lack records that were written with acks=1.
                    let lower = |(id, end): (_, Offset)| {
                        Some((id, goal.as_ref().map_or(Some(&end), |goal| goal.get(&id))?.min(&end).to_owned()))
                    };
                    let goal = partitions(view).filter_map(end).filter_map(lower).collect();
                    missing_records(view, core, self.goal.insert(goal), self.awaits_watermarks)
                })
            })
        });
        let of_node = |(node, what)| Unrecovered { partition: None, what, nodes: vec![node] };
        missing.or_else(|| cluster.unsettled_node().map(of_node)).or_else(|| {
            let what = "the controllers did not agree on their leader and high watermark";
            let partition = Some(TopicIdPartition::METADATA);
            (!controllers_agree(cluster)).then(|| Unrecovered { partition, what: what.to_owned(), nodes: Vec::new() })
        })
    }

    fn note_metadata_progress(&mut self, view: &View) {
        let id = TopicIdPartition::METADATA;
        for (node, log) in view.partitions.get(&id).into_iter().flat_map(|state| &state.logs) {
            if log.log_end < self.metadata_end {
                self.wait.observe(self.cluster.world.now(), (id, *node), log.log_end);
            }
        }
    }

    fn note_progress(&mut self, view: &View, goal: Option<&BTreeMap<TopicIdPartition, Offset>>) {
        for (id, state) in partitions(view) {
            let committed = || Some(state.logs.get(&state.leader?)?.high_watermark);
            let target = goal.and_then(|goal| goal.get(&id).copied()).or_else(committed).unwrap_or_default();
            for (node, log) in state.logs.iter().filter(|(_, log)| log.log_end < target) {
                self.wait.observe(self.cluster.world.now(), (id, *node), log.log_end);
            }
        }
    }
}

/// The partitions of all topics that were not deleted.
fn partitions(view: &View) -> impl Iterator<Item = (TopicIdPartition, &PartitionView)> {
    let all = view.partitions.iter().map(|(id, state)| (*id, state));
    all.filter(|(id, state)| *id != TopicIdPartition::METADATA && !state.replicas.is_empty())
}

/// A node of `core` that is down or fenced.
fn missing_node(cluster: &Cluster, core: &BTreeSet<NodeId>) -> Option<Unrecovered> {
    core.iter().find_map(|node| {
        let state = match cluster.shared.view(|view| view.unfenced.get(node).copied()) {
            _ if !cluster.world.is_up(cluster.hosts[node]) => "down",
            Some(false) => "fenced",
            None if !scenarios_file::is_controller_id(*node) => "not registered",
            _ => return None,
        };
        Some(Unrecovered { partition: None, what: format!("{} was {state}", node_name(*node)), nodes: vec![*node] })
    })
}

/// A partition without a leader in `core`, or whose ISR is not its replicas in `core`.
fn missing_member(view: &View, core: &BTreeSet<NodeId>) -> Option<Unrecovered> {
    partitions(view).find_map(|(id, state)| {
        let mut nodes = Vec::new();
        let what = if let Some(leader) = state.leader.filter(|leader| core.contains(leader)) {
            let node = *state.replicas.iter().find(|node| core.contains(node) != state.isr.contains(node))?;
            nodes = vec![node, leader];
            let end = |node| state.logs.get(&node).copied().unwrap_or_default().log_end;
            format!(
                "{} was {} in the ISR of {}: its log ended at {}, that of the leader {} at {}",
                node_name(node),
                if core.contains(&node) { "not" } else { "down, but still" },
                view.partition_name(id),
                end(node),
                node_name(leader),
                end(leader)
            )
        } else {
            format!("{} had no running leader", view.partition_name(id))
        };
        Some(Unrecovered { partition: Some(id), what, nodes })
    })
}

/// A replica whose log or high watermark has not reached the goal.
fn missing_records(
    view: &View,
    core: &BTreeSet<NodeId>,
    goal: &BTreeMap<TopicIdPartition, Offset>,
    awaits_watermarks: bool,
) -> Option<Unrecovered> {
    partitions(view).find_map(|(id, state)| {
        let end = goal.get(&id).copied().unwrap_or_default();
        let replicas =
            state.replicas.iter().filter(|node| core.contains(node)).map(|node| (*node, state.logs.get(node)));
        let behind = replicas.filter(|(node, log)| {
            let needs_watermark = awaits_watermarks || state.leader == Some(*node);
            log.is_none_or(|log| log.log_end < end || needs_watermark && log.high_watermark < end)
        });
        let (node, log) = behind.min_by_key(|(_, log)| log.map(|log| log.log_end))?;
        let has = log.map_or("it had no log".to_owned(), |log| {
            format!("log end {}, high watermark {}", log.log_end, log.high_watermark)
        });
        let what = format!("{} had not reached offset {end} of {}: {has}", node_name(node), view.partition_name(id));
        Some(Unrecovered { partition: Some(id), what, nodes: vec![node] })
    })
}
