//! Rules for Rust files.

use super::Finding;
use std::collections::BTreeMap;

/// Longer files usually contain more than one idea.
const MAX_LINES: usize = 1000;

/// Words that code in a folder must not contain, with the reason. Comments may contain them.
const BANNED: &[(&str, &[&str], &str)] = &[
    ("", &[concat!("debug_", "assert!"), concat!("debug_", "assert_eq!")], "no build checks it: use `assert!`"),
    ("broker/", &["madsim"], "the broker does not depend on the simulation"),
    ("broker/core/src/", &["std::fs", "std::net", "std::thread", "std::env"], "core does no I/O"),
    ("broker/core/src/", &["Instant", "SystemTime"], "core receives `now` as a parameter"),
    ("broker/core/src/", &["async fn", ".await", "tokio"], "core never waits: results of I/O are inputs"),
    ("broker/core/src/", &["RefCell", "Mutex", "AtomicU", "Cell<"], "state machines have no interior mutability"),
    ("broker/client/src/", &["broker_core", "broker_node"], "broker and client must be independent"),
    (
        "checker/src/",
        &["broker_core", "broker_wire", "broker_node", "broker_client"],
        "the checks must not share code with the broker",
    ),
    (
        "sim/src/",
        &["kafka", "Kafka", "TopicPartition", "Offset", "LeaderEpoch"],
        "the simulated world does not depend on Kafka",
    ),
    ("broker/", &["thread_rng", "rand::random"], "use Env::entropy for random numbers"),
    ("sim/src/", &["thread_rng", "rand::random"], "use a named stream of the seed for random numbers"),
    ("scenarios/", &["thread_rng", "rand::random"], "use a named stream of the seed for random numbers"),
];

pub(super) fn check(file: &str, text: &str, texts: &BTreeMap<String, String>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let declared = declaration(file, texts);
    // Tests may use files and environment variables.
    let is_free = declared == Declared::ForTests || !is_module(file);
    let lines: Vec<&str> = text.lines().collect();
    if lines.len() > MAX_LINES {
        let what = format!("{} lines, and {MAX_LINES} are allowed: split the file", lines.len());
        findings.push(Finding::new(file, 0, what));
    }
    for (index, line) in lines.iter().enumerate() {
        let code = code_of(line);
        let mut find = |what: String| findings.push(Finding::new(file, index + 1, what));
        for (folder, words, why) in BANNED {
            if let Some(word) =
                words.iter().find(|word| !is_free && file.starts_with(folder) && contains_word(code, word))
            {
                find(format!("`{word}`: {why}"));
            }
        }
        let next = lines.get(index + 1).copied().unwrap_or_default();
        if code.contains(concat!("select", "! {")) && !next.contains("biased") {
            find("select without `biased` is not deterministic".to_owned());
        }
        if code.trim() == concat!("#[ign", "ore]") {
            find("give the reason: #[ignore = \"...\"]".to_owned());
        }
    }
    if is_module(file) {
        if !text.trim_start().starts_with("//!") {
            findings.push(Finding::new(file, 1, "missing module documentation: //! ..."));
        }
        if declared == Declared::Nowhere {
            findings.push(Finding::new(file, 0, "no `mod` declares this file"));
        }
    }
    findings
}

/// The line without its comment. A `//` in a string is treated as a comment too, which can only hide findings.
fn code_of(line: &str) -> &str {
    line.split("//").next().unwrap_or_default()
}

/// Whether `code` contains `word`. If `word` begins or ends with a letter, it must not be part of a longer word.
fn contains_word(code: &str, word: &str) -> bool {
    let part = |c: char| c.is_alphanumeric() || c == '_';
    let open_end = word.ends_with('U');
    code.match_indices(word).any(|(at, _)| {
        let before = code[..at].chars().next_back().is_some_and(part) && word.starts_with(part);
        let after = code[at + word.len()..].chars().next().is_some_and(part) && word.ends_with(part) && !open_end;
        !before && !after
    })
}

/// Whether a file is a module that needs documentation, and not a test.
pub(super) fn is_module(file: &str) -> bool {
    file.contains("/src/") && !file.ends_with("/tests.rs") && !file.contains("/tests/")
}

/// How a file is included in its crate.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Declared {
    /// By a `mod` declaration, or as the root of a crate.
    Yes,
    /// By a `mod` declaration with `#[cfg(test)]`.
    ForTests,
    /// Not at all.
    Nowhere,
}

