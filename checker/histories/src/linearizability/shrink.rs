//! Reduces a history that is not linearizable to a small one that is not linearizable either.
//!
//! Dropping operations must not create a violation. Reads can always be dropped. A write can be dropped together with all
//! operations that may have observed it. So if the rest is not linearizable, the whole history is not.

use super::search::{Answer, Budget, Model, Span, State, search};

/// A model with some of the operations of another model.
struct Part<'a, M> {
    whole: &'a M,
    ops: &'a [u32],
}

impl<M: Model> Model for Part<'_, M> {
    fn initial(&self) -> State {
        self.whole.initial()
    }

    fn step(&self, state: State, op: usize) -> Option<State> {
        self.whole.step(state, self.ops[op] as usize)
    }

    fn only_reads(&self, op: usize) -> bool {
        self.whole.only_reads(self.ops[op] as usize)
    }

    fn observes_state(&self, op: usize) -> bool {
        self.whole.observes_state(self.ops[op] as usize)
    }

    fn equality_class(&self, op: usize) -> u64 {
        self.whole.equality_class(self.ops[op] as usize)
    }

    fn is_promising(&self, state: State) -> bool {
        self.whole.is_promising(state)
    }

    fn may_observe(&self, op: usize, writer: usize) -> bool {
        self.whole.may_observe(self.ops[op] as usize, self.ops[writer] as usize)
    }

    fn overwrites(&self, op: usize) -> bool {
        self.whole.overwrites(self.ops[op] as usize)
    }

    fn describe(&self, op: usize) -> String {
        self.whole.describe(self.ops[op] as usize)
    }
}

/// Searches for an order of the operations `ops`. The answer uses the indexes of `model`.
pub(super) fn search_part<M: Model>(model: &M, spans: &[Span], ops: &[u32], budget: &mut Budget) -> Answer {
    let part: Vec<Span> = ops.iter().map(|op| spans[*op as usize]).collect();
    let renumbered = |order: Vec<u32>| order.into_iter().map(|op| ops[op as usize]).collect();
    match search(&Part { whole: model, ops }, &part, budget) {
        Answer::Linearizable(order) => Answer::Linearizable(renumbered(order)),
        Answer::Impossible { stuck, longest } => {
            Answer::Impossible { stuck: ops[stuck as usize], longest: renumbered(longest) }
        }
        Answer::Unknown => Answer::Unknown,
    }
}

/// Returns a subset of the operations that has no valid order either, as small as the budget allows. `stuck` is from the
/// result of the search over all operations.
pub fn shrink<M: Model>(model: &M, spans: &[Span], stuck: u32, budget: &mut Budget) -> Vec<u32> {
    let end = spans[stuck as usize].returned;
    // Operations invoked later are not needed for the violation.
    let mut ops: Vec<u32> = (0..spans.len() as u32).filter(|op| spans[*op as usize].invoked <= end).collect();
    if let Some(few) = around(model, spans, &ops, stuck, budget) {
        ops = few;
    }
    // The first round treats overwritten values as visible. This is faster and leaves less work for the second round.
    for use_overwrites in [false, true] {
        loop {
            let before = ops.len();
            for reads in [true, false] {
                ops = Dropping { model, spans, reads, use_overwrites }.from(ops, budget);
            }
            if ops.len() == before {
                break;
            }
        }
    }
    ops
}

/// The number of operations before `stuck` in the first attempt. Each further attempt takes four times as many.
const NEAR: usize = 2;
const NEAR_MOST: usize = 1024;

/// Tries the last operations before `stuck` together with everything that they may have observed. If these have no valid order,
/// a long history becomes short in one step.
fn around<M: Model>(model: &M, spans: &[Span], ops: &[u32], stuck: u32, budget: &mut Budget) -> Option<Vec<u32>> {
    let mut latest: Vec<u32> = ops.to_vec();
    latest.sort_by_key(|op| std::cmp::Reverse(spans[*op as usize].invoked));
    let overwriting = OverwrittenBy::of(model, spans, ops);
    let writers: Vec<(u32, u64)> = ops
        .iter()
        .filter(|op| !model.only_reads(**op as usize))
        .map(|op| (*op, overwriting.after(spans[*op as usize].returned)))
        .collect();
    let mut near = NEAR;
    while near <= NEAR_MOST && near * 2 < ops.len() {
        let window: Vec<u32> = latest[..near].iter().copied().chain([stuck]).collect();
        let mut is_kept = vec![false; spans.len()];
        window.iter().for_each(|op| is_kept[*op as usize] = true);
        spend_on_pairs(window.len() as u64 * writers.len() as u64, budget)?;
        for op in window {
            let origins = || writers.iter().filter(|(writer, _)| model.may_observe(op as usize, *writer as usize));
            let visible = origins().filter(|(_, gone)| spans[op as usize].invoked <= *gone);
            let mut kept = 0;
            visible.for_each(|(writer, _)| {
                is_kept[*writer as usize] = true;
                kept += 1;
            });
            // All possible writers were overwritten: keep the last one.
            if kept == 0
                && let Some((writer, _)) = origins().max_by_key(|(writer, _)| spans[*writer as usize].returned)
            {
                is_kept[*writer as usize] = true;
            }
        }
        let dropped: Vec<u32> = ops.iter().copied().filter(|op| !is_kept[*op as usize]).collect();
        if dropped.len() * 2 < ops.len() {
            return None;
        }
        let rest = without(model, spans, ops, dropped, true, budget)?;
        let has_origins = keeps_origins(model, ops, &rest, budget);
        if has_origins && matches!(search_part(model, spans, &rest, budget), Answer::Impossible { .. }) {
            return Some(rest);
        }
        near *= 4;
    }
    None
}

