//! Runs the user's Compose. Its command `config` needs no engine.

use crate::error::SystemError;
use serde_json::Value;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

/// The commands that can be Compose, in the order in which they are tried.
const COMMANDS: [&[&str]; 3] = [&["docker", "compose"], &["docker-compose"], &["podman", "compose"]];
/// The most characters of Compose's own error message.
const MAX_MESSAGE: usize = 600;

/// Compose, with the files of a project.
#[derive(Clone)]
pub(super) struct Program {
    command: &'static [&'static str],
    /// The working folder, which is the folder of the project.
    folder: PathBuf,
    /// Without files, Compose finds them as `docker compose up` does.
    files: Vec<PathBuf>,
    /// Variables that replace those of this process and of each `.env`.
    variables: Vec<(String, String)>,
}

pub(super) struct Answer {
    pub(super) text: String,
    pub(super) warnings: String,
}

impl Program {
    /// `None` if Compose is not installed.
    pub(super) fn find(folder: PathBuf) -> Option<Self> {
        let candidate = |command| Program { command, folder: folder.clone(), files: Vec::new(), variables: Vec::new() };
        let works = |program: &Program| program.run(&["version".into()], "").is_ok_and(|done| done.status.success());
        COMMANDS.into_iter().map(candidate).find(works)
    }

    pub(super) fn with_files(&self, files: Vec<PathBuf>) -> Self {
        Program { files, ..self.clone() }
    }

    pub(super) fn with_variables(&self, variables: Vec<(String, String)>) -> Self {
        Program { variables, ..self.clone() }
    }

    /// Runs `config`. `input` is the content of the file `-`.
    pub(super) fn config(&self, arguments: &[&str], input: &str) -> Result<Answer, SystemError> {
        let files = self.files.iter().flat_map(|file| ["--file".into(), file.into()]);
        let words: Vec<OsString> = files.chain(["config"].iter().chain(arguments).map(Into::into)).collect();
        let program = || self.command.join(" ");
        let Output { status, stdout, stderr } =
            self.run(&words, input).map_err(|cause| SystemError::ComposeCannotStart { program: program(), cause })?;

        let [text, warnings] = [stdout, stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        if status.success() {
            return Ok(Answer { text, warnings });
        }
        let errors: Vec<&str> = warnings.lines().filter(|line| !line.contains("level=warning")).collect();
        let message = scenarios_program::secrets::known().hide_all(errors.join(" ").trim()).into_owned();
        Err(SystemError::ComposeRefuses { program: program(), message: format!("{message:.MAX_MESSAGE$}") })
    }

    /// Runs `config --format json`, and returns the document with Compose's warnings.
    pub(super) fn json(&self, arguments: &[&str], input: &str) -> Result<(Value, String), SystemError> {
        let Answer { text, warnings } = self.config(&[&["--format", "json"], arguments].concat(), input)?;
        let document = serde_json::from_str(&text)
            .map_err(|_| SystemError::ComposePrintsNoJson { program: self.command.join(" ") })?;
        Ok((document, warnings))
    }

    fn run(&self, words: &[OsString], input: &str) -> io::Result<Output> {
        let mut command = Command::new(self.command[0]);
        command.args(&self.command[1..]).args(words).current_dir(&self.folder).envs(self.variables.clone());
        // Compose takes this variable for its working folder.
        command.env("PWD", &self.folder);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input.as_bytes()))?;
        child.wait_with_output()
    }
}
