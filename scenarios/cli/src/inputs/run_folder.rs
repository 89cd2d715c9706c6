//! Reads the folder of a run, and runs it again.

use super::selection::selected_bug;
use super::{selection, simulated_application};
use crate::arguments::BrokerArgs;
use broker_security::TestUser;
use reports::guests::Inputs;
use reports::{Fingerprint, KafkaOrigin, RunOrigin, RunReport};
use scenarios_application::simulated::{Application, COMMAND_OPTIONS, CommandOptions};
use scenarios_application::{Finished, MAX_SIZE, RECORDING, Recording};
use scenarios_campaign::record::determinism::{first_difference, read_checkpoints};
use scenarios_file::{ClientKind, DiskModel, Loaded, Scenario, Software};
use scenarios_host::machine::bundle::Bundle;
use scenarios_host::machine::{MACHINE, Machine, Record, WITHHELD};
use scenarios_program::{Error, Result, secrets};
use scenarios_runner::phases::Options;
use scenarios_spec::folder::CHECKPOINTS;
use scenarios_spec::stored::{SPEC, StoredClients, StoredSpec, drop_unrequired_features};
use scenarios_spec::{ClientSpec, RunSpec};
use serde_json::Value;
use sim::trace::Checkpoint;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub(crate) use scenarios_runner::logs::{COMMAND_LOG as LOG, KAFKA_LOG};
pub(crate) use scenarios_spec::folder::{PAGE, RESULTS, SCENARIO, TEXT, TIMELINE, save_page};

/// The largest text file of a folder that is read.
const MAX_TEXT_MIB: u64 = 256;

const FORCED: &str = "one of the runs is not repeatable, because a thread was switched out by force";

/// What is needed to run it again.
pub(crate) struct Recorded {
    /// Without its bug, its application and its Apache Kafka.
    spec: RunSpec,
    /// The file of the scenario and its text.
    source: (String, String),
    /// The id of the planted bug.
    bug: Option<String>,
    /// The commit of the build that wrote the folder.
    commit: String,
    fingerprint: Fingerprint,
    checkpoints: Vec<Checkpoint>,
    /// The options of a command that ran inside the world, and what its run depended on.
    guests: Option<(CommandOptions, Inputs)>,
    has_forced_switch: bool,
    kafka: Option<KafkaOrigin>,
    /// The file that described its brokers, and what they depended on.
    system: Option<(String, Inputs)>,
}

/// Where the files of a run are.
#[derive(Clone, Copy)]
pub(crate) struct Folder<'a> {
    pub(crate) path: &'a Path,
    /// The content of `path`, if that is a bundle.
    pub(crate) bundle: Option<&'a Arc<Bundle>>,
}

impl<'a, P: AsRef<Path> + ?Sized> From<&'a P> for Folder<'a> {
    fn from(path: &'a P) -> Self {
        Folder { path: path.as_ref(), bundle: None }
    }
}

impl Folder<'_> {
    pub(crate) fn has(self, name: &str) -> bool {
        self.bundle.map_or_else(|| self.path.join(name).exists(), |bundle| bundle.file_of_run(name).is_ok())
    }

    /// The secrets that the files of the run refer to, and that this process does not know.
    pub(crate) fn missing_secrets(self) -> Result<Vec<String>> {
        let mut missing = BTreeSet::new();
        for name in [SCENARIO, MACHINE, COMMAND_OPTIONS, RECORDING].into_iter().filter(|name| self.has(name)) {
            let mut bytes = Vec::new();
            open(self, name)?.take(2 * MAX_SIZE).read_to_end(&mut bytes).map_err(|error| invalid(self, name, error))?;
            missing.extend(secrets::known().missing_for(&bytes));
        }
        Ok(missing.into_iter().collect())
    }
}

/// The folder of a run, also if `path` is one of the reports in it.
pub(crate) fn folder_of(path: &Path) -> PathBuf {
    match path.parent().filter(|_| [PAGE, TEXT, RESULTS, TIMELINE].iter().any(|name| path.ends_with(name))) {
        Some(folder) if folder.as_os_str().is_empty() => ".".into(),
        folder => folder.unwrap_or(path).to_owned(),
    }
}

