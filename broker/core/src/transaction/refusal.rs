//! Responses to requests that fail as a whole.

use broker_types::{ErrorCode, TransactionalId};
use broker_wire::messages::ApiKey;
pub(super) use broker_wire::messages::refusal::transactions::{results, undescribed};
use broker_wire::{Request, Response};

/// Why a request is not answered as asked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Refusal {
    Error(ErrorCode),
    /// The request must be decided again when nothing else happens to this transactional id.
    Busy(TransactionalId),
    /// The request must be decided again when there is a producer id.
    NeedsProducerId,
}

impl From<ErrorCode> for Refusal {
    fn from(error: ErrorCode) -> Self {
        Refusal::Error(error)
    }
}

/// The response to a request about transactional ids when all of it fails with `error`.
///
/// # Panics
///
/// If the request is about something else.
#[must_use]
pub fn refused(request: &Request, error: ErrorCode) -> Response {
    request.refused(error).unwrap_or_else(|| panic!("{} is not a request about transactional ids", request.api_key()))
}

/// `error` as clients of this version know it: PRODUCER_FENCED is newer than most APIs.
pub(super) fn in_version(api_key: ApiKey, version: i16, error: ErrorCode) -> ErrorCode {
    let first = match api_key {
        ApiKey::InitProducerId => 4,
        _ => 2,
    };
    match error {
        ErrorCode::ProducerFenced if version < first => ErrorCode::InvalidProducerEpoch,
        error => error,
    }
}
