//! Watches one run from outside. It has no task and no timer in the world, because those would change the order of events.

use broker_types::lean::LeanMap;
use reports::text::{counted, moment};
use scenarios_application::simulated::Application;
use scenarios_host::machine::Inspectors;
use scenarios_runner::cluster::Shared;
use scenarios_runner::history::START;
use scenarios_runner::logs::exact_time;
use scenarios_runner::phases::Observer;
use sim::{SimTime, World};
use sim_guest::{End, Inspector, Visit};
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

const MAX_LOG_GIB: usize = 1;
const MAX_VISIT_MIB: usize = 16;
/// A longer line is broken.
const MAX_LINE_BYTES: usize = 64 << 10;
/// What a host prints within this time after a signal is shown.
const AFTER_SIGNAL: Duration = Duration::from_millis(200);

/// A file whose lines begin with their time and their host.
pub(super) struct Log {
    path: PathBuf,
    file: io::Result<BufWriter<File>>,
    bytes: usize,
}

impl Log {
    pub(super) fn new(path: &Path, file: File) -> Self {
        Log { path: path.to_owned(), file: Ok(BufWriter::new(file)), bytes: 0 }
    }

    fn add(&mut self, at: SimTime, host: &str, text: &str) {
        let Ok(file) = &mut self.file else { return };
        let line = format!(
            "{:>13} {host} {}\n",
            exact_time(at),
            reports::printable(&text.trim_end().replace('\n', "\\n"), false)
        );
        self.bytes += line.len();
        if self.bytes > MAX_LOG_GIB << 30 {
            self.file =
                Err(io::Error::other(format!("it ends at its limit of {MAX_LOG_GIB} GiB; choose hosts with --on")));
        } else if let Err(error) = file.write_all(line.as_bytes()) {
            self.file = Err(error);
        }
    }

    fn finish(self, label: &str) -> Result<String, String> {
        self.file.and_then(|mut file| file.flush()).map_err(|error| format!("{}: {error}", self.path.display()))?;
        Ok(format!("{label:13}{}", self.path.display()))
    }
}

/// One signal or shell on one host. If that is down or paused, it waits.
pub(super) struct Visiting {
    host: String,
    visit: Visit,
    due: Duration,
    began: Option<Duration>,
    is_over: bool,
    end: Option<End>,
    output: Vec<u8>,
}

impl Visiting {
    pub(super) fn new(host: &str, visit: Visit, due: Duration) -> Self {
        Visiting { host: host.to_owned(), visit, due, began: None, is_over: false, end: None, output: Vec::new() }
    }

    fn is_running_on(&self, host: &str) -> bool {
        self.host == host && self.began.is_some() && !self.is_over
    }

    fn result(&self, output: &str) -> Result<String, String> {
        let Visiting { host, visit, end, .. } = self;
        let began =
            self.began.map(moment).ok_or_else(|| format!("{host} runs no program at {} or later", moment(self.due)))?;
        let cut = (self.output.len() >= MAX_VISIT_MIB << 20)
            .then(|| format!("\n(the output after {MAX_VISIT_MIB} MiB is left out)"));
        let output = if output.is_empty() {
            "nothing.".to_owned()
        } else {
            format!("this:\n{}{}", output.trim_end(), cut.unwrap_or_default())
        };
        match (visit, end) {
            (Visit::Signal(signal), _) => {
                Ok(format!("At {began}, {host} got signal {signal}. Within {AFTER_SIGNAL:?}, it printed {output}"))
            }
            (_, Some(End::Exited(code))) => {
                Ok(format!("At {began}, {host} ran your line. It exited with code {code}, and printed {output}"))
            }
            (_, Some(End::Signaled(signal))) => {
                Err(format!("at {began}, {host} ran your line. Signal {signal} ended it after it printed {output}"))
            }
            _ => Err(format!(
                "at {began}, {host} ran your line. It ended with the host's program, after it printed {output}"
            )),
        }
    }
}

