//! One log without its bytes.
//!
//! - [`LogOffsets`]: where the log starts, ends and is committed
//! - [`LeaderEpochCache`]: which leader wrote which part (KIP-101, KIP-279, KIP-320)
//! - [`ProducerState`]: the last batches of each idempotent producer (KIP-98, KIP-360)
//!
//! [`LogState`] contains the three, so that each append, truncation and restart changes them together. [`Retention`] and
//! [`compaction`] decide which records are removed, and [`remote`] which are in an object store.

pub mod compaction;
mod leader_epoch_cache;
mod offsets;
mod producer_state;
pub mod remote;
mod retention;
mod state;

pub use leader_epoch_cache::{EpochEntry, LeaderEpochCache};
pub use offsets::{Ends, LogOffsets, ReadLimit};
pub use producer_state::{
    AppendOrigin, BatchRecord, ProducerEntry, ProducerSnapshotRow, ProducerState, SequenceCheck, WINDOW,
};
pub use retention::{Retention, SegmentFacts};
pub use state::{LogState, RecoveredLog, Truncation};
