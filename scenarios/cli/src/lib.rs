//! The commands of `trial`.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

pub mod arguments;
pub mod commands;
mod inputs;
pub mod lessons;
