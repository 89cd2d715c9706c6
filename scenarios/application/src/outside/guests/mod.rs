//! A command inside the simulated world. Each of its instances is a guest on a host of its own.
//!
//! [`Guests`] does for the bridge what the event loop of [`crate::serve`] does in real time: it has the processes and their sockets. A
//! guest finds the brokers on its loopback interface, as under `trial serve`. Each such connection ends in the bridge, whose link
//! continues it from the guest's host, so that faults of that host hit it.

mod application;
mod instance;
mod pipe;
mod relay;
mod socket;
mod tls;

pub(crate) use application::RUNS;
pub use application::{Application, COMMAND_OPTIONS, CommandOptions, after_dashes};

use super::authentication::{Authenticator, MAX_CONNECTIONS};
use super::link::Surroundings;
use super::printing::Printing;
use super::{Exit, Order, Output};
use broker_env::Connection;
use broker_security::{Gate, TestListener};
use broker_types::NodeId;
use broker_wire::Listener;
use bytes::Bytes;
use instance::{Process, SIGKILL, SIGTERM, Signals};
use scenarios_runner::cluster::mailbox::instance_name;
use sim::{HostId, SimTime};
use sim_guest::{End, Failure, Program};
use socket::{Dial, Socket};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Waker};

/// `KAFKA_TRIAL_DIR`
const DATA: &str = "/kafka-trial/data";
/// The folder with the certificates and the settings of clients.
const SETTINGS: &str = "/kafka-trial/client";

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
    Exited(usize, Exit),
    Failed(usize, Failure),
}

/// What processes leave for the bridge.
#[derive(Default)]
struct Mail {
    dials: Vec<Dial>,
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
    /// Of its process, while it has one.
    signals: Option<Signals>,
    /// When SIGKILL follows SIGTERM.
    kill_at: Option<SimTime>,
}

pub(super) struct Guests {
    instances: Vec<Instance>,
    authenticator: Arc<Authenticator>,
    mailbox: Mailbox,
    sockets: BTreeMap<u64, Socket>,
    last_id: u64,
}

impl Guests {
    /// # Errors
    /// The listener cannot have these users.
    pub(super) async fn new(around: &Surroundings, application: &Application) -> Result<Self, String> {
        let users = application.users();
        let certificates = application.options.tls.then(tls::certificates).transpose()?;
        let listener = TestListener::with_certificates(certificates, &users, Path::new(SETTINGS))?;
        let settings = listener.settings().map_err(|error| error.to_string())?;
        let gate = Gate::with_provider(around.env.disk(), Listener::Broker, &settings, tls::provider()).await;
        let authenticator = Authenticator::new(around.env.clone(), gate.map_err(|error| error.to_string())?, &users);
        let listener = (application.options.tls || !users.is_empty()).then_some(&listener);
        let hosts = around.scene.shared.mailbox(|mailbox| mailbox.instances.clone());
        let mut output = Printing::new(hosts.len());
        output.file = around.outside.activity().output.file.take();
        around.outside.activity().output = output;
        let instances = hosts.into_iter().enumerate().map(|(index, host)| {
            let program = program(around, application, (index, host), listener);
            Instance { host, program, signals: None, kill_at: None }
        });
        Ok(Guests {
            instances: instances.collect(),
            authenticator: Arc::new(authenticator),
            mailbox: Mailbox::default(),
            sockets: BTreeMap::new(),
            last_id: 0,
        })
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
        let Mail { dials, ends, .. } = self.mailbox.take(cx);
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
            Order::Start => self.start(around, index),
            Order::Pause => drop(world.pause(instance.host)),
            Order::Resume => drop(world.resume(instance.host)),
            Order::Kill | Order::Terminate(_) => {
                let Some(signals) = &instance.signals else { return };
                signals.send(if order == Order::Kill { SIGKILL } else { SIGTERM });
                instance.kill_at = if let Order::Terminate(grace) = order { Some(world.now() + grace) } else { None };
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
        let (world, Instance { host, program, signals, .. }) = (&around.world, &mut self.instances[index]);
        world.start(*host);
        // The last process may have ended just before a pause.
        world.resume(*host);
        let process = Process {
            instance: index,
            world: world.clone(),
            host: *host,
            env: world.env(*host).expect("just started"),
            brokers: around
                .scene
                .shared
                .mailbox(|mailbox| mailbox.ports.iter().map(|(node, port)| (*port, *node)).collect()),
            outside: around.outside.clone(),
            scene: around.scene.clone(),
            mailbox: self.mailbox.clone(),
            signals: signals.insert(Signals::default()).clone(),
        };
        world.spawn_on(*host, "guest", Box::pin(process.run(program.clone())));
    }

    fn ended(&mut self, around: &Surroundings, index: usize, end: End, arrivals: &mut Vec<Arrival>) {
        let instance = &mut self.instances[index];
        instance.kill_at = None;
        around.outside.activity().output.end_line(index);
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

/// The command and its machine. `listener` has the settings of clients, if they need any.
fn program(
    around: &Surroundings,
    application: &Application,
    (index, host): (usize, HostId),
    listener: Option<&TestListener>,
) -> Program {
    let servers: Vec<String> = around.outside.plan.ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let mut own = vec![
        ("KAFKA_BOOTSTRAP_SERVERS", servers.join(",")),
        ("KAFKA_TRIAL_DIR", DATA.to_owned()),
        ("KAFKA_TRIAL_INSTANCE", (index + 1).to_string()),
    ];
    if listener.is_some() {
        own.push(("KAFKA_CLIENT_PROPERTIES", format!("{SETTINGS}/{}", TestListener::JAVA)));
        own.push(("KAFKA_LIBRDKAFKA_CONF", format!("{SETTINGS}/{}", TestListener::LIBRDKAFKA)));
    }
    let mut environment: BTreeMap<OsString, OsString> = application.environment.iter().cloned().collect();
    environment.extend(own.into_iter().map(|(name, value)| (name.into(), value.into())));
    let (files, folder) = (listener.into_iter().flat_map(|listener| &listener.files), Path::new(&application.folder));
    Program {
        command: application.command.iter().map(Into::into).collect(),
        environment: environment.into_iter().collect(),
        folder: folder.to_owned(),
        host: (instance_name(index), around.world.ip(host)),
        names: Vec::new(),
        files: files.map(|(name, text)| (Path::new(SETTINGS).join(name), text.clone().into_bytes())).collect(),
        empty_folders: vec![DATA.into(), folder.join(RUNS)],
        disk_folders: Vec::new(),
    }
}
