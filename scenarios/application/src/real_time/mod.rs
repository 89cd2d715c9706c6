//! Outside clients in the simulated world: the half that is real. It has the sockets, the command's process, the control interface
//! and the clock, and runs beside the world's thread. See [`crate`] for the other half.
#![allow(clippy::disallowed_methods, reason = "this module is the real world of a run")]

mod authentication;
mod control;
mod event_loop;
mod events;
mod http_server;
mod playground;
mod process;
mod sockets;

pub use events::Addresses;
pub use playground::serve_playground;
pub use process::{Command, Destination};

use crate::{Activity, ClientSetup, ExternalClients, Feed, Finished, Goal, MAX_CHECK_OUTPUT, Source};
use scenarios_file::Scenario;
use scenarios_program::guard::Guard;
use scenarios_runner::cluster::NodeSoftware;
use scenarios_runner::phases::Options;
use scenarios_system::log::error_lines;
use std::net::{Ipv4Addr, TcpListener};
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, SystemTime};

/// How to serve a scenario.
#[derive(Clone)]
pub struct Service {
    /// The port of the first broker; the others follow it. 0 selects free ports.
    pub port: u16,
    pub tls: bool,
    /// If there are any, clients must log in.
    pub users: Vec<broker_security::TestUser>,
    pub command: Option<Command>,
    /// What the command prints goes into a file for the folder of the run.
    pub keeps_output: bool,
    pub restarts: u32,
    /// In real time.
    pub time_limit: Duration,
    pub max_bytes: u64,
    pub goal: Goal,
    /// `--check`
    pub check: Option<String>,
    /// The arguments that describe the copies.
    pub copy_flags: Vec<String>,
    /// The run ends when this is not zero.
    pub signal: Arc<AtomicUsize>,
}

/// Runs a scenario in real time. Calls `ready` when clients can connect.
///
/// # Errors
/// The machine has no port or no thread for it.
pub fn serve(
    scenario: &Scenario,
    seed: u64,
    options: &Options,
    software: Arc<dyn NodeSoftware>,
    mut service: Service,
    ready: &dyn Fn(&Addresses),
) -> Result<Finished, String> {
    scenarios_system::compose::learn_env_file(".".as_ref());
    for user in &service.users {
        scenarios_program::secrets::learn("PASSWORD", &user.password);
    }
    let log_file = service.keeps_output.then(tempfile::NamedTempFile::new).transpose();
    let log_file = log_file.map_err(|error| format!("no file for the command's output: {error}"))?;
    if let Some((command, file)) = service.command.as_mut().zip(log_file.as_ref()) {
        command.prints_to = Destination::File(file.path().to_owned());
    }

    let listeners = (0..scenario.cluster.brokers).map(|index| match service.port {
        0 => listen(0),
        first => {
            listen(u16::try_from(u32::from(first) + index).map_err(|_| format!("--port {first} leaves too few ports"))?)
        }
    });
    let (listeners, ports): (Vec<_>, Vec<_>) = listeners.collect::<Result<_, _>>()?;
    let control = control::Server::new(listen(0)?, &scenario.name)?;
    let servers: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let folder = tempfile::tempdir().map_err(|error| format!("no folder for the command: {error}"))?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    let private = tempfile::Builder::new().permissions(std::fs::Permissions::from_mode(0o700)).tempdir();
    let private = private.map_err(|error| format!("no folder for the settings of clients: {error}"))?;
    let temporary = [folder.path(), private.path()].into_iter().chain(log_file.iter().map(|file| file.path()));
    let _guards: Vec<Guard> = temporary.map(Guard::of_path).collect();
    let (authenticator, files) = runtime.block_on(authentication::open(service.tls, &service.users, private.path()))?;
    if service.check.is_some() {
        let input = service.goal.feed().map(Feed::as_file).unwrap_or_default();
        std::fs::write(private.path().join(process::INPUT), input)
            .map_err(|error| format!("no file for the check's input: {error}"))?;
    }
    let addresses = Addresses {
        bootstrap_servers: servers.join(","),
        control: control.url(),
        files,
        folder: folder.path().to_owned(),
        private: private.path().to_owned(),
    };

    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let plan = ClientSetup {
        ports,
        wall_ms: i64::try_from(now.as_millis()).unwrap_or(0),
        has_command: service.command.is_some(),
        restarts: service.restarts,
        max_bytes: service.max_bytes,
        goal: service.goal.clone(),
    };
    let ((to_loop, from_world), (to_world, from_loop)) =
        (tokio::sync::mpsc::unbounded_channel(), std::sync::mpsc::channel());
    let clients = ExternalClients::new(plan, Source::RealTime(to_loop, from_loop));

    std::thread::scope(|scope| {
        let world = scope.spawn(|| {
            scenarios_runner::phases::run_with(
                scenario,
                seed,
                options,
                software,
                clients.clone(),
                scenarios_requests::WORKLOADS,
            )
        });
        let event_loop = event_loop::EventLoop::new(&service, &addresses, ready);
        let given_up =
            runtime.block_on(event_loop.run(listeners, Arc::new(authenticator), control, from_world, to_world));
        // Closes all sockets, so that no client waits for the verdict.
        drop(runtime);
        let mut run = Finished::from(world.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        let recording = Some(clients.take_recording());
        let activity = std::mem::take(&mut *clients.activity());

        // The recording has no output, so the judge has not seen it.
        if let Some(file) = &log_file
            && clients.has_failed_at_start(&activity)
        {
            let output = process::read_end(file.path(), MAX_CHECK_OUTPUT);
            let output = String::from_utf8_lossy(&output);
            let output = scenarios_system::log::printed_output::plain_text(&output);
            run.report.notes.caveats.extend(error_lines::at_start(&output).map(|(_, sentence)| sentence + "."));
        }

        let Activity { requests, outcome, profile, .. } = activity;
        run.report.notes.met_work = Some(profile.met(&run.report.run.faults));
        Ok(Finished { recording, requests, outcome, profile, log_file, given_up, ..run })
    })
}

/// Listens on the loopback interface, and returns the port.
fn listen(port: u16) -> Result<(TcpListener, u16), String> {
    let bound = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).and_then(|listener| {
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();
        Ok((listener, port))
    });
    bound.map_err(|error| format!("cannot listen on 127.0.0.1:{port}: {error}; `--port 0` selects free ports"))
}
