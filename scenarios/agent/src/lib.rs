//! The user's Java, and the agent that runs in it. The agent's source is in `java/`, and docs/AGENT.md is its manual.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

mod cache;
mod jar;
mod java;
pub mod maven;

pub use cache::cache;
pub use jar::jar;
pub use java::{Java, in_path};
