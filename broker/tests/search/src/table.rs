//! The states of one kind of node, each stored once, and the steps between them, each computed once.
//!
//! Millions of states of the cluster are combinations of far fewer states of its nodes. Most actions therefore cost a
//! lookup instead of a call of the state machine.

use crate::checker::Violation;
use crate::hashing::{Fingerprinter, Map};
use std::hash::Hash;
use std::ops::Index;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A state machine with its driver.
pub(crate) trait Node: Clone {
    type Event: Eq + Hash;
    type Reply: Clone;

    fn step(&mut self, event: &Self::Event) -> Self::Reply;

    /// The part of the state that decides the node's future behavior.
    fn key(&self) -> impl Hash;
}

/// A state in a [`Table`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Id(u32);

/// When a [`Table`] treats two states as one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Merging {
    /// The first state with a key represents all later states with that key.
    EqualKeys,
    /// Each step creates a state, which keeps its counters and its clock.
    Never,
}

pub(crate) struct Table<N: Node> {
    merging: Merging,
    /// The states by id, each with the fingerprint of its key.
    states: Vec<(N, u128)>,
    ids: Map<u128, Id>,
    steps: Map<(Id, N::Event), (Id, N::Reply)>,
    fingerprinter: Fingerprinter,
}

impl<N: Node> Table<N> {
    pub(crate) fn new(merging: Merging) -> Self {
        Table {
            merging,
            states: Vec::new(),
            ids: Map::default(),
            steps: Map::default(),
            fingerprinter: Fingerprinter::default(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.states.len()
    }

    pub(crate) fn add(&mut self, node: N) -> Id {
        let key = self.fingerprinter.of(&node.key());
        let unused = Id(self.states.len().try_into().expect("fewer than 2^32 states"));
        let id = match self.merging {
            Merging::EqualKeys => *self.ids.entry(key).or_insert(unused),
            Merging::Never => unused,
        };
        if id == unused {
            self.states.push((node, key));
        }
        id
    }

    /// Moves `id` to the state after `event`. A failed assertion of the node is a violation.
    pub(crate) fn step(&mut self, id: &mut Id, event: N::Event) -> Result<N::Reply, Violation> {
        let step = (*id, event);
        if let Some((next, reply)) = self.steps.get(&step) {
            *id = *next;
            return Ok(reply.clone());
        }

        let mut node = self[*id].clone();
        let reply = catch_unwind(AssertUnwindSafe(|| node.step(&step.1))).map_err(|panic| {
            let message = panic.downcast_ref::<String>().map(String::as_str).or(panic.downcast_ref::<&str>().copied());
            Violation::Assertion(message.unwrap_or_default().into())
        })?;
        *id = self.add(node);
        self.steps.insert(step, (*id, reply.clone()));
        Ok(reply)
    }

    pub(crate) fn have_equal_keys(&self, first: Id, second: Id) -> bool {
        first == second || self.states[first.0 as usize].1 == self.states[second.0 as usize].1
    }
}

impl<N: Node> Index<Id> for Table<N> {
    type Output = N;

    fn index(&self, id: Id) -> &N {
        &self.states[id.0 as usize].0
    }
}
