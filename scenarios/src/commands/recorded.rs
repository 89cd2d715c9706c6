//! The folder of a run.
//!
//! It has the timeline, which any later build can show, and the scenario and seed, with which the same build runs it again.

use super::selection::{load_scenario_for, selected_bug};
use super::{INVALID_FILE, STALE, guests};
use crate::cli::BrokerArgs;
use crate::file::{ClientKind, Loaded, Scenario};
use crate::outside::guests::{Application, COMMAND_OPTIONS, CommandOptions, after_dashes};
use crate::outside::{MAX_SIZE, Outside, RECORDING, Recording};
use crate::rerun::{checkpoints_text, first_difference, read_checkpoints};
use crate::run::Options;
use crate::simulated::{self, Simulated};
use broker_security::TestUser;
use reports::RunReport;
use reports::guests::Inputs;
use serde_json::Value;
use sim::trace::Checkpoint;
use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

/// The scenario as it ran.
pub(super) const SCENARIO: &str = "scenario.toml";
/// The results as data.
pub(super) const RESULTS: &str = "run.json";
/// The checkpoints of the trace. They show where another build starts to differ.
const CHECKPOINTS: &str = "checkpoints.txt";

/// The run as a page for a browser.
pub(super) const PAGE: &str = "report.html";

/// The report for a terminal, with all details.
pub(super) const TEXT: &str = "report.txt";
/// The whole run in the format of [`reports::stored`]. Folders of versions 1 and 2 do not have it.
pub(super) const TIMELINE: &str = "timeline.jsonl.gz";

pub(super) use crate::logs::{COMMAND_LOG as LOG, KAFKA_LOG};

/// The largest text file of a folder that is read.
const MAX_TEXT_MIB: u64 = 256;

const FORCED: &str = "one of the runs is not repeatable, because a thread was switched out by force";

/// What is needed to run it again.
pub(super) struct Recorded {
    scenario: Scenario,
    /// The file of the scenario and its text.
    source: (String, String),
    /// What `trial run` calls it: its name in the catalog, or the file in the folder.
    named: String,
    seed: u64,
    /// The id of the planted bug.
    bug: Option<String>,
    /// The commit of the build that wrote the folder.
    commit: String,
    /// In hex.
    fingerprint: String,
    checkpoints: Vec<Checkpoint>,
    /// The inputs of outside clients, and the command that repeats them.
    outside: Option<(Recording, String)>,
    from_wire: bool,
    /// The options of a command that ran inside the world, and what its run depended on.
    guests: Option<(CommandOptions, Inputs)>,
    has_forced_switch: bool,
    /// The object `kafka` of its results; null for our broker.
    kafka: Value,
    is_derived: bool,
}

/// The folder of a run, also if `path` is one of the reports in it.
pub(super) fn folder_of(path: &Path) -> PathBuf {
    match path.parent().filter(|_| [PAGE, TEXT, RESULTS, TIMELINE].iter().any(|name| path.ends_with(name))) {
        Some(folder) if folder.as_os_str().is_empty() => ".".into(),
        folder => folder.unwrap_or(path).to_owned(),
    }
}

/// Writes the files of a run. `until` is when its clients and faults ended early.
pub(super) fn save(
    report: &RunReport,
    checkpoints: &[Checkpoint],
    scenario: &Scenario,
    until: Option<Duration>,
    out: &Path,
) -> std::io::Result<()> {
    let mut scenario = scenario.clone();
    scenario.run.duration.0 = until.map_or(scenario.run.duration.0, |until| scenario.run.duration.0.min(until));
    std::fs::create_dir_all(out)?;
    std::fs::write(out.join(SCENARIO), scenario.to_toml())?;
    std::fs::write(out.join(CHECKPOINTS), checkpoints_text(checkpoints))?;
    std::fs::write(out.join(RESULTS), format!("{:#}\n", reports::run_json(report)))?;
    reports::stored::write(report, &mut File::create(out.join(TIMELINE))?)?;
    if let Some(kafka) = &report.timeline.kafka {
        std::fs::write(out.join(KAFKA_LOG), kafka.text(|node| report.timeline.node_name(node)))?;
    }
    save_page(report, out)
}

