//! Starts guests in a world, and collects what they report.

use broker_env::{Completion, Connection, SharedEnv};
use sim::{HostId, World};
use sim_guest::{Container, End, Host, Notice, Program, SharedVolumes, StartPeriod};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, LazyLock, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;
use tempfile::TempDir;

pub fn compile(name: &str, options: &[&str]) -> PathBuf {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/programs/{name}.c"));
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("guest-{name}{}", options.concat()));
    let built = program.with_extension(std::process::id().to_string());
    let status = Command::new("cc").args(["-w", "-pthread", "-o"]).arg(&built).arg(source).args(options).status();
    assert!(status.unwrap().success());
    std::fs::rename(built, &program).unwrap();
    program
}

pub static HABITS: LazyLock<String> = LazyLock::new(|| compile("habits", &["-rdynamic"]).to_str().unwrap().to_owned());

/// Has `real.txt`, `old/a` and `old/b`.
pub fn folder() -> TempDir {
    watchdog::watch();
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir(folder.path().join("old")).unwrap();
    for name in ["real.txt", "old/a", "old/b"] {
        std::fs::write(folder.path().join(name), name).unwrap();
    }
    folder
}

pub fn program(folder: &Path, command: &[&str]) -> Program {
    Program {
        command: command.iter().map(Into::into).collect(),
        environment: sim_guest::environment([("PATH".into(), "/usr/bin:/bin".into())]),
        folder: folder.canonicalize().unwrap(),
        host: ("guest".to_owned(), Ipv4Addr::new(10, 9, 9, 9)),
        names: Vec::new(),
        files: Vec::new(),
        empty_folders: Vec::new(),
        disk_folders: Vec::new(),
        mounts: Vec::new(),
    }
}

/// All starts of one guest.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Seen {
    pub output: String,
    pub digest: u64,
    pub notices: Vec<Notice>,
    pub read: Vec<PathBuf>,
    pub end: Option<End>,
}

struct Witness {
    env: SharedEnv,
    names: Vec<(String, Ipv4Addr)>,
    seen: Arc<Mutex<Seen>>,
    signal: Option<(broker_env::Timer, u8)>,
    container: Option<Container>,
    volumes: SharedVolumes,
    shares_start: bool,
}

/// A host without neighbors, and what it sees.
pub fn witness(env: &SharedEnv, shares_start: bool) -> (impl Host + use<>, Arc<Mutex<Seen>>) {
    let seen = Arc::<Mutex<Seen>>::default();
    let volumes = SharedVolumes::default();
    (
        Witness {
            env: env.clone(),
            names: Vec::new(),
            seen: seen.clone(),
            signal: None,
            container: None,
            volumes,
            shares_start,
        },
        seen,
    )
}

impl Host for Witness {
    fn connect(&mut self, to: SocketAddrV4) -> Option<Completion<Connection>> {
        let (name, _) = self.names.iter().find(|(_, address)| address == to.ip())?;
        Some(self.env.network().connect(name, to.port()))
    }

    fn output(&mut self, bytes: &[u8]) {
        let output = &mut self.seen.lock().unwrap().output;
        if output.len() < 1 << 20 {
            *output += &String::from_utf8_lossy(bytes);
        }
    }

    fn container(&mut self) -> Option<Container> {
        self.container.take()
    }

    fn shared_start(&mut self) -> Option<StartPeriod> {
        self.shares_start.then(|| StartPeriod::at(self.env.wall()))
    }

    fn shared_volumes(&mut self) -> SharedVolumes {
        self.volumes.clone()
    }

    fn health_checked(&mut self, end: Option<End>, output: &[u8]) {
        self.output(format!("health {end:?} {}\n", String::from_utf8_lossy(output).trim()).as_bytes());
    }

    fn digest(&mut self, hash: u64) {
        self.seen.lock().unwrap().digest = hash;
    }

    fn notice(&mut self, notice: Notice) {
        let mut seen = self.seen.lock().unwrap();
        match notice {
            Notice::Read(path) => seen.read.push(path),
            Notice::Absent(_) | Notice::Listens(_) => {}
            notice => seen.notices.push(notice),
        }
    }

    fn poll_signal(&mut self, cx: &mut Context<'_>) -> Poll<u8> {
        let due = self.signal.take_if(|(timer, _)| std::pin::Pin::new(timer).poll(cx).is_ready());
        due.map_or(Poll::Pending, |(_, signal)| Poll::Ready(signal))
    }
}

pub struct Guest {
    pub host: HostId,
    seen: Arc<Mutex<Seen>>,
}

impl Guest {
    /// `signal` arrives a minute after each start.
    pub fn start(world: &World, name: &str, program: Program, signal: Option<u8>) -> Guest {
        Self::start_in(world, name, program, signal, Vec::new())
    }

    /// Each start takes the next of the containers, if one is left.
    pub fn start_in(
        world: &World,
        name: &str,
        program: Program,
        signal: Option<u8>,
        containers: Vec<Container>,
    ) -> Guest {
        Self::start_with(world, name, program, signal, containers, SharedVolumes::default())
    }

    pub fn start_with(
        world: &World,
        name: &str,
        program: Program,
        signal: Option<u8>,
        containers: Vec<Container>,
        volumes: SharedVolumes,
    ) -> Guest {
        let containers = Mutex::new(containers.into_iter());
        let seen = Arc::<Mutex<Seen>>::default();
        let shared = seen.clone();
        let boot: sim::Boot = Arc::new(move |env, _| {
            let (program, seen) = (program.clone(), shared.clone());
            let container = containers.lock().unwrap().next();
            let volumes = volumes.clone();
            Box::pin(async move {
                let signal = signal.map(|signal| (env.timer(env.mono() + Duration::from_secs(60)), signal));
                let mut witness = Witness {
                    env: env.clone(),
                    names: program.names.clone(),
                    seen,
                    signal,
                    container,
                    volumes,
                    shares_start: false,
                };
                let end = sim_guest::run(env, &program, &mut witness).await;
                witness.seen.lock().unwrap().end = Some(end);
            })
        });
        let host = world.add_node(name, boot);
        world.start(host);
        Guest { host, seen }
    }

    pub async fn ended(&self, world: &World) -> Seen {
        let deadline = world.now() + Duration::from_secs(3600);
        assert!(world.wait_for(deadline, Duration::from_secs(1), || !world.is_up(self.host)).await, "it has not ended");
        self.seen.lock().unwrap().clone()
    }
}

pub fn in_world<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
    seed: u64,
    driver: impl FnOnce(World) -> F + Send + 'static,
) -> T {
    sim::run(seed, sim::Config::default(), driver).expect_clean()
}

pub fn run_program(seed: u64, program: Program) -> Seen {
    in_world(seed, |world| async move { Guest::start(&world, "guest", program, None).ended(&world).await })
}

pub fn run(seed: u64, command: &[&str]) -> Seen {
    let folder = folder();
    run_program(seed, program(folder.path(), command))
}
