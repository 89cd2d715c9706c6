//! The registration of a partition.

use crate::evidence::context::Context;
use broker_types::observation::PartitionChanged;
use broker_types::{LeaderEpoch, NodeId, PartitionEpoch};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Registration {
    /// The leader; `None` while the partition has none.
    pub leader: Option<NodeId>,
    pub leader_epoch: LeaderEpoch,
    /// Increases by one with each change.
    pub partition_epoch: PartitionEpoch,
    pub isr: Box<[NodeId]>,
    /// All replicas, in assignment order.
    pub replicas: Box<[NodeId]>,
}

impl From<&PartitionChanged> for Registration {
    fn from(fact: &PartitionChanged) -> Self {
        Registration {
            leader: fact.leader,
            leader_epoch: fact.leader_epoch,
            partition_epoch: fact.partition_epoch,
            isr: fact.isr.clone(),
            replicas: fact.replicas.clone(),
        }
    }
}

impl Registration {
    /// The registration as evidence shows it.
    pub(crate) fn describe(&self, ctx: &Context) -> String {
        format!(
            "partition epoch {}: leader {} in leader epoch {}, ISR [{}], replicas [{}]",
            self.partition_epoch,
            self.leader.map_or("none".to_owned(), |leader| ctx.node_name(leader)),
            self.leader_epoch,
            ctx.node_names(&self.isr),
            ctx.node_names(&self.replicas)
        )
    }
}

/// Why the leader of a registration was a candidate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Candidate {
    /// It was in the ISR. Also if the partition is new or has no leader.
    InSync,
    /// It was eligible.
    Eligible,
    /// It was the last leader, and all eligible replicas have shut down uncleanly.
    LastLeader,
    Other,
}