fn read_guests(folder: Folder<'_>, inputs: Option<Inputs>) -> Result<(CommandOptions, Inputs)> {
    let inputs = inputs.ok_or_else(|| invalid(folder, RESULTS, "it has no `guests`"))?;
    let options = CommandOptions::decode(&read_bytes(folder, COMMAND_OPTIONS)?)
        .map_err(|why| invalid(folder, COMMAND_OPTIONS, why))?;
    Ok((options, inputs))
}

/// The further flags of a run's Apache Kafka, for a shell. They are only printed, and never applied.
fn tuning_flags(kafka: Option<&KafkaOrigin>) -> String {
    let words = kafka.into_iter().flat_map(|kafka| kafka.flags.iter().flatten());
    words.fold(String::new(), |line, word| format!("{line} {}", scenarios_program::shell::quote(word)))
}

fn read_spec(folder: Folder<'_>, origin: &RunOrigin) -> Result<StoredSpec> {
    if !folder.has(SPEC) {
        return StoredSpec::of_older_folder(folder.path, origin).map_err(|why| invalid(folder, "its seed", why));
    }
    serde_json::from_str(&read_text(folder, SPEC)?).map_err(|error| invalid(folder, SPEC, error))
}

fn read_recording(folder: Folder<'_>) -> Result<Recording> {
    let mut bytes = Vec::new();
    let read = open(folder, RECORDING)?.take(2 * MAX_SIZE).read_to_end(&mut bytes).map_err(|error| error.to_string());
    read.and_then(|_| Recording::decode(&bytes)).map_err(|why| invalid(folder, RECORDING, why))
}

/// Why a file of a folder cannot be used.
pub(crate) fn invalid<'a>(folder: impl Into<Folder<'a>>, name: &str, why: impl std::fmt::Display) -> Error {
    Error::invalid_file(folder.into().path, format!("{name}: {why}"))
}

/// Opens a file of a folder. Devices and pipes are refused, because they may never end.
pub(crate) fn open<'a>(folder: impl Into<Folder<'a>>, name: &str) -> Result<File> {
    let folder = folder.into();
    if let Some(bundle) = folder.bundle {
        return bundle.file_of_run(name).map_err(|error| invalid(folder, name, error));
    }
    let path = folder.path.join(name);
    if path.exists() && !path.is_file() {
        return Err(invalid(folder, name, "it is not a regular file"));
    }
    File::open(path).map_err(|error| invalid(folder, name, error))
}

pub(crate) fn read_bytes(folder: Folder<'_>, name: &str) -> Result<Vec<u8>> {
    user_text::read_bytes(open(folder, name)?, MAX_TEXT_MIB << 20).map_err(|error| invalid(folder, name, error))
}

pub(crate) fn read_text<'a>(folder: impl Into<Folder<'a>> + Copy, name: &str) -> Result<String> {
    user_text::decode(&read_bytes(folder.into(), name)?).map_err(|error| invalid(folder, name, error))
}

pub(crate) fn read_record(folder: &Path) -> Result<Record> {
    Record::decode(&read_text(folder, MACHINE)?).map_err(|why| invalid(folder, MACHINE, why))
}

pub(crate) fn read_results<'a>(folder: impl Into<Folder<'a>> + Copy) -> Result<Value> {
    let text = read_text(folder, RESULTS)?;
    serde_json::from_str(&text).map_err(|error| invalid(folder, RESULTS, error))
}

