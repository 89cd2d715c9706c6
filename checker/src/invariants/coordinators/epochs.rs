//! Which node coordinates in which leader epoch.

use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::registry::COORDINATOR_PER_EPOCH;
use broker_types::lean::LeanMap;
use broker_types::observation::{CoordinatorLoaded, CoordinatorUnloaded};
use broker_types::{CoordinatorKind, LeaderEpoch, NodeId};

#[derive(Clone, Debug, Default)]
pub(crate) struct Epochs {
    /// The node that loaded a coordinator's partition in an epoch, and its incarnation.
    loaded: LeanMap<(CoordinatorKind, i32, LeaderEpoch), (NodeId, u32)>,
    /// The partitions that each node serves now.
    active: LeanMap<(NodeId, CoordinatorKind, i32), LeaderEpoch>,
}

impl Epochs {
    /// The process of `node` ended.
    pub(crate) fn node_down(&mut self, node: NodeId) {
        self.active.retain(|(active, ..), _| *active != node);
    }

    /// One incarnation of one broker serves a coordinator's partition in an epoch.
    pub(crate) fn coordinator_loaded(&mut self, source: Source<'_>, out: &mut Findings, fact: &CoordinatorLoaded) {
        let &CoordinatorLoaded { kind, partition, leader_epoch } = fact;
        out.opportunity(COORDINATOR_PER_EPOCH, 1);
        let own = (source.node, source.incarnation);
        let known = *self.loaded.entry((kind, partition, leader_epoch)).or_insert(own);
        if known.0 != own.0 || known != own && source.ctx.requires(Rule::FenceBeforeRegistration) {
            out.violation(COORDINATOR_PER_EPOCH, source, || {
                let (node, at) = (source.name(), source.time());
                let first = match known.0 == source.node {
                    true => "before it restarted, it had already loaded it in that epoch".to_owned(),
                    false => format!("{} had already loaded it in that epoch", source.ctx.node_name(known.0)),
                };
                vec![
                    format!("{node} loaded {}-{partition} in leader epoch {leader_epoch} at {at}", kind.topic()),
                    first,
                ]
            });
        }
        self.active.insert((source.node, kind, partition), leader_epoch);
    }

    pub(crate) fn coordinator_unloaded(&mut self, source: Source<'_>, fact: &CoordinatorUnloaded) {
        self.active.remove(&(source.node, fact.kind, fact.partition));
    }

    /// A node acts as coordinator only in an epoch in which it has loaded a partition.
    pub(crate) fn check_active(
        &self,
        source: Source<'_>,
        out: &mut Findings,
        kind: CoordinatorKind,
        epoch: LeaderEpoch,
    ) {
        out.opportunity(COORDINATOR_PER_EPOCH, 1);
        let own = (source.node, kind, i32::MIN)..=(source.node, kind, i32::MAX);
        if !self.active.range(own).any(|(_, loaded)| *loaded == epoch) {
            out.violation(COORDINATOR_PER_EPOCH, source, || {
                let (node, at, topic) = (source.name(), source.time(), kind.topic());
                vec![
                    format!("{node} acted as coordinator in leader epoch {epoch} at {at}"),
                    format!("it served no partition of {topic} in that epoch"),
                ]
            });
        }
    }
}
