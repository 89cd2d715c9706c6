//! The checks of an application, and the explanations of its failures.

mod copies;
pub mod databases;
mod diagnosis;
mod fault_free_runs;
pub(crate) mod finished;
mod requirements;
mod results;
mod same_result;
mod summary;
pub(crate) mod user_check;

/// The requirement that a check looks at what an application has done with its input.
pub const RESULT: &str = "result";
