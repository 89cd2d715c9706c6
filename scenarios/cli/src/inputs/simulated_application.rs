//! The application and the scenario of a command that runs inside the simulated world.

use super::input_kind::{self, InputKind};
use super::input_records::{copy_flags, goal};
use super::real_time_application::{check_topics, healthy, replace_workloads};
use super::selection::load_scenario_for;
use crate::arguments::{ApplicationArgs, Common, Expectation, ProgramArgs, SimulationArgs};
use broker_security::{TestListener, TestUser};
use scenarios_application::simulated::stores::reading_member;
use scenarios_application::simulated::{Application, CommandOptions, ContainerFlags};
use scenarios_application::{Comparison, Goal, GoalInput, Guarantee, Requests, ResultCheck};
use scenarios_file::{Action, ClientKind, Loaded, Scenario};
use scenarios_host::machine::Machine;
use scenarios_host::machine::bundle::Bundle;
use scenarios_program::{Error, Result};
use scenarios_system::compose::learn_env_file;
use scenarios_system::{Compose, Deployment, Member, Role};
use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;

/// The programs on the command line: the flags, and the words after `--`.
pub(crate) type Typed<'a> = (&'a ProgramArgs, &'a [OsString]);

/// Returns `None` without a command.
pub(crate) fn optional(args: &SimulationArgs) -> Result<Option<Application>> {
    match args.given().or(args.programs.check.line.as_ref().map(|_| "--check")) {
        _ if !args.command.is_empty() || args.programs.file().is_some() => read(args).map(Some),
        Some(flag) => Err(Error::Usage(format!("{flag} needs a command; add `-- COMMAND` at the end"))),
        None => Ok(None),
    }
}

pub(crate) fn read(given: &SimulationArgs) -> Result<Application> {
    let ApplicationArgs { input, copies, feed, .. } = &given.application;
    let Some(path) = input.as_ref().filter(|_path| copies.is_none() && feed.is_empty()) else {
        return with_input(given, None);
    };
    let (format, topic) = match input_kind::of_file(path, &given.application)? {
        InputKind::Requests(requests) => return with_input(given, Some(requests)),
        InputKind::Records(format, topic) => (format, topic),
    };

    let mut args = given.clone();
    let topic = topic.map(Ok).unwrap_or_else(|| {
        let mut idle = given.clone();
        let ApplicationArgs { input, quiet_time, never_commits, .. } = &mut idle.application;
        (*input, *quiet_time, *never_commits, idle.programs.check.line) = Default::default();
        input_kind::subscribed_topic(with_input(&idle, None)?, healthy())
    })?;
    args.application.feed.push((topic, None));
    args.application.input_format = Some(format);
    with_input(&args, None)
}

/// The input of a simulated application. Unless a flag asks for another check, its final state is compared.
fn goal_of(args: &ApplicationArgs, requests: Option<Requests>, is_system: bool) -> Result<Goal> {
    let guarantee = match args.expect {
        _ if args.copies.is_some() => return goal(args, false, is_system),
        Some(Expectation::AtLeastOnce) => Some(Guarantee::AtLeastOnce),
        Some(Expectation::ExactlyOnce) => Some(Guarantee::ExactlyOnce),
        Some(Expectation::SameResult) | None => None,
    };
    let mut of_records = ApplicationArgs::clone(args);
    of_records.expect = None;
    of_records.input.take_if(|_path| requests.is_some());
    let mut goal = goal(&of_records, false, is_system || requests.is_some())?;
    goal.input = requests.map(GoalInput::Requests).or(goal.input);
    let is_same_result = args.expect == Some(Expectation::SameResult);
    if goal.input_count() > 0 || goal.has_input() && args.expect.is_some() {
        goal.check = Some(ResultCheck::Comparison(Comparison { guarantee, is_same_result, ..Comparison::default() }));
    }
    if goal.feeding_time() >= scenarios_application::MAX_TIME_LIMIT {
        return Err(Error::usage(super::input_records::TOO_SLOW));
    }
    Ok(goal)
}

