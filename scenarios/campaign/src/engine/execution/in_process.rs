//! Runs a campaign on threads of this process, which can be a test binary.

use super::{COMPARED_ONE_IN, in_order, in_parallel};
use crate::plan::Plan;
use crate::record::determinism::rerun;
use crate::record::{Done, Ending};
use scenarios_host::machine::Machine;
use scenarios_runner::clock::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::RunSpec;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

/// The runs of a plan, each with its whole report. A panic ends only its run, but a crash ends the process.
pub struct InProcessCampaign {
    stop: Arc<AtomicBool>,
    done: mpsc::Receiver<Done>,
}

impl InProcessCampaign {
    /// Starts the runs on threads of their own.
    #[must_use]
    pub fn start(plan: Arc<Plan>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (shard, of) = plan.shard;
        let (count, jobs) = (plan.own_runs(), plan.jobs);
        let work = move |index: u64| one_run(&plan, shard + index * of);
        InProcessCampaign { done: in_parallel(jobs, count, &stop, work), stop }
    }

    /// Starts no more runs. Those that have started still finish.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// The runs of a campaign without shards, by their numbers. Dropping the iterator ends the campaign.
    pub fn in_order(self) -> impl Iterator<Item = Done> {
        in_order(self.done.into_iter().map(|done| (done.k, done)))
    }

    /// Returns the next finished run, or `Ok(None)` if none finishes within `wait`.
    ///
    /// # Errors
    /// All runs have been returned.
    pub fn next(&self, wait: std::time::Duration) -> Result<Option<Done>, mpsc::RecvError> {
        match self.done.recv_timeout(wait) {
            Ok(done) => Ok(Some(done)),
            Err(mpsc::RecvTimeoutError::Timeout) => Ok(None),
            Err(mpsc::RecvTimeoutError::Disconnected) => Err(mpsc::RecvError),
        }
    }
}

/// Does run `k`, and catches a panic.
pub(crate) fn caught(k: u64, spec: &RunSpec, options: &Options) -> (Done, Machine) {
    let run = || spec.run(options);
    let begun = real_time();
    let (ending, machine) = match catch_unwind(AssertUnwindSafe(run)) {
        Ok(finished) => (Ending::Judged(Box::new(finished.report)), finished.machine),
        Err(panic) => (Ending::Panicked(panic_text(&*panic)), Machine::default()),
    };
    (Done::of(k, spec, ending, real_time() - begun), machine)
}

fn one_run(plan: &Plan, k: u64) -> Done {
    let spec = plan.spec(k);
    let (mut done, _) = caught(k, &spec, &Options::default());
    if plan.compare
        && let Ending::Judged(report) = &done.ending
        && (!done.is_good() || spec.seed.is_multiple_of(COMPARED_ONE_IN))
    {
        done.compared = Some(
            rerun(&spec.named, &spec.flags(), spec.seed, plan.bug, None)
                .compare(reports::Fingerprint(report.fingerprint), report.events),
        );
    }
    done
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without a message".to_owned())
}
