//! The simulated network: TCP-like byte streams between hosts, and network faults.
//!
//! A write puts its [`Bytes`](bytes::Bytes) directly into the receiver's queue, together with their arrival time. If a
//! reader is waiting, its waker is scheduled for that time. No task transports packets. When a fault begins or ends,
//! the queues of all affected connections are updated.
//!
//! The states of a connection:
//!
//! - **Open**: bytes arrive in order. A lost packet delays everything behind it. A writer must wait while more than
//!   [`NetworkConfig::send_buffer`] bytes are unread.
//! - **Blocked** by a partition: data waits until the first retransmission after the end of the partition. After
//!   [`NetworkConfig::give_up`], an end with unacknowledged data fails with `TimedOut`, and its peer is reset by the
//!   next packet that gets through. An end without such data detects the problem through [`NetworkConfig::keepalive`].
//! - **Half-open**: the other host has lost power. Packets are not answered, as during a partition. When the host has
//!   power again, it answers data and keep-alive probes with a reset.
//! - **Reset**: the other process was killed, or closed the connection before reading all data. Data that arrived
//!   before the reset can still be read.
//!
//! Connecting takes one round trip. It fails with `ConnectionRefused` if no process listens, and with `TimedOut` if
//! there is no answer within [`NetworkConfig::connect_timeout`]. The simulation is simplified in three ways:
//! acknowledgments use no bandwidth, a writer learns about free buffer space after the minimum latency, and there is no
//! congestion window.

mod connection;
mod dial;
mod halves;
mod link;
mod linux;
mod partition;
mod tap;
#[cfg(test)]
mod tests;

pub use partition::NetworkFault;
pub use tap::{ConnectionId, NetworkTap, Sent, TapVerdict};

pub(crate) use dial::SimNetwork;

use crate::alarm::{Alarm, Wakes, lock};
use crate::effects::{EffectCounters, FaultId};
use crate::process::HostId;
use crate::seed::{DurationRange, Seed, below};
use crate::time::SimTime;
use crate::timers::{Action, Timers};
use crate::trace::Trace;
use broker_types::lean::LeanMap;
use connection::{Conn, Kernel};
use dial::ListenQueue;
use link::{Link, LinkFault};
use rand_chacha::ChaCha8Rng;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

/// The properties of one direction between two hosts, without faults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LinkConfig {
    /// The time that a packet takes.
    pub latency: DurationRange,
    /// The bandwidth. `None` means unlimited.
    pub bytes_per_second: Option<u64>,
    /// The probability that a packet is lost and must be retransmitted, in parts per million.
    pub loss_ppm: u32,
}

impl Default for LinkConfig {
    /// 0.2 to 2 ms, 10 Gbit/s, and no packet loss.
    fn default() -> Self {
        LinkConfig { latency: DurationRange::micros(200, 2_000), bytes_per_second: Some(1_250_000_000), loss_ppm: 0 }
    }
}

/// The properties of the network without faults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NetworkConfig {
    /// The default for all links. [`World::set_link`](crate::World::set_link) changes a single link.
    pub link: LinkConfig,
    /// The latency of a host's connections to itself.
    pub loopback: DurationRange,
    /// The maximum number of unread bytes in each direction of a connection. When it is reached, the writer must wait.
    pub send_buffer: usize,
    /// Connecting fails with `TimedOut` if there is no answer within this time.
    pub connect_timeout: Duration,
    /// An open connection fails with `TimedOut` if data is not acknowledged within this time.
    pub give_up: Duration,
    /// The same for a socket of a guest that has not set a time of its own.
    pub guests_give_up: Duration,
    /// How often an idle connection is probed while it is broken. `None` disables the probes.
    pub keepalive: Option<Duration>,
    /// The time before the first retransmission.
    pub retransmission_timeout: Duration,
    /// The maximum number of connections that wait to be accepted, per listener.
    pub backlog: usize,
}

