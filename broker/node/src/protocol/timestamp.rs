//! The special timestamps of ListOffsets.

/// The end of the log, for the reader's isolation level.
pub(crate) const LATEST: i64 = -1;
/// The start of the log.
pub(crate) const EARLIEST: i64 = -2;
/// The record with the largest timestamp (KIP-734).
pub(crate) const MAX: i64 = -3;
/// The start of the log on this broker's disk (KIP-405). The same as `EARLIEST` without tiered storage.
pub(crate) const EARLIEST_LOCAL: i64 = -4;
/// The end of the part in tiered storage (KIP-1005).
pub(crate) const LATEST_TIERED: i64 = -5;
/// The start of the part that will be copied to tiered storage (KIP-1023).
pub(crate) const EARLIEST_PENDING_UPLOAD: i64 = -6;
