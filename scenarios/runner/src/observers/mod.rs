//! Reads the files, messages and reports of nodes for the checker and for reports. No observer changes a run.

pub(crate) mod controller_retries;
pub(crate) mod coverage_signals;
pub(crate) mod files;
pub(crate) mod frames;
pub mod node_failures;
pub(crate) mod packet_capture;
pub mod probes;
pub mod trace_encoding;
