//! Messages to the task that hands out records to share groups.

use broker_core::share::leader::{Input, ShareRequest};
use broker_wire::messages::share::ShareFetchResponse;
use bytes::Bytes;
use tokio::sync::oneshot;

/// The largest number of queued messages; senders wait beyond it.
pub(crate) const INBOX: usize = 1024;

#[allow(clippy::large_enum_variant)]
pub(crate) enum ShareMessage {
    Request(ShareRequest, oneshot::Sender<ShareFetchResponse>),
    /// With the bytes of a read.
    Input(Input, Bytes),
}
