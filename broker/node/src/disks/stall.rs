//! Detects a disk that has stopped answering.

use broker_env::Env;
use broker_types::MonoTime;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// Operations of one kind. They have stalled if some are pending and none has ended for a long time. The operations of a disk
/// that is merely slow keep ending.
#[derive(Debug, Default)]
pub(crate) struct Operations(Mutex<Progress>);

#[derive(Debug, Default)]
struct Progress {
    pending: u32,
    /// When an operation ended last, or when the first one began after a time without any.
    latest: MonoTime,
}

impl Operations {
    pub(crate) fn begin(&self, env: &dyn Env) {
        self.change(|progress| {
            if progress.pending == 0 {
                progress.latest = env.mono();
            }
            progress.pending += 1;
        });
    }

    pub(crate) fn end(&self, env: &dyn Env) {
        self.change(|progress| {
            progress.pending -= 1;
            if progress.pending > 0 {
                progress.latest = env.mono();
            }
        });
    }

    /// Whether operations are pending and none has ended for `limit`.
    pub(crate) fn have_stalled(&self, now: MonoTime, limit: Duration) -> bool {
        self.change(|progress| progress.pending > 0 && now.since(progress.latest) >= limit)
    }

    fn change<T>(&self, change: impl FnOnce(&mut Progress) -> T) -> T {
        change(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
