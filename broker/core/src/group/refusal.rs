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

/// Why a request is refused, for the client and its logs.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Refusal(pub(super) ErrorCode, pub(super) String);

pub(super) fn refuse<T>(error: ErrorCode, message: impl Into<String>) -> Result<T, Refusal> {
    Err(Refusal(error, message.into()))
}

impl Refusal {
    pub(super) fn response(self, request: &Request) -> Response {
        let (mut response, message) = (refused(request, self.0), Some(self.1.into()));
        match &mut response {
            Response::ConsumerGroupHeartbeat(body) => body.error_message = message,
            Response::ShareGroupHeartbeat(body) => body.error_message = message,
            Response::StreamsGroupHeartbeat(body) => body.error_message = message,
            Response::AlterShareGroupOffsets(body) => body.error_message = message,
            Response::DeleteShareGroupOffsets(body) => body.error_message = message,
            Response::ShareGroupDescribe(body) => {
                body.groups.iter_mut().for_each(|group| group.error_message.clone_from(&message));
            }
            Response::StreamsGroupDescribe(body) => {
                body.groups.iter_mut().for_each(|group| group.error_message.clone_from(&message));
            }
            _ => {}
        }
        response
    }
}
