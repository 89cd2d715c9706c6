//! Runs a campaign until it is complete, its time is over or a signal arrives.

use super::status::Status;
use crate::arguments::Common;
use crate::commands::progress;
use crate::inputs::corpus::variants_folder;
use scenarios_campaign::engine::{Executor, Plan, Record, Summary, in_parallel};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

/// How long running scenarios may go on after a signal.
const GRACE: Duration = Duration::from_secs(5);

pub(crate) struct Execution {
    plan: Arc<Plan>,
    executor: Executor,
    /// The numbers of the runs that are already finished.
    pub(crate) finished: BTreeSet<u64>,
    /// No run starts once this is true.
    pub(crate) has_enough: fn(&Summary) -> bool,
    /// Each run must end before the campaign does, or its command would stay.
    pub(crate) is_in_real_time: bool,
    pub(crate) prints_problems: bool,
    /// The `--out` for the files of variants.
    pub(crate) out: Option<std::path::PathBuf>,
}

/// The exit code for the signal that has arrived.
pub(crate) fn signal_code(received: &AtomicUsize) -> Option<u8> {
    u8::try_from(128 + received.load(Ordering::Relaxed)).ok().filter(|code| *code > 128)
}

impl Execution {
    pub(crate) fn new(plan: &Arc<Plan>, executor: Executor) -> Self {
        Execution {
            plan: plan.clone(),
            executor,
            finished: BTreeSet::new(),
            has_enough: |_| false,
            is_in_real_time: false,
            prints_problems: true,
            out: None,
        }
    }

    /// Adds each run to `summary`, and passes it to `store`.
    ///
    /// # Errors
    /// A run could not be started, or `store` failed.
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
            (!shared.finished.contains(&k)).then(|| shared.executor.run(k).transpose()).flatten()
        });

        let mut result = Ok(());
        loop {
            match records.recv_timeout(Duration::from_millis(100)) {
                Ok(Some(_)) if result.is_err() => {}
                Ok(Some(Err(error))) => result = Err(error),
                Ok(Some(Ok(record))) => {
                    if execution.prints_problems && status.is_long() && is_new_failure(&record, summary) {
                        status.clear();
                        announce_failure(&record);
                    }
                    summary.add(&record);
                    result = record
                        .save_file(summary, variants_folder(execution.out.as_deref()))
                        .and_then(|()| store(&record));
                }
                Ok(None) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }

            let is_cut_short = signal_code(received).is_some() || result.is_err();
            stop.store(is_cut_short || status.is_over() || (execution.has_enough)(summary), Ordering::Relaxed);
            if is_cut_short && !execution.is_in_real_time && status.since_signal() > GRACE {
                break;
            }
            status.print(summary);
        }
        status.clear();
        execution.executor.close();
        result
    }
}

fn is_new_failure(record: &Record, summary: &Summary) -> bool {
    let is_known = |problem| summary.failures.contains_key(&record.signature(problem));
    record.is_failure() && !record.is_tolerated() && !record.problem.as_ref().is_some_and(is_known)
}

/// A long campaign can be killed before its summary, so its progress names each kind of failure in one line.
fn announce_failure(record: &Record) {
    let check = record.problem.as_ref().map_or("", |problem| &problem.check);
    let command = if record.reproduce.is_empty() { String::new() } else { format!(": {}", record.reproduce) };
    eprintln!("found {} · {check}{command}", record.scenario);
}
