//! Marks in scenario files.

use crate::suggestions;
use broker_types::Mark;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

/// A mark named in a scenario file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct NamedMark(pub Mark);

impl FromStr for NamedMark {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(mark) = Mark::ALL.iter().find(|mark| mark.name() == text) {
            return Ok(NamedMark(*mark));
        }
        let names = Mark::ALL.iter().map(|mark| mark.name());
        Err(format!(
            "unknown coverage point `{}`; {}{}",
            suggestions::shortened(text),
            suggestions::did_you_mean(text, names.clone()),
            suggestions::expected(names)
        ))
    }
}

impl fmt::Display for NamedMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Serialize for NamedMark {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.0.name())
    }
}

impl JsonSchema for NamedMark {
    fn schema_name() -> Cow<'static, str> {
        "Mark".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let names: Vec<&str> = Mark::ALL.iter().map(|mark| mark.name()).collect();
        json_schema!({ "description": "A rare event that a run can reach.", "enum": names })
    }
}
