//! Regular expressions of clients: RE2/J's syntax, matched against whole names with a budget of work.
//!
//! Work is counted, not timed, so that runs are repeatable. One unit is about one visit of a state of the automaton.

mod syntax;
#[cfg(test)]
mod tests;

use regex_automata::Anchored;
use regex_automata::hybrid::LazyStateID;
use regex_automata::hybrid::dfa::{Cache, DFA};
use regex_automata::nfa::thompson::{NFA, WhichCaptures};
use regex_automata::util::start;
use regex_syntax::hir::{Hir, Look};
use std::sync::Arc;

/// The largest compiled expression.
const MAX_COMPILED_BYTES: usize = 4 << 20;
/// The work of compiling one state.
const WORK_PER_STATE: usize = 16;
/// The most work of [`Pattern::filter`], in addition to reading each name once.
const MAX_FILTER_WORK: usize = 10_000_000;
const NEVER_FAILS: &str = "the automaton has no quit bytes, and may clear its cache any number of times";

/// The characters that names can have. Topics only have ASCII, which makes automata much smaller.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Alphabet {
    Ascii,
    Unicode,
}

/// A compiled expression, and its progress in one name.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    source: (Arc<str>, Alphabet),
    dfa: DFA,
    cache: Cache,
    /// The number of bytes read when the budget ended, and the state after them.
    paused: Option<(usize, LazyStateID)>,
    /// The size of the largest cached state in bytes, which bounds the work of computing a transition.
    widest: usize,
    /// The work that [`Pattern::new`] did.
    pub(crate) compile_work: usize,
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        (&self.source, self.paused, self.widest) == (&other.source, other.paused, other.widest)
    }
}

impl Pattern {
    /// Compiles an expression. The error is a message for the client.
    pub(crate) fn new(regex: &str, alphabet: Alphabet) -> Result<Self, String> {
        let invalid = |problem: &str| {
            let shown: String = regex.chars().take(200).collect();
            let more = if shown.len() < regex.len() { "..." } else { "" };
            format!("Invalid regular expression {shown:?}{more}: {problem}.")
        };
        let (tree, parse_work) = syntax::parse(regex, alphabet).map_err(invalid)?;
        let config = NFA::config().which_captures(WhichCaptures::None).nfa_size_limit(Some(MAX_COMPILED_BYTES));
        let nfa = NFA::compiler().configure(config).build_from_hir(&Hir::concat(vec![tree, Hir::look(Look::End)]));
        let nfa = nfa.map_err(|error| invalid(&error.to_string()))?;
        let compile_work = parse_work + nfa.states().len() * WORK_PER_STATE;
        let dfa = DFA::builder().configure(DFA::config().skip_cache_capacity_check(true)).build_from_nfa(nfa);
        let dfa = dfa.map_err(|error| invalid(&error.to_string()))?;
        let cache = dfa.create_cache();
        Ok(Pattern { source: (regex.into(), alphabet), dfa, cache, paused: None, widest: 0, compile_work })
    }

    /// Returns whether all of `name` matches, and subtracts the work from `budget`. `None` if the budget ends first. The next
    /// call must then have the same name, and continues in it.
    pub(crate) fn matches(&mut self, name: &str, budget: &mut usize) -> Option<bool> {
        let (read, mut state) = self.paused.take().unwrap_or_else(|| {
            let anchored = start::Config::new().anchored(Anchored::Yes);
            (0, self.compute(budget, |dfa, cache| dfa.start_state(cache, &anchored).expect(NEVER_FAILS)))
        });
        for (position, byte) in name.bytes().enumerate().skip(read) {
            if *budget == 0 {
                self.paused = Some((position, state));
                return None;
            }
            *budget -= 1;
            if state.is_dead() {
                return Some(false);
            }
            // Only a match would have another tag, and there is none before the end of the name.
            let mut next = self.dfa.next_state_untagged(&self.cache, state, byte);
            if next.is_unknown() {
                *budget = budget.saturating_sub(self.widest.min(self.dfa.get_nfa().states().len()));
                next = self.compute(budget, |dfa, cache| dfa.next_state(cache, state, byte).expect(NEVER_FAILS));
            }
            state = next;
        }
        Some(self.compute(budget, |dfa, cache| dfa.next_eoi_state(cache, state).expect(NEVER_FAILS)).is_match())
    }

    /// Returns the items whose names match. `None` if that takes too much work for one request.
    pub(crate) fn filter<T>(mut self, items: impl Iterator<Item = T>, name: impl Fn(&T) -> &str) -> Option<Vec<T>> {
        let (mut found, mut budget) = (Vec::new(), MAX_FILTER_WORK);
        for item in items {
            budget += name(&item).len();
            if self.matches(name(&item), &mut budget)? {
                found.push(item);
            }
        }
        Some(found)
    }

    /// Gets a state, and subtracts its size from `budget` if it is new.
    fn compute(&mut self, budget: &mut usize, get: impl FnOnce(&DFA, &mut Cache) -> LazyStateID) -> LazyStateID {
        let before = self.cache.memory_usage();
        let state = get(&self.dfa, &mut self.cache);
        let nfa = self.dfa.get_nfa();
        let size = match self.cache.memory_usage().checked_sub(before) {
            Some(0) => 0,
            // The cache also gets a row of transitions, which is not part of the state.
            Some(added) if !has_inner_assertions(nfa) => added.saturating_sub(4 << self.dfa.byte_classes().stride2()),
            // The cache was cleared, or the state hides what follows an assertion.
            _ => nfa.states().len(),
        };
        self.widest = self.widest.max(size);
        *budget = budget.saturating_sub(size);
        state
    }
}

fn has_inner_assertions(nfa: &NFA) -> bool {
    nfa.look_set_any().contains_word() || nfa.look_set_any().contains_anchor_line()
}