/// Writes the files of a run with outside clients. From then on, its report names the command that repeats it.
pub(super) fn save_served(
    (report, checkpoints): (&mut RunReport, &[Checkpoint]),
    recording: &Recording,
    scenario: &Scenario,
    out: &Path,
) -> std::io::Result<()> {
    report.reproduce = replay_command(out);
    save(report, checkpoints, scenario, None, out)?;
    std::fs::write(out.join(RECORDING), recording.encode())
}

/// Adds the files of a command that ran inside the world.
pub(super) fn save_guests(application: &Application, log: &[u8], out: &Path) -> std::io::Result<()> {
    std::fs::write(out.join(COMMAND_OPTIONS), application.options.encode())?;
    std::fs::write(out.join(LOG), log)
}

/// Returns `None` if no command ran inside the world.
fn read_guests(folder: &Path, results: &Value) -> Result<Option<(CommandOptions, Inputs)>, ExitCode> {
    let Some(guests) = results.get("guests") else { return Ok(None) };
    let inputs = serde_json::from_value(guests["inputs"].clone()).map_err(|error| invalid(folder, RESULTS, error))?;
    let mut bytes = Vec::new();
    let read = open(folder, COMMAND_OPTIONS)?
        .take(MAX_TEXT_MIB << 20)
        .read_to_end(&mut bytes)
        .map_err(|error| error.to_string());
    let options =
        read.and_then(|_| CommandOptions::decode(&bytes)).map_err(|why| invalid(folder, COMMAND_OPTIONS, why))?;
    Ok(Some((options, inputs)))
}

/// The further flags in the object `kafka` of a run's results, for a shell. They are only printed, and never applied.
fn tuning_flags(kafka: &Value) -> String {
    let words = kafka["flags"].as_array().into_iter().flatten().filter_map(Value::as_str);
    words.fold(String::new(), |line, word| format!("{line} {}", crate::shell::quote(word)))
}

fn replay_command(folder: &Path) -> String {
    format!("{} replay {}", crate::shell::program(), crate::shell::quote_path(folder))
}

/// Returns `None` if the run had no outside clients.
fn read_recording(folder: &Path, results: &Value) -> Result<Option<Recording>, ExitCode> {
    let is_served = results["reproduce"]
        .as_str()
        .is_some_and(|line| line.trim_start_matches("cargo ").starts_with("trial replay "));
    if !is_served && !folder.join(RECORDING).exists() {
        return Ok(None);
    }
    let mut bytes = Vec::new();
    let read = open(folder, RECORDING)?.take(2 * MAX_SIZE).read_to_end(&mut bytes).map_err(|error| error.to_string());
    read.and_then(|_| Recording::decode(&bytes)).map(Some).map_err(|why| invalid(folder, RECORDING, why))
}

/// Writes the report for a browser and for a terminal.
pub(super) fn save_page(report: &RunReport, out: &Path) -> std::io::Result<()> {
    std::fs::write(out.join(PAGE), reports::page(report)?)?;
    std::fs::write(out.join(TEXT), reports::terminal::render(report, false, true))
}

/// Prints why a file of a folder cannot be used, and returns the exit code.
pub(super) fn invalid(folder: &Path, name: &str, why: impl std::fmt::Display) -> ExitCode {
    eprintln!("trial: {}: {name}: {why}", folder.display());
    ExitCode::from(INVALID_FILE)
}

/// Opens a file of a folder. Devices and pipes are refused, because they may never end.
pub(super) fn open(folder: &Path, name: &str) -> Result<File, ExitCode> {
    let path = folder.join(name);
    if path.exists() && !path.is_file() {
        return Err(invalid(folder, name, "it is not a regular file"));
    }
    File::open(path).map_err(|error| invalid(folder, name, error))
}

