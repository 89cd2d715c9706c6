//! Generates faults for an application, as the source of a campaign.
//!
//! Run 0 has no faults, and each shard begins with it. The others aim their faults at what the application does without any, under
//! their [input rate](input_rates).

mod faults;
mod input_rates;
mod input_shapes;
mod own_faults;
mod shrink;
mod source;
mod topic_growth;

pub use source::Hunt;

use crate::baseline::KnownFailures;
use crate::record::{Done, Ending, Record};
use crate::swarm::faults::last_replica::{self, Weakness};
use scenarios_application::{AFTER_FAILURE, Finished, Goal, MAX_TIME_LIMIT};
use scenarios_file::{Action, ClientKind, OUTSIDE_ACTIONS, Scenario, SimDuration, Step};
use scenarios_runner::phases::Options;
use scenarios_spec::folder::SCENARIO;
use scenarios_spec::{ClientSpec, RunSpec};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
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
    /// The input may get the offsets of a topic in production.
    pub may_shape_input: bool,
    /// A Java application may get the agent.
    pub may_delay_threads: bool,
    /// The number of the signal that has arrived, or 0.
    pub signal: Arc<AtomicUsize>,
    /// The real time after which a failure is not reduced any further.
    pub deadline: Duration,
    pub known_failures: KnownFailures,
}

/// One run of the application in this process.
struct Attempt {
    spec: RunSpec,
    run: Finished,
}

impl Hunter {
    fn is_interrupted(&self) -> bool {
        self.signal.load(Ordering::Relaxed) != 0
    }

    /// The number of instances inside the simulated world; 0 in real time.
    fn guests(&self) -> u32 {
        if let ClientKind::Guests(instances) = self.base.clients.kind() { instances } else { 0 }
    }

    fn goal(&self) -> Option<&Goal> {
        match &self.base.clients {
            ClientSpec::Simulated(application) => Some(&application.options.goal),
            ClientSpec::RealTime(service) => Some(&service.goal),
            _ => None,
        }
    }

    /// The flags describe the goal in the line that repeats a run.
    fn goal_with_flags(&mut self) -> Option<(&mut Goal, &mut Vec<String>)> {
        Some(match &mut self.base.clients {
            ClientSpec::Simulated(application) => {
                let options = &mut Arc::make_mut(application).options;
                (&mut options.goal, &mut options.copy_flags)
            }
            ClientSpec::RealTime(service) => {
                let service = Arc::make_mut(service);
                (&mut service.goal, &mut service.copy_flags)
            }
            _ => return None,
        })
    }

    /// Otherwise each restart would give these groups a position that they never have in production.
    fn add_groups_without_commits(&mut self, groups: &[String]) {
        let Some((goal, flags)) = self.goal_with_flags() else { return };
        for group in groups {
            if !goal.groups_without_commits.contains(group) {
                goal.groups_without_commits.push(group.clone());
                flags.push(format!("--never-commits={group}"));
            }
        }
    }

    fn folder(&self, seed: u64) -> PathBuf {
        self.dir.join(format!("{}-{seed:016x}", self.base.scenario.name))
    }

    /// How long a fault can keep the application from working, if clients may give up in that time.
    fn outage_of(&self, step: &Step) -> Option<Duration> {
        let (own, word) = (&self.base.scenario, step.action.word());
        let is_own = own.steps.iter().any(|other| other.action == step.action)
            || own.nemesis.iter().any(|rule| rule.pool().word == word);

        let length = match &step.action {
            Action::HoldRequests(fault) => {
                return Some(fault.lasts?.0).filter(|time| *time == faults::durations::LONG_OUTAGE);
            }
            Action::RefuseRequests(fault) => return Some(fault.lasts?.0),
            Action::RefuseConnections(fault) | Action::IgnoreConnections(fault) if !is_own => fault.lasts?,
            // The user's limits stay exact for the user's faults.
            _ if is_own || OUTSIDE_ACTIONS.contains(&word) => return None,
            Action::DelayRequest(fault) | Action::DelayResponse(fault) => fault.by,
            other => other.lasts()?,
        };
        (length.0 > faults::durations::HIDDEN).then_some(length.0)
    }

    /// Whether Kafka's clients cannot hide this fault from the application.
    fn may_end_command(&self, step: &Step) -> bool {
        let is_fatal = match &step.action {
            Action::RefuseRequests(_) => faults::application::is_fatal(step),
            Action::PauseCommand(fault) | Action::IsolateCommand(fault) => {
                self.guests() > 0
                    && [faults::durations::BEYOND_SESSION, faults::durations::WITHIN_TRANSACTION]
                        .map(Some)
                        .contains(&fault.lasts)
            }
            action => matches!(action, Action::SkipTime(_) | Action::Rebalance(_)),
        };
        is_fatal || self.may_restart && self.outage_of(step).is_some_and(|time| !time.is_zero())
    }

    /// The run with these faults only. Its command names the scenario in its folder.
    fn spec(&self, seed: u64, steps: Vec<Step>) -> RunSpec {
        // The application cannot use the time of a long outage.
        let outage: Duration = steps.iter().filter_map(|step| self.outage_of(step)).sum();

        // Each start during an outage can fail again.
        let during_outage = (outage.as_secs() / AFTER_FAILURE.as_secs()) as u32;
        // Each of several errors can end another process.
        let errors = steps.iter().filter(|step| faults::application::is_fatal(step)).count() as u32;
        let allowed = RESTARTS + errors.saturating_sub(1) + during_outage;
        let restarts = if steps.iter().any(|step| self.may_end_command(step)) { allowed } else { 0 };

        let mut clients = self.base.clients.clone();
        let allow = |own_restarts: &mut u32, time_limit: &mut Duration| {
            (*own_restarts, *time_limit) =
                (restarts.max(*own_restarts), MAX_TIME_LIMIT.min(*time_limit + Duration::from_secs(outage.as_secs())));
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
        if faults::cluster::weaknesses(&scenario).contains(&Weakness::LowMinimum) {
            last_replica::shorten_write_back(&mut scenario);
        }
        let file = self.folder(seed).join(SCENARIO);
        RunSpec { clients, bug: self.base.bug, ..RunSpec::new(&file.to_string_lossy(), scenario, seed) }
    }

    /// The record of an attempt, with the decision about its accepted failures.
    fn record(&self, k: u64, Attempt { spec, run }: &Attempt) -> Record {
        let mut record = Record::from(&Done::of(k, spec, Ending::Judged(run.report.clone().into()), Duration::ZERO));
        record.add_spec(spec);
        self.known_failures.accept(&mut record);
        record
    }

    /// # Errors
    /// The machine has failed.
    fn attempt(&self, spec: RunSpec) -> Result<Attempt, String> {
        let logs = scenarios_runner::logs::unfinished(&self.dir, &spec.scenario.name, spec.seed);
        let run = spec.try_run(&Options { guest_logs: Some(logs.clone()), ..Options::default() }, &|_| {})?;
        if !self.is_interrupted() {
            let _ = std::fs::remove_dir_all(logs);
        }
        Ok(Attempt { spec, run })
    }
}
