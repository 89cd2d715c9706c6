//! The user's Java, and the agent that runs in it. The agent's source is in `java/`.
//!
//! The agent instruments classes as the JVM loads them, so jars on disk stay unchanged.
//!
//! # Thread delays
//!
//! The agent delays threads at the synchronization operations where [Fray](https://github.com/cmu-pasta/fray) switches
//! them. As in PCT (Burckhardt et al., 2010), a run activates only a few delay points, because most races need only
//! one or two. An active point delays the first threads that pass it, and then progressively fewer. While a node is
//! delayed, the checker sets it no deadlines, and accepts responses that are stale by up to eight maximum delays.
//! docs/APPLICATION-REFERENCE.md describes the scenario steps.
//!
//! # Mutants
//!
//! With `--mutant`, the agent puts a switch at each conditional jump of Kafka's core classes, and at each call whose
//! result is unused. A node reads which switch is set after its warm-up, so all mutants share one JVM snapshot. The
//! other switches report the sides that a run takes. A thread that passes too many switches without waiting ends the
//! run.
//!
//! # Probes
//!
//! A probe reports state that exists only in the memory of an Apache Kafka node. The checker receives these reports in
//! order with the node's disk writes. With `--no-agent`, some facts are inferred from messages, and fewer checks apply.
//!
//! | Probe | Reports |
//! |---|---|
//! | `isr` | each replica's role, the ISR that a leader uses, and the leader's proposals |
//! | `high-watermark` | each change of a high watermark, including that of the metadata log |
//! | `log-end` | the end offset after a truncation; appends are visible in the files |
//! | `log-start` | each change of a log start offset, and whether retention or truncation deletes segments |
//! | `metadata` | the metadata offset that a node has applied, and its partitions |
//! | `directory` | a failed log directory, and each replica that goes offline |
//! | `group-coordinator` | when a coordinator loads or unloads a partition |
//! | `transaction-coordinator` | loads and unloads, and when a transaction's new state takes effect |
//! | `quorum` | a node's role and epoch in the metadata quorum |
//! | `controller` | the offset on which a controller's response is based |
//! | `cleaner` | when the log cleaner selects a log, and which segments it is about to replace |
//! | `replica-state` | a log's offsets, leader epochs and producers after a load or truncation, and every 16 appends |
//! | `offset-commit` | the sender of each accepted offset, with its epoch in the group |
//! | `loaded-groups` | the groups, members and offsets that a coordinator has loaded |
//! | `loaded-transactions` | the transactions that a coordinator has loaded |
//!
//! Before the first run, the agent looks for the methods and fields that each probe needs. If any is missing, that
//! probe's checks are disabled: Kafka 3.6 to 3.9 lack the targets of `group-coordinator`, `quorum` and the last five.
//! Without `isr` or `high-watermark`, no probe is used. A probe that fails during a run makes the run inconclusive.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

mod cache;
mod jar;
mod java;
pub mod maven;

pub use cache::cache;
pub use jar::jar;
pub use java::{Java, in_path};
