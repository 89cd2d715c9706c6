//! Does one run of a campaign, with its retries and its comparisons.

use super::execution::{COMPARED_ONE_IN, Job, Worker, Workers};
use crate::baseline::KnownFailures;
use crate::engine::Source;
use crate::plan::seed_of;
use crate::record::{Done, Ending, Record};
use scenarios_application::Finished;
use scenarios_runner::clock::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::{ClientSpec, RunSpec};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

pub(crate) struct Executor {
    pub(crate) source: Arc<dyn Source>,
    pub(crate) known_failures: KnownFailures,
    /// Whether the failures, and a sample of the other runs, are repeated in a new process.
    pub(crate) repeats_runs: bool,
    pub(crate) hang_after: Duration,
    /// Where a run that does not finish leaves its logs.
    pub(crate) logs: Option<PathBuf>,
    /// The records go into a shard, which needs the files that their application has read.
    pub(crate) lists_dependencies: bool,
    pub(crate) workers: Workers,
}

impl Executor {
    /// Does run `k`. Returns `None` if a signal has cut it short.
    ///
    /// # Errors
    /// The machine has failed, or this process has panicked. The campaign must not go on without that run.
    pub(crate) fn run(&self, k: u64) -> io::Result<Option<Record>> {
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
    pub(crate) fn record(&self, k: u64, spec: &RunSpec, run: Finished, took: Duration) -> Record {
        let mut record = Record::from(&Done::of(k, spec, Ending::Judged(run.report.clone().into()), took));
        record.add_spec(spec);
        if self.lists_dependencies {
            record.dependencies = spec.dependencies_of_run(&run.machine);
        }
        self.known_failures.accept(&mut record);
        self.source.complete(&mut record, spec, Some(run));
        record
    }

    fn in_worker(&self, k: u64, spec: RunSpec) -> io::Result<Record> {
        let guest_logs = self
            .logs
            .as_ref()
            .map(|dir| scenarios_runner::logs::unfinished(dir, &spec.scenario.name, spec.seed).into());
        let mut job =
            Job { k, spec, observes: false, lists_dependencies: self.lists_dependencies, guest_logs, shrink: None };
        if let Some(bug) = self.source.known_bug(k) {
            let mut run = |spec| self.in_idle_worker(&Job { spec, guest_logs: None, ..job.clone() });
            return self.known_failures.look_for(bug, k, &job.spec, &mut run);
        }

        let mut record = self.in_idle_worker(&job)?;
        for _ in 0..self.source.retries(k) {
            if record.is_failure() && record.is(checker::Verdict::Inconclusive) && !record.is_cut_short {
                job.spec.seed = seed_of(job.spec.seed, k);
                record = self.in_idle_worker(&job)?;
            }
        }
        self.source.complete(&mut record, &job.spec, None);
        let mut run = |spec| self.in_idle_worker(&Job { spec, guest_logs: None, ..job.clone() });
        self.source.follow_up(&mut record, &job.spec, &run)?;

        let is_chosen = self.repeats_runs && (record.is_failure() || job.spec.seed.is_multiple_of(COMPARED_ONE_IN));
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
            self.known_failures.decide(&job.spec, &mut record, &mut run)?;
        }
        Ok(record)
    }

    fn in_idle_worker(&self, job: &Job) -> io::Result<Record> {
        self.workers.run(job, self.hang_after)
    }
}
