//! The processes of the nodes: their software and settings, and how each has ended.

use super::config::node_settings::NodeSettings;
use super::software::agent_threads::Threads;
use super::{NodeSoftware, Shared, locked};
use broker_node::MetadataView;
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use checker::{LossKind, WhiteBox};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::sync::oneshot;

#[derive(Default)]
pub(super) struct Processes {
    /// Requests a controlled shutdown of each running node.
    pub(super) stoppers: LeanMap<NodeId, oneshot::Sender<()>>,
    /// The view that each node has of the cluster. It stays after the node stops.
    pub(super) metadata_views: LeanMap<NodeId, MetadataView>,
    pub(super) node_settings: LeanMap<NodeId, NodeSettings>,
    /// Nodes whose next process cannot prove a clean shutdown of their last registration.
    pub(super) unclean: BTreeSet<NodeId>,
    /// Nodes that have lost their disks, and whether they join by the bootstrap servers. `None` until their next start.
    pub(super) wiped: LeanMap<NodeId, Option<bool>>,
    pub(super) threads: Threads,
    /// All software that the nodes have had, in the order of its installation.
    pub(super) installed: Vec<(NodeId, Arc<dyn NodeSoftware>)>,
}

impl Shared {
    pub(super) fn processes<T>(&self, act: impl FnOnce(&mut Processes) -> T) -> T {
        act(&mut locked(&self.processes))
    }

    pub(crate) fn node_settings<T>(&self, node: NodeId, act: impl FnOnce(&mut NodeSettings) -> T) -> T {
        self.processes(|processes| act(processes.node_settings.entry(node).or_default()))
    }

    /// Records that a node may have lost data.
    pub fn lost(&self, node: NodeId, at: sim::SimTime, kind: LossKind) {
        self.with(|inner| inner.disks.forget(node));
        if kind != LossKind::PowerLoss {
            self.mark_unclean(node);
        }
        if kind == LossKind::DiskWipe {
            self.with(|inner| inner.edited.wiped(node, "/"));
            self.reinstall(node);
        }
        self.judge(|judge| judge.node_lost(node, crate::history::moment(at), kind));
    }

    /// The next process of this node cannot prove a clean shutdown.
    pub(super) fn mark_unclean(&self, node: NodeId) {
        self.processes(|processes| processes.unclean.insert(node));
    }

    /// The next process of this node formats a new disk.
    pub(super) fn reinstall(&self, node: NodeId) {
        self.processes(|processes| processes.wiped.insert(node, None));
        self.node_settings(node, NodeSettings::reinstall);
    }

    /// Records that a stopped broker is about to lose its registration.
    pub(crate) fn unregistering(&self, node: NodeId) {
        self.mark_unclean(node);
        self.judge(|judge| judge.unregistration_requested(node));
    }

    /// Whether a node got its disk after the voters were recorded. An operator formats such a node without voters.
    pub(super) fn joins(&self, node: NodeId) -> bool {
        let are_recorded = self.judge(WhiteBox::has_recorded_voters).unwrap_or(false);
        self.processes(|processes| {
            processes.wiped.get_mut(&node).is_some_and(|joins| *joins.get_or_insert(are_recorded))
        })
    }

    /// The view that a node has of the cluster; `None` before its first start.
    #[must_use]
    pub fn metadata_view(&self, node: NodeId) -> Option<MetadataView> {
        self.processes(|processes| processes.metadata_views.get(&node).cloned())
    }

    pub fn threads<T>(&self, access: impl FnOnce(&mut Threads) -> T) -> T {
        self.processes(|processes| access(&mut processes.threads))
    }

    /// Requests a controlled shutdown. Returns false if the node is not running.
    #[must_use]
    pub(crate) fn ask_to_stop(&self, node: NodeId) -> bool {
        self.processes(|processes| processes.stoppers.remove(&node)).is_some_and(|stopper| stopper.send(()).is_ok())
    }

    /// Whether the process of a node, if it is up, has started completely and is not about to end.
    #[must_use]
    pub fn is_running(&self, node: NodeId) -> bool {
        self.processes(|processes| processes.stoppers.get(&node).is_some_and(|stopper| !stopper.is_closed()))
    }
}
