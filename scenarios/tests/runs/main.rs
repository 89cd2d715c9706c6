//! Whole runs through the library. They share one program, because each program links all crates again.

mod allowances;
mod edited_histories;
mod fresh_start;
mod groups;
mod moves;
mod phases;
mod request_faults;
mod throttles;
mod workloads;
