//! `--set`, `--config`, `--max-memory` and `--kafka`.

use crate::arguments::{BrokerArgs, SettingArgs};
use scenarios_apache::{Apache, Unavailable};
use scenarios_application::simulated::Application;
use scenarios_campaign::sources::objections;
use scenarios_file::{Bytes, Config, KafkaVersion, MAX_FILE_BYTES, Overrides, Scenario, Software, Tuning};
use scenarios_host::machine::Machine;
use scenarios_program::{Error, Result};
use scenarios_runner::declared;
use scenarios_runner::phases::MAX_MEMORY;
use scenarios_spec::folder::SCENARIO;
use scenarios_system::brokers;
use scenarios_system::compose::resolve;
use std::path::Path;
use std::time::Duration;

pub(crate) struct Settings {
    no_agent: bool,
    run_to_end: bool,
    crashes_at_change: Vec<u32>,
    overrides: Overrides,
    waivers: Vec<reports::Waiver>,
    max_memory: Bytes,
    pub(crate) software: Software,
    /// The arguments that give another `trial run` the same settings, apart from the broker.
    pub(crate) flags: Vec<String>,
}

impl Settings {
    pub(crate) fn read(args: &SettingArgs) -> Result<Self> {
        Self::read_for(args, None)
    }

    /// The brokers in the application's Compose file count as one more file of `--config`.
    pub(crate) fn read_for(args: &SettingArgs, application: Option<&Application>) -> Result<Self> {
        Self::read_into(Overrides::default(), args, application)
    }

    /// Like [`Self::read_for`], with the replication of production unless the user states other values.
    pub(crate) fn read_for_hunt(args: &SettingArgs, application: Option<&Application>) -> Result<Self> {
        let has_compose_brokers =
            application.is_some_and(|application| application.deployment.compose.cluster.is_some());
        Self::read_into(Overrides::for_hunt(usize::from(has_compose_brokers)), args, application)
    }

    fn read_into(mut overrides: Overrides, args: &SettingArgs, application: Option<&Application>) -> Result<Self> {
        args.broker.refuse_with_system(&[
            (application.is_some(), "an application"),
            (!args.config.is_empty(), "--config"),
            (!args.set.is_empty(), "--set"),
            (!args.crash_at_change.is_empty(), "--crash-at-change"),
        ])?;
        add_assignments(&mut overrides, args)?;
        let mut flags = Vec::from_iter(args.set.iter().flat_map(|assignment| ["--set".to_owned(), assignment.clone()]));
        overrides.add_topics(application.map_or(&[], |application| &application.deployment.compose.topics));
        for name in add_files(&mut overrides, args, application, &|source, notes| print("note", source, notes))? {
            flags.extend(["--config".to_owned(), if name.starts_with('-') { format!("./{name}") } else { name }]);
        }
        if let Some(limit) = args.max_memory {
            flags.extend(["--max-memory".to_owned(), limit.to_string()]);
        }
        flags.extend(args.waivers.waive.iter().flat_map(|name| ["--waive".to_owned(), name.to_string()]));
        flags.extend(args.run_to_end.then(|| "--run-to-end".to_owned()));
        flags.extend(args.crash_at_change.iter().flat_map(|nth| ["--crash-at-change".to_owned(), nth.to_string()]));
        let software = software(&args.broker)?;
        let kafka = match &software {
            Software::Apache(kafka) => Some(Apache(kafka.clone())),
            Software::BuiltIn { .. } | Software::Described(_) => None,
        };
        let release = kafka.as_ref().map(|kafka| kafka.version.as_str());
        let source = if args.config.is_empty() && application.is_none() { "--set" } else { "--config" };
        overrides.choose_broker(release).map_err(|reasons| refuse(source, &reasons, Error::InvalidFile))?;
        match overrides.version() {
            Some(KafkaVersion::Unknown) => eprintln!(
                "note: your Kafka version is unknown, so the safety features that 3.9 lacks are off; state it with \
                 --set kafka.version=VERSION"
            ),
            Some(version) if release.is_none() => eprintln!("note: simulating the features of Kafka {version}"),
            _ => {}
        }
        if let Some(kafka) = &kafka
            && let Some(newer) = kafka.newer()
        {
            let dropped: Vec<&str> =
                overrides.file_keys().iter().map(String::as_str).filter(|key| kafka.drops(key)).collect();
            let line = format!("Apache Kafka {} has dropped these settings: {}", newer.version, dropped.join(", "));
            print("warning", "--config", (!dropped.is_empty()).then_some(line).as_slice());
        }
        Ok(Settings {
            overrides,
            waivers: args.waivers.waive.clone(),
            max_memory: args.max_memory.unwrap_or(MAX_MEMORY),
            software,
            flags,
            no_agent: args.broker.tuning.no_agent,
            run_to_end: args.run_to_end,
            crashes_at_change: args.crash_at_change.clone(),
        })
    }

