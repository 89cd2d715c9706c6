//! An exhaustive search of one partition: three real replicas and the real controller, in every order of events.
//!
//! [`search`] visits all states within its [`Bounds`], breadth first, so the first violation has a shortest trace.
//!
//! - `action.rs` lists what can happen, and which actions count as faults.
//! - `world.rs` applies an action to the drivers in `broker.rs` and `controller.rs`.
//! - `checker.rs` decides whether a state is a violation.
//! - `table.rs` stores each state of a node once, and computes each of its steps once.
//! - `planted.rs` lists the planted bugs that the search must find.

mod action;
mod bounds;
mod broker;
mod checker;
mod controller;
mod hashing;
mod log;
mod planted;
mod report;
mod search;
mod table;
mod trace;
mod world;

pub use bounds::{Bounds, MAX_RECORDS};
pub use planted::{Expectation, PLANTED_BUGS};
pub use report::{Find, Outcome, Report};
pub use search::search;
