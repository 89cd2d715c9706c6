//! Does the single runs of any campaign. What differs between campaigns is only their [`Source`].

use super::worker::{Job, Worker, Workers};
use crate::baseline::Gate;
use crate::engine::{COMPARED_ONE_IN, Done, Ending, Plan, Record};
use scenarios_application::Finished;
use scenarios_runner::bench::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::{ClientSpec, RunSpec};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Where the runs of a campaign come from.
pub trait Source: Send + Sync {
    fn spec(&self, k: u64) -> RunSpec;

    /// Adds what only the source knows about a run. It also gets a `run` that was done in this process.
    fn complete(&self, record: &mut Record, spec: &RunSpec, run: Option<Finished>);

    /// Adds what the source learns from further runs, for which it calls `run`.
    ///
    /// # Errors
    /// Returns the errors of the function `run`.
    fn follow_up(
        &self,
        _record: &mut Record,
        _spec: &RunSpec,
        _run: &dyn Fn(RunSpec) -> io::Result<Record>,
    ) -> io::Result<()> {
        Ok(())
    }

    /// Whether run `k` is always repeated in another process.
    fn is_compared(&self, _k: u64) -> bool {
        false
    }

    /// How many further seeds run `k` gets while it reaches its end without doing what its scenario is about.
    fn retries(&self, _k: u64) -> u64 {
        0
    }
}

/// The scenarios of a plan in turn. One of them can be the swarm.
pub struct Scenarios {
    pub plan: Arc<Plan>,
    pub clients: ClientSpec,
    /// Whether the first run of a scenario takes the seed in its file.
    pub own_seeds: bool,
}

impl Source for Scenarios {
    fn spec(&self, k: u64) -> RunSpec {
        let (spec, is_first) = (self.plan.spec(k), k < self.plan.scenarios.len() as u64);
        let seed = spec.scenario.run.seed.filter(|_| self.own_seeds && is_first).unwrap_or(spec.seed);
        RunSpec { seed, clients: self.clients.clone(), ..spec }
    }

    fn complete(&self, record: &mut Record, _: &RunSpec, _: Option<Finished>) {
        record.drawn = self.plan.run(record.k).0.is_swarm();
    }
}

/// Which runs are repeated in a new process, to see whether they are deterministic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Repeated {
    None,
    /// The failures, and a sample of the others.
    Some,
}

pub struct Executor {
    source: Arc<dyn Source>,
    hang_after: Duration,
    /// Where a run that does not finish leaves its logs.
    dir: Option<PathBuf>,
    repeated: Repeated,
    workers: Workers,
    gate: Gate,
    /// The records go into a shard, which needs the files that their application has read.
    pub lists_dependencies: bool,
}

impl Executor {
    pub fn new(source: Arc<dyn Source>, repeated: Repeated, hang_after: Duration, dir: Option<PathBuf>) -> Self {
        Executor {
            source,
            hang_after,
            dir,
            repeated,
            workers: Workers::default(),
            gate: Gate::default(),
            lists_dependencies: false,
        }
    }

    pub fn with_gate(self, gate: Gate) -> Self {
        Executor { gate, ..self }
    }

    /// Does run `k`. Returns `None` if a signal has cut it short.
    ///
    /// # Errors
    /// The machine has failed, or this process has panicked. The campaign must not go on without that run.
    pub fn run(&self, k: u64) -> io::Result<Option<Record>> {
        let run = || {
            let spec = self.source.spec(k);
            let ClientSpec::RealTime(service) = &spec.clients else {
                let record = self.in_worker(k, spec);
                return record.map(Some).map_err(|error| io::Error::other(format!("cannot start a worker: {error}")));
            };

            // No seed repeats such a run, so its recording must stay in this process.
            let begun = real_time();
            let run = spec.try_run(&Options::default(), &|_| {}).map_err(io::Error::other)?;
            Ok((service.signal.load(Ordering::Relaxed) == 0).then(|| self.record(k, &spec, run, real_time() - begun)))
        };
        catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err(io::Error::other(format!("run {k} has panicked"))))
    }

    /// The record of a run that was done in this process.
    pub fn record(&self, k: u64, spec: &RunSpec, run: Finished, took: Duration) -> Record {
        let mut record = Record::from(&Done::of(k, spec, Ending::Judged(run.report.clone().into()), took));
        record.add_spec(spec);
        if self.lists_dependencies {
            record.dependencies = spec.clients.dependencies_of_run(&run.machine);
        }
        self.source.complete(&mut record, spec, Some(run));
        record
    }

    fn in_worker(&self, k: u64, spec: RunSpec) -> io::Result<Record> {
        let guest_logs =
            self.dir.as_ref().map(|dir| scenarios_runner::logs::unfinished(dir, &spec.scenario.name, spec.seed).into());
        let mut job =
            Job { k, spec, observes: false, lists_dependencies: self.lists_dependencies, guest_logs, shrink: None };
        let mut record = self.in_idle_worker(&job)?;
        for _ in 0..self.source.retries(k) {
            if record.is_failure() && record.is(checker::Verdict::Inconclusive) && !record.is_cut_short {
                job.spec.seed = crate::engine::seed_of(job.spec.seed, k);
                record = self.in_idle_worker(&job)?;
            }
        }
        self.source.complete(&mut record, &job.spec, None);
        let mut run = |spec| self.in_idle_worker(&Job { spec, guest_logs: None, ..job.clone() });
        self.source.follow_up(&mut record, &job.spec, &run)?;

        let is_chosen = match self.repeated {
            Repeated::Some => record.is_failure() || job.spec.seed.is_multiple_of(COMPARED_ONE_IN),
            Repeated::None => false,
        };
        if (is_chosen || self.source.is_compared(k)) && record.fingerprint.is_some() {
            // A new process also shows state that one run leaves for the next.
            let mut again =
                Worker::default().run(&Job { observes: record.is_failure(), ..job.clone() }, self.hang_after)?;
            if let (Some(problem), Some(told)) = (&mut record.problem, &mut again.problem) {
                problem.story = std::mem::take(&mut told.story);
            }
            record.compare(again.into_other());
        }

        if record.is_failure() {
            self.gate.decide(&job.spec, &mut record, &mut run)?;
        }
        Ok(record)
    }

    fn in_idle_worker(&self, job: &Job) -> io::Result<Record> {
        self.workers.run(job, self.hang_after)
    }

    /// Ends the workers that have no job.
    pub fn close(&self) {
        self.workers.close();
    }
}
