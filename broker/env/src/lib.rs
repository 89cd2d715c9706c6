//! The outside world of a node: network, disk, clocks, timers, tasks and randomness.
//!
//! Broker and client use the outside world only through one object-safe trait, [`Env`], as an `Arc<dyn Env>` for each
//! node. `TokioEnv` (feature `real`) is the real world. The crate `sim` has a simulated one. The same integration tests
//! run in both.
//!
//! Every operation takes owned buffers and returns a [`Completion`]. It can be ready immediately, so that an append to
//! the page cache needs no task switch. **Dropping a completion does not cancel its operation.**

#![warn(missing_docs)]

mod completion;
mod disk;
mod machine;
mod network;
mod objects;
#[cfg(feature = "real")]
mod real;
mod timer;
pub mod watch;

pub use completion::{Completer, Completion};
pub use disk::{DirEntry, Disk, DiskSpace, File, OpenMode};
pub use machine::Machine;
pub use network::{
    Accepted, Connection, KeepAlive, Listener, Network, ReadHalf, StreamReader, StreamWriter, TcpTimeouts, WriteHalf,
};
pub use objects::Objects;
#[cfg(feature = "real")]
pub use real::TokioEnv;
pub use timer::{RawTimer, Timer};

use broker_types::{MonoTime, WallTime};
use rand_chacha::ChaCha8Rng;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// The future of a task. It is dropped at its current await if its node crashes.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send + 'static>>;

/// The outside world of one node.
pub trait Env: Send + Sync + 'static {
    /// Reads the node's monotonic clock. It never jumps, but can drift in a simulated world.
    fn mono(&self) -> MonoTime;

    /// Reads the node's wall clock. It can jump, so that neither safety nor progress may depend on it.
    fn wall(&self) -> WallTime;

    /// Creates a timer that fires when [`Env::mono`] reaches `deadline`.
    fn timer(&self, deadline: MonoTime) -> Timer;

    /// Runs `task` until it returns or the node crashes. `name` appears in diagnostics.
    fn spawn(&self, name: &'static str, task: Task);

    /// Creates a random number generator for `stream`, such as "broker/2/raft". Each call returns a different sequence,
    /// even for the same name.
    fn entropy(&self, stream: &str) -> ChaCha8Rng;

    /// The node's network.
    fn network(&self) -> &dyn Network;

    /// The node's file system.
    fn disk(&self) -> &dyn Disk;

    /// The store for tiered storage, if the node has one.
    fn objects(&self) -> Option<&dyn Objects> {
        None
    }

    /// The host, if it is a simulated one.
    fn machine(&self) -> Option<&dyn Machine> {
        None
    }
}

/// Convenience methods for any [`Env`].
impl dyn Env {
    /// Waits until `duration` has passed on the node's monotonic clock.
    pub async fn sleep(&self, duration: Duration) {
        self.timer(self.mono() + duration).await;
    }

    /// Waits for `work` until `deadline`. At the deadline, drops `work` and returns `None`.
    pub async fn until<T>(&self, deadline: MonoTime, work: impl Future<Output = T>) -> Option<T> {
        let mut timer = self.timer(deadline);
        let mut work = std::pin::pin!(work);
        std::future::poll_fn(|cx| {
            if let std::task::Poll::Ready(value) = work.as_mut().poll(cx) {
                return std::task::Poll::Ready(Some(value));
            }
            Pin::new(&mut timer).poll(cx).map(|()| None)
        })
        .await
    }

    /// Like [`Env::spawn`], for a future that is not boxed.
    pub fn go(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn(name, Box::pin(task));
    }
}

/// The type in which nodes hold their [`Env`].
pub type SharedEnv = Arc<dyn Env>;
