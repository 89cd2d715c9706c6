//! Transactions, and processing with exactly-once semantics.

pub(crate) mod compacted;
pub(crate) mod conservation;
pub(crate) mod fencing;
pub(crate) mod final_reads;
pub(crate) mod order;
pub(crate) mod transform;
pub(crate) mod visibility;
