//! The pattern behind the controller: state that a log describes, decided by the leader of that log.
//!
//! A request becomes records and a parked reply. The records are replayed at once, so that the next request is decided
//! on them, and the reply is released when they are committed. Only [`Replay::replay`] changes the state. A new leader,
//! which loads the same records from the log, therefore gets the same state.
//!
//! A [`Coordinator`] lives as long as one leadership of its partition, and has that leadership's epoch:
//!
//! 1. It loads what was in the log when the leadership began. All of that must be committed first: a request decided on
//!    records that another leader may still truncate could promise something that never happened.
//! 2. It serves requests.
//! 3. When the leadership ends, its owner refuses the parked requests ([`Coordinator::revert`]) and drops it. A later
//!    commit in the same log cannot reach it: that would confirm records which the new leader truncated (KAFKA-20634).
//!
//! Timers, sessions and other state without records belong to the owner, next to the coordinator, and are dropped with
//! it.

mod io;
mod pattern;
mod requests;
mod runtime;
mod timers;

pub use io::{Input, Machine, Output};
pub(crate) use pattern::{Alphabet, Pattern};
pub(crate) use requests::{Call, after_append};
pub use requests::{Client, Now, RequestId, partition_of};
pub(crate) use runtime::{Coordinated, Parked, Runtime};
pub(crate) use timers::Timers;

use broker_types::{EndTransactionMarker, LeaderEpoch, Observation, Offset, ProducerStamp};
use std::collections::VecDeque;

/// One batch of a log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Batch<R> {
    /// First offset, inclusive.
    pub base: Offset,
    /// Last offset, inclusive.
    pub last: Offset,
    /// The epoch of the leader that wrote it.
    pub epoch: LeaderEpoch,
    /// Its records, one for each offset; empty for a control batch.
    pub records: Vec<R>,
    pub transaction: Option<Transactional>,
}

/// How a batch belongs to a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Transactional {
    /// Its records count when the producer's transaction is committed.
    Records(ProducerStamp),
    /// It ends the producer's transaction.
    Marker {
        producer: ProducerStamp,
        marker: EndTransactionMarker,
        /// The `transaction.version` of the client. 0 in a batch that was loaded.
        version: i8,
    },
}

/// State that a log describes.
///
/// A coordinator keeps one clone for each batch that is not committed yet, so clones must be cheap.
pub trait Replay: Clone {
    /// One record of the log.
    type Record;

    /// Applies a batch. Returns what it changed.
    fn replay(&mut self, batch: &Batch<Self::Record>) -> Vec<Observation>;
}

/// The state `S` during one leadership, with parked replies `R`.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Coordinator<S, R> {
    epoch: LeaderEpoch,
    /// Log end when the leadership began, exclusive.
    loads_until: Offset,
    /// The committed state, then the state after each batch proposed since. Never empty; ends increase.
    versions: VecDeque<Version<S>>,
    /// Each with the log end it waits for, exclusive. These offsets never decrease.
    parked: VecDeque<(Offset, R)>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Version<S> {
    /// End of the replayed log, exclusive.
    end: Offset,
    state: S,
    /// What its last batch changed.
    changes: Vec<Observation>,
}

impl<S: Replay, R> Coordinator<S, R> {
    /// Begins a leadership in `epoch` of a log that ends at `loads_until`. `state` is that log replayed up to `end`.
    #[must_use]
    pub fn new(epoch: LeaderEpoch, loads_until: Offset, end: Offset, state: S) -> Self {
        assert!(end <= loads_until, "state up to offset {end} of a log that ends at {loads_until}, in epoch {epoch}");
        let loaded = Version { end, state, changes: Vec::new() };
        Coordinator { epoch, loads_until, versions: [loaded].into(), parked: VecDeque::new() }
    }

    #[must_use]
    pub fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Whether everything written by earlier leaders is replayed, so that requests can be decided.
    #[must_use]
    pub fn is_loaded(&self) -> bool {
        self.committed_end() >= self.loads_until
    }

    /// End of the committed and replayed log, exclusive.
    #[must_use]
    pub fn committed_end(&self) -> Offset {
        self.versions[0].end
    }

    /// The state after all committed records.
    #[must_use]
    pub fn committed(&self) -> &S {
        &self.versions[0].state
    }

    /// End of the log with all proposed batches, exclusive.
    #[must_use]
    pub fn end(&self) -> Offset {
        self.versions[self.versions.len() - 1].end
    }

    /// The state after all proposed records. Requests are decided on it.
    #[must_use]
    pub fn latest(&self) -> &S {
        &self.versions[self.versions.len() - 1].state
    }

    /// The state after the batch that ends at `end`, and what that batch changed. `None` if the batch was not proposed here, or if
    /// a later one is committed.
    #[must_use]
    pub fn after(&self, end: Offset) -> Option<(&S, &[Observation])> {
        self.versions.iter().find(|version| version.end == end).map(|version| (&version.state, &*version.changes))
    }

