//! Timers that can be canceled. Each incarnation of a process has a queue of timers on its monotonic clock, and the
//! world has one on simulated time. Each queue has a single task that handles expired timers, and one alarm for the
//! next deadline. Timers that are canceled or moved cause no work later.

use crate::alarm::{Alarm, lock};
use crate::clock::HostClock;
use crate::time::SimTime;
use broker_env::RawTimer;
use broker_types::MonoTime;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

/// The action at a deadline.
pub(crate) enum Action {
    Wake(Waker),
    Run(Box<dyn FnOnce() + Send>),
}

/// The deadline, and a number that orders equal deadlines by registration.
pub(crate) type Key = (u64, u64);

pub(crate) struct Timers {
    alarm: Arc<Alarm>,
    /// The clock for the deadlines. `None` for simulated time.
    clock: Option<Arc<HostClock>>,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// Sorted. Most timers are added near one of the ends.
    entries: VecDeque<(Key, Action)>,
    next: u64,
    /// The next alarm. It can be earlier than all remaining deadlines, because alarms cannot be canceled.
    armed: Option<SimTime>,
    /// Wakes the queue's task. `None` until the task runs for the first time.
    task: Option<Waker>,
    closed: bool,
}

impl Timers {
    pub(crate) fn new(alarm: Arc<Alarm>, clock: Option<Arc<HostClock>>) -> Arc<Self> {
        Arc::new(Timers { alarm, clock, queue: Mutex::default() })
    }

    /// The current time on the queue's clock.
    fn now(&self) -> u64 {
        let now = self.alarm.now();
        self.clock.as_ref().map_or(now.0, |clock| clock.mono_at(now))
    }

    fn when(&self, deadline: u64) -> SimTime {
        self.clock.as_ref().map_or(SimTime(deadline), |clock| clock.when_mono_is(deadline))
    }

    /// Adds a timer. Returns `None` if the queue is closed.
    pub(crate) fn add(&self, deadline: u64, action: Action) -> Option<Key> {
        let mut queue = lock(&self.queue);
        if queue.closed {
            drop(queue);
            drop(action);
            return None;
        }
        let key = (deadline, queue.next);
        queue.next += 1;
        let at = queue.entries.partition_point(|(other, _)| *other < key);
        queue.entries.insert(at, (key, action));
        if at == 0 {
            self.arm_first(queue);
        }
        Some(key)
    }

    /// Cancels a timer and returns its action, unless it has already expired.
    pub(crate) fn cancel(&self, key: Key) -> Option<Action> {
        let entries = &mut lock(&self.queue).entries;
        let at = entries.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        entries.remove(at).map(|(_, action)| action)
    }

    /// Gives a timer another action, in the same place among equal deadlines. Returns the former one.
    fn replace(&self, key: Key, action: Action) -> Option<Action> {
        let entries = &mut lock(&self.queue).entries;
        let at = entries.binary_search_by_key(&key, |(key, _)| *key).ok()?;
        Some(std::mem::replace(&mut entries[at].1, action))
    }

    fn arm_first(&self, mut queue: std::sync::MutexGuard<'_, Queue>) {
        let Some(&((deadline, _), _)) = queue.entries.front() else { return };
        let at = self.when(deadline);
        if queue.armed.is_none_or(|armed| at < armed)
            && deadline < u64::MAX / 4
            && let Some(task) = queue.task.clone()
        {
            queue.armed = Some(at);
            drop(queue);
            self.alarm.arm(at, &task);
        }
    }

    /// Must be called when the rate of the clock has changed.
    pub(crate) fn clock_changed(&self) {
        let mut queue = lock(&self.queue);
        queue.armed = None;
        self.arm_first(queue);
    }

    /// Whether the queue has no timers.
    pub(crate) fn is_idle(&self) -> bool {
        lock(&self.queue).entries.front().is_none_or(|(key, _)| key.0 >= u64::MAX / 4)
    }

    /// Removes all timers and rejects new ones.
    pub(crate) fn close(&self) {
        let mut queue = lock(&self.queue);
        queue.closed = true;
        let rest = (std::mem::take(&mut queue.entries), queue.task.take());
        drop(queue);
        drop(rest);
    }

    fn take_due(&self) -> Option<Action> {
        let now = self.now();
        lock(&self.queue).entries.pop_front_if(|(key, _)| key.0 <= now).map(|(_, action)| action)
    }

    /// The queue's task: handles expired timers until it is dropped.
    pub(crate) async fn drive(self: Arc<Self>) {
        poll_fn(|cx| {
            self.poll_due(cx);
            Poll::<()>::Pending
        })
        .await;
    }

    fn poll_due(&self, cx: &mut Context<'_>) {
        while let Some(action) = self.take_due() {
            match action {
                Action::Wake(waker) => waker.wake(),
                Action::Run(run) => run(),
            }
        }
        let mut queue = lock(&self.queue);
        if queue.task.as_ref().is_none_or(|task| !task.will_wake(cx.waker())) {
            queue.task = Some(cx.waker().clone());
        }
        if queue.armed.is_some_and(|armed| armed <= self.alarm.now()) {
            queue.armed = None;
        }
        self.arm_first(queue);
    }
}

/// A timer of a process.
pub(crate) struct SimTimer {
    timers: Arc<Timers>,
    deadline: MonoTime,
    registered: Option<Key>,
    /// The task that the registered timer wakes.
    waker: Waker,
}

impl SimTimer {
    pub(crate) fn new(timers: Arc<Timers>, deadline: MonoTime) -> Self {
        SimTimer { timers, deadline, registered: None, waker: Waker::noop().clone() }
    }
}

impl RawTimer for SimTimer {
    fn poll_fired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.timers.now() >= self.deadline.0 {
            if let Some(key) = self.registered.take() {
                drop(self.timers.cancel(key));
            }
            return Poll::Ready(());
        }
        if self.registered.is_none() || !self.waker.will_wake(cx.waker()) {
            self.waker.clone_from(cx.waker());
            let action = Action::Wake(cx.waker().clone());
            match self.registered {
                Some(key) => drop(self.timers.replace(key, action)),
                None => self.registered = self.timers.add(self.deadline.0, action),
            }
        }
        Poll::Pending
    }

    fn reset(&mut self, deadline: MonoTime) {
        if std::mem::replace(&mut self.deadline, deadline) == deadline {
            return;
        }
        // If a task is waiting for this timer, it now waits for the new deadline.
        if let Some(action) = self.registered.take().and_then(|key| self.timers.cancel(key)) {
            self.registered = self.timers.add(deadline.0, action);
        }
    }
}

impl Drop for SimTimer {
    fn drop(&mut self) {
        if let Some(key) = self.registered {
            drop(self.timers.cancel(key));
        }
    }
}
