//! The states of transactions, by transactional id.

use crate::evidence::cite;
use crate::findings::{Findings, Source};
use crate::registry::{CheckInfo, PRODUCER_EPOCHS, TRANSACTION_MARKERS, TRANSACTION_STATE};
use crate::verdict::about;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{CoordinatorFact, TransactionChanged, TransactionMarker};
use broker_types::{LeaderEpoch, ProducerEpoch, ProducerId, TopicId, TransactionState, TransactionalId};

/// The committed state of each transactional id at its newest coordinator.
#[derive(Clone, Debug, Default)]
pub(crate) struct States {
    latest: LeanMap<TransactionalId, TransactionChanged>,
    owners: LeanMap<ProducerId, TransactionalId>,
}

impl States {
    /// The transaction of `producer`.
    pub(super) fn of(&self, producer: ProducerId) -> Option<&TransactionChanged> {
        self.latest.get(self.owners.get(&producer)?).filter(|fact| fact.producer == producer)
    }

    pub(super) fn forget(&mut self, is_forgotten: impl Fn(&TransactionalId) -> bool) {
        self.latest.retain(|id, _| !is_forgotten(id));
    }

    /// Returns the producer id in the state before.
    pub(super) fn changed(&mut self, new: &TransactionChanged) -> Option<ProducerId> {
        self.owners.entry(new.producer).or_insert_with(|| new.transactional_id.clone());
        self.latest.insert(new.transactional_id.clone(), new.clone()).map(|old| old.producer)
    }
}

/// What the logs of all coordinators have about producer ids.
#[derive(Clone, Debug, Default)]
pub(crate) struct Producers {
    owners: LeanMap<ProducerId, TransactionalId>,
    /// The decisions that the coordinator of each epoch has loaded or committed. `true` is a commit.
    decisions: LeanSet<(ProducerId, ProducerEpoch, bool, LeaderEpoch)>,
}

impl Producers {
    /// A producer id belongs to one transactional id.
    pub(crate) fn check_owner(&mut self, source: Source<'_>, out: &mut Findings, fact: &CoordinatorFact) {
        let CoordinatorFact::Transaction(new) = fact else { return };
        out.opportunity(PRODUCER_EPOCHS, 1);
        let owner = self.owners.entry(new.producer).or_insert_with(|| new.transactional_id.clone());
        if *owner != new.transactional_id {
            let wrong = format!(
                "producer id {} belongs to transactional id {owner}",
                new.producer,
                owner = cite::transactional_id(&owner)
            );
            violation(source, out, PRODUCER_EPOCHS, new, wrong);
        }
    }

    /// A fact is committed in the log of the coordinator of `epoch`.
    pub(crate) fn committed(&mut self, epoch: LeaderEpoch, fact: &CoordinatorFact) {
        if let CoordinatorFact::Transaction(fact) = fact
            && matches!(fact.state, TransactionState::PrepareCommit | TransactionState::PrepareAbort)
        {
            let commit = fact.state == TransactionState::PrepareCommit;
            self.decisions.insert((fact.producer, fact.producer_epoch, commit, epoch));
        }
    }

    /// A marker follows a committed decision in the log of the coordinator that sent it. It may arrive at any time after that.
    pub(crate) fn check_marker(&self, source: Source<'_>, out: &mut Findings, marker: &TransactionMarker) {
        let &TransactionMarker { partition, offset, producer, producer_epoch, coordinator_epoch, commit } = marker;
        out.opportunity(TRANSACTION_MARKERS, 1);
        if !self.decisions.contains(&(producer, producer_epoch, commit, coordinator_epoch)) {
            out.violation(TRANSACTION_MARKERS, source, || {
                let (name, node, at) = (source.partition(partition), source.name(), source.time());
                let lines = vec![
                    format!("{name}: {node} wrote the {marker} at {at}"),
                    format!("its coordinator, of epoch {coordinator_epoch}, had no such decision committed in its log"),
                ];
                about(source.ctx, partition, offset, lines)
            });
        }
    }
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

fn describe(fact: &TransactionChanged) -> String {
    format!("{:?} with producer {} in epoch {}", fact.state, fact.producer, fact.producer_epoch)
}

fn violation(
    source: Source<'_>,
    out: &mut Findings,
    check: &'static CheckInfo,
    new: &TransactionChanged,
    wrong: String,
) {
    out.violation(check, source, || {
        let (node, at, id) = (source.name(), source.time(), &new.transactional_id);
        vec![
            format!(
                "{node} moved transactional id {id} to {} at {at}",
                describe(new),
                id = cite::transactional_id(&id)
            ),
            wrong,
        ]
    });
}

/// Whether `new` has all partitions of `old`. A coordinator cannot report those of deleted topics.
fn keeps_partitions(old: &TransactionChanged, new: &TransactionChanged, deleted: &LeanSet<TopicId>) -> bool {
    old.partitions.iter().all(|partition| deleted.contains(&partition.topic) || new.partitions.contains(partition))
}

/// Checks two consecutive states of a transactional id in one log.
pub(crate) fn check_change(
    source: Source<'_>,
    out: &mut Findings,
    deleted: &LeanSet<TopicId>,
    old: &TransactionChanged,
    new: &TransactionChanged,
) {
    if new.producer == old.producer && new.producer_epoch < old.producer_epoch {
        violation(source, out, PRODUCER_EPOCHS, new, format!("it was {} before", describe(old)));
    }
    if new.coordinator_epoch < old.coordinator_epoch {
        let (epoch, former) = (new.coordinator_epoch, old.coordinator_epoch);
        let wrong = format!("the coordinator epoch is {epoch}, but it was {former} before");
        violation(source, out, PRODUCER_EPOCHS, new, wrong);
    }
    out.opportunity(TRANSACTION_STATE, 1);
    // An id that has expired starts again with another producer id.
    let is_reused =
        (old.state, new.state) == (TransactionState::Dead, TransactionState::Empty) && new.producer != old.producer;
    if !is_reused && !may_follow(old.state, new.state) {
        violation(source, out, TRANSACTION_STATE, new, format!("it was {} before", describe(old)));
    }
    let is_still_open = new.state == TransactionState::Ongoing && old.state == TransactionState::Ongoing;
    if is_still_open && !keeps_partitions(old, new, deleted) {
        violation(source, out, TRANSACTION_STATE, new, "a partition left the open transaction".to_owned());
    }
}

/// The difference between the loaded state of a transactional id and the last one in the log.
pub(crate) fn difference(
    id: &TransactionalId,
    loaded: Option<&TransactionChanged>,
    replayed: Option<&TransactionChanged>,
    deleted: &LeanSet<TopicId>,
) -> Option<[String; 2]> {
    use TransactionState::{CompleteAbort, CompleteCommit, Dead};
    let replayed = replayed.filter(|fact| fact.state != Dead);
    let is_same = match (loaded, replayed) {
        (Some(new), Some(old)) => {
            (new.producer, new.producer_epoch, new.state) == (old.producer, old.producer_epoch, old.state)
                // The record of a complete transaction has no partitions.
                && (matches!(old.state, CompleteCommit | CompleteAbort) || keeps_partitions(old, new, deleted))
        }
        (loaded, replayed) => loaded.is_none() && replayed.is_none(),
    };
    let describe = |fact: Option<&TransactionChanged>| match fact {
        Some(fact) => fact.to_string(),
        None => format!("transactional id {id} does not exist", id = cite::transactional_id(&id)),
    };
    (!is_same).then(|| [loaded, replayed].map(describe))
}
