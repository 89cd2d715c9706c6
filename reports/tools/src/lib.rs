//! The output that a command writes once, after all its runs: the reports of campaigns, the comparison of two runs, and
//! exports to other tools. No run spends time here, so the `dev` profile does not optimize this crate.

pub mod campaign;
pub mod diff;
pub mod export;
mod known_bugs;
pub mod verify;
