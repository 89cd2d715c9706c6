//! Prints an error, and maps the result of a command to its exit code. `trial --help` lists the codes.

use checker::{Requirements, exit};
use scenarios_program::Error;

pub(crate) const USAGE: u8 = 2;
const STALE: u8 = 13;
const INVALID_FILE: u8 = 14;
const TRY_AGAIN: u8 = 75;

/// The result of a command that has done its work.
pub(crate) enum Outcome {
    /// The command gives no verdict.
    Done,
    Verdict(Requirements),
    /// A check has detected a planted bug, or has failed without one.
    Violation,
}

impl Outcome {
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Outcome::Done => exit::PASS,
            Outcome::Verdict(requirements) => requirements.exit_code(),
            Outcome::Violation => exit::VIOLATED,
        }
    }
}

/// Of several errors, the one with the highest code counts. So a signal takes precedence over a failed machine.
pub(crate) fn exit_code(error: &Error) -> u8 {
    match error {
        Error::Usage(_) => USAGE,
        Error::NothingSelected(_) => exit::NOTHING_SELECTED,
        Error::Inconclusive(_) => exit::INCONCLUSIVE,
        Error::NotDeterministic(_) => exit::NOT_DETERMINISTIC,
        Error::Stale(_) => STALE,
        Error::InvalidFile(_) | Error::InvalidScenario(_) => INVALID_FILE,
        Error::Machine(_) => TRY_AGAIN,
        Error::Interrupted(signal) => signal.saturating_add(128),
        Error::Several(errors) => errors.iter().map(exit_code).max().unwrap_or(TRY_AGAIN),
    }
}

/// The text for stderr. The further lines of a message are indented like its first line.
pub(crate) fn text(error: &Error) -> String {
    match error {
        Error::Usage(message)
        | Error::NothingSelected(message)
        | Error::Inconclusive(message)
        | Error::NotDeterministic(message)
        | Error::Stale(message)
        | Error::InvalidFile(message)
        | Error::Machine(message) => format!("trial: {}\n", message.replace('\n', "\n       ")),
        Error::InvalidScenario(diagnostics) => diagnostics.clone(),
        Error::Interrupted(_) => String::new(),
        Error::Several(errors) => errors.iter().map(text).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_several_errors_is_printed_and_a_signal_decides_the_code() {
        let full = || Error::cannot_write("out", "no space\nfree some");
        let errors = Error::Several(vec![Error::usage("no"), full()]);
        assert_eq!(text(&errors), "trial: no\ntrial: cannot write out: no space\n       free some\n");
        assert_eq!(exit_code(&errors), 75);
        assert_eq!(exit_code(&Error::Several(vec![Error::Interrupted(15), full()])), 143);
    }
}
