//! The environment of a process: one [`Env`] per incarnation.

use super::Shared;
use crate::alarm::lock;
use crate::disk::SimDisk;
use crate::network::SimNetwork;
use crate::process::{HostId, Incarnation, Life};
use crate::remote::Request;
use crate::seed::Seed;
use crate::timers::SimTimer;
use broker_env::{Completion, Disk, Env, Machine, Network, Objects, RawTimer, Task, Timer};
use broker_types::{MonoTime, WallTime};
use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use std::sync::{Arc, Mutex, Weak};

/// The simulated environment of one incarnation of a host's process. After the process has ended, spawned tasks never
/// run, I/O fails, and timers do not fire.
pub struct SimEnv {
    world: Weak<Shared>,
    life: Arc<Life>,
    clock: Arc<crate::clock::HostClock>,
    alarm: Arc<crate::alarm::Alarm>,
    network: SimNetwork,
    disk: SimDisk,
    seed: Seed,
    host_name: String,
    past: Arc<Mutex<crate::host::Past>>,
}

impl SimEnv {
    pub(crate) fn new(world: &Arc<Shared>, host: &crate::host::Host, life: Arc<Life>) -> Self {
        SimEnv {
            world: Arc::downgrade(world),
            clock: Arc::clone(&host.clock),
            alarm: Arc::clone(&world.alarm),
            network: SimNetwork { core: Arc::clone(&world.network), life: Arc::clone(&life) },
            disk: SimDisk { disk: Arc::clone(&host.disk), life: Arc::clone(&life) },
            seed: world.seed,
            host_name: host.name.clone(),
            past: Arc::clone(&host.past),
            life,
        }
    }

    fn ask_store(&self, request: Request) {
        if let Some(world) = self.world.upgrade().filter(|_| self.life.is_alive()) {
            world.store.send(self.host(), request);
        }
    }

    /// The host of this process.
    #[must_use]
    pub fn host(&self) -> HostId {
        self.life.host
    }

    /// The incarnation of this process.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        self.life.incarnation
    }
}

impl Env for SimEnv {
    fn mono(&self) -> MonoTime {
        self.clock.read_mono(self.alarm.now())
    }

    fn wall(&self) -> WallTime {
        self.clock.read_wall(self.alarm.now())
    }

    fn timer(&self, deadline: MonoTime) -> Timer {
        let raw: Box<dyn RawTimer> = Box::new(SimTimer::new(Arc::clone(&self.life.timers), deadline));
        Timer::new(raw)
    }

    fn spawn(&self, name: &'static str, task: Task) {
        match self.world.upgrade() {
            Some(world) if self.life.is_alive() => world.spawn(&self.life, name, task),
            _ => drop(task),
        }
    }

    fn entropy(&self, stream: &str) -> ChaCha8Rng {
        let mut streams = lock(&self.life.streams);
        let nth = streams.entry(stream.to_owned()).or_default();
        *nth += 1;
        let (host, incarnation, nth) = (&self.host_name, self.life.incarnation, *nth - 1);
        self.seed.stream(&format!("node/{host}/{incarnation}/{nth}/{stream}"))
    }

    fn network(&self) -> &dyn Network {
        &self.network
    }

    fn objects(&self) -> Option<&dyn Objects> {
        Some(self)
    }

    fn disk(&self) -> &dyn Disk {
        &self.disk
    }

    fn machine(&self) -> Option<&dyn Machine> {
        Some(self)
    }
}

impl Machine for SimEnv {
    fn rebooted(&self) -> Option<MonoTime> {
        lock(&self.past).rebooted
    }

    fn before_stop(&self, last_work: Box<dyn FnOnce() + Send>) {
        lock(&self.life.last_work).push(last_work);
    }

    fn swap_note(&self, note: Bytes) -> Bytes {
        if self.life.is_alive() { std::mem::replace(&mut lock(&self.past).note, note) } else { Bytes::new() }
    }
}

impl Objects for SimEnv {
    fn put(&self, name: &str, len: u64, mut parts: tokio::sync::mpsc::Receiver<Bytes>) -> Completion<()> {
        let ((completer, completion), world, host, name) =
            (Completion::pending(), self.world.clone(), self.host(), name.to_owned());
        let collect = async move {
            let mut bytes = Vec::new();
            while (bytes.len() as u64) < len {
                let Some(part) = parts.recv().await else { return };
                bytes.extend_from_slice(&part);
            }
            if let Some(world) = world.upgrade() {
                world.store.send(host, Request::Write(name, Some(bytes.into()), Some(completer)));
            }
        };
        self.spawn("put", Box::pin(collect));
        completion
    }

    fn get(&self, name: &str, range: std::ops::Range<u64>) -> Completion<Bytes> {
        let (completer, completion) = Completion::pending();
        self.ask_store(Request::Read(name.to_owned(), range, completer));
        completion
    }

    fn delete(&self, name: &str) -> Completion<()> {
        let (completer, completion) = Completion::pending();
        self.ask_store(Request::Write(name.to_owned(), None, Some(completer)));
        completion
    }
}
