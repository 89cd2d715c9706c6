//! The last value of each key that an application has written.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The last record of a key.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Last {
    pub(crate) key: String,
    /// The id and the beginning of its value.
    pub(crate) value: (u64, String),
}

/// By the topic, and the id of the key. A key that ends with a tombstone is left out.
pub type Results = BTreeMap<(String, u64), Last>;

/// The result without faults, or why there is none.
pub type Reference = Result<Results, String>;