/// Gives the application the member that reads its stores, unless it has a check of its own.
fn add_default_check(members: &mut Vec<Member>, goal: &mut Goal) -> Result<()> {
    goal.has_user_check = members.last().is_some_and(|last| last.role == Role::Check);
    goal.requests().map_or(Ok(()), |requests| requests.check_hosts(members)).map_err(Error::Usage)?;
    let has_user_check = goal.has_user_check;
    match goal.comparison_mut() {
        Some(Comparison { guarantee: Some(_), .. }) if has_user_check => {
            return Err(Error::usage("beside a check of your own, this --expect needs --copies"));
        }
        Some(Comparison { is_same_result: false, .. }) if has_user_check => goal.check = None,
        Some(comparison) if !has_user_check && comparison.topics.is_empty() => {
            comparison.reads_stores = true;
            members.push(reading_member(members));
        }
        Some(_) | None => {}
    }
    Ok(())
}

fn with_input(
    SimulationArgs { application: args, hosts, programs, command }: &SimulationArgs,
    requests: Option<Requests>,
) -> Result<Application> {
    if let Some(flag) = hosts.instances.and(programs.file_flag())
        && command.is_empty()
    {
        let key = if programs.compose.is_empty() { "instances" } else { "scale" };
        return Err(Error::Usage(format!("--instances does not apply to {flag}; give a service the key `{key}`")));
    }
    let goal = goal_of(args, requests, programs.file().is_some())?;
    let mut copy_flags = copy_flags(args);
    copy_flags.extend(programs.no_file_flags.then(|| ProgramArgs::COMPLETE.to_owned()));
    let options = CommandOptions {
        date: hosts.date.unwrap_or(goal.default_date()),
        instances: hosts.instances.unwrap_or(1),
        topics: args.topic.clone(),
        goal,
        restarts: args.restarts.unwrap_or(0),
        time_limit: args.time_limit.unwrap_or(CommandOptions::TIME_LIMIT),
        max_bytes: args.max_bytes(),
        tls: hosts.tls,
        users: hosts.users.iter().map(|user| user.name.clone()).collect(),
        copy_flags,
        system: None,
        check: None,
        containers: ContainerFlags::default(),
    };
    set_up(with_options(options, &hosts.users, (programs, command), None)?, &Machine::default())
}

/// The scenario has the settings of the Compose file by now, so the line that repeats a run must not apply them again.
pub(crate) fn mark_complete(application: &mut Application) {
    let has_settings =
        application.deployment.compose.cluster.take().is_some() || !application.deployment.compose.topics.is_empty();
    if has_settings && !application.options.copy_flags.iter().any(|flag| flag == ProgramArgs::COMPLETE) {
        application.options.copy_flags.push(ProgramArgs::COMPLETE.to_owned());
    }
}

/// Adds the programs, and the folder and the environment of this process.
pub(crate) fn with_options(
    mut options: CommandOptions,
    users: &[TestUser],
    (programs, command): Typed<'_>,
    bundle: Option<&Bundle>,
) -> Result<Application> {
    sim_guest::probe().map_err(|why| Error::Usage(format!("{why}\n{}", in_real_time())))?;
    TestListener::new(false, users, Path::new("")).map_err(|why| Error::Usage(format!("--user: {why}")))?;
    let command: Option<Vec<String>> = command.iter().map(|word| Some(word.to_str()?.to_owned())).collect();
    let command = command.ok_or_else(|| Error::usage("the command is not valid UTF-8; put it into a script"))?;

    let command_instances = if command.is_empty() { 0 } else { options.command_instances().max(1) };
    let of_command = Member::of_command(&command, command_instances);
    let (mut members, compose) = match programs.file() {
        None => (of_command, Compose::default()),
        Some(file) => super::services::read(file, programs, &of_command, options.system.as_deref(), bundle)?,
    };
    if let Some(line) = &programs.check.line {
        members.pop_if(|last| last.role == Role::Check);
        members.push(Member::of_check(line).with_brokers_of(&members));
    }
    add_default_check(&mut members, &mut options.goal)?;
    options.instances = members.len() as u32 - u32::from(options.goal.has_check_process());
    (options.system, options.check) = (programs.file().cloned(), programs.check.line.clone());
    let ProgramArgs { compose: files, images, services, left_out, .. } = programs.clone();
    options.containers = ContainerFlags {
        is_compose: !files.is_empty(),
        more_files: files.into_iter().skip(1).collect(),
        images,
        services,
        left_out,
        command_instances: if options.system.is_some() { command_instances } else { 0 },
    };

    let folder =
        std::env::current_dir().map_err(|error| Error::Machine(format!("cannot find the working folder: {error}")))?;
    for folder in [Path::new(".")].into_iter().chain(programs.file().and_then(|file| Path::new(file).parent())) {
        learn_env_file(folder);
    }
    let deployment = Deployment {
        members,
        compose,
        file: programs.file().map(|file| folder.join(file).canonicalize().unwrap_or(folder.join(file))),
        environment: environment(),
        folder: folder.into(),
        passwords: users.iter().map(|user| user.password.clone()).collect(),
        ..Deployment::default()
    };
    deployment.register_secrets();
    Ok(Application { command, deployment, options, signal: Arc::default() })
}

