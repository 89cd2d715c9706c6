//! Runs an application under drawn faults, and reduces a failure to the faults that it needs.
//!
//! In real time, the application is not deterministic, so each question about a set of faults is answered by several runs. Inside
//! the simulated world, those runs have different seeds.

mod draw;

use crate::explore::{in_parallel, seed_of};
use crate::file::{Action, NoArguments, Scenario, SimDuration, Step, Trigger};
use crate::outside::guests::Application;
use crate::outside::{MAX_TIME_LIMIT, Recording};
use crate::run::Options;
use crate::serve::{Command, Destination, Served, Service};
use crate::simulated::{self, Simulated};
use broker_wire::ApiKey;
use reports::RunReport;
use sim::trace::Checkpoint;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;
use std::time::Duration;
use tempfile::NamedTempFile;

/// How often a command may fail after a fault that Kafka's clients cannot hide from it.
const RESTARTS: u32 = 3;

/// How many runs must pass before a fault counts as needed.
const NEEDED_TRIES: u64 = 3;

/// Drawn faults end by themselves. Kills skip so much time that the end of a shorter scenario would heal later faults.
const DURATION: SimDuration = SimDuration::from_secs(600);

/// Where the application runs.
pub(crate) enum Subject {
    /// In real time. The service has no command yet.
    Served(Service, Vec<OsString>),
    Simulated(Application),
}

pub(crate) struct Hunter {
    pub(crate) scenario: Scenario,
    pub(crate) options: Options,
    pub(crate) subject: Subject,
    pub(crate) jobs: usize,
    /// Faults may end the command, which then starts again.
    pub(crate) may_restart: bool,
}

/// One run of the application.
pub(crate) struct Attempt {
    pub(crate) scenario: Scenario,
    pub(crate) report: RunReport,
    pub(crate) checkpoints: Vec<Checkpoint>,
    /// The number of requests that the application sent.
    pub(crate) requests: BTreeMap<ApiKey, u64>,
    pub(crate) remains: Remains,
    pub(crate) took: Duration,
}

/// What repeats a run, and what the command printed.
pub(crate) enum Remains {
    Served { recording: Box<Recording>, restarts: u32, time_limit: Duration, log: NamedTempFile },
    Simulated { application: Arc<Application>, log: Vec<u8> },
}

impl Attempt {
    fn fails(&self, check: &str) -> bool {
        self.report.violations.iter().any(|violation| violation.check == check)
    }
}

/// How many of some runs failed.
#[derive(Clone, Copy, Default, Debug, serde::Serialize)]
pub(crate) struct Rate {
    pub(crate) failed: u64,
    pub(crate) runs: u64,
}

impl Hunter {
    /// The number of the signal that has arrived, or 0.
    pub(crate) fn signal(&self) -> usize {
        match &self.subject {
            Subject::Served(Service { signal, .. }, _) | Subject::Simulated(Application { signal, .. }) => {
                signal.load(Ordering::Relaxed)
            }
        }
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.signal() != 0
    }

    /// The number of instances inside the simulated world; 0 in real time.
    pub(crate) fn guests(&self) -> u32 {
        if let Subject::Simulated(application) = &self.subject { application.options.instances } else { 0 }
    }

