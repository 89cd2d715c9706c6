//! The commands of `trial`.

#[macro_use]
extern crate scenarios_program;

pub mod cli;
pub mod commands;
pub mod lessons;
