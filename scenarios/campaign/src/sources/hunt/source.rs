//! The runs of a hunt.

use super::faults::durations::{FAILOVER, HIDDEN};
use super::faults::schedule;
use super::faults::services::System;
use super::faults::timing::Subject;
use super::{Attempt, DURATION, Hunter};
use crate::engine::{Done, Ending, Failure, Record, Source, seed_of};
use crate::sources::corpus::Choice;
use broker_types::lean::LeanMap;
use broker_wire::ApiKey;
use reports::AssumptionKind::NotSearched;
use scenarios_application::Finished;
use scenarios_application::simulated::Role;
use scenarios_file::{Action, NoArguments, Scenario, Step, Trigger};
use scenarios_spec::{ClientSpec, RunSpec};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

/// A kept run with this many drawn faults gets no further ones.
const MAX_VARIED_STEPS: usize = 6;

const SPARED: &str =
    "No fault was aimed at the fetch of committed offsets, because librdkafka can hang after that (its issue 5586).";

/// The runs with one kind of traffic.
struct Lane {
    hunter: Hunter,
    /// From its own run without faults, which is done when it is first needed. `None` if that run has not passed.
    subject: OnceLock<Option<Subject>>,
    /// That run, if it has not passed. The next run of the lane counts as this one.
    unreported: Mutex<Option<Attempt>>,
}

impl Lane {
    fn without_faults(&self) -> RunSpec {
        self.hunter.spec(seed_of(self.hunter.base.seed, 0), Vec::new())
    }

    fn subject(&self) -> Option<&Subject> {
        let measure = || {
            let attempt = self.hunter.attempt(self.without_faults()).ok()?;
            if !attempt.record(0).is_failure() {
                return Some(subject_of(&self.hunter, &attempt.run));
            }
            if !self.hunter.is_interrupted() {
                *lock(&self.unreported) = Some(attempt);
            }
            None
        };
        self.subject.get_or_init(measure).as_ref()
    }
}

