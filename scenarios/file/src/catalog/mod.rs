//! The scenarios that come with the program, and loading scenarios for the command line.

pub(crate) mod release_suite;

use super::diagnostics::{Diagnostic, DiagnosticKind, Diagnostics};
use super::layers::Layers;
use super::read::{MAX_FILE_BYTES, parse, parse_for, parse_layers, unreadable};
use super::supported::check_layers;
use crate::grammar::client_kind::ClientKind;
use crate::grammar::scenario::Scenario;
use crate::{stored, suggestions};
use serde::Serialize;
use std::path::Path;
use toml::de::DeTable;

/// The path and the text of each file. Simple topics come first.
const CATALOG: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/catalog.rs"));

/// An entry of `trial scenario list`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct CatalogEntry {
    pub name: String,
    pub question: String,
    /// Its path in the repository.
    pub path: String,
    pub tags: Vec<String>,
}

impl CatalogEntry {
    /// Whether commands that run the whole catalog include it.
    #[must_use]
    pub fn is_default(&self) -> bool {
        !self.has_tag("slow")
    }

    /// Whether a violation is its expected result.
    #[must_use]
    pub fn fails_on_purpose(&self) -> bool {
        self.has_tag("fails-on-purpose")
    }

    pub fn is_in(&self, folder: &str) -> bool {
        self.path.rsplit('/').nth(1) == Some(folder.trim_end_matches('/'))
    }

    fn has_tag(&self, tag: &str) -> bool {
        self.tags.iter().any(|one| one == tag)
    }
}

/// A scenario with the text it was read from.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Loaded {
    pub scenario: Scenario,
    /// The name of the file in error messages.
    pub file: String,
    pub text: String,
}

/// # Panics
///
/// If a file of the catalog is invalid. A test reads them all.
#[must_use]
pub fn list_catalog() -> Vec<CatalogEntry> {
    let entry = |(path, text): &(&str, &str)| {
        let scenario = parse(path, text).unwrap_or_else(|errors| panic!("{errors}"));
        CatalogEntry {
            name: scenario.name,
            question: scenario.question,
            path: (*path).to_string(),
            tags: scenario.tags,
        }
    };
    CATALOG.iter().map(entry).collect()
}

/// The scenario with that name, of the catalog or of the set of `trial verify`.
///
/// # Panics
///
/// As [`list_catalog`].
#[must_use]
pub fn find(name: &str) -> Option<Loaded> {
    let mut all = CATALOG.iter().chain(release_suite::KEPT).chain(release_suite::FINDINGS);
    let &(file, text) = all.find(|(path, _)| name_of(path) == name)?;
    let scenario = parse(file, text).unwrap_or_else(|errors| panic!("{errors}"));
    Some(Loaded { scenario, file: file.to_owned(), text: text.to_owned() })
}

/// The name of the catalog that is closest to an unknown one.
#[must_use]
pub fn nearest_name(name: &str) -> Option<&'static str> {
    suggestions::closest(name, CATALOG.iter().map(|(path, _)| name_of(path)))
}

/// A scenario has the same name as its file.
fn name_of(path: &'static str) -> &'static str {
    path.rsplit('/').next().and_then(|file| file.strip_suffix(".toml")).unwrap_or(path)
}

/// Reads a scenario file, and checks that this version can run it.
///
/// # Errors
///
/// Every error in the file. A file that cannot be read is one error without a position.
pub fn check(path: &Path) -> Result<Loaded, Diagnostics> {
    check_for(ClientKind::Own, path, None)
}

/// `described` is the result of [`crate::Overrides::description`]. The scenario builds on that, too.
pub fn check_for(clients: ClientKind, path: &Path, described: Option<&str>) -> Result<Loaded, Diagnostics> {
    load(clients, path, described, stored::is_stored)
}

/// Like [`check_for`], for a file that is known to be the scenario of a stored run, whatever its name is.
pub fn check_stored(clients: ClientKind, path: &Path) -> Result<Loaded, Diagnostics> {
    load(clients, path, None, |_, _| true)
}

fn load(
    clients: ClientKind,
    path: &Path,
    described: Option<&str>,
    is_stored: fn(&Path, &str) -> bool,
) -> Result<Loaded, Diagnostics> {
    let file = path.display().to_string();
    let text = read_text(path).map_err(|error| unreadable(&file, error))?;
    let mut layers = Layers::new(&file, &text);
    let scenario = if is_stored(path, &text) {
        // Errors must name the lines of the file as it is written.
        parse_for(clients, &file, &stored::with_former_defaults(&text))
            .map_err(|errors| parse_for(clients, &file, &text).err().unwrap_or(errors))?
    } else {
        add_base(&mut layers, path, &text)?;
        described.into_iter().for_each(|text| layers.add_description(text));
        parse_layers(clients, &layers)?
    };
    check_layers(clients, &layers, &scenario)?;
    Ok(Loaded { scenario, file, text })
}

/// Adds the file that `extends` names, if there is one.
fn add_base(layers: &mut Layers, path: &Path, text: &str) -> Result<(), Diagnostics> {
    let extends = |text| DeTable::parse(text).ok()?.into_inner().remove("extends");
    let Some(value) = extends(text) else { return Ok(()) };
    let refuse = |message: String| {
        layers.diagnostics(vec![Diagnostic::new(DiagnosticKind::Reference, Some(value.span()), message)])
    };

    let name = value.get_ref().as_str().ok_or_else(|| refuse("`extends` needs the path of a file".to_owned()))?;
    let base = path.with_file_name("").join(name);
    let base_text = read_text(&base).map_err(|error| refuse(format!("cannot read {}: {error}", base.display())))?;
    if extends(&base_text).is_some() {
        return Err(refuse(format!("{} has an `extends` too, but only one level is allowed", base.display())));
    }
    layers.add_base(&base.display().to_string(), &base_text);
    Ok(())
}

fn read_text(path: &Path) -> std::io::Result<String> {
    let text = user_text::read_from(open(path)?, MAX_FILE_BYTES as u64)?;
    // The scenario in the folder of a run refers to each secret that it has used as a name.
    Ok(String::from_utf8_lossy(&scenarios_program::secrets::known().restore_or_fill(text.as_bytes())).into_owned())
}

#[allow(clippy::disallowed_methods, reason = "the command line reads a user's file before any simulation starts")]
fn open(path: &Path) -> std::io::Result<std::fs::File> {
    std::fs::File::open(path)
}

/// The text of a new scenario that runs as it is. Comments explain what to change.
#[must_use]
pub fn new_template(name: &str) -> String {
    include_str!("template.toml").replace("NAME", name)
}
