//! Keeps the process of each host running, as systemd would.

use crate::log::SharedLog;
use crate::processes::environment;
use crate::processes::host_names::Directory;
use crate::processes::owner::{Event, Owner};
use crate::processes::process::{Process, SIGKILL, Signals};
use crate::services::member::WARMING_UP;
use crate::{Deployment, Exit, Role};
use broker_env::SharedEnv;
use broker_types::lean::{LeanMap, LeanSet};
use futures_util::future::{Either, select};
use reports::guests::ServiceEvent;
use scenarios_file::BrokerSystem;
use scenarios_runner::cluster::NodeStart;
use scenarios_runner::cluster::software::agent_threads::AgentLink;
use scenarios_runner::history::{START, moment};
use scenarios_runner::observers::node_failures::{Explanation, Failure, Kind};
use scenarios_runner::workloads::Scene;
use sim::{HostId, SimTime, World};
use sim_guest::{End, SharedVolumes};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const POLL: Duration = Duration::from_millis(50);
/// The delay of a restart doubles from the first of these to the second.
const RESTART_DELAYS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(8)];
/// From SIGTERM to SIGKILL, unless a container has its own time.
const STOP_TIME: Duration = Duration::from_secs(30);
/// A service may refuse its clients for this long after a restart.
const RESTART_TIME: Duration = Duration::from_secs(30);
/// A full disk of at least this size is a limit of the simulation, and not a fault.
const MAX_DISK_BYTES: u64 = 1 << 30;

pub(super) struct Supervisor {
    world: World,
    scene: Scene,
    deployment: Arc<Deployment>,
    log: SharedLog,
    /// Of each member.
    hosts: Vec<HostId>,
    health: Vec<Arc<Health>>,
    directory: Arc<Directory>,
    volumes: SharedVolumes,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The members that have once been ready, so that those after them can start.
    ready: LeanSet<usize>,
    /// The brokers that have lost their disks, until their setups have ended again.
    without_setup: LeanSet<usize>,
    /// When each member's process last started during the traffic.
    restarts: LeanMap<usize, SimTime>,
}

