//! The epoch, vote and leader in memory and on disk, and the outputs that wait until they are durable.

use super::{LeaderAndEpoch, Output, ReplicaKey};
use broker_planted::{Bug, planted};
use broker_types::{LeaderEpoch, NodeId};
use std::collections::VecDeque;

/// The content of the file `quorum-state`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct ElectionState {
    /// The largest epoch this replica has seen. Never decreases.
    pub epoch: LeaderEpoch,
    /// The leader of `epoch`, if known. It never changes from one node to another within an epoch.
    pub leader: Option<NodeId>,
    /// The candidate that got this replica's vote in `epoch`. Never changes within an epoch.
    pub voted: Option<ReplicaKey>,
}

/// The election state in memory and on disk, and the outputs that depend on it.
///
/// Outputs wait for changes of epoch and vote. They do not wait for the leader's id: it is written too, but losing it
/// in a crash does no harm.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct QuorumState {
    state: ElectionState,
    durable: ElectionState,
    /// The state being written, and the value of `changes` that it contains. At most one write at a time.
    writing: Option<(u64, ElectionState)>,
    /// The number of changes of epoch or vote so far.
    changes: u64,
    /// How many of `changes` are on disk.
    durable_changes: u64,
    /// Outputs in order, each with the number of changes that must be durable first. These numbers never decrease, and
    /// are greater than `durable_changes`.
    delayed: VecDeque<(u64, Output)>,
}

/// While this many outputs wait for the disk, further requests are refused.
const MAX_DELAYED: usize = 1024;

impl QuorumState {
    /// `durable` is the content of the file. `state` may differ from it in the leader, or in the epoch if the file was
    /// lost; it is then written first.
    pub(super) fn new(state: ElectionState, durable: ElectionState) -> Self {
        let changes = u64::from((state.epoch, state.voted) != (durable.epoch, durable.voted));
        QuorumState { state, durable, writing: None, changes, durable_changes: 0, delayed: VecDeque::new() }
    }

    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.state.epoch
    }

    pub(super) fn current(&self) -> LeaderAndEpoch {
        LeaderAndEpoch { leader: self.state.leader, epoch: self.state.epoch }
    }

    pub(super) fn state(&self) -> ElectionState {
        self.state
    }

    pub(super) fn durable_epoch(&self) -> LeaderEpoch {
        self.durable.epoch
    }

    /// Whether the current epoch and vote are on disk.
    pub(super) fn is_durable(&self) -> bool {
        self.durable_changes == self.changes
    }

    pub(super) fn is_overloaded(&self) -> bool {
        self.delayed.len() >= MAX_DELAYED
    }

    /// Changes the state. Delayed requests belong to the role that ends and are dropped. Delayed replies and
    /// observations stay.
    pub(super) fn change(&mut self, to: ElectionState) {
        let from = self.state;
        assert!(to.epoch >= from.epoch, "quorum epoch decreased from {from:?} to {to:?}");
        if to.epoch == from.epoch {
            assert!(from.voted.is_none() || to.voted == from.voted, "second vote in one epoch: {from:?} to {to:?}");
            let replaced = matches!((from.leader, to.leader), (Some(from), Some(to)) if from != to);
            assert!(!replaced, "second leader in one epoch: {from:?} to {to:?}");
        }
        self.state = to;
        if (from.epoch, from.voted) != (to.epoch, to.voted) {
            self.changes += 1;
        }
        self.delayed.retain(|(_, output)| !matches!(output, Output::Send { .. }));
    }

    /// Outputs at once if the current epoch and vote are durable, otherwise as soon as they are.
    pub(super) fn emit(&mut self, output: Output, out: &mut Vec<Output>) {
        if self.is_durable() || planted(Bug::Z03) {
            out.push(output);
        } else {
            self.delayed.push_back((self.changes, output));
        }
    }

    /// The last write is on disk.
    pub(super) fn persisted(&mut self, out: &mut Vec<Output>) {
        let Some((changes, state)) = self.writing.take() else {
            return;
        };
        self.durable = state;
        self.durable_changes = changes;
        while let Some((_, output)) = self.delayed.pop_front_if(|(needs, _)| *needs <= changes) {
            out.push(output);
        }
    }

    /// Writes the state if it differs from the disk. Called at the end of a step, so that a new epoch and the vote in
    /// it are one write.
    pub(super) fn maybe_write(&mut self, out: &mut Vec<Output>) {
        if self.writing.is_none() && self.durable != self.state {
            self.writing = Some((self.changes, self.state));
            out.push(Output::Persist(self.state));
        }
    }

    pub(super) fn check_invariants(&self) {
        let QuorumState { state, durable, writing, changes, durable_changes, delayed } = self;
        assert!(durable.epoch <= state.epoch, "durable {durable:?} is ahead of {state:?}");
        assert!(durable_changes <= changes, "{durable_changes} of {changes} changes are durable");
        assert!(writing.is_some() || durable == state, "{state:?} is not being written, but the disk has {durable:?}");
        let late = delayed.iter().find(|(needs, _)| needs <= durable_changes);
        assert!(late.is_none(), "still delayed after {durable_changes} durable changes: {late:?}");
    }
}
