//! What the command line has changed in a scenario.

use checker::Requirements;
use reports::{Note, NoteKind, Unverified};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The verdict of a run names where it differs from this.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Given {
    /// The settings of the cluster that `--config` describes. All others have Kafka's defaults.
    pub described: Option<BTreeMap<String, String>>,
    #[serde(rename = "assumptions")]
    pub notes: Vec<Note>,
    /// Where each run differs from the user's files or from `--set`.
    #[serde(default)]
    pub requirements: Requirements,
    #[serde(default)]
    pub unknown: Vec<UnknownSetting>,
}

impl Given {
    pub fn add(&mut self, effect: &SetEffect) {
        let sentence = format!("With --set, {effect}.");
        match effect {
            SetEffect::AsInKafka(_) => self.notes.push(NoteKind::Remark.note(sentence)),
            SetEffect::NotSimulated { key, .. } => self.requirements.add(Unverified::Setting.of(key, &sentence)),
        }
    }
}

/// An effect of `--set` that the user may not expect, as a clause.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SetEffect {
    /// A real system with this setting would behave in the same way.
    AsInKafka(String),
    /// The run lacks the value where a real system would use it.
    NotSimulated { key: String, clause: String },
}

impl std::fmt::Display for SetEffect {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (SetEffect::AsInKafka(clause) | SetEffect::NotSimulated { clause, .. }) = self;
        out.write_str(clause)
    }
}

/// A setting of the real cluster that the user's files do not show. A run that can depend on it is inconclusive.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnknownSetting {
    /// `None` if the files can hide any key.
    pub key: Option<String>,
    /// The cause and the remedy, as sentences.
    pub reason: String,
}
