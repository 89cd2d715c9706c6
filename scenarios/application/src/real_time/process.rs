//! The command's process. It has a process group of its own, so that signals reach its children, too.

use super::events::{Addresses, Event};
use crate::{Input, MAX_CHECK_OUTPUT, Order};
use bytes::Bytes;
use rustix::process::{Pid, Signal, kill_process_group};
use scenarios_program::guard::Guard;
use scenarios_system::Exit;
use scenarios_system::log::assertions::{ASSERTIONS, MAX_ASSERTION_BYTES};
use std::ffi::OsString;
use std::io::{IsTerminal, Read, Seek, SeekFrom};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::mpsc::UnboundedSender;

/// The name of `KAFKA_TRIAL_INPUT`.
pub(super) const INPUT: &str = "input.tsv";

#[derive(Clone, Debug)]
pub struct Command {
    /// The program and its arguments.
    pub words: Vec<OsString>,
    pub prints_to: Destination,
}

/// Where the output of a command goes.
#[derive(Clone, Debug)]
pub enum Destination {
    Own,
    /// A program reads our stdout.
    Stderr,
    /// It gets no input either.
    File(PathBuf),
}

/// When it is dropped, the whole group ends.
pub(super) struct Process(Arc<Group>);

struct Group {
    id: Pid,
    /// From then on, the id can belong to another process.
    has_ended: AtomicBool,
}

impl Group {
    fn signal(&self, signal: Signal) {
        if !self.has_ended.load(Ordering::Relaxed) {
            let _ = kill_process_group(self.id, signal);
        }
    }
}

/// Returns the last bytes of a file. A missing file is empty.
pub(super) fn read_end(path: &Path, limit: usize) -> Bytes {
    let mut bytes = Vec::new();
    let _ = std::fs::File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(limit as u64)))?;
        file.take(limit as u64).read_to_end(&mut bytes)
    });
    bytes.into()
}

/// The same, and removes the file.
fn take_end(path: &Path, limit: usize) -> Bytes {
    let bytes = read_end(path, limit);
    let _ = std::fs::remove_file(path);
    bytes
}

/// Each start leads to one [`Input::Checked`].
pub(super) fn start_check(line: &str, addresses: &Addresses, events: &UnboundedSender<Event>) -> Option<Process> {
    let words = scenarios_system::services::member::in_shell(line);
    let output = addresses.private.join("check.log");
    let command =
        Command { words: words.into_iter().map(Into::into).collect(), prints_to: Destination::File(output.clone()) };
    command.launch(addresses, events, Some(output))
}

impl Command {
    /// Each start leads to one [`Input::Exited`].
    pub(super) fn start(&self, addresses: &Addresses, events: &UnboundedSender<Event>) -> Option<Process> {
        self.launch(addresses, events, None)
    }

    /// `of_check` is the file with the output of the check, if this is that.
    fn launch(
        &self,
        addresses: &Addresses,
        events: &UnboundedSender<Event>,
        of_check: Option<PathBuf>,
    ) -> Option<Process> {
        let (events, assertions) =
            (events.clone(), addresses.private.join(if of_check.is_some() { "check.jsonl" } else { "command.jsonl" }));
        let mut files = vec![(ASSERTIONS, assertions.clone())];
        files.extend(of_check.as_ref().map(|_| ("KAFKA_TRIAL_INPUT", addresses.private.join(INPUT))));
        let exited = move |exit| {
            let lines = Some(take_end(&assertions, MAX_ASSERTION_BYTES + 1)).filter(|lines| !lines.is_empty());
            let end = match of_check {
                Some(output) => Input::Checked(exit, take_end(&output, MAX_CHECK_OUTPUT)),
                None => Input::Exited(exit),
            };
            lines
                .map(Input::Asserted)
                .into_iter()
                .chain([end])
                .for_each(|input| drop(events.send(Event::Input(input))));
        };

        let guard = Guard::of_group();
        let mut child = match self.spawn(addresses, files) {
            Ok(child) => child,
            Err(error) => {
                exited(Exit::NotStarted(format!("{}: {error}", self.words[0].to_string_lossy())));
                return None;
            }
        };
        guard.watch(child.id()?);
        let id = Pid::from_raw(i32::try_from(child.id()?).ok()?)?;
        let process = Process(Arc::new(Group { id, has_ended: AtomicBool::new(false) }));
        let group = process.0.clone();
        tokio::spawn(async move {
            let status = child.wait().await.ok();
            // Its children end with it.
            group.signal(Signal::KILL);
            group.has_ended.store(true, Ordering::Relaxed);
            drop(guard);
            let code = status.and_then(|status| status.code()).map(Exit::Code);
            exited(code.unwrap_or_else(|| Exit::Signal(status.and_then(|status| status.signal()).unwrap_or(0))));
        });
        Some(process)
    }

    fn spawn(&self, addresses: &Addresses, files: Vec<(&str, PathBuf)>) -> std::io::Result<tokio::process::Child> {
        let mut command = tokio::process::Command::new(&self.words[0]);
        command.args(&self.words[1..]).process_group(0);
        command
            .env("KAFKA_BOOTSTRAP_SERVERS", &addresses.bootstrap_servers)
            .env("KAFKA_TRIAL_CONTROL", &addresses.control);
        command.env("KAFKA_TRIAL_DIR", &addresses.folder).envs(files);
        if let Some(files) = &addresses.files {
            command
                .env("KAFKA_CLIENT_PROPERTIES", &files.client_properties)
                .env("KAFKA_LIBRDKAFKA_CONF", &files.librdkafka_conf);
        }
        // A group in the background that reads the terminal is suspended.
        if std::io::stdin().is_terminal() {
            command.stdin(Stdio::null());
        }
        match &self.prints_to {
            Destination::Own => {}
            Destination::Stderr => drop(command.stdout(std::io::stderr())),
            Destination::File(path) => {
                let file = std::fs::File::options().create(true).append(true).open(path)?;
                command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file);
            }
        }
        command.spawn()
    }
}

impl Process {
    pub(super) fn apply(&self, order: Order) {
        match order {
            Order::Start => {}
            Order::Kill | Order::PowerOff | Order::Replace(_) => self.0.signal(Signal::KILL),
            Order::Pause => self.0.signal(Signal::STOP),
            Order::Resume => self.0.signal(Signal::CONT),
            Order::Terminate(grace) => {
                self.0.signal(Signal::TERM);
                self.0.signal(Signal::CONT);
                let group = self.0.clone();
                tokio::spawn(async move {
                    tokio::time::sleep(grace).await;
                    group.signal(Signal::KILL);
                });
            }
        }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.signal(Signal::KILL);
    }
}
