//! Responses to requests that fail as a whole.

use broker_types::ErrorCode;
pub(super) use broker_wire::messages::refusal::groups::{join_refused, no_offset, sync_refused};
use broker_wire::{Request, Response};

/// The response to a request about groups when all of it fails with `error`.
///
/// # Panics
///
/// If the request is about something else.
#[must_use]
pub fn refused(request: &Request, error: ErrorCode) -> Response {
    request.refused(error).unwrap_or_else(|| panic!("{} is not a request about groups", request.api_key()))
}
