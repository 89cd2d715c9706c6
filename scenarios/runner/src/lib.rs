//! Runs one scenario: the cluster, its faults, its workloads and the verdict.

// Its macros for printing do not panic on a closed pipe.
#[cfg_attr(unix, macro_use)]
extern crate scenarios_program;

#[cfg(unix)]
pub mod bench;
pub mod black_box;
pub mod cluster;
pub mod declared;
pub mod faults;
pub mod fixes;
pub mod history;
pub mod logs;
pub mod node_names;
pub mod observers;
pub mod partition_rules;
pub mod phases;
pub mod planted_bugs;
mod rounds;
mod scenario_size;
pub mod time_limits;
#[cfg(unix)]
pub mod torture;
pub mod workloads;
