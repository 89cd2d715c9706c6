//! Why a command of `trial` could not do its work. Functions return these errors, and only `main` prints them.

use std::fmt::Display;
use std::path::Path;

pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A message says what happened, and then what to do. Each variant has its own exit code.
#[derive(Debug)]
pub enum Error {
    /// The command line asks for something impossible.
    Usage(String),
    /// A name or a filter matches nothing.
    NothingSelected(String),
    /// The command cannot answer its question.
    Inconclusive(String),
    /// Two runs of one seed differ.
    NotDeterministic(String),
    /// This build, or this machine, does not repeat the run that the user has stored.
    Stale(String),
    InvalidFile(String),
    /// The rendered diagnostics of a scenario file, which quote its lines.
    InvalidScenario(String),
    /// The machine has failed, so the same command may succeed later.
    Machine(String),
    /// The signal with this number has ended the command early.
    Interrupted(u8),
    /// The command went on after an error.
    Several(Vec<Error>),
}

impl Error {
    pub fn usage(why: impl Display) -> Self {
        Error::Usage(why.to_string())
    }

    pub fn machine(why: impl Display) -> Self {
        Error::Machine(why.to_string())
    }

    pub fn invalid_file(path: impl AsRef<Path>, why: impl Display) -> Self {
        Error::InvalidFile(format!("{}: {why}", path.as_ref().display()))
    }

    /// A result could not be saved.
    pub fn cannot_write(path: impl AsRef<Path>, why: impl Display) -> Self {
        Error::Machine(format!("cannot write {}: {why}", path.as_ref().display()))
    }

    /// Succeeds if there are no `errors`.
    pub fn if_any(errors: impl IntoIterator<Item = Error>) -> Result<()> {
        let errors = Vec::from_iter(errors);
        if errors.is_empty() { Ok(()) } else { Err(Error::Several(errors)) }
    }
}
