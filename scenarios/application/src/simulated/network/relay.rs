//! Makes a guest's connection to the bridge, and the one from there to a broker, act like a single socket.
//!
//! The guest's options reach the connection in the network, and the errors of that reach the guest.

use broker_env::{Connection, File, ReadHalf, StreamReader, StreamWriter, TcpTimeouts, WriteHalf};
use bytes::{Bytes, BytesMut};
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak};
use std::task::{Context, Poll};

/// One half of either connection.
struct Half<T> {
    inner: Arc<Mutex<T>>,
    /// Only the guest's halves have it: the writer in the network.
    onward: Option<Weak<Mutex<WriteHalf>>>,
    /// The first error in the network.
    error: Arc<OnceLock<ErrorKind>>,
}

fn lock<T>(half: &Mutex<T>) -> MutexGuard<'_, T> {
    half.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns both connections again.
pub(crate) fn join(guest: Connection, onward: Connection) -> (Connection, Connection) {
    let error = Arc::default();
    let wrap = |Connection { reader, writer, peer, local }, onward: Option<Weak<_>>| {
        let reader = Half { inner: Arc::new(Mutex::new(reader)), onward: onward.clone(), error: Arc::clone(&error) };
        let writer = Half { inner: Arc::new(Mutex::new(writer)), onward, error: Arc::clone(&error) };
        (
            Arc::downgrade(&writer.inner),
            Connection { reader: ReadHalf(Box::new(reader)), writer: WriteHalf(Box::new(writer)), peer, local },
        )
    };
    let (writer, onward) = wrap(onward, None);
    (wrap(guest, Some(writer)).1, onward)
}

impl<T> Half<T> {
    /// The guest gets the network's error in place of the end of its own connection, and so after the bytes before it.
    fn pass(&self, result: io::Result<usize>) -> io::Result<usize> {
        match (&self.onward, &result) {
            (None, Err(error)) => Err((*self.error.get_or_init(|| error.kind())).into()),
            (Some(_), Ok(0) | Err(_)) => self.error.get().map_or(result, |error| Err((*error).into())),
            _ => result,
        }
    }

    fn in_network(&self) -> Option<Arc<Mutex<WriteHalf>>> {
        self.onward.as_ref()?.upgrade()
    }
}

impl StreamReader for Half<ReadHalf> {
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut BytesMut) -> Poll<io::Result<usize>> {
        lock(&self.inner).0.poll_read(cx, into).map(|result| self.pass(result))
    }
}

impl StreamWriter for Half<WriteHalf> {
    fn poll_write(&mut self, cx: &mut Context<'_>, from: &mut VecDeque<Bytes>) -> Poll<io::Result<usize>> {
        lock(&self.inner).0.poll_write(cx, from).map(|result| self.pass(result))
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        lock(&self.inner).0.poll_shutdown(cx)
    }

    fn poll_send_file(
        &mut self,
        cx: &mut Context<'_>,
        file: &Arc<dyn File>,
        position: u64,
        len: usize,
    ) -> Poll<io::Result<usize>> {
        lock(&self.inner).0.poll_send_file(cx, file, position, len)
    }

    fn act_like_linux(&mut self, timeouts: TcpTimeouts) {
        self.in_network().iter().for_each(|writer| lock(writer).0.act_like_linux(timeouts));
    }

    fn reset_on_close(&mut self) {
        self.in_network().iter().for_each(|writer| lock(writer).0.reset_on_close());
    }
}
