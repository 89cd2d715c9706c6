//! Recognizes plain HTTP/1 on a server's connection, and reports the requests that the server accepts.

use crate::processes::owner::{Owner, ResponseBytes};
use broker_env::{File, StreamWriter, TcpTimeouts, WriteHalf};
use bytes::Bytes;
use scenarios_file::ConnectionEnd;
use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

const REPORTED: [&[u8]; 5] = [b"POST /", b"PUT /", b"PATCH /", b"DELETE /", b"GET /"];
const OTHERS: [&[u8]; 2] = [b"HEAD /", b"OPTIONS /"];
/// Only this many bytes of a request or a response are kept.
const MAX_BYTES: usize = 4 << 20;

/// Whether these are the first bytes of a request.
pub fn is_request(message: &[u8]) -> bool {
    REPORTED.iter().chain(&OTHERS).any(|start| message.starts_with(start))
}

/// What the client gets in place of the server's response.
pub(super) fn response(how: ConnectionEnd) -> Option<String> {
    let status = match how {
        ConnectionEnd::Unavailable => "503 Service Unavailable",
        ConnectionEnd::TooManyRequests => "429 Too Many Requests",
        ConnectionEnd::Reset | ConnectionEnd::Close | ConnectionEnd::Silence => return None,
    };
    Some(format!("HTTP/1.1 {status}\r\nretry-after: 1\r\ncontent-length: 0\r\nconnection: close\r\n\r\n"))
}

/// The bytes that the server has received since its last response.
#[derive(Clone, Default)]
pub(super) struct Received(Arc<Mutex<Vec<u8>>>);

impl Received {
    fn lock(&self) -> MutexGuard<'_, Vec<u8>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, bytes: &[u8]) {
        let mut request = self.lock();
        let room = MAX_BYTES - request.len();
        request.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    /// Returns a writer for the server that notices its responses.
    pub(super) fn watch(&self, inner: WriteHalf, owner: Arc<dyn Owner>) -> WriteHalf {
        WriteHalf(Box::new(Responses { inner, received: self.clone(), owner, response: None }))
    }
}

struct Responses {
    inner: WriteHalf,
    received: Received,
    owner: Arc<dyn Owner>,
    /// The response to the last reported request, unless a later response has begun.
    response: Option<ResponseBytes>,
}

impl Responses {
    fn note(&mut self, written: &VecDeque<Bytes>) {
        let start = Vec::from_iter(written.iter().flatten().copied().take("HTTP/1.1 200".len()));
        let Some([_, b' ', status @ ..]) = start.strip_prefix(b"HTTP/1.") else { return };
        let Some(class @ b'2'..=b'5') = status.first() else { return };
        let request = std::mem::take(&mut *self.received.lock());
        if request.is_empty() {
            return;
        }
        self.response = None;
        // A server answers 409 to a request that it already has, and whose response may have been lost.
        if (*class == b'2' || status == b"409") && REPORTED.iter().any(|start| request.starts_with(start)) {
            self.owner.accepted_http_request(request, self.response.insert(ResponseBytes::default()).clone());
        }
    }
}

impl StreamWriter for Responses {
    fn poll_write(&mut self, cx: &mut Context<'_>, from: &mut VecDeque<Bytes>) -> Poll<io::Result<usize>> {
        self.note(from);
        let offered = self.response.as_ref().map(|response| (response, from.clone()));
        let count = ready!(self.inner.0.poll_write(cx, from))?;
        if let Some((response, offered)) = offered {
            let mut response = response.lock().unwrap_or_else(PoisonError::into_inner);
            let room = MAX_BYTES - response.len();
            response.extend(offered.iter().flatten().take(count.min(room)));
        }
        Poll::Ready(Ok(count))
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.inner.0.poll_shutdown(cx)
    }

    fn poll_send_file(
        &mut self,
        cx: &mut Context<'_>,
        file: &Arc<dyn File>,
        position: u64,
        len: usize,
    ) -> Poll<io::Result<usize>> {
        self.inner.0.poll_send_file(cx, file, position, len)
    }

    fn act_like_linux(&mut self, timeouts: TcpTimeouts) {
        self.inner.0.act_like_linux(timeouts);
    }

    fn reset_on_close(&mut self) {
        self.inner.0.reset_on_close();
    }
}