    /// The settings of `--config` that each draw of the swarm keeps.
    pub(crate) fn kept_by_swarm(&self) -> Result<Option<&Config>> {
        let Some(kept) = self.overrides.kept_by_swarm() else { return Ok(None) };
        if scenarios_campaign::swarm::can_keep(&self.software, kept) {
            return Ok(Some(kept));
        }
        let why = "no generated scenario (at most 5 brokers) can run with these settings; try them with `trial run leader-crash`";
        Err(refuse("--config", &[why.to_owned()], Error::InvalidFile))
    }

    /// See [`Overrides::description`].
    pub(crate) fn description(&self) -> Option<String> {
        self.overrides.description()
    }

    /// The same without the notes, for a command that reads its scenarios before its settings.
    pub(crate) fn description_of(args: &SettingArgs) -> Result<Option<String>> {
        let mut overrides = Overrides::default();
        add_assignments(&mut overrides, args)?;
        add_files(&mut overrides, args, None, &|_, _| {})?;
        Ok(overrides.description())
    }

    pub(crate) fn describe(&self, scenario: &mut Scenario) {
        self.overrides.describe(&mut scenario.cluster.given);
        scenario.expect.add_waivers(&self.waivers);
    }

    /// Whether the user's cluster has the replicas and the features that a scenario needs.
    pub(crate) fn suit(&self, named: &str, scenario: &Scenario) -> bool {
        let mut changed = scenario.clone();
        self.overrides.apply(&mut changed, is_built_in(named)).is_ok()
            && match self.software {
                Software::BuiltIn { .. } => changed.missing_features().is_empty(),
                Software::Apache(_) | Software::Described(_) => true,
            }
    }

    /// Changes the scenario, and checks that it can run to its end, or up to `until`.
    pub(crate) fn apply(&self, named: &str, scenario: &mut Scenario, until: Option<Duration>) -> Result<()> {
        if self.overrides.has_topics() && (is_built_in(named) || is_swarm(named)) {
            let why = "this scenario has its own topics, so it would not test those of --config; write a scenario \
                file for your topics, or pass only the settings of the nodes";
            return Err(refuse(named, &[why.to_owned()], Error::InvalidFile));
        }
        let uncheckable = uncheckable(&self.software, named, scenario);
        scenario.use_software(&self.software);
        scenario.run.fail_fast &= !self.run_to_end;
        scenario.expect.add_waivers(&self.waivers);
        scenario.add_crashes_at_change(&self.crashes_at_change);
        if self.overrides.kept_by_swarm().is_some() && is_swarm(named) {
            // The draw has them already, exactly as in a campaign.
            self.describe(scenario);
            return Ok(());
        }

        if self.no_agent && scenario.steps.iter_mut().any(|step| step.action.thread_delays_mut().is_some()) {
            return Err(refuse(
                named,
                &["its `delays` need the Java agent; remove them, or --no-agent".to_owned()],
                Error::InvalidFile,
            ));
        }

        // The user cannot change the settings of the catalog's scenarios.
        let earlier =
            if super::selection::is_file(named) { Vec::new() } else { scenarios_file::config_warnings(scenario) };
        if !super::selection::is_file(named) && !self.overrides.is_empty() {
            scenario.expect.forbid_losses();
        }
        let applied = self.overrides.apply(scenario, is_built_in(named));
        let mut effects = applied.map_err(|why| refuse(named, &[why], Error::InvalidFile))?;
        effects.extend(self.overrides.apply_to_clients(scenario).map_err(|why| refuse(named, &[why], Error::Usage))?);
        effects.iter().for_each(|effect| scenario.cluster.given.add(effect));
        let mut warnings = Vec::from_iter(effects.iter().map(ToString::to_string));
        warnings.extend(scenarios_file::config_warnings(scenario).into_iter().filter(|line| !earlier.contains(line)));
        print("warning", named, &warnings);
        match &self.software {
            Software::Apache(kafka) if scenario.cluster.has_store() => {
                if let Err(error @ Unavailable { may_pass: true, .. }) = Apache(kafka.clone()).fetch_plug_ins() {
                    return Err(unavailable("--kafka", error));
                }
            }
            Software::BuiltIn { .. } | Software::Apache(_) | Software::Described(_) => {}
        }

        let mut shortened = scenario.clone();
        shortened.run.duration.0 = scenario.run.duration.0.min(until.unwrap_or(Duration::MAX));
        let errors = [objections(scenario, &shortened, self.max_memory), uncheckable].concat();
        if errors.is_empty() { Ok(()) } else { Err(refuse(named, &errors, Error::InvalidFile)) }
    }
}

/// A sentence for each expectation that the user has written, and that a run on this broker cannot check.
pub(crate) fn uncheckable(software: &Software, named: &str, scenario: &Scenario) -> Vec<String> {
    if !super::selection::is_file(named) {
        return Vec::new();
    }
    let mut all = declared::uncheckable(software, scenario);
    // The folder of a run contains a copy of its scenario, which may be a built-in one.
    if Path::new(named).ends_with(SCENARIO)
        && let Some(built_in) = scenarios_file::find(&scenario.name)
        && built_in.scenario.expect.converges_within == scenario.expect.converges_within
    {
        let inherited = declared::uncheckable(software, &built_in.scenario);
        all.retain(|refusal| !inherited.contains(refusal));
    }
    all
}

