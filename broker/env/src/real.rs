//! The real world, on tokio: TCP, files, clocks and the operating system's random numbers.
//!
//! Sockets and timers belong to the runtime given to [`TokioEnv::new`]. File operations that end in the page cache
//! (appends, short reads, names) run on the caller's thread and are ready immediately. Operations that wait for the
//! device (`sync_data`, `sync_dir`, long reads) run on the runtime's blocking threads, and finish even if their
//! completion is dropped.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // Only this module may use the real world directly.

mod disk;
mod network;

use crate::{Completion, Disk, Env, Network, Objects, RawTimer, Task, Timer};
use broker_types::{MonoTime, WallTime};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::runtime::Handle;
use tokio::time::{Instant, Sleep, sleep_until};

/// The real world of one process.
pub struct TokioEnv {
    handle: Handle,
    network: network::TcpNetwork,
    disk: disk::LocalDisk,
    objects: Option<Box<dyn Objects>>,
    /// The start of [`Env::mono`].
    zero: Instant,
    /// Seeded by the operating system. Generates the seed of each stream.
    seeds: Mutex<ChaCha8Rng>,
}

impl TokioEnv {
    /// Uses the runtime of `handle`, which must have I/O and time enabled and must outlive the result.
    ///
    /// # Panics
    /// If the operating system provides no random numbers.
    #[must_use]
    pub fn new(handle: Handle) -> Arc<TokioEnv> {
        Self::with_objects(handle, None)
    }

    /// Like [`TokioEnv::new`], with a store for tiered storage.
    #[must_use]
    pub fn with_objects(handle: Handle, objects: Option<Box<dyn Objects>>) -> Arc<TokioEnv> {
        let mut seed = [0; 32];
        getrandom::fill(&mut seed).expect("the operating system provides random numbers");
        Arc::new(TokioEnv {
            network: network::TcpNetwork::new(handle.clone()),
            disk: disk::LocalDisk::new(handle.clone()),
            objects,
            zero: Instant::now(),
            seeds: Mutex::new(ChaCha8Rng::from_seed(seed)),
            handle,
        })
    }

    /// Takes over a socket that another listener has accepted.
    ///
    /// # Errors
    /// The peer has gone.
    pub fn adopt(stream: tokio::net::TcpStream) -> io::Result<crate::Connection> {
        network::connection(stream)
    }
}

impl Env for TokioEnv {
    fn mono(&self) -> MonoTime {
        MonoTime(u64::try_from(self.zero.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    fn wall(&self) -> WallTime {
        let ms = |span: Duration| i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
        WallTime(match SystemTime::now().duration_since(UNIX_EPOCH) {
            Ok(after) => ms(after),
            Err(before) => -ms(before.duration()),
        })
    }

    fn timer(&self, deadline: MonoTime) -> Timer {
        Timer::new(Box::new(TokioTimer { handle: self.handle.clone(), zero: self.zero, deadline, sleep: None }))
    }

    fn spawn(&self, _name: &'static str, task: Task) {
        drop(self.handle.spawn(task));
    }

    fn entropy(&self, _stream: &str) -> ChaCha8Rng {
        // The name is not needed: each call gets a new seed, so that no two streams share a sequence.
        let mut seed = [0; 32];
        self.seeds.lock().unwrap_or_else(PoisonError::into_inner).fill_bytes(&mut seed);
        ChaCha8Rng::from_seed(seed)
    }

    fn network(&self) -> &dyn Network {
        &self.network
    }

    fn objects(&self) -> Option<&dyn Objects> {
        self.objects.as_deref()
    }

    fn disk(&self) -> &dyn Disk {
        &self.disk
    }
}

/// A timer that is registered with tokio when it is first polled.
struct TokioTimer {
    handle: Handle,
    zero: Instant,
    deadline: MonoTime,
    sleep: Option<Pin<Box<Sleep>>>,
}

impl TokioTimer {
    /// The maximum delay of tokio's timers. Later deadlines are treated as "never".
    const HORIZON: Duration = Duration::from_secs(60 * 60 * 24 * 365 * 10);

    fn instant(&self) -> Instant {
        let after_zero = Duration::from_nanos(self.deadline.0);
        self.zero + after_zero.min(self.zero.elapsed() + Self::HORIZON)
    }
}

impl RawTimer for TokioTimer {
    fn poll_fired(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if self.sleep.is_none() {
            let at = self.instant();
            let _runtime = self.handle.enter();
            self.sleep = Some(Box::pin(sleep_until(at)));
        }
        self.sleep.as_mut().map_or(Poll::Pending, |sleep| sleep.as_mut().poll(cx))
    }

    fn reset(&mut self, deadline: MonoTime) {
        self.deadline = deadline;
        let at = self.instant();
        // The waker stays registered, so that the timer fires at the new deadline without another poll.
        if let Some(sleep) = &mut self.sleep {
            sleep.as_mut().reset(at);
        }
    }
}

/// Runs `work` on a blocking thread. It finishes even if the completion is dropped.
fn on_blocking_thread<T: Send + 'static>(
    handle: &Handle,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Completion<T> {
    let (completer, completion) = Completion::pending();
    drop(handle.spawn_blocking(move || completer.complete(work())));
    completion
}
