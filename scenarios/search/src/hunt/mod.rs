//! Draws faults for an application, as the [`Source`] of a campaign.
//!
//! Run 0 has no faults. The others aim theirs at the requests that the application has sent in it, so each shard begins with run 0.

mod draw;
mod lengths;
mod reduce;
mod services;

use crate::explore::{Failure, Record, Source, seed_of};
use broker_wire::ApiKey;
use scenarios_application::outside::guests::Role;
use scenarios_application::outside::{AFTER_FAILURE, Finished, MAX_TIME_LIMIT};
use scenarios_file::{Action, ClientKind, NoArguments, Scenario, SimDuration, Step, Trigger};
use scenarios_runner::run::Options;
use scenarios_spec::folder::SCENARIO;
use scenarios_spec::{ClientSpec, RunSpec};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How often a command may fail after a fault that Kafka's clients cannot hide from it.
const RESTARTS: u32 = 3;

/// Drawn faults end by themselves. Kills skip so much time that the end of a shorter scenario would heal later faults.
const DURATION: SimDuration = SimDuration::from_secs(600);

#[derive(Clone)]
pub struct Hunter {
    /// The application with its scenario. Its seed is the number of the campaign.
    pub base: RunSpec,
    /// Where the folders of runs go.
    pub dir: PathBuf,
    pub jobs: usize,
    /// Faults may end the command, which then starts again.
    pub may_restart: bool,
    /// A Java application may get the agent.
    pub may_delay_threads: bool,
    /// The number of the signal that has arrived, or 0.
    pub signal: Arc<AtomicUsize>,
    /// The real time after which a failure is not reduced any further.
    pub deadline: Duration,
}

/// One run of the application in this process.
pub struct Attempt {
    pub spec: RunSpec,
    pub run: Finished,
}

impl Hunter {
    fn is_interrupted(&self) -> bool {
        self.signal.load(Ordering::Relaxed) != 0
    }

    /// The number of instances inside the simulated world; 0 in real time.
    fn guests(&self) -> u32 {
        if let ClientKind::Guests(instances) = self.base.clients.kind() { instances } else { 0 }
    }

    pub fn folder(&self, seed: u64) -> PathBuf {
        self.dir.join(format!("{}-{seed:016x}", self.base.scenario.name))
    }

    /// The run with these faults only. Its command names the scenario in its folder.
    pub fn spec(&self, seed: u64, steps: Vec<Step>) -> RunSpec {
        // The application cannot use the time of a long outage.
        let outage_of = |step: &Step| match &step.action {
            Action::HoldRequests(fault) => fault.lasts.filter(|time| time.0 == lengths::LONG_OUTAGE),
            Action::RefuseRequests(fault) => fault.lasts,
            _ => None,
        };
        let outage: Duration = steps.iter().filter_map(outage_of).map(|time| time.0).sum();
        let is_fatal = |step: &Step| match &step.action {
            Action::RefuseRequests(fault) => !fault.error.is_retriable(),
            Action::PauseCommand(fault) | Action::IsolateCommand(fault) => {
                self.guests() > 0 && fault.lasts == Some(lengths::BEYOND_SESSION)
            }
            action => matches!(action, Action::SkipTime(_) | Action::Rebalance(_)),
        };
        // Each start during an outage can fail again.
        let during_outage = (outage.as_secs() / AFTER_FAILURE.as_secs()) as u32;
        let restarts = if steps.iter().any(is_fatal) || !outage.is_zero() { RESTARTS + during_outage } else { 0 };

        let mut clients = self.base.clients.clone();
        let allow = |own_restarts: &mut u32, time_limit: &mut Duration| {
            (*own_restarts, *time_limit) = (restarts.max(*own_restarts), MAX_TIME_LIMIT.min(*time_limit + outage));
        };
        if let ClientSpec::RealTime(service) = &mut clients {
            let service = Arc::make_mut(service);
            allow(&mut service.restarts, &mut service.time_limit);
        } else if let ClientSpec::Simulated(application) = &mut clients {
            let options = &mut Arc::make_mut(application).options;
            allow(&mut options.restarts, &mut options.time_limit);
        }

        let mut scenario = Scenario { steps, nemesis: Vec::new(), ..self.base.scenario.clone() };
        (scenario.run.duration, scenario.run.seed) = (scenario.run.duration.max(DURATION), Some(seed));
        scenario.expect.marks.clear();
        let file = self.folder(seed).join(SCENARIO);
        RunSpec { clients, bug: self.base.bug, ..RunSpec::new(&file.to_string_lossy(), scenario, seed) }
    }

