//! The scenario and the planted bug that the command line names.

use broker_planted::{BUILT_IN, Bug};
use scenarios_file::{ClientKind, Diagnostics, Loaded};
use scenarios_program::{Error, Result};
use scenarios_runner::planted_bugs::PLANTED_BUGS;
use scenarios_spec::MUSEUM;
use std::collections::BTreeSet;
use std::path::Path;

/// Finds a scenario in the catalog, or reads it from a file.
///
pub(crate) fn load_scenario_for(clients: ClientKind, named: &str, color: bool) -> Result<Loaded> {
    load_scenario(clients, named, None, color)
}

/// A file builds on the cluster that `--config` has `described`.
pub(crate) fn load_scenario(clients: ClientKind, named: &str, described: Option<&str>, color: bool) -> Result<Loaded> {
    if !is_file(named) {
        if let Some(mut found) = scenarios_file::find(named) {
            if !clients.are_workloads() {
                found.scenario.expect.forbid_losses();
            }
            return checked(found, color);
        }
        let hint =
            scenarios_file::nearest_name(named).map(|near| format!("; did you mean `{near}`?")).unwrap_or_default();
        let advice =
            format!("`trial scenario list` lists the catalog; for a file, write the extension: `{named}.toml`");
        return Err(Error::NothingSelected(format!("unknown scenario `{named}`{hint}\n{advice}")));
    }
    load_file(clients, Path::new(named), described, color)
}

pub(crate) fn load_file(clients: ClientKind, path: &Path, described: Option<&str>, color: bool) -> Result<Loaded> {
    let loaded = scenarios_file::check_for(clients, path, described).map_err(|errors| invalid(&errors, color))?;
    scenarios_file::obsolete_key(&loaded.text)
        .iter()
        .for_each(|warning| eprintln!("warning: {}: {warning}", path.display()));
    Ok(loaded)
}

/// Whether the command line names a file, and not a scenario of the catalog.
pub(crate) fn is_file(named: &str) -> bool {
    let path = Path::new(named);
    path.extension().is_some() || path.components().count() > 1 || path.is_file()
}

/// The top-level keys of a file. `None` unless it is valid TOML.
pub(crate) fn read_table(path: &Path) -> Option<toml::Table> {
    user_text::read(path, scenarios_file::MAX_FILE_BYTES as u64).ok()?.parse().ok()
}

/// Removes each file without a name that another of these files extends. Such a base is not a scenario. Any other file
/// without a name remains, so that its error is shown.
pub(crate) fn remove_bases<P: AsRef<Path>>(files: &mut Vec<P>) {
    let base_of = |file: &Path| {
        let base = file.with_file_name(read_table(file)?.get("extends")?.as_str()?).canonicalize().ok()?;
        let is_only_base = read_table(&base)?.keys().all(|key| key != "name" && key != "extends");
        is_only_base.then_some(base)
    };
    let bases = BTreeSet::from_iter(files.iter().filter_map(|file| base_of(file.as_ref())));
    files.retain(|file| !file.as_ref().canonicalize().is_ok_and(|file| bases.contains(&file)));
}

fn checked(loaded: Loaded, color: bool) -> Result<Loaded> {
    match scenarios_file::check_supported(&loaded.file, &loaded.text, &loaded.scenario) {
        Ok(()) => Ok(loaded),
        Err(errors) => Err(invalid(&errors, color)),
    }
}

pub(crate) fn invalid(errors: &Diagnostics, color: bool) -> Error {
    Error::InvalidScenario(errors.render(color))
}

/// The bug that `--bug` names.
///
/// # Errors
/// The bug is unknown, or this build has no planted bugs.
pub(crate) fn selected_bug(id: Option<&str>) -> Result<Option<Bug>> {
    let Some(id) = id else { return Ok(None) };
    let bug = bug_named(id)?;
    if !BUILT_IN {
        let id = bug.id();
        return Err(Error::Usage(format!(
            "this build has no planted bugs; for `--bug {id}` run:\n{MUSEUM} run ... --bug {id}"
        )));
    }
    Ok(Some(bug))
}

pub(crate) fn bug_named(id: &str) -> Result<Bug> {
    Bug::named(id).ok_or_else(|| {
        let all: Vec<&str> = PLANTED_BUGS.iter().map(|planted| planted.bug.id()).collect();
        Error::NothingSelected(format!("unknown bug `{id}`; expected one of {}", all.join(", ")))
    })
}