#[derive(Default)]
pub(super) struct State {
    pub(super) hosts: Vec<String>,
    pub(super) application: Option<Arc<Application>>,
    /// Those that are still to be made. One without a time is made at the end.
    pub(super) copies: Vec<(PathBuf, Option<Duration>)>,
    pub(super) visits: Vec<Visiting>,
    pub(super) calls: Option<Log>,
    pub(super) output: Option<Log>,
    pub(super) first_visit: Option<Duration>,
    pub(super) fingerprint_before_visits: Option<u128>,
    /// What is to be printed.
    pub(super) results: Vec<Result<String, String>>,
    /// While the run goes on.
    pub(super) run: Option<(World, Arc<Shared>)>,
    /// The task of each host's guest.
    pub(super) wakers: LeanMap<String, Waker>,
}

fn without_secrets(bytes: &[u8]) -> String {
    scenarios_program::secrets::known().hide_all(&String::from_utf8_lossy(bytes)).into_owned()
}

impl State {
    fn now(&self) -> SimTime {
        self.run.as_ref().map_or(START, |(world, _)| world.now())
    }

    fn copy(&mut self, world: &World, time: Option<Duration>) {
        for (folder, _) in self.copies.extract_if(.., |(_, at)| *at == time) {
            let hosts = self.hosts.iter().filter_map(|name| world.find(name));
            let count: io::Result<u64> = hosts.map(|host| super::files::copy(world, host, &folder)).sum();
            let when = time.map_or("the end".to_owned(), moment);
            let line = |count| format!("Files        {} has {} as of {when}", folder.display(), counted(count, "file"));
            self.results.push(count.map(line).map_err(|error| error.to_string()));
        }
    }

    /// Ends a run with visits when nothing more is wanted of it. Its verdict is not used.
    fn maybe_stop(&self) {
        let is_wanted = !self.copies.is_empty() || self.calls.is_some() || self.output.is_some();
        if !is_wanted && !self.visits.is_empty() && self.visits.iter().all(|visit| visit.is_over) {
            self.application.iter().for_each(|application| application.signal.store(1, Ordering::Relaxed));
            self.run.iter().for_each(|(_, shared)| shared.give_up("all visits have ended".to_owned()));
        }
    }
}

#[derive(Clone)]
pub(super) struct Inspection(Arc<Mutex<State>>);

impl Inspection {
    pub(super) fn new(state: State) -> Self {
        Inspection(Arc::new(Mutex::new(state)))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn at(&self, world: &World, time: Duration, work: impl FnOnce(&mut State, &World) + Send + 'static) {
        let (inspection, own_world) = (self.clone(), world.clone());
        world.before(START + time, move || {
            work(&mut inspection.state(), &own_world);
            inspection.state().maybe_stop();
        });
    }

    pub(super) fn inspectors(&self) -> Inspectors {
        let inspection = self.clone();
        Arc::new(move |host| {
            let is_chosen = inspection.state().hosts.iter().any(|chosen| chosen == host);
            let inspector = OfHost { inspection: inspection.clone(), host: host.to_owned(), line: (START, Vec::new()) };
            is_chosen.then(|| Box::new(inspector) as _)
        })
    }

    pub(super) fn finish(self) -> State {
        let mut state = std::mem::take(&mut *self.state());
        let logs = [(state.calls.take(), "Calls"), (state.output.take(), "Output")];
        let logs = logs.into_iter().filter_map(|(log, label)| Some(log?.finish(label)));
        let missed = state
            .copies
            .iter()
            .map(|(folder, _)| Err(format!("{} is empty, because the run ended earlier", folder.display())));
        let visits = state.visits.iter().map(|visit| visit.result(&without_secrets(&visit.output)));

        let results: Vec<_> = logs.chain(missed).chain(visits).collect();
        state.results.extend(results);
        state
    }
}

impl Observer for Inspection {
    fn begin(&self, world: &World, shared: &Arc<Shared>) {
        let mut state = self.state();
        state.run = Some((world.clone(), shared.clone()));
        if let Some(time) = state.first_visit {
            self.at(world, time, |state, world| state.fingerprint_before_visits = Some(world.trace().fingerprint()));
        }
        for time in state.copies.iter().filter_map(|(_, time)| *time) {
            self.at(world, time, move |state, world| state.copy(world, Some(time)));
        }
        for (host, due) in state.visits.iter().map(|visit| (visit.host.clone(), visit.due)) {
            self.at(world, due, move |state, _| state.wakers.remove(&host).into_iter().for_each(Waker::wake));
        }
    }

