//! Draws faults for an application, as the [`Source`] of a campaign.
//!
//! Run 0 has no faults. The others aim theirs at the requests that the application has sent in it, so each shard begins with run 0.

mod draw;
mod lengths;
mod reduce;
mod services;

use crate::corpus::{Choice, Guide};
use crate::explore::{Failure, Record, Source, seed_of};
use broker_types::lean::LeanMap;
use broker_wire::ApiKey;
use reports::AssumptionKind::NotSearched;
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

/// A kept run with this many drawn faults gets no further ones.
const MAX_VARIED_STEPS: usize = 6;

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
    /// With `--corpus`.
    pub guide: Option<Arc<Guide>>,
}

/// One run of the application in this process.
pub struct Attempt {
    pub spec: RunSpec,
    pub run: Finished,
}

fn outage_of(step: &Step) -> Option<SimDuration> {
    match &step.action {
        Action::HoldRequests(fault) => fault.lasts.filter(|time| time.0 == lengths::LONG_OUTAGE),
        Action::RefuseRequests(fault) => fault.lasts,
        _ => None,
    }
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

    /// Whether Kafka's clients cannot hide this fault from the application.
    fn may_end_command(&self, step: &Step) -> bool {
        let is_fatal = match &step.action {
            Action::RefuseRequests(fault) => !fault.error.is_retriable(),
            Action::PauseCommand(fault) | Action::IsolateCommand(fault) => {
                self.guests() > 0 && fault.lasts == Some(lengths::BEYOND_SESSION)
            }
            action => matches!(action, Action::SkipTime(_) | Action::Rebalance(_)),
        };
        is_fatal || outage_of(step).is_some_and(|time| !time.0.is_zero())
    }

    /// Names all that decides which faults are valid. The code of the application is not a part of it, so a corpus outlives its changes.
    pub fn purpose(&self) -> String {
        let mut parts = vec![self.base.scenario.to_toml(), self.may_restart.to_string(), self.guests().to_string()];
        parts.extend(
            [self.base.scenario.cluster.software.has_upgrade(), self.may_delay_threads].map(|flag| flag.to_string()),
        );
        if let ClientSpec::Simulated(application) = &self.base.clients {
            parts.extend(application.members.iter().filter_map(|member| member.service.clone()));
        }
        format!("hunt {:016x}", xxhash_rust::xxh3::xxh3_64(parts.join("\n").as_bytes()))
    }

    /// The run with these faults only. Its command names the scenario in its folder.
    pub fn spec(&self, seed: u64, steps: Vec<Step>) -> RunSpec {
        // The application cannot use the time of a long outage.

        let outage: Duration = steps.iter().filter_map(outage_of).map(|time| time.0).sum();

        // Each start during an outage can fail again.
        let during_outage = (outage.as_secs() / AFTER_FAILURE.as_secs()) as u32;
        let restarts = if steps.iter().any(|step| self.may_end_command(step)) { RESTARTS + during_outage } else { 0 };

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
    /// Run 0 has started a JVM, but the agent is not there.
    unsearched: Option<reports::Assumption>,
    /// For each kind of failure, the run of this process with the fewest faults.
    failed: Mutex<LeanMap<String, Attempt>>,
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
        let has_java = files.any(|path| path.ends_with("/libjvm.so"));
        let lack = match () {
            () if !has_java => None,
            () if !hunter.may_delay_threads => Some("--no-agent turns it off"),
            () => scenarios_agent::jar().err().map(String::as_str),
        };
        let unsearched = lack.map(|why| {
            NotSearched.decisive(format!(
                "Races and deadlocks of Java threads were not searched. That needs the Java agent, but {why}."
            ))
        });

        let requests = without_faults.requests.clone();
        Draws {
            hunter,
            system,
            delays_threads: has_java && lack.is_none(),
            unsearched,
            requests,
            failed: Mutex::default(),
        }
    }

    fn failed(&self) -> MutexGuard<'_, LeanMap<String, Attempt>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds an episode to most kept runs, but none that needs further restarts or time.
    fn vary(&self, mut steps: Vec<Step>, seed: u64) -> Vec<Step> {
        let Draws { hunter, requests, system, .. } = self;
        let more = draw::steps(seed, seed >> 32, (requests, system), hunter.may_restart, hunter.guests());
        let has_room = steps.len() < hunter.base.scenario.steps.len() + MAX_VARIED_STEPS;
        if has_room && !more.iter().any(|step| hunter.may_end_command(step)) {
            steps.extend(more.into_iter().map(|step| Step { required: false, ..step }));
        }
        steps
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
        if k == 0 {
            return hunter.spec(seed, Vec::new());
        }
        let turn = match hunter.guide.as_ref().map(|guide| guide.choose(k)) {
            Some(Choice::Vary(entry)) => return hunter.spec(seed, self.vary(entry.scenario().steps, seed)),
            Some(Choice::Blind(nth)) => nth.saturating_sub(1),
            // A hunt has no starting points.
            Some(Choice::Start(_)) => seed >> 32,
            None => k - 1,
        };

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
        record.assumptions.extend(self.unsearched.clone());
        if self.hunter.guests() == 0 {
            let text = "Races of threads and power losses of the application were not searched; --simulated does that.";
            record.assumptions.push(NotSearched.minor(text.to_owned()));
        }
        record.drawn_faults = Some(spec.scenario.steps.len());
        self.hunter.guide.iter().for_each(|guide| guide.ended(record, Some(&spec.scenario)));

        let Some((problem, run)) = record.problem.as_ref().zip(run) else { return };
        let (mut failed, signature) = (self.failed(), record.signature(problem));
        // The seed decides between equals, so that the order in which runs end does not.
        let rank = |spec: &RunSpec| (spec.scenario.steps.len(), spec.seed);
        if failed.get(&signature).is_none_or(|known| rank(spec) < rank(&known.spec)) {
            failed.insert(signature, Attempt { spec: spec.clone(), run });
        }
    }
}
