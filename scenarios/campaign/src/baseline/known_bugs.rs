//! Looks for the known bugs of Apache Kafka in the tested build and in its baseline.

use super::accepted::check_of;
use super::rates::{SIGNIFICANCE, chance};
use super::series::Outcome;
use super::{KnownFailures, Run};
use crate::record::Record;
use reports::campaign::known_bugs::KnownBugRuns;
use reports::kinds::{KNOWN, Share};
use scenarios_file::DiskModel;
use scenarios_spec::RunSpec;
use std::io;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A bug is not seen if this many seeds do not show it.
const SEEDS: u64 = 3;
/// The most seeds on each side for a bug that only the tested build has shown.
const SEEDS_TO_CONFIRM: u64 = 12;

/// A known bug, with the scenario that shows it and the check that then fails.
#[derive(Clone, Copy)]
pub struct KnownBug {
    pub(crate) scenario: &'static str,
    check: &'static str,
    name: &'static str,
}

impl KnownBug {
    pub(crate) fn all() -> impl Iterator<Item = KnownBug> {
        include_str!("../../../catalog/release/known-bugs.txt").lines().map(|line| {
            let [scenario, check, name] = line.split(' ').collect::<Vec<_>>()[..] else {
                unreachable!("a test reads each line")
            };
            KnownBug { scenario, check, name }
        })
    }

    fn kind(self) -> String {
        format!("{KNOWN}{}", self.name)
    }

    /// A build that counts as fixed fails the check without the bug's name.
    fn count(self, share: &mut Share, outcome: &Outcome) {
        let is_shown = outcome.kinds.keys().any(|kind| *kind == self.kind() || check_of(kind) == self.check);
        share.failed += u64::from(is_shown);
        share.runs += u64::from(is_shown || outcome.kinds.is_empty());
    }
}

impl KnownFailures {
    /// Runs the scenario of a known bug on both sides. The record has no failure, so it cannot end the campaign.
    ///
    /// # Errors
    /// Returns the errors of the function `run`.
    pub(crate) fn look_for(&self, bug: KnownBug, k: u64, spec: &RunSpec, run: Run<'_>) -> io::Result<Record> {
        let can_run = |software| scenarios_spec::refusals(software, &spec.scenario).is_empty();
        let is_runnable = can_run(&spec.scenario.cluster.software);
        let software = self.baseline.as_ref().filter(|baseline| can_run(baseline));
        let mut tested = Share::default();
        let mut baseline = Share::default();
        let mut reproduce = None;

        let has_returned = |tested, baseline: Share| baseline.failed == 0 && chance(tested, baseline) <= SIGNIFICANCE;
        for seed in 1..=SEEDS_TO_CONFIRM {
            let is_suspected = tested.failed > 0 && baseline.failed == 0 && baseline.runs > 0;
            let is_open = |side: Share| is_suspected || side.failed == 0 && seed <= SEEDS;
            let mut spec = RunSpec { seed, ..spec.clone() };
            if is_runnable && is_open(tested) {
                bug.count(&mut tested, &Outcome::of(&run(spec.clone())?, false));
                reproduce = reproduce.or_else(|| (tested.failed > 0).then(|| spec.command()));
            }
            if let Some(software) = software
                && is_open(baseline)
            {
                spec.scenario.cluster.software = software.clone();
                let key = xxh3_64_with_seed(bug.scenario.as_bytes(), seed);
                bug.count(&mut baseline, &self.on_baseline(spec, Some(key), false, run)?);
            }
            if has_returned(tested, baseline) {
                break;
            }
        }

        let is_accepted = self.accepted.has(bug.scenario, &bug.kind());
        let runs = KnownBugRuns {
            bug: bug.name.to_owned(),
            needs_torn_disk: spec.scenario.disk.model == Some(DiskModel::Torn),
            tested,
            baseline: self.baseline.as_ref().map(|_| baseline),
            has_returned: has_returned(tested, baseline) && !is_accepted,
            reproduce,
        };
        Ok(Record { known_bug: Some(runs), ..Record::of(k, spec) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::baseline::Accepted;
    use reports::campaign::known_bugs::Presence::{self, NotSeen, Present, Unknown};
    use scenarios_file::Software;

    const BUG: KnownBug = KnownBug { scenario: "idle", check: "lost-write", name: "late-registration" };

    /// Each side fails with the kind that its function gives for a seed. Also returns the number of runs.
    fn look(accepted: &str, sides: [fn(u64) -> &'static str; 2]) -> ((Presence, Presence, bool), usize) {
        let baseline = Software::BuiltIn { derives_facts: true };
        let accepted = Accepted::parse(accepted).unwrap();
        let known = KnownFailures { baseline: Some(baseline.clone()), accepted, ..KnownFailures::default() };
        let spec = RunSpec::new("idle", scenarios_file::find("idle").unwrap().scenario, 1);

        let mut count = 0;
        let mut run = |spec: RunSpec| {
            count += 1;
            let kind = sides[usize::from(spec.scenario.cluster.software == baseline)](spec.seed);
            let kinds = (!kind.is_empty()).then(|| (kind.to_owned(), false)).into_iter().collect();
            Ok(Record { kinds, fingerprint: Some(reports::Fingerprint(0)), ..Record::default() })
        };
        let record = known.look_for(BUG, 0, &spec, &mut run).unwrap();
        assert!(!record.is_failure());
        let runs = record.known_bug.unwrap();
        ((runs.tested.into(), runs.baseline.unwrap().into(), runs.has_returned), count)
    }

    #[test]
    fn a_bug_on_both_sides_takes_one_run_on_each() {
        assert_eq!(look("", [|_| "known: late-registration"; 2]), ((Present, Present, false), 2));
    }

    #[test]
    fn a_bug_has_returned_if_only_the_tested_build_has_it_and_it_is_not_accepted() {
        assert_eq!(look("", [|_| "lost-write", |_| ""]), ((Present, NotSeen, true), 12));
        assert_eq!(look("late-registration", [|_| "lost-write", |_| ""]).0, (Present, NotSeen, false));
        assert_eq!(look("", [|_| "", |_| "lost-write"]), ((NotSeen, Present, false), 4));
    }

    #[test]
    fn a_bug_that_the_baseline_shows_late_has_not_returned() {
        let late = |seed| if seed == 5 { "lost-write" } else { "" };
        assert_eq!(look("", [|_| "lost-write", late]).0, (Present, Present, false));
    }

    #[test]
    fn another_failure_says_nothing_about_the_bug() {
        assert_eq!(look("", [|_| "inconclusive", |_| ""]).0, (Unknown, NotSeen, false));
        assert_eq!(look("", [|_| "lost-write", |_| "duplicate"]).0, (Present, Unknown, false));
    }

    #[test]
    fn each_listed_bug_is_known_and_has_its_scenario() {
        for bug in KnownBug::all() {
            assert!(scenarios_apache::known_bugs().any(|(name, _)| name == bug.name), "{}", bug.name);
            assert_eq!(scenarios_file::find(bug.scenario).unwrap().scenario.name, bug.scenario);
        }
    }
}
