//! A channel that holds only the latest value.
//!
//! Like `tokio::sync::watch`, but tasks are woken in the order in which they started to wait. Tokio distributes waiting
//! tasks over eight queues by a random number of the process if any crate in the build enables its runtime. Simulated
//! runs would then not be reproducible.
//!
//! A receiver stays registered until the next change, even if its future is dropped. A loop can therefore wait for a rare
//! change in each turn, at the cost of reading one number.

use broker_types::lean::LeanMap;
use std::future::poll_fn;
use std::ops::Deref;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

struct Shared<T> {
    value: Mutex<T>,
    /// Counts the changes. Only written while `value` and `waiting` are locked.
    version: AtomicU64,
    closed: AtomicBool,
    waiting: Mutex<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// By the number of their registration.
    tasks: LeanMap<u64, Waker>,
    next: u64,
}

/// A receiver's entry in [`Waiting`]. It is there as long as the value has this version.
struct Registration {
    number: u64,
    version: u64,
    waker: Waker,
}

impl<T> Shared<T> {
    fn lock(&self) -> MutexGuard<'_, T> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Changes the value. After it is dropped, the last value remains.
pub struct Sender<T>(Arc<Shared<T>>);

/// Reads the value and waits for changes.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    /// The version of the last value that was marked as seen.
    seen: u64,
    registration: Option<Registration>,
}

/// A borrowed value. Must not be held across an await, because it locks the value.
pub struct Ref<'a, T>(MutexGuard<'a, T>);

impl<T> Deref for Ref<'_, T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.0
    }
}

/// The sender was dropped: the value will not change again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Closed;

/// Creates a channel with an initial value.
pub fn channel<T>(value: T) -> (Sender<T>, Receiver<T>) {
    let sender = Sender::new(value);
    let receiver = sender.subscribe();
    (sender, receiver)
}

impl<T> Sender<T> {
    /// Creates a channel without receivers.
    pub fn new(value: T) -> Self {
        let (version, closed) = (AtomicU64::new(0), AtomicBool::new(false));
        Sender(Arc::new(Shared { value: Mutex::new(value), version, closed, waiting: Mutex::default() }))
    }

    /// Creates a receiver that has seen the current value.
    #[must_use]
    pub fn subscribe(&self) -> Receiver<T> {
        Receiver { shared: self.0.clone(), seen: self.0.version.load(Ordering::Acquire), registration: None }
    }

    /// Replaces the value and wakes all waiting tasks, in the order in which they started to wait.
    pub fn send(&self, value: T) {
        self.send_modify(|old| *old = value);
    }

    /// Changes the value in place and wakes all waiting tasks.
    pub(crate) fn send_modify(&self, change: impl FnOnce(&mut T)) {
        let tasks = {
            let mut value = self.0.lock();
            change(&mut value);
            let mut waiting = self.0.waiting();
            self.0.version.fetch_add(1, Ordering::Release);
            std::mem::take(&mut waiting.tasks)
        };
        tasks.into_values().for_each(Waker::wake);
    }

    /// Borrows the value.
    #[must_use]
    pub fn borrow(&self) -> Ref<'_, T> {
        Ref(self.0.lock())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        self.0.closed.store(true, Ordering::Release);
        let tasks = std::mem::take(&mut self.0.waiting().tasks);
        tasks.into_values().for_each(Waker::wake);
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Receiver { shared: self.shared.clone(), seen: self.seen, registration: None }
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        if let Some(own) = &self.registration {
            self.shared.waiting().tasks.remove(&own.number);
        }
    }
}

impl<T> Receiver<T> {
    /// Borrows the value.
    #[must_use]
    pub fn borrow(&self) -> Ref<'_, T> {
        Ref(self.shared.lock())
    }

    /// Borrows the value and marks it as seen.
    pub fn borrow_and_update(&mut self) -> Ref<'_, T> {
        let value = self.shared.lock();
        self.seen = self.shared.version.load(Ordering::Acquire);
        Ref(value)
    }

    /// Waits for a value that this receiver has not seen.
    ///
    /// # Errors
    /// The sender was dropped.
    pub async fn changed(&mut self) -> Result<(), Closed> {
        poll_fn(|cx| self.poll_changed(cx)).await
    }

    /// Waits until the value satisfies `condition`. Returns immediately if it already does.
    ///
    /// # Errors
    /// The sender was dropped, and the last value does not satisfy `condition`.
    pub async fn wait_for(&mut self, mut condition: impl FnMut(&T) -> bool) -> Result<(), Closed> {
        while !condition(&self.borrow_and_update()) {
            self.changed().await?;
        }
        Ok(())
    }

    fn poll_changed(&mut self, cx: &Context<'_>) -> Poll<Result<(), Closed>> {
        loop {
            let is_closed = self.shared.closed.load(Ordering::Acquire);
            let version = self.shared.version.load(Ordering::Acquire);
            if std::mem::replace(&mut self.seen, version) != version {
                return Poll::Ready(Ok(()));
            }
            if is_closed {
                return Poll::Ready(Err(Closed));
            }
            let current = self.registration.as_ref().filter(|own| own.version == version);
            if current.is_some_and(|own| own.waker.will_wake(cx.waker())) {
                return Poll::Pending;
            }
            let mut waiting = self.shared.waiting();
            // Otherwise the sender was faster, and has already woken all others.
            if version == self.shared.version.load(Ordering::Acquire) && !self.shared.closed.load(Ordering::Acquire) {
                let number = current.map_or(waiting.next, |own| own.number);
                waiting.next += 1;
                waiting.tasks.insert(number, cx.waker().clone());
                self.registration = Some(Registration { number, version, waker: cx.waker().clone() });
                return Poll::Pending;
            }
        }
    }
}
