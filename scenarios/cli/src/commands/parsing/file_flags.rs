//! The table `[flags]` in the file of `--system`. Its keys become words of the command line, so both have the same rules.

use crate::arguments::{ProgramArgs, SimulationArgs};
use crate::commands::Cli;
use crate::commands::runs::shrink::names_a_run;
use broker_types::OneLine;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use scenarios_program::Error;
use scenarios_system::system_file::read_system;
use std::ffi::OsString;
use std::path::Path;

/// The flags that describe an application. `--user` is not among them, because it has a password.
const KEYS: [&str; 19] = [
    "topic",
    "copies",
    "feed",
    "expect",
    "input",
    "input-format",
    "null-marker",
    "records",
    "rate",
    "burst",
    "never-commits",
    "changes-values",
    "quiet-time",
    "restarts",
    "time-limit",
    "max-size",
    "tls",
    "date",
    "waive",
];

/// What a file adds to a command line.
pub(crate) struct FileFlags {
    pub(crate) file: String,
    pub(crate) words: Vec<String>,
}

/// Inserts the flags of the system's file that `line` does not have.
///
/// # Errors
/// The file, and what is wrong with its table.
pub(crate) fn insert(line: &mut Vec<OsString>) -> Result<Option<FileFlags>, Error> {
    let is_flag = |word: &OsString| word.to_string_lossy().split('=').next() == Some("--system");
    let Some(place) = line.iter().position(is_flag) else { return Ok(None) };

    // The line may be valid only together with the table. Other mistakes are reported later.
    let matches = Cli::without_help().ignore_errors(true).try_get_matches_from(line.iter());
    let Some((command, typed)) = matches.as_ref().ok().and_then(ArgMatches::subcommand) else { return Ok(None) };
    let Some(file) = file_to_read(command, typed) else { return Ok(None) };
    let Ok(system) = read_system(file.as_ref()) else { return Ok(None) };
    if system.flags.is_empty() {
        return Ok(None);
    }

    let invalid = |why: String| Error::InvalidFile(OneLine(format!("{file}: [flags]: {why}")).to_string());
    let mut all = Vec::new();
    let mut words = Vec::new();
    for (key, values) in &system.flags {
        let own = words_of(key, values, file.as_ref()).map_err(invalid)?;
        if typed.value_source(&key.replace('-', "_")) != Some(ValueSource::CommandLine) {
            words.extend_from_slice(&own);
        }
        all.extend(own);
    }
    check(&all).map_err(invalid)?;

    line.splice(place..place, words.iter().map(OsString::from).chain([ProgramArgs::COMPLETE.into()]));
    Ok(Some(FileFlags { file: file.clone(), words }))
}

fn file_to_read<'a>(command: &str, typed: &'a ArgMatches) -> Option<&'a String> {
    // The folder of a run has its options.
    let takes_flags = match command {
        "run" | "explore" | "hunt" => true,
        "shrink" => typed.get_one::<String>("scenario").is_some_and(|named| !names_a_run(named)),
        _ => false,
    };
    if !takes_flags || typed.value_source("no_file_flags") == Some(ValueSource::CommandLine) {
        return None;
    }

    // A pipe can be read only once.
    typed.get_one::<String>("system").filter(|file| Path::new(file).is_file())
}

fn words_of(key: &str, values: &[String], file: &Path) -> Result<Vec<String>, String> {
    if !KEYS.contains(&key) {
        return Err(format!("unknown key `{key}`; expected one of {}", KEYS.join(", ")));
    }

    // Like its commands, the table names files beside it.
    let beside = |name: &str| file.with_file_name("").join(name).display().to_string();
    let word = |value: &String| match (key, value.as_str()) {
        ("tls" | "changes-values", "true") => Some(format!("--{key}")),
        ("tls" | "changes-values", "false") => None,
        ("input", name) => Some(format!("--input={}", beside(name))),
        ("feed", both) if let Some((topic, name)) = both.split_once('=') => {
            Some(format!("--feed={topic}={}", beside(name)))
        }
        _ => Some(format!("--{key}={value}")),
    };
    Ok(values.iter().filter_map(word).collect())
}

/// Accepts a table that lacks a required flag, because the command line can have that.
fn check(words: &[String]) -> Result<(), String> {
    let flags = SimulationArgs::augment_args(clap::Command::new("trial").no_binary_name(true));
    let flags = crate::arguments::WaiverArgs::augment_args(flags);
    match flags.try_get_matches_from(words) {
        Err(error) if error.kind() != ErrorKind::MissingRequiredArgument => {
            let text = error.to_string();
            let cause = text.trim_start_matches("error: ").split("\n\n").next().unwrap_or_default();
            Err(cause.split_whitespace().collect::<Vec<_>>().join(" "))
        }
        _ => Ok(()),
    }
}
