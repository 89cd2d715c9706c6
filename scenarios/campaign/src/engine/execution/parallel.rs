//! Spreads numbered work over threads.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};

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
    let mut waiting = BTreeMap::new();
    (0..).map_while(move |next| {
        while !waiting.contains_key(&next) {
            waiting.extend([results.next()?]);
        }
        waiting.remove(&next)
    })
}
