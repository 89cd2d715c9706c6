//! Keeps a name that a client has chosen from beginning a line, or from controlling a terminal.

use std::fmt::{self, Display, Write};

/// Prints its value with escapes in place of control characters, such as `\u000a`.
pub struct OneLine<T>(pub T);

impl<T: Display> Display for OneLine<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(Escaping(f), "{}", self.0)
    }
}

struct Escaping<'a, 'b>(&'a mut fmt::Formatter<'b>);

impl Write for Escaping<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        text.chars().try_for_each(|letter| match letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}') {
            true => write!(self.0, "\\u{:04x}", u32::from(letter)),
            false => self.0.write_char(letter),
        })
    }
}
