//! Reduces a failure of an application to the faults that it needs, and measures how often they cause it.
//!
//! [`crate::shrink`] relies on runs that repeat. In real time they do not, so here each question about a set of faults is answered
//! by several runs. Inside the simulated world, those have different seeds.

use super::{Attempt, Draws, Hunter};
use crate::engine::{Done, Ending, Failure, Reduction, Source, in_parallel, seed_of};
use crate::shrink::disk_models;
use broker_types::lean::LeanSet;
use checker::Verdict;
use reports::RunReport;
use reports::hit::Client;
use reports::text::counted;
use scenarios_file::{Action, Step};
use scenarios_runner::bench::real_time;
use scenarios_runner::phases::NOT_REPEATABLE;
use scenarios_spec::ClientSpec;
use scenarios_spec::folder::HISTORY;
use serde_json::{Value, json};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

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
    fn fails(&self, check: &str) -> bool {
        self.run.report.violations.iter().any(|violation| match reports::group_of(violation) {
            Some(group) => format!("{}: {group}", violation.check) == check,
            None => violation.check == check,
        })
    }

    /// The services that faults of this action's kind have hit.
    fn services_hit_by(&self, action: &Action) -> LeanSet<String> {
        let ClientSpec::Simulated(application) = &self.spec.clients else { return LeanSet::new() };
        let faults = self.run.report.timeline.faults.iter().filter(|fault| fault.kind == action.word());
        let services = faults.filter_map(|fault| {
            let Some(Client::Instance(name)) = &fault.hit.client else { return None };
            application.members.iter().find(|member| member.name == *name)?.service.clone()
        });
        services.collect()
    }

    pub(super) fn signature(&self) -> String {
        Done::of(0, &self.spec, Ending::Judged(self.run.report.clone().into()), Duration::ZERO).signature()
    }

    fn save(&mut self, folder: &Path) -> std::io::Result<()> {
        std::fs::create_dir_all(folder)?;
        let timeline = &self.run.report.timeline;
        checker::write_recording_to(
            &timeline.context,
            &timeline.history,
            &mut std::fs::File::create(folder.join(HISTORY))?,
        )?;
        self.spec.save(&mut self.run, folder)
    }
}

impl Draws {
    /// Reduces a failure until `deadline`, tries the result `tries` times, and writes its folder. `say` gets the progress.
    pub fn reduce(&self, failure: &Failure, tries: u64, deadline: Duration, say: &dyn Fn(String)) -> Reduction {
        let Some(mut best) = self.witness(failure) else { return self.unreduced(failure) };
        let (mut hunter, check) = (Arc::new(Hunter { deadline, ..self.hunter_of(&best.spec).clone() }), &failure.check);

        let (mut sentences, mut rate) = (Vec::new(), Value::Null);
        if best.spec.scenario.steps.is_empty() {
            let end = if failure.witness.k == 0 { ", so none was injected" } else { ", once the input came over time" };
            sentences.push(format!("That happened without any fault{end}."));
        } else if best.run.report.verdict == Verdict::Violation && best.fails(check) {
            say(format!("{check} fails: removing the faults that it does not need"));
            best = hunter.shrink(best, check);
            let mut spared = 0;
            if let Some(milder) = hunter.on_ordered_disk(&best) {
                match milder.rate(best.spec.seed, &best.spec.scenario.steps, check, tries, true) {
                    (_, Some(witness)) => (hunter, best) = (milder, witness),
                    (rate, None) => spared = rate.runs,
                }
            }

            say(format!("{check}: {} with what is left, and as many without", counted(tries, "run")));
            let (seed, steps) = (best.spec.seed, &best.spec.scenario.steps);
            let [with, without] = [&steps[..], &[]].map(|steps| hunter.rate(seed, steps, check, tries, false).0);
            sentences.extend((with.runs > 0).then(|| rate_sentence(steps, with, without, hunter.guests() > 0)));
            sentences.extend(disk_models::claim(&best.spec.scenario, spared));
            rate = json!({ "with": with, "without": without, "faults": steps });
        }
        if hunter.guests() > 0 && !hunter.is_interrupted() && !hunter.repeats(&best) {
            sentences.push(DIFFERENT.to_owned());
        }

        let folder = hunter.folder(best.spec.seed);
        best.save(&folder).unwrap_or_else(|error| eprintln!("trial: {}: {error}", folder.display()));
        let report = &best.run.report;
        Reduction {
            fingerprint: Some(format!("{:032x}", report.fingerprint)),
            events: report.events,
            why: explanation(report, sentences),
            story: reports::terminal::story_with_account(report),
            faults_in_words: reports::campaign::faults_in_words(report),
            rate,
            ..Reduction::of(failure, &best.spec)
        }
    }

    /// Of a run that cannot be had again, the scenario is all that can be kept.
    fn unreduced(&self, failure: &Failure) -> Reduction {
        let spec = self.spec(failure.witness.k);
        let folder = self.hunter_of(&spec).folder(failure.witness.seed);
        let _ = std::fs::remove_dir_all(&folder);
        spec.save_scenario(&folder).unwrap_or_else(|error| eprintln!("trial: {}: {error}", folder.display()));

        let mut reduction = Reduction::of(failure, &spec);
        if reduction.fingerprint.is_some() {
            reduction.why = format!("{} {DIFFERENT}", reduction.why);
        }
        reduction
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
fn explanation(report: &RunReport, sentences: Vec<String>) -> String {
    let failure =
        reports::failure(report).or_else(|| Some(format!("{}.", report.reasons.first()?.trim_end_matches('.'))));
    let errors = report.account().worst(reports::account::Kind::Errors).map(|entry| entry.sentence.clone());
    let is_forced = report.timeline.guests.as_ref().is_some_and(|guests| guests.has_forced_switch);
    let lines = report.timeline.caveats.iter().cloned().chain(is_forced.then(|| NOT_REPEATABLE.to_owned()));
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
        let (mut rate, mut witness) = (Rate::default(), None);
        // In parallel, the machine's speed would choose the witness.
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
                witness.get_or_insert(attempt);
                stop.fetch_or(once, Ordering::Relaxed);
            }
        }
        (rate, witness)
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
