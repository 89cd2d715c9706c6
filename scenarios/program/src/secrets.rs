//! The filter for secrets. It knows the variables of this process, those of a system's services, and the passwords of `--user`.
//!
//! The output of a program loses each of them. Everything else that we print or write loses those that are *distinctive*, because a
//! password such as `pass` or `orders` is also a word of our JSON or the name of a topic.

mod forms;
mod names;

pub use forms::{Password, has_private_key, passwords_in};

use std::borrow::Cow;
use std::path::Path;
use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard};

/// A shorter value would be found in ordinary words and numbers.
const SHORTEST: usize = 4;
const SHORTEST_DISTINCTIVE: usize = 6;
/// From this length on, a value is distinctive whatever it consists of.
const LONG: usize = 20;
/// Stands for a part of a variable.
const MASK: &str = "***";

#[derive(PartialEq, Eq)]
struct Secret {
    spelling: String,
    replacement: String,
    is_distinctive: bool,
}

/// The longest come first, so that a whole value gets its name before a part of it is masked.
#[derive(Default)]
pub struct Secrets(Vec<Secret>);

static KNOWN: LazyLock<RwLock<Secrets>> = LazyLock::new(|| {
    let mut all = Secrets::default();
    for (name, value) in std::env::vars_os() {
        all.add(&name.to_string_lossy(), &value.to_string_lossy());
    }
    all.into()
});

pub fn known() -> RwLockReadGuard<'static, Secrets> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner)
}

/// Adds a variable that this process does not have itself.
pub fn learn(name: &str, value: &str) {
    KNOWN.write().unwrap_or_else(PoisonError::into_inner).add(name, value);
}

pub fn is_secret(name: &str, value: &str) -> bool {
    // `PWD` and `KEY_FILE` name a file, and `USE_PASSWORD` is a switch.
    let is_harmless = || {
        ["PWD", "OLDPWD"].contains(&name)
            || forms::is_switch(value)
            || value.starts_with('/') && Path::new(value).exists()
    };
    names::is_secret_variable(name) && !is_harmless() || has_private_key(value) || !passwords_in(value).is_empty()
}

/// Our own words, numbers and names have only small letters and digits, in separate parts: `broker-1`, `at_ms`.
fn is_distinctive(value: &str) -> bool {
    let is_plain = |part: &str| {
        part.bytes().all(|byte| byte.is_ascii_lowercase()) || part.bytes().all(|byte| byte.is_ascii_digit())
    };
    let is_word =
        value.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_') && value.len() < 2 * SHORTEST_DISTINCTIVE;
    value.len() >= LONG
        || value.len() >= SHORTEST_DISTINCTIVE && !is_word && !value.split(['-', '_', '.']).all(is_plain)
}

/// As it is, and in JSON, in HTML and in the quotes of a shell.
fn spellings(value: &str) -> [String; 5] {
    let json = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n").replace('\t', r"\t");
    let html = value.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
    let shell = value.replace('\'', r"'\''");
    [value.to_owned(), json(value), html, json(&shell), shell]
}

impl Secrets {
    fn add(&mut self, name: &str, value: &str) {
        if !is_secret(name, value) {
            return;
        }
        let name = format!("${}", name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_"));
        // Output is filtered line by line.
        let lines = value.lines().map(str::trim).filter(|line| line.len() >= LONG);
        let parts = passwords_in(value).into_iter().map(|password| password.text).chain(lines).map(|part| (part, MASK));

        for (text, replacement) in
            [(value.trim(), name.as_str())].into_iter().chain(parts).filter(|(text, _)| text.len() >= SHORTEST)
        {
            for spelling in spellings(text) {
                if self.0.iter().all(|known| known.spelling != spelling) {
                    let index = self.0.partition_point(|known| known.spelling.len() >= spelling.len());
                    self.0.insert(
                        index,
                        Secret { spelling, replacement: replacement.to_owned(), is_distinctive: is_distinctive(text) },
                    );
                }
            }
        }
    }

    pub fn has_distinctive(&self) -> bool {
        self.0.iter().any(|secret| secret.is_distinctive)
    }

    /// For what a user's program has written. Borrows the text if it has no secret.
    pub fn hide_all<'a>(&self, text: &'a str) -> Cow<'a, str> {
        self.replace(text, |_| true)
    }

    /// The same for a report, a page or JSON.
    pub fn hide<'a>(&self, text: &'a str) -> Cow<'a, str> {
        self.replace(text, |secret| secret.is_distinctive)
    }

    /// Whether a file that must stay as it is has a distinctive secret.
    pub fn are_in(&self, bytes: &[u8]) -> bool {
        self.has_distinctive() && matches!(self.hide(&String::from_utf8_lossy(bytes)), Cow::Owned(_))
    }

    fn replace<'a>(&self, text: &'a str, is_chosen: fn(&&Secret) -> bool) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
        for Secret { spelling, replacement, .. } in self.0.iter().filter(is_chosen) {
            if text.contains(spelling) {
                text = text.replace(spelling, replacement).into();
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn secrets(name: &str, value: &str) -> Secrets {
        let mut all = Secrets::default();
        all.add(name, value);
        all
    }

    #[test]
    fn a_password_is_found_inside_a_value_and_in_each_spelling() {
        for (name, value, text, hidden) in [
            ("URL", "pg://a:MADEUP30@db/x", "pg://a:MADEUP30@db/x and MADEUP30", "$URL and ***"),
            ("JAAS", "Plain required password=\"made up 1\";", "bad: made up 1", "bad: ***"),
            ("DB_PASS", "a<b\"c'1", r#"a&lt;b&quot;c'1 a<b\"c'1"#, "$DB_PASS $DB_PASS"),
            ("PASSENGER_TOPIC", "passengers.v1", "passengers.v1", "passengers.v1"),
            ("PATH", "/opt/token:/usr/bin", "/opt/token:/usr/bin", "/opt/token:/usr/bin"),
            ("VAULT", "secret:8200", "secret:8200", "secret:8200"),
            ("KEY_FILE", "/usr/bin", "/usr/bin", "/usr/bin"),
            ("ORIGIN", "ssh://git@host/a", "ssh://git@host/a", "ssh://git@host/a"),
        ] {
            assert_eq!(secrets(name, value).hide(text), hidden);
        }
    }

    #[test]
    fn a_password_that_is_one_of_our_words_changes_only_a_programs_output() {
        for word in ["pass", "violation", "broker-1", "Appended", "1000000"] {
            let all = secrets("PASSWORD", word);
            assert_eq!([all.hide(word), all.hide_all(word)], [word, "$PASSWORD"]);
        }
    }
}
