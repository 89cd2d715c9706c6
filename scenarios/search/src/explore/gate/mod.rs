//! A gate lets a campaign fail only on what is new.
//!
//! Each failed run is decided by itself, right after its end, and its record keeps the result. So shards need nothing from each other.

mod accepted;
mod tally;
#[cfg(test)]
mod tests;

pub use accepted::Accepted;
pub use tally::Tally;

use crate::explore::{Record, seed_of};
use broker_types::lean::LeanMap;
use reports::kinds::{Decision, KNOWN, Share, Standing};
use scenarios_file::Software;
use scenarios_spec::RunSpec;
use std::io;

/// The seeds on each side, at least and at most.
const FEWEST_SEEDS: u64 = 3;
const MOST_SEEDS: u64 = 10;
/// A kind is new if equal rates would give such counts with at most this probability.
const SIGNIFICANCE: f64 = 0.01;

#[derive(Clone, Default)]
pub struct Gate {
    pub baseline: Option<Software>,
    /// The known bugs that the baseline has.
    pub listed: Vec<&'static str>,
    pub accepted: Accepted,
}

/// Fisher's exact test: the probability that so many of all failures fall on the tested side by chance.
fn chance(tested: Share, baseline: Share) -> f64 {
    let choose = |n: u64, k: u64| (0..k).map(|step| n.saturating_sub(step) as f64 / (step + 1) as f64).product::<f64>();
    let failed = tested.failed + baseline.failed;
    let ways: f64 =
        (tested.failed..=failed).map(|own| choose(tested.runs, own) * choose(baseline.runs, failed - own)).sum();
    ways / choose(tested.runs + baseline.runs, failed)
}

fn standing(tested: Share, baseline: Share, is_listed: bool) -> Standing {
    // The first run was chosen because it has failed.
    let fresh = Share { failed: tested.failed - 1, runs: tested.runs - 1 };
    let is_alike = fresh.failed <= baseline.failed && tested.runs + u64::from(is_listed) >= FEWEST_SEEDS;
    let is_on_baseline = is_listed || baseline.failed > 0;
    match () {
        () if chance(fresh, baseline) <= SIGNIFICANCE => Standing::New,
        () if is_on_baseline && (is_alike || tested.runs >= MOST_SEEDS) => Standing::Old,
        () => Standing::Undecided,
    }
}

impl Gate {
    /// Tells gates apart. Empty for one that decides nothing.
    pub fn identity(&self) -> String {
        self.baseline.as_ref().map(Software::identity).unwrap_or_default() + &self.accepted.identity()
    }

    /// Decides the kinds of a failed run. Without a baseline, only those that are accepted get a decision.
    ///
    /// # Errors
    /// Those of `run`.
    pub(crate) fn decide(
        &self,
        spec: &RunSpec,
        record: &Record,
        run: &mut dyn FnMut(RunSpec) -> io::Result<Record>,
    ) -> io::Result<LeanMap<String, Decision>> {
        let decision = |standing, note: &str| Decision {
            standing,
            tested: Share { failed: 1, runs: 1 },
            baseline: Share::default(),
            note: note.to_owned(),
        };
        let (accepted, open): (Vec<_>, Vec<_>) =
            record.kinds.keys().cloned().partition(|kind| self.accepted.has(&record.scenario, kind));
        let mut all = LeanMap::from_iter(
            accepted.into_iter().map(|kind| (kind, decision(Standing::Accepted, "The file of --accept lists it."))),
        );
        let Some(baseline) = &self.baseline else { return Ok(all) };

        // Other seeds get the same faults.
        let mut scenario = scenarios_runner::run::schedule(&spec.scenario, spec.seed).written_into(&spec.scenario);
        let here = RunSpec { scenario: scenario.clone(), ..spec.clone() };
        let refusal = scenarios_spec::refusals(baseline, &scenario)
            .pop()
            .map(|why| format!("The baseline cannot run its scenario: {why}."));
        scenario.cluster.software = baseline.clone();
        let there = RunSpec { scenario, bug: None, ..spec.clone() };

        all.extend(
            open.into_iter().map(|kind| (kind, decision(Standing::Undecided, refusal.as_deref().unwrap_or_default()))),
        );
        for nth in (0..MOST_SEEDS).filter(|_| refusal.is_none()) {
            if all.values().all(|one| one.standing != Standing::Undecided) {
                break;
            }
            let seed = if nth == 0 { spec.seed } else { seed_of(spec.seed, nth) };
            let tested = (nth > 0).then(|| run(RunSpec { seed, ..here.clone() })).transpose()?;
            let other = run(RunSpec { seed, ..there.clone() })?;
            for (kind, one) in all.iter_mut().filter(|(_, one)| one.standing == Standing::Undecided) {
                self.count(kind, one, [tested.as_ref(), Some(&other)]);
            }
        }
        Ok(all)
    }

    /// Adds a run of each side.
    fn count(&self, kind: &str, decision: &mut Decision, records: [Option<&Record>; 2]) {
        for (share, record) in [&mut decision.tested, &mut decision.baseline].into_iter().zip(records) {
            // A run without an end shows nothing.
            if let Some(record) = record.filter(|record| record.fingerprint.is_some()) {
                share.runs += 1;
                share.failed += u64::from(record.kinds.contains_key(kind));
            }
        }

        let is_listed = kind.strip_prefix(KNOWN).is_some_and(|bug| self.listed.contains(&bug));
        decision.standing = standing(decision.tested, decision.baseline, is_listed);
        if is_listed {
            "The baseline is known to have this bug.".clone_into(&mut decision.note);
        }
    }
}
