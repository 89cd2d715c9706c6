//! Decides the faults and operations of a run before it starts.
//!
//! [`resolve`] turns the steps and nemeses of a scenario into a [`Schedule`], a plain list of actions and their times. It can
//! be stored, made smaller, and run again without a nemesis. A role such as `leader(orders-0)` is resolved when its step
//! fires.

mod budget;
mod resolve;
mod schedule;
#[cfg(test)]
mod tests;

pub use resolve::resolve;
pub(crate) use resolve::{MAX_DRAWS, forbidden};
pub use schedule::{Origin, Schedule, ScheduledStep};
