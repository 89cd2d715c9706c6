//! Calls between two polls. Unlike a task or a timer, they leave the order of all events as it is.

use crate::alarm::lock;
use crate::time::SimTime;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

type Callback = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub(super) struct Breakpoints {
    /// Spares each poll of an ordinary run the lock.
    is_used: AtomicBool,
    /// The next one is the last.
    waiting: Mutex<Vec<(SimTime, Callback)>>,
}

impl Breakpoints {
    pub(super) fn add(&self, at: SimTime, callback: Callback) {
        let mut waiting = lock(&self.waiting);
        let index = waiting.partition_point(|(other, _)| *other > at);
        waiting.insert(index, (at, callback));
        self.is_used.store(true, Ordering::Relaxed);
    }

    pub(super) fn reach(&self, now: SimTime) {
        while self.is_used.load(Ordering::Relaxed) {
            let Some((_, callback)) = lock(&self.waiting).pop_if(|(at, _)| *at <= now) else { return };
            callback();
        }
    }

    pub(super) fn clear(&self) {
        lock(&self.waiting).clear();
    }
}