/// The variables of this process that guests get.
pub(crate) fn environment() -> Vec<(OsString, OsString)> {
    // These variables are options of `trial`, or belong to a `trial serve` around it.
    let is_ours = |name: &str| name.starts_with("TRIAL_") || name.starts_with("KAFKA_TRIAL_");
    sim_guest::environment(std::env::vars_os().filter(|(name, _)| !is_ours(&name.to_string_lossy())))
}

/// Runs the setups of its services.
pub(crate) fn set_up(mut application: Application, machine: &Machine) -> Result<Application> {
    application.deployment.register_secrets();
    application
        .deployment
        .set_up(machine, application.options.date)
        .map_err(|error| Error::Machine(format!("cannot keep the result of the setup: {error}")))?;
    Ok(application)
}

/// What to do on a machine that cannot simulate programs.
pub(crate) fn in_real_time() -> String {
    let program = scenarios_program::shell::program();
    format!("`{program} serve` and `{program} hunt` can run your application in real time")
}

/// Loads a scenario, and puts the application in the place of its workloads.
pub(crate) fn scenario(named: &str, application: &Application, common: &Common) -> Result<Loaded> {
    let mut loaded = load(named, application, common)?;
    adapt(&mut loaded.scenario, named, application)?;
    Ok(loaded)
}

pub(crate) fn load(named: &str, application: &Application, common: &Common) -> Result<Loaded> {
    if named == scenarios_campaign::swarm::NAME && !Path::new(named).is_file() {
        return Err(Error::usage("the swarm takes no command; `hunt` injects faults into an application"));
    }
    load_scenario_for(ClientKind::Guests(application.options.instances), named, common.is_colored())
}

pub(crate) fn adapt(scenario: &mut Scenario, named: &str, application: &Application) -> Result<()> {
    replace_workloads(scenario, Some(named), false);
    application.add_defaults(scenario);
    check_services(scenario, named, application)?;
    check_topics(scenario, &application.options.goal)
}

/// Refuses a scenario that names a service or an instance which the application lacks.
pub(crate) fn check_services(scenario: &Scenario, named: &str, application: &Application) -> Result<()> {
    let count =
        |name: &str| application.deployment.members.iter().filter(|member| member.is_called(name)).count() as u32;
    let mut known: Vec<&str> =
        application.deployment.members.iter().filter_map(|member| member.service.as_deref()).collect();
    known.dedup();
    let has_images = |name: Option<&str>| {
        let is_meant = |member: &&Member| name.map_or(member.role != Role::Check, |name| member.is_called(name));
        application.deployment.members.iter().filter(is_meant).all(|member| member.image().is_some())
    };

    for (number, step) in (1..).zip(&scenario.steps) {
        let why =
            match (step.services().iter().find(|name| count(name) == 0), step.action.service(), step.action.instance())
            {
                (Some(name), ..) if known.is_empty() => {
                    format!("unknown service `{name}`; only --system and --compose have services")
                }
                (Some(name), ..) => format!("unknown service `{name}`; expected one of {}", known.join(", ")),
                (_, Some(name), Some(instance)) if instance > count(name) => {
                    format!("`{name}` has no instance {instance}")
                }
                (_, None, Some(_)) if !known.is_empty() => "with --system, `instance` needs `service`".to_owned(),
                (_, name, _) if matches!(step.action, Action::ReplaceCommand(_)) && !has_images(name) => {
                    "`replace-command` needs a service with an image; name one in `service`".to_owned()
                }
                _ => continue,
            };
        return Err(Error::InvalidFile(format!("{named}: step {number}: {}", broker_types::OneLine(&why))));
    }
    Ok(())
}
