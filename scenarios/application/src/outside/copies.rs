//! What `--copies` expects: each record of one topic must get into another one, with its key.

mod hints;
mod judge;
mod traces;

pub(super) use judge::{Due, Shortfall};
