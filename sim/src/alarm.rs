//! Reads simulated time once per poll, and sets all timers of the executor.

use crate::time::SimTime;
use madsim::time::{Sleep, TimeHandle};
use std::future::Future;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

/// Locks a mutex even if a thread panicked while holding it. All locks of the world are released in a consistent state.
pub(crate) fn lock<T: ?Sized>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Wakes a waker at a simulated time.
///
/// A new `Sleep` of the executor takes at least one millisecond, but a reset one can be shorter. Each poll of it adds a
/// timer that wakes the given waker once. A single `Sleep`, reset and polled for each alarm, can therefore wake any
/// number of wakers without cloning its handles. Alarms cannot be canceled, so their users must tolerate spurious
/// wake-ups.
pub(crate) struct Alarm {
    sleep: Mutex<Pin<Box<Sleep>>>,
    time: TimeHandle,
    /// The executor's instant at simulated time 0.
    base: Instant,
    /// The time at the beginning of the current poll. Time does not advance during a poll, so one reading per poll is
    /// enough.
    now: AtomicU64,
}

impl Alarm {
    /// Must be called in the context of the executor.
    pub(crate) fn new() -> Self {
        let time = TimeHandle::current();
        let base = time.now_instant() - time.elapsed();
        Alarm { sleep: Mutex::new(Box::pin(time.sleep_until(base))), time, base, now: AtomicU64::new(0) }
    }

    /// The simulated time at the beginning of this poll.
    pub(crate) fn now(&self) -> SimTime {
        SimTime(self.now.load(Ordering::Relaxed))
    }

    /// The executor's current time, which can be later than the beginning of the last recorded poll.
    pub(crate) fn peek(&self) -> SimTime {
        SimTime(self.time.elapsed().as_nanos() as u64)
    }

    /// Must be called at the beginning of each poll.
    pub(crate) fn tick(&self) -> SimTime {
        let now = self.peek();
        self.now.store(now.0, Ordering::Relaxed);
        now
    }

    /// Wakes `waker` at `at`, or immediately if that has passed. Must not be called from a waker, because wakers run
    /// while the executor's timers are locked.
    pub(crate) fn arm(&self, at: SimTime, waker: &Waker) {
        let mut sleep = lock(&self.sleep);
        sleep.as_mut().reset(self.base + Duration::from_nanos(at.0));
        let past = sleep.as_mut().poll(&mut Context::from_waker(waker)).is_ready();
        drop(sleep);
        if past {
            waker.wake_by_ref();
        }
    }
}

/// Wakers to call and alarms to set after a lock was released. Wakers can run arbitrary code, so they must not be
/// called under a lock.
#[derive(Default)]
#[must_use = "wakers that are dropped are lost wake-ups"]
pub(crate) struct Wakes {
    /// The most common case is a single alarm, which needs no allocation.
    first: Option<(SimTime, Waker)>,
    more: Vec<(SimTime, Waker)>,
}

impl Wakes {
    /// Wakes `waker` at `at`.
    pub(crate) fn at(&mut self, at: SimTime, waker: Waker) {
        if self.first.is_none() {
            self.first = Some((at, waker));
        } else {
            self.more.push((at, waker));
        }
    }

    /// Wakes `waker` immediately.
    pub(crate) fn now(&mut self, waker: Waker) {
        self.at(SimTime(0), waker);
    }

    /// Must be called without holding a lock.
    pub(crate) fn run(self, alarm: &Alarm) {
        let Some(first) = self.first else { return };
        let run = |(at, waker): (SimTime, Waker)| if at == SimTime(0) { waker.wake() } else { alarm.arm(at, &waker) };
        run(first);
        self.more.into_iter().for_each(run);
    }
}
