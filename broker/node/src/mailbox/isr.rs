//! ISR changes that leaders on this broker propose to the controller (KIP-497).

use broker_core::partition::ProposalId;
use broker_types::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, TopicIdPartition};

/// The largest number of queued proposals. Each partition has at most one.
pub(crate) const INBOX: usize = 4096;

pub(crate) struct Proposal {
    pub(crate) partition: TopicIdPartition,
    pub(crate) proposal: ProposalId,
    pub(crate) isr: Box<[(BrokerId, Option<BrokerEpoch>)]>,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) partition_epoch: PartitionEpoch,
}