    fn end(&self, world: &World) {
        let mut state = self.state();
        state.copy(world, None);
        state.run = None;
    }
}

/// For one start of a guest.
struct OfHost {
    inspection: Inspection,
    host: String,
    /// Its unfinished line of output, and when that began.
    line: (SimTime, Vec<u8>),
}

impl OfHost {
    fn end_line(&mut self) {
        let mut state = self.inspection.state();
        let text = without_secrets(&std::mem::take(&mut self.line.1));
        state.output.iter_mut().filter(|_| !text.is_empty()).for_each(|log| log.add(self.line.0, &self.host, &text));
    }
}

impl Drop for OfHost {
    fn drop(&mut self) {
        self.end_line();
        let mut state = self.inspection.state();
        state.visits.iter_mut().filter(|visit| visit.is_running_on(&self.host)).for_each(|visit| visit.is_over = true);
    }
}

impl Inspector for OfHost {
    fn wants_calls(&self) -> bool {
        self.inspection.state().calls.is_some()
    }

    fn call(&mut self, ahead: u64, text: &str) {
        let mut state = self.inspection.state();
        let at = state.now() + Duration::from_nanos(ahead);
        state.calls.iter_mut().for_each(|log| log.add(at, &self.host, text));
    }

    fn output(&mut self, shell: Option<u32>, bytes: &[u8]) {
        let mut state = self.inspection.state();
        for (number, visit) in (0..).zip(&mut state.visits).filter(|(_, visit)| visit.is_running_on(&self.host)) {
            if shell.map_or(matches!(visit.visit, Visit::Signal(_)), |shell| shell == number) {
                visit.output.extend(bytes.iter().take((MAX_VISIT_MIB << 20) - visit.output.len()));
            }
        }
        if shell.is_some() || state.output.is_none() {
            return;
        }

        let now = state.now();
        drop(state);
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            if self.line.1.is_empty() {
                self.line.0 = now;
            }
            self.line.1.extend_from_slice(part);
            if part.ends_with(b"\n") || self.line.1.len() >= MAX_LINE_BYTES {
                self.end_line();
            }
        }
    }

    fn poll_visit(&mut self, cx: &mut Context<'_>) -> Poll<(u32, Visit)> {
        let State { run: Some((world, _)), visits, wakers, .. } = &mut *self.inspection.state() else {
            return Poll::Pending;
        };
        let waiting =
            visits.iter_mut().enumerate().filter(|(_, visit)| visit.host == self.host && visit.began.is_none());
        let Some((index, visit)) = waiting.min_by_key(|(_, visit)| visit.due) else { return Poll::Pending };
        if world.now() < START + visit.due {
            wakers.insert(self.host.clone(), cx.waker().clone());
            return Poll::Pending;
        }

        let began = *visit.began.insert(world.now().since(START));
        if let Visit::Signal(_) = visit.visit {
            self.inspection.at(world, began + AFTER_SIGNAL, move |state, _| state.visits[index].is_over = true);
        }
        Poll::Ready((index as u32, visit.visit.clone()))
    }

    fn visit_ended(&mut self, number: u32, end: End) {
        let mut state = self.inspection.state();
        if let Some(visit) = state.visits.get_mut(number as usize) {
            (visit.is_over, visit.end) = (true, Some(end));
        }
        state.maybe_stop();
    }
}
