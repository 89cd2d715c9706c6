//! The text of a conversation between state machines, for a snapshot that explains their protocol.

use std::fmt::{self, Display};

/// The width of the column that names the sender and the receiver.
const PARTIES_WIDTH: usize = 26;

#[derive(Default)]
pub(crate) struct Transcript {
    lines: Vec<String>,
}

impl Transcript {
    /// Begins a paragraph with an explanation. Only these lines are not derived from inputs and outputs.
    pub(crate) fn explain(&mut self, text: &str) {
        if self.lines.last().is_some_and(|line| !line.starts_with('#')) {
            self.lines.push(String::new());
        }
        self.lines.push(format!("# {text}"));
    }

    pub(crate) fn message(&mut self, from: impl Display, to: impl Display, text: impl Display) {
        self.lines.push(format!("{:PARTIES_WIDTH$} {text}", format!("{from} -> {to}")));
    }

    /// Records what a party does without sending a message.
    pub(crate) fn action(&mut self, party: impl Display, text: impl Display) {
        self.lines.push(format!("{:PARTIES_WIDTH$} ({text})", party.to_string()));
    }
}

impl Display for Transcript {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}

/// Prints `[a, b]`.
pub(crate) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    format!("[{}]", items.join(", "))
}

/// Prints the value, or `none`.
pub(crate) fn or_none(value: Option<impl Display>) -> String {
    value.map_or("none".into(), |value| value.to_string())
}
