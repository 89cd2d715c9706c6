//! An application inside the simulated world. Each instance of its command or its services is a guest on a host of its own.
//!
//! [`Guests`] does for the bridge what the event loop of [`crate::real_time`] does in real time: it has the processes
//! and their sockets. A guest finds the brokers on its loopback interface, as under `trial serve`. Each such connection
//! ends in the bridge, whose link continues it from the guest's host, so that faults of that host hit it.

mod instance;
mod network;
pub mod run;
pub mod stores;

pub use crate::application::Application;
pub use crate::stored::command_options::{COMMAND_OPTIONS, CommandOptions, ContainerFlags};

use super::{GoalInput, Order, Output};
use crate::connection::authentication::{Authenticator, MAX_CONNECTIONS};
use crate::connection::link::Surroundings;
use broker_env::Connection;
use broker_security::{Gate, TestListener};
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use broker_wire::Listener;
use bytes::Bytes;
use instance::InstanceOwner;
use network::socket::{Dial, Socket};
use rand_core::Rng;
use scenarios_system::log::printed_output::Printing;
use scenarios_system::processes::environment::{self, AGENT};
use scenarios_system::processes::host_names::Directory;
use scenarios_system::processes::process::{Process, SIGKILL, Signals};
use scenarios_system::{Exit, Member, Role};
use sim::{HostId, SimTime};
use sim_guest::{End, Failure, Program, SharedVolumes, StartPeriod};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Waker};

/// In one of this many runs, all processes start from nothing, with the run's own random numbers and thread schedules.
const UNSHARED_ONE_IN: u64 = 8;

/// Something that the bridge has to follow. Connections have a number.
pub(super) enum Arrival {
    /// A client has reached a broker's port.
    Connected,
    /// A client was not admitted.
    Refused(String),
    /// A client was admitted. `onward` leads from its host to the broker.
    Open {
        id: u64,
        instance: usize,
        broker: NodeId,
        onward: Connection,
    },
    Frame(u64, Bytes),
    HungUp(u64),
    /// The host of an instance has lost its power, and with it all connections.
    PowerLost(usize),
    Started {
        instance: usize,
        is_first: bool,
    },
    /// An instance listens on this port.
    Listens(usize, u16),
    /// The health check of an instance has passed, or how it has failed.
    Health(usize, Result<(), String>),
    Exited(usize, Exit),
    Failed(usize, Failure),
    /// An instance goes on running, but it needs something that the simulation lacks.
    Lacks(usize, Failure),
}

/// What processes leave for the bridge.
#[derive(Default)]
struct Mail {
    dials: Vec<Dial>,
    arrivals: Vec<Arrival>,
    ends: Vec<(usize, End)>,
    bridge: Option<Waker>,
}

#[derive(Clone, Default)]
struct Mailbox(Arc<Mutex<Mail>>);

impl Mailbox {
    fn post(&self, add: impl FnOnce(&mut Mail)) {
        let mut mail = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        add(&mut mail);
        mail.bridge.take().into_iter().for_each(Waker::wake);
    }

    fn take(&self, cx: &Context<'_>) -> Mail {
        let empty = Mail { bridge: Some(cx.waker().clone()), ..Mail::default() };
        std::mem::replace(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner), empty)
    }
}

struct Instance {
    host: HostId,
    program: Program,
    /// The files of its container.
    root: Option<Arc<scenarios_host::images::Root>>,
    /// The period of its last start.
    last_start: Option<StartPeriod>,
    /// Whether the next process of the instance starts in a new container.
    is_replaced: bool,
    /// Of its process, while it has one.
    signals: Option<Signals>,
    /// When SIGKILL follows SIGTERM.
    kill_at: Option<SimTime>,
}

