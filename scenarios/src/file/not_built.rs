//! Words of the grammar that this version cannot run yet.

use super::diagnostics::{Diagnostic, DiagnosticKind};

/// What kind of word it is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum WordKind {
    Action,
    Target,
    Predicate,
    Mark,
}

/// Each word that cannot run yet, and what it needs. Remove the line when that is built: error messages, the JSON schema
/// and the tables of docs/SCENARIO-FILES.md follow.
pub const NOT_BUILT: &[(WordKind, &str, &str)] = &[
    (WordKind::Action, "add-voter", "changes to the metadata quorum"),
    (WordKind::Action, "remove-voter", "changes to the metadata quorum"),
    (WordKind::Action, "add-broker", "changes to the set of brokers"),
    (WordKind::Action, "remove-broker", "changes to the set of brokers"),
];

/// The words of one kind that cannot run yet, each with what it needs.
pub(super) fn not_built(kind: WordKind) -> impl Iterator<Item = (&'static str, &'static str)> {
    NOT_BUILT.iter().filter(move |(known, ..)| *known == kind).map(|(_, word, needs)| (*word, *needs))
}

/// What the word needs, if it cannot run yet.
pub(super) fn missing_for(kind: WordKind, word: &str) -> Option<&'static str> {
    not_built(kind).find(|(known, _)| *known == word).map(|(_, needs)| needs)
}

/// The error about a word that this version cannot run yet.
pub(super) fn not_built_yet(word: &str, needs: &str) -> Diagnostic {
    let message = format!("`{word}` is not built yet");
    Diagnostic::new(DiagnosticKind::Unsupported, None, message).help(format!("it needs {needs}"))
}