pub(super) fn read_text(folder: &Path, name: &str) -> Result<String, ExitCode> {
    let mut file = open(folder, name)?.take((MAX_TEXT_MIB << 20) + 1);
    let text = std::io::read_to_string(&mut file);
    if file.limit() == 0 {
        return Err(invalid(folder, name, format!("it has more than {MAX_TEXT_MIB} MiB")));
    }
    text.map_err(|error| invalid(folder, name, error))
}

pub(super) fn read_results(folder: &Path) -> Result<Value, ExitCode> {
    let text = read_text(folder, RESULTS)?;
    serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| invalid(folder, RESULTS, error))
}

impl Recorded {
    /// Reads the folder of a run.
    ///
    /// # Errors
    /// The exit code, after the error was printed.
    pub(super) fn load(folder: &Path) -> Result<Self, ExitCode> {
        let results = read_results(folder)?;
        let text = |key: &str| results.get(key).and_then(Value::as_str);
        let seed = text("seed").and_then(|seed| u64::from_str_radix(seed, 16).ok());
        let (Some(seed), Some(fingerprint)) = (seed, text("fingerprint")) else {
            return Err(invalid(folder, RESULTS, "it has no seed or no fingerprint"));
        };
        let file = folder.join(SCENARIO).to_string_lossy().into_owned();
        let outside = read_recording(folder, &results)?.map(|recording| (recording, replay_command(folder)));
        let guests = read_guests(folder, &results)?;
        let clients = match &guests {
            Some((options, _)) => ClientKind::Guests(options.instances),
            None if outside.is_some() => ClientKind::Outside,
            None => ClientKind::Own,
        };
        let Loaded { mut scenario, text: source, .. } = load_scenario_for(clients, &file, false)?;
        // Up to 7e3fd76, the file of a folder had all features, also those that its Kafka lacked. Our broker has them all.
        if results["kafka"]["flags"].is_null() {
            scenario.cluster.required = Default::default();
        }
        let in_catalog = crate::file::find(&scenario.name).filter(|found| found.scenario == scenario);
        let has_flag = |flag| {
            text("reproduce")
                .is_some_and(|line| line.split(' ').take_while(|word| *word != "--").any(|word| word == flag))
        };
        scenario.cluster.software.is_derived = has_flag("--derive-facts");
        Ok(Recorded {
            named: if in_catalog.is_some() { scenario.name.clone() } else { file.clone() },
            source: in_catalog.map_or((file, source), |found| (found.file, found.text)),
            scenario,
            seed,
            bug: text("bug").map(str::to_owned),
            commit: text("commit").unwrap_or("unknown").to_owned(),
            fingerprint: fingerprint.to_owned(),
            checkpoints: read_checkpoints(&read_text(folder, CHECKPOINTS)?),
            outside,
            from_wire: guests.is_none() && has_flag("--from-wire"),
            is_derived: has_flag("--derive-facts"),
            kafka: results["kafka"].clone(),
            guests,
            has_forced_switch: results["guests"]["repeatable"] == false,
        })
    }

    pub(super) fn scenario(&self) -> &Scenario {
        &self.scenario
    }

    /// The file of the scenario: in the catalog, or in the folder of the run.
    pub(super) fn file(&self) -> &str {
        &self.source.0
    }

    /// The seed and the planted bug. `None` if the run had outside clients, so that these do not decide it.
    pub(super) fn seed_and_bug(&self) -> Option<(u64, Option<&str>)> {
        self.outside.is_none().then_some((self.seed, self.bug.as_deref()))
    }

    pub(super) fn has_guests(&self) -> bool {
        self.guests.is_some()
    }

