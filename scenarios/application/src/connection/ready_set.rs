//! Lets the bridge poll only the connections on which something has happened.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

struct Flag {
    is_set: AtomicBool,
    task: Waker,
}

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::Relaxed);
        self.task.wake_by_ref();
    }
}

/// The waker of one connection. Only one task may poll the connection.
#[derive(Default)]
pub(crate) struct Woken(Option<Arc<Flag>>);

impl Woken {
    /// Returns the waker for a poll, or `None` if a poll would find nothing. `has_work`: a poll is needed in any case.
    pub(crate) fn waker(&mut self, cx: &Context<'_>, has_work: bool) -> Option<Waker> {
        let flag = match &self.0 {
            Some(flag) => flag,
            None => self.0.insert(Arc::new(Flag { is_set: AtomicBool::new(true), task: cx.waker().clone() })),
        };
        if flag.is_set.swap(false, Ordering::Relaxed) || has_work { Some(flag.clone().into()) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_polled_at_first_and_then_only_after_a_wakeup_or_with_work() {
        let mut task = Woken::default();
        let root = Context::from_waker(Waker::noop());
        let of_task = task.waker(&root, false).unwrap();
        let cx = Context::from_waker(&of_task);

        let mut connection = Woken::default();
        let waker = connection.waker(&cx, false).unwrap();
        assert!(connection.waker(&cx, false).is_none() && task.waker(&root, false).is_none());
        assert!(connection.waker(&cx, true).is_some());

        waker.wake();
        assert!(connection.waker(&cx, false).is_some() && task.waker(&root, false).is_some());
    }
}
