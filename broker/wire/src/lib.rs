//! Decodes and encodes Kafka's requests, responses and records.
//!
//! - [`frame`]: the length-prefixed frames of a connection.
//! - [`messages`]: every request and response in use, at the versions of [`api_versions`]. Only this module uses the
//!   codec crate.
//! - [`fetch_response`] and [`produce_request`]: two messages that are not encoded into one buffer, because their
//!   records are sent directly from the disk or from the producer's batches.
//! - [`consumer_protocol`]: what consumers exchange through the coordinator of their group.
//! - [`record_batch`]: batches of records as opaque, checked bytes.
//! - [`records`]: the records of Kafka's internal logs.
//!
//! Bytes from a peer never cause a panic, and never an allocation out of proportion to their number. [`WireError`] and
//! [`frame::FrameError`] have a stable reason for metrics.

pub mod consumer_protocol;
pub mod fetch_response;
pub mod frame;
pub mod fuzz;
pub mod messages;
mod murmur2;
pub mod principal;
pub mod produce_request;
pub mod record_batch;
pub mod records;
mod schema;
mod spliced;

pub use frame::next_frame;
pub use messages::api_versions::{self, Listener};
pub use messages::{
    ApiKey, Request, RequestHeader, Response, WireError, decode_request, decode_response, encode_request,
    encode_response,
};
pub use murmur2::murmur2;
pub use spliced::Segment;