pub(super) struct Guests {
    instances: Vec<Instance>,
    directory: Arc<Directory>,
    authenticator: Arc<Authenticator>,
    mailbox: Mailbox,
    sockets: LeanMap<u64, Socket>,
    last_id: u64,
    machine: scenarios_host::machine::Machine,
    volumes: SharedVolumes,
    shares_starts: bool,
}

impl Guests {
    /// # Errors
    /// The index of a member that cannot start, and why.
    pub(super) async fn new(around: &Surroundings, application: &Application) -> Result<Self, (usize, String)> {
        let Application { deployment, options, .. } = application;
        let members = &deployment.members;
        let ports = &around.clients.plan.ports;
        let hosts: Vec<HostId> =
            around.scene.shared.mailbox(|mailbox| mailbox.instances.iter().map(|one| one.host).collect());
        let mut output = Printing::new(members);
        output.file = around.clients.activity().processes.output.file.take();
        around.clients.activity().processes.output = output;

        let clash = members.iter().enumerate().find_map(|(index, member)| {
            Some((index, member.port.filter(|port| member.container.is_none() && ports.contains(port))?))
        });
        if let Some((index, port)) = clash {
            return Err((index, format!("port {port} is used twice, also by a broker")));
        }
        let failed_setup = deployment
            .restore_setup(&around.world, &hosts, &around.clients.process_log())
            .map_err(|error| (0, format!("the result of the setup cannot be read: {error}")))?;
        failed_setup.map_or(Ok(()), Err)?;

        let (authenticator, listener) = admission(around, application).await.map_err(|why| (0, why))?;
        let listener = (options.tls || !options.users.is_empty()).then_some(&listener);
        let directory = Directory::new(members, hosts.iter().map(|host| around.world.ip(*host)).collect());
        let instances = hosts.into_iter().enumerate().map(|(index, host)| {
            let program = environment::program(deployment, (&directory, index), ports, listener);
            let agent = Vec::from_iter(deployment.has_agent.then_some(AGENT));
            let root = members[index].root(&deployment.machine, &agent).map_err(|why| (index, why.to_string()))?;
            Ok(Instance { host, program, root, last_start: None, is_replaced: false, signals: None, kill_at: None })
        });
        Ok(Guests {
            instances: instances.collect::<Result<_, _>>()?,
            directory: Arc::new(directory),
            authenticator: Arc::new(authenticator),
            mailbox: Mailbox::default(),
            sockets: LeanMap::new(),
            last_id: 0,
            machine: deployment.machine.clone(),
            volumes: SharedVolumes::default(),
            shares_starts: !around.world.entropy("shared starts").next_u64().is_multiple_of(UNSHARED_ONE_IN),
        })
    }

    pub(super) fn ports_of(&self, index: usize) -> Vec<String> {
        self.directory.listeners().iter().filter(|(host, _)| *host == index).map(|(_, port)| port.to_string()).collect()
    }

    /// Executes the outputs of the bridge, and returns what has happened since the last call.
    pub(super) fn exchange(
        &mut self,
        around: &Surroundings,
        outputs: Vec<Output>,
        cx: &mut Context<'_>,
    ) -> Vec<Arrival> {
        let mut arrivals = Vec::new();
        for output in outputs {
            match output {
                Output::Frame(id, frame) => self.sockets.get_mut(&id).into_iter().for_each(|to| to.send(frame.clone())),
                Output::Taken(id, bytes) => self.sockets.get_mut(&id).into_iter().for_each(|from| from.taken(bytes)),
                Output::Close(id) => self.sockets.get_mut(&id).into_iter().for_each(Socket::end),
                Output::Order(index, order) => self.apply(around, index, order, &mut arrivals),
                Output::Ready | Output::Answer(..) => {}
            }
        }
        for index in 0..self.instances.len() {
            if self.instances[index].kill_at.take_if(|at| *at <= around.world.now()).is_some() {
                self.apply(around, index, Order::Kill, &mut arrivals);
            }
        }
        let Mail { dials, arrivals: posted, ends, .. } = self.mailbox.take(cx);
        arrivals.extend(posted);
        for dial in dials {
            if self.sockets.len() < MAX_CONNECTIONS {
                self.last_id += 1;
                self.sockets.insert(self.last_id, Socket::new(dial));
            } else {
                dial.guest.complete(Err(std::io::ErrorKind::ConnectionRefused.into()));
                arrivals.push(Arrival::Refused(format!("was refused at the limit of {MAX_CONNECTIONS} connections")));
            }
        }
        self.sockets.retain(|id, socket| socket.advance(*id, &self.authenticator, cx, &mut arrivals));
        ends.into_iter().for_each(|(index, end)| self.ended(around, index, end, &mut arrivals));
        arrivals
    }

