//! Commands that `trial` prints for the user to paste into a shell.

use std::fmt::Write as _;
use std::path::Path;

/// The words that start this program again: `cargo trial` if it was started through the alias of a checkout, otherwise `trial`.
pub fn program() -> &'static str {
    // Cargo names the package to the program that it runs. A test passes that on, and also the path that only tests get.
    let run_by_cargo = std::env::var_os("CARGO_MANIFEST_DIR")
        .is_some_and(|dir| Path::new(env!("CARGO_MANIFEST_DIR")).parent() == Some(dir.as_ref()));
    let run_by_test = std::env::var_os("CARGO_BIN_EXE_trial").is_some();
    let built_by_alias = || std::env::current_exe().is_ok_and(|path| path.ends_with("debug/trial"));
    if run_by_cargo && !run_by_test && built_by_alias() { "cargo trial" } else { "trial" }
}

/// Returns `word` as one word of a POSIX shell, in quotes if it needs them.
///
/// Control characters are written as `$'\033'`, so the result is one line that cannot control a terminal.
/// The crate `shlex` leaves them as they are.
pub fn quote(word: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "_-+=.,:/@%".contains(c);
    // zsh replaces `=name` with the path of a program.
    if !word.is_empty() && !word.starts_with('=') && word.chars().all(plain) {
        return word.to_owned();
    }
    // `##` starts commands of CI servers, which are escaped when they are printed.
    if !word.contains(char::is_control) && !word.contains("##") {
        return format!("'{}'", word.replace('\'', r"'\''"));
    }
    let mut quoted = "$'".to_owned();
    for byte in word.bytes() {
        if byte == b' ' || plain(char::from(byte)) {
            quoted.push(char::from(byte));
        } else {
            let _ = write!(quoted, "\\{byte:03o}");
        }
    }
    quoted + "'"
}

/// Like [`quote`]. A path that would be read as a flag gets `./` in front.
pub fn quote_path(path: impl AsRef<Path>) -> String {
    let text = path.as_ref().to_string_lossy();
    if text.starts_with('-') { quote(&format!("./{text}")) } else { quote(&text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shell_reads_a_quoted_word_back_unchanged() {
        for word in ["", "a b", "it's", "$(echo x)`echo y`", "*", "~", "a;b", "\\", "é\u{1b}[2J'\n::error::1"] {
            let quoted = quote(word);
            assert!(!quoted.contains(char::is_control), "{quoted:?}");
            let script = format!("printf '<%s>' {quoted}");
            let output = std::process::Command::new("bash").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), format!("<{word}>"));
        }
    }

    #[test]
    fn ordinary_words_get_no_quotes() {
        assert_eq!(quote("min.insync.replicas=2"), "min.insync.replicas=2");
        assert_eq!(quote_path("runs/a-1"), "runs/a-1");
        assert_eq!(quote_path("-a.toml"), "./-a.toml");
    }
}