fn declaration(file: &str, texts: &BTreeMap<String, String>) -> Declared {
    let Some((folder, name)) = file.rsplit_once('/') else { return Declared::Yes };
    let name = name.trim_end_matches(".rs");
    if folder.ends_with("/src") && matches!(name, "lib" | "main") || folder.contains("/src/bin") {
        return Declared::Yes;
    }
    // A file is declared in the mod.rs, lib.rs or main.rs of its folder, or in the file with the folder's name. A mod.rs
    // is declared like its folder.
    let (folder, name) = if name == "mod" { folder.rsplit_once('/').unwrap_or((folder, "")) } else { (folder, name) };
    for parent in ["/mod.rs", "/lib.rs", "/main.rs", ".rs"] {
        let parent = format!("{folder}{parent}");
        let Some(text) = texts.get(&parent) else { continue };
        let mut above = "";
        for line in text.lines().map(str::trim) {
            let declares = line.strip_suffix(';').and_then(|line| line.rsplit_once("mod "));
            if declares.is_some_and(|(_, declared)| declared == name) {
                // Submodules of a test module are also tests.
                let parent_is_for_tests = parent != file && declaration(&parent, texts) == Declared::ForTests;
                let for_tests = above.starts_with("#[cfg(") && above.contains("test") || parent_is_for_tests;
                return if for_tests { Declared::ForTests } else { Declared::Yes };
            }
            above = line;
        }
    }
    Declared::Nowhere
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(file: &str, text: &str) -> Vec<String> {
        let texts = BTreeMap::from([
            ("broker/core/src/lib.rs".to_owned(), "//! Lib.\npub mod raft;\nmod one;\n".to_owned()),
            ("broker/core/src/raft.rs".to_owned(), "//! Raft.\n#[cfg(test)]\nmod inner;\n".to_owned()),
        ]);
        check(file, text, &texts).into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn finds_clocks_and_waiting_in_core() {
        let findings = found("broker/core/src/one.rs", "//! One.\nlet now = Instant::now();\nreply.await;\n");
        assert_eq!(findings.len(), 2, "{findings:?}");
    }

    #[test]
    fn ignores_comments() {
        assert_eq!(
            found("broker/core/src/one.rs", "//! No madsim, no tokio.\nlet x = 1; // not an Instant\n"),
            [""; 0]
        );
    }

    #[test]
    fn ignores_banned_words_within_longer_words() {
        assert_eq!(found("broker/core/src/one.rs", "//! One.\nlet InstantaneousRate = 1;\n"), [""; 0]);
        assert_eq!(found("broker/core/src/one.rs", "//! One.\nlet x = AtomicU64::new(1);\n").len(), 1);
    }

    #[test]
    fn finds_missing_module_documentation() {
        assert_eq!(found("broker/core/src/one.rs", "use std::fmt;\n").len(), 1);
    }

    #[test]
    fn finds_files_that_are_not_declared() {
        assert_eq!(found("broker/core/src/two.rs", "//! Two.\n"), ["no `mod` declares this file"]);
        assert_eq!(found("broker/core/src/raft/other.rs", "//! Other.\n").len(), 1);
        assert_eq!(found("broker/core/src/raft/inner.rs", "//! Inner.\n"), [""; 0]);
    }

    #[test]
    fn tests_may_read_the_environment() {
        assert_eq!(
            found("broker/core/src/raft/inner.rs", "//! Inner.\nlet seeds = std::env::var(\"SEEDS\");\n"),
            [""; 0]
        );
        assert_eq!(found("broker/core/src/raft.rs", "//! Raft.\nlet seeds = std::env::var(\"SEEDS\");\n").len(), 1);
    }

    #[test]
    fn finds_long_files() {
        let text = format!("//! Long.\n{}", "\n".repeat(MAX_LINES));
        assert_eq!(found("broker/core/src/one.rs", &text).len(), 1);
    }

    #[test]
    fn finds_a_select_without_biased() {
        let head = concat!("//! One.\ntokio::select", "! {\n");
        assert_eq!(found("broker/server/src/main.rs", &format!("{head}    a = b => {{}}\n")).len(), 1);
        assert_eq!(found("broker/server/src/main.rs", &format!("{head}    biased;\n")), [""; 0]);
    }
}
