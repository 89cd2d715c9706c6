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

/// A random value of this length may be a credential, whatever its name is.
const LONG_TOKEN: usize = 12;
/// Parts of the names of headers and query parameters with credentials, and of those with other random values.
const CREDENTIALS: [&str; 6] = ["auth", "cookie", "jwt", "session", "signature", "assertion"];
const HARMLESS: [&str; 9] =
    ["idempoten", "request-id", "correlation", "trace", "content-", "accept", "user-agent", "origin", "referer"];

/// A UUID is more often the id of a thing.
fn looks_like_token(word: &str) -> bool {
    let is_uuid = word.len() == 36 && word.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-');
    let longest_part =
        word.split(|letter: char| !letter.is_ascii_alphanumeric()).max_by_key(|part| part.len()).unwrap_or_default();
    word.len() >= LONG_TOKEN
        && !is_uuid
        && longest_part.len() >= 8
        && is_distinctive(longest_part)
        && word.contains(|letter: char| letter.is_ascii_digit())
}

/// Adds the credentials of an HTTP request: those in its headers, its query and its body. `place` says where the user
/// keeps the request.
pub fn learn_request<'a>(place: &str, headers: impl Iterator<Item = (&'a str, &'a str)>, target: &'a str, body: &str) {
    let mut all = known_mut();
    let query =
        target.split_once('?').map_or("", |(_, query)| query).split('&').filter_map(|pair| pair.split_once('='));
    for (name, value) in headers.chain(query) {
        let lower = name.to_ascii_lowercase();
        let is_credential = CREDENTIALS.iter().any(|word| lower.contains(word)) && lower != "author" || lower == "sig";
        let is_harmless = HARMLESS.iter().any(|word| lower.contains(word));
        if !is_harmless && (is_credential || names::is_secret_variable(name) || value.split(' ').any(looks_like_token))
        {
            // A reference finds its secret by the origin and the length.
            let parts = value
                .split([' ', ';'])
                .map(|part| part.split_once('=').filter(|_pair| is_credential).map_or(part, |pair| pair.1));
            for (index, part) in
                [value].into_iter().chain(parts.filter(|part| *part != value && is_distinctive(part))).enumerate()
            {
                let number = if index == 0 { String::new() } else { format!("part {index} of ") };
                all.add_value(&format!("{number}{} in {place}", identifier(name)), part, MASK);
            }
        }
    }
    for (index, password) in passwords_in(body).into_iter().enumerate() {
        all.add_value(&format!("password {} in {place}", index + 1), password.text, MASK);
    }
}

/// The password in `words[index]`, if a short option of a well-known client takes one there.
fn password_of_client(words: &[String], index: usize) -> Option<&str> {
    let word = words[index].as_str();
    let value_of = |flag: &str| {
        // A short option can end a group of them, as in `-su`.
        let is_flag = |before: &str| {
            before == flag || !before.starts_with("--") && before.starts_with('-') && before.ends_with(&flag[1..])
        };
        let is_separate = index > 0 && is_flag(&words[index - 1]);
        if is_separate { Some(word) } else { word.strip_prefix(flag).map(|rest| rest.trim_start_matches('=')) }
    };
    let has_run = |programs: &[&str]| {
        words[..index].iter().any(|word| programs.iter().any(|program| Path::new(word).ends_with(program)))
    };
    let login = ["--user", "--proxy-user", "--auth", "-u", "-U", "-a"]
        .into_iter()
        .find_map(value_of)
        .and_then(|login| login.split_once(':'));
    let password = match login {
        Some((_, password)) if has_run(&["curl", "http", "https", "xh"]) => password,
        _ if has_run(&["mysql", "mariadb", "mysqldump", "mariadb-dump", "mysqladmin"]) => word.strip_prefix("-p")?,
        _ if has_run(&["redis-cli", "valkey-cli"]) => value_of("-a")?,
        _ if has_run(&["mongosh", "mongo", "mongoexport", "cqlsh"]) => value_of("-p")?,
        _ => return None,
    };
    Some(password.trim_end_matches(';')).filter(|password| !is_placeholder(password))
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
                password_of_client(&words, index)
                    .into_iter()
                    .for_each(|password| self.add_value(ORIGIN, password, MASK));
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
