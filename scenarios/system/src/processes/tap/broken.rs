//! What a service's socket does after a fault has broken its connection.
//!
//! The connection in the network ends at once, which the other service notices. This service's socket then acts like
//! a socket of Linux whose peer is gone: the next packet that it sends is answered with a reset.

use broker_env::{File, ReadHalf, SharedEnv, StreamWriter, TcpTimeouts, Timer, WriteHalf};
use broker_types::MonoTime;
use bytes::Bytes;
use futures_util::FutureExt;
use scenarios_file::ConnectionEnd;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

struct Socket {
    /// `None` after the break.
    writer: Option<WriteHalf>,
    /// The time without packets after which the socket sends a keep-alive probe.
    probes_after: Option<Duration>,
    /// The service has sent something after the break.
    has_sent: bool,
    reader: Option<Waker>,
}

/// The writer that the service uses.
struct Writer(Arc<Mutex<Socket>>);

/// The reader's part of the socket.
pub(super) struct Breaker {
    socket: Arc<Mutex<Socket>>,
    env: SharedEnv,
    end: Option<(ConnectionEnd, MonoTime)>,
    probe: Option<Timer>,
}

fn lock(socket: &Mutex<Socket>) -> MutexGuard<'_, Socket> {
    socket.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Socket {
    fn wake_reader(&mut self) {
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    /// Sends a packet after the break. Only the first one seems to work.
    fn send_in_vain(&mut self) -> io::Result<()> {
        self.wake_reader();
        if std::mem::replace(&mut self.has_sent, true) { Err(ErrorKind::BrokenPipe.into()) } else { Ok(()) }
    }
}

impl Breaker {
    /// Also returns the writer that replaces `writer`.
    pub(super) fn new(env: SharedEnv, writer: WriteHalf) -> (Self, WriteHalf) {
        let socket = Socket { writer: Some(writer), probes_after: None, has_sent: false, reader: None };
        let socket = Arc::new(Mutex::new(socket));
        let writer = WriteHalf(Box::new(Writer(socket.clone())));
        (Breaker { socket, env, end: None, probe: None }, writer)
    }

    /// Ends the connection in the network. The caller drops its reader afterwards.
    pub(super) fn disconnect(&mut self, how: ConnectionEnd) {
        self.end = Some((how, self.env.mono()));
        if let Some(mut writer) = lock(&self.socket).writer.take()
            && how != ConnectionEnd::Close
        {
            writer.0.reset_on_close();
        }
    }

    /// Answers in place of the service, which reads the end of the stream. The client can still finish its request.
    pub(super) fn respond(&mut self, response: String, mut reader: ReadHalf) {
        self.end = Some((ConnectionEnd::Close, self.env.mono()));
        let Some(mut writer) = lock(&self.socket).writer.take() else { return };
        let respond = async move {
            if writer.write(response.into()).await.is_ok() {
                let _ = std::future::poll_fn(|cx| writer.0.poll_shutdown(cx)).await;
                crate::processes::discard_rest(&mut reader).await;
            }
        };
        self.env.spawn("response", Box::pin(respond));
    }

    /// The result of a read after [`Breaker::disconnect`].
    pub(super) fn poll_end(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let mut socket = lock(&self.socket);
        match self.end {
            Some((ConnectionEnd::Close, _)) => return Poll::Ready(Ok(0)),
            Some((ConnectionEnd::Silence, since)) if !socket.has_sent => {
                socket.reader = Some(cx.waker().clone());
                let Some(idle) = socket.probes_after else { return Poll::Pending };
                ready!(self.probe.get_or_insert_with(|| self.env.timer(since + idle)).poll_unpin(cx));
            }
            _ => {}
        }
        Poll::Ready(Err(ErrorKind::ConnectionReset.into()))
    }
}

impl StreamWriter for Writer {
    fn poll_write(&mut self, cx: &mut Context<'_>, from: &mut VecDeque<Bytes>) -> Poll<io::Result<usize>> {
        let mut socket = lock(&self.0);
        match &mut socket.writer {
            Some(writer) => writer.0.poll_write(cx, from),
            None => Poll::Ready(socket.send_in_vain().map(|()| from.drain(..).map(|bytes| bytes.len()).sum())),
        }
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = lock(&self.0);
        match &mut socket.writer {
            Some(writer) => writer.0.poll_shutdown(cx),
            None => Poll::Ready(socket.send_in_vain()),
        }
    }

    fn poll_send_file(&mut self, _: &mut Context<'_>, _: &Arc<dyn File>, _: u64, _: usize) -> Poll<io::Result<usize>> {
        Poll::Ready(Err(ErrorKind::Unsupported.into()))
    }

    fn act_like_linux(&mut self, timeouts: TcpTimeouts) {
        let mut socket = lock(&self.0);
        socket.probes_after = timeouts.keep_alive.map(|keep_alive| keep_alive.idle);
        socket.writer.iter_mut().for_each(|writer| writer.0.act_like_linux(timeouts));
        socket.wake_reader();
    }

    fn reset_on_close(&mut self) {
        lock(&self.0).writer.iter_mut().for_each(|writer| writer.0.reset_on_close());
    }
}