    /// The arguments for the run's broker, with the Apache Kafka that the user has typed. `verb` is the command of `trial`.
    ///
    /// # Errors
    /// The exit code, after the error was printed. Without `--kafka`, that has the line to type.
    pub(super) fn broker(&self, (verb, folder): (&str, &Path), typed: BrokerArgs) -> Result<BrokerArgs, ExitCode> {
        let Some(version) = self.kafka["version"].as_str().filter(|_| typed.kafka.is_none()) else {
            return Ok(BrokerArgs {
                derive_facts: self.is_derived,
                cold_jvm: self.kafka["warm_jvm"] == false,
                ..typed
            });
        };
        let (program, folder, version) =
            (crate::shell::program(), crate::shell::quote_path(folder), crate::shell::quote(version));
        let why = "this run had Apache Kafka, which only runs if you name its version or its folder";
        Err(guests::refuse(&format!(
            "{why}:\n       {program} {verb} {folder} --kafka {version}{}",
            tuning_flags(&self.kafka)
        )))
    }

    /// Lets later runs use that broker.
    pub(super) fn choose_broker(&mut self, command: (&str, &Path), typed: BrokerArgs) -> Result<(), ExitCode> {
        let software = super::settings::software(&self.broker(command, typed)?)?;
        if let Some(why) = crate::spec::refusals(&software, &self.scenario).first() {
            return Err(invalid(command.1, SCENARIO, why));
        }
        self.scenario.cluster.software = software;
        Ok(())
    }

    fn changes_of_kafka(&self, later: &RunReport) -> Vec<String> {
        let now = reports::run_json(later)["kafka"].take();
        let parts = [
            ("version", "the version of Apache Kafka"),
            ("jars", "the hash of its jars"),
            ("java", "the version of Java"),
        ];
        let changed = parts.into_iter().filter(|(key, _)| self.kafka[key] != now[key]).map(|(key, what)| {
            let [before, after] = [&self.kafka, &now].map(|kafka| kafka[key].as_str().unwrap_or("none"));
            format!("{what} was {before}, and is {after}")
        });
        let is_forced = [&self.kafka, &now].iter().any(|kafka| kafka["repeatable"] == false);
        let flags = tuning_flags(&self.kafka);
        let tuned = (flags != tuning_flags(&now)).then(|| {
            format!(
                "the recorded run had{}",
                if flags.is_empty() { " no --patch, --jvm-option or --kafka-log" } else { &flags }
            )
        });
        changed.chain(tuned).chain(is_forced.then(|| FORCED.to_owned())).collect()
    }

    /// Why a later run of guests can differ from the recorded one, in phrases.
    pub(super) fn causes(&self, later: &RunReport) -> Vec<String> {
        let mut causes = self.changes_of_kafka(later);
        let Some(((options, inputs), later)) = self.guests.as_ref().zip(later.timeline.guests.as_ref()) else {
            return causes;
        };
        causes.extend(inputs.changes(&later.inputs));
        if self.has_forced_switch || later.has_forced_switch {
            causes.push(FORCED.to_owned());
        }
        if causes.is_empty() {
            let unknown = if options.users.is_empty() { "" } else { "; a password may have" };
            causes.push(format!(
                "the command, its files, its variables and the CPU's features have not changed{unknown}"
            ));
        }
        causes
    }

    /// The run's application with the command that the user has typed; `None` if it had none. `verb` is the command of `trial`.
    ///
    /// # Errors
    /// The exit code, after the error was printed. Without a command, that has the line to type.
    pub(super) fn application(
        &self,
        (verb, folder): (&str, &Path),
        users: &[TestUser],
        command: &[OsString],
    ) -> Result<Option<Application>, ExitCode> {
        let Some((options, inputs)) = &self.guests else {
            let why = format!("{} had no command inside the simulated world; remove `-- COMMAND`", folder.display());
            return if command.is_empty() { Ok(None) } else { Err(guests::refuse(&why)) };
        };
        let why = match () {
            () if command.is_empty() => "this run had a command, which only runs if you type it",
            () if !users.iter().map(|user| &user.name).eq(&options.users) => "--user must name the users of this run",
            () => return guests::with_options(options.clone(), users, command).map(Some),
        };
        let (program, folder) = (crate::shell::program(), crate::shell::quote_path(folder));
        let line = format!("{program} {verb} {folder}{}{}", options.user_flags(), after_dashes(&inputs.command));
        Err(guests::refuse(&format!("{why}. Read this line before you run it:\n       {line}")))
    }

