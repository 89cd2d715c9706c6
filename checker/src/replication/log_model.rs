//! A replica's log as its observations describe it, without the records.
//!
//! A log is a list of runs. A run is a range of offsets that were written in one leader epoch. As long as an offset and
//! a leader epoch identify one batch, which [`Batches`] checks, two logs are equal up to an offset exactly when their
//! runs are. Comparing two replicas therefore takes one step per epoch, and memory holds each batch once per partition,
//! not once per replica.

use crate::end_state::BatchEnd;
use broker_types::observation::Appended;
use broker_types::{LeaderEpoch, Offset};
use std::fmt;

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

    /// Whether the epoch of any offset in `from..to` is unknown.
    pub(crate) fn has_unknown(&self, from: Offset, to: Offset) -> bool {
        let mut at = from.max(self.start);
        while at < to.min(self.end) {
            let (epoch, end) = self.run_at(at);
            if epoch.is_none() {
                return true;
            }
            at = end;
        }
        false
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

/// Identifies a batch, and with the CRC its content.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct BatchIdentity {
    pub(crate) leader_epoch: LeaderEpoch,
    /// First offset, inclusive.
    pub(crate) base: Offset,
    /// Last offset, inclusive.
    pub(crate) last: Offset,
    pub(crate) crc: u32,
}

impl BatchIdentity {
    /// Whether the log cleaner can have turned this batch into `other`, if it has got as far as `cleaned`.
    pub(crate) fn may_have_become(self, other: BatchIdentity, cleaned: Offset) -> bool {
        self.last < cleaned && self == BatchIdentity { crc: self.crc, ..other }
    }
}

impl From<&Appended> for BatchIdentity {
    fn from(&Appended { leader_epoch, base, last, crc, .. }: &Appended) -> Self {
        BatchIdentity { leader_epoch, base, last, crc }
    }
}

impl From<&BatchEnd> for BatchIdentity {
    fn from(&BatchEnd { leader_epoch, base, last, crc, .. }: &BatchEnd) -> Self {
        BatchIdentity { leader_epoch, base, last, crc }
    }
}

impl fmt::Display for BatchIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let BatchIdentity { leader_epoch, base, last, crc } = self;
        write!(f, "batch {base}..={last} of leader epoch {leader_epoch} with CRC {crc:08x}")
    }
}

/// A batch without its leader epoch: 16 bytes each.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Entry {
    base: Offset,
    count: u32,
    crc: u32,
}

impl Entry {
    fn new(batch: BatchIdentity) -> Self {
        let count = u32::try_from(batch.last - batch.base + 1).unwrap_or(u32::MAX);
        Entry { base: batch.base, count, crc: batch.crc }
    }

    /// The offset after its last.
    fn end(&self) -> Offset {
        self.base + i64::from(self.count)
    }

    fn identity(&self, leader_epoch: LeaderEpoch) -> BatchIdentity {
        BatchIdentity { leader_epoch, base: self.base, last: Offset(self.end().0 - 1), crc: self.crc }
    }
}

/// Every batch of one partition, as the first replica that reported it has it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batches {
    /// Sorted by epoch; the batches of an epoch by offset, without overlaps.
    epochs: Vec<(LeaderEpoch, Vec<Entry>)>,
}

/// How a batch compares with the known ones.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Comparison {
    /// No batch of its epoch has any of its offsets.
    New,
    /// It is known.
    Same,
    /// Another batch of its epoch has some of its offsets.
    Differs(BatchIdentity),
}

impl Batches {
    /// Compares a batch with the known ones, and adds it if it is new. `hint` is the position after the last batch of
    /// the same replica: a replica usually continues there.
    pub(crate) fn add(&mut self, batch: BatchIdentity, hint: &mut usize) -> Comparison {
        let epoch = batch.leader_epoch;
        let at = match self.epochs.last() {
            Some((newest, _)) if *newest == epoch => self.epochs.len() - 1,
            _ => match self.epochs.binary_search_by_key(&epoch, |(epoch, _)| *epoch) {
                Ok(at) => at,
                Err(at) => {
                    self.epochs.insert(at, (epoch, Vec::new()));
                    at
                }
            },
        };
        let entries = &mut self.epochs[at].1;
        let entry = Entry::new(batch);
        if entries.last().is_none_or(|newest| newest.end() <= batch.base) {
            *hint = entries.len() + 1;
            entries.push(entry);
            return Comparison::New;
        }
        if entries.get(*hint).is_some_and(|expected| *expected == entry) {
            *hint += 1;
            return Comparison::Same;
        }
        match overlapping(entries, batch) {
            Ok(at) if entries[at] == entry => {
                *hint = at + 1;
                Comparison::Same
            }
            Ok(at) => Comparison::Differs(entries[at].identity(epoch)),
            Err(at) => {
                entries.insert(at, entry);
                *hint = at + 1;
                Comparison::New
            }
        }
    }

