//! Runs campaigns, generates their scenarios, and shrinks their failures.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

pub mod baseline;
pub mod engine;
pub mod plan;
pub mod record;
pub mod shrink;
pub mod sources;
mod steps;
pub mod swarm;
