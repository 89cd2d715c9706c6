//! What Kafka promises to clients, checked on their history and on the state at the end of a run.

pub(crate) mod convergence;
pub(crate) mod exactly_once;
pub(crate) mod fencing;
pub(crate) mod groups;
pub(crate) mod linearizability;
pub(crate) mod lost_write;
pub(crate) mod ordering;
pub(crate) mod progress;
pub(crate) mod shares;
