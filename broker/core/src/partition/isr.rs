//! The in-sync replicas, and a change that the controller has not committed yet (KIP-497).
//!
//! The leader proposes a change and the controller commits it. While a change is pending, the leader uses the larger of
//! the two sets, the *maximal ISR*: a replica that may already be in the ISR must have every committed record.

use super::ProposalId;
use broker_types::{BrokerEpoch, BrokerId, MonoTime};

/// In-sync replicas, sorted by id, the leader among them.
pub(super) type Isr = Vec<BrokerId>;

/// The state of a proposed change.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Progress {
    /// AlterPartition was sent and not answered yet.
    Sent(ProposalId),
    /// It failed and may have taken effect. Propose it again at this time.
    RetryAt(MonoTime),
    /// The controller has newer metadata than this leader, which will replace the change.
    AwaitMetadata,
}

/// The ISR and at most one pending change.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum IsrState {
    Committed {
        isr: Isr,
    },
    /// acks=all already waits for `joining`.
    PendingExpand {
        isr: Isr,
        joining: BrokerId,
        /// The incarnation that caught up. A retry names the same one: a later incarnation may have an empty disk
        /// (KIP-903, KAFKA-15221).
        joining_epoch: Option<BrokerEpoch>,
        progress: Progress,
    },
    /// acks=all still waits for `leaving`.
    PendingShrink {
        isr: Isr,
        leaving: Vec<BrokerId>,
        progress: Progress,
    },
}

impl IsrState {
    pub(super) fn new(isr: &[BrokerId]) -> Self {
        let mut isr = isr.to_vec();
        isr.sort();
        isr.dedup();
        IsrState::Committed { isr }
    }

    /// The last ISR the controller committed.
    pub(super) fn committed(&self) -> &[BrokerId] {
        match self {
            IsrState::Committed { isr } | IsrState::PendingExpand { isr, .. } | IsrState::PendingShrink { isr, .. } => {
                isr
            }
        }
    }

    /// Whether `broker` is in the ISR, or may be in it already.
    pub(super) fn maximal_contains(&self, broker: BrokerId) -> bool {
        self.committed().contains(&broker)
            || matches!(self, IsrState::PendingExpand { joining, .. } if *joining == broker)
    }

    /// Size of the maximal ISR.
    pub(super) fn maximal_len(&self) -> usize {
        self.committed().len() + usize::from(matches!(self, IsrState::PendingExpand { .. }))
    }

    /// Whether no change is pending.
    pub(super) fn is_settled(&self) -> bool {
        matches!(self, IsrState::Committed { .. })
    }

    pub(super) fn progress(&self) -> Option<Progress> {
        match self {
            IsrState::Committed { .. } => None,
            IsrState::PendingExpand { progress, .. } | IsrState::PendingShrink { progress, .. } => Some(*progress),
        }
    }

    pub(super) fn set_progress(&mut self, to: Progress) {
        match self {
            IsrState::Committed { .. } => {}
            IsrState::PendingExpand { progress, .. } | IsrState::PendingShrink { progress, .. } => *progress = to,
        }
    }

    /// Drops the pending change, which the controller did not apply.
    pub(super) fn revert(&mut self) {
        let isr = match self {
            IsrState::Committed { isr } | IsrState::PendingExpand { isr, .. } | IsrState::PendingShrink { isr, .. } => {
                std::mem::take(isr)
            }
        };
        *self = IsrState::Committed { isr };
    }

    /// The ISR with the pending change applied.
    pub(super) fn proposed(&self) -> Isr {
        match self {
            IsrState::Committed { isr } => isr.clone(),
            IsrState::PendingExpand { isr, joining, .. } => {
                let mut isr = isr.clone();
                if let Err(at) = isr.binary_search(joining) {
                    isr.insert(at, *joining);
                }
                isr
            }
            IsrState::PendingShrink { isr, leaving, .. } => {
                isr.iter().copied().filter(|member| !leaving.contains(member)).collect()
            }
        }
    }
}