impl Supervisor {
    pub(super) fn new(
        world: &World,
        scene: &Scene,
        deployment: &Arc<Deployment>,
        log: &SharedLog,
        hosts: Vec<HostId>,
    ) -> Arc<Self> {
        match deployment.restore_setup(world, &hosts, log) {
            Ok(None) => {}
            Ok(Some((index, how))) => {
                scene.shared.give_up(format!("{} cannot start: {how}", deployment.members[index].name));
            }
            Err(error) => scene.shared.give_up(format!("the result of the setup cannot be read: {error}")),
        }

        let addresses = hosts.iter().map(|host| world.ip(*host)).collect();
        Arc::new(Supervisor {
            world: world.clone(),
            scene: scene.clone(),
            deployment: deployment.clone(),
            log: log.clone(),
            health: hosts.iter().map(|_| Arc::default()).collect(),
            hosts,
            directory: Arc::new(Directory::new(&deployment.members, addresses)),
            volumes: SharedVolumes::default(),
            state: Mutex::default(),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_serving(&self) -> bool {
        self.scene.shared.mailbox(|mailbox| mailbox.api_versions.is_some())
    }

    pub(super) fn start_dependencies(self: &Arc<Self>, system: &BrokerSystem) {
        for (index, member) in self.directory.members.iter().enumerate() {
            if system.dependencies.iter().any(|dependency| dependency.name == member.name) {
                let supervisor = self.clone();
                let boot =
                    move |env, _| -> broker_env::Task { Box::pin(supervisor.clone().run_dependency(index, env)) };
                self.world.set_boot(self.hosts[index], Arc::new(boot));
                self.world.start(self.hosts[index]);
            }
        }
    }

    async fn run_dependency(self: Arc<Self>, index: usize, env: SharedEnv) {
        let member = &self.directory.members[index];
        // The broker is not to blame for what follows from a dependency that fails by itself.
        let exited = |exit: Exit, _started| {
            if self.is_serving() {
                self.scene.shared.give_up(format!("the dependency {} {}", member.name, exit.phrase()));
            }
        };
        self.keep_running(index, &env, &Mutex::default(), &exited).await;
    }

    /// Returns when the broker has shut down on request.
    pub(super) async fn run_broker(&self, start: &NodeStart, fail: &(dyn Fn(Failure) + Sync)) {
        let index = self.hosts.iter().position(|host| *host == start.host()).expect("each broker is a member");
        if let Err(why) = self.repeat_setup(index, &start.env).await {
            return self.scene.shared.give_up(format!("the setup of {} {why}", self.directory.members[index].name));
        }

        let exited = |exit: Exit, started: SimTime| {
            if self.is_serving() {
                fail(self.failure(index, start, exit, started));
            }
        };
        let stop = Mutex::default();
        let running = pin!(self.keep_running(index, &start.env, &stop, &exited));
        let Either::Right((_, running)) = select(running, start.accept_shutdown()).await else { return };

        let member = &self.directory.members[index];
        let Some(signals) = stop.lock().unwrap_or_else(PoisonError::into_inner).request() else { return };
        signals.send(member.stop_signal());
        let stop_time = member.container.as_ref().and_then(|container| container.stop_time).unwrap_or(STOP_TIME);
        if let Either::Right((_, running)) = select(running, pin!(start.env.sleep(stop_time))).await {
            signals.send(SIGKILL);
            running.await;
        }
    }

    /// Prepares a new disk, as an operator would.
    ///
    /// # Errors
    /// How the setup has failed, as the end of a sentence.
    async fn repeat_setup(&self, index: usize, env: &SharedEnv) -> Result<(), String> {
        let Some(setup) = &self.directory.members[index].setup else { return Ok(()) };
        if self.is_serving() && self.world.disk_snapshot(self.hosts[index]).files().next().is_none() {
            self.state().without_setup.insert(index);
        }
        if !self.state().without_setup.contains(&index) {
            return Ok(());
        }
        match self.run_process(index, env, setup, Signals::default()).await? {
            Exit::Code(0) => _ = self.state().without_setup.remove(&index),
            exit => return Err(format!("{} on a new disk", exit.phrase())),
        }
        Ok(())
    }

    fn failure(&self, index: usize, start: &NodeStart, exit: Exit, started: SimTime) -> Failure {
        let is_restarting = |(other, at): (&usize, &SimTime)| *other != index && *at + RESTART_TIME > started;
        let explanation = match exit {
            // A segmentation fault or an abort is no way to react to a fault.
            Exit::Signal(_) => Explanation::Nothing,
            _ if self.state().restarts.iter().any(is_restarting) => Explanation::Harmless("another host has restarted"),
            _ => Explanation::AnyFault,
        };
        let mut situation = start.situation();
        situation.started = started.since(START);
        let excerpt = Vec::from_iter(self.log.with(|log| log.output.last_line(index)).map(|line| line.text));
        Failure { kind: Kind::Exit(exit.phrase()), situation, excerpt, cause: None, explanation, count: 1 }
    }

    /// Returns when a job has ended, or a process that was asked to stop. `exited` gets any other exit, and the time
    /// at which that process started.
    async fn keep_running(
        &self,
        index: usize,
        env: &SharedEnv,
        stop: &Mutex<Stop>,
        exited: &(dyn Fn(Exit, SimTime) + Sync),
    ) {
        let member = &self.directory.members[index];
        let stop = || stop.lock().unwrap_or_else(PoisonError::into_inner);
        while !member.after.iter().all(|other| self.state().ready.contains(other)) {
            env.sleep(POLL).await;
        }

        let mut delay = RESTART_DELAYS[0];
        loop {
            let started = self.world.now();
            let signals = stop().process.insert(Signals::default()).clone();
            let end = self.run_process(index, env, &member.command, signals).await;
            stop().process = None;
            let exit = match end {
                Ok(_) if stop().is_requested => return,
                Ok(exit) => exit,
                Err(why) => return self.scene.shared.give_up(format!("{} {why}", member.name)),
            };
            if member.role == Role::Once && exit == Exit::Code(0) {
                self.state().ready.insert(index);
                return;
            }

            if self.is_serving() {
                let event = ServiceEvent {
                    at: self.world.now().since(START),
                    text: format!("{} {}", member.name, exit.phrase()),
                    is_routine: false,
                };
                self.log.with(|log| log.events.push(event));
            }
            exited(exit, started);
            env.sleep(delay).await;
            delay = (delay * 2).min(RESTART_DELAYS[1]);
        }
    }

    /// # Errors
    /// Why the process cannot be simulated, as the end of a sentence.
    async fn run_process(
        &self,
        index: usize,
        env: &SharedEnv,
        command: &[String],
        signals: Signals,
    ) -> Result<Exit, String> {
        let deployment = &*self.deployment;
        let member = &self.directory.members[index];
        let host = self.hosts[index];
        self.directory.listeners().retain(|(other, _)| *other != index);
        if self.is_serving() {
            self.state().restarts.insert(index, self.world.now());
        }
        let mut process = Process {
            instance: index,
            world: self.world.clone(),
            host,
            env: env.clone(),
            directory: self.directory.clone(),
            log: self.log.clone(),
            scene: self.scene.clone(),
            owner: self.health[index].clone(),
            max_bytes: MAX_DISK_BYTES,
            signals,
            agent: AgentLink::new(host, member.name.clone()),
            machine: deployment.machine.clone(),
            root: member.root(&deployment.machine, &[]).map_err(|why| format!("cannot start: {why}"))?,
            volumes: self.volumes.clone(),
            is_new: false,
            shared_start: None,
        };

        let mut program = environment::program(deployment, (&self.directory, index), &[], None);
        program.command = command.iter().map(Into::into).collect();
        let end = match select(pin!(process.run(&program)), pin!(self.await_readiness(index, env))).await {
            Either::Left((end, _)) => end,
            Either::Right(((), running)) => running.await,
        };
        self.log.with(|log| {
            log.output.end_line(index);
            log.assertions.close(index, moment(self.world.now()));
        });
        match end {
            End::Exited(code) if Exit::Code(code.into()).is_refusal_of_shell() => {
                Err("cannot start: the shell cannot run its command".to_owned())
            }
            End::Exited(code) => Ok(Exit::Code(code.into())),
            End::Signaled(signal) => Ok(Exit::Signal(signal.into())),
            End::Failed(failure) => Err(format!("cannot be simulated: {failure}")),
            End::Frozen => Err("cannot be simulated: it was frozen".to_owned()),
        }
    }

    /// Lets the members after this one start, once it listens on its port and is healthy.
    async fn await_readiness(&self, index: usize, env: &SharedEnv) {
        let member = &self.directory.members[index];
        if self.state().ready.contains(&index) || member.role == Role::Once && !member.has_probe() {
            return;
        }
        let listens = || member.port.is_none_or(|port| self.directory.listeners().contains(&(index, port)));
        while !listens() || member.health().is_some() && !self.health[index].0.load(Ordering::Relaxed) {
            env.sleep(POLL).await;
        }
        if member.port.is_some() {
            env.sleep(WARMING_UP).await;
        }
        self.state().ready.insert(index);
    }
}

/// Remembers whether the health check of a member has ever passed.
#[derive(Default)]
struct Health(AtomicBool);

impl Owner for Health {
    fn notify(&self, event: Event) {
        match event {
            Event::Health(Ok(())) => self.0.store(true, Ordering::Relaxed),
            // The directory has the listeners, and only an application can lack the servers of a replaced broker.
            Event::Health(Err(_)) | Event::Listens(_) | Event::Lacks(_) => {}
        }
    }
}

/// A request to shut down, and the process that gets it.
#[derive(Default)]
struct Stop {
    is_requested: bool,
    process: Option<Signals>,
}

impl Stop {
    fn request(&mut self) -> Option<Signals> {
        self.is_requested = true;
        self.process.clone()
    }
}
