//! Runs one scenario: the cluster, its faults, its workloads and the verdict.

pub mod black_box;
#[cfg(unix)]
pub mod clock;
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
pub mod workloads;
