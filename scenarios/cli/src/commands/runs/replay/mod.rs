//! `trial replay`.

mod files;
mod inspection;
mod looks;
mod past;

use crate::arguments::values::parse_time;
use crate::arguments::{Common, LookArgs, RetypedArgs};
use crate::inputs::run_folder::{Folder, Recorded, folder_of};
use crate::inputs::simulated_application;
use checker::Requirements;
use clap::Args;
use past::Past;
use scenarios_application::Finished;
use scenarios_application::simulated::Application;
use scenarios_host::machine::Machine;
use scenarios_host::machine::bundle::Bundle;
use scenarios_program::shell::program;
use scenarios_program::{Error, Result};
use scenarios_runner::phases::Options;
use scenarios_spec::RunSpec;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

#[derive(Args, Debug, Clone)]
pub(crate) struct ReplayArgs {
    /// The folder of a run: target/trial/<scenario>-<seed>/. Append a time such as `@12.3s` to stop clients and faults
    /// there; later events then differ from the recorded run.
    #[arg(required_unless_present = "bundle", default_value = ".", hide_default_value = true)]
    run: PathBuf,
    /// Replays an archive from `trial pack` instead of a folder. The programs in the archive run with your permissions,
    /// so only replay archives that you trust.
    #[arg(long, value_name = "FILE", conflicts_with = "run")]
    bundle: Option<PathBuf>,
    /// Stops clients and faults at this simulated time: `500ms`, `12.3s`.
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<Duration>,
    #[command(flatten)]
    retyped: RetypedArgs,
    #[command(flatten)]
    looks: LookArgs,
}

/// Runs a recorded run again. If it gets another one, says where the two start to differ, and why they may.
pub(crate) fn replay(args: &ReplayArgs, common: &Common) -> Result<Requirements> {
    let (folder, at) = moment_of(&args.run);
    let (path, until) = (args.bundle.clone().unwrap_or(folder_of(&folder)), args.until.or(at));
    let bundle = args.bundle.as_deref().map(read_bundle).transpose()?;
    if bundle.is_none() && path.is_file() {
        return Err(Error::Usage(format!(
            "{} is not the folder of a run; name a bundle with --bundle",
            path.display()
        )));
    }
    let folder = Folder { path: &path, bundle: bundle.as_ref() };
    crate::inputs::input_kind::learn_secrets(args.retyped.input.as_deref())?;
    let mut recorded = Recorded::load(folder)?;
    let lacks_secrets = !folder.missing_secrets()?.is_empty();
    if until.is_some() && recorded.has_guests() {
        return Err(Error::usage("--until and @TIME do not apply to a run with a command"));
    }

    // What the user has typed.
    let command = (if bundle.is_some() { "replay --bundle" } else { "replay" }, &*path);
    let RetypedArgs { users, kafka, programs, command: words, .. } = &args.retyped;
    let broker = recorded.broker(command, args.retyped.broker())?;
    let read_application =
        |recorded: &Recorded| recorded.typed_application(command, users, (programs, words), bundle.as_deref());
    let mut typed = read_application(&recorded)?;
    if lacks_secrets {
        // The application's files, which are read by now, can declare those secrets.
        require_secrets(folder, &recorded, command)?;
        recorded = Recorded::load(folder)?;
        typed = read_application(&recorded)?;
    }
    let plan = looks::Plan::new(&args.looks, recorded.scenario(), typed.as_ref(), kafka.is_some())?;

    // The same on the machine of the recorded run.
    let mut application = typed.clone();
    let past = Past::restore(folder, &recorded, application.as_mut())?;
    let machine = past.as_ref().map(Past::machine).unwrap_or_default();
    match &bundle {
        Some(bundle) => recorded.use_software(past::software_of_bundle(&path, bundle, &broker)?),
        None => recorded.choose_broker_on(&machine, command, broker)?,
    }
    let spec = spec_on(&machine, &recorded, application, until)?;
    let (mut run, first_look) = plan.run(&spec)?;
    if past.is_some() {
        // `trial run` would see this machine as it is.
        run.report.reproduce = own_line(command, &spec);
    }

    // A shorter run ends differently by definition.
    let difference = recorded.difference(&run.report, &run.checkpoints).filter(|_| until.is_none());
    let Some(how) = difference else {
        super::run::print(&run.report, common);
        let shortened = until.map(|until| {
            format!(
                "clients and faults ended at {}, so what follows is not the recorded run",
                reports::text::moment(until)
            )
        });
        let notes = shortened.into_iter().chain(past.iter().filter(|_| until.is_none()).flat_map(Past::notes));
        notes.filter(|_| !common.quiet).for_each(|note| eprintln!("note: {}", broker_types::OneLine(&note)));
        return plan.finish(&spec, first_look, common).map(|()| run.report.requirements());
    };

    let causes = recorded.causes(&run.report, past.as_ref().map(|past| past.causes(&spec)));
    // A changed program can need files and variables that the record hides, and its verdict must not come from that.
    if past.is_some() && bundle.is_none() && typed.is_some() {
        run = spec_on(&Machine::default(), &recorded, typed, None)?.run(&Options::default());
    }
    super::run::print(&run.report, common);
    let mut errors = plan.abandon(first_look, common);
    errors.push(difference_error(&recorded, &path, &how, &causes, &run));
    Err(Error::Several(errors))
}