/// Charges the budget for checking pairs of operations, which is cheaper than steps of a search. Returns `None` when the budget is
/// exhausted.
fn spend_on_pairs(pairs: u64, budget: &mut Budget) -> Option<()> {
    budget.steps = budget.steps.saturating_sub(pairs / 16);
    (budget.steps > 0).then_some(())
}

/// Returns true if each operation in `rest` that has a possible writer in `ops` still has one in `rest`. Returns false when
/// the budget is exhausted.
fn keeps_origins<M: Model>(model: &M, ops: &[u32], rest: &[u32], budget: &mut Budget) -> bool {
    let mut has_origin = |op: u32, among: &[u32]| {
        let found = among.iter().position(|writer| model.may_observe(op as usize, *writer as usize));
        spend_on_pairs(found.unwrap_or(among.len()) as u64, budget).map(|()| found.is_some())
    };
    rest.iter().all(|op| has_origin(*op, rest) == Some(true) || has_origin(*op, ops) == Some(false))
}

/// Removes either reads or writes.
struct Dropping<'a, M> {
    model: &'a M,
    spans: &'a [Span],
    /// Removes operations that only read; otherwise those that may write.
    reads: bool,
    /// Removes a write without its readers if the value was overwritten before they read it. Then at least one other possible
    /// writer of that value must stay.
    use_overwrites: bool,
}

impl<M: Model> Dropping<'_, M> {
    /// Removes as many operations as possible: first all at once, then half of them, and so on down to single ones.
    fn from(&self, mut ops: Vec<u32>, budget: &mut Budget) -> Vec<u32> {
        let is_of_kind = |op: &u32| self.model.only_reads(*op as usize) == self.reads;
        let mut size = ops.iter().filter(|op| is_of_kind(op)).count();
        while size > 0 && budget.steps > 0 {
            let mut from = 0;
            loop {
                let chunk: Vec<u32> = ops.iter().copied().filter(is_of_kind).skip(from).take(size).collect();
                if chunk.is_empty() {
                    break;
                }
                let Some(rest) = without(self.model, self.spans, &ops, chunk, self.use_overwrites, budget) else {
                    return ops;
                };
                let needs_origins = self.use_overwrites && !self.reads;
                let has_origins = !needs_origins || keeps_origins(self.model, &ops, &rest, budget);
                if has_origins
                    && matches!(search_part(self.model, self.spans, &rest, budget), Answer::Impossible { .. })
                {
                    ops = rest;
                } else {
                    from += size;
                }
            }
            size /= 2;
        }
        ops
    }
}

/// Removes `dropped` from `ops`, then everything that may have observed a removed operation, and so on. Everything that
/// remains keeps its writers, so a valid order of `ops` stays valid for the rest. With `use_overwrites`, operations invoked
/// after a value was overwritten do not count as its observers. Returns `None` when the budget is exhausted.
pub fn without<M: Model>(
    model: &M,
    spans: &[Span],
    ops: &[u32],
    mut dropped: Vec<u32>,
    use_overwrites: bool,
    budget: &mut Budget,
) -> Option<Vec<u32>> {
    let overwriting = OverwrittenBy::of(model, spans, ops);
    let mut is_dropped = vec![false; spans.len()];
    dropped.iter().for_each(|op| is_dropped[*op as usize] = true);
    let mut rest: Vec<u32> = ops.iter().copied().filter(|op| !is_dropped[*op as usize]).collect();
    while let Some(writer) = dropped.pop() {
        if model.only_reads(writer as usize) {
            continue;
        }
        spend_on_pairs(rest.len() as u64, budget)?;
        let gone = if use_overwrites { overwriting.after(spans[writer as usize].returned) } else { u64::MAX };
        rest.retain(|op| {
            let may_observe = spans[*op as usize].invoked <= gone && model.may_observe(*op as usize, writer as usize);
            if may_observe {
                dropped.push(*op);
            }
            !may_observe
        });
    }
    Some(rest)
}

/// The times at which written values have certainly been overwritten.
struct OverwrittenBy {
    /// For each overwriting operation: when it was invoked, and the earliest return of this and all later ones.
    writes: Vec<(u64, u64)>,
}

impl OverwrittenBy {
    fn of<M: Model>(model: &M, spans: &[Span], ops: &[u32]) -> Self {
        let overwriting = ops.iter().filter(|op| model.overwrites(**op as usize)).map(|op| spans[*op as usize]);
        let mut writes: Vec<(u64, u64)> = overwriting.map(|span| (span.invoked, span.returned)).collect();
        writes.sort_unstable();
        let mut first = u64::MAX;
        for (_, returned) in writes.iter_mut().rev() {
            first = first.min(*returned);
            *returned = first;
        }
        OverwrittenBy { writes }
    }

    /// Returns the time at which a value written before `returned` is overwritten; `u64::MAX` if it never is.
    fn after(&self, returned: u64) -> u64 {
        let at = self.writes.partition_point(|(invoked, _)| *invoked <= returned);
        self.writes.get(at).map_or(u64::MAX, |(_, returned)| *returned)
    }
}
