//! A coordinator of the smallest useful state: a counter, whose records are numbers to add.

use broker_core::coordinator::*;
use broker_types::observation::ControllerAnswered;
use broker_types::{LeaderEpoch, Observation, Offset};
use proptest::prelude::*;

const EPOCH: LeaderEpoch = LeaderEpoch(3);

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Counter(i64);

impl Replay for Counter {
    type Record = i64;

    fn replay(&mut self, batch: &Batch<i64>) -> Vec<Observation> {
        self.0 += batch.records.iter().sum::<i64>();
        vec![change(batch.base)]
    }
}

/// Stands for any observation of a batch that begins at `base`.
fn change(base: Offset) -> Observation {
    ControllerAnswered { until: base }.into()
}

fn batch(base: i64, epoch: i32, records: &[i64]) -> Batch<i64> {
    let last = Offset(base + records.len().max(1) as i64 - 1);
    Batch { base: Offset(base), last, epoch: LeaderEpoch(epoch), records: records.to_vec(), transaction: None }
}

/// Adds `number`, and answers with the sum.
fn add(counter: &mut Coordinator<Counter, i64>, number: i64) -> Batch<i64> {
    let batch = counter.propose(vec![number]);
    counter.park(counter.latest().0);
    batch
}

fn replies(counter: &mut Coordinator<Counter, i64>) -> Vec<i64> {
    std::iter::from_fn(|| counter.next_reply()).map(|(_, reply)| reply).collect()
}

/// The coordinator of an empty log, whose only record is the one that opens the epoch.
fn loaded() -> Coordinator<Counter, i64> {
    Coordinator::new(EPOCH, Offset(1), Offset(1), Counter::default())
}

#[test]
fn a_reply_waits_until_its_records_are_committed() {
    let mut counter = loaded();
    assert_eq!(add(&mut counter, 5), batch(1, 3, &[5]));
    assert_eq!((counter.latest(), counter.committed()), (&Counter(5), &Counter(0)));
    assert!(replies(&mut counter).is_empty());
    assert_eq!(counter.after(Offset(2)), Some((&Counter(5), &[change(Offset(1))][..])));
    counter.commit(Offset(2));
    assert_eq!(counter.committed(), &Counter(5));
    assert_eq!(replies(&mut counter), [5]);
}

#[test]
fn a_second_request_is_decided_on_the_uncommitted_records_of_the_first() {
    let mut counter = loaded();
    add(&mut counter, 5);
    add(&mut counter, 2);
    counter.park(counter.latest().0);
    counter.commit(Offset(2));
    assert_eq!(replies(&mut counter), [5]);
    counter.commit(Offset(3));
    assert_eq!(replies(&mut counter), [7, 7], "a read waits for the records that it saw");
}

#[test]
fn lost_leadership_takes_back_everything_that_is_not_committed() {
    let mut counter = loaded();
    for number in [5, 2, 1] {
        add(&mut counter, number);
    }
    counter.commit(Offset(2));
    assert_eq!(replies(&mut counter), [5]);
    assert!(counter.revert(counter.committed_end()).eq([7, 8]));
    assert_eq!((counter.latest(), counter.end()), (&Counter(5), Offset(2)));
}

#[test]
fn a_failed_append_takes_back_its_batch_and_later_ones_but_no_earlier_one() {
    let mut counter = loaded();
    add(&mut counter, 5);
    let failed = add(&mut counter, 2);
    add(&mut counter, 1);
    assert!(counter.revert(failed.base).eq([7, 8]));
    assert_eq!(add(&mut counter, 10), batch(2, 3, &[10]), "the next batch takes its place");
    assert_eq!(counter.after(Offset(3)), Some((&Counter(15), &[change(Offset(2))][..])));
    counter.commit(Offset(3));
    assert_eq!(replies(&mut counter), [5, 15]);
}

#[test]
fn a_new_leader_serves_once_it_has_replayed_the_log_of_earlier_ones() {
    let mut counter = Coordinator::<_, i64>::new(EPOCH, Offset(9), Offset(0), Counter::default());
    counter.load(&batch(0, 1, &[5, 2]));
    // Compaction left a gap.
    counter.load(&batch(6, 2, &[1, 1]));
    assert!(!counter.is_loaded(), "the batch that opens the epoch is not committed");
    counter.load(&batch(8, 3, &[]));
    assert!(counter.is_loaded());
    assert_eq!(add(&mut counter, 1), batch(9, 3, &[1]));
    assert_eq!(counter.latest(), &Counter(10));
}

