//! Reads the file of `--system` or `--compose`, from this machine or from a bundle, and finds the images of its
//! services.

use crate::arguments::ProgramArgs;
use scenarios_file::CreatedTopic;
use scenarios_host::machine::Place;
use scenarios_host::machine::bundle::Bundle;
use scenarios_program::{Error, Result};
use scenarios_system::compose::{Choice, Plan, Resolved, resolve};
use scenarios_system::system_file::read_system;
use scenarios_system::{Compose, Member, resolve_images};
use sim_guest::RealFiles;
use std::path::Path;

const NOT_PACKED: &str = "the bundle lacks this file; ask its sender to add it with `pack --with-file`";

/// `command` has the hosts of `-- COMMAND`, which follow those of the services. `recorded` is the file of a stored run.
pub(crate) fn read(
    file: &str,
    programs: &ProgramArgs,
    command: &[Member],
    recorded: Option<&str>,
    bundle: Option<&Bundle>,
) -> Result<(Vec<Member>, Compose)> {
    let read = || {
        let packed = bundle.map(|bundle| packed_path(bundle, file, recorded).map(|path| (bundle, path))).transpose();
        // The options of a stored run include the flags.
        let has_flags = programs.no_file_flags || recorded.is_some();
        let (mut members, mut compose) = match programs.system {
            Some(_) => (of_system(file, has_flags, packed?)?, Compose::default()),
            None => of_compose(programs, command, recorded.is_some(), packed)?,
        };
        if has_flags {
            compose.cluster = None;
            compose.topics.iter_mut().for_each(CreatedTopic::ignore_replication);
        }
        resolve_images(&mut members, &programs.images).map(|()| (members, compose))
    };
    read().map_err(|why: String| Error::invalid_file(file, broker_types::OneLine(&why)))
}

/// The file that the recorded run had. `typed` must have its name, so that no other one seems to run.
fn packed_path<'a>(bundle: &'a Bundle, typed: &str, recorded: Option<&str>) -> Result<&'a Path, String> {
    let is_meant = recorded.is_some_and(|recorded| Path::new(recorded).file_name() == Path::new(typed).file_name());
    match bundle.record.places.get(&Place::SystemFile) {
        Some(path) if is_meant => bundle.content(path.path()).map(|_| path.path()).or(Err(NOT_PACKED.to_owned())),
        _ => Err("the bundle has no such system".to_owned()),
    }
}

fn of_system(file: &str, has_flags: bool, packed: Option<(&Bundle, &Path)>) -> Result<Vec<Member>, String> {
    let system = match packed {
        Some((bundle, path)) => read_system(&sim_guest::path_of_open(&*bundle.content(path).or(Err(NOT_PACKED))?))?,
        None => read_system(file.as_ref())?,
    };
    if !system.flags.is_empty() && !has_flags {
        return Err("only the program `trial` reads [flags], and only from a regular file".to_owned());
    }
    Ok(system.members)
}

/// Compose cannot read the files in a bundle. So only a resolved file comes from there, and any other project comes
/// from this machine.
fn project(programs: &ProgramArgs, packed: Result<Option<(&Bundle, &Path)>, String>) -> Result<Resolved, String> {
    let of_machine = || resolve(&programs.compose, &programs.services);
    let why = match packed {
        Ok(None) => return of_machine(),
        Ok(Some((bundle, path))) => match Resolved::read(bundle, path) {
            Ok(resolved) if programs.compose.len() == 1 => return Ok(resolved),
            _ => "the bundle's Compose file is not resolved".to_owned(),
        },
        Err(why) => why,
    };
    of_machine().map_err(|error| format!("{why}, so the project has to be on this machine: {error}"))
}

/// `is_recorded`: the scenario of a stored run has the project's topics already.
fn of_compose(
    programs: &ProgramArgs,
    command: &[Member],
    is_recorded: bool,
    packed: Result<Option<(&Bundle, &Path)>, String>,
) -> Result<(Vec<Member>, Compose), String> {
    let resolved = project(programs, packed)?;
    let plan = Plan::new(&resolved, Choice { selected: &programs.services, left_out: &programs.left_out })?;
    let (members, mut compose) = plan.system(command)?;
    if !is_recorded {
        compose.topics = plan.topics()?;
        plan.notes().iter().for_each(|note| eprintln!("note: {note}"));
    }
    Ok((members, compose))
}
