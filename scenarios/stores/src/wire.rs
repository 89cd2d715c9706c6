//! A connection with a bounded buffer for incoming bytes.

use crate::{Connect, Error, Stream};
use bytes::BytesMut;
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(crate) struct Wire {
    stream: Box<dyn Stream>,
    pub(crate) received: BytesMut,
    max_bytes: u64,
}

/// The largest response to accept if the rows may have `max_bytes`. Encodings and metadata make a response larger than
/// its rows.
pub(crate) fn max_response_bytes(max_bytes: u64) -> usize {
    usize::try_from(max_bytes.saturating_mul(2).saturating_add(64 << 20)).unwrap_or(usize::MAX)
}

impl Wire {
    pub(crate) async fn open(connect: Connect<'_>, max_bytes: u64) -> Result<Self, Error> {
        Ok(Self { stream: connect().await?, received: BytesMut::new(), max_bytes })
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.stream.write_all(bytes).await?;
        Ok(self.stream.flush().await?)
    }

    /// Appends at least one byte to `received`.
    pub(crate) async fn receive(&mut self) -> Result<(), Error> {
        if self.received.len() > max_response_bytes(self.max_bytes) {
            return Err(Error::TooLarge { max_bytes: self.max_bytes });
        }
        self.received.reserve(16 << 10);
        match self.stream.read_buf(&mut self.received).await? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the server closed it").into()),
            _ => Ok(()),
        }
    }

    /// Waits for the next `count` bytes, and leaves them in `received`.
    pub(crate) async fn peek(&mut self, count: usize) -> Result<&[u8], Error> {
        while self.received.len() < count {
            self.receive().await?;
        }
        Ok(&self.received[..count])
    }
}
