//! The application and the scenario of a command that runs inside the simulated world.

use super::application::{check_topics, copies, copy_flags, replace_workloads};
use super::selection::load_scenario_for;
use super::{TRY_AGAIN, USAGE, color};
use crate::cli::{ApplicationArgs, Common, GuestArgs, HostArgs};
use broker_security::{TestListener, TestUser};
use scenarios_application::outside::guests::{Application, CommandOptions};
use scenarios_file::{ClientKind, Loaded, Scenario};
use std::ffi::OsString;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

pub(super) fn refuse(why: &str) -> ExitCode {
    eprintln!("trial: {why}");
    ExitCode::from(USAGE)
}

/// Returns `None` without a command.
///
/// # Errors
/// The exit code, after the error was printed.
pub(super) fn optional(args: &GuestArgs) -> Result<Option<Application>, ExitCode> {
    match args.given() {
        _ if !args.command.is_empty() => application(&args.shared(), &args.hosts, &args.command).map(Some),
        Some(flag) => Err(refuse(&format!("{flag} needs a command; add `-- COMMAND` at the end"))),
        None => Ok(None),
    }
}

pub(super) fn application(
    args: &ApplicationArgs,
    hosts: &HostArgs,
    command: &[OsString],
) -> Result<Application, ExitCode> {
    let options = CommandOptions {
        instances: hosts.instances.unwrap_or(1),
        topics: args.topic.clone(),
        copies: copies(args)?.map(|copies| {
            let extras = copies.extras.clone();
            (copies, extras)
        }),
        restarts: args.restarts,
        time_limit: args.time_limit.unwrap_or(CommandOptions::TIME_LIMIT),
        max_bytes: args.max_size.0,
        tls: hosts.tls,
        users: hosts.users.iter().map(|user| user.name.clone()).collect(),
        copy_flags: copy_flags(args),
    };
    with_options(options, &hosts.users, command)
}

/// Adds the command, and the folder and the environment of this process.
pub(super) fn with_options(
    options: CommandOptions,
    users: &[TestUser],
    command: &[OsString],
) -> Result<Application, ExitCode> {
    sim_guest::probe().map_err(|why| refuse(&format!("{why}\n       {}", in_real_time())))?;
    TestListener::new(false, users, Path::new("")).map_err(|why| refuse(&format!("--user: {why}")))?;
    let command: Option<Vec<String>> = command.iter().map(|word| Some(word.to_str()?.to_owned())).collect();
    let folder = std::env::current_dir().map_err(|error| {
        eprintln!("trial: cannot find the working folder: {error}");
        ExitCode::from(TRY_AGAIN)
    })?;
    // These variables are options of `trial`, or belong to a `trial serve` around it.
    let is_ours = |name: &str| name.starts_with("TRIAL_") || name.starts_with("KAFKA_TRIAL_");
    let variables = std::env::vars_os().filter(|(name, _)| !is_ours(&name.to_string_lossy()));
    Ok(Application {
        command: command.ok_or_else(|| refuse("the command is not valid UTF-8; put it into a script"))?,
        environment: sim_guest::environment(variables),
        folder: folder.into(),
        passwords: users.iter().map(|user| user.password.clone()).collect(),
        options,
        signal: Arc::default(),
    })
}

/// What to do on a machine without guests.
pub(super) fn in_real_time() -> String {
    let program = scenarios_program::shell::program();
    format!("`{program} serve` and `{program} hunt` without --simulated run your application in real time")
}

/// Loads a scenario, and puts the application in the place of its workloads.
pub(super) fn scenario(named: &str, application: &Application, common: &Common) -> Result<Loaded, ExitCode> {
    let mut loaded = load(named, application, common)?;
    adapt(&mut loaded.scenario, named, application, common)?;
    Ok(loaded)
}

pub(super) fn load(named: &str, application: &Application, common: &Common) -> Result<Loaded, ExitCode> {
    if named == scenarios_search::swarm::NAME && !Path::new(named).is_file() {
        return Err(refuse("the swarm takes no command; `hunt --simulated` draws faults for one"));
    }
    load_scenario_for(ClientKind::Guests(application.options.instances), named, color(common))
}

pub(super) fn adapt(
    scenario: &mut Scenario,
    named: &str,
    application: &Application,
    common: &Common,
) -> Result<(), ExitCode> {
    replace_workloads(scenario, (!common.quiet).then_some(named), false);
    application.add_defaults(scenario);
    check_topics(scenario)
}

/// Creates the folder for results before the first run. A guest that lists its parent then finds the same names in a later run.
pub(super) fn create_out(dir: &Path) -> Result<(), ExitCode> {
    std::fs::create_dir_all(dir).map_err(|error| refuse(&format!("{}: {error}", dir.display())))
}
