//! Tiered storage (KIP-405): which segments are in the object store, and what a replica does about them.
//!
//! Replicas roll at different offsets, so the segments of two leaders overlap. After an unclean election, they even have different
//! records at one offset. A segment therefore counts for a replica only as far as their leader epochs agree. Unlike Kafka, a replica
//! does not remember how far it is copied: each decision starts from the epochs, so a truncation cannot leave a stale offset.

mod segments;
mod tiers;

pub use segments::{Piece, RemoteLog, RemoteSegment};
pub use tiers::Tiers;

use super::{LeaderEpochCache, ProducerState};
use broker_types::Offset;

/// What a replica needs of the records that it has only in the store.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Prefix {
    /// The first one begins at the log start.
    pub epochs: LeaderEpochCache,
    /// The local start.
    pub end: Offset,
    /// As of `end`.
    pub producers: ProducerState,
}
