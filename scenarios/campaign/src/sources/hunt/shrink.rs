//! Shrinks a failure of an application to the faults that it needs, and measures how often they cause it.
//!
//! [`crate::shrink`] relies on runs that repeat. In real time they do not, so here each question about a set of faults is answered
//! by several runs. Inside the simulated world, those have different seeds.

use super::source::FaultyRuns;
use super::{Attempt, Hunter};
use crate::engine::{Failure, Keeping, Reduction, in_parallel};
use crate::plan::seed_of;
use crate::shrink::disk_models;
use broker_types::lean::LeanSet;
use checker::Verdict;
use reports::hit::Client;
use reports::kinds::KNOWN;
use reports::text::counted;
use reports::{Fingerprint, RunReport};
use scenarios_file::{Action, Software, Step};
use scenarios_program::{Error, Result};
use scenarios_runner::clock::real_time;
use scenarios_runner::phases::{BUG_OF_TRIAL, NOT_REPEATABLE};
use scenarios_spec::ClientSpec;
use scenarios_spec::folder::HISTORY;
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// How many runs must pass before a fault counts as needed.
const NEEDED_TRIES: u64 = 3;

const DIFFERENT: &str = "A second run of this seed was different, so the line below may not repeat it.";

/// How many of some runs failed.
#[derive(Clone, Copy, Default, Debug, serde::Serialize)]
struct Rate {
    failed: u64,
    runs: u64,
}

impl Attempt {
    /// `check` is the name of a failure: a check, with its group if it has one, or a kind that `--accept` knows.
    fn fails(&self, check: &str) -> bool {
        let report = &self.run.report;
        let is_named = |violation: &checker::Violation| match reports::group_of(violation) {
            Some(group) => format!("{}: {group}", violation.check) == check,
            None => violation.check == check,
        };
        report.violations.iter().any(is_named) || reports::kinds::kinds_of(report).contains_key(check)
    }

    /// The services that faults of this action's kind have hit.
    fn services_hit_by(&self, action: &Action) -> LeanSet<String> {
        let ClientSpec::Simulated(application) = &self.spec.clients else { return LeanSet::new() };
        let faults = self.run.report.run.faults.iter().filter(|fault| fault.kind == action.kind());
        let services = faults.filter_map(|fault| {
            let Some(Client::Instance(name)) = &fault.hit.client else { return None };
            application.deployment.members.iter().find(|member| member.name == *name)?.service.clone()
        });
        services.collect()
    }

    fn save(&mut self, folder: &Path) -> std::io::Result<()> {
        std::fs::create_dir_all(folder)?;
        let timeline = &self.run.report.run;
        checker::write_recording_to(
            &timeline.context,
            &timeline.history,
            &mut std::fs::File::create(folder.join(HISTORY))?,
        )?;
        self.spec.save(&mut self.run, folder)
    }
}

impl FaultyRuns {
    /// Shrinks a failure, tries the result `tries` times, and writes its folder.
    pub(super) fn shrink(&self, failure: &Failure, tries: u64, keeping: &Keeping<'_>) -> Result<Reduction> {
        let Some(mut best) = self.failing_attempt(failure) else { return self.unreduced(failure) };
        let deadline = real_time() + keeping.shrink_time.unwrap_or_default();
        let mut hunter = Arc::new(Hunter { deadline, ..self.hunter_of(&best.spec).clone() });
        let check = &failure.check;

        let mut sentences = Vec::new();
        let mut rate = Value::Null;
        if best.spec.scenario.steps.is_empty() {
            sentences.extend(hunter.without_faults(failure.run.k, &best));
        } else if let Some(time) = keeping.shrink_time
            && best.run.report.verdict == Verdict::Violation
            && best.fails(check)
        {
            keeping.announce(&failure.signature, time);
            best = hunter.shrink(best, check);
            let mut spared = 0;
            if let Some(milder) = hunter.on_ordered_disk(&best) {
                match milder.rate(best.spec.seed, &best.spec.scenario.steps, check, tries, true) {
                    (_, Some(failing)) => (hunter, best) = (milder, failing),
                    (rate, None) => spared = rate.runs,
                }
            }

            let steps = &best.spec.scenario.steps;
            if !keeping.output.quiet {
                let faults = counted(steps.len() as u64, "fault");
                eprintln!(
                    "    to {faults}; confirming that with {}, and with as many fault-free ones",
                    counted(tries, "run")
                );
            }
            let [with, without] =
                [&steps[..], &[]].map(|steps| hunter.rate(best.spec.seed, steps, check, tries, false).0);
            sentences.extend((with.runs > 0).then(|| rate_sentence(steps, with, without, hunter.guests() > 0)));
            sentences.extend(disk_models::claim(&best.spec.scenario, spared));
            rate = json!({ "with": with, "without": without, "faults": steps });
        }
        if hunter.guests() > 0 && !hunter.is_interrupted() && !hunter.repeats(&best) {
            sentences.push(DIFFERENT.to_owned());
        }

        let folder = hunter.folder(best.spec.seed);
        best.save(&folder).map_err(|error| Error::cannot_write(&folder, error))?;
        let report = &best.run.report;
        Ok(Reduction {
            fingerprint: Some(Fingerprint(report.fingerprint)),
            events: report.events,
            why: explanation(report, check, sentences),
            story: reports::terminal::timeline_with_impact(report),
            evidence: reports::evidence(report),
            faults_in_words: reports::campaign::faults_in_words(report),
            rate,
            ..Reduction::of(failure, &best.spec)
        })
    }

