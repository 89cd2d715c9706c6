//! Keeps text from files and peers from controlling a terminal or the log of a CI job.

use std::fmt::Write;

/// GitHub, Azure and TeamCity find these commands anywhere in a line.
const CI_COMMANDS: [&str; 3] = ["##[", "##vso[", "##teamcity["];

/// Escapes control characters other than newlines and tabs, and the first character of each command of a CI server.
///
/// Escapes look like `\u001b`, so JSON keeps its value. With `color`, the codes for bold, dim and colored text are kept.
#[must_use]
pub fn printable(text: &str, color: bool) -> String {
    let mut printed = String::with_capacity(text.len());
    let mut starts_line = true;
    for (at, c) in text.char_indices() {
        let rest = &text[at..];
        let is_escaped = match c {
            '\n' | '\t' => false,
            '\u{1b}' => !(color && starts_with_style(rest)),
            ':' => starts_line && rest.starts_with("::"),
            '#' => CI_COMMANDS.iter().any(|command| rest.starts_with(command)),
            _ => c.is_control(),
        };
        if is_escaped {
            let _ = write!(printed, "\\u{:04x}", u32::from(c));
        } else {
            printed.push(c);
        }
        starts_line = c == '\n' || (starts_line && c.is_whitespace());
    }
    printed
}

/// The same as one line without colors.
pub fn printable_line(text: &str) -> String {
    printable(&text.lines().collect::<Vec<_>>().join(" "), false)
}

fn starts_with_style(text: &str) -> bool {
    let Some(text) = text.strip_prefix("\u{1b}[") else { return false };
    let (codes, rest) = text.split_at(text.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b';')).count());
    rest.starts_with('m') && codes.split(';').all(|code| matches!(code.parse::<u8>(), Ok(0..=2 | 31..=36 | 91..=96)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_become_text() {
        assert_eq!(
            printable("a::b\n  ::error::x ##[group]\r", false),
            "a::b\n  \\u003a:error::x \\u0023#[group]\\u000d"
        );
        assert_eq!(printable("\u{1b}[31;1m\u{1b}[8m\u{1b}[2J", true), "\u{1b}[31;1m\\u001b[8m\\u001b[2J");
        assert_eq!(printable("\u{1b}[31m", false), "\\u001b[31m");
    }

    #[test]
    fn json_keeps_its_value() {
        let value = serde_json::json!({ "::a": ["\u{9b}2J\u{7f}\\##vso[x]\n::error::"] });
        let text = printable(&format!("{value:#}"), false);
        assert_eq!(serde_json::from_str::<serde_json::Value>(&text).unwrap(), value);
    }
}
