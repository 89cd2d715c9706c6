//! What the search keeps of a run.

use broker_planted::Bug;
use checker::Verdict;
use reports::RunReport;
use scenarios_file::Scenario;
use scenarios_runner::phases::Options;
use scenarios_spec::{ClientSpec, RunSpec};
use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

/// How a run ended. Two failures are the same if these values are equal.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) enum Ending {
    #[default]
    Pass,
    /// With the first reason.
    Inconclusive(String),
    /// The failed check and its cause. A cause is the place of a panic or an exception, or the rule that allows a loss.
    Violation { check: String, cause: Option<String> },
}

impl Ending {
    pub(super) fn check(&self) -> Option<&str> {
        if let Ending::Violation { check, .. } = self { Some(check) } else { None }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Outcome {
    pub(super) ending: Ending,
    pub(super) events: u64,
    pub(super) fingerprint: u128,
    /// The time of the first violation, if it has one.
    pub(super) at: Option<Duration>,
    /// The first violation in a sentence.
    pub(super) what: String,
    /// The name of the log that the first violation is about.
    pub(super) log: Option<String>,
    /// The indexes of the steps that had an effect on at least one target.
    pub(super) effective: BTreeSet<usize>,
    /// The indexes of the steps that had no effect on at least one target.
    pub(super) idle: BTreeSet<usize>,
    pub(super) sites: super::thread_delays::Visited,
}

pub(super) fn simulate(clients: &ClientSpec, scenario: &Scenario, seed: u64, bug: Option<Bug>) -> Outcome {
    let mut spec = RunSpec { bug, clients: clients.clone(), ..RunSpec::new("", scenario.clone(), seed) };
    // `trial run` does the same with the result.
    if let ClientSpec::Simulated(application) = clients {
        application.add_defaults(&mut spec.scenario);
    }

    let run = || of_report(&spec.run(&Options { without_observations: true, ..Options::default() }).report);
    catch_unwind(AssertUnwindSafe(run))
        .unwrap_or_else(|_| Outcome { ending: Ending::Inconclusive("trial panicked".to_owned()), ..Outcome::default() })
}

fn of_report(report: &RunReport) -> Outcome {
    let check = reports::first_check(report);
    let violations = report.violations.iter().filter(|violation| Some(violation.check.as_str()) == check);
    let first = violations.min_by_key(|violation| violation.at_ns.unwrap_or(u64::MAX));
    let ending = match first {
        Some(first) => {
            let cause = reports::first_group(report).map(str::to_owned).or_else(|| first.facts.code_location.clone());
            let cause = cause.or_else(|| reports::documented_reason(report).map(|reason| reason.to_string()));
            Ending::Violation { check: first.check.clone(), cause }
        }
        None if report.verdict_as_simulated() == Verdict::Pass => Ending::Pass,
        None => Ending::Inconclusive(report.reasons.first().cloned().unwrap_or_default()),
    };
    let steps = |had_effect: bool| {
        let faults = report.run.faults.iter();
        let faults = faults.filter(|fault| fault.has_effect() == had_effect);
        faults.filter_map(|fault| fault.step).collect()
    };
    Outcome {
        ending,
        events: report.events,
        fingerprint: report.fingerprint,
        at: report.violations.iter().filter_map(|one| one.at_ns).min().map(Duration::from_nanos),
        what: reports::failure(report).unwrap_or_default(),
        log: first.and_then(|first| Some(first.subject.as_ref()?.log.clone())),
        effective: steps(true),
        idle: steps(false),
        sites: super::thread_delays::visited(report),
    }
}
