//! Looks for failures in many runs, and makes them small.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

pub mod baseline;
pub mod engine;
pub mod mutants;
pub mod shrink;
pub mod sources;
