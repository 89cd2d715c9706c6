//! What lies between a node and its file system, so that it sees every operation.

mod open_files;
mod stall;
mod watched;

pub(crate) use open_files::{OpenFiles, max_connections};
pub(crate) use watched::WatchedDisk;

use broker_env::{Completion, Disk, Env, Network, SharedEnv, Task, Timer};
use broker_types::{MonoTime, WallTime};
use std::io;
use std::sync::Arc;

/// The same environment with another disk.
pub(crate) fn with_disk(env: SharedEnv, disk: Arc<dyn Disk>) -> SharedEnv {
    Arc::new(WithDisk { env, disk })
}

struct WithDisk {
    env: SharedEnv,
    disk: Arc<dyn Disk>,
}

impl Env for WithDisk {
    fn mono(&self) -> MonoTime {
        self.env.mono()
    }

    fn wall(&self) -> WallTime {
        self.env.wall()
    }

    fn timer(&self, deadline: MonoTime) -> Timer {
        self.env.timer(deadline)
    }

    fn spawn(&self, name: &'static str, task: Task) {
        self.env.spawn(name, task);
    }

    fn entropy(&self, stream: &str) -> rand_chacha::ChaCha8Rng {
        self.env.entropy(stream)
    }

    fn network(&self) -> &dyn Network {
        self.env.network()
    }

    fn objects(&self) -> Option<&dyn broker_env::Objects> {
        self.env.objects()
    }

    fn disk(&self) -> &dyn Disk {
        &*self.disk
    }
}

/// Completes an operation in a task, because its caller may drop the completion.
fn later<T: Send + 'static>(
    env: &dyn Env,
    work: impl Future<Output = io::Result<T>> + Send + 'static,
) -> Completion<T> {
    let (completer, completion) = Completion::pending();
    env.go("disk", async move { completer.complete(work.await) });
    completion
}

/// Passes on the result of an operation. Without a delay, it needs no task.
fn then<T: Send + Unpin + 'static, U: Send + Unpin + 'static>(
    env: &dyn Env,
    first: Completion<T>,
    next: impl FnOnce(io::Result<T>) -> Completion<U> + Send + 'static,
) -> Completion<U> {
    match first.now() {
        Ok(result) => next(result),
        Err(pending) => later(env, async move { next(pending.await).await }),
    }
}
