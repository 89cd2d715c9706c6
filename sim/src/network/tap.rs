//! A filter for the bytes that hosts send to each other.

use crate::process::HostId;
use crate::time::SimTime;
use bytes::Bytes;
use std::fmt;
use std::time::Duration;

/// One connection of a run. Ids are never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ConnectionId(pub u64);

impl fmt::Display for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection-{}", self.0)
    }
}

/// One write on a connection.
#[derive(Debug)]
pub struct Sent<'a> {
    /// The time of the write.
    pub at: SimTime,
    /// The connection.
    pub connection: ConnectionId,
    /// The sender.
    pub from: HostId,
    /// The receiver.
    pub to: HostId,
    /// The port that the connection was opened to.
    pub port: u16,
    /// Whether the sender opened the connection.
    pub by_initiator: bool,
    /// The number of bytes that were sent earlier in this direction.
    pub offset: u64,
    /// The bytes. A write can contain a part of a message, or several messages.
    pub bytes: &'a [Bytes],
}

/// What happens to a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TapVerdict {
    /// It is sent as usual.
    Pass,
    /// It arrives this much later. Later writes in the same direction wait behind it.
    Delay(Duration),
    /// It is lost, but later writes arrive. Only useful for a write that consists of whole messages.
    Swallow,
    /// It is lost, and the connection is reset for both ends.
    Reset,
}

/// Decides about every write between two different hosts. The network itself has no notion of a protocol.
///
/// It is called while the network is locked, so it must not use the [`World`](crate::World).
pub trait NetworkTap: Send {
    /// Decides about one write. The network does not record the decision.
    fn on_send(&mut self, sent: &Sent<'_>) -> TapVerdict;

    /// Reports when the write of the last `on_send` arrives. `None` if it is lost, or waits behind a cut link.
    fn on_sent(&mut self, _arrival: Option<SimTime>) {}

    /// Reports that a connection is closed.
    fn on_close(&mut self, _connection: ConnectionId) {}
}