impl Recorded {
    /// Reads the folder of a run.
    pub(crate) fn load<'a>(folder: impl Into<Folder<'a>>) -> Result<Self> {
        let folder = folder.into();
        let origin: RunOrigin =
            serde_json::from_value(read_results(folder)?).map_err(|error| invalid(folder, RESULTS, error))?;
        let has_seed = !origin.seed.is_empty();
        let Some(fingerprint) = has_seed.then(|| origin.fingerprint.parse().ok()).flatten() else {
            return Err(invalid(folder, RESULTS, "it has no seed or no fingerprint"));
        };
        let inputs = || origin.guests.as_ref().map(|guests| guests.inputs.clone());
        let stored = read_spec(folder, &origin)?;
        let seed = stored.seed.0;
        let (clients, guests) = match stored.clients {
            StoredClients::Workloads => (ClientSpec::Workloads, None),
            StoredClients::Simulated => (ClientSpec::Workloads, Some(read_guests(folder, inputs())?)),
            StoredClients::Recorded => (ClientSpec::Recorded(read_recording(folder)?.into()), None),
        };

        let system = origin.system.clone().map(|file| (file, inputs().unwrap_or_default()));
        let kind = match &guests {
            Some((options, _)) => ClientKind::Guests(options.instances),
            None if system.is_some() => ClientKind::OwnWithServices,
            None => clients.kind(),
        };
        let packed = folder.bundle.map(|_| open(folder, SCENARIO)).transpose()?;
        let file =
            packed.as_ref().map_or(folder.path.join(SCENARIO), sim_guest::path_of_open).to_string_lossy().into_owned();
        let Loaded { mut scenario, text: source, .. } =
            scenarios_file::check_stored(kind, file.as_ref()).map_err(|errors| selection::invalid(&errors, false))?;
        drop_unrequired_features(&mut scenario, &origin);
        let usual_disk = if origin.kafka.is_none() && system.is_none() { DiskModel::Torn } else { DiskModel::Ordered };
        let in_catalog = scenarios_file::find(&scenario.name).filter(|found| {
            let mut built_in = found.scenario.clone();
            built_in.disk.model.get_or_insert(usual_disk);
            built_in == scenario
        });
        scenario.cluster.software = Software::BuiltIn { derives_facts: stored.derives_facts };
        scenario.cluster.given = stored.given.unwrap_or_default();

        let named = match clients {
            ClientSpec::Recorded(_) => folder.path.to_string_lossy().into_owned(),
            _ if in_catalog.is_some() => scenario.name.clone(),
            _ => file.clone(),
        };
        Ok(Recorded {
            spec: RunSpec { clients, from_wire: stored.from_wire, ..RunSpec::new(&named, scenario, seed) },
            source: in_catalog.map_or((file, source), |found| (found.file, found.text)),
            bug: stored.bug,
            commit: origin.commit.unwrap_or_else(|| "unknown".to_owned()),
            fingerprint,
            checkpoints: read_checkpoints(&read_text(folder, CHECKPOINTS)?),
            kafka: origin.kafka,
            system,
            guests,
            has_forced_switch: origin.guests.is_some_and(|guests| !guests.repeatable),
        })
    }

    pub(crate) fn scenario(&self) -> &Scenario {
        &self.spec.scenario
    }

    /// The file of the scenario: in the catalog, or in the folder of the run.
    pub(crate) fn file(&self) -> &str {
        &self.source.0
    }

    /// The seed and the planted bug. `None` if the run had outside clients, so that these do not decide it.
    pub(crate) fn seed_and_bug(&self) -> Option<(u64, Option<&str>)> {
        (!matches!(self.spec.clients, ClientSpec::Recorded(_))).then_some((self.spec.seed, self.bug.as_deref()))
    }

    pub(crate) fn has_guests(&self) -> bool {
        self.guests.is_some()
    }

    pub(crate) fn inputs(&self) -> Option<&Inputs> {
        self.guests.as_ref().map(|(_, inputs)| inputs)
    }

    /// A command of `trial` for this run, with all that its folder may not choose.
    pub(crate) fn line_to_type(&self, (verb, folder): (&str, &Path)) -> String {
        use scenarios_program::shell::{program, quote, quote_path};
        let kafka =
            self.kafka.as_ref().map(|kafka| format!(" --kafka {}{}", quote(&kafka.version), tuning_flags(Some(kafka))));
        let kafka = kafka.or(self.system.as_ref().map(|(file, _)| format!(" --kafka {}", quote(file))));
        let command = self.guests.as_ref().map(|(options, inputs)| options.typed(&inputs.command));
        format!(
            "{} {verb} {}{}{}",
            program(),
            quote_path(folder),
            kafka.unwrap_or_default(),
            command.unwrap_or_default()
        )
    }

    /// The texts that stand for secrets in the recorded command line, such as `***` and `$DB_PASSWORD`.
    fn redactions(&self) -> Option<String> {
        let line = self.line_to_type(("replay", Path::new(".")));
        let variables = self.inputs().into_iter().flat_map(|inputs| &inputs.environment);
        let names = variables.filter(|(_, hash)| *hash == WITHHELD).map(|(name, _)| format!("${name}"));
        let found: Vec<String> = names.chain([secrets::MASK.to_owned()]).filter(|text| line.contains(text)).collect();
        (!found.is_empty()).then(|| reports::text::list(&found))
    }

    /// The error for a command that lacks something which only the user may supply.
    pub(crate) fn ask_to_type(&self, why: &str, command: (&str, &Path)) -> Error {
        let redactions = self.redactions().map(|texts| format!(" Type the secrets in the place of {texts}."));
        let line = self.line_to_type(command);
        Error::Usage(format!("{why}.{} Read this line before you run it:\n{line}", redactions.unwrap_or_default()))
    }

    /// The arguments for the run's broker, with the Apache Kafka that the user has typed. `verb` is the command of `trial`.
    ///
    /// # Errors
    /// Without `--kafka`, the error has the line to type.
    pub(crate) fn broker(&self, (verb, folder): (&str, &Path), typed: BrokerArgs) -> Result<BrokerArgs> {
        if self.system.is_some() && typed.system().is_none() {
            return Err(self.ask_to_type("the brokers of this run only start if you name their file", (verb, folder)));
        }
        if self.kafka.is_none() || typed.kafka.is_some() {
            return Ok(BrokerArgs {
                derive_facts: self.spec.scenario.cluster.software.derives_facts(),
                cold_jvm: self.kafka.as_ref().is_some_and(|kafka| !kafka.warm_jvm),
                ..typed
            });
        }
        let why = "this run had Apache Kafka, which only runs if you name its version or its folder";
        Err(self.ask_to_type(why, (verb, folder)))
    }

    /// Lets later runs use that broker.
    pub(crate) fn choose_broker_on(
        &mut self,
        machine: &Machine,
        command: (&str, &Path),
        typed: BrokerArgs,
    ) -> Result<()> {
        let software = super::settings::software_on(machine, &self.broker(command, typed)?)?;
        if let Some(why) = scenarios_spec::refusals(&software, &self.spec.scenario).first() {
            return Err(invalid(command.1, SCENARIO, why));
        }
        self.use_software(software);
        Ok(())
    }

    pub(crate) fn use_software(&mut self, software: Software) {
        self.spec.scenario.use_software(&software);
    }

    fn changes_of_kafka(&self, later: &RunReport) -> Vec<String> {
        let now = RunOrigin::of(later).kafka;
        let both = [self.kafka.as_ref(), now.as_ref()];
        let change = |what: &str, part: fn(&KafkaOrigin) -> Option<&str>| {
            let [before, after] = both.map(|kafka| kafka.and_then(part).unwrap_or("none"));
            (before != after).then(|| format!("{what} was {before}, and is {after}"))
        };
        let changed = [
            change("the version of Apache Kafka", |kafka| Some(&kafka.version)),
            change("the hash of its jars", |kafka| kafka.jars.as_deref()),
            change("the hash of the jars of --upgrade-to", |kafka| kafka.upgrade_jars.as_deref()),
            change("the version of Java", |kafka| kafka.java.as_deref()),
        ];
        let is_forced = both.iter().flatten().any(|kafka| !kafka.repeatable);
        let [flags, later_flags] = both.map(tuning_flags);
        let tuned = (flags != later_flags).then(|| {
            format!(
                "the recorded run had{}",
                if flags.is_empty() { " no --patch, --jvm-option or --kafka-log" } else { &flags }
            )
        });
        changed.into_iter().flatten().chain(tuned).chain(is_forced.then(|| FORCED.to_owned())).collect()
    }

    /// Why a later run of guests can differ from the recorded one, in phrases. `of_machine` are those that a replay could not restore.
    pub(crate) fn causes(&self, later: &RunReport, of_machine: Option<Vec<String>>) -> Vec<String> {
        let mut causes = self.changes_of_kafka(later);
        if let Some(((_, inputs), later)) = self.system.as_ref().zip(later.run.guests.as_ref()) {
            causes.extend(inputs.changes(&later.inputs));
            causes.extend((self.has_forced_switch || later.has_forced_switch).then(|| FORCED.to_owned()));
        }
        let Some(((options, inputs), later)) = self.guests.as_ref().zip(later.run.guests.as_ref()) else {
            return [causes, of_machine.unwrap_or_default()].concat();
        };
        causes.extend(match of_machine {
            Some(others) => [inputs.typed_changes(&later.inputs), others].concat(),
            None => inputs.changes(&later.inputs),
        });
        if self.has_forced_switch || later.has_forced_switch {
            causes.push(FORCED.to_owned());
        }
        causes.extend(self.redactions().map(|texts| format!("the secrets in the place of {texts} may differ")));
        if causes.is_empty() {
            let has_secrets = inputs.environment.values().chain(inputs.files.values()).any(|hash| hash == WITHHELD);
            let unknown = if options.users.is_empty() && !has_secrets { "" } else { "; a password may have" };
            causes.push(format!(
                "the command, its files, its variables and the CPU's features have not changed{unknown}"
            ));
        }
        causes
    }

    /// The run's application with the command that the user has typed; `None` if it had none. `verb` is the command of `trial`.
    ///
    /// # Errors
    /// Without a command, the error has the line to type.
    pub(crate) fn application(
        &self,
        command: (&str, &Path),
        users: &[TestUser],
        typed: simulated_application::Typed<'_>,
    ) -> Result<Option<Application>> {
        self.typed_application(command, users, typed, None)?
            .map(|typed| simulated_application::set_up(typed, &Machine::default()))
            .transpose()
    }

    /// The same before its setups have run.
    pub(crate) fn typed_application(
        &self,
        (verb, folder): (&str, &Path),
        users: &[TestUser],
        typed @ (programs, command): simulated_application::Typed<'_>,
        bundle: Option<&Bundle>,
    ) -> Result<Option<Application>> {
        let has_programs = !command.is_empty() || programs.file().is_some();
        let Some((options, _)) = &self.guests else {
            let why =
                format!("{} had no command inside the simulation; remove `-- COMMAND` and its flags", folder.display());
            return if !has_programs && programs.check.line.is_none() && users.is_empty() {
                Ok(None)
            } else {
                Err(Error::usage(why))
            };
        };
        let why = match () {
            () if !has_programs && options.system.is_some() => {
                "this run had a system, which only runs if you name its file"
            }
            () if !has_programs || command.is_empty() && options.containers.command_instances > 0 => {
                "this run had a command, which only runs if you type it"
            }
            () if options.check.is_some() && programs.check.line.is_none() => {
                "this run had a check, which only runs if you type it"
            }
            () if !users.iter().map(|user| &user.name).eq(&options.users) => "--user must name the users of this run",
            () => {
                let application = simulated_application::with_options(options.clone(), users, typed, bundle)?;
                return simulated_application::check_services(self.scenario(), self.file(), &application)
                    .map(|()| Some(application));
            }
        };
        Err(self.ask_to_type(why, (verb, folder)))
    }

    pub(crate) fn commit(&self) -> &str {
        &self.commit
    }

    /// The text of that file.
    pub(crate) fn text(&self) -> &str {
        &self.source.1
    }

    /// Runs it again. Fails if this build does not run it as the recorded one did.
    pub(crate) fn run_unchanged(&self, folder: &Path, capture: Option<PathBuf>) -> Result<RunReport> {
        if self.guests.is_some() {
            let why = "this needs the run's command again, which only `trial replay FOLDER -- COMMAND` starts";
            return Err(Error::Usage(format!("{}: {why}", folder.display())));
        }
        if self.system.is_some() {
            let why = "this needs the run's brokers again, which only `trial replay FOLDER --kafka FILE` starts";
            return Err(Error::Usage(format!("{}: {why}", folder.display())));
        }
        if self.kafka.is_some() {
            let why = "this needs Apache Kafka again, which only `trial replay FOLDER --kafka VERSION` starts";
            return Err(Error::Usage(format!("{}: {why}", folder.display())));
        }
        let Finished { report, checkpoints, .. } =
            self.spec(None, None)?.run(&Options { capture, ..Options::default() });
        let Some(how) = self.difference(&report, &checkpoints) else { return Ok(report) };
        let advice =
            format!("check out the same commit ({}), or run the seed again: {}", self.commit, report.reproduce);
        let folder = folder.display();
        Err(Error::Stale(format!(
            "this build runs the seed differently than the one that wrote {folder}: {how}\n{advice}"
        )))
    }

    /// The run with the application that the user has typed, up to `until` if that is earlier.
    pub(crate) fn spec(&self, application: Option<Application>, until: Option<Duration>) -> Result<RunSpec> {
        let clients = application.map_or(self.spec.clients.clone(), |typed| ClientSpec::Simulated(Arc::new(typed)));
        Ok(RunSpec { clients, until, bug: selected_bug(self.bug.as_deref())?, ..self.spec.clone() })
    }

    /// Where the new run starts to differ from the recorded one; `None` if they are the same.
    pub(crate) fn difference(&self, report: &RunReport, checkpoints: &[Checkpoint]) -> Option<String> {
        let is_same = report.fingerprint == self.fingerprint.0;
        (!is_same).then(|| first_difference(&self.checkpoints, checkpoints))
    }
}
