//! A timer for a deadline that moves with each request and is seldom reached.

use broker_env::{Env, Timer};
use broker_types::MonoTime;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

/// Ready once its time has come. Moving it to a later time costs nothing until the earlier time.
pub(super) struct Deadline {
    timer: Timer,
    /// When the timer fires; never after `at`.
    armed: MonoTime,
    at: MonoTime,
}

impl Deadline {
    pub(super) fn never(env: &dyn Env) -> Self {
        Deadline { timer: env.timer(MonoTime::NEVER), armed: MonoTime::NEVER, at: MonoTime::NEVER }
    }

    pub(super) fn set(&mut self, at: MonoTime) {
        self.at = at;
        if at < self.armed {
            self.arm();
        }
    }

    fn arm(&mut self) {
        self.armed = self.at;
        self.timer.reset(self.at);
    }
}

impl Future for Deadline {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(Pin::new(&mut self.timer).poll(cx));
            if self.armed == self.at {
                return Poll::Ready(());
            }
            self.arm();
        }
    }
}