fn require_secrets(folder: Folder<'_>, recorded: &Recorded, command: (&str, &Path)) -> Result<()> {
    let missing = folder.missing_secrets()?;
    if missing.is_empty() {
        return Ok(());
    }
    let list = reports::text::list(&missing);
    let why =
        format!("a run does not store its secrets; supply {} as in the recorded run", broker_types::OneLine(&list));
    Err(recorded.ask_to_type(&why, command))
}

fn read_bundle(path: &Path) -> Result<Arc<Bundle>> {
    sim_guest::probe().map_err(Error::usage)?;
    Bundle::read(path).map(Arc::new).map_err(|error| Error::invalid_file(path, error))
}

fn spec_on(
    machine: &Machine,
    recorded: &Recorded,
    application: Option<Application>,
    until: Option<Duration>,
) -> Result<RunSpec> {
    let application = application.map(|application| simulated_application::set_up(application, machine)).transpose()?;
    Ok(RunSpec { machine: machine.clone(), ..recorded.spec(application, until)? })
}

/// This command without its passwords, and without the options that look inside.
fn own_line((verb, path): (&str, &Path), spec: &RunSpec) -> String {
    let until = spec.until.map(|until| format!(" --until={}ms", until.as_millis())).unwrap_or_default();
    format!("{} {verb} {}{until}{}", program(), scenarios_program::shell::quote_path(path), spec.replay_arguments())
}

fn difference_error(recorded: &Recorded, path: &Path, how: &str, causes: &[String], run: &Finished) -> Error {
    let mut lines = vec![format!("this is not the recorded run: {how}")];
    lines.extend(causes.iter().map(|cause| broker_types::OneLine(cause).to_string()));
    if causes.is_empty() || scenarios_program::version::commit() != Some(recorded.commit()) {
        let commit = recorded.commit();
        lines.push(format!("the seed is only valid for the build that wrote {} (commit {commit})", path.display()));
    }
    if recorded.has_guests() && run.report.exit_code() == 0 {
        let advice = "one seed that passes does not prove a fix; the report of a failure has the line \"Test a fix\"";
        lines.push(advice.to_owned());
    }
    Error::Stale(lines.join("\n"))
}

/// Splits `FOLDER@12.3s`.
fn moment_of(run: &Path) -> (PathBuf, Option<Duration>) {
    let text = run.to_string_lossy();
    let parts = text.rsplit_once('@').filter(|_| !run.exists());
    match parts.and_then(|(folder, at)| Some((folder, parse_time(at).ok()?))) {
        Some((folder, at)) => (folder.into(), Some(at)),
        None => (run.to_owned(), None),
    }
}
