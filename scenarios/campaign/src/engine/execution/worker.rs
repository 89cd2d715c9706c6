//! Worker processes: a run that aborts, overflows its stack, is killed or hangs ends only its worker.
//!
//! A worker reads one [`Job`] per line, each with the secrets that its parent knows, and answers with lines of
//! [`Message`]. It exits when its input closes, also in the middle of a run. That happens however its parent ends.

use crate::record::Record;
use bytes::Bytes;
use scenarios_program::secrets::{self, Secrets};
use scenarios_runner::clock::real_time;
use scenarios_runner::phases::Options;
use scenarios_spec::{ClientSpec, RunSpec};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use signal_hook::consts::{SIGINT, SIGTERM};
use std::collections::VecDeque;
use std::io;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Stdio};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

/// How often a worker looks for progress.
const TICK: Duration = Duration::from_millis(250);
/// The report of a crash has this many of the last lines that the worker printed.
const LAST_LINES: usize = 3;

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Job {
    pub k: u64,
    pub spec: RunSpec,
    /// Whether the run keeps what a story needs.
    pub observes: bool,
    /// Whether the record lists the files that the application has read.
    pub lists_dependencies: bool,
    /// See [`Options::guest_logs`]. The folder is removed when the run has finished.
    pub guest_logs: Option<std::ffi::OsString>,
    /// `None`: run the seed once.
    pub shrink: Option<Shrinking>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Shrinking {
    /// The folder for the result.
    pub dir: std::ffi::OsString,
    pub jobs: usize,
    /// No more candidates start after this time.
    pub time: Duration,
}

impl Job {
    /// The input of `--copies`. It is the same for all jobs of a worker and can be large, so only the first job is sent with it.
    fn input(&mut self) -> Option<&mut Vec<(Bytes, Bytes)>> {
        let ClientSpec::Simulated(application) = &mut self.spec.clients else { return None };
        Some(&mut Arc::make_mut(application).options.goal.feed_mut()?.records)
    }
}

#[derive(Serialize, Deserialize)]
enum Message<T> {
    /// The simulated time or the phase has changed.
    Progress,
    Finished(T),
}

/// Why a worker did not answer.
enum Loss {
    Crash(String),
    Hang,
    /// The caller gave up, or a signal for the whole campaign arrived before the worker began to ignore it.
    Interrupted,
}

/// The parent's side. The process starts with the first job, and again after a crash.
#[derive(Default)]
pub(crate) struct Worker(Option<Process>);

impl Worker {
    /// Runs a job. A run without progress for `hang_after` is ended.
    ///
    /// # Errors
    /// No process could be started.
    pub(crate) fn run(&mut self, job: &Job, hang_after: Duration) -> io::Result<Record> {
        let begun = real_time();
        let (verdict, why) = loop {
            let mut process = self.0.take().map_or_else(Process::start, Ok)?;
            process.send(job)?;
            match process.receive(hang_after, &|| false) {
                Ok(record) => {
                    self.0 = Some(process);
                    job.guest_logs.iter().for_each(|folder| _ = std::fs::remove_dir_all(folder));
                    return Ok(record);
                }
                Err(Loss::Interrupted) => {}
                Err(Loss::Crash(how)) => break ("crash", how),
                Err(Loss::Hang) => {
                    break ("hang", format!("The run made no progress for {hang_after:?} (--hang-after)."));
                }
            }
        };
        let mut record = Record {
            took_us: u64::try_from((real_time() - begun).as_micros()).unwrap_or(u64::MAX),
            ..Record::of(job.k, &job.spec)
        };
        let logs = job.guest_logs.as_ref().map(std::path::Path::new).filter(|folder| folder.is_dir());
        record.fail(
            verdict,
            why + &logs.map(|folder| format!(" Its logs are in {}", folder.display())).unwrap_or_default(),
        );
        Ok(record)
    }
}

/// The idle workers of a campaign. A job that finds none starts a new one.
#[derive(Default)]
pub(crate) struct Workers(Mutex<Vec<Worker>>);

impl Workers {
    /// See [`Worker::run`].
    pub(crate) fn run(&self, job: &Job, hang_after: Duration) -> io::Result<Record> {
        let mut worker = self.idle().pop().unwrap_or_default();
        let record = worker.run(job, hang_after)?;
        self.idle().push(worker);
        Ok(record)
    }

    pub(crate) fn close(&self) {
        self.idle().clear();
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Worker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Does a job with [`Job::shrink`] in a new process, because a candidate can crash or hang like any run. Returns the size of
/// the result.
///
/// # Errors
/// Why it ended early. The file has the smallest scenario up to then.
pub(crate) fn shrink_in_worker(job: &Job, give_up: &dyn Fn() -> bool) -> Result<String, String> {
    let mut process = Process::start().map_err(|error| error.to_string())?;
    process.send(job).map_err(|error| error.to_string())?;
    process.receive(Duration::MAX, give_up).map_err(|loss| match loss {
        Loss::Crash(how) => how,
        Loss::Hang | Loss::Interrupted => "it was stopped".to_owned(),
    })?
}

struct Process {
    child: Child,
    /// Its stdout and stderr.
    lines: Receiver<Vec<u8>>,
    has_had_job: bool,
}

impl Process {
    fn start() -> io::Result<Self> {
        let (output, writer) = io::pipe()?;
        let (sender, lines) = mpsc::sync_channel(16);
        std::thread::Builder::new().spawn(move || {
            BufReader::new(output).split(b'\n').map_while(Result::ok).try_for_each(|line| sender.send(line))
        })?;
        let mut command = crate::record::determinism::this_program()?;
        // A backtrace would take the place of the cause in the last lines.
        command.arg0("trial").arg("worker").env("RUST_BACKTRACE", "0");
        let child = command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
        Ok(Process { child, lines, has_had_job: false })
    }

    fn send(&mut self, job: &Job) -> io::Result<()> {
        let mut job = job.clone();
        if std::mem::replace(&mut self.has_had_job, true) {
            job.input().into_iter().for_each(Vec::clear);
        }

        let line = serde_json::to_string(&(job, &*secrets::known()))? + "\n";
        if let Some(input) = &mut self.child.stdin {
            // If the process has ended, `receive` reports how.
            let _ = input.write_all(line.as_bytes());
        }
        Ok(())
    }

    fn receive<T: DeserializeOwned>(&mut self, hang_after: Duration, give_up: &dyn Fn() -> bool) -> Result<T, Loss> {
        let mut printed = VecDeque::new();
        // This counts ticks and reads no clock, so that a job that was suspended does not look as if it hung.
        let mut silence = Duration::ZERO;
        while silence < hang_after {
            if give_up() {
                return Err(Loss::Interrupted);
            }
            match self.lines.recv_timeout(TICK.min(hang_after)) {
                Ok(line) => match serde_json::from_slice(&line) {
                    Ok(Message::Finished(result)) => return Ok(result),
                    Ok(Message::Progress) => silence = Duration::ZERO,
                    Err(_) => {
                        printed.push_back(String::from_utf8_lossy(&line).chars().take(300).collect::<String>());
                        printed.drain(..printed.len().saturating_sub(LAST_LINES));
                    }
                },
                Err(RecvTimeoutError::Timeout) => silence += TICK,
                Err(RecvTimeoutError::Disconnected) => return Err(self.ending(Vec::from(printed).join(" ").trim())),
            }
        }
        let _ = self.child.kill();
        Err(Loss::Hang)
    }

    fn ending(&mut self, printed: &str) -> Loss {
        let how = match self.child.wait() {
            Ok(status) if matches!(status.signal(), Some(SIGINT | SIGTERM)) => return Loss::Interrupted,
            Ok(status) => status.to_string(),
            Err(error) => error.to_string(),
        };
        Loss::Crash(format!("The run's process ended with {how}. {printed}").trim_end().to_owned())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // This closes the input first. The worker exits normally, so coverage tools get its counters.
        let _ = self.child.wait();
    }
}

/// The worker's side.
///
/// # Errors
/// A job is invalid, or the parent is gone.
pub fn serve_as_worker() -> io::Result<()> {
    // Terminals and schedulers signal all processes of a job. The parent decides how long runs may continue.
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::default())?;
    }
    let (sender, jobs) = mpsc::sync_channel(1);
    std::thread::Builder::new().spawn(move || {
        let _ = io::stdin().lines().map_while(Result::ok).try_for_each(|line| sender.send(line));
        std::process::exit(0);
    })?;

    let mut first_input = None;
    for line in jobs {
        let (mut job, known): (Job, Secrets) = serde_json::from_str(&line)?;
        secrets::inherit(known);
        if let Some(input) = job.input() {
            *input = first_input.get_or_insert_with(|| input.clone()).clone();
        }
        match &job.shrink {
            None => reply(&Message::Finished(run_seed(&job)))?,
            Some(shrinking) => reply(&Message::Finished(shrink_seed(&job, shrinking)))?,
        }
    }
    Ok(())
}

fn reply<T: Serialize>(message: &Message<T>) -> io::Result<()> {
    writeln!(io::stdout(), "{}", serde_json::to_string(message)?)
}

fn run_seed(job: &Job) -> Record {
    let guest_logs = job.guest_logs.as_ref().map(Into::into);
    let options = Options { without_observations: !job.observes, guest_logs, ..Options::default() };
    let status = &options.status;
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::sync_channel::<()>(0);
        scope.spawn(move || {
            let mut before = None;
            while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                let progress = (status.phase(), status.simulated_ms.load(Ordering::Relaxed));
                if before.replace(progress) != Some(progress) {
                    let _ = reply(&Message::<()>::Progress);
                }
            }
        });
        let (done, machine) = super::in_process::caught(job.k, &job.spec, &options);
        let mut record = Record::from(&done);
        if job.lists_dependencies {
            record.dependencies = job.spec.dependencies_of_run(&machine);
        }
        record.add_spec(&job.spec);
        record
    })
}

fn shrink_seed(job: &Job, shrinking: &Shrinking) -> Result<String, String> {
    let (dir, begun) = (std::path::Path::new(&shrinking.dir), real_time());
    let search = crate::shrink::Job { spec: &job.spec, jobs: shrinking.jobs, runs: crate::shrink::RUNS };
    let shrunk =
        crate::shrink::shrink(&search, &mut |best| best.save(dir).is_ok() && real_time() - begun < shrinking.time);
    let shrunk = shrunk.map_err(|why| why.to_string())?;
    shrunk.save(dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    Ok(format!("{} ({})", shrunk.size(), shrunk.effort()))
}
