//! Network connections.

use crate::{Completion, File};
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// A node's network.
pub trait Network: Send + Sync {
    /// Listens on `host`:`port`. Port 0 selects a free port. Errors: `AddrInUse`, `AddrNotAvailable`.
    fn listen(&self, host: &str, port: u16) -> Completion<Box<dyn Listener>>;

    /// Opens a connection. Errors: `ConnectionRefused` (no listener), `TimedOut` (no response), `NotFound` (unknown
    /// host). The timeout can be long: callers should set their own deadline.
    fn connect(&self, host: &str, port: u16) -> Completion<Connection>;
}

/// Accepts incoming connections. Dropping it stops listening, but keeps accepted connections open.
pub trait Listener: Send {
    /// The next connection.
    fn poll_accept(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Accepted>>;
    /// The address of the listener, with the selected port.
    fn local_addr(&self) -> SocketAddr;
}

impl dyn Listener {
    /// Waits for the next connection.
    ///
    /// # Errors
    /// Temporary errors, such as too many open files. The caller can try again later.
    pub async fn accept(&mut self) -> io::Result<Accepted> {
        std::future::poll_fn(|cx| self.poll_accept(cx)).await
    }
}

/// An accepted connection.
pub type Accepted = Connection;

/// An established connection.
pub struct Connection {
    /// Reads from the peer.
    pub reader: ReadHalf,
    /// Writes to the peer. The connection closes when both halves are dropped. As in TCP, it is reset if unread data is
    /// left.
    pub writer: WriteHalf,
    /// The peer's address.
    pub peer: SocketAddr,
    /// Our address.
    pub local: SocketAddr,
}

/// The implementation of a [`ReadHalf`].
pub trait StreamReader: Send {
    /// Appends the bytes that have arrived, at most a few hundred KiB, to `into` and returns their number. 0 means the
    /// end of the stream. Errors: `ConnectionReset`, `TimedOut`.
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut BytesMut) -> Poll<io::Result<usize>>;
}

/// The implementation of a [`WriteHalf`].
pub trait StreamWriter: Send {
    /// Moves bytes from the front of `from` to the send buffer and returns their number. Pending while the send buffer
    /// is full. Errors: `ConnectionReset`, `BrokenPipe`.
    fn poll_write(&mut self, cx: &mut Context<'_>, from: &mut VecDeque<Bytes>) -> Poll<io::Result<usize>>;
    /// Ends the stream to the peer. The other direction stays open (half-close).
    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>;
    /// Sends `len` bytes of `file` from `position`, with sendfile if possible. Returns how many bytes this call moved
    /// to the send buffer. 0 with `len > 0` means that the file is too short.
    fn poll_send_file(
        &mut self,
        cx: &mut Context<'_>,
        file: &Arc<dyn File>,
        position: u64,
        len: usize,
    ) -> Poll<io::Result<usize>>;
    /// While corked, the stream may hold back a packet that is not full, so that several writes share it (`TCP_CORK`).
    ///
    /// # Errors
    /// Those of the socket.
    fn set_corked(&mut self, _corked: bool) -> io::Result<()> {
        Ok(())
    }
    /// Makes a simulated connection act like a socket of Linux with these options. Its bytes then arrive packet by packet.
    fn act_like_linux(&mut self, _timeouts: TcpTimeouts) {}
    /// Makes a simulated connection end with a reset when it is closed.
    fn reset_on_close(&mut self) {}
}

/// When a socket gives up on a peer that does not answer.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct TcpTimeouts {
    /// `None` if an idle connection is never probed.
    pub keep_alive: Option<KeepAlive>,
    /// `TCP_USER_TIMEOUT`. `None` for the default of the system.
    pub unacknowledged: Option<Duration>,
}

/// How an idle connection is probed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeepAlive {
    /// The time from the last packet to the first probe.
    pub idle: Duration,
    /// The time between probes that get no answer.
    pub interval: Duration,
    /// The number of such probes that end the connection.
    pub probes: u32,
}

/// Reads from a connection.
pub struct ReadHalf(pub Box<dyn StreamReader>);

/// Writes to a connection.
pub struct WriteHalf(pub Box<dyn StreamWriter>);

impl ReadHalf {
    /// Waits for bytes and appends them to `into`. `Ok(0)` means the end of the stream.
    ///
    /// # Errors
    /// See [`StreamReader::poll_read`].
    pub async fn read(&mut self, into: &mut BytesMut) -> io::Result<usize> {
        std::future::poll_fn(|cx| self.0.poll_read(cx, into)).await
    }
}

impl WriteHalf {
    /// Waits until all bytes of `from` are in the send buffer. `from` is then empty.
    ///
    /// # Errors
    /// See [`StreamWriter::poll_write`].
    pub async fn write_all(&mut self, from: &mut VecDeque<Bytes>) -> io::Result<()> {
        loop {
            while from.front().is_some_and(Bytes::is_empty) {
                from.pop_front();
            }
            if from.is_empty() {
                return Ok(());
            }
            std::future::poll_fn(|cx| self.0.poll_write(cx, from)).await?;
        }
    }

    /// Waits until all `bytes` are in the send buffer.
    ///
    /// # Errors
    /// See [`StreamWriter::poll_write`].
    pub async fn write(&mut self, bytes: Bytes) -> io::Result<()> {
        self.write_all(&mut VecDeque::from([bytes])).await
    }

    /// Waits until `len` bytes of `file` from `position` are in the send buffer.
    ///
    /// # Errors
    /// See [`StreamWriter::poll_send_file`]. `UnexpectedEof` if the file is too short.
    pub async fn send_file(&mut self, file: &Arc<dyn File>, mut position: u64, mut len: usize) -> io::Result<()> {
        while len > 0 {
            let sent = std::future::poll_fn(|cx| self.0.poll_send_file(cx, file, position, len)).await?;
            if sent == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            position += sent as u64;
            len -= sent;
        }
        Ok(())
    }

    /// Ends the stream to the peer: see [`StreamWriter::poll_shutdown`].
    ///
    /// # Errors
    /// See [`StreamWriter::poll_write`].
    pub async fn shutdown(&mut self) -> io::Result<()> {
        std::future::poll_fn(|cx| self.0.poll_shutdown(cx)).await
    }
}
