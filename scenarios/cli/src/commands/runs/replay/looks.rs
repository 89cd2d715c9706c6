//! Plans the runs that the options for looking inside need, and prints what they have shown.
//!
//! A signal or a shell changes what follows it. So the verdict comes from a first run without them, and a second run has them.

use super::files::{new_file, new_folder};
use super::inspection::{Inspection, Log, State, Visiting};
use crate::arguments::{Common, Format, LookArgs};
use reports::text::moment;
use scenarios_application::Finished;
use scenarios_application::simulated::Application;
use scenarios_file::Scenario;
use scenarios_program::{Error, Result};
use scenarios_runner::node_names::node_name;
use scenarios_runner::phases::Options;
use scenarios_spec::{ClientSpec, RunSpec};
use sim_guest::Visit;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) struct Plan<'a> {
    args: &'a LookArgs,
    /// Those of `--on`, or else all.
    hosts: Vec<String>,
}

fn cannot_create(path: &Path) -> impl Fn(std::io::Error) -> Error {
    move |error| Error::Usage(format!("cannot create {}: {error}", path.display()))
}

impl<'a> Plan<'a> {
    pub(super) fn new(
        args: &'a LookArgs,
        scenario: &Scenario,
        application: Option<&Application>,
        has_kafka: bool,
    ) -> Result<Self> {
        if args.is_empty() && !args.on.is_empty() {
            return Err(Error::usage("--on needs --files, --signal, --exec, --calls or --output"));
        }
        if args.needs_guests() && application.is_none() && !has_kafka {
            return Err(Error::usage(
                "--signal, --exec, --calls and --output need a run with a command or Apache Kafka; `run --log` shows our broker",
            ));
        }
        let mut paths = args.files.iter().map(|(folder, _)| folder).chain(&args.calls).chain(&args.output);
        if let Some(path) = paths.find(|path| path.symlink_metadata().is_ok()) {
            return Err(Error::Usage(format!("{} already exists; choose a new name", path.display())));
        }

        // Each host with its service. Our broker is not a guest, so it has only files.
        let members = application
            .iter()
            .flat_map(|application| &application.deployment.members)
            .map(|member| (member.name.clone(), member.service.clone()));
        let has_nodes = has_kafka || !args.needs_guests() || args.on.is_empty();
        let nodes = scenario.cluster.node_ids().filter(|_| has_nodes).map(|node| (node_name(node), None));
        let mut all: Vec<(String, Option<String>)> = members.chain(nodes).collect();
        let is_called =
            |(host, service): &(String, Option<String>), name: &String| host == name || service.as_ref() == Some(name);
        if let Some(unknown) = args.on.iter().find(|name| !all.iter().any(|host| is_called(host, name))) {
            let known: Vec<&str> = all.iter().map(|(host, _)| &**host).collect();
            return Err(Error::Usage(format!(
                "these options cannot look inside `{unknown}`; expected one of {}",
                known.join(", ")
            )));
        }
        all.retain(|host| args.on.is_empty() || args.on.iter().any(|name| is_called(host, name)));
        Ok(Plan { args, hosts: all.into_iter().map(|(host, _)| host).collect() })
    }

    /// Creates the files and folders.
    fn state(&self) -> Result<State> {
        let LookArgs { files, signal, exec, calls, output, on } = self.args;
        files.iter().try_for_each(|(folder, _)| new_folder(folder).map_err(cannot_create(folder)))?;
        let log = |path: &PathBuf| new_file(path).map(|file| Log::new(path, file)).map_err(cannot_create(path));

        let signals = signal.iter().map(|(signal, at)| (Visit::Signal(*signal), *at));
        let visits = signals.chain(exec.iter().map(|(line, at)| (Visit::Shell(line.clone()), *at)));
        let visited = &self.hosts[..if on.is_empty() { 1 } else { self.hosts.len() }];
        Ok(State {
            hosts: self.hosts.clone(),
            copies: files.clone(),
            visits: visits
                .flat_map(|(visit, at)| visited.iter().map(move |host| Visiting::new(host, visit.clone(), at)))
                .collect(),
            calls: calls.as_ref().map(log).transpose()?,
            output: output.as_ref().map(log).transpose()?,
            ..State::default()
        })
    }

    fn inspect(&self, spec: &RunSpec, mut state: State) -> (Finished, State) {
        if let ClientSpec::Simulated(application) = &spec.clients {
            state.application = Some(application.clone());
        }
        state.first_visit = self.args.first_visit();

        let (inspection, mut spec) = (Inspection::new(state), spec.clone());
        spec.machine.inspectors = Some(inspection.inspectors());
        let run = spec.run(&Options { observer: Some(Arc::new(inspection.clone())), ..Options::default() });
        (run, inspection.finish())
    }

    /// The run that must be the recorded one.
    pub(super) fn run(&self, spec: &RunSpec) -> Result<(Finished, State)> {
        Ok(self.inspect(spec, if self.args.first_visit().is_some() { State::default() } else { self.state()? }))
    }

    /// Makes the visits, and prints all results. Fails if an option has no result.
    pub(super) fn finish(&self, spec: &RunSpec, first: State, common: &Common) -> Result<()> {
        let Some(at) = self.args.first_visit() else { return Error::if_any(print(first, common)) };
        let (_, second) = self.inspect(spec, self.state()?);
        if second.fingerprint_before_visits != first.fingerprint_before_visits {
            return Err(Error::NotDeterministic(format!(
                "the run for --signal and --exec differed from the recorded one before {}",
                moment(at)
            )));
        }
        Error::if_any(print(second, common))
    }

    /// After another run than the recorded one. Its calls can show where the two differ. Returns the errors.
    pub(super) fn abandon(&self, first: State, common: &Common) -> Vec<Error> {
        let mut errors = print(first, common);
        if self.args.first_visit().is_some() {
            let why = "--signal and --exec need the recorded run, so nothing was inspected";
            errors.push(Error::Inconclusive(why.to_owned()));
        }
        errors
    }
}

/// Prints the results, and returns an error for each option without one.
fn print(state: State, common: &Common) -> Vec<Error> {
    let mut errors = Vec::new();
    for result in state.results {
        match result {
            Ok(text) if common.format == Format::Text => outln!("{text}"),
            Ok(text) => eprintln!("{text}"),
            Err(why) => errors.push(Error::Inconclusive(why)),
        }
    }
    errors
}
