//! One process of a member, as a task on its host.

use super::host_names::Directory;
use super::owner::{Event, Owner};
use super::tap::Way;
use crate::log::SharedLog;
use crate::{Exit, Role};
use broker_env::{Completion, Connection, SharedEnv};
use scenarios_host::images::Root;
use scenarios_runner::cluster::mailbox::Interference;
use scenarios_runner::cluster::software::agent_threads::AgentLink;
use scenarios_runner::history::moment;
use scenarios_runner::workloads::Scene;
use sim::{DiskFault, Fault, HostId, World};
use sim_guest::{Delays, End, Failure, Limit, Notice, Program, SharedVolumes, StartPeriod};
use std::net::SocketAddrV4;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The kind of the trace's event for a guest. Payload: the hash of its calls, bytes and output so far.
const DIGEST: u16 = scenarios_runner::observers::trace_encoding::OBSERVATION + 2;

pub const SIGKILL: u8 = 9;

/// The signal that a process has not got yet, and its task.
#[derive(Clone, Default)]
pub struct Signals(Arc<Mutex<(Option<u8>, Option<Waker>)>>);

impl Signals {
    fn lock(&self) -> MutexGuard<'_, (Option<u8>, Option<Waker>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn send(&self, signal: u8) {
        let mut state = self.lock();
        state.0 = state.0.filter(|earlier| *earlier == SIGKILL).or(Some(signal));
        state.1.take().into_iter().for_each(Waker::wake);
    }

    /// Takes SIGKILL, or else any other signal.
    pub(crate) fn poll(&self, is_kill: bool, cx: &Context<'_>) -> Poll<u8> {
        let mut state = self.lock();
        state.1 = Some(cx.waker().clone());
        state.0.take_if(|pending| (*pending == SIGKILL) == is_kill).map_or(Poll::Pending, Poll::Ready)
    }
}

/// Appends bytes, and keeps at least the last `limit` of all, and at most twice as many.
pub fn keep_end(kept: &mut Vec<u8>, bytes: &[u8], limit: usize) {
    kept.extend_from_slice(bytes);
    if kept.len() > 2 * limit {
        kept.drain(..kept.len() - limit);
    }
}

pub(crate) fn files_of(
    root: Option<&Arc<Root>>,
    machine: &scenarios_host::machine::Machine,
) -> Arc<dyn sim_guest::RealFiles> {
    match root {
        Some(root) => root.clone(),
        None => Arc::new(machine.clone()),
    }
}

/// Gives a file that a container has read its path on this machine. The id of an image stands for all files in it, so
/// only the library of a JVM is kept, by which runs recognize Java.
pub(crate) fn on_machine(root: Option<&Arc<Root>>, notice: Notice) -> Option<Notice> {
    match (root, notice) {
        (Some(root), Notice::Read(path)) => {
            root.source_of(&path).or(path.ends_with("libjvm.so").then_some(path)).map(Notice::Read)
        }
        (_, notice) => Some(notice),
    }
}

pub struct Process {
    pub instance: usize,
    pub world: World,
    pub host: HostId,
    pub env: SharedEnv,
    pub directory: Arc<Directory>,
    pub log: SharedLog,
    pub scene: Scene,
    pub owner: Arc<dyn Owner>,
    /// A full disk of at least this size is a limit of the simulation.
    pub max_bytes: u64,
    pub signals: Signals,
    pub agent: AgentLink,
    pub machine: scenarios_host::machine::Machine,
    pub root: Option<Arc<Root>>,
    pub volumes: SharedVolumes,
    /// Whether the process starts in a new container, which keeps only the volumes of the previous container.
    pub is_new: bool,
    /// Set if the process shares the beginning of its start with other runs.
    pub shared_start: Option<StartPeriod>,
}

impl Process {
    /// SIGKILL ends the guest but not its host, so its last requests still arrive, as from a kernel's buffers.
    pub async fn run(&mut self, program: &Program) -> End {
        let (env, signals) = (self.env.clone(), self.signals.clone());
        let mut guest = Box::pin(sim_guest::run(env, program, self));
        std::future::poll_fn(move |cx| match signals.poll(true, cx) {
            Poll::Ready(signal) => Poll::Ready(End::Signaled(signal)),
            Poll::Pending => guest.as_mut().poll(cx),
        })
        .await
    }

    /// `None` for a connection of the check, which no fault hits.
    fn way(&self, ends: (usize, usize), is_answer: bool) -> Option<Way> {
        [ends.0, ends.1].iter().all(|end| self.directory.members[*end].role != Role::Check).then(|| Way {
            ends,
            is_answer,
            world: self.world.clone(),
            env: self.env.clone(),
            scene: self.scene.clone(),
            log: self.log.clone(),
            owner: self.owner.clone(),
        })
    }