impl Default for NetworkConfig {
    fn default() -> Self {
        NetworkConfig {
            link: LinkConfig::default(),
            loopback: DurationRange::micros(10, 30),
            send_buffer: 256 * 1024,
            connect_timeout: Duration::from_secs(5),
            give_up: Duration::from_secs(20),
            guests_give_up: linux::GIVE_UP,
            keepalive: Some(Duration::from_secs(10)),
            retransmission_timeout: Duration::from_millis(200),
            backlog: 1024,
        }
    }
}

/// Why a process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Departure {
    /// It returned. Its connections are closed.
    Exit,
    /// It was killed. Its connections are reset.
    Crash,
    /// The host lost power. Its connections stop responding.
    PowerLoss,
}

/// The network of a world.
pub(crate) struct NetworkCore {
    pub(crate) alarm: Arc<Alarm>,
    /// Events at simulated times.
    pub(crate) events: Arc<Timers>,
    state: Mutex<Net>,
}

pub(crate) struct NetHost {
    pub(crate) name: String,
    pub(crate) ip: Ipv4Addr,
    /// A host without power does not answer packets.
    pub(crate) powered: bool,
    pub(crate) listeners: LeanMap<u16, ListenQueue>,
    pub(crate) next_port: u16,
    /// The random stream for latencies of the host's connections to itself.
    pub(crate) loopback: ChaCha8Rng,
}

/// The state that the network's lock protects.
pub(crate) struct Net {
    trace: Trace,
    pub(crate) config: NetworkConfig,
    seed: Seed,
    pub(crate) hosts: Vec<NetHost>,
    pub(crate) names: LeanMap<String, HostId>,
    /// Indexed by sender, then by receiver. A link exists from its first use on.
    links: Vec<Vec<Option<Box<Link>>>>,
    faults: LeanMap<FaultId, NetworkFault>,
    /// Connections by slot. A slot is free again when both processes have dropped both halves.
    pub(crate) conns: Vec<Option<Box<Conn>>>,
    pub(crate) free_slots: Vec<usize>,
    pub(crate) next_connection: u64,
    pub(crate) next_listener: u64,
    pub(crate) tap: Option<Box<dyn NetworkTap>>,
    /// The highest [`Link::longest_delay`] that `on_delay` was called with.
    longest_delay: u64,
    pub(crate) on_delay: Option<Box<dyn Fn(Duration) + Send>>,
    pub(crate) effects: Arc<Mutex<EffectCounters>>,
}

impl NetworkCore {
    pub(crate) fn new(
        trace: Trace,
        config: NetworkConfig,
        seed: Seed,
        alarm: Arc<Alarm>,
        events: Arc<Timers>,
        effects: Arc<Mutex<EffectCounters>>,
    ) -> Arc<Self> {
        let net = Net {
            trace,
            config,
            seed,
            hosts: Vec::new(),
            names: LeanMap::new(),
            links: Vec::new(),
            faults: LeanMap::new(),
            conns: Vec::new(),
            free_slots: Vec::new(),
            next_connection: 0,
            next_listener: 0,
            tap: None,
            longest_delay: 0,
            on_delay: None,
            effects,
        };
        Arc::new(NetworkCore { alarm, events, state: Mutex::new(net) })
    }

