//! How many runs of the swarm it takes to find each planted bug.
//!
//! Each draw runs once without a bug. That run records which planted branches it reached. For every other bug, the run would be the
//! same, so it counts for that bug without being repeated.

use broker_planted::Bug;
use broker_types::lean::{LeanMap, LeanSet};
use checker::Verdict;
use scenarios_campaign::engine::{in_order, in_parallel};
use scenarios_campaign::swarm;
use scenarios_file::Scenario;
use scenarios_runner::phases::{Options, thread_cpu};
use scenarios_spec::run;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// One run, with or without a bug.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Outcome {
    /// `None` if the judge panicked.
    pub(crate) verdict: Option<Verdict>,
    /// The check that failed first.
    pub(crate) check: Option<String>,
    reached: LeanSet<Bug>,
    cpu: Duration,
}

/// All runs of one seed.
#[derive(Debug)]
pub(crate) struct Draw {
    seed: u64,
    clean: Outcome,
    with_bugs: LeanMap<Bug, Outcome>,
}

/// The search for one bug, up to and including the run that found it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Score {
    pub(crate) runs: u64,
    /// The runs that reached its branch.
    pub(crate) reached: u64,
    /// The runs that pass without it, and neither pass nor fail with it.
    pub(crate) inconclusive: u64,
    pub(crate) cpu: Duration,
    pub(crate) found: Option<Find>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Find {
    pub(crate) seed: u64,
    pub(crate) check: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Scores {
    pub(crate) draws: u64,
    pub(crate) bugs: LeanMap<Bug, Score>,
    /// The seeds that do not pass without a bug. They count as runs, and find nothing.
    pub(crate) unusable: Vec<(u64, Outcome)>,
}

fn options(bug: Option<Bug>) -> Options {
    Options { named: swarm::NAME.to_owned(), bug, ..Options::default() }
}

impl Outcome {
    fn of(scenario: &Scenario, seed: u64, bug: Option<Bug>) -> Self {
        let (options, start) = (Options { without_observations: true, ..options(bug) }, thread_cpu());
        let report = catch_unwind(AssertUnwindSafe(|| run(scenario, seed, &options))).ok();
        let failed = report.as_ref().filter(|report| report.verdict == Verdict::Violation);
        Outcome {
            check: failed.map(|report| reports::first_check(report).unwrap_or("violation").to_owned()),
            verdict: report.map(|report| report.verdict),
            reached: Bug::ALL.iter().copied().filter(|bug| options.status.reached.contains(*bug)).collect(),
            cpu: thread_cpu().saturating_sub(start) + options.status.world_cpu(),
        }
    }

    fn has_passed(&self) -> bool {
        self.verdict == Some(Verdict::Pass)
    }
}

impl Draw {
    /// Runs a seed without a bug, and then with each of `bugs` that it can find.
    pub(crate) fn of(scenario: &Scenario, seed: u64, bugs: &[Bug]) -> Self {
        Draw::new(seed, bugs, |bug| Outcome::of(scenario, seed, bug))
    }

    fn new(seed: u64, bugs: &[Bug], run: impl Fn(Option<Bug>) -> Outcome) -> Self {
        let clean = run(None);
        let reached = bugs.iter().filter(|bug| clean.has_passed() && clean.reached.contains(bug));
        let with_bugs = reached.map(|bug| (*bug, run(Some(*bug)))).collect();
        Draw { seed, clean, with_bugs }
    }
}

impl Scores {
    /// Takes draws 0, 1, 2, ... until all bugs are found or `draw` returns `None`, and calls `report` after each. They count in this
    /// order, so that the result does not depend on `jobs`.
    pub(crate) fn search(
        bugs: &[Bug],
        jobs: usize,
        draw: impl Fn(u64, &[Bug]) -> Option<Draw> + Send + Sync + 'static,
        report: impl Fn(&Scores),
    ) -> Scores {
        let mut scores =
            Scores { bugs: bugs.iter().map(|bug| (*bug, Score::default())).collect(), ..Scores::default() };
        let missing = Arc::new(Mutex::new(bugs.to_vec()));
        let stop = Arc::new(AtomicBool::new(false));
        let work = {
            let missing = missing.clone();
            let stop = stop.clone();
            move |k| {
                let bugs = missing.lock().unwrap_or_else(PoisonError::into_inner).clone();
                let done = draw(k, &bugs);
                stop.fetch_or(done.is_none(), Ordering::Relaxed);
                Some((k, done?))
            }
        };

        for done in in_order(in_parallel(jobs, None, &stop, work).into_iter().flatten()) {
            scores.take(done);
            report(&scores);
            if scores.missing().is_empty() {
                break;
            }
            *missing.lock().unwrap_or_else(PoisonError::into_inner) = scores.missing();
        }
        scores
    }

    pub(crate) fn missing(&self) -> Vec<Bug> {
        self.bugs.iter().filter(|(_, score)| score.found.is_none()).map(|(bug, _)| *bug).collect()
    }

    /// Whether its check also failed in another draw without a bug. The bug may then only have led to that other failure.
    pub(crate) fn is_doubtful(&self, find: &Find) -> bool {
        self.unusable.iter().any(|(_, clean)| clean.check.as_ref() == Some(&find.check))
    }

    fn take(&mut self, Draw { seed, clean, with_bugs }: Draw) {
        self.draws += 1;
        for (bug, score) in self.bugs.iter_mut().filter(|(_, score)| score.found.is_none()) {
            score.runs += 1;
            score.cpu += with_bugs.get(bug).unwrap_or(&clean).cpu;
            let Some(outcome) = with_bugs.get(bug) else { continue };
            score.reached += 1;
            score.found = outcome.check.clone().map(|check| Find { seed, check });
            score.inconclusive += u64::from(score.found.is_none() && !outcome.has_passed());
        }
        if !clean.has_passed() {
            self.unusable.push((seed, clean));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Seed 0 reaches nothing, 1 fails without a bug, 2 is inconclusive with R01, and the others find it.
    fn outcome(seed: u64, bug: Option<Bug>) -> Outcome {
        let verdict = match (seed, bug) {
            (1, _) | (3.., Some(Bug::R01)) => Verdict::Violation,
            (2, Some(Bug::R01)) => Verdict::Inconclusive,
            _ => Verdict::Pass,
        };
        Outcome {
            verdict: Some(verdict),
            check: (verdict == Verdict::Violation).then(|| "lost-write".to_owned()),
            reached: if seed == 0 { LeanSet::new() } else { [Bug::R01, Bug::K02].into() },
            cpu: Duration::from_secs(if bug.is_some() { 10 } else { 1 }),
        }
    }

    fn search(bugs: &[Bug], jobs: usize) -> Scores {
        Scores::search(bugs, jobs, |k, bugs| (k < 9).then(|| Draw::new(k, bugs, |bug| outcome(k, bug))), |_| {})
    }

    #[test]
    fn a_find_needs_a_violation_in_a_draw_that_passes_without_the_bug() {
        let scores = search(&[Bug::R01], 1);
        let found = Some(Find { seed: 3, check: "lost-write".to_owned() });
        let cpu = Duration::from_secs(22);
        assert_eq!(scores.bugs[&Bug::R01], Score { runs: 4, reached: 2, inconclusive: 1, cpu, found });
        let is_doubtful = |check: &str| scores.is_doubtful(&Find { seed: 3, check: check.to_owned() });
        assert!(is_doubtful("lost-write") && !is_doubtful("duplicate"));
        assert_eq!((scores.draws, scores.unusable), (4, vec![(1, outcome(1, None))]));
    }

    #[test]
    fn a_score_depends_neither_on_jobs_nor_on_other_bugs() {
        let bugs = [Bug::K02, Bug::R01, Bug::Z01];
        let scores = search(&bugs, 4);
        assert_eq!(scores, search(&bugs, 1));
        assert_eq!(scores.bugs[&Bug::R01], search(&[Bug::R01], 4).bugs[&Bug::R01]);
        assert_eq!(scores.missing(), [Bug::K02, Bug::Z01]);
        assert_eq!((scores.bugs[&Bug::K02].reached, scores.bugs[&Bug::Z01].reached), (7, 0));
    }

    #[test]
    #[cfg(feature = "planted-bugs")]
    fn a_bug_that_is_not_reached_leaves_the_run_as_it_is() {
        let scenario = scenarios_file::find("idle").expect("in the catalog").scenario;
        let reached = Outcome::of(&scenario, 1, None).reached;
        let fingerprint = |bug| run(&scenario, 1, &options(bug)).fingerprint;
        assert!(reached.contains(&Bug::L04) && !reached.contains(&Bug::K01));
        assert_eq!(fingerprint(Some(Bug::K01)), fingerprint(None));
        assert_ne!(fingerprint(Some(Bug::L04)), fingerprint(None));
    }
}
