//! How a process ended.

use serde::{Deserialize, Serialize};

/// Recordings store this, so add variants only at the end.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Exit {
    Code(i32),
    Signal(i32),
    NotStarted(String),
}

impl Exit {
    /// What follows the name of the process in a sentence.
    pub fn phrase(&self) -> String {
        match self {
            Exit::Code(0) => "ended with exit code 0".to_owned(),
            Exit::Code(code) => format!("failed with exit code {code}"),
            Exit::Signal(signal) => format!("was ended by signal {signal}"),
            Exit::NotStarted(why) => format!("could not start: {why}"),
        }
    }

    /// Whether the program did not start, if a shell was to run it.
    pub fn is_refusal_of_shell(&self) -> bool {
        matches!(self, Exit::Code(126 | 127) | Exit::NotStarted(_))
    }
}
