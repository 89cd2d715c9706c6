//! Runs a campaign on threads of this process, which can be a test binary.

use crate::engine::determinism::rerun;
use crate::engine::{Done, Ending, Plan};
use broker_types::lean::LeanMap;
use scenarios_host::machine::Machine;
use scenarios_runner::bench::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::RunSpec;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};

/// One in this many passing runs is repeated in another process.
pub(crate) const COMPARED_ONE_IN: u64 = 50;

pub struct Campaign {
    stop: Arc<AtomicBool>,
    done: mpsc::Receiver<Done>,
}

impl Campaign {
    /// Starts the runs on threads of their own.
    #[must_use]
    pub fn start(plan: Arc<Plan>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (shard, of) = plan.shard;
        let (count, jobs) = (plan.own_runs(), plan.jobs);
        let work = move |index: u64| one_run(&plan, shard + index * of);
        Campaign { done: in_parallel(jobs, count, &stop, work), stop }
    }

    /// Starts no more runs. Those that have started still finish.
    pub fn stop(&self) {
        self.stop.store(true, Ordering::Relaxed);
    }

    /// The runs of a campaign without shards, by their numbers. Dropping the iterator ends the campaign.
    #[doc(hidden)]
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

/// Calls `work` with 0, 1, 2... until `count` or until stopped, on `jobs` threads. Results arrive in the order in which they
/// finish. The channel is bounded: if results are not received, the work stops.
pub fn in_parallel<T: Send + 'static>(
    jobs: usize,
    count: Option<u64>,
    stop: &Arc<AtomicBool>,
    work: impl Fn(u64) -> T + Send + Sync + 'static,
) -> mpsc::Receiver<T> {
    let jobs = jobs.max(1);
    let (sender, receiver) = mpsc::sync_channel(jobs);
    let (next, work) = (Arc::new(AtomicU64::new(0)), Arc::new(work));
    for _ in 0..jobs {
        let (sender, next, work, stop) = (sender.clone(), next.clone(), work.clone(), stop.clone());
        #[expect(
            clippy::disallowed_methods,
            reason = "outside every world: each run has a simulated world of its own"
        )]
        std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                let index = next.fetch_add(1, Ordering::Relaxed);
                if count.is_some_and(|count| index >= count) || sender.send(work(index)).is_err() {
                    return;
                }
            }
        });
    }
    receiver
}

/// Puts numbered results in order, so that what follows from them does not depend on the number of jobs.
pub fn in_order<T>(results: impl IntoIterator<Item = (u64, T)>) -> impl Iterator<Item = T> {
    let mut results = results.into_iter();
    let mut waiting = LeanMap::new();
    (0..).map_while(move |next| {
        while !waiting.contains_key(&next) {
            waiting.extend([results.next()?]);
        }
        waiting.remove(&next)
    })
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
            rerun(&spec.named, &spec.flags(), spec.seed, plan.bug, None).compare(report.fingerprint, report.events),
        );
    }
    done
}

fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without a message".to_owned())
}
