//! Judges histories that were recorded anywhere: registers, stores of strings, and transactions that append to lists.
//!
//! A history has one of Jepsen's formats ([`readers`]). [`check_history`] checks it against a [`Model`] and returns one
//! [`CheckResult`] per check. The parts are public because Kafka's checks use them, too: the search for a linearization
//! ([`linearizability`]) and the search for cycles of transactions ([`cycles`]).

pub mod cycles;
pub mod dependency_graph;
mod facts;
pub mod levels;
pub mod linearizability;
mod list_append;
mod model;
pub mod readers;
mod requirements;
mod verdict;

pub use facts::{Facts, SubjectKind, Symptom};
pub use levels::Level;
pub use model::{Conventions, Model, check_history};
pub use readers::Outcome;
pub use requirements::{Requirement, RequirementKind, Requirements, Status, exit, verdict};
pub use verdict::{AllowedFinding, CheckOutcome, CheckResult, Proof, RecoveryTime, Subject, Verdict, Violation};