fn add_assignments(overrides: &mut Overrides, args: &SettingArgs) -> Result<()> {
    let mut assignments = args.set.iter();
    assignments
        .try_for_each(|assignment| overrides.set(assignment))
        .map_err(|why| refuse("--set", &[why], Error::Usage))
}

/// Reads the files of `--config`, and returns their names. `show` gets the notes about them.
fn add_files(
    overrides: &mut Overrides,
    args: &SettingArgs,
    application: Option<&Application>,
    show: &dyn Fn(&str, &[String]),
) -> Result<Vec<String>> {
    let of_compose = application
        .and_then(|application| application.options.system.clone().zip(application.deployment.compose.cluster.clone()));
    let mut files = Vec::from_iter(of_compose.map(|(name, text)| (name, text.into_bytes())));
    let names: Vec<String> = args.config.iter().map(|path| path.display().to_string()).collect();
    let mut project = Vec::new();
    for (path, name) in args.config.iter().zip(&names) {
        let bytes = read_file(path).map_err(|error| refuse(name, &[error.to_string()], Error::InvalidFile))?;
        scenarios_program::secrets::learn_settings("a file of --config", &String::from_utf8_lossy(&bytes));
        if scenarios_file::compose::document(&bytes).is_ok() {
            project.push(name);
        } else {
            files.push((name.clone(), bytes));
        }
    }
    // Compose merges its files into one project.
    if let Some(&first) = project.first() {
        let resolved = resolve(&project, &[]).map_err(|error| error.for_file(first))?;
        files.push((first.clone(), resolved.text.into_bytes()));
    }

    let source = match &files[..] {
        [] => return Ok(Vec::new()),
        [(name, _)] => name.as_str(),
        _ => "--config",
    };
    let borrowed: Vec<_> = files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())).collect();
    show(source, &overrides.add_files(&borrowed).map_err(|why| refuse(source, &[why], Error::InvalidFile))?);
    Ok(names)
}

pub(crate) fn software(args: &BrokerArgs) -> Result<Software> {
    software_on(&Machine::default(), args)
}

pub(crate) fn software_on(machine: &Machine, args: &BrokerArgs) -> Result<Software> {
    let Some(given) = &args.kafka else { return Ok(Software::BuiltIn { derives_facts: args.derive_facts }) };
    if let Some(file) = args.system() {
        let flags = Tuning::from(args.tuning.clone()).flags();
        let tuned = flags.first().map_or("", String::as_str);
        args.refuse_with_system(&[(!tuned.is_empty(), tuned), (args.cold_jvm, "--cold-jvm")])?;
        return brokers::describe(file).map_err(|error| error.for_file(file));
    }
    // A version wins over a file of the same name.
    if Path::new(given).is_file() && !given.starts_with(|first: char| first.is_ascii_digit()) {
        let why = format!(
            "`{given}` is a file, but its name does not end in .toml (a system file) or in .yaml, .yml or .json \
             (a Compose file); for a distribution of Apache Kafka, unpack it and name its folder"
        );
        return Err(refuse("--kafka", &[why], Error::Usage));
    }
    software_of(given, &args.tuning.clone().into(), args.cold_jvm, machine)
        .map_err(|error| unavailable("--kafka", error))
}

pub(crate) fn unavailable(flag: &str, error: Unavailable) -> Error {
    refuse(flag, &[error.why], if error.may_pass { Error::Machine } else { Error::Usage })
}

pub(crate) fn software_of(
    given: &str,
    tuning: &Tuning,
    is_cold: bool,
    machine: &Machine,
) -> Result<Software, Unavailable> {
    let kafka = Apache::find(given, tuning)?;
    Ok(Software::Apache(if is_cold { kafka } else { kafka.warmed(machine) }.0))
}

fn is_built_in(named: &str) -> bool {
    !super::selection::is_file(named) && scenarios_file::find(named).is_some()
}

/// A file with the name of the swarm wins.
pub(crate) fn is_swarm(named: &str) -> bool {
    named == scenarios_campaign::swarm::NAME && !Path::new(named).is_file()
}

pub(crate) fn read_file(path: &Path) -> std::io::Result<Vec<u8>> {
    let metadata = std::fs::metadata(path)?;
    // A pipe is not enough, because the run in another process reads the file again.
    if !metadata.is_file() || metadata.len() > MAX_FILE_BYTES as u64 {
        return Err(std::io::Error::other(format!("expected a regular file of at most {MAX_FILE_BYTES} bytes")));
    }
    std::fs::read(path)
}

/// One error of this `kind` for each reason.
fn refuse(source: &str, reasons: &[String], kind: fn(String) -> Error) -> Error {
    Error::Several(reasons.iter().map(|why| kind(one_line(source, why))).collect())
}

fn print(level: &str, source: &str, lines: &[String]) {
    lines.iter().for_each(|line| eprintln!("{level}: {}", one_line(source, line)));
}

fn one_line(source: &str, text: &str) -> String {
    format!("{source}: {text}").replace(char::is_control, " ")
}