    /// # Errors
    /// The machine has failed.
    pub fn attempt(&self, spec: RunSpec) -> Result<Attempt, String> {
        let logs = scenarios_runner::logs::unfinished(&self.dir, &spec.scenario.name, spec.seed);
        let run = spec.try_run(&Options { guest_logs: Some(logs.clone()), ..Options::default() }, &|_| {})?;
        if !self.is_interrupted() {
            let _ = std::fs::remove_dir_all(logs);
        }
        Ok(Attempt { spec, run })
    }
}

pub struct Draws {
    hunter: Hunter,
    /// Those of run 0.
    requests: BTreeMap<ApiKey, u64>,
    system: services::System,
    /// Run 0 has started a JVM, and the agent is there.
    delays_threads: bool,
    /// For each kind of failure, the run of this process with the fewest faults.
    failed: Mutex<BTreeMap<String, Attempt>>,
}

impl Draws {
    pub fn new(hunter: Hunter, without_faults: &Finished) -> Self {
        let mut system =
            services::System { conversations: without_faults.conversations.clone(), supervised: Vec::new() };
        if let ClientSpec::Simulated(application) = &hunter.base.clients {
            let supervised = application.members.iter().filter(|member| member.role == Role::Service);
            system.supervised.extend(supervised.filter_map(|member| member.service.clone()));
            system.supervised.dedup();
        }
        let mut files = without_faults.report.timeline.guests.iter().flat_map(|guests| guests.inputs.files.keys());
        let delays_threads = hunter.may_delay_threads
            && files.any(|path| path.ends_with("/libjvm.so"))
            && scenarios_agent::jar().is_ok();
        Draws { hunter, system, delays_threads, requests: without_faults.requests.clone(), failed: Mutex::default() }
    }

    fn failed(&self) -> MutexGuard<'_, BTreeMap<String, Attempt>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The whole run that shows a failure. `None` if it has crashed or hung, or if its seed gives another result now.
    fn witness(&self, Failure { signature, witness, .. }: &Failure) -> Option<Attempt> {
        if let Some(kept) = self.failed().remove(signature) {
            return Some(kept);
        }

        // A worker has sent only its record. The user wants the files even after Ctrl+C.
        let mut spec = witness.fingerprint.map(|_| self.spec(witness.k))?;
        if let ClientSpec::Simulated(application) = &mut spec.clients {
            Arc::make_mut(application).signal = Arc::default();
        }
        let again = Hunter { signal: Arc::default(), ..self.hunter.clone() }.attempt(spec).ok()?;
        (again.signature() == *signature).then_some(again)
    }
}

impl Source for Draws {
    /// The scenario's own faults together with drawn ones.
    fn spec(&self, k: u64) -> RunSpec {
        let Draws { hunter, requests, system, .. } = self;
        let (seed, scenario) = (seed_of(hunter.base.seed, k), &hunter.base.scenario);
        let Some(turn) = k.checked_sub(1) else { return hunter.spec(seed, Vec::new()) };

        let mut steps = scenarios_runner::run::schedule(scenario, seed).written_into(scenario).steps;
        if !steps.is_empty() {
            let (trigger, action) = (Trigger::At(scenario.run.duration), Action::Heal(NoArguments {}));
            steps.push(Step { trigger, action, required: false });
        }
        steps.extend(draw::steps(seed, turn, (requests, system), hunter.may_restart, hunter.guests()));
        if self.delays_threads {
            steps.extend(draw::thread_delays(seed, turn));
        }
        if scenario.cluster.software.has_upgrade() && !scenario.actions().any(|action| action.is_upgrade()) {
            steps.extend(draw::upgrade(seed, requests));
        }
        steps.iter_mut().for_each(|step| step.required = false);
        hunter.spec(seed, steps)
    }

    fn complete(&self, record: &mut Record, spec: &RunSpec, run: Option<Finished>) {
        // Only the runs that are kept get the file that their command names.
        record.reproduce.clear();
        record.drawn_faults = Some(spec.scenario.steps.len());

        let Some((problem, run)) = record.problem.as_ref().zip(run) else { return };
        let (mut failed, signature) = (self.failed(), record.signature(problem));
        // The seed decides between equals, so that the order in which runs end does not.
        let rank = |spec: &RunSpec| (spec.scenario.steps.len(), spec.seed);
        if failed.get(&signature).is_none_or(|known| rank(spec) < rank(&known.spec)) {
            failed.insert(signature, Attempt { spec: spec.clone(), run });
        }
    }
}
