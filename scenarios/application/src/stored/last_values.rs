//! The reference of `--expect same-result` in recordings up to version 6, and in the options of a command.

use crate::Reference;
use scenarios_results::FinalState;
use scenarios_runner::history::wire::key_id;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The beginning of a key, and the hash and the beginning of its last value.
#[derive(Serialize, Deserialize)]
pub(super) struct Last {
    pub(super) key: String,
    pub(super) value: (u64, String),
}

/// By the topic and the hash of the key, or why the runs without faults had no result.
pub(super) type LastValues = Result<BTreeMap<(String, u64), Last>, String>;

/// Turns each last value into the only record of its key.
pub(super) fn migrate(stored: LastValues) -> Reference {
    let state = stored.and_then(|all| {
        let mut state = FinalState::default();
        for ((topic, key_hash), Last { key, value: (value_hash, value) }) in all {
            if [key_hash, value_hash] != [&key, &value].map(|text| key_id(text.as_bytes())) {
                return Err("this recording has only the beginnings of its long or binary results".to_owned());
            }
            state.add_record(&topic, (Some(key.as_bytes()), Some(value.as_bytes())), []);
        }
        Ok(state)
    });
    Reference::Recorded(state.map(|state| [state.clone(), state]))
}
