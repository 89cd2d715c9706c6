//! `--set`, `--config`, `--max-memory` and `--kafka`.

use super::{INVALID_FILE, USAGE};
use crate::cli::{BrokerArgs, SettingArgs};
use scenarios_apache::Apache;
use scenarios_file::Software;
use scenarios_file::{Bytes, MAX_FILE_BYTES, Overrides, Scenario};
use scenarios_runner::run::{MAX_MEMORY, refused_workloads, unmet_needs};
use std::io::Error;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

pub(super) struct Settings {
    overrides: Overrides,
    max_memory: Bytes,
    pub(super) software: Software,
    /// The arguments that give another `trial run` the same settings, apart from the broker.
    pub(super) flags: Vec<String>,
}

impl Settings {
    /// # Errors
    /// The exit code, after the error was printed.
    pub(super) fn read(args: &SettingArgs) -> Result<Self, ExitCode> {
        let (mut overrides, mut flags) = (Overrides::default(), Vec::new());
        for assignment in &args.set {
            overrides.set(assignment).map_err(|why| refuse("--set", &[why], USAGE))?;
            flags.extend(["--set".to_owned(), assignment.clone()]);
        }
        if let Some(path) = &args.config {
            let name = path.display().to_string();
            let bytes = read_properties(path).map_err(|error| error.to_string());
            let lines = bytes.and_then(|bytes| overrides.add_properties(&bytes));
            print("note", &name, &lines.map_err(|why| refuse(&name, &[why], INVALID_FILE))?);
            flags.extend(["--config".to_owned(), if name.starts_with('-') { format!("./{name}") } else { name }]);
        }
        if let Some(limit) = args.max_memory {
            flags.extend(["--max-memory".to_owned(), limit.to_string()]);
        }
        let software = software(&args.broker)?;
        Ok(Settings { overrides, max_memory: args.max_memory.unwrap_or(MAX_MEMORY), software, flags })
    }

    /// Changes the scenario, and checks that it can run to its end, or up to `until`.
    ///
    /// # Errors
    /// The exit code, after the error was printed.
    pub(super) fn apply(&self, named: &str, scenario: &mut Scenario, until: Option<Duration>) -> Result<(), ExitCode> {
        scenario.cluster.software = self.software.clone();
        let earlier = scenarios_file::config_warnings(scenario);
        let mut warnings = self.overrides.apply(scenario);
        warnings.extend(self.overrides.apply_to_clients(scenario).map_err(|why| refuse(named, &[why], USAGE))?);
        warnings.extend(scenarios_file::config_warnings(scenario).into_iter().filter(|line| !earlier.contains(line)));
        print("warning", named, &warnings);
        let mut shortened = scenario.clone();
        shortened.run.duration.0 = scenario.run.duration.0.min(until.unwrap_or(Duration::MAX));
        let errors = objections(scenario, &shortened, self.max_memory);
        if errors.is_empty() { Ok(()) } else { Err(refuse(named, &errors, INVALID_FILE)) }
    }
}

/// Why a scenario cannot run. `shortened` is the part of it that will.
pub(super) fn objections(scenario: &Scenario, shortened: &Scenario, max_memory: Bytes) -> Vec<String> {
    let mut errors = unmet_needs(shortened, max_memory);
    errors.extend(scenarios_runner::cluster::refused_by_nodes(scenario).map(|error| error.to_string()));
    errors.extend(refused_workloads(scenario));
    errors.extend(scenarios_spec::refusals(&scenario.cluster.software, scenario));
    errors
}

/// # Errors
/// The exit code, after the error was printed.
pub(super) fn software(args: &BrokerArgs) -> Result<Software, ExitCode> {
    let apache = args.kafka.as_deref().map(|given| Apache::find(given, &args.tuning.clone().into()));
    let apache = apache.transpose().map_err(|why| refuse("--kafka", &[why], USAGE))?;
    let apache = apache.map(|kafka| if args.cold_jvm { kafka } else { kafka.warmed() });
    Ok(Software { is_derived: args.derive_facts || apache.is_some(), apache: apache.map(|kafka| kafka.0) })
}

fn read_properties(path: &Path) -> std::io::Result<Vec<u8>> {
    let metadata = std::fs::metadata(path)?;
    // A pipe is not enough, because the run in another process reads the file again.
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES as u64 {
        return Err(Error::other(format!("expected a regular file of at most {MAX_FILE_BYTES} bytes")));
    }
    std::fs::read(path)
}

fn refuse(source: &str, errors: &[String], code: u8) -> ExitCode {
    print("trial", source, errors);
    ExitCode::from(code)
}

fn print(level: &str, source: &str, lines: &[String]) {
    for line in lines {
        let line = format!("{level}: {source}: {line}").replace(char::is_control, " ");
        eprintln!("{line}");
    }
}