    fn apply(&mut self, around: &Surroundings, index: usize, order: Order, arrivals: &mut Vec<Arrival>) {
        let (world, instance) = (&around.world, &mut self.instances[index]);
        match order {
            Order::Start => {
                arrivals.push(Arrival::Started { instance: index, is_first: instance.last_start.is_none() });
                self.start(around, index);
            }
            Order::Pause => drop(world.pause(instance.host)),
            Order::Resume => drop(world.resume(instance.host)),
            Order::Kill | Order::Terminate(_) | Order::Replace(_) => {
                let Some(signals) = &instance.signals else { return };
                let member = &self.directory.members[index];
                let stop_time = member.container.as_ref().and_then(|container| container.stop_time);
                signals.send(if order == Order::Kill { SIGKILL } else { member.stop_signal() });
                instance.is_replaced |= matches!(order, Order::Replace(_));
                instance.kill_at = match order {
                    Order::Terminate(grace) | Order::Replace(grace) => Some(world.now() + stop_time.unwrap_or(grace)),
                    _ => None,
                };
                world.resume(instance.host);
            }
            Order::PowerOff => {
                world.power_loss(instance.host);
                self.mailbox.post(|mail| mail.dials.retain(|dial| dial.instance != index));
                self.sockets.retain(|_, socket| socket.instance != index);
                arrivals.push(Arrival::PowerLost(index));
                self.ended(around, index, End::Signaled(SIGKILL), arrivals);
            }
        }
    }

