//! Steps: checks that compare what one node does with its own log and metadata at that time. They also hold after a loss.

pub(crate) mod claims;
pub(crate) mod coordinators;
pub(crate) mod exchanges;
pub(crate) mod fault_free;
pub(crate) mod isr;
pub(crate) mod node_state;
pub(crate) mod queries;
pub(crate) mod recovery;
pub(crate) mod removal;
pub(crate) mod replication;
pub(crate) mod restart;
pub(crate) mod shares;
pub(crate) mod stability;
pub(crate) mod storage;
pub(crate) mod tiers;
pub(crate) mod timeouts;
