//! The scenario and the planted bug that the command line names.

use crate::commands::{INVALID_FILE, NOTHING_SELECTED, USAGE};
use broker_types::planted::{BUILT_IN, Bug};
use scenarios_file::{ClientKind, Diagnostics, Loaded};
use scenarios_runner::planted_bugs::PLANTED_BUGS;
use scenarios_spec::MUSEUM;
use std::path::Path;
use std::process::ExitCode;

/// Finds a scenario in the catalog, or reads it from a file.
///
/// # Errors
/// The exit code, after the error was printed.
pub(crate) fn load_scenario(named: &str, color: bool) -> Result<Loaded, ExitCode> {
    load_scenario_for(ClientKind::Own, named, color)
}

pub(crate) fn load_scenario_for(clients: ClientKind, named: &str, color: bool) -> Result<Loaded, ExitCode> {
    if !is_file(named) {
        if let Some(found) = scenarios_file::find(named) {
            return checked(found, color);
        }
        let hint =
            scenarios_file::nearest_name(named).map(|near| format!("; did you mean `{near}`?")).unwrap_or_default();
        eprintln!("trial: unknown scenario `{named}`{hint}");
        eprintln!("       `trial scenario list` lists the catalog; for a file, write the extension: `{named}.toml`");
        return Err(ExitCode::from(NOTHING_SELECTED));
    }
    scenarios_file::check_for(clients, Path::new(named)).map_err(|errors| refuse(&errors, color))
}

/// Whether the command line names a file, and not a scenario of the catalog.
pub(crate) fn is_file(named: &str) -> bool {
    let path = Path::new(named);
    path.extension().is_some() || path.components().count() > 1 || path.is_file()
}

fn checked(loaded: Loaded, color: bool) -> Result<Loaded, ExitCode> {
    match scenarios_file::check_supported(&loaded.file, &loaded.text, &loaded.scenario) {
        Ok(()) => Ok(loaded),
        Err(errors) => Err(refuse(&errors, color)),
    }
}

fn refuse(errors: &Diagnostics, color: bool) -> ExitCode {
    eprint!("{}", errors.render(color));
    ExitCode::from(INVALID_FILE)
}

/// The bug that `--bug` names.
///
/// # Errors
/// The exit code, after the error was printed: the bug is unknown, or this build has no planted bugs.
pub(crate) fn selected_bug(id: Option<&str>) -> Result<Option<Bug>, ExitCode> {
    let Some(id) = id else { return Ok(None) };
    let bug = bug_named(id)?;
    if !BUILT_IN {
        eprintln!("trial: this build has no planted bugs; for `--bug {}` run:", bug.id());
        eprintln!("       {MUSEUM} run ... --bug {}", bug.id());
        return Err(ExitCode::from(USAGE));
    }
    Ok(Some(bug))
}

pub(crate) fn bug_named(id: &str) -> Result<Bug, ExitCode> {
    Bug::named(id).ok_or_else(|| {
        let all: Vec<&str> = PLANTED_BUGS.iter().map(|planted| planted.bug.id()).collect();
        eprintln!("trial: unknown bug `{id}`; expected one of {}", all.join(", "));
        ExitCode::from(NOTHING_SELECTED)
    })
}