    /// Of a run that cannot be had again, the scenario is all that can be kept.
    fn unreduced(&self, failure: &Failure) -> Result<Reduction> {
        let spec = self.spec(failure.run.k);
        let folder = self.hunter_of(&spec).folder(failure.run.seed);
        let _ = std::fs::remove_dir_all(&folder);
        spec.save_scenario(&folder).map_err(|error| Error::cannot_write(&folder, error))?;

        let mut reduction = Reduction::of(failure, &spec);
        // The second run of a bug of trial is a violation, which the hunt has counted as inconclusive.
        if reduction.fingerprint.is_some() && !reduction.why.starts_with(BUG_OF_TRIAL) {
            reduction.why = format!("{} {DIFFERENT}", reduction.why);
        }
        Ok(reduction)
    }
}

/// The `service` field of an action that hits a process of the application.
fn service_field(action: &mut Action) -> Option<&mut Option<String>> {
    match action {
        Action::KillCommand(fault) | Action::RestartCommand(fault) | Action::PowerOffCommand(fault) => {
            Some(&mut fault.service)
        }
        Action::ReplaceCommand(fault) => Some(&mut fault.service),
        Action::PauseCommand(fault) | Action::IsolateCommand(fault) => Some(&mut fault.service),
        Action::RefuseConnections(fault) | Action::IgnoreConnections(fault) => Some(&mut fault.service),
        Action::SlowCommand(fault) => Some(&mut fault.of.service),
        _ => None,
    }
}

/// The failure, then `sentences`, and then what the run itself says about its causes.
fn explanation(report: &RunReport, check: &str, sentences: Vec<String>) -> String {
    // The first violation of the run can be an accepted one.
    let is_first =
        check.starts_with(KNOWN) || reports::first_check(report).is_none_or(|first| check.starts_with(first));
    let phrase = if is_first { None } else { reports::kinds::examples_of(report).remove(check) };
    let closed = |phrase: &String| format!("{}.", phrase.trim_end_matches('.'));
    let failure =
        phrase.as_ref().map(closed).or(crate::record::explained_failure(report)).or(report.reasons.first().map(closed));
    let errors = report.impact().worst(reports::impact::Kind::Errors).map(|entry| entry.sentence.clone());
    let is_forced = report.run.guests.as_ref().is_some_and(|guests| guests.has_forced_switch);
    let lines = report.notes.caveats.iter().cloned().chain(is_forced.then(|| NOT_REPEATABLE.to_owned()));
    failure.into_iter().chain(sentences).chain(errors).chain(lines).collect::<Vec<_>>().join(" ")
}

fn rate_sentence(steps: &[Step], with: Rate, without: Rate, are_seeds: bool) -> String {
    let unit = if are_seeds { "seeds" } else { "times" };
    let (this, it) = if steps.len() == 1 { ("its one fault", "it") } else { ("its faults", "them") };
    format!(
        "It fails {} of {} {unit} with {this}, {} of {} without {it}.",
        with.failed, with.runs, without.failed, without.runs,
    )
}

