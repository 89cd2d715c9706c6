//! The two sets of defaults.

use schemars::JsonSchema;
use serde::Serialize;

/// The values of the timers that a file omits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Preset {
    /// The defaults of Kafka and Linux.
    #[default]
    Production,
    /// Timeouts of a few seconds, so that they can expire within a short run.
    Short,
}

/// The index of the workload and the field of each timer that a file omits. This does not make two scenarios different.
#[derive(Clone, Eq, Debug, Default)]
pub struct OmittedTimers(pub(crate) Vec<(usize, &'static str)>);

impl PartialEq for OmittedTimers {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}