    /// Runs the application once, with these faults only.
    ///
    /// # Errors
    /// The machine has failed.
    pub(crate) fn attempt(&self, seed: u64, steps: Vec<Step>) -> Result<Attempt, String> {
        let is_long_outage = |step: &Step| matches!(&step.action, Action::HoldRequests(hold) if hold.lasts.is_some_and(|time| time.0 == draw::LONG_OUTAGE));
        // The application cannot use that time.
        let outage = draw::LONG_OUTAGE * u32::from(steps.iter().any(is_long_outage));
        let is_fatal = |step: &Step| match &step.action {
            Action::RefuseRequests(fault) => !fault.error.is_retriable(),
            Action::PauseCommand(fault) | Action::IsolateCommand(fault) => {
                self.guests() > 1 && fault.lasts == Some(draw::BEYOND_SESSION)
            }
            action => matches!(action, Action::SkipTime(_) | Action::Rebalance(_)) || is_long_outage(step),
        };
        let restarts = if steps.iter().any(is_fatal) { RESTARTS } else { 0 };
        let mut scenario = Scenario { steps, nemesis: Vec::new(), ..self.scenario.clone() };
        (scenario.run.duration, scenario.run.seed) = (scenario.run.duration.max(DURATION), Some(seed));
        scenario.expect.marks.clear();
        let guest_logs = self.options.guest_logs.as_ref().map(|dir| crate::logs::unfinished(dir, &scenario.name, seed));
        let options = Options { bug: self.options.bug, guest_logs, ..Options::default() };
        let began = crate::bench::real_time();
        let (report, checkpoints, requests, remains) = match &self.subject {
            Subject::Served(service, words) => {
                let log = NamedTempFile::new().map_err(|error| format!("no file for the command's output: {error}"))?;
                let command = Command { words: words.clone(), prints_to: Destination::File(log.path().to_owned()) };
                let (restarts, time_limit) = (service.restarts.max(restarts), service.time_limit + outage);
                let service = Service { command: Some(command), restarts, time_limit, ..service.clone() };
                let Served { report, checkpoints, recording, requests, .. } =
                    crate::serve::serve(&scenario, seed, &options, &service, &|_| {})?;
                (
                    report,
                    checkpoints,
                    requests,
                    Remains::Served { recording: recording.into(), restarts, time_limit, log },
                )
            }
            Subject::Simulated(application) => {
                let mut application = application.clone();
                let own = &mut application.options;
                own.restarts = own.restarts.max(restarts);
                own.time_limit = MAX_TIME_LIMIT.min(own.time_limit + outage);
                let application = Arc::new(application);
                let Simulated { report, checkpoints, requests, log } =
                    simulated::run(&application, &scenario, seed, &options);
                (report, checkpoints, requests, Remains::Simulated { application, log })
            }
        };
        if let Some(folder) = options.guest_logs.filter(|_| !self.is_interrupted()) {
            let _ = std::fs::remove_dir_all(folder);
        }
        Ok(Attempt { scenario, report, checkpoints, requests, remains, took: crate::bench::real_time() - began })
    }

    /// Runs the scenario's own faults together with drawn ones. `requests` are those of a run without faults.
    pub(crate) fn draws(
        self: &Arc<Self>,
        (campaign, runs): (u64, u64),
        requests: BTreeMap<ApiKey, u64>,
        stop: &Arc<AtomicBool>,
    ) -> Receiver<Result<Attempt, String>> {
        let hunter = self.clone();
        in_parallel(self.jobs, Some(runs), stop, move |k| {
            let (seed, scenario) = (seed_of(campaign, k + 1), &hunter.scenario);
            let mut steps = crate::run::schedule(scenario, seed).written_into(scenario).steps;
            if !steps.is_empty() {
                steps.push(Step {
                    trigger: Trigger::At(scenario.run.duration),
                    action: Action::Heal(NoArguments {}),
                    required: false,
                });
            }
            steps.extend(draw::steps(seed, k, &requests, hunter.may_restart, hunter.guests()));
            steps.iter_mut().for_each(|step| step.required = false);
            hunter.attempt(seed, steps)
        })
    }

    /// Runs these faults `runs` times, or until one fails if `once`. Returns how often `check` failed, and one such run.
    pub(crate) fn rate(
        self: &Arc<Self>,
        seed: u64,
        steps: &[Step],
        check: &str,
        runs: u64,
        once: bool,
    ) -> (Rate, Option<Attempt>) {
        let (hunter, steps, stop) = (self.clone(), steps.to_vec(), Arc::new(AtomicBool::new(self.is_interrupted())));
        let (mut rate, mut witness) = (Rate::default(), None);
        // In parallel, the machine's speed would choose the witness.
        let jobs = if once && self.guests() > 0 { 1 } else { self.jobs };
        // The first run has the given seed. A second one of guests with that seed would be the same run.
        let attempt =
            move |k| hunter.attempt(if k > 0 && hunter.guests() > 0 { seed_of(seed, k) } else { seed }, steps.clone());
        for attempt in in_parallel(jobs, Some(runs), &stop, attempt).into_iter().flatten() {
            if self.is_interrupted() {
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
    pub(crate) fn shrink(self: &Arc<Self>, mut best: Attempt, check: &str) -> Attempt {
        let mut size = best.scenario.steps.len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < best.scenario.steps.len() && best.scenario.steps.len() > size {
                let mut steps = best.scenario.steps.clone();
                steps.drain(from..steps.len().min(from + size));
                match self.rate(best.report.seed, &steps, check, NEEDED_TRIES, true).1 {
                    Some(smaller) => best = smaller,
                    None => from += size,
                }
            }
            size = if size > 1 { size.div_ceil(2) } else { 0 };
        }
        best
    }
}
