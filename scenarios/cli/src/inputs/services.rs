//! Reads the file of `--system` or `--compose`, from this machine or from a bundle, and finds the images of its
//! services.

use crate::arguments::ProgramArgs;
use scenarios_application::simulated::{Compose, Member, read_compose, read_system, resolve_images};
use scenarios_file::MAX_FILE_BYTES;
use scenarios_host::machine::Place;
use scenarios_host::machine::bundle::Bundle;
use scenarios_program::{Error, Result};
use sim_guest::{LocalFiles, RealFiles};
use std::io;
use std::io::Read;
use std::path::Path;

const NOT_PACKED: &str = "the bundle lacks this file; ask its sender to add it with `pack --with-file`";

/// `recorded` is the file of a stored run.
pub(crate) fn read(
    file: &str,
    programs: &ProgramArgs,
    recorded: Option<&str>,
    bundle: Option<&Bundle>,
) -> Result<(Vec<Member>, Compose)> {
    let read = || {
        let packed = bundle.map(|bundle| packed_path(bundle, file, recorded).map(|path| (bundle, path))).transpose()?;
        let (mut members, mut compose) = match programs.compose {
            Some(_) => of_compose(file, &programs.services, packed)?,
            // The options of a stored run include the flags.
            None => (of_system(file, programs.no_file_flags || recorded.is_some(), packed)?, Compose::default()),
        };
        if programs.no_file_flags || recorded.is_some() {
            compose.cluster = None;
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

fn of_compose(
    file: &str,
    selected: &[String],
    packed: Option<(&Bundle, &Path)>,
) -> Result<(Vec<Member>, Compose), String> {
    let (files, path): (&dyn RealFiles, _) = match packed {
        Some((bundle, path)) => (bundle, path.to_owned()),
        None if Path::new(file).metadata().map_err(|error| error.to_string())?.is_file() => {
            (&LocalFiles, Path::new(file).canonicalize().map_err(|error| error.to_string())?)
        }
        None => return Err("expected a regular file, because its paths count from its folder".to_owned()),
    };
    let read = |path: &Path| {
        let is_left_out = packed.is_some_and(|(bundle, _)| bundle.left_out().contains(&path.display().to_string()));
        let explained = |error: io::Error| if is_left_out { io::Error::new(error.kind(), NOT_PACKED) } else { error };
        let file = files.content(path).map_err(explained)?;
        let mut bytes = Vec::new();
        // Others may share the position of that file.
        std::fs::File::open(sim_guest::path_of_open(&file))?.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() > MAX_FILE_BYTES {
            return Err(io::Error::other(format!("it has more than {MAX_FILE_BYTES} bytes")));
        }
        Ok(bytes)
    };
    let text =
        |(name, value): (std::ffi::OsString, std::ffi::OsString)| name.into_string().ok().zip(value.into_string().ok());
    read_compose(&path, selected, std::env::vars_os().filter_map(text).collect(), &read)
}
