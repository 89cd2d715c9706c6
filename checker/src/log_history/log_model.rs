//! A path through the tree of batches.
//!
//! A path is a list of runs. A run is a range of offsets that were written in one leader epoch. As long as an offset and
//! a leader epoch identify one batch, which the tree checks, two logs are equal up to an offset exactly when their
//! runs are. Comparing two replicas therefore takes one step per epoch, and memory holds each batch once per partition,
//! not once per replica.

use broker_types::{LeaderEpoch, Offset};
use std::ops::Range;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Run {
    from: Offset,
    /// `None` if no observation covers these offsets: the node crashed between the write and its report.
    epoch: Option<LeaderEpoch>,
}

/// The leader epochs of a log's offsets.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Runs {
    start: Offset,
    runs: Vec<Run>,
    end: Offset,
}

impl Runs {
    /// A path with these epochs and their starts.
    pub(crate) fn of(epochs: &[(LeaderEpoch, Offset)], end: Offset) -> Self {
        let runs: Vec<_> = epochs.iter().map(|&(epoch, from)| Run { from, epoch: Some(epoch) }).collect();
        Runs { start: runs.first().map_or(end, |first| first.from), runs, end }
    }

    /// The first offset, inclusive.
    pub(crate) fn start(&self) -> Offset {
        self.start
    }

    /// The log end offset, exclusive.
    pub(crate) fn end(&self) -> Offset {
        self.end
    }

    /// Whether it has no offsets, or only deleted ones.
    pub(crate) fn is_empty(&self) -> bool {
        self.start == self.end
    }

