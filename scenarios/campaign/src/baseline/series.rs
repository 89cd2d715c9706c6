//! The runs that compare the tested Kafka with its baseline. All failed runs with the same faults share one series of
//! them.

use super::rates::{MARGIN, SIGNIFICANCE, chance, excludes, sum};
use crate::record::Record;
use reports::kinds::{Decision, Share, Standing};
use reports::text::counted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A run is worse than the baseline if it harms over this many times as many records as the worst run there.
const HARM_FACTOR: u64 = 3;

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Outcome {
    pub(super) seed: reports::Seed,
    /// Each kind with an example.
    pub(super) kinds: BTreeMap<String, String>,
    harm: u64,
    /// False after a crash or a hang, which is then its only kind.
    pub(super) has_ended: bool,
}

/// The tested side, and the baseline.
pub(super) type Pair = [Outcome; 2];

impl Outcome {
    /// A draw may be inconclusive.
    pub(super) fn of(record: &Record, is_drawn: bool) -> Self {
        let why = record.problem.as_ref().map(|problem| problem.why.clone()).unwrap_or_default();
        let example = |kind: &String| (kind.clone(), record.examples.get(kind).unwrap_or(&why).clone());
        let mut kinds: BTreeMap<_, _> = record.kinds.keys().map(example).collect();

        if record.fingerprint.is_none() {
            kinds.insert(record.verdict.clone(), why);
        } else if is_drawn && record.is(checker::Verdict::Inconclusive) {
            kinds.clear();
        }
        let harm = record.account.harmed_records();
        Outcome { seed: record.seed, kinds, harm, has_ended: record.fingerprint.is_some() }
    }

    fn harm_of(&self, kind: &str) -> Option<u64> {
        self.kinds.contains_key(kind).then_some(self.harm)
    }
}

/// `first` was chosen because it has failed, so it counts only for the harm.
pub(super) fn compare(kind: &str, first: &Outcome, pairs: &[Pair]) -> Decision {
    let ended = || pairs.iter().filter(|pair| pair.iter().all(|run| run.has_ended));
    let [here, there] = [0, 1].map(|side| ended().filter_map(|pair| pair[side].harm_of(kind)).collect::<Vec<_>>());
    let share = |failed: usize| Share { failed: failed as u64, runs: ended().count() as u64 };
    let [tested, baseline] = [here.len(), there.len()].map(share);

    let worst_there = there.iter().copied().max().unwrap_or(0);
    let is_worse = |harm: &u64| !there.is_empty() && *harm > worst_there.saturating_mul(HARM_FACTOR);
    let worse = share(here.iter().copied().filter(is_worse).count());
    let worst = here.iter().copied().chain(first.harm_of(kind)).max().filter(is_worse);

    let standing = if chance(tested, baseline).min(chance(worse, share(0))) <= SIGNIFICANCE {
        Standing::New
    } else if baseline.failed > 0 && worst.is_none() && excludes(tested, baseline, MARGIN) {
        Standing::Old
    } else {
        Standing::Undecided
    };
    let note = worst.map(|harm| {
        format!("It has harmed up to {} here, and up to {worst_there} on the baseline.", counted(harm, "record"))
    });
    let own = Share { failed: first.kinds.contains_key(kind).into(), runs: 1 };
    Decision { standing, tested: sum(tested, own), baseline, note: note.unwrap_or_default() }
}