#[test]
#[should_panic(expected = "loaded in 3, whose log began at 1")]
fn a_batch_that_another_node_wrote_in_the_same_epoch_is_fatal() {
    loaded().load(&batch(1, 3, &[5]));
}

#[derive(Clone, Debug)]
enum Event {
    Write(Vec<i64>),
    Read,
    /// Commits this many more batches, as far as there are any.
    Commit(usize),
    /// The append of one of the uncommitted batches fails.
    FailAppend(prop::sample::Index),
    /// Another node leads for a moment. The first of the uncommitted batches survive.
    LoseLeadership {
        survivors: usize,
    },
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => prop::collection::vec(-9..10i64, 1..4).prop_map(Event::Write),
        3 => Just(Event::Read),
        4 => (0..4usize).prop_map(Event::Commit),
        1 => any::<prop::sample::Index>().prop_map(Event::FailAppend),
        1 => (0..4usize).prop_map(|survivors| Event::LoseLeadership { survivors }),
    ]
}

/// The same behavior without versions or offsets: every batch in a list, and sums computed anew each time.
#[derive(Default)]
struct Model {
    batches: Vec<Vec<i64>>,
    committed: usize,
    /// The sum that each request saw, and how many batches there were.
    parked: Vec<(usize, i64)>,
}

impl Model {
    fn sum(&self, batches: usize) -> i64 {
        self.batches[..batches].iter().flatten().sum()
    }

    fn end(&self, batches: usize) -> Offset {
        Offset(self.batches[..batches].iter().map(|batch| batch.len() as i64).sum())
    }

    fn park(&mut self) {
        self.parked.push((self.batches.len(), self.sum(self.batches.len())));
    }

    /// Removes the parked requests that depend on more or on no more than `batches` batches.
    fn take(&mut self, batches: usize, more: bool) -> Vec<i64> {
        self.parked.extract_if(.., |(needs, _)| (*needs > batches) == more).map(|(_, sum)| sum).collect()
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_coordinator_behaves_like_a_list_of_batches(events in prop::collection::vec(event(), 1..60)) {
        let mut model = Model::default();
        let mut counter = Coordinator::<_, i64>::new(EPOCH, Offset(0), Offset(0), Counter::default());
        for event in events {
            match event {
                Event::Write(records) => {
                    counter.propose(records.clone());
                    counter.park(counter.latest().0);
                    model.batches.push(records);
                    model.park();
                }
                Event::Read => {
                    counter.park(counter.latest().0);
                    model.park();
                }
                Event::Commit(more) => {
                    model.committed = (model.committed + more).min(model.batches.len());
                    counter.commit(model.end(model.committed));
                }
                Event::FailAppend(which) if model.committed < model.batches.len() => {
                    let failed = model.committed + which.index(model.batches.len() - model.committed);
                    let refused: Vec<_> = counter.revert(model.end(failed)).collect();
                    prop_assert_eq!(refused, model.take(failed, true));
                    model.batches.truncate(failed);
                }
                Event::FailAppend(_) => {}
                Event::LoseLeadership { survivors } => {
                    let refused: Vec<_> = counter.revert(counter.committed_end()).collect();
                    prop_assert_eq!(refused, model.take(model.committed, true));
                    model.batches.truncate(model.committed + survivors);
                    let (end, state) = (counter.committed_end(), counter.committed().clone());
                    let log_end = model.end(model.batches.len());
                    counter = Coordinator::new(counter.epoch().next(), log_end, end, state);
                    while !counter.is_loaded() {
                        let base = model.end(model.committed);
                        counter.load(&batch(base.0, 0, &model.batches[model.committed]));
                        model.committed += 1;
                    }
                }
            }
            prop_assert_eq!(replies(&mut counter), model.take(model.committed, false));
            prop_assert_eq!(counter.committed().0, model.sum(model.committed));
            prop_assert_eq!(counter.latest().0, model.sum(model.batches.len()));
            counter.check_invariants();
        }
    }
}