    pub(crate) fn now(&self) -> SimTime {
        self.alarm.now()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Net> {
        lock(&self.state)
    }

    /// Runs `act` while holding the lock, and wakes the collected wakers after releasing it.
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Net, &mut Wakes) -> T) -> T {
        let mut wakes = Wakes::default();
        let mut net = self.lock();
        let result = act(&mut net, &mut wakes);
        drop(net);
        wakes.run(&self.alarm);
        result
    }

    pub(crate) fn add_host(&self, id: HostId, name: &str, ip: Ipv4Addr) {
        self.lock().add_host(id, name, ip);
    }

    pub(crate) fn add_alias(&self, host: HostId, name: &str) {
        self.lock().names.entry(name.to_owned()).or_insert(host);
    }

    pub(crate) fn set_link(&self, from: HostId, to: HostId, config: LinkConfig) {
        if let Some(link) = self.lock().link(from, to) {
            link.config = config;
        }
    }

    pub(crate) fn set_tap(&self, tap: Option<Box<dyn NetworkTap>>) {
        let old = std::mem::replace(&mut self.lock().tap, tap);
        drop(old);
    }

    /// Must be called when a process has ended or its host has lost power.
    pub(crate) fn depart(&self, host: HostId, how: Departure) {
        let now = self.now();
        let listeners = self.with(|net, wakes| net.depart(now, host, how, wakes));
        drop(listeners);
    }

    /// Must be called when a host has power again.
    pub(crate) fn power_on(&self, host: HostId) {
        let now = self.now();
        self.with(|net, wakes| net.power_on(now, host, wakes));
    }

    pub(crate) fn install(self: &Arc<Self>, id: FaultId, fault: NetworkFault) {
        let now = self.now();
        if let NetworkFault::Flaky { every, .. } = &fault {
            let rng = self.lock().seed.stream(&format!("network/flaky/{}", id.0));
            self.schedule_reset(id, *every, rng);
        }
        self.with(|net, wakes| {
            net.faults.insert(id, fault);
            net.faults_changed(now, wakes);
        });
    }

    pub(crate) fn remove(&self, id: FaultId) {
        let now = self.now();
        self.with(|net, wakes| {
            net.faults.remove(&id);
            net.faults_changed(now, wakes);
        });
    }

    fn schedule_reset(self: &Arc<Self>, id: FaultId, every: DurationRange, mut rng: ChaCha8Rng) {
        let at = self.now() + every.draw(&mut rng).max(Duration::from_micros(1));
        let network = Arc::clone(self);
        let reset = move || {
            let now = network.now();
            let held = network.with(|net, wakes| net.reset_random_connection(now, id, &mut rng, wakes));
            if held {
                network.schedule_reset(id, every, rng);
            }
        };
        self.events.add(at.0, Action::Run(Box::new(reset)));
    }

    /// Drops all listeners and the tap at the end of a run.
    pub(crate) fn clear(&self) {
        let mut net = self.lock();
        let rest: Vec<_> = net.hosts.iter_mut().map(|host| std::mem::take(&mut host.listeners)).collect();
        let (tap, on_delay) = (net.tap.take(), net.on_delay.take());
        drop(net);
        drop((rest, tap, on_delay));
    }
}

fn faults_on(
    faults: &LeanMap<FaultId, NetworkFault>,
    from: HostId,
    to: HostId,
) -> impl Iterator<Item = (FaultId, LinkFault)> {
    faults.iter().filter_map(move |(id, fault)| Some((*id, fault.on_link(from, to)?)))
}

impl Net {
    fn add_host(&mut self, id: HostId, name: &str, ip: Ipv4Addr) {
        assert_eq!(id.index(), self.hosts.len(), "hosts are numbered in order");
        self.hosts.push(NetHost {
            name: name.to_owned(),
            ip,
            powered: true,
            listeners: LeanMap::new(),
            next_port: 32_768,
            loopback: self.seed.stream(&format!("network/loopback/{name}")),
        });
        self.names.insert(name.to_owned(), id);
        self.links.push(Vec::new());
    }

    /// `None` if one of the hosts does not exist.
    pub(crate) fn link(&mut self, from: HostId, to: HostId) -> Option<&mut Link> {
        let sender = self.hosts.get(from.index())?;
        let receiver = self.hosts.get(to.index())?;
        let row = &mut self.links[from.index()];
        if row.len() <= to.index() {
            row.resize_with(to.index() + 1, || None);
        }
        Some(row[to.index()].get_or_insert_with(|| {
            let mut link = Link::new(self.seed, &sender.name, &receiver.name, self.config.link.clone());
            link.set_faults(faults_on(&self.faults, from, to));
            Box::new(link)
        }))
    }

    /// The faults that block packets from one host to another.
    fn blockers(&self, from: HostId, to: HostId) -> impl Iterator<Item = FaultId> {
        faults_on(&self.faults, from, to).filter(|(_, fault)| *fault == LinkFault::Block).map(|(id, _)| id)
    }