    pub(super) fn commit(&self) -> &str {
        &self.commit
    }

    /// The text of that file.
    pub(super) fn text(&self) -> &str {
        &self.source.1
    }

    /// Runs it again. Fails if this build does not run it as the recorded one did.
    ///
    /// # Errors
    /// The exit code, after the error was printed.
    pub(super) fn run_unchanged(&self, folder: &Path, capture: Option<PathBuf>) -> Result<RunReport, ExitCode> {
        if self.guests.is_some() {
            let why = "this needs the run's command again, which only `trial replay FOLDER -- COMMAND` starts";
            return Err(guests::refuse(&format!("{}: {why}", folder.display())));
        }
        if !self.kafka.is_null() {
            let why = "this needs Apache Kafka again, which only `trial replay FOLDER --kafka VERSION` starts";
            return Err(guests::refuse(&format!("{}: {why}", folder.display())));
        }
        let options = Options { capture, ..self.options()? };
        let (report, checkpoints) = self.run_with(&options);
        let Some(how) = self.difference(&report, &checkpoints) else { return Ok(report) };
        eprintln!("trial: this build runs the seed differently than the one that wrote {}: {how}", folder.display());
        eprintln!("       check out the same commit ({}), or run the seed again: {}", self.commit, report.reproduce);
        Err(ExitCode::from(STALE))
    }

    fn options(&self) -> Result<Options, ExitCode> {
        let flags = self
            .from_wire
            .then(|| "--from-wire".to_owned())
            .into_iter()
            .chain(self.scenario.cluster.software.flags())
            .collect();
        let bug = selected_bug(self.bug.as_deref())?;
        Ok(Options { named: self.named.clone(), bug, flags, from_wire: self.from_wire, ..Options::default() })
    }

    /// Runs it again, up to `until` if that is earlier.
    pub(super) fn run(&self, until: Option<Duration>) -> Result<(RunReport, Vec<Checkpoint>), ExitCode> {
        let options = Options { until, ..self.options()? };
        Ok(self.run_with(&options))
    }

    /// Runs it again with its application.
    pub(super) fn run_guests(&self, application: Application) -> Result<(RunReport, Vec<Checkpoint>), ExitCode> {
        let Simulated { report, checkpoints, .. } =
            simulated::run(&Arc::new(application), &self.scenario, self.seed, &self.options()?);
        Ok((report, checkpoints))
    }

    fn run_with(&self, options: &Options) -> (RunReport, Vec<Checkpoint>) {
        let outside = self.outside.as_ref().map(|(recording, _)| Outside::replay(recording.clone(), options.until));
        let (mut report, checkpoints) = crate::run::run_with(
            &self.scenario,
            self.seed,
            options,
            outside.map_or(Arc::new(crate::run::Workloads), |one| one),
        );
        if let Some((_, command)) = &self.outside {
            report.reproduce.clone_from(command);
        }
        (report, checkpoints)
    }

    /// Where the new run starts to differ from the recorded one; `None` if they are the same.
    pub(super) fn difference(&self, report: &RunReport, checkpoints: &[Checkpoint]) -> Option<String> {
        let is_same = format!("{:032x}", report.fingerprint) == self.fingerprint;
        (!is_same).then(|| first_difference(&self.checkpoints, checkpoints))
    }
}
