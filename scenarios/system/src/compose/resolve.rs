//! Turns Compose files into a resolved project. A file that is resolved already needs no Compose.

use super::program::Program;
use super::variables;
use crate::error::{SystemError, Unresolved};
use crate::services::mount::beside;
use broker_types::lean::{LeanMap, LeanSet};
use scenarios_file::MAX_FILE_BYTES;
use scenarios_file::compose::{Project, document};
use scenarios_program::secrets;
use serde_json::Value;
use sim_guest::{LocalFiles, RealFiles};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

/// The files that Compose looks for, in its order.
const DEFAULT_FILES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_FILES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

pub struct Resolved {
    pub(crate) project: Project,
    /// The project as a resolved file.
    pub text: String,
    /// Relative paths of the project count from this folder.
    pub(super) folder: PathBuf,
    /// The variables that configs and secrets can take their content from.
    pub(super) variables: LeanMap<String, String>,
    /// The variables that the files use, but that have neither a value nor a default.
    pub(super) unset: Vec<String>,
}

fn read(files: &dyn RealFiles, path: &Path) -> io::Result<Vec<u8>> {
    let file = files.content(path)?;
    let mut bytes = Vec::new();
    // Others may share the position of that file.
    std::fs::File::open(sim_guest::path_of_open(&file))?.take(MAX_FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > MAX_FILE_BYTES {
        return Err(io::Error::other(format!("it has more than {MAX_FILE_BYTES} bytes")));
    }
    Ok(bytes)
}

fn folder_of(file: &Path) -> PathBuf {
    file.parent().unwrap_or(file).to_owned()
}

/// The path with an absolute folder. A link at its end stays, because Compose counts from the folder of the link.
fn absolute(file: &Path) -> Result<PathBuf, SystemError> {
    let named = |cause| SystemError::ComposeFile { path: file.to_owned(), cause };
    if !file.metadata().map_err(named)?.is_file() {
        return Err(named(io::Error::other("expected a regular file, because its paths count from its folder")));
    }
    let folder = file.with_file_name(".").canonicalize().map_err(named)?;
    Ok(folder.join(file.file_name().unwrap_or_default()))
}

/// Whether `docker compose up` in the folder of the file would choose this file.
fn is_default(file: &Path) -> bool {
    DEFAULT_FILES
        .map(|name| file.with_file_name(name))
        .into_iter()
        .find(|path| path.exists())
        .is_some_and(|path| path == file)
}

/// Resolves the files of a project, which Compose merges in this order. `selected` are services that have to be part
/// of it, even if their profile is not active.
///
/// # Errors
/// What is wrong with the files, or the remedies if they need Compose and it is missing.
pub fn resolve(files: &[impl AsRef<Path>], selected: &[String]) -> Result<Resolved, SystemError> {
    let files = files.iter().map(|file| absolute(file.as_ref())).collect::<Result<Vec<_>, _>>()?;
    let first = files.first().ok_or(SystemError::NoComposeFile)?;
    variables::learn_env_file(&folder_of(first));
    for file in &files {
        let bytes = read(&LocalFiles, file).map_err(|cause| SystemError::ComposeFile { path: file.clone(), cause })?;
        secrets::learn_settings("the Compose file", &String::from_utf8_lossy(&bytes));
    }

    let finds_files = files.len() == 1 && is_default(first);
    let why = match OVERRIDE_FILES.iter().find(|name| finds_files && first.with_file_name(name).exists()) {
        _ if files.len() > 1 => Unresolved::SeveralFiles,
        Some(name) => Unresolved::Overridden(name),
        None => match Resolved::read(&LocalFiles, first) {
            Ok(resolved) => return Ok(resolved),
            Err(why) => why,
        },
    };
    let compose = Program::find(folder_of(first)).ok_or(SystemError::ComposeMissing(why))?;
    Resolved::by_compose(&compose, files, finds_files, selected)
}

/// The project, with the selected services that only an inactive profile has. Also returns Compose's warnings.
fn project_document(compose: &Program, selected: &[String]) -> Result<(Value, String), SystemError> {
    // With relative paths, a replay can move the project to another folder.
    const FLAGS: [&str; 2] = ["--no-path-resolution", "--"];
    let (mut all, warnings) = compose.json(&FLAGS, "")?;
    let inactive: Vec<&str> =
        selected.iter().map(String::as_str).filter(|name| all["services"][name].is_null()).collect();
    if !inactive.is_empty() {
        let (more, _) = compose.json(&[&FLAGS[..], &inactive].concat(), "")?;
        for table in ["services", "networks", "volumes", "configs", "secrets"] {
            for (name, entry) in more[table].as_object().into_iter().flatten() {
                all[table][name] = entry.clone();
            }
        }
    }
    Ok((all, warnings))
}

impl Resolved {
    /// Reads a file that is resolved already, from this machine or from a bundle. `path` is absolute.
    ///
    /// # Errors
    /// Why the file is not resolved.
    pub fn read(files: &dyn RealFiles, path: &Path) -> Result<Self, Unresolved> {
        let bytes = read(files, path).map_err(Unresolved::Unreadable)?;
        secrets::learn_settings("the Compose file", &String::from_utf8_lossy(&bytes));
        let resolved =
            Resolved::new(document(&bytes).map_err(Unresolved::Form)?, folder_of(path), variables::of_process())?;

        // Compose gives a variable without a value that of its own environment.
        let mut declared = resolved.project.services.values().flat_map(|service| &service.environment);
        match declared.find(|(name, value)| value.is_none() && resolved.variables.contains_key(*name)) {
            Some((name, _)) => Err(Unresolved::InheritedVariable(name.clone())),
            None => Ok(resolved),
        }
    }

    fn by_compose(
        compose: &Program,
        files: Vec<PathBuf>,
        finds_files: bool,
        selected: &[String],
    ) -> Result<Self, SystemError> {
        let first = files[0].clone();
        let mut compose = compose.with_files(files);
        let variables = variables::of_project(&compose)?;

        // Compose adds the override file, or the files of `COMPOSE_FILE`, only if it gets no file.
        let separator = variables.get("COMPOSE_PATH_SEPARATOR").map_or(":", String::as_str);
        let listed = variables.get("COMPOSE_FILE").and_then(|list| list.split(separator).next());
        if finds_files && listed.is_none_or(|listed| beside(&folder_of(&first), listed) == first) {
            compose = compose.with_files(Vec::new());
        }

        let (document, warnings) = project_document(&compose, selected)?;
        variables::learn_unlisted(
            &compose,
            &variables,
            &|marked| Ok(project_document(marked, selected)?.0),
            &document,
        )?;

        let resolved = Resolved::new(document, folder_of(&first), variables).map_err(SystemError::ComposeOutput)?;

        let unset = warnings.lines().filter(|line| line.contains("variable is not set"));
        let unset: LeanSet<_> = unset.filter_map(|line| line.split("\\\"").nth(1)).map(str::to_owned).collect();
        Ok(Resolved { unset: unset.into_iter().collect(), ..resolved })
    }

    pub(super) fn new(
        document: Value,
        folder: PathBuf,
        variables: LeanMap<String, String>,
    ) -> Result<Self, Unresolved> {
        let text = document.to_string();
        let project = Project::from_resolved(document).map_err(Unresolved::Form)?;
        let resolved = Resolved { project, text, folder, variables, unset: Vec::new() };
        resolved.learn_secrets();
        Ok(resolved)
    }

    /// The path on this machine of a path in the project. It is relative if the project can take it along to another
    /// folder.
    pub(super) fn source(&self, given: &str) -> PathBuf {
        let home = given.strip_prefix('~').zip(self.variables.get("HOME"));
        let path = beside(&self.folder, home.map_or(given.to_owned(), |(rest, home)| format!("{home}{rest}")));
        let path = path.canonicalize().unwrap_or(path);
        let climb = |(levels, base): (usize, &Path)| {
            Some(PathBuf::from_iter(std::iter::repeat_n("..", levels)).join(path.strip_prefix(base).ok()?))
        };
        let relative = if given.starts_with(['/', '~']) { 1 } else { usize::MAX };
        self.folder.ancestors().enumerate().take(relative).find_map(climb).unwrap_or(path.clone())
    }

    /// Learns what the project declares as secret. A service that does not run can share its password with one that
    /// does.
    fn learn_secrets(&self) {
        for service in self.project.services.values() {
            service.variables().for_each(|(name, value)| secrets::learn(name, value));
        }
        for content in self.project.configs.values().filter_map(|config| config.content.as_ref()) {
            secrets::learn_settings("a config of the Compose file", content);
        }

        for (name, secret) in &self.project.secrets {
            if let Some(file) = &secret.file {
                let path = beside(&self.folder, self.source(file));
                // The file can be missing, and a key store is not text. Its path is that of a secret in any case.
                let content = read(&LocalFiles, &path).ok().and_then(|bytes| user_text::decode(&bytes).ok());
                secrets::learn_file(name, &path, &content.unwrap_or_default());
            }
            if let Some(variable) = &secret.environment
                && let Some(value) = self.variables.get(variable)
            {
                secrets::learn_declared(variable, value);
            }
        }
    }
}
