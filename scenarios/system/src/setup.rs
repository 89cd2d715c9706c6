//! Runs the `setup` of each service in a world of its own, and keeps the disks that result. A container with a volume
//! has no `setup`, but it initializes that volume at its first start. So it runs there until it is ready.
//!
//! That world has a fixed seed and no Kafka. So a campaign needs it only once, and another process gets the same disks again.

use crate::date::Date;
use crate::log::SharedLog;
use crate::log::assertions::MAX_ASSERTION_BYTES;
use crate::log::refused_calls::Notices;
use crate::processes::environment::{FIRST_PORT, fill_disk, program, read_disk};
use crate::processes::host_names::Directory;
use crate::processes::process::{Signals, files_of, keep_end, on_machine};
use crate::services::container::Container;
use crate::services::member::{READY_TIME, WARMING_UP};
use crate::services::mount::{Kind, Mount};
use crate::system_file::starting_order;
use crate::{Deployment, Exit, Member, Role};
use broker_env::{Completion, Connection};
use broker_types::lean::LeanMap;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sim::{HostId, World};
use sim_guest::{DiskContent, End, Notice, SharedVolumes};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, Write};
use std::net::SocketAddrV4;
use std::os::fd::IntoRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

/// With the seed of a run, a program would draw the random numbers of its setup again. No user is likely to type this
/// one.
const SEED: u64 = 0x9e37_79b9_7f4a_7c15;
/// For each setup.
const SETUP_TIME: Duration = Duration::from_secs(600);

const STOP_TIME: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);
/// This many of the last bytes that a host has printed are kept.
const MAX_OUTPUT: usize = 64 << 10;

/// The lists have an entry for each member.
#[derive(Default, Serialize, Deserialize)]
struct Prepared {
    disks: Vec<DiskContent>,
    outputs: Vec<Vec<u8>>,
    /// What the programs have written as assertions, by member and open file.
    assertions: Vec<((usize, u32), Bytes)>,
    /// The real files that they have read.
    files: Vec<OsString>,
    seen: scenarios_host::machine::Files,
    has_forced_switch: bool,
    /// The port on which each container has listened once it was initialized.
    ports: Vec<(usize, u16)>,
    /// The index of a member whose setup has failed, and how.
    failure: Option<(usize, String)>,
}

/// What this process has read last.
static LOADED: Mutex<Option<(PathBuf, Arc<Prepared>)>> = Mutex::new(None);

impl Prepared {
    #[allow(clippy::disallowed_methods, reason = "the file never changes")]
    fn load(path: &Path) -> io::Result<Arc<Prepared>> {
        let mut loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, prepared)) = loaded.as_ref().filter(|(known, _)| known == path) {
            return Ok(prepared.clone());
        }
        let prepared = postcard::from_bytes(&std::fs::read(path)?).map_err(io::Error::other)?;
        Ok(loaded.insert((path.to_owned(), Arc::new(prepared))).1.clone())
    }
}

/// Whether a member looks like a database: it has a volume of its own, and does not need Kafka.
fn initializes_itself(member: &Member) -> bool {
    let is_own_volume = |mount: &Mount| matches!(mount.kind, Kind::Volume { .. }) && mount.shared_as.is_none();
    let has_data = |container: &Container| {
        container.is_of_compose && container.mounts.iter().any(is_own_volume) && !container.needs_kafka
    };
    member.role == Role::Service && member.container.as_ref().is_some_and(has_data)
}

impl Deployment {
    /// Runs the setups, if there are any, shortly before `date`. One that fails makes each run inconclusive.
    ///
    /// # Errors
    /// The result could not be kept.
    pub fn set_up(&mut self, machine: &scenarios_host::machine::Machine, date: Date) -> io::Result<()> {
        let has_setup = |member: &Member| member.setup.is_some() || initializes_itself(member);
        if !self.members.iter().any(has_setup) {
            return Ok(());
        }
        let mut config = sim::Config::default();
        let deployment = Deployment { machine: machine.fork(), ..self.clone() };
        let longest = self.members.iter().map(|member| STOP_TIME + SETUP_TIME * u32::from(has_setup(member)));
        config.clock.start.0 = date.of_setup(longest.sum());
        (config.poll_limit, config.time_limit) = (None, None);
        let outcome = sim::run(SEED, config, |world| Arc::new(Site::new(world, deployment)).run());
        let prepared = outcome.finished().ok_or_else(|| io::Error::other("its simulation has stopped"))?;
        for (index, port) in &prepared.ports {
            self.members[*index].port = Some(*port);
        }

        // Workers read the file through this process, and nothing is left of it after a kill.
        let mut file = sim_guest::memory_file()?;
        file.write_all(&postcard::to_vec(&prepared).map_err(io::Error::other)?)?;
        self.prepared = Some(format!("/proc/{}/fd/{}", std::process::id(), file.into_raw_fd()).into());
        Ok(())
    }

