//! A connection in memory, between a guest and the bridge. It takes no time, and its buffers have a limit.

use broker_env::{Connection, File, ReadHalf, StreamReader, StreamWriter, WriteHalf};
use bytes::{Buf, Bytes, BytesMut};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

/// The most bytes that wait in one direction.
const CAPACITY: usize = 256 << 10;

/// One direction.
#[derive(Default)]
struct Pipe {
    bytes: BytesMut,
    /// The writer has shut down, or one of the ends is gone.
    is_closed: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

struct End(Arc<Mutex<Pipe>>);

/// Returns the ends of the client and of the server.
pub(crate) fn pair(client: SocketAddr, server: SocketAddr) -> (Connection, Connection) {
    let (requests, responses) = (Arc::default(), Arc::default());
    let end = |from: &Arc<_>, to: &Arc<_>, local, peer| Connection {
        reader: ReadHalf(Box::new(End(Arc::clone(from)))),
        writer: WriteHalf(Box::new(End(Arc::clone(to)))),
        peer,
        local,
    };
    (end(&responses, &requests, client, server), end(&requests, &responses, server, client))
}

impl End {
    fn lock(&self) -> MutexGuard<'_, Pipe> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn close(&self) {
        let mut pipe = self.lock();
        pipe.is_closed = true;
        pipe.reader.take().into_iter().chain(pipe.writer.take()).for_each(Waker::wake);
    }
}

impl Drop for End {
    fn drop(&mut self) {
        self.close();
    }
}

impl StreamReader for End {
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut BytesMut) -> Poll<io::Result<usize>> {
        let mut pipe = self.lock();
        if pipe.bytes.is_empty() && !pipe.is_closed {
            pipe.reader = Some(cx.waker().clone());
            return Poll::Pending;
        }
        let count = pipe.bytes.len();
        into.extend_from_slice(&pipe.bytes);
        pipe.bytes.clear();
        pipe.writer.take().into_iter().for_each(Waker::wake);
        Poll::Ready(Ok(count))
    }
}

impl StreamWriter for End {
    fn poll_write(&mut self, cx: &mut Context<'_>, from: &mut VecDeque<Bytes>) -> Poll<io::Result<usize>> {
        let mut pipe = self.lock();
        let before = pipe.bytes.len();
        if pipe.is_closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if before == CAPACITY {
            pipe.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        while let Some(first) = from.front_mut().filter(|_| pipe.bytes.len() < CAPACITY) {
            let count = first.len().min(CAPACITY - pipe.bytes.len());
            pipe.bytes.extend_from_slice(&first[..count]);
            first.advance(count);
            from.pop_front_if(|first| first.is_empty());
        }
        pipe.reader.take().into_iter().for_each(Waker::wake);
        Poll::Ready(Ok(pipe.bytes.len() - before))
    }

    fn poll_shutdown(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.close();
        Poll::Ready(Ok(()))
    }

    fn poll_send_file(&mut self, _: &mut Context<'_>, _: &Arc<dyn File>, _: u64, _: usize) -> Poll<io::Result<usize>> {
        Poll::Ready(Err(io::ErrorKind::Unsupported.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_writer_waits_for_the_reader_and_its_last_bytes_come_before_the_end() {
        let (address, cx) = (SocketAddr::from(([127, 0, 0, 1], 1)), &mut Context::from_waker(Waker::noop()));
        let ((mut client, mut server), mut arrived) = (pair(address, address), BytesMut::new());
        let mut unsent = VecDeque::from([Bytes::from(vec![7; CAPACITY + 3])]);
        let mut write = |cx: &mut Context<'_>| client.writer.0.poll_write(cx, &mut unsent).map(Result::unwrap);
        let mut read = |cx: &mut Context<'_>| server.reader.0.poll_read(cx, &mut arrived).map(Result::unwrap);
        assert_eq!([write(cx), write(cx)], [Poll::Ready(CAPACITY), Poll::Pending]);
        assert_eq!([read(cx), read(cx), write(cx)], [Poll::Ready(CAPACITY), Poll::Pending, Poll::Ready(3)]);
        drop(client);
        assert_eq!([read(cx), read(cx)], [Poll::Ready(3), Poll::Ready(0)]);
    }
}