    /// Whether a fault blocks packets from one host to another.
    pub(crate) fn is_blocked(&self, from: HostId, to: HostId) -> bool {
        match self.links[from.index()].get(to.index()) {
            Some(Some(link)) => link.is_blocked(),
            _ => self.blockers(from, to).next().is_some(),
        }
    }

    /// Counts an effect for each fault that blocks this direction.
    pub(crate) fn count_blocked(&self, from: HostId, to: HostId, effect: &'static str, by: u64) {
        for id in self.blockers(from, to) {
            lock(&self.effects).count(id, effect, by);
        }
    }

    /// Counts an effect once for each fault that blocks at least one direction.
    pub(crate) fn count_cut(&self, a: HostId, b: HostId, effect: &'static str) {
        let back = self.blockers(b, a).filter(|id| self.blockers(a, b).all(|other| other != *id));
        for id in self.blockers(a, b).chain(back) {
            lock(&self.effects).count(id, effect, 1);
        }
    }

    /// The arrival time of `len` bytes sent now, ignoring faults that block the link.
    pub(crate) fn transit(&mut self, now: SimTime, from: HostId, to: HostId, len: usize) -> SimTime {
        if from == to {
            let loopback = self.config.loopback;
            return SimTime(now.0 + loopback.draw_nanos(&mut self.hosts[from.index()].loopback));
        }
        self.send(from, to, |link, rto, effects| link.transit(now, len, rto, effects))
    }

    /// Like `transit`, for bytes that are sent at a later time `then`. Returns the times of departure and arrival.
    pub(crate) fn transit_later(&mut self, then: SimTime, from: HostId, to: HostId, len: usize) -> (SimTime, SimTime) {
        if from == to {
            return (then, self.transit(then, from, to, len));
        }
        self.send(from, to, |link, rto, effects| link.transit_later(then, len, rto, effects))
    }

    /// Lets `send` use a link, and reports the longest delay so far.
    fn send<T>(
        &mut self,
        from: HostId,
        to: HostId,
        send: impl FnOnce(&mut Link, Duration, &Mutex<EffectCounters>) -> T,
    ) -> T {
        self.link(from, to);
        let link = self.links[from.index()][to.index()].as_mut().expect("both hosts exist");
        let result = send(link, self.config.retransmission_timeout, &self.effects);
        if let Some(listener) = &self.on_delay
            && link.longest_delay > self.longest_delay
        {
            self.longest_delay = link.longest_delay;
            listener(Duration::from_nanos(link.longest_delay));
        }
        result
    }

    fn faults_changed(&mut self, now: SimTime, wakes: &mut Wakes) {
        // Apply timeouts that have already passed before the faults change.
        self.give_up_due(now);
        let mut faster = Vec::new();
        for (from, row) in (0..).map(HostId).zip(&mut self.links) {
            for (to, link) in (0..).map(HostId).zip(row).filter_map(|(to, link)| Some((to, link.as_mut()?))) {
                let before = link.rate();
                link.set_faults(faults_on(&self.faults, from, to));
                faster.extend(before.filter(|_rate| link.rate() != before).map(|rate| ((from, to), rate)));
            }
        }
        for (ends, before) in faster {
            self.speed_up(now, ends, before, wakes);
        }
        self.sweep(now, wakes);
    }

    /// Resets a random connection that is subject to a [`NetworkFault::Flaky`]. Returns false if the fault has ended.
    fn reset_random_connection(&mut self, now: SimTime, id: FaultId, rng: &mut ChaCha8Rng, wakes: &mut Wakes) -> bool {
        let Some(fault) = self.faults.get(&id) else { return false };
        let carried: Vec<usize> = (0..self.conns.len())
            .filter(|slot| {
                self.conns[*slot].as_ref().is_some_and(|conn| {
                    let open = conn.ends.iter().all(|end| end.kernel == Kernel::Open && end.reset.is_none());
                    open && fault.resets(conn.ends[0].host, conn.ends[1].host)
                })
            })
            .collect();
        let drawn = below(rng, carried.len() as u64) as usize;
        if let Some(slot) = carried.get(drawn) {
            self.reset_both(now, *slot, wakes);
            lock(&self.effects).count(id, "resets", 1);
        }
        true
    }
}