impl Hunter {
    /// The sentences about run `k`, which has failed although it had no fault.
    fn without_faults(&self, k: u64, failed: &Attempt) -> Vec<String> {
        if k > 0 {
            return vec!["That happened without any fault, once the input came over time.".to_owned()];
        }
        // Only a single command can run in real time.
        let is_command =
            matches!(&failed.spec.clients, ClientSpec::Simulated(clients) if clients.deployment.file.is_none());
        let has_real_time = match failed.spec.scenario.cluster.software {
            Software::BuiltIn { .. } => is_command,
            Software::Apache(_) | Software::Described(_) => false,
        };
        let advice = has_real_time.then_some("If the application needs an external service, add --real-time.");
        ["That happened without any fault, so none was injected."]
            .into_iter()
            .chain(advice)
            .map(str::to_owned)
            .collect()
    }

    fn is_over(&self) -> bool {
        self.is_interrupted() || real_time() > self.deadline
    }

    /// `None` if the milder disk can make no difference to that run.
    fn on_ordered_disk(&self, failed: &Attempt) -> Option<Arc<Hunter>> {
        let mut milder = self.clone();
        milder.base.scenario.disk = disk_models::on_ordered_disk(&failed.spec.scenario)?.disk;
        Some(Arc::new(milder))
    }

    fn repeats(&self, first: &Attempt) -> bool {
        let again = self.attempt(self.spec(first.spec.seed, first.spec.scenario.steps.clone()));
        self.is_interrupted() || again.is_ok_and(|again| again.run.report.fingerprint == first.run.report.fingerprint)
    }

    /// Runs these faults `runs` times, or until one fails if `once`. Returns how often `check` failed, and one such run.
    fn rate(
        self: &Arc<Self>,
        seed: u64,
        steps: &[Step],
        check: &str,
        runs: u64,
        once: bool,
    ) -> (Rate, Option<Attempt>) {
        let (hunter, steps, stop) = (self.clone(), steps.to_vec(), Arc::new(AtomicBool::new(self.is_over())));
        let mut rate = Rate::default();
        let mut failing = None;
        // In parallel, the machine's speed would choose the failing run.
        let jobs = if once && self.guests() > 0 { 1 } else { self.jobs };
        // The first run has the given seed. A second one of guests with that seed would be the same run.
        let attempt = move |k| {
            hunter
                .attempt(hunter.spec(if k > 0 && hunter.guests() > 0 { seed_of(seed, k) } else { seed }, steps.clone()))
        };
        for attempt in in_parallel(jobs, Some(runs), &stop, attempt).into_iter().flatten() {
            if self.is_over() {
                stop.store(true, Ordering::Relaxed);
                continue;
            }
            rate.runs += 1;
            if attempt.fails(check) {
                rate.failed += 1;
                failing.get_or_insert(attempt);
                stop.fetch_or(once, Ordering::Relaxed);
            }
        }
        (rate, failing)
    }

    /// Removes faults while `check` still fails: first halves, at last single ones.
    fn shrink(self: &Arc<Self>, mut best: Attempt, check: &str) -> Attempt {
        let adopt = |best: &mut Attempt, steps: &[Step]| {
            let (_, smaller) = self.rate(best.spec.seed, steps, check, NEEDED_TRIES, true);
            smaller.map(|smaller| *best = smaller).is_some()
        };
        let steps = best.spec.scenario.steps.clone();
        crate::shrink::delta_debugging::remove_items(&steps, &mut |fewer| adopt(&mut best, &fewer));

        // A step without a service can hit a different service with each seed.
        for index in 0..best.spec.scenario.steps.len() {
            let mut steps = best.spec.scenario.steps.clone();
            if steps[index].action.service().is_some() {
                continue;
            }
            for service in best.services_hit_by(&steps[index].action) {
                let Some(field) = service_field(&mut steps[index].action) else { break };
                *field = Some(service);
                if adopt(&mut best, &steps) {
                    break;
                }
            }
        }

        let visited = crate::shrink::thread_delays::visited(&best.run.report);
        crate::shrink::thread_delays::narrow(best.spec.scenario.steps.clone(), visited, &mut |steps| {
            adopt(&mut best, steps)
        });
        best
    }
}
