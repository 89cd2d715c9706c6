//! The runs of a hunt.

use super::faults::durations::{FAILOVER, HIDDEN};
use super::faults::schedule;
use super::faults::services::System;
use super::faults::timing::Subject;
use super::{Attempt, DURATION, Hunter};
use crate::engine::{Failure, Keeping, Reduction, Source};
use crate::plan::{Identity, Kind, declared, seed_of};
use crate::record::{Record, VariantFile};
use broker_types::lean::LeanMap;
use broker_wire::ApiKey;
use reports::NoteKind::NotSearched;
use scenarios_application::Finished;
use scenarios_file::{Action, NoArguments, Scenario, Step, Trigger};
use scenarios_program::{Error, Result};
use scenarios_runner::phases::{BUG_OF_TRIAL, Options};
use scenarios_spec::{ClientSpec, RunSpec};
use scenarios_system::Role;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

const SPARED: &str =
    "No fault was aimed at the fetch of committed offsets, because librdkafka can hang after that (its issue 5586).";

/// The source of `trial hunt`.
pub struct Hunt {
    hunter: Hunter,
    /// The number of runs with and without the faults of each failure.
    tries: u64,
    /// Run 0 decides what these are.
    faulty_runs: OnceLock<FaultyRuns>,
}

impl Hunt {
    pub fn new(hunter: Hunter, tries: u64) -> Self {
        Hunt { hunter, tries, faulty_runs: OnceLock::new() }
    }

    fn faulty_runs(&self) -> &FaultyRuns {
        self.faulty_runs.get().expect("the engine begins with the first run")
    }
}

impl Source for Hunt {
    fn spec(&self, k: u64) -> RunSpec {
        self.faulty_runs().spec(k)
    }

    fn description(&self, plan: &Identity) -> String {
        let count = plan.own_runs().map_or("runs".to_owned(), |runs| (runs - 1).to_string());
        format!("one run without faults, then {count} with injected faults")
    }

    fn identify(&self, plan: &mut Identity) {
        plan.kind = Kind::Hunt;
        plan.declared = declared::of(&self.hunter.base.scenario);
    }

    fn arguments(&self) -> String {
        let Hunter { base, may_restart, may_shape_input, may_delay_threads, .. } = &self.hunter;
        // The path of their Kafka may differ between shards.
        let (_, arguments) = RunSpec { scenario: Scenario::default(), ..base.clone() }.command_around_name();
        format!("{may_restart} {may_shape_input} {may_delay_threads} {arguments}")
    }

    fn clients(&self) -> ClientSpec {
        self.hunter.base.clients.clone()
    }

    fn first_run(&self) -> Result<Option<(RunSpec, Finished)>> {
        let without_faults = self.hunter.spec(seed_of(self.hunter.base.seed, 0), Vec::new());
        let Attempt { spec, mut run } = self.hunter.attempt(without_faults).map_err(Error::Machine)?;
        if run.report.verdict_as_simulated() == checker::Verdict::Pass
            && let Some(unnoticed) = spec.control(&Options::default()).map_err(Error::Machine)?
        {
            run.report.notes.requirements.add(unnoticed);
            run.report.conclude();
        }
        self.faulty_runs.get_or_init(|| FaultyRuns::new(self.hunter.clone(), &run));
        Ok(Some((spec, run)))
    }

    fn complete(&self, record: &mut Record, spec: &RunSpec, run: Option<Finished>) {
        self.faulty_runs().complete(record, spec, run);
    }

    fn keep(&self, failure: &Failure, keeping: &Keeping<'_>) -> Result<Option<Reduction>> {
        // The machine can have failed in run 0 of a resumed shard.
        self.faulty_runs.get().map(|runs| runs.shrink(failure, self.tries, keeping)).transpose()
    }
}

/// The runs with one kind of traffic.
struct Lane {
    hunter: Hunter,
    /// From its own run without faults, which is done when it is first needed. `None` if that run has not passed, and
    /// an error if the machine could not do that run.
    subject: OnceLock<Result<Option<Subject>, String>>,
    /// That run, if it has not passed. The next run of the lane counts as this one.
    unreported: Mutex<Option<Attempt>>,
}

impl Lane {
    fn without_faults(&self) -> RunSpec {
        self.hunter.spec(seed_of(self.hunter.base.seed, 0), Vec::new())
    }

