//! Looks for failures in many runs, and makes them small.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

pub mod corpus;
mod delays;
mod delta;
mod disks;
pub mod explore;

pub mod fixes;
pub mod hunt;
pub mod mutants;
pub mod rerun;
pub mod shrink;
mod steps;
pub mod swarm;
pub mod verify;
