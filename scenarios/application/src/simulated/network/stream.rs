//! A simulated connection with the traits that client libraries use.

use broker_env::Connection;
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(in crate::simulated) struct Stream {
    connection: Connection,
    unread: BytesMut,
}

impl From<Connection> for Stream {
    fn from(connection: Connection) -> Self {
        Stream { connection, unread: BytesMut::new() }
    }
}

impl AsyncRead for Stream {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Stream { connection, unread } = self.get_mut();
        if unread.is_empty() {
            ready!(connection.reader.0.poll_read(cx, unread))?;
        }
        into.put_slice(&unread.split_to(unread.len().min(into.remaining())));
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.get_mut().connection.writer.0.poll_write(cx, &mut VecDeque::from([Bytes::copy_from_slice(bytes)]))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().connection.writer.0.poll_shutdown(cx)
    }
}
