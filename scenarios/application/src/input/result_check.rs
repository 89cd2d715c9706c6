//! The checks that compare the result of an application with its input. [`crate::verdict`] has their algorithms.

use super::expected::Expected;
use super::last_values::Reference;
use std::sync::Arc;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ResultCheck {
    Copies(Copies),
    Destinations(Destinations),
    SameResult(SameResult),
}

/// How often each input must arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
}

/// `--copies`: each record of the feed must get into another topic, with its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Copies {
    /// A copy may be in any of these topics.
    pub outputs: Vec<String>,
    pub guarantee: Guarantee,
    /// `--changes-values`: the copies of a key are counted, even if each has the value of a record.
    pub changes_values: bool,
}

/// The default check: each input must reach the topics, tables and endpoints that it reaches without faults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Destinations {
    /// `--expect`. Without it, only tables must not get an input twice.
    pub guarantee: Option<Guarantee>,
    /// Where the input has to arrive, or why that is unknown. `None` in the fault-free runs that find it.
    pub expected: Option<Result<Arc<Expected>, String>>,
}

/// `--expect same-result`: each key must end with the value that it has without faults.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SameResult {
    /// The topics to compare. Empty for all that the application writes.
    pub outputs: Vec<String>,
    /// `None` in the fault-free runs that find it.
    pub reference: Option<Reference>,
}

impl ResultCheck {
    /// Whether the check learns what to expect from two runs without faults.
    pub fn needs_fault_free_runs(&self) -> bool {
        match self {
            ResultCheck::Copies(_) => false,
            ResultCheck::Destinations(_) | ResultCheck::SameResult(_) => true,
        }
    }

    /// Whether a correct result can depend on the times, the offsets or the partitions of the input.
    pub(crate) fn needs_unchanged_input(&self) -> bool {
        match self {
            ResultCheck::Copies(_) | ResultCheck::Destinations(_) => false,
            ResultCheck::SameResult(_) => true,
        }
    }

    pub(crate) fn outputs(&self) -> &[String] {
        match self {
            ResultCheck::Copies(Copies { outputs, .. }) | ResultCheck::SameResult(SameResult { outputs, .. }) => {
                outputs
            }
            ResultCheck::Destinations(_) => &[],
        }
    }

    /// The question of a scenario without one. `input` names the topic of the feed.
    pub(crate) fn question(&self, input: &str) -> String {
        match self {
            ResultCheck::Copies(Copies { outputs, guarantee, .. }) => {
                let often = match guarantee {
                    Guarantee::AtLeastOnce => "at least once",
                    Guarantee::ExactlyOnce => "exactly once",
                };
                format!("Does each key of {input} get into {} {often}?", outputs.join(" or "))
            }
            ResultCheck::Destinations(_) => "Does each input have the same results as without faults?".to_owned(),
            ResultCheck::SameResult(_) => "Does each key end with the same value as without faults?".to_owned(),
        }
    }
}
