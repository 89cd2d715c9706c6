//! Runs a plan in worker processes, until it is complete, its time is over or a signal arrives.

use super::status::Status;
use crate::cli::Common;
use crate::commands::progress;
use crate::explore::worker::{Job, Source, Worker};
use crate::explore::{COMPARED_ONE_IN, Plan, Record, Summary, in_parallel};
use crate::outside::guests::Application;
use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// How long running scenarios may go on after a signal.
const GRACE: Duration = Duration::from_secs(5);

pub(crate) struct Execution {
    plan: Arc<Plan>,
    sources: Vec<Arc<Source>>,
    idle: Mutex<Vec<Worker>>,
    hang_after: Duration,
    /// The numbers of the runs that an earlier job has finished.
    pub(crate) finished: BTreeSet<u64>,
    /// Whether every run is repeated in a new process.
    pub(crate) compare_all: bool,
    /// Whether the first run of a scenario takes the seed in its file.
    pub(crate) own_seeds: bool,
    /// Whether no run starts after a failure.
    pub(crate) fails_fast: bool,
    /// Where a run that does not finish leaves its logs.
    pub(crate) dir: Option<std::path::PathBuf>,
    /// The command that takes the place of the workloads.
    pub(crate) application: Option<Arc<Application>>,
}

/// The exit code for the signal that has arrived.
pub(crate) fn signal_code(received: &AtomicUsize) -> Option<u8> {
    u8::try_from(128 + received.load(Ordering::Relaxed)).ok().filter(|code| *code > 128)
}

impl Execution {
    pub(crate) fn new(plan: &Arc<Plan>, hang_after: Duration) -> Self {
        Execution {
            plan: plan.clone(),
            sources: plan.scenarios.iter().map(|named| Arc::new(Source::of(named))).collect(),
            idle: Mutex::default(),
            hang_after,
            finished: BTreeSet::new(),
            compare_all: false,
            own_seeds: false,
            fails_fast: false,
            application: None,
            dir: None,
        }
    }

    /// Adds each run to `summary`, and passes it to `store`.
    ///
    /// # Errors
    /// A worker could not be started, or `store` failed.
    pub(crate) fn run(
        self,
        time: Option<Duration>,
        received: &AtomicUsize,
        common: &Common,
        summary: &mut Summary,
        mut store: impl FnMut(&Record) -> io::Result<()>,
    ) -> io::Result<()> {
        let (jobs, count, (shard, of)) = (self.plan.jobs, self.plan.own_runs(), self.plan.shard);
        let mut status = Status::new(progress(common), count, time);
        let stop = Arc::new(AtomicBool::new(status.is_over() || signal_code(received).is_some()));
        let execution = Arc::new(self);
        let shared = execution.clone();
        let records = in_parallel(jobs, count, &stop, move |index| {
            let k = shard + index * of;
            (!shared.finished.contains(&k)).then(|| shared.one_run(k))
        });
        loop {
            match records.recv_timeout(Duration::from_millis(100)) {
                Ok(Some(record)) => {
                    let record = record.map_err(|error| io::Error::other(format!("cannot start a worker: {error}")))?;
                    if record.problem.is_some() && !common.quiet {
                        status.clear();
                        print_problem(&record, summary);
                    }
                    summary.add(&record);
                    store(&record)?;
                }
                Ok(None) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            let interrupted = signal_code(received).is_some();
            stop.store(
                interrupted || status.is_over() || execution.fails_fast && !summary.failures.is_empty(),
                Ordering::Relaxed,
            );
            if interrupted && status.since_signal() > GRACE {
                break;
            }
            status.print(summary);
        }
        status.clear();
        execution.idle().clear();
        Ok(())
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Worker>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn one_run(&self, k: u64) -> io::Result<Record> {
        let ((named, seed), count) = (self.plan.run(k), self.sources.len() as u64);
        let seed = named.scenario.run.seed.filter(|_| self.own_seeds && k < count).unwrap_or(seed);
        let source = self.sources[usize::try_from(k % count).unwrap_or(0)].clone();
        let job = Job {
            application: self.application.clone(),
            source,
            k,
            seed,
            bug: self.plan.bug.map(|bug| bug.id().to_owned()),
            observes: false,
            guest_logs: self.dir.as_ref().map(|dir| crate::logs::unfinished(dir, &named.scenario.name, seed).into()),
            shrink: None,
        };
        let mut worker = self.idle().pop().unwrap_or_default();
        let mut record = worker.run(named, &job, self.hang_after)?;
        self.idle().push(worker);
        let is_chosen = self.compare_all || record.is_failure() || seed.is_multiple_of(COMPARED_ONE_IN);
        if self.plan.compare && is_chosen && record.fingerprint.is_some() {
            // A new process also shows state that one run leaves for the next.
            let mut again =
                Worker::default().run(named, &Job { observes: record.is_failure(), ..job }, self.hang_after)?;
            if let (Some(problem), Some(told)) = (&mut record.problem, &mut again.problem) {
                problem.story = std::mem::take(&mut told.story);
            }
            record.compare(again.into_other());
        }
        Ok(record)
    }
}

/// Prints a problem as soon as it is found. The reason is omitted if the summary has an equal failure.
fn print_problem(record: &Record, summary: &Summary) {
    let Some(problem) = &record.problem else { return };
    eprintln!("{}  {} · seed {} · {}", record.verdict.to_uppercase(), record.scenario, record.seed, problem.check);
    if !summary.failures.contains_key(&record.signature(problem)) {
        eprintln!("    {}", problem.why);
    }
    eprintln!("    {}", record.reproduce);
}