    /// The newest epoch that is known.
    pub(crate) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.runs.iter().rev().find_map(|run| run.epoch)
    }

    /// Appends offsets up to `end`, exclusive.
    pub(crate) fn extend(&mut self, end: Offset, epoch: Option<LeaderEpoch>) {
        if end <= self.end {
            return;
        }
        if self.runs.last().is_none_or(|run| run.epoch != epoch) {
            self.runs.push(Run { from: self.end, epoch });
        }
        self.end = end;
    }

    /// Removes the offsets from `to` on.
    pub(crate) fn truncate(&mut self, to: Offset) {
        if to >= self.end {
            return;
        }
        while self.runs.last().is_some_and(|run| run.from >= to) {
            self.runs.pop();
        }
        self.end = to;
        self.start = self.start.min(to);
    }

    /// Replaces the log by an empty one that starts at `at`.
    pub(crate) fn reset(&mut self, at: Offset) {
        *self = Runs { start: at, runs: Vec::new(), end: at };
    }

    pub(crate) fn set_start(&mut self, start: Offset) {
        if start > self.end {
            self.reset(start);
        }
        self.start = start;
    }

    /// The epoch that wrote `offset`; `None` if it is unknown or the offset is not in the log.
    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<LeaderEpoch> {
        if offset < self.start || offset >= self.end {
            return None;
        }
        self.run_at(offset).0
    }

    /// The same, also for an offset that was deleted.
    pub(crate) fn written_in(&self, offset: Offset) -> Option<LeaderEpoch> {
        (offset < self.end).then(|| self.run_at(offset).0).flatten()
    }

    /// The offsets of each run, ascending, with the deleted ones.
    pub(crate) fn parts(&self) -> impl DoubleEndedIterator<Item = (Option<LeaderEpoch>, Range<Offset>)> {
        let end = |index: usize| self.runs.get(index + 1).map_or(self.end, |next| next.from);
        self.runs.iter().enumerate().map(move |(index, run)| (run.epoch, run.from..end(index)))
    }

    /// The first offset in `from..to` whose epoch is unknown, also if it was deleted.
    pub(crate) fn first_unknown(&self, from: Offset, to: Offset) -> Option<Offset> {
        let mut at = from;
        while at < to.min(self.end) {
            let (epoch, end) = self.run_at(at);
            if epoch.is_none() {
                return Some(at);
            }
            at = end;
        }
        None
    }

    /// The offset from which all epochs are known.
    pub(crate) fn known_from(&self) -> Offset {
        self.parts()
            .rev()
            .take_while(|(epoch, _)| epoch.is_some())
            .last()
            .map_or(self.end, |(_, offsets)| offsets.start)
    }

    /// Whether the log has an offset in `from..to` whose epoch is unknown.
    pub(crate) fn has_unknown(&self, from: Offset, to: Offset) -> bool {
        self.first_unknown(from.max(self.start), to).is_some()
    }

    /// The first offset in `from..to` that is in both logs, with different epochs.
    pub(crate) fn first_difference(&self, other: &Runs, from: Offset, to: Offset) -> Option<Offset> {
        let mut at = from.max(self.start).max(other.start);
        let to = to.min(self.end).min(other.end);
        while at < to {
            let (own, own_end) = self.run_at(at);
            let (others, others_end) = other.run_at(at);
            if own.zip(others).is_some_and(|(own, others)| own != others) {
                return Some(at);
            }
            at = own_end.min(others_end);
        }
        None
    }

    /// The epoch of `offset`, and where its run ends.
    fn run_at(&self, offset: Offset) -> (Option<LeaderEpoch>, Offset) {
        let after = match self.runs.last() {
            Some(last) if last.from <= offset => self.runs.len(),
            _ => self.runs.partition_point(|run| run.from <= offset),
        };
        let end = self.runs.get(after).map_or(self.end, |run| run.from);
        (after.checked_sub(1).and_then(|at| self.runs[at].epoch), end)
    }

    /// Copies the runs of `other` from the end of this log up to `to`.
    pub(crate) fn extend_from(&mut self, other: &Runs, to: Offset) {
        while self.end < to {
            let (epoch, end) = match self.end < other.end {
                true => other.run_at(self.end),
                false => (None, to),
            };
            self.extend(end.min(to), epoch);
        }
    }

    /// The first offset of `epoch` or a later one; the log end if there is none.
    pub(crate) fn end_below(&self, epoch: LeaderEpoch) -> Offset {
        self.runs.iter().find(|run| run.epoch >= Some(epoch)).map_or(self.end, |run| run.from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::lean::LeanMap;
    use proptest::prelude::*;

    type Epoch = Option<LeaderEpoch>;

    fn epoch(epoch: i32) -> Epoch {
        Some(LeaderEpoch(epoch))
    }

    fn runs(spec: &[(i64, Epoch)]) -> Runs {
        let mut runs = Runs::default();
        for (end, epoch) in spec {
            runs.extend(Offset(*end), *epoch);
        }
        runs
    }

    #[test]
    fn logs_differ_where_another_epoch_wrote() {
        let (left, right) = (runs(&[(10, epoch(1)), (15, epoch(2))]), runs(&[(12, epoch(1)), (15, epoch(2))]));
        let difference = |from, to| left.first_difference(&right, Offset(from), Offset(to));
        assert_eq!(difference(0, 15), Some(Offset(10)));
        assert_eq!(difference(0, 10), None);
        assert_eq!(difference(12, 15), None);
        let unknown = runs(&[(10, epoch(1)), (15, None)]);
        assert_eq!(left.first_difference(&unknown, Offset(0), Offset(15)), None, "an unknown epoch differs from none");
        assert_eq!(left.end_below(LeaderEpoch(2)), Offset(10));
        assert!(!left.has_unknown(Offset(0), Offset(15)));
        assert!(unknown.has_unknown(Offset(0), Offset(11)) && !unknown.has_unknown(Offset(0), Offset(10)));
    }

    #[test]
    fn an_empty_log_keeps_its_last_epoch() {
        let mut log = runs(&[(5, epoch(1)), (9, None)]);
        log.set_start(Offset(9));
        assert_eq!((log.start(), log.end(), log.last_epoch()), (Offset(9), Offset(9), epoch(1)));
        log.set_start(Offset(10));
        assert_eq!((log.start(), log.end(), log.last_epoch()), (Offset(10), Offset(10), None), "it is another log now");
    }

    /// A log as a list of epochs.
    #[derive(Default, Debug)]
    struct Naive {
        start: i64,
        end: i64,
        epochs: LeanMap<i64, Epoch>,
    }

    impl Naive {
        fn epoch(&self, offset: i64) -> Epoch {
            self.epochs.get(&offset).copied().flatten()
        }

        fn kept(&self) -> std::ops::Range<i64> {
            self.start..self.end
        }

        fn extend(&mut self, to: i64, epoch: impl Fn(i64) -> Epoch) {
            self.epochs.extend((self.end..to).map(|at| (at, epoch(at))));
            self.end = self.end.max(to);
        }
    }

    type Step = (u8, i64, Epoch);

    fn drive(steps: &[Step]) -> (Runs, Naive) {
        let (mut runs, mut naive) = (Runs::default(), Naive::default());
        for (step, count, epoch) in steps {
            match step {
                0 => {
                    let to = naive.end.min(naive.end - count + 1).max(0);
                    runs.truncate(Offset(to));
                    naive.epochs.retain(|at, _| *at < to);
                    (naive.end, naive.start) = (to, naive.start.min(to));
                }
                1 => {
                    let start = (naive.end + 2 - count).max(0);
                    runs.set_start(Offset(start));
                    if start > naive.end {
                        (naive.end, naive.epochs) = (start, LeanMap::new());
                    }
                    naive.start = start;
                }
                _ => {
                    // One before the end adds nothing.
                    let to = (naive.end + count - 1).max(0);
                    runs.extend(Offset(to), *epoch);
                    naive.extend(to, |_| *epoch);
                }
            }
        }
        (runs, naive)
    }

    fn steps() -> impl Strategy<Value = Vec<Step>> {
        let epoch = (-1i32..4).prop_map(|epoch| (epoch >= 0).then_some(LeaderEpoch(epoch)));
        prop::collection::vec((0u8..4, 0i64..6, epoch), 0..20)
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]
        #[test]
        fn runs_agree_with_a_list_of_epochs(left in steps(), right in steps(), from in 0i64..12, to in 0i64..24) {
            let ((mut runs, mut naive), (other, other_naive)) = (drive(&left), drive(&right));
            prop_assert_eq!((runs.start(), runs.end()), (Offset(naive.start), Offset(naive.end)));
            for at in -1..=naive.end {
                let known = if naive.kept().contains(&at) { naive.epoch(at) } else { None };
                prop_assert_eq!(runs.epoch_at(Offset(at)), known);
            }
            prop_assert_eq!(runs.last_epoch(), naive.epochs.values().rev().find_map(|epoch| *epoch));
            for epoch in (0..4).map(LeaderEpoch) {
                let first = naive.epochs.iter().find(|(_, by)| **by >= Some(epoch)).map_or(naive.end, |(at, _)| *at);
                prop_assert_eq!(runs.end_below(epoch), Offset(first));
            }
            let unknown = naive.kept().any(|at| (from..to).contains(&at) && naive.epoch(at).is_none());
            prop_assert_eq!(runs.has_unknown(Offset(from), Offset(to)), unknown);
            let differs = |at: &i64| {
                let epochs = naive.epoch(*at).zip(other_naive.epoch(*at));
                other_naive.kept().contains(at) && epochs.is_some_and(|(own, others)| own != others)
            };
            let first = naive.kept().filter(|at| (from..to).contains(at)).find(differs).map(Offset);
            prop_assert_eq!(runs.first_difference(&other, Offset(from), Offset(to)), first);
            runs.extend_from(&other, Offset(to));
            naive.extend(to, |at| if at < other_naive.end { other_naive.epoch(at) } else { None });
            prop_assert_eq!(runs.end(), Offset(naive.end));
            for at in naive.kept() {
                prop_assert_eq!(runs.epoch_at(Offset(at)), naive.epoch(at));
            }
        }
    }
}
