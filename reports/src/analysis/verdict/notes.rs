//! What a report lists beside its verdict. The terminal, the pages, JSON and JUnit all show this one list.

use crate::text::{counted, wrapped};
use serde::{Deserialize, Serialize};

/// The most notes on the first screen.
pub(crate) const SHOWN: usize = 4;

/// A fact that cannot make a pass wrong. Whatever can is an [`Unverified`](super::waivers::Unverified) requirement.
///
/// In a sorted list, the notes of the first screen come first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(from = "stored::StoredNote")]
pub struct Note {
    pub kind: NoteKind,
    /// A whole sentence. It has no figure of one run, so that a campaign lists it once.
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum NoteKind {
    /// Something that may surprise the user, such as a key that the real cluster ignores too.
    Remark,
    /// A limit of the search, such as a kind of fault that was not drawn. Other runs might find more failures.
    NotSearched,
    /// How the run was set up. The first screen leaves it out.
    Detail,
}

impl NoteKind {
    #[must_use]
    pub fn note(self, text: impl Into<String>) -> Note {
        Note { kind: self, text: text.into() }
    }
}

impl Note {
    pub fn is_detail(&self) -> bool {
        self.kind == NoteKind::Detail
    }

    pub fn line(&self) -> String {
        format!("Note: {}", self.text)
    }
}

/// The lines for a terminal. `rest` is the flag that shows them all, or `None` to show them all here.
#[must_use]
pub fn notes_text(all: &[Note], rest: Option<&str>, indent: usize) -> String {
    let prominent = all.iter().filter(|note| !note.is_detail()).count();
    let shown = if rest.is_some() { prominent.min(SHOWN) } else { all.len() };
    let mut lines: Vec<String> = all[..shown].iter().map(Note::line).collect();

    if let Some(flag) = rest
        && shown < prominent
    {
        lines.push(format!("{flag} lists {}.", counted((all.len() - shown) as u64, "more note")));
    }
    lines.iter().map(|line| wrapped(line, indent) + "\n").collect()
}

/// The field `assumptions` of the published JSON.
#[must_use]
pub fn notes_json<'a>(all: impl IntoIterator<Item = &'a Note>) -> serde_json::Value {
    let entry = |note: &Note| serde_json::json!({ "is_minor": note.is_detail(), "kind": note.kind, "text": note.text });
    all.into_iter().map(entry).collect()
}

/// Reads a note of any release. Timelines, shards and the specs of runs all contain notes.
mod stored {
    use super::{Note, NoteKind};
    use serde::Deserialize;

    #[derive(Deserialize)]
    pub(super) struct StoredNote {
        /// Releases up to 0.6.0 left such a note off the first screen.
        #[serde(default)]
        is_minor: bool,
        kind: StoredKind,
        text: String,
    }

    #[derive(Deserialize)]
    #[serde(rename_all = "kebab-case")]
    enum StoredKind {
        #[serde(alias = "unknown", alias = "ignored", alias = "default", alias = "setting")]
        Remark,
        NotSearched,
        Detail,
    }

    impl From<StoredNote> for Note {
        fn from(StoredNote { is_minor, kind, text }: StoredNote) -> Self {
            let kind = match kind {
                StoredKind::NotSearched => NoteKind::NotSearched,
                StoredKind::Remark if !is_minor => NoteKind::Remark,
                StoredKind::Remark | StoredKind::Detail => NoteKind::Detail,
            };
            kind.note(text)
        }
    }
}
