//! Scenario files, the runner and the command line: the only crate that uses broker, simulator, checker and reports together.

#[macro_use]
mod output;

pub mod apache;
pub mod bench;
pub mod cli;
pub mod cluster;
pub mod commands;
pub mod explore;
pub mod faults;
pub mod file;
mod hunt;
pub mod lessons;
mod logs;
pub mod nemesis;
mod outside;
mod partition_rules;
pub mod planted_bugs;
pub mod recorder;
pub mod rerun;
pub mod run;
mod serve;
mod shell;
mod shrink;
mod simulated;
mod spec;
pub mod swarm;
mod time_limits;
pub mod torture;
pub mod version;
pub mod workload;
