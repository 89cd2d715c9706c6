//! The one model of the logs, which all checks read.
//!
//! A partition is a tree of batches. A leader epoch and an offset identify a batch, and its parent is the batch before it at its
//! leader. A replica is a path through that tree, and its bounds over time. Deletion and compaction move these bounds, and remove
//! nothing from the tree. A loss is one thing: batches on a leader's path that are not on the path of its successor.
//!
//! The object store is one more holder: each of its segments is a part of a path.
//!
//! The model needs only facts that any Kafka shows in its files and its metadata log: a log was opened, appended to, truncated,
//! shortened or cleaned, its high watermark moved, or its broker changed its role. It judges nothing.

pub(crate) mod coordinator_losses;
pub(crate) mod elections;
pub(crate) mod facts;
pub(crate) mod log;
pub(crate) mod log_model;
pub(crate) mod partition;
pub(crate) mod reach;
pub(crate) mod recent;
pub(crate) mod replica;
pub(crate) mod store;
pub(crate) mod terms;
pub(crate) mod tree;