    /// Gives the `hosts` of a run what the setups have left. Returns the index of a member whose setup has failed, and
    /// how it has failed.
    ///
    /// # Errors
    /// The result of the setups cannot be read.
    pub fn restore_setup(
        &self,
        world: &World,
        hosts: &[HostId],
        log: &SharedLog,
    ) -> io::Result<Option<(usize, String)>> {
        let Some(path) = &self.prepared else { return Ok(None) };
        let prepared = Prepared::load(path)?;
        self.machine.include(&prepared.seen);

        let start = checker::SimTime(0);
        log.with(|log| {
            prepared.assertions.iter().for_each(|(writer, bytes)| log.assertions.write(*writer, start, bytes));
            for (index, host) in hosts.iter().enumerate() {
                fill_disk(world, *host, &prepared.disks[index]);
                log.output.write(index, start, &prepared.outputs[index]);
                log.output.end_line(index);
                log.assertions.close(index, start);
            }
            log.notices.files.extend(prepared.files.iter().map(Into::into));
            log.notices.has_forced_switch = prepared.has_forced_switch;
        });
        Ok(prepared.failure.clone())
    }
}

#[derive(Default)]
struct State {
    result: Prepared,
    notices: Notices,
    assertion_bytes: usize,
    /// The members whose setup has ended.
    done: BTreeSet<usize>,
    /// The containers whose health check has passed, and those that have tried to reach Kafka.
    healthy: BTreeSet<usize>,
    needy: BTreeSet<usize>,
    /// The processes that run, and how the last one of each member has ended.
    running: LeanMap<usize, Signals>,
    ends: LeanMap<usize, End>,
    /// What each member has written to shared volumes. Only disks are kept for the runs.
    volumes: LeanMap<usize, SharedVolumes>,
}

struct Site {
    world: World,
    hosts: Vec<HostId>,
    deployment: Deployment,
    directory: Directory,
    state: Mutex<State>,
}

impl Site {
    fn new(world: World, deployment: Deployment) -> Self {
        let add = |member: &Member| world.add_node(&member.name, Arc::new(|_, _| Box::pin(std::future::pending())));
        let hosts: Vec<HostId> = deployment.members.iter().map(add).collect();
        let directory = Directory::new(&deployment.members, hosts.iter().map(|host| world.ip(*host)).collect());
        Site { world, hosts, deployment, directory, state: Mutex::default() }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn run(self: Arc<Self>) -> Prepared {
        self.state().result.outputs.resize(self.hosts.len(), Vec::new());
        let order = starting_order(&self.deployment.members).unwrap_or_default();
        for &index in &order {
            if initializes_itself(&self.deployment.members[index]) && !self.initialize(index).await {
                continue;
            }
            if let Err(how) = self.set_up(index).await {
                self.state().result.failure = Some((index, how));
                break;
            }
            self.state().done.insert(index);
        }

        for &index in order.iter().rev() {
            let signal = self.deployment.members[index].stop_signal();
            self.state().running.get(&index).into_iter().for_each(|signals| signals.send(signal));
            self.end_of(index, STOP_TIME).await;
            self.world.crash(self.hosts[index]);
        }
        let State { result, notices, .. } = std::mem::take(&mut *self.state());
        let disks = self.hosts.iter().map(|host| read_disk(&self.world, *host)).collect();
        Prepared {
            disks,
            files: notices.files.into_iter().map(Into::into).collect(),
            has_forced_switch: notices.has_forced_switch,
            seen: self.deployment.machine.files(),
            ..result
        }
    }

    /// Starts a container, and returns whether it has become ready. If not, nothing of it is kept, and each run starts
    /// it anew.
    async fn initialize(self: &Arc<Self>, index: usize) -> bool {
        let member = &self.deployment.members[index];
        // Servers such as MySQL also open a higher port, which is less known.
        let port = || self.directory.listeners().iter().find(|(host, _)| *host == index).map(|(_, port)| *port);
        let has_failed = || {
            let state = self.state();
            !state.running.contains_key(&index)
                || state.needy.contains(&index)
                || state.volumes.get(&index).is_some_and(SharedVolumes::have_changes)
        };
        let is_ready = || port().is_some() && (member.health().is_none() || self.state().healthy.contains(&index));
        self.start(index, &member.command);
        self.world.wait_for(self.world.now() + READY_TIME, POLL, || is_ready() || has_failed()).await;
        self.world.sleep(WARMING_UP).await;

        if is_ready() && !has_failed() {
            let ready = port().map(|port| (index, port));
            self.state().result.ports.extend(ready);
            return true;
        }
        self.world.crash(self.hosts[index]);
        self.world.wipe_disk(self.hosts[index]);
        self.directory.listeners().retain(|(host, _)| *host != index);
        let mut state = self.state();
        state.running.remove(&index);
        state.result.assertions.retain(|((member, _), _)| *member != index);
        false
    }

    async fn set_up(self: &Arc<Self>, index: usize) -> Result<(), String> {
        let Some(command) = &self.deployment.members[index].setup else { return Ok(()) };
        self.state().notices.progressed();
        self.start(index, command);
        let how = match self.end_of(index, SETUP_TIME).await {
            Some(End::Exited(0)) => return Ok(()),
            Some(End::Exited(code)) => Exit::Code(code.into()).phrase(),
            Some(End::Signaled(signal)) => Exit::Signal(signal.into()).phrase(),
            Some(End::Failed(failure)) => format!("was ended: {failure}"),
            _ => format!("did not end within {SETUP_TIME:?}"),
        };
        let cause = self
            .state()
            .notices
            .cause()
            .map(|cause| format!("; {cause}. A setup reaches the services in its `after`, but not Kafka"));
        Err(format!("its setup {how}{}", cause.unwrap_or_default()))
    }

    async fn end_of(&self, index: usize, limit: Duration) -> Option<End> {
        self.world.wait_for(self.world.now() + limit, POLL, || !self.state().running.contains_key(&index)).await;
        self.state().ends.remove(&index)
    }

    fn start(self: &Arc<Self>, index: usize, command: &[String]) {
        let mut program = program(&self.deployment, (&self.directory, index), &[FIRST_PORT], None);
        program.command = command.iter().map(Into::into).collect();
        self.world.start(self.hosts[index]);

        let (env, signals) = (
            self.world.env(self.hosts[index]).expect("just started"),
            self.state().running.entry(index).or_default().clone(),
        );
        let root = self.deployment.members[index].root(&self.deployment.machine, &[]).expect("its image is loaded");
        let mut process = Process { site: self.clone(), index, root, signals };
        let task = async move {
            let end = sim_guest::run(env, &program, &mut process).await;
            process.site.directory.listeners().retain(|(host, _)| *host != index);
            process.site.state().running.remove(&index);
            process.site.state().ends.insert(index, end);
        };
        self.world.spawn_on(self.hosts[index], "guest", Box::pin(task));
    }
}

struct Process {
    site: Arc<Site>,
    index: usize,
    root: Option<Arc<scenarios_host::images::Root>>,
    signals: Signals,
}

impl sim_guest::Host for Process {
    /// A service starts only when a setup needs it, such as a database for a migration.
    fn connect(&mut self, to: SocketAddrV4) -> Option<Completion<Connection>> {
        let (site, host, (client, completion)) =
            (self.site.clone(), self.site.hosts[self.index], Completion::pending());
        let (server, port) = site.directory.route(self.index, to).filter(|to| site.state().done.contains(&to.0))?;
        let member = &site.deployment.members[server];
        // Other services of a Compose file may need Kafka, and must not have run before.
        if member.container.as_ref().is_some_and(|container| container.is_of_compose) && !initializes_itself(member) {
            return None;
        }
        let env = site.world.env(host)?;
        if !site.state().running.contains_key(&server) {
            site.start(server, &site.deployment.members[server].command);
        }

        let task = async move {
            let listens = || site.directory.listeners().contains(&(server, port));
            if !listens() {
                site.world.wait_for(site.world.now() + READY_TIME, POLL, listens).await;
                site.world.sleep(WARMING_UP).await;
            }
            client.complete(env.network().connect(&site.deployment.members[server].name, port).await);
        };
        self.site.world.spawn_on(host, "connect", Box::pin(task));
        Some(completion)
    }

