//! Searches for an order of operations that explains what each of them returned.
//!
//! The algorithm is just-in-time linearization (Wing and Gong; Lowe). An operation must take effect before it returns, so the
//! search advances from return to return. A search position consists of the next return, the set of open operations that
//! already took effect, and the state of the model. The next step applies one more open operation, until the returning one
//! has taken effect. The search is depth-first with an explicit stack, and visits no position twice.
//!
//! Three rules keep the search small without losing any solution:
//!
//! - A read takes effect as soon as its result matches, because it changes nothing.
//! - An operation that never returned may be left out. If a position that used few of these operations was a dead end, the
//!   same position with more of them used is a dead end, too.
//! - Of several equal operations, the one that returns first is tried first.
//!
//! The sets contain open operations only, so a position takes a few words, however long the history is.

mod memo;
mod timeline;

use memo::Memo;
use timeline::Timeline;

/// A state of a model, encoded as a number by the model.
pub type State = u64;

/// An object and the operations on it. Operations are named by their index.
pub trait Model {
    fn initial(&self) -> State;

    /// Returns the state after `op`, or `None` if `op` could not have returned its result in `state`.
    fn step(&self, state: State, op: usize) -> Option<State>;

    /// Returns true if `op` never changes a state.
    fn only_reads(&self, op: usize) -> bool;

    /// Returns true if the result of `op` depends on the state.
    fn observes_state(&self, op: usize) -> bool;

    /// Operations that may change a state and are equal (same effect, same result) return the same number.
    fn equality_class(&self, op: usize) -> u64;

    /// Returns true if `state` should be tried before others. This only affects speed.
    fn is_promising(&self, state: State) -> bool;

    /// Returns true if the result of `op` may depend on `writer`. Always false if `op` only writes.
    fn may_observe(&self, op: usize, writer: usize) -> bool;

    /// Returns true if `op`, when it takes effect, hides everything written before it from later operations.
    fn overwrites(&self, op: usize) -> bool;

    /// The operation in words: `write 3`, `get → "a"`.
    fn describe(&self, op: usize) -> String;
}

/// The time in which an operation took effect. An operation that returned before another was invoked took effect first.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Span {
    pub invoked: u64,
    /// `u64::MAX` if the operation may take effect at any later time, or never.
    pub returned: u64,
}

/// The number of steps that searches may still take. Several searches can share one budget.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget {
    pub steps: u64,
}

impl Budget {
    fn spend(&mut self, steps: u64) -> bool {
        let enough = self.steps >= steps;
        self.steps = self.steps.saturating_sub(steps);
        enough
    }
}

/// With more operations than this, a search does not record its longest partial order, because copying it costs time.
pub(crate) const MOST_RECORDED: usize = 4096;

/// The result of a search.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Answer {
    /// An order that explains all results. It may lack operations that never returned.
    Linearizable(Vec<u32>),
    /// No order explains all results.
    Impossible {
        /// The operation that no order can include before it returns.
        stuck: u32,
        /// The longest partial order found; `stuck` cannot follow it. Empty with more than [`MOST_RECORDED`] operations.
        longest: Vec<u32>,
    },
    /// The budget ran out.
    Unknown,
}

/// One position on the current search path.
struct Frame {
    position: usize,
    state: State,
    /// The next candidate. All candidates are tried twice: first for promising states, then for the others.
    next: usize,
    /// The number of operations that had taken effect.
    depth: usize,
}

/// Searches for an order of the operations. `spans` has one entry per operation.
pub fn search(model: &impl Model, spans: &[Span], budget: &mut Budget) -> Answer {
    let Some(timeline) = Timeline::of(model, spans) else { return Answer::Unknown };
    Search { model, timeline: &timeline, order: Vec::new(), longest: Vec::new(), furthest: 0 }.run(budget)
}

struct Search<'a, M> {
    model: &'a M,
    timeline: &'a Timeline,
    /// The operations that took effect on the current path, in order.
    order: Vec<u32>,
    longest: Vec<u32>,
    /// The largest index of a return that was reached.
    furthest: usize,
}

impl<M: Model> Search<'_, M> {
    fn run(mut self, budget: &mut Budget) -> Answer {
        let timeline = self.timeline;
        let words = timeline.words;
        let mut memo = Memo::new(timeline.closed_words, words - timeline.closed_words);
        let mut sets = vec![0u64; words];
        let mut stack: Vec<Frame> = Vec::new();
        match self.settle(0, self.model.initial(), &mut sets, budget) {
            None => return Answer::Unknown,
            Some(position) if position == timeline.len() => return Answer::Linearizable(self.order),
            Some(position) => {
                let state = self.model.initial();
                stack.push(Frame { position, state, next: 0, depth: self.order.len() });
            }
        }
        while let Some(frame) = stack.last_mut() {
            self.order.truncate(frame.depth);
            let base = sets.len() - words;
            let candidates = timeline.candidates(frame.position);
            if frame.next == 2 * candidates {
                stack.pop();
                sets.truncate(base);
                continue;
            }
            let (round, at) = (frame.next / candidates, frame.next % candidates);
            frame.next += 1;
            let (position, before) = (frame.position, frame.state);
            let Some((op, bit)) = timeline.candidate(position, at, &sets[base..]) else { continue };
            if !budget.spend(1) {
                return Answer::Unknown;
            }
            let Some(state) = self.model.step(before, op as usize) else { continue };
            let changes_nothing = bit >= timeline.closed_words * 64 && state == before;
            if changes_nothing || (round == 0) != self.model.is_promising(state) {
                continue;
            }
            sets.extend_from_within(base..);
            sets[base + words + bit / 64] |= 1 << (bit % 64);
            self.order.push(op);
            let Some(position) = self.settle(position, state, &mut sets[base + words..], budget) else {
                return Answer::Unknown;
            };
            if position == timeline.len() {
                return Answer::Linearizable(self.order);
            }
            match memo.insert(position, state, &sets[base + words..], budget) {
                None => return Answer::Unknown,
                Some(true) => stack.push(Frame { position, state, next: 0, depth: self.order.len() }),
                Some(false) => sets.truncate(base + words),
            }
        }
        Answer::Impossible { stuck: timeline.returns[self.furthest], longest: self.longest }
    }

    /// Applies all open reads that match `state`, and advances past each return whose operation has taken effect. Returns the
    /// index of the next return, or `None` when the budget is exhausted.
    fn settle(&mut self, mut position: usize, state: State, sets: &mut [u64], budget: &mut Budget) -> Option<usize> {
        let timeline = self.timeline;
        loop {
            if position == timeline.len() {
                return Some(position);
            }
            let (reads, first) = timeline.reads(position);
            if !budget.spend(reads.len() as u64 + 1) {
                return None;
            }
            for op in reads {
                let slot = timeline.slot[*op as usize] as usize;
                let is_open = sets[slot / 64] & (1 << (slot % 64)) == 0;
                if is_open && self.model.step(state, *op as usize).is_some() {
                    sets[slot / 64] |= 1 << (slot % 64);
                    self.order.push(*op);
                }
            }
            let slot = timeline.slot[first as usize] as usize;
            if sets[slot / 64] & (1 << (slot % 64)) == 0 {
                break;
            }
            sets[slot / 64] &= !(1 << (slot % 64));
            position += 1;
        }
        let is_longest = position > self.furthest || self.order.len() > self.longest.len();
        if position >= self.furthest {
            self.furthest = position;
            if is_longest && self.timeline.slot.len() <= MOST_RECORDED {
                self.longest.clone_from(&self.order);
            }
        }
        Some(position)
    }
}
