//! The kinds of campaign. Each is a [`Source`](crate::engine::Source) of runs for the engine.

pub mod corpus;
pub mod crash_points;
pub mod hunt;
mod steps;
pub mod swarm;
pub mod verify;
