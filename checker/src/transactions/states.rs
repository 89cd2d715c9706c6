//! The states of transactions, by transactional id.

use crate::findings::{Findings, Source};
use crate::registry::{CheckInfo, PRODUCER_EPOCHS, TRANSACTION_STATE};
use broker_types::observation::TransactionChanged;
use broker_types::{ProducerId, TopicId, TransactionState, TransactionalId};
use std::collections::{BTreeMap, BTreeSet};

/// The latest state of each transactional id.
#[derive(Clone, Debug, Default)]
pub(crate) struct States {
    latest: BTreeMap<TransactionalId, TransactionChanged>,
    /// The first state that each coordinator reported, which is the one that it loaded.
    loaded: BTreeMap<TransactionalId, Vec<TransactionChanged>>,
    owners: BTreeMap<ProducerId, TransactionalId>,
    /// A coordinator cannot report the partitions of these.
    pub(super) deleted_topics: BTreeSet<TopicId>,
}

/// Whether Kafka allows the transition. `PrepareAbort` after `Empty` or a complete state is new with KIP-890.
fn may_follow(old: TransactionState, new: TransactionState) -> bool {
    use TransactionState::{
        CompleteAbort, CompleteCommit, Dead, Empty, Ongoing, PrepareAbort, PrepareCommit, PrepareEpochFence,
    };
    match new {
        Empty => matches!(old, Empty | CompleteCommit | CompleteAbort),
        Ongoing => matches!(old, Ongoing | Empty | CompleteCommit | CompleteAbort),
        PrepareCommit => old == Ongoing,
        PrepareAbort => matches!(old, Ongoing | PrepareEpochFence | Empty | CompleteCommit | CompleteAbort),
        CompleteCommit => old == PrepareCommit,
        CompleteAbort => old == PrepareAbort,
        PrepareEpochFence => old == Ongoing,
        Dead => matches!(old, Empty | CompleteCommit | CompleteAbort),
    }
}

/// Whether a transactional id can have been in state `old` before it was in state `new`, or is still in it.
fn is_before(old: &TransactionChanged, new: &TransactionChanged) -> bool {
    use TransactionState::{
        CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit, PrepareEpochFence,
    };
    if old.producer != new.producer || old.producer_epoch != new.producer_epoch {
        return old.producer != new.producer || old.producer_epoch < new.producer_epoch;
    }
    match old.state {
        state if state == new.state => true,
        Empty => true,
        Ongoing => new.state != Empty,
        PrepareCommit => new.state == CompleteCommit,
        PrepareAbort => new.state == CompleteAbort,
        PrepareEpochFence => matches!(new.state, PrepareAbort | CompleteAbort),
        // The next transaction begins in the epoch in which this one completed.
        CompleteCommit | CompleteAbort => new.state == Ongoing,
        _ => false,
    }
}

impl States {
    /// The transaction of `producer`.
    pub(super) fn of(&self, producer: ProducerId) -> Option<&TransactionChanged> {
        self.latest.get(self.owners.get(&producer)?).filter(|fact| fact.producer == producer)
    }

    pub(super) fn forget(&mut self, id: &TransactionalId) {
        self.latest.remove(id);
        self.loaded.remove(id);
    }

    /// The producer id in the latest state.
    pub(super) fn producer_of(&self, id: &TransactionalId) -> Option<ProducerId> {
        self.latest.get(id).map(|fact| fact.producer)
    }

    /// Returns whether the state is new, and not one that a former coordinator reports late.
    pub(super) fn changed(&mut self, source: Source<'_>, out: &mut Findings, new: &TransactionChanged) -> bool {
        let id = &new.transactional_id;
        let describe = |fact: &TransactionChanged| {
            format!("{:?} with producer {} in epoch {}", fact.state, fact.producer, fact.producer_epoch)
        };
        let violation = |out: &mut Findings, check: &'static CheckInfo, wrong: String| {
            out.violation(check, source, || {
                let (node, at) = (source.name(), source.time());
                vec![format!("{node} moved transactional id {id} to {} at {at}", describe(new)), wrong]
            });
        };
        out.opportunity(PRODUCER_EPOCHS, 1);
        let owner = self.owners.entry(new.producer).or_insert_with(|| id.clone());
        if owner != id {
            violation(
                out,
                PRODUCER_EPOCHS,
                format!("producer id {} belongs to transactional id {owner}", new.producer),
            );
        }
        // After a pause, a former coordinator reports its last committed records, which its successor has already loaded.
        // Before transaction version 2, the successor may have begun another transaction in the same epoch since then.
        let loaded = self.loaded.entry(id.clone()).or_default();
        let is_later = |known: &&TransactionChanged| known.coordinator_epoch > new.coordinator_epoch;
        let mut later = loaded.iter().find(is_later).into_iter().chain(self.latest.get(id).filter(is_later));
        if later.any(|known| is_before(new, known)) {
            return false;
        }
        if loaded.last().is_none_or(|last| last.coordinator_epoch < new.coordinator_epoch) {
            loaded.push(new.clone());
        }
        let Some(old) = self.latest.insert(id.clone(), new.clone()) else { return true };
        if new.producer == old.producer && new.producer_epoch < old.producer_epoch {
            violation(out, PRODUCER_EPOCHS, format!("it was {} before", describe(&old)));
        }
        if new.coordinator_epoch < old.coordinator_epoch {
            let (epoch, former) = (new.coordinator_epoch, old.coordinator_epoch);
            violation(out, PRODUCER_EPOCHS, format!("the coordinator epoch is {epoch}, but it was {former} before"));
        }
        out.opportunity(TRANSACTION_STATE, 1);
        // A new coordinator may report again what it loaded.
        // An id that has expired starts again with another producer id.
        let is_reused =
            (old.state, new.state) == (TransactionState::Dead, TransactionState::Empty) && new.producer != old.producer;
        let is_repeated = new.state == old.state && new.coordinator_epoch > old.coordinator_epoch;
        if !is_repeated && !is_reused && !may_follow(old.state, new.state) {
            violation(out, TRANSACTION_STATE, format!("it was {} before", describe(&old)));
        }
        let is_still_open = new.state == TransactionState::Ongoing && old.state == TransactionState::Ongoing;
        let mut existing = old.partitions.iter().filter(|partition| !self.deleted_topics.contains(&partition.topic));
        if is_still_open && existing.any(|partition| !new.partitions.contains(partition)) {
            violation(out, TRANSACTION_STATE, "a partition left the open transaction".to_owned());
        }
        true
    }
}
