//! The filter for secrets. It knows those in the variables of this process, and learns those in a user's files and
//! commands.
//!
//! The output of a program loses each of them. Everything else that we print or write loses those that are *distinctive*, because a
//! password such as `pass` or `orders` is also a word of our JSON or the name of a topic.

mod forms;
mod learning;
mod names;
mod references;

pub use forms::{Password, has_private_key, passwords_in};
pub use learning::{learn, learn_command, learn_declared, learn_file, learn_request, learn_settings};

use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{LazyLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// A shorter value would be found in ordinary words and numbers.
const SHORTEST: usize = 4;
const SHORTEST_DISTINCTIVE: usize = 6;
/// From this length on, a value is distinctive whatever it consists of.
const LONG: usize = 20;
/// Stands for a secret that is not a whole variable.
pub const MASK: &str = "***";

#[derive(Clone, Serialize, Deserialize)]
struct Secret {
    spelling: String,
    replacement: String,
    /// Where the user keeps the secret, as a phrase: `the variable DB_PASSWORD`.
    origin: String,
    is_distinctive: bool,
}

/// The encoding of this type contains the secrets, so it is only for the pipe to a worker.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Secrets {
    /// The longest come first, so that a whole value gets its name before a part of it is masked.
    values: Vec<Secret>,
    /// The files and folders that are declared as secrets.
    files: BTreeSet<String>,
}

static KNOWN: LazyLock<RwLock<Secrets>> = LazyLock::new(|| {
    let mut all = Secrets::default();
    for (name, value) in std::env::vars_os() {
        all.add_variable(&name.to_string_lossy(), &value.to_string_lossy());
    }
    all.into()
});

pub fn known() -> RwLockReadGuard<'static, Secrets> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner)
}

fn known_mut() -> RwLockWriteGuard<'static, Secrets> {
    KNOWN.write().unwrap_or_else(PoisonError::into_inner)
}

/// Gives a worker the secrets that its parent has learned.
pub fn inherit(secrets: Secrets) {
    *known_mut() = secrets;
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

impl Secrets {
    fn insert(&mut self, secret: Secret) {
        if !self.values.iter().any(|known| known.spelling == secret.spelling && known.origin == secret.origin) {
            let index = self.values.partition_point(|known| known.spelling.len() >= secret.spelling.len());
            self.values.insert(index, secret);
        }
    }

    fn distinctive(&self) -> impl Iterator<Item = &Secret> {
        self.values.iter().filter(|secret| secret.is_distinctive)
    }

    pub fn has_distinctive(&self) -> bool {
        self.distinctive().next().is_some()
    }

    /// Whether a user's file declares this file as a secret.
    pub fn has_file(&self, path: &Path) -> bool {
        self.files.iter().any(|declared| path.starts_with(declared))
    }

    /// For what a user's program has written. Borrows the text if it has no secret.
    pub fn hide_all<'a>(&self, text: &'a str) -> Cow<'a, str> {
        self.replace(text, |_| true)
    }

    /// The same for a report, a page or JSON.
    pub fn hide<'a>(&self, text: &'a str) -> Cow<'a, str> {
        self.replace(text, |secret| secret.is_distinctive)
    }

    /// Like [`Secrets::hide`], but skips each secret without which the text is not `valid`.
    pub fn hide_where_valid(&self, text: &str, is_valid: impl Fn(&str) -> bool) -> String {
        self.distinctive().fold(text.to_owned(), |text, secret| {
            let hidden = text.replace(&secret.spelling, &secret.replacement);
            if hidden != text && is_valid(&hidden) { hidden } else { text }
        })
    }

    /// Filters a user's command. An ordinary word is redacted only where it is a whole argument or a whole value.
    pub fn hide_in_command(&self, command: &str) -> String {
        let mut text = self.hide(command).into_owned();
        for Secret { spelling, replacement, .. } in self.values.iter().filter(|secret| !secret.is_distinctive) {
            let is_whole = |at: &usize| {
                let after = &text[at + spelling.len()..];
                text[..*at].chars().next_back().is_none_or(|last| " =:'\"".contains(last))
                    && after.chars().next().is_none_or(|next| " @;&,'\"".contains(next))
            };
            let places: Vec<usize> = text.match_indices(spelling).map(|(at, _)| at).filter(is_whole).collect();
            for at in places.into_iter().rev() {
                text.replace_range(at..at + spelling.len(), replacement);
            }
        }
        text
    }

    /// Whether a file contains a distinctive secret.
    pub fn are_in(&self, bytes: &[u8]) -> bool {
        self.has_distinctive() && matches!(self.hide(&String::from_utf8_lossy(bytes)), Cow::Owned(_))
    }

    fn replace<'a>(&self, text: &'a str, is_chosen: fn(&&Secret) -> bool) -> Cow<'a, str> {
        let mut text = Cow::Borrowed(text);
        for Secret { spelling, replacement, .. } in self.values.iter().filter(is_chosen) {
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
        all.add_variable(name, value);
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
    fn a_command_loses_its_passwords_even_if_they_are_ordinary_words() {
        for (command, hidden) in [
            ("-Dsasl.password=MADE;UP81x", "-Dsasl.password=***"),
            ("-Dsasl.password=abc", "-Dsasl.password=***"),
            ("redis-server --requirepass orange orange.conf", "redis-server --requirepass *** orange.conf"),
            ("psql postgres://postgres:postgres@db/shop", "psql postgres://postgres:***@db/shop"),
            ("true curl -su admin:MADEUP71 db; false", "true curl -su admin:*** db; false"),
            ("mysql -uroot -pMADEUP72 -P 3306", "mysql -uroot -p*** -P 3306"),
            ("redis-cli -a MADEUP73 -p 6379", "redis-cli -a *** -p 6379"),
            ("sort -u name:value -print", "sort -u name:value -print"),
            ("app --password $DB_PASSWORD --token-file token", "app --password $DB_PASSWORD --token-file token"),
        ] {
            let mut all = Secrets::default();
            all.add_command(&[command.to_owned()]);
            assert_eq!(all.hide_in_command(command), hidden);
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