    fn connect_to_member(&self, to: SocketAddrV4) -> Option<Completion<Connection>> {
        let (server, port) = self.directory.route(self.instance, to)?;
        let host = &self.directory.members[server].name;
        Some(match self.way((self.instance, server), true) {
            Some(way) => way.connect(host.clone(), port),
            None => self.env.network().connect(host, port),
        })
    }
}

impl sim_guest::Host for Process {
    fn connect(&mut self, to: SocketAddrV4) -> Option<Completion<Connection>> {
        if let Some(server) = self.directory.missing_server(self.instance, to) {
            let failure = Failure::Lacks(format!("{} {}", self.directory.members[self.instance].name, server.need()));
            self.owner.notify(Event::Lacks(failure));
            return None;
        }
        self.owner.connect(to).or_else(|| self.connect_to_member(to))
    }

    fn accepted(&mut self, mut connection: Connection) -> Connection {
        match self
            .directory
            .admit(self.instance, &mut connection)
            .and_then(|client| self.way((client, self.instance), false))
        {
            Some(way) => way.tap(connection),
            None => connection,
        }
    }

    fn woke_up(&mut self) {
        self.log.with(|log| log.wakeups.count(self.instance, self.world.now()));
    }

    fn synced(&mut self, inode: u32) {
        self.log.with(|log| log.synced_files.insert((self.instance, inode)));
    }

    fn note(&mut self, writer: u32, bytes: &[u8]) {
        self.log.with(|log| log.assertions.write((self.instance, writer), moment(self.world.now()), bytes));
    }

    fn output(&mut self, bytes: &[u8]) {
        if !self.owner.takes_output(bytes) {
            self.log.with(|log| log.output.write(self.instance, moment(self.world.now()), bytes));
        }
    }

    fn real_files(&mut self) -> Arc<dyn sim_guest::RealFiles> {
        files_of(self.root.as_ref(), &self.machine)
    }

    fn shared_volumes(&mut self) -> SharedVolumes {
        self.volumes.clone()
    }

    fn container(&mut self) -> Option<sim_guest::Container> {
        Some(self.directory.members[self.instance].container.as_ref()?.start(self.is_new))
    }

    fn shared_start(&mut self) -> Option<StartPeriod> {
        self.shared_start
    }

    fn health_checked(&mut self, end: Option<End>, output: &[u8]) {
        let output = String::from_utf8_lossy(output);
        let words = output.trim().lines().next_back().map(|line| format!(" ({line:.200})")).unwrap_or_default();
        let result = match end {
            Some(End::Exited(0)) => Ok(()),
            Some(End::Exited(code)) => Err(format!("{}{words}", Exit::Code(code.into()).phrase())),
            Some(_) => Err(format!("was killed{words}")),
            None => Err(format!("timed out{words}")),
        };
        self.owner.notify(Event::Health(result));
    }

    fn inspector(&mut self) -> Option<Box<dyn sim_guest::Inspector>> {
        self.machine.inspector(&self.directory.members[self.instance].name)
    }

    fn digest(&mut self, hash: u64) {
        self.world.record(self.host, DIGEST, &hash.to_le_bytes());
    }

    /// A step `full-disk`, or a disk below `--max-size`, is a test of the command. Any other full disk is a limit
    /// of the simulation.
    fn lacked_space(&mut self) {
        let is_filled =
            |(_, fault): &(_, Fault)| matches!(fault, Fault::Disk(host, DiskFault::Full) if *host == self.host);
        if !self.world.faults().iter().any(is_filled)
            && let Ok(Ok(space)) = self.env.disk().space("/".as_ref()).now()
            && space.total >= self.max_bytes
        {
            self.notice(Notice::Limit(Limit::Disk));
        }
    }

    fn notice(&mut self, notice: Notice) {
        if let Notice::Listens(port) = notice {
            self.directory.listeners().insert((self.instance, port));
            self.owner.notify(Event::Listens(port));
        }
        on_machine(self.root.as_ref(), notice)
            .into_iter()
            .for_each(|notice| self.log.with(|log| log.notices.add(notice)));
    }

    fn agent_orders(&mut self) -> Vec<u8> {
        self.scene.shared.threads(|threads| self.agent.orders(threads))
    }

    fn agent_reported(&mut self, bytes: &[u8]) {
        self.scene.shared.threads(|threads| self.agent.read(threads, self.world.now(), bytes));
    }

    fn delays(&mut self) -> Delays {
        let add = |most: Delays, what| match what {
            Interference::Slow { timers, stalls } => {
                Delays { slows_busy_threads: false, timers: most.timers.max(timers), stalls: most.stalls.max(stalls) }
            }
            _ => most,
        };
        self.scene.shared.mailbox(|mailbox| {
            mailbox
                .active()
                .filter(|fault| fault.instance == self.instance)
                .map(|fault| fault.what)
                .fold(Delays::default(), add)
        })
    }

    fn poll_signal(&mut self, cx: &mut Context<'_>) -> Poll<u8> {
        self.signals.poll(false, cx)
    }
}