    fn start(&mut self, around: &Surroundings, index: usize) {
        let reads_stores = self.directory.members[index].role == Role::Check && around.clients.plan.goal.reads_stores();
        // Only `dump` commands need a process.
        let has_program = !reads_stores || self.directory.members.iter().any(|member| member.dump.is_some());
        if self.directory.members[index].role == Role::Check && has_program {
            environment::copy_for_check(
                &around.world,
                self.instances[index].host,
                self.instances[..index].iter().map(|other| (other.host, other.root.is_some())),
            );
            let input = match &around.clients.plan.goal.input {
                Some(GoalInput::Requests(requests)) => {
                    let activity = around.clients.activity();
                    let accepted = activity.attempts.iter().filter(|attempt| attempt.is_accepted());
                    requests.as_file(
                        &accepted.map(|attempt| attempt.input).chain(around.clients.plan.goal.withheld).collect(),
                    )
                }
                Some(GoalInput::Records(feed)) => feed.as_file(),
                None => Vec::new(),
            };
            environment::set_input(&mut self.instances[index].program, input);
        }

        let world = &around.world;
        let hosts = Vec::from_iter(self.instances[..index].iter().map(|other| other.host));
        let Instance { host, program, root, is_replaced, signals, last_start, .. } = &mut self.instances[index];
        world.start(*host);
        // The last process may have ended just before a pause.
        world.resume(*host);
        let env = world.env(*host).expect("just started");
        let period = StartPeriod::at(env.wall());
        let is_first_of_period = last_start.replace(period) < Some(period);
        // The check gets other files in each run.
        let is_shared = self.shares_starts && is_first_of_period && self.directory.members[index].role != Role::Check;
        let brokers =
            around.scene.shared.mailbox(|mailbox| mailbox.ports.iter().map(|(node, port)| (*port, *node)).collect());
        let owner = InstanceOwner {
            instance: index,
            env: env.clone(),
            brokers,
            directory: self.directory.clone(),
            clients: around.clients.clone(),
            mailbox: self.mailbox.clone(),
            knows_cluster: (!self.directory.members[index].is_isolated()).into(),
        };
        let reader = reads_stores.then(|| stores::Reader {
            world: world.clone(),
            env: env.clone(),
            hosts,
            volumes: self.volumes.clone(),
            clients: around.clients.clone(),
        });
        let mut process = Process {
            instance: index,
            world: world.clone(),
            host: *host,
            env,
            shared_start: is_shared.then_some(period),
            directory: self.directory.clone(),
            log: around.clients.process_log(),
            scene: around.scene.clone(),
            owner: Arc::new(owner),
            max_bytes: around.clients.plan.max_bytes,
            machine: self.machine.clone(),
            volumes: self.volumes.clone(),
            root: root.clone(),
            is_new: std::mem::take(is_replaced),
            agent: scenarios_runner::cluster::software::agent_threads::AgentLink::new(
                *host,
                self.directory.members[index].name.clone(),
            ),
            signals: signals.insert(Signals::default()).clone(),
        };
        let program = program.clone();
        let mailbox = self.mailbox.clone();
        let task = async move {
            if let Some(reader) = reader {
                reader.read().await;
            }
            let end = if has_program { process.run(&program).await } else { End::Exited(0) };
            mailbox.post(|mail| mail.ends.push((index, end)));
        };
        world.spawn_on(*host, "guest", Box::pin(task));
    }

    fn ended(&mut self, around: &Surroundings, index: usize, end: End, arrivals: &mut Vec<Arrival>) {
        let instance = &mut self.instances[index];
        instance.kill_at = None;
        self.directory.listeners().retain(|(host, _)| *host != index);
        around.clients.activity().processes.output.end_line(index);
        let had_process = instance.signals.take().is_some();
        arrivals.extend(match end {
            End::Exited(code) => had_process.then(|| Arrival::Exited(index, Exit::Code(code.into()))),
            End::Signaled(signal) => had_process.then(|| Arrival::Exited(index, Exit::Signal(signal.into()))),
            End::Failed(failure) => Some(Arrival::Failed(index, failure)),
            other => Some(Arrival::Failed(index, Failure::Lost(format!("{other:?}")))),
        });
    }

    /// Reports the processes that a panic of the simulation has ended with their hosts.
    pub(super) fn panicked(&self, around: &Surroundings) -> impl Iterator<Item = Arrival> {
        let has_panicked = |one: &Instance| around.world.state(one.host) == sim::ProcessState::Panicked;
        let lost = self.instances.iter().enumerate().filter(move |(_, one)| one.signals.is_some() && has_panicked(one));
        lost.map(|(index, _)| Arrival::Failed(index, Failure::Lost("it panicked".to_owned())))
    }
}

/// What admits clients, and their settings.
async fn admission(around: &Surroundings, application: &Application) -> Result<(Authenticator, TestListener), String> {
    let users = application.users();
    let brokers = Member::all_brokers(&application.deployment.members);
    let hosts: Vec<&str> = brokers.iter().map(|(host, _)| host.as_str()).collect();
    let certificates = application.options.tls.then(|| network::tls::certificates(&hosts)).transpose()?;
    let listener = TestListener::with_certificates(certificates, &users, Path::new(environment::SETTINGS))?;
    let settings = listener.settings().map_err(|error| error.to_string())?;
    let gate = Gate::with_provider(around.env.disk(), Listener::Broker, &settings, network::tls::provider()).await;
    Ok((Authenticator::new(around.env.clone(), gate.map_err(|error| error.to_string())?, &users), listener))
}
