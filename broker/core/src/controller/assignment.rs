//! The brokers of a partition, which may be moving (KIP-455).
//!
//! While it moves, a partition has its old and its new replicas. The move ends inside whichever change puts the new ones into the
//! ISR, so the old ones never leave before their records are elsewhere.
//!
//! A new target replaces a running one. Unlike in Kafka, a replica that is in both stays in `adding`, so that a cancellation removes it.

use crate::metadata::PartitionRegistration;
use broker_planted::{Bug, planted};
use broker_types::BrokerId;

/// The replicas of a partition, and those among them that come and go.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Assignment {
    pub(super) replicas: Vec<BrokerId>,
    pub(super) adding: Vec<BrokerId>,
    pub(super) removing: Vec<BrokerId>,
}

pub(super) fn without(all: &[BrokerId], others: &[BrokerId]) -> Vec<BrokerId> {
    all.iter().copied().filter(|one| !others.contains(one)).collect()
}

impl Assignment {
    pub(super) fn of(partition: &PartitionRegistration) -> Self {
        Assignment {
            replicas: partition.replicas.clone(),
            adding: partition.adding.clone(),
            removing: partition.removing.clone(),
        }
    }

    pub(super) fn settled(replicas: Vec<BrokerId>) -> Self {
        Assignment { replicas, adding: Vec::new(), removing: Vec::new() }
    }

    pub(super) fn is_moving(&self) -> bool {
        !(self.adding.is_empty() && self.removing.is_empty())
    }

    pub(super) fn original(&self) -> Vec<BrokerId> {
        without(&self.replicas, &self.adding)
    }

    pub(super) fn towards(&self, target: &[BrokerId]) -> Self {
        let (mut adding, mut removing) = (without(target, &self.original()), without(&self.replicas, target));
        adding.sort();
        removing.sort();
        Assignment { replicas: [target, &removing].concat(), adding, removing }
    }

    /// Ends the move if this ISR allows it, and removes the old replicas from the ISR.
    pub(super) fn maybe_complete(&mut self, isr: &mut Vec<BrokerId>) {
        if !self.is_moving() {
            return;
        }
        let (target, staying) = (without(&self.replicas, &self.removing), without(isr, &self.removing));
        // With fewer replicas than before, the ISR would otherwise shrink to a part of them (KAFKA-19148).
        let needed = if self.removing.len() > self.adding.len() { &target } else { &self.adding };
        if !staying.is_empty() && (needed.iter().all(|replica| staying.contains(replica)) || planted(Bug::A06)) {
            (*self, *isr) = (Assignment::settled(target), staying);
        }
    }
}
