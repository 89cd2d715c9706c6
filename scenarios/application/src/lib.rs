//! A user's application as the clients of a run, simulated or in real time.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

pub mod outside;
pub mod serve;
pub mod simulated;