    /// Compares a batch with the known ones.
    pub(crate) fn compare(&self, batch: BatchIdentity) -> Comparison {
        let epoch = batch.leader_epoch;
        let Ok(at) = self.epochs.binary_search_by_key(&epoch, |(epoch, _)| *epoch) else { return Comparison::New };
        let entries = &self.epochs[at].1;
        match overlapping(entries, batch) {
            Ok(at) if entries[at] == Entry::new(batch) => Comparison::Same,
            Ok(at) => Comparison::Differs(entries[at].identity(epoch)),
            Err(_) => Comparison::New,
        }
    }
}

/// The position of the first entry that shares an offset with `batch`; otherwise the position where `batch` belongs.
fn overlapping(entries: &[Entry], batch: BatchIdentity) -> Result<usize, usize> {
    let at = entries.partition_point(|entry| entry.end() <= batch.base);
    if entries.get(at).is_some_and(|entry| entry.base <= batch.last) { Ok(at) } else { Err(at) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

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

    fn batch(epoch: i32, base: i64, last: i64, crc: u32) -> BatchIdentity {
        BatchIdentity { leader_epoch: LeaderEpoch(epoch), base: Offset(base), last: Offset(last), crc }
    }

    #[test]
    fn an_offset_and_an_epoch_identify_one_batch() {
        let (mut batches, mut leader, mut follower) = (Batches::default(), 0, 0);
        assert_eq!(batches.add(batch(1, 0, 4, 7), &mut leader), Comparison::New);
        assert_eq!(batches.add(batch(1, 5, 5, 8), &mut leader), Comparison::New);
        assert_eq!(batches.add(batch(1, 0, 4, 7), &mut follower), Comparison::Same);
        assert_eq!(batches.add(batch(1, 5, 5, 9), &mut follower), Comparison::Differs(batch(1, 5, 5, 8)));
        assert_eq!(batches.add(batch(1, 3, 5, 8), &mut follower), Comparison::Differs(batch(1, 0, 4, 7)));
        assert_eq!(batches.add(batch(2, 5, 5, 9), &mut follower), Comparison::New);
        assert_eq!(batches.compare(batch(1, 5, 5, 8)), Comparison::Same);
        assert_eq!(batches.compare(batch(1, 4, 4, 8)), Comparison::Differs(batch(1, 0, 4, 7)));
    }

    #[test]
    fn a_batch_that_overlaps_the_beginning_of_another_differs() {
        let mut batches = Batches::default();
        assert_eq!(batches.add(batch(1, 3, 4, 7), &mut 0), Comparison::New);
        assert_eq!(batches.compare(batch(1, 0, 3, 7)), Comparison::Differs(batch(1, 3, 4, 7)));
        assert_eq!(batches.compare(batch(1, 0, 2, 7)), Comparison::New);
        assert_eq!(batches.add(batch(1, 0, 3, 7), &mut 0), Comparison::Differs(batch(1, 3, 4, 7)));
        assert_eq!(batches.add(batch(1, 0, 2, 7), &mut 0), Comparison::New);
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
        epochs: BTreeMap<i64, Epoch>,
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
                        (naive.end, naive.epochs) = (start, BTreeMap::new());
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

        #[test]
        fn the_first_batch_with_an_offset_and_epoch_counts(
            added in prop::collection::vec((0i32..2, 0i64..10, 0i64..4, 0u32..2, 0usize..3), 0..20),
        ) {
            let (mut batches, mut hints, mut known) = (Batches::default(), [0; 3], Vec::<BatchIdentity>::new());
            for (epoch, base, more, crc, writer) in added {
                let new = batch(epoch, base, base + more, crc);
                let overlaps = |old: &&BatchIdentity| {
                    old.leader_epoch == new.leader_epoch && old.base <= new.last && new.base <= old.last
                };
                let expected = match known.iter().filter(overlaps).min_by_key(|old| old.base) {
                    None => Comparison::New,
                    Some(old) if *old == new => Comparison::Same,
                    Some(old) => Comparison::Differs(*old),
                };
                prop_assert_eq!(batches.compare(new), expected);
                prop_assert_eq!(batches.add(new, &mut hints[writer]), expected);
                if expected == Comparison::New {
                    known.push(new);
                }
            }
        }
    }
}
