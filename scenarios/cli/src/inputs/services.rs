//! Reads the file of `--system` or `--compose`, from this machine or from a bundle, and finds the images of its
//! services.

use crate::arguments::ProgramArgs;
use scenarios_file::CreatedTopic;
use scenarios_host::machine::Place;
use scenarios_host::machine::bundle::Bundle;
use scenarios_program::{Error, Result};
use scenarios_system::compose::{Choice, Plan, Resolved, resolve};
use scenarios_system::error::SystemError;
use scenarios_system::system_file::read_system;
use scenarios_system::{Compose, Member, resolve_images};
use sim_guest::RealFiles;
use std::path::Path;

const NOT_PACKED: &str = "the bundle lacks this file; ask its sender to add it with `pack --with-file`";

/// The file in a bundle, or why the bundle lacks it. `None` without a bundle.
type Packed<'a> = Result<Option<(&'a Bundle, &'a Path)>, &'static str>;

/// `command` has the hosts of `-- COMMAND`, which follow those of the services. `recorded` is the file of a stored run.
pub(crate) fn read(
    file: &str,
    programs: &ProgramArgs,
    command: &[Member],
    recorded: Option<&str>,
    bundle: Option<&Bundle>,
) -> Result<(Vec<Member>, Compose)> {
    let packed = bundle.map(|bundle| packed_path(bundle, file, recorded).map(|path| (bundle, path))).transpose();
    // The options of a stored run include the flags.
    let has_flags = programs.no_file_flags || recorded.is_some();
    let (mut members, mut compose) = match programs.system {
        Some(_) => (of_system(file, has_flags, packed)?, Compose::default()),
        None => {
            let resolved = project(file, programs, packed)?;
            of_compose(&resolved, programs, command, recorded.is_some()).map_err(|error| error.for_file(file))?
        }
    };
    if has_flags {
        compose.cluster = None;
        compose.topics.iter_mut().for_each(CreatedTopic::ignore_replication);
    }
    resolve_images(&mut members, &programs.images).map_err(|error| error.for_file(file))?;
    Ok((members, compose))
}

/// The file that the recorded run had. `typed` must have its name, so that no other one seems to run.
fn packed_path<'a>(bundle: &'a Bundle, typed: &str, recorded: Option<&str>) -> Result<&'a Path, &'static str> {
    let is_meant = recorded.is_some_and(|recorded| Path::new(recorded).file_name() == Path::new(typed).file_name());
    match bundle.record.places.get(&Place::SystemFile) {
        Some(path) if is_meant => bundle.content(path.path()).map(|_| path.path()).or(Err(NOT_PACKED)),
        _ => Err("the bundle has no such system"),
    }
}

fn of_system(file: &str, has_flags: bool, packed: Packed<'_>) -> Result<Vec<Member>> {
    let system = match packed.map_err(|why| Error::invalid_file(file, why))? {
        Some((bundle, path)) => {
            let content = bundle.content(path).map_err(|_| Error::invalid_file(file, NOT_PACKED))?;
            read_system(&sim_guest::path_of_open(&content))
        }
        None => read_system(file.as_ref()),
    };
    let system = system.map_err(|error| error.for_file(file))?;
    if !system.flags.is_empty() && !has_flags {
        return Err(Error::invalid_file(file, "only the program `trial` reads [flags], and only from a regular file"));
    }
    Ok(system.members)
}

/// Compose cannot read the files in a bundle. So only a resolved file comes from there, and any other project comes
/// from this machine.
fn project(file: &str, programs: &ProgramArgs, packed: Packed<'_>) -> Result<Resolved> {
    let of_machine = || resolve(&programs.compose, &programs.services);
    let why = match packed {
        Ok(None) => return of_machine().map_err(|error| error.for_file(file)),
        Ok(Some((bundle, path))) => match Resolved::read(bundle, path) {
            Ok(resolved) if programs.compose.len() == 1 => return Ok(resolved),
            _ => "the bundle's Compose file is not resolved",
        },
        Err(why) => why,
    };
    of_machine().map_err(|error| error.for_file(&format!("{file}: {why}, so the project has to be on this machine")))
}

/// `is_recorded`: the scenario of a stored run has the project's topics already.
fn of_compose(
    resolved: &Resolved,
    programs: &ProgramArgs,
    command: &[Member],
    is_recorded: bool,
) -> Result<(Vec<Member>, Compose), SystemError> {
    let plan = Plan::new(resolved, Choice { selected: &programs.services, left_out: &programs.left_out })?;
    let (members, mut compose) = plan.system(command)?;
    if !is_recorded {
        compose.topics = plan.topics()?;
        plan.notes().iter().for_each(|note| eprintln!("note: {note}"));
    }
    Ok((members, compose))
}
