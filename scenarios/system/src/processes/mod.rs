//! Runs the members of a deployment as guests, and connects them to each other.

pub mod environment;
pub mod host_names;
pub mod owner;
pub mod process;
mod tap;

pub use tap::is_http_request;

/// Reads until the connection ends.
pub async fn discard_rest(reader: &mut broker_env::ReadHalf) {
    while reader.read(&mut bytes::BytesMut::new()).await.is_ok_and(|count| count > 0) {}
}
