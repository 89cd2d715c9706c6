//! What the coordinators of groups and of transactions share when they answer clients.

use crate::authorizer::Rights;
use broker_types::{ErrorCode, MonoTime, WallTime};
use std::sync::Arc;

/// Identifies a request. Chosen by the driver, in ascending order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId(pub u64);

/// The client that sent a request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Client {
    /// `client.id`.
    pub id: Arc<str>,
    /// Its address, with a slash in front.
    pub host: Arc<str>,
    /// Limits the topics that its regular expression matches. `None` for no limit.
    pub rights: Option<Arc<Rights>>,
}

/// The current time on both clocks of the node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Now {
    /// For sessions and timeouts.
    pub mono: MonoTime,
    /// For the timestamps in records, from which offsets and transactional ids expire.
    pub wall: WallTime,
}

/// A request without its body.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Call {
    pub(crate) id: RequestId,
    pub(crate) client: Client,
    /// The version of its API.
    pub(crate) version: i16,
    pub(crate) now: Now,
}

/// The partition of a coordinator's topic that stores a group or a transactional id: Java's hash of its name.
#[must_use]
pub fn partition_of(key: &str, partitions: i32) -> i32 {
    let hash = key.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions.max(1)
}

/// The error for a client after its records were not appended or not committed.
pub(crate) fn after_append(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        // The epoch has changed, the broker stops leading, or its disk has failed.
        _ => ErrorCode::NotCoordinator,
    }
}