impl Attempt {
    fn record(&self, k: u64) -> Record {
        let ending = Ending::Judged(self.run.report.clone().into());
        let mut record = Record::from(&Done::of(k, &self.spec, ending, Duration::ZERO));
        record.add_spec(&self.spec);
        record
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn subject_of(hunter: &Hunter, without_faults: &Finished) -> Subject {
    let mut system = System { conversations: without_faults.conversations.clone(), ..System::default() };
    if let ClientSpec::Simulated(application) = &hunter.base.clients {
        let supervised = application.members.iter().filter(|member| member.role == Role::Service);
        let containers = supervised.clone().filter(|member| member.image().is_some());
        system.containers.extend(containers.filter_map(|member| member.service.clone()));
        system.supervised.extend(supervised.filter_map(|member| member.service.clone()));
        system.supervised.dedup();
    }

    let Scenario { name, mut cluster, topics, run, .. } = hunter.base.scenario.clone();
    cluster.config.retain(|key, _| ["min.insync.replicas", "remote.log.storage.system.enable"].contains(&key.as_str()));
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
    let shapes = hunter.shapes(without_faults);
    Subject { profile: without_faults.profile.clone(), system, scenario, shapes, may_restart, is_simulated, longest }
}

pub struct Draws {
    /// The first one has the traffic of the command line.
    lanes: Vec<Lane>,
    kinds: Vec<&'static str>,
    /// Run 0 has started a JVM, and the agent is there.
    delays_threads: bool,
    unsearched: Vec<reports::Assumption>,
    /// For each kind of failure, the run of this process with the fewest faults.
    failed: Mutex<LeanMap<String, Attempt>>,
}

impl Draws {
    pub fn new(mut hunter: Hunter, without_faults: &Finished) -> Self {
        // A run that has failed may have had no chance to commit.
        if without_faults.report.verdict == checker::Verdict::Pass {
            hunter.add_groups_without_commits(&without_faults.profile.groups_without_commits);
        }

        let mut files = without_faults.report.timeline.guests.iter().flat_map(|guests| guests.inputs.files.keys());
        let has_java = files.any(|path| path.ends_with("/libjvm.so"));
        let lack = match () {
            () if !has_java => None,
            () if !hunter.may_delay_threads => Some("--no-agent turns it off"),
            () => scenarios_agent::jar().err().map(String::as_str),
        };
        let of_threads = lack.map(|why| {
            NotSearched.decisive(format!(
                "Races and deadlocks of Java threads were not searched. That needs the Java agent, but {why}."
            ))
        });

        let subject = subject_of(&hunter, without_faults);
        let others = hunter.with_other_traffic(&without_faults.profile);
        let spared = subject.spares_offset_fetch().then(|| NotSearched.decisive(SPARED.to_owned()));
        let mut unsearched = super::faults::cluster::unsearched(&subject.scenario, &without_faults.report.timeline);
        unsearched.extend(of_threads.into_iter().chain(spared).chain(others.as_ref().err().cloned()));
        let kinds = schedule::kinds(&subject);

        let lane = |hunter, subject| Lane { hunter, subject, unreported: Mutex::default() };
        let mut lanes = vec![lane(hunter, Some(subject).into())];
        lanes.extend(others.into_iter().flatten().map(|hunter| lane(hunter, OnceLock::new())));
        Draws { lanes, kinds, delays_threads: has_java && lack.is_none(), unsearched, failed: Mutex::default() }
    }

    fn lane_of(&self, scenario: &Scenario) -> &Lane {
        self.lanes.iter().find(|lane| lane.hunter.base.scenario.tags == scenario.tags).unwrap_or(&self.lanes[0])
    }

    /// The one with the traffic of this run.
    pub(super) fn hunter_of(&self, spec: &RunSpec) -> &Hunter {
        &self.lane_of(&spec.scenario).hunter
    }

    /// Adds an episode to most kept runs, but none that needs further restarts or time, or that may lose a second page cache.
    fn vary(&self, kept: Scenario, seed: u64) -> RunSpec {
        let lane @ Lane { hunter, .. } = self.lane_of(&kept);
        let Some(subject) = lane.subject() else { return lane.without_faults() };
        let (mut steps, more) = (kept.steps, schedule::steps(seed, seed >> 32, subject));

        let loses_pages = steps.iter().chain(&more).any(|step| matches!(step.action, Action::PowerLoss(_)));
        let has_room = steps.len() < hunter.base.scenario.steps.len() + MAX_VARIED_STEPS;
        if has_room && !loses_pages && !more.iter().any(|step| hunter.may_end_command(step)) {
            steps.extend(more.into_iter().map(|step| Step { required: false, ..step }));
        }
        hunter.spec(seed, steps)
    }

    /// The whole run that shows a failure. `None` if it has crashed or hung, or if its seed gives another result now.
    pub(super) fn witness(&self, Failure { signature, witness, .. }: &Failure) -> Option<Attempt> {
        if let Some(kept) = lock(&self.failed).remove(signature) {
            return Some(kept);
        }

        // A worker has sent only its record. The user wants the files even after Ctrl+C.
        let mut spec = witness.fingerprint.map(|_| self.spec(witness.k))?;
        if let ClientSpec::Simulated(application) = &mut spec.clients {
            Arc::make_mut(application).signal = Arc::default();
        }
        let again = Hunter { signal: Arc::default(), ..self.hunter_of(&spec).clone() }.attempt(spec).ok()?;
        (again.signature() == *signature).then_some(again)
    }
}

impl Source for Draws {
    /// The scenario's own faults together with drawn ones.
    fn spec(&self, k: u64) -> RunSpec {
        let hunter = &self.lanes[0].hunter;
        let seed = seed_of(hunter.base.seed, k);
        let scenario = &hunter.base.scenario;
        if k == 0 {
            return hunter.spec(seed, Vec::new());
        }
        let turn = match hunter.guide.as_ref().map(|guide| guide.choose(k)) {
            Some(Choice::Vary(entry)) => return self.vary(entry.scenario(), seed),
            Some(Choice::Blind(nth)) => nth.saturating_sub(1),
            // A hunt has no starting points.
            Some(Choice::Start(_)) => seed >> 32,
            None => k - 1,
        };

        let lane = &self.lanes[schedule::traffic(turn, self.lanes.len())];
        let Some(subject) = lane.subject() else { return lane.without_faults() };

        let mut steps = scenarios_runner::phases::schedule(scenario, seed).written_into(scenario).steps;
        if !steps.is_empty() {
            let trigger = Trigger::At(scenario.run.duration);
            let action = Action::Heal(NoArguments {});
            steps.push(Step { trigger, action, required: false });
        }
        steps.extend(schedule::steps(seed, turn, subject));
        if self.delays_threads {
            steps.extend(schedule::thread_delays(seed, turn));
        }
        if scenario.cluster.software.has_upgrade() && !scenario.actions().any(|action| action.is_upgrade()) {
            steps.extend(schedule::upgrade(seed, subject));
        }
        steps.iter_mut().for_each(|step| step.required = false);
        lane.hunter.spec(seed, steps)
    }

    fn complete(&self, record: &mut Record, spec: &RunSpec, mut run: Option<Finished>) {
        // In real time, a second run without faults can pass.
        let Lane { hunter, unreported, .. } = self.lane_of(&spec.scenario);
        if let Some(attempt) = lock(unreported).take() {
            *record = Record { dependencies: std::mem::take(&mut record.dependencies), ..attempt.record(record.k) };
            run = Some(attempt.run);
        }

        let drawn =
            spec.scenario.steps.iter().map(|step| step.action.word()).filter(|word| !["heal", "check"].contains(word));
        for kind in self.kinds.iter().copied().chain(drawn) {
            record.met_work.entry(kind.to_owned()).or_default();
        }

        // Only the runs that are kept get the file that their command names.
        record.reproduce.clear();
        record.assumptions.extend(self.unsearched.clone());
        if hunter.guests() == 0 {
            let text = "Races of threads and power losses of the application were not searched; --simulated does that.";
            record.assumptions.push(NotSearched.minor(text.to_owned()));
        }
        record.drawn_faults = Some(spec.scenario.steps.len());
        hunter.guide.iter().for_each(|guide| guide.ended(record, Some(&spec.scenario)));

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
