//! Runs the command of a job, and collects its calls of the stand-in.

use super::PROGRAM_FOLDERS;
use super::files::JobFiles;
use crate::Exit;
use crate::compose::mounts::mounts;
use crate::compose::resolve::Resolved;
use crate::error::JobError;
use crate::processes::environment::read_disk;
use crate::processes::process::keep_end;
use crate::services::mount::Kind;
use broker_env::{Completion, Connection, SharedEnv};
use broker_types::lean::LeanMap;
use scenarios_file::compose::Service;
use sim::World;
use sim_guest::{End, Notice, Program, RealFiles};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Many jobs sleep forever when they are done. A job counts as done if it calls no tool for this long.
const QUIET_TIME: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_secs(1);
const HOST: &str = "job";
/// Every service has this address, and accepts connections on any port, so that a script stops waiting for it.
const SERVICES: Ipv4Addr = Ipv4Addr::new(10, 97, 0, 1);
const PORT: u16 = 1;
const MAX_OUTPUT: usize = 64 << 10;
const MAX_CALL_BYTES: usize = 16 << 20;

#[derive(Default)]
struct Record {
    /// The arguments of each call, by the open file to which the stand-in has written them.
    calls: LeanMap<u32, Vec<u8>>,
    call_bytes: usize,
    output: Vec<u8>,
    /// The first thing that the simulation has refused.
    refused: Option<Notice>,
    end: Option<End>,
}

#[derive(Clone, Default)]
struct Recorder(Arc<Mutex<Record>>);

impl Recorder {
    fn record(&self) -> MutexGuard<'_, Record> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Process {
    env: SharedEnv,
    files: Arc<JobFiles>,
    recorder: Recorder,
}

impl sim_guest::Host for Process {
    fn connect(&mut self, to: SocketAddrV4) -> Option<Completion<Connection>> {
        (*to.ip() == SERVICES || to.ip().is_loopback()).then(|| self.env.network().connect(HOST, PORT))
    }

    fn output(&mut self, bytes: &[u8]) {
        keep_end(&mut self.recorder.record().output, bytes, MAX_OUTPUT);
    }

    fn note(&mut self, writer: u32, bytes: &[u8]) {
        let record = &mut *self.recorder.record();
        record.call_bytes += bytes.len();
        if record.call_bytes <= MAX_CALL_BYTES {
            record.calls.entry(writer).or_default().extend(bytes);
        }
    }

    fn notice(&mut self, notice: Notice) {
        if matches!(notice, Notice::Outside(_) | Notice::Limit(_)) {
            self.recorder.record().refused.get_or_insert(notice);
        }
    }

    fn real_files(&mut self) -> Arc<dyn RealFiles> {
        self.files.clone()
    }

    fn digest(&mut self, _: u64) {}
}

fn program(resolved: &Resolved, service: &Service, command: Vec<String>, topics: Vec<String>) -> Program {
    let defaults = [("PATH", PROGRAM_FOLDERS.join(":")), ("HOME", "/tmp".into()), ("KAFKA_HOME", "/opt/kafka".into())];
    let mut variables: LeanMap<&str, String> = defaults.into_iter().collect();
    variables.extend(service.variables().map(|(name, value)| (name.as_str(), value.clone())));
    let names = resolved.project.services.iter().flat_map(|(name, service)| service.all_names(name));
    Program {
        command: command.into_iter().map(Into::into).collect(),
        environment: sim_guest::environment(variables.into_iter().map(|(name, value)| (name.into(), value.into()))),
        folder: service.working_dir.as_deref().unwrap_or("/opt/kafka").into(),
        host: (HOST.to_owned(), Ipv4Addr::new(10, 0, 0, 1)),
        names: names.map(|name| (name, SERVICES)).collect(),
        files: vec![("/etc/topics".into(), topics.into_iter().flat_map(|name| (name + "\n").into_bytes()).collect())],
        empty_folders: Vec::new(),
        disk_folders: Vec::new(),
        mounts: Vec::new(),
    }
}

/// Returns what the job has done, whether it still called tools at the end, and the files that it has written.
async fn watch(world: World, program: Program, files: JobFiles) -> (Record, bool, Vec<PathBuf>) {
    let host = world.add_node(HOST, Arc::new(|_, _| Box::pin(std::future::pending())));
    world.start(host);
    let recorder = Recorder::default();
    let env = world.env(host).expect("just started");
    let mut process = Process { env: env.clone(), files: Arc::new(files), recorder: recorder.clone() };
    let task = async move {
        let _listener = env.network().listen("", PORT).await;
        let end = sim_guest::run(env, &program, &mut process).await;
        process.recorder.record().end = Some(end);
    };
    world.spawn_on(host, "guest", Box::pin(task));

    let has_ended = || recorder.record().end.is_some();
    world.wait_for(world.now() + QUIET_TIME, POLL, has_ended).await;
    let bytes = recorder.record().call_bytes;
    let has_called = || recorder.record().call_bytes > bytes;
    world.wait_for(world.now() + QUIET_TIME, POLL, || has_ended() || has_called()).await;
    let is_busy = !has_ended() && has_called();

    let record = std::mem::take(&mut *recorder.record());
    world.crash(host);
    (record, is_busy, sim_guest::written_files(read_disk(&world, host)).into_iter().map(|file| file.path).collect())
}

/// The calls of programs other than the shell's utilities, each as its name and its arguments. `topics` exist already.
///
/// # Errors
/// Why these calls may not be the job's whole effect, as a clause.
pub(super) fn calls(
    resolved: &Resolved,
    service: &Service,
    command: Vec<String>,
    topics: Vec<String>,
) -> Result<Vec<Vec<String>>, JobError> {
    let mounts = mounts(resolved, service)?;
    let program = program(resolved, service, command, topics);
    let contents = mounts.iter().map(|mount| (mount.target.clone(), mount.content(&resolved.folder))).collect();
    let files = JobFiles::new(contents, program.folder.clone());
    let config = sim::Config { poll_limit: None, time_limit: None, ..sim::Config::default() };
    let outcome = sim::run(0, config, |world| watch(world, program, files)).finished();
    let (record, is_busy, written) = outcome.ok_or(JobError::Stopped)?;

    let output = String::from_utf8_lossy(&record.output);
    let quoted = |line: &str| scenarios_program::secrets::known().hide_all(line.trim()).into_owned();
    let is_kept = |path: &&Path| {
        let has_it = |target: &PathBuf| path.starts_with(target);
        mounts.iter().any(|mount| matches!(mount.kind, Kind::Bind(_) | Kind::Volume { .. }) && has_it(&mount.target))
    };
    let why = match &record.end {
        _ if let Some(notice) = &record.refused => JobError::Refused(notice.clone()),
        _ if let Some(line) = output.lines().find(|line| line.contains("No such file")) => {
            JobError::NeedsFile { line: quoted(line) }
        }
        _ if let Some(path) = written.iter().map(PathBuf::as_path).find(is_kept) => JobError::Writes(path.to_owned()),
        _ if is_busy || record.call_bytes > MAX_CALL_BYTES => JobError::NeverEnds,
        None | Some(End::Exited(0)) => {
            let words =
                |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).split_terminator('\0').map(Into::into).collect();
            return Ok(record.calls.values().map(words).collect());
        }
        Some(End::Exited(code)) => {
            JobError::Fails { exit: Exit::Code((*code).into()), last_line: output.lines().next_back().map(quoted) }
        }
        Some(End::Failed(failure)) => JobError::NotSimulated(failure.clone()),
        Some(End::Signaled(_) | End::Frozen) => JobError::Signaled,
    };
    Err(why)
}
