//! Runs one scenario: the cluster, its faults, its workloads and the verdict.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

#[cfg(unix)]
pub mod bench;
pub mod cluster;
pub mod cures;
pub mod faults;
pub mod logs;
pub mod nemesis;
pub mod node_names;
pub mod partition_rules;
pub mod planted_bugs;
pub mod recorder;
pub mod run;
pub mod time_limits;
#[cfg(unix)]
pub mod torture;
pub mod workload;