    fn accepted(&mut self, mut connection: Connection) -> Connection {
        self.site.directory.admit(self.index, &mut connection);
        connection
    }

    /// The errors of a first start, such as those of a health check that came too early, must not seem to explain a
    /// run.
    fn output(&mut self, bytes: &[u8]) {
        if !initializes_itself(&self.site.deployment.members[self.index]) {
            keep_end(&mut self.site.state().result.outputs[self.index], bytes, MAX_OUTPUT);
        }
    }

    fn note(&mut self, writer: u32, bytes: &[u8]) {
        let mut state = self.site.state();
        if state.assertion_bytes <= MAX_ASSERTION_BYTES {
            state.assertion_bytes += bytes.len();
            state.result.assertions.push(((self.index, writer), Bytes::copy_from_slice(bytes)));
        }
    }

    fn real_files(&mut self) -> Arc<dyn sim_guest::RealFiles> {
        files_of(self.root.as_ref(), &self.site.deployment.machine)
    }

    fn shared_volumes(&mut self) -> SharedVolumes {
        self.site.state().volumes.entry(self.index).or_default().clone()
    }

    fn container(&mut self) -> Option<sim_guest::Container> {
        Some(self.site.deployment.members[self.index].container.as_ref()?.start(false))
    }

    fn health_checked(&mut self, end: Option<End>, _: &[u8]) {
        self.site.state().healthy.extend((end == Some(End::Exited(0))).then_some(self.index));
    }

    fn digest(&mut self, _: u64) {}

    fn notice(&mut self, notice: Notice) {
        if let Notice::Listens(port) = notice {
            self.site.directory.listeners().insert((self.index, port));
        }
        let is_broker = |place: &str| self.site.directory.brokers(self.index).any(|(_, to)| to.to_string() == place);
        if matches!(&notice, Notice::Outside(place) if is_broker(place)) {
            self.site.state().needy.insert(self.index);
        }
        on_machine(self.root.as_ref(), notice).into_iter().for_each(|notice| self.site.state().notices.add(notice));
    }

    fn poll_signal(&mut self, cx: &mut Context<'_>) -> Poll<u8> {
        self.signals.poll(false, cx)
    }
}
