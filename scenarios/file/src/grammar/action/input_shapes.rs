//! The arguments of `shape-input`, which gives the input of an application the offsets of a topic in production.

use super::arguments::Arguments;
use crate::grammar::fields::action_body::Body;
use schemars::JsonSchema;
use serde::Serialize;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[schemars(deny_unknown_fields)]
pub struct ShapeInput {
    /// What has happened to the input topics before the application starts.
    pub by: InputShape,
}

/// A reason why the records of a partition do not have the offsets 0, 1, 2 and so on.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum InputShape {
    /// Earlier records were deleted, so each log starts at offset 100.
    Retention,
    /// The log cleaner has removed records, and has left gaps in the first half of each log.
    Compaction,
    /// The records were written in transactions, so commit markers lie between them and after the last record.
    Transactions,
    /// Aborted transactions lie between the records and after the last record.
    Aborts,
}

impl Arguments for ShapeInput {
    fn read(body: &mut Body<'_, '_>) -> Option<Self> {
        use InputShape::*;
        let shapes =
            [("retention", Retention), ("compaction", Compaction), ("transactions", Transactions), ("aborts", Aborts)];
        let by = body.fields.need("by", "name the cause: `by = \"transactions\"`")?.choice(&shapes)?;
        Some(ShapeInput { by })
    }
}

impl InputShape {
    /// Where a log starts after [`InputShape::Retention`].
    pub const LOG_START: i64 = 100;

    /// The shape in a report, after the words `the input has`.
    pub fn phrase(self) -> String {
        match self {
            InputShape::Retention => format!("no offsets below {}, as after retention", Self::LOG_START),
            InputShape::Compaction => "gaps in its offsets from compaction".to_owned(),
            InputShape::Transactions => "commit markers of transactions".to_owned(),
            InputShape::Aborts => "aborted transactions".to_owned(),
        }
    }
}
