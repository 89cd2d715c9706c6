//! Collects the secrets that a user's variables, files and commands declare.

use super::forms::{self, passwords_in};
use super::{LONG, MASK, SHORTEST, Secret, Secrets, is_distinctive, is_secret, known_mut, names};
use std::path::Path;

/// Adds a variable that this process does not have itself, if its name or its value shows a secret.
pub fn learn(name: &str, value: &str) {
    known_mut().add_variable(name, value);
}

/// Adds a variable that is declared as a secret, whatever its name is.
pub fn learn_declared(name: &str, value: &str) {
    known_mut().add_secret_variable(name, value);
}

/// Adds a file or folder that is declared as the secret `name`. `text` is empty if the file cannot be read as text.
pub fn learn_file(name: &str, path: &Path, text: &str) {
    let origin = format!("the secret {}", identifier(name));
    let mut all = known_mut();
    all.files.insert(path.display().to_string());
    for part in [text].into_iter().chain(text.lines()) {
        all.add_value(&origin, part.trim(), MASK);
    }
    all.add_passwords(&origin, text);
}

/// Adds the passwords in a file of settings. `origin` describes that file, as in `the Compose file`.
pub fn learn_settings(origin: &str, text: &str) {
    let mut all = known_mut();
    for line in text.lines().filter(|line| !line.trim_start().starts_with('#')) {
        all.add_passwords(origin, line);
    }
}

/// Adds the passwords in the words of a command.
pub fn learn_command(words: &[String]) {
    known_mut().add_command(words);
}

fn identifier(name: &str) -> String {
    name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
}

/// Whether a text only refers to a password, or is the result of redacting one.
fn is_placeholder(text: &str) -> bool {
    text.starts_with("${")
        || text.strip_prefix('$').is_some_and(|name| name == identifier(name).to_ascii_uppercase())
        || text == MASK
}

/// The text as it is, and in JSON, in HTML and in the quotes of a shell.
fn spellings(text: &str) -> [String; 5] {
    let json = |text: &str| {
        text.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n").replace('\r', r"\r").replace('\t', r"\t")
    };
    let html = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;");
    let shell = text.replace('\'', r"'\''");
    [text.to_owned(), json(text), html, json(&shell), shell]
}

impl Secrets {
    pub(super) fn add_variable(&mut self, name: &str, value: &str) {
        if is_secret(name, value) {
            self.add_secret_variable(name, value);
        }
    }

    fn add_secret_variable(&mut self, name: &str, value: &str) {
        let name = identifier(name);
        let origin = format!("the variable {name}");
        self.add_value(&origin, value.trim(), &format!("${name}"));
        self.add_passwords(&origin, value);
        // Output is filtered line by line.
        for line in value.lines().map(str::trim).filter(|line| line.len() >= LONG) {
            self.add_value(&origin, line, MASK);
        }
    }

    pub(super) fn add_command(&mut self, words: &[String]) {
        const ORIGIN: &str = "a password in the command";
        let is_secret_flag =
            |word: &str| word.starts_with('-') && !word.contains('=') && names::is_secret_setting(word);

        // A word can be a line for a shell, with words of its own.
        let of_lines = words.iter().filter(|word| word.contains(' ')).filter_map(|line| shlex::split(line));
        for words in of_lines.chain([words.to_vec()]) {
            for (index, word) in words.iter().enumerate() {
                self.add_passwords(ORIGIN, word);
                let follows_flag = index > 0 && is_secret_flag(&words[index - 1]);
                if follows_flag && !word.starts_with('-') && !is_placeholder(word) && !Path::new(word).exists() {
                    self.add_value(ORIGIN, word, MASK);
                }
            }
        }
    }

    fn add_passwords(&mut self, origin: &str, text: &str) {
        for password in passwords_in(text).into_iter().filter(|password| !is_placeholder(password.text)) {
            let start = password.text.as_ptr().addr() - text.as_ptr().addr();
            let lead = match password.setting_at {
                Some(at) => &text[at..start],
                None => text[..start].rsplit([' ', '"', '\'', '=']).next().unwrap_or_default(),
            };
            // In a property, `;`, `&` and spaces are part of the value.
            let is_property = password.is_bare && password.setting_at.is_some_and(|at| text[..at].trim().is_empty());
            let rest_of_line = is_property.then(|| text[start..].lines().next().unwrap_or_default().trim_end());

            for value in rest_of_line.into_iter().chain([password.text]) {
                self.add_value(origin, value, MASK);
                // An ordinary word is still recognized after the name of its setting, or in its URL.
                if !lead.is_empty() && !is_distinctive(password.text) {
                    self.add_spellings(origin, &format!("{lead}{value}"), &format!("{lead}{MASK}"), true);
                }
            }
        }
    }

    fn add_value(&mut self, origin: &str, value: &str, replacement: &str) {
        if value.len() >= SHORTEST && !forms::is_switch(value) {
            self.add_spellings(origin, value, replacement, is_distinctive(value));
        }
    }

    fn add_spellings(&mut self, origin: &str, text: &str, replacement: &str, is_distinctive: bool) {
        for (spelling, replacement) in spellings(text).into_iter().zip(spellings(replacement)) {
            self.insert(Secret { spelling, replacement, origin: origin.to_owned(), is_distinctive });
        }
    }
}
