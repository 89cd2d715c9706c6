//! The breadth-first search.

use crate::action::Action;
use crate::bounds::{Bounds, MAX_RECORDS};
use crate::checker::Violation;
use crate::hashing::{Fingerprinter, Map};
use crate::report::{Outcome, Report};
use crate::table::Merging;
use crate::trace;
use crate::world::{State, World};

/// Visits every state within `bounds`, and stops at the first violation.
///
/// # Panics
///
/// When `bounds` has more than [`MAX_RECORDS`] records, or a violation does not repeat with exact states.
#[must_use]
pub fn search(bounds: &Bounds) -> Report {
    assert!(bounds.records <= MAX_RECORDS, "{} records, but a log has room for {MAX_RECORDS}", bounds.records);
    let (world, start) = World::new(bounds, Merging::EqualKeys);
    let mut search = Search {
        world,
        max_faults: bounds.faults,
        fewest_faults: Map::default(),
        trail: Vec::new(),
        fingerprinter: Fingerprinter::default(),
    };
    search.visit(&start, 0);

    let mut frontier = vec![Reached { state: start, faults: 0, last_step: None }];
    let mut depth = 0;
    let outcome = loop {
        if bounds.depth == Some(depth) {
            break Outcome::DepthReached;
        }
        match search.expand(&frontier) {
            Ok(next) if next.is_empty() => break Outcome::Complete,
            Ok(next) => frontier = next,
            Err((actions, violation)) => {
                depth = actions.len();
                break Outcome::Found(trace::replay(bounds, &actions, &violation));
            }
        }
        depth += 1;
    };
    let node_states = search.world.node_states();
    Report { bounds: *bounds, states: search.fewest_faults.len(), node_states, depth, outcome }
}

/// A state whose successors are still to be visited.
struct Reached {
    state: State,
    faults: u8,
    /// The index of the state's last action in the trail; `None` for the first state.
    last_step: Option<u32>,
}

struct Search {
    world: World,
    max_faults: u8,
    /// For the fingerprint of each visited state, the fewest faults that have led to it.
    fewest_faults: Map<u64, u8>,
    /// The action that led to each visited state, with the index of the action before it.
    trail: Vec<(Option<u32>, Action)>,
    fingerprinter: Fingerprinter,
}

impl Search {
    /// Returns the new states that are one action beyond `frontier`, or a violation with all its actions.
    fn expand(&mut self, frontier: &[Reached]) -> Result<Vec<Reached>, (Vec<Action>, Violation)> {
        let mut next = Vec::new();
        for from in frontier {
            for action in self.world.actions(&from.state) {
                let successor = self.follow(from, action);
                next.extend(successor.map_err(|violation| (self.actions_through(from, action), violation))?);
            }
        }
        Ok(next)
    }

    /// Returns the state after `action`, if that state is new and within the bound on faults.
    fn follow(&mut self, from: &Reached, action: Action) -> Result<Option<Reached>, Violation> {
        if action.is_fault() && from.faults == self.max_faults {
            return Ok(None);
        }
        let faults = from.faults + u8::from(action.is_fault());
        let state = self.world.apply(&from.state, action)?;
        if state == from.state || !self.visit(&state, faults) {
            return Ok(None);
        }
        self.world.check(&state)?;

        let last_step = Some(self.trail.len().try_into().expect("fewer than 2^32 states"));
        self.trail.push((from.last_step, action));
        Ok(Some(Reached { state, faults, last_step }))
    }

    /// Records a visit, and returns whether it is new. A known state counts as new if more faults remain than before.
    fn visit(&mut self, state: &State, faults: u8) -> bool {
        let fingerprint = self.fingerprinter.of(state) as u64;
        let fewest = self.fewest_faults.entry(fingerprint).or_insert(u8::MAX);
        let is_new = faults < *fewest;
        *fewest = faults.min(*fewest);
        is_new
    }

    /// The actions from the first state to `from`, followed by `last`.
    fn actions_through(&self, from: &Reached, last: Action) -> Vec<Action> {
        let mut actions = vec![last];
        let mut step = from.last_step;
        while let Some(index) = step {
            let (before, action) = self.trail[index as usize];
            actions.push(action);
            step = before;
        }
        actions.reverse();
        actions
    }
}
