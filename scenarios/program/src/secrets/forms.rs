//! The forms in which a text holds a password. The values of variables and the contents of files are searched for the same forms.

use super::names::is_secret_setting;
use regex_lite::{Captures, Regex};
use std::sync::LazyLock;

const NAME_HINTS: &[&str] = &["pass", "pwd", "secret", "token", "key", "auth", "info"];

/// Patterns are slow, so each is tried only on a text that contains one of its hints, in any case.
///
/// The group `name` must be the name of a secret. The password is the group `value`, or else it follows the match.
const FORMS: [(&[&str], &str); 11] = [
    // A setting in properties, JSON, YAML, code, a header or a connection string.
    (NAME_HINTS, r#"(?<name>[\w.-]+)(\\?["']\]?)?[ \t]*(=>|:=|=|:)[ \t]*"#),
    // A connection string inside a string of code.
    (&["password="], r#"(?i)[ ;?&]password=(?<value>[\w-]+)[ ;&"']"#),
    // An element and an attribute of XML.
    (NAME_HINTS, r"<(?<name>[\w.:-]+)>\s*(?<value>[^<\s]+)"),
    (NAME_HINTS, r#"(?i)["'](?<name>[\w.-]+)["']\s+value\s*=\s*["'](?<value>[^"'#][^"']*)"#),
    // The default of a variable, in code and in a shell.
    (NAME_HINTS, r#"(?i)(env|get|property)\(["'](?<name>[\w.-]+)["']\s*,\s*["'](?<value>[^"']+)"#),
    (NAME_HINTS, r"\$\{(?<name>[\w.]+):-?(?<value>[^}?+-][^}]*)"),
    // The users of a JAAS setting, and one on a line of its own.
    (&["loginmodule"], r#"\suser_\w+="(?<value>[^"]+)""#),
    (&["user_"], r#"(?m)^\s*user_\w+="(?<value>[^"]+)"\s*(;|user_)"#),
    // The login of a URL. A long name without a password is a token.
    (&["://"], r#"://[^/:\s"]*:(?<value>[^/\s"]+)@"#),
    (&["://"], r#"://(?<value>[^/:@\s"]{20,})@"#),
    // The tokens of common services.
    (
        &["akia", "ghp_", "gho_", "ghs_", "glpat", "xox"],
        r"\b(?<value>AKIA[A-Z0-9]{16}|gh[pos]_\w{30,}|glpat-[\w-]{20,}|xox[bp]-\d{8}[\w-]*)",
    ),
];
const PRIVATE_KEY: &str = r"PRIVATE KEY( BLOCK)?-----(\s|\\n|\\)+[\w+/-]{8}";

fn compiled(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// A password that was found in a text.
pub struct Password<'a> {
    pub text: &'a str,
    /// Where its name begins, if it is the value of a plain setting.
    pub setting_at: Option<usize>,
    /// The value of that setting has no quotes. In code, it is then an expression.
    pub is_bare: bool,
}

pub fn has_private_key(text: &str) -> bool {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| compiled(PRIVATE_KEY));
    text.contains("PRIVATE KEY") && PATTERN.is_match(text)
}

pub fn passwords_in(text: &str) -> Vec<Password<'_>> {
    static PATTERNS: LazyLock<[Regex; FORMS.len()]> = LazyLock::new(|| FORMS.map(|(_, pattern)| compiled(pattern)));
    let lower = text.to_ascii_lowercase();
    let mut all = Vec::new();
    for (index, (hints, _)) in FORMS.iter().enumerate() {
        if hints.iter().any(|hint| lower.contains(hint)) {
            all.extend(PATTERNS[index].captures_iter(text).filter_map(|found| password_of(text, &found)));
        }
    }

    all.retain(|password| !is_switch(password.text));
    all
}

/// Whether a value only turns something on or off.
pub(super) fn is_switch(value: &str) -> bool {
    ["", "true", "false", "null", "none"].iter().any(|word| value.eq_ignore_ascii_case(word))
}

fn password_of<'a>(text: &'a str, found: &Captures<'a>) -> Option<Password<'a>> {
    let name = found.name("name");
    if name.is_some_and(|name| !is_secret_setting(name.as_str())) {
        return None;
    }
    if let Some(value) = found.name("value") {
        return Some(Password { text: value.as_str(), setting_at: None, is_bare: false });
    }

    let name = name?;
    let lead = found.get(0)?;
    let rest = &text[lead.end()..];
    let setting_at = Some(name.start());
    if let Some(quote) = ["\"", "'", "\\\""].into_iter().find(|quote| rest.starts_with(quote)) {
        return Some(Password { text: up_to_quote(&rest[quote.len()..], quote)?, setting_at, is_bare: false });
    }

    // A colon without a space also separates the folders of `PATH`, and a host from its port.
    let starts_line = text[..name.start()].trim_end_matches([' ', '\t']).chars().next_back().is_none_or(|c| c == '\n');
    let is_path_or_port = rest.starts_with(|first: char| first == '/' || first.is_ascii_digit());
    let is_separator = lead.as_str().strip_suffix(':') == Some(name.as_str()) && (is_path_or_port || !starts_line);
    // Alone, these two are more often a result or a method.
    let is_vague = ["pass", "auth"].iter().any(|word| name.as_str().eq_ignore_ascii_case(word));
    if is_separator || is_vague || rest.starts_with(['=', '{', '[']) {
        return None;
    }
    Some(Password { text: bare_value(rest), setting_at, is_bare: true })
}

/// `None` if the quote is never closed.
fn up_to_quote<'a>(text: &'a str, quote: &str) -> Option<&'a str> {
    let mut ends = text.match_indices(quote).map(|(at, _)| &text[..at]);
    ends.find(|value| (value.len() - value.trim_end_matches('\\').len()).is_multiple_of(2))
}

fn bare_value(text: &str) -> &str {
    // In a header, the credentials follow their scheme.
    let is_scheme = |word: &str| ["basic", "bearer", "token"].iter().any(|scheme| word.eq_ignore_ascii_case(scheme));
    let text = text.split_once(' ').filter(|(first, _)| is_scheme(first)).map_or(text, |(_, rest)| rest);
    let value = text.split(|letter: char| letter.is_whitespace() || ";&\"'".contains(letter)).next();
    value.unwrap_or_default().trim_end_matches([',', '}', '\\'])
}
