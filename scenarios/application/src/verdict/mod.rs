//! The checks of an application, and the explanations of its failures.

mod copies;
mod diagnosis;
pub(crate) mod finished;
pub(crate) mod outcome;
mod requirements;
mod summary;
pub(crate) mod user_check;

/// The requirement that a check looks at what an application has done with its input.
pub const RESULT: &str = "result";