    /// Replays a committed batch of an earlier leader.
    ///
    /// # Panics
    ///
    /// When the log was loaded before: another node wrote in this node's epoch.
    pub fn load(&mut self, batch: &Batch<S::Record>) {
        let (Batch { base, last, .. }, Coordinator { epoch, loads_until, .. }) = (batch, &self);
        assert!(last < loads_until, "batch {base}..={last} loaded in {epoch}, whose log began at {loads_until}");
        let version = &mut self.versions[0];
        assert!(*base >= version.end, "batch {base}..={last} replayed on a state up to {}", version.end);
        version.end = *last + 1;
        version.changes = version.state.replay(batch);
    }

    /// Ends loading after the last batch, because compaction may have removed the records before `loads_until`.
    pub(crate) fn finish_loading(&mut self) {
        self.versions[0].end = self.versions[0].end.max(self.loads_until);
    }

    /// Corrects the loaded state without a record. Every coordinator that loads this log must do the same.
    pub(crate) fn mend(&mut self, correct: impl FnOnce(&mut S)) {
        correct(&mut self.versions[0].state);
    }

    /// Replays new records, and returns the batch to append to the log.
    ///
    /// # Panics
    ///
    /// Without records, or before the log is loaded.
    pub fn propose(&mut self, records: Vec<S::Record>) -> Batch<S::Record> {
        self.propose_in(None, records)
    }

    /// Like [`propose`](Self::propose), as a part of a transaction. A marker has no records.
    ///
    /// # Panics
    ///
    /// When the log is not loaded yet.
    pub(crate) fn propose_in(
        &mut self,
        transaction: Option<Transactional>,
        records: Vec<S::Record>,
    ) -> Batch<S::Record> {
        assert!(self.is_loaded(), "records proposed at {}, but not loaded up to {}", self.end(), self.loads_until);
        let base = self.end();
        let is_marker = matches!(transaction, Some(Transactional::Marker { .. }));
        let end = base + records.len() as i64 + i64::from(is_marker);
        assert!(end > base, "an empty batch proposed at {base}");
        let batch = Batch { base, last: Offset(end.0 - 1), epoch: self.epoch, records, transaction };
        let mut state = self.latest().clone();
        let changes = state.replay(&batch);
        self.versions.push_back(Version { end, state, changes });
        batch
    }

    /// The number of parked replies.
    #[must_use]
    pub fn parked(&self) -> usize {
        self.parked.len()
    }

    /// Parks a reply until everything proposed so far is committed. That includes a reply to a request without records:
    /// it was decided on those of earlier requests.
    pub fn park(&mut self, reply: R) {
        self.parked.push_back((self.end(), reply));
    }

    /// The log is committed up to `end`, exclusive.
    ///
    /// # Panics
    ///
    /// When nothing was proposed there: another node wrote in this node's epoch.
    pub fn commit(&mut self, end: Offset) {
        assert!(end <= self.end(), "committed up to {end}, but proposed only up to {} in {}", self.end(), self.epoch);
        while self.versions.get(1).is_some_and(|next| next.end <= end) {
            self.versions.pop_front();
        }
    }

    /// Removes the oldest reply whose records are committed. Returns it with the log end that it waited for.
    pub fn next_reply(&mut self) -> Option<(Offset, R)> {
        let committed = self.committed_end();
        self.parked.pop_front_if(|(end, _)| *end <= committed)
    }

    /// Takes back every batch proposed at or after `base`. Returns the parked replies that were decided on them, oldest
    /// first, because their requests must be refused.
    ///
    /// After a failed append, `base` is where the batch should have begun: later batches were decided on it and fail
    /// with it. At the end of the leadership it is [`committed_end`](Self::committed_end).
    pub fn revert(&mut self, base: Offset) -> impl Iterator<Item = R> + use<S, R> {
        let kept = self.versions.partition_point(|version| version.end <= base).max(1);
        self.versions.truncate(kept);
        let end = self.end();
        let kept = self.parked.partition_point(|(until, _)| *until <= end);
        self.parked.split_off(kept).into_iter().map(|(_, reply)| reply)
    }

    /// Checks the order of versions and of parked replies. For tests and simulation.
    ///
    /// # Panics
    ///
    /// When an invariant is broken.
    pub fn check_invariants(&self) {
        let ends = || self.versions.iter().map(|version| version.end);
        assert!(ends().is_sorted_by(|a, b| a < b), "versions out of order: {:?}", Vec::from_iter(ends()));
        let (committed, end) = (self.committed_end(), self.end());
        assert!(self.is_loaded() || ends().len() == 1, "served up to {end} before {}", self.loads_until);
        let waits = || self.parked.iter().map(|(end, _)| *end);
        assert!(waits().is_sorted(), "replies out of order: {:?}", Vec::from_iter(waits()));
        for wait in waits() {
            assert!(wait > committed && wait <= end, "{wait} not in {committed}..={end}");
        }
    }
}