    fn subject(&self) -> &Result<Option<Subject>, String> {
        self.subject.get_or_init(|| {
            let attempt = self.hunter.attempt(self.without_faults())?;
            if !self.hunter.record(0, &attempt).is_open_failure() {
                return Ok(Some(subject_of(&self.hunter, &attempt.run)));
            }
            if !self.hunter.is_interrupted() {
                *lock(&self.unreported) = Some(attempt);
            }
            Ok(None)
        })
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_power_loss(step: &Step) -> bool {
    matches!(step.action, Action::PowerLoss(_))
}

fn subject_of(hunter: &Hunter, without_faults: &Finished) -> Subject {
    let mut system = System { conversations: without_faults.conversations.clone(), ..System::default() };
    system.http_conversations.clone_from(&without_faults.http_conversations);
    if let ClientSpec::Simulated(application) = &hunter.base.clients {
        let supervised = application.deployment.members.iter().filter(|member| member.role == Role::Service);
        let containers = supervised.clone().filter(|member| member.image().is_some());
        system.containers.extend(containers.filter_map(|member| member.service.clone()));
        system.supervised.extend(supervised.filter_map(|member| member.service.clone()));
        system.supervised.dedup();
    }

    let Scenario { name, mut cluster, topics, run, .. } = hunter.base.scenario.clone();
    let relevant = ["min.insync.replicas", "unclean.leader.election.enable", "remote.log.storage.system.enable"];
    cluster.config.retain(|key, _| relevant.contains(&key.as_str()));
    let mut scenario = Scenario { name, cluster, topics, ..Scenario::default() };
    scenario.run.duration = run.duration.max(DURATION);

    let may_restart = hunter.may_restart;
    let is_simulated = hunter.guests() > 0;
    let longest = match () {
        () if may_restart && is_simulated => Duration::MAX,
        // A member that loses its session repeats its work, as after a kill.
        () if !may_restart && without_faults.requests.contains_key(&ApiKey::OffsetFetch) => HIDDEN,
        () => FAILOVER,
    };
    Subject {
        profile: without_faults.profile.clone(),
        system,
        scenario,
        shapes: hunter.shapes(without_faults),
        growth: hunter.growth(without_faults),
        campaign: hunter.base.seed,
        may_restart,
        is_simulated,
        longest,
    }
}

/// The runs with faults, which aim at what the application did without any.
pub(super) struct FaultyRuns {
    /// The first one has the traffic of the command line.
    lanes: Vec<Lane>,
    kinds: Vec<&'static str>,
    /// Run 0 has started a JVM, and the agent is there.
    delays_threads: bool,
    unsearched: Vec<reports::Note>,
    /// For each kind of failure, the run of this process with the fewest faults.
    failed: Mutex<LeanMap<String, Attempt>>,
}

impl FaultyRuns {
    /// What the faults of a lane aim at. If the machine failed in the lane's own run without faults, they aim at what
    /// run 0 has shown. Otherwise the lane's runs would count, although they had no faults.
    fn subject_for<'a>(&'a self, lane: &'a Lane) -> Option<&'a Subject> {
        lane.subject().as_ref().or(self.lanes[0].subject().as_ref()).ok()?.as_ref()
    }

    fn new(mut hunter: Hunter, without_faults: &Finished) -> Self {
        // A run that has failed may have had no chance to commit.
        if without_faults.report.verdict_as_simulated() == checker::Verdict::Pass {
            hunter.add_groups_without_commits(&without_faults.profile.groups_without_commits);
        }

        let mut files = without_faults.report.run.guests.iter().flat_map(|guests| guests.inputs.files.keys());
        let has_java = files.any(|path| path.ends_with("/libjvm.so"));
        let lack = match () {
            () if !has_java => None,
            () if !hunter.may_delay_threads => Some("--no-agent turns it off"),
            () => scenarios_agent::jar().err().map(String::as_str),
        };
        let of_threads = lack.map(|why| {
            NotSearched.note(format!(
                "Races and deadlocks of Java threads were not searched. That needs the Java agent, but {why}."
            ))
        });

        let subject = subject_of(&hunter, without_faults);
        let others = hunter.with_other_traffic(&without_faults.profile);
        let spared = subject.spares_offset_fetch().then(|| NotSearched.note(SPARED));
        let unsearched = of_threads.into_iter().chain(spared).chain(others.as_ref().err().cloned()).collect();
        let kinds = schedule::kinds(&subject);

        let lane = |hunter, subject| Lane { hunter, subject, unreported: Mutex::default() };
        let mut lanes = vec![lane(hunter, Ok(Some(subject)).into())];
        lanes.extend(others.into_iter().flatten().map(|hunter| lane(hunter, OnceLock::new())));
        FaultyRuns { lanes, kinds, delays_threads: has_java && lack.is_none(), unsearched, failed: Mutex::default() }
    }

    fn lane_of(&self, scenario: &Scenario) -> &Lane {
        self.lanes.iter().find(|lane| lane.hunter.base.scenario.tags == scenario.tags).unwrap_or(&self.lanes[0])
    }

    /// The one with the traffic of this run.
    pub(super) fn hunter_of(&self, spec: &RunSpec) -> &Hunter {
        &self.lane_of(&spec.scenario).hunter
    }

    /// The whole run that shows a failure. `None` if it has crashed or hung, or if its seed gives another result now.
    pub(super) fn failing_attempt(&self, Failure { signature, run, .. }: &Failure) -> Option<Attempt> {
        if let Some(kept) = lock(&self.failed).remove(signature) {
            return Some(kept);
        }

        // A worker has sent only its record. The user wants the files even after Ctrl+C.
        let mut spec = run.fingerprint.map(|_| self.spec(run.k))?;
        if let ClientSpec::Simulated(application) = &mut spec.clients {
            Arc::make_mut(application).signal = Arc::default();
        }
        let hunter = Hunter { signal: Arc::default(), ..self.hunter_of(&spec).clone() };
        let again = hunter.attempt(spec).ok()?;
        let record = hunter.record(run.k, &again);
        record.problem.as_ref().is_some_and(|problem| record.signature(problem) == *signature).then_some(again)
    }

    /// The scenario's own faults together with drawn ones.
    pub(super) fn spec(&self, k: u64) -> RunSpec {
        let hunter = &self.lanes[0].hunter;
        let seed = seed_of(hunter.base.seed, k);
        let scenario = &hunter.base.scenario;
        if k == 0 {
            return hunter.spec(seed, Vec::new());
        }

        let turn = k - 1;
        let lane = &self.lanes[schedule::traffic(turn, self.lanes.len())];
        let Some(subject) = self.subject_for(lane) else { return lane.without_faults() };

        // Without eligible leader replicas, safe settings survive a power loss only if the other brokers stay in sync.
        let drawn = schedule::steps(seed, turn, subject);
        let loses_pages = drawn.iter().any(is_power_loss);
        let mut steps = scenarios_runner::phases::schedule(scenario, seed).written_into(scenario).steps;
        if loses_pages {
            steps.clear();
        }
        if !steps.is_empty() {
            let trigger = Trigger::At(scenario.run.duration);
            let action = Action::Heal(NoArguments {});
            steps.push(Step { trigger, action, required: false });
        }
        steps.extend(drawn);
        if self.delays_threads {
            steps.extend(schedule::thread_delays(seed, turn));
        }
        if scenario.cluster.software.has_upgrade()
            && !loses_pages
            && !scenario.actions().any(|action| action.is_upgrade())
        {
            steps.extend(schedule::upgrade(seed, subject));
        }
        steps.iter_mut().for_each(|step| step.required = false);
        lane.hunter.spec(seed, steps)
    }

    fn complete(&self, record: &mut Record, spec: &RunSpec, mut run: Option<Finished>) {
        // In real time, a second run without faults can pass.
        let Lane { hunter, unreported, .. } = self.lane_of(&spec.scenario);
        if let Some(attempt) = lock(unreported).take() {
            *record =
                Record { dependencies: std::mem::take(&mut record.dependencies), ..hunter.record(record.k, &attempt) };
            run = Some(attempt.run);
        }

        if record.is_bug_of_trial {
            let why = record.problem.take().map(|problem| problem.why).unwrap_or_default();
            record.fail(&checker::Verdict::Inconclusive.to_string(), format!("{BUG_OF_TRIAL} {why}"));
            record.violated.clear();
        }
        record.exercised = super::own_faults::exercised(&hunter.base.scenario, spec, record);
        let drawn =
            spec.scenario.steps.iter().map(|step| step.action.word()).filter(|word| !["heal", "check"].contains(word));
        for kind in self.kinds.iter().copied().chain(drawn) {
            record.met_work.entry(kind.to_owned()).or_default();
        }

        // The command of a run names the file of its faults, which is saved if a report shows that command.
        record.reproduce.clear();
        record.file = Some(VariantFile::of(spec));
        record.notes.extend(self.unsearched.clone());
        if hunter.guests() == 0 {
            let text = "Races of threads and power losses of the application are not searched in real time.";
            record.notes.push(NotSearched.note(text));
        }
        record.drawn_faults = Some(spec.scenario.steps.len());

        let Some((problem, run)) = record.problem.as_ref().zip(run) else { return };
        let mut failed = lock(&self.failed);
        let signature = record.signature(problem);
        // The seed decides between equals, so that the order in which runs end does not.
        let rank = |spec: &RunSpec| (spec.scenario.steps.len(), spec.seed);
        if failed.get(&signature).is_none_or(|known| rank(spec) < rank(&known.spec)) {
            failed.insert(signature, Attempt { spec: spec.clone(), run });
        }
    }
}
