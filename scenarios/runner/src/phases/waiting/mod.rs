//! What the phases wait for, and the limits that end a wait.

pub(crate) mod client_deadlines;
pub(crate) mod progress;
pub(crate) mod replica_sync;
pub(crate) mod work_budget;
