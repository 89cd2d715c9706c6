//! A connection with TLS, with the same interface as one without.

use broker_env::{Completion, Connection, File, ReadHalf, StreamReader, StreamWriter, WriteHalf};
use bytes::{Buf, Bytes, BytesMut};
use std::collections::VecDeque;
use std::io::{self, BufRead, IoSlice, Write};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

/// The most that a peer may send in a handshake.
const MAX_HANDSHAKE_BYTES: usize = 256 << 10;
/// The most that is encrypted at once.
const CHUNK: usize = 128 << 10;

type Shared = Arc<Mutex<rustls::Connection>>;

fn lock(tls: &Shared) -> MutexGuard<'_, rustls::Connection> {
    tls.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Completes the handshake. Also returns the peer's certificate.
pub(crate) async fn secure(
    mut tls: rustls::Connection,
    plain: Connection,
) -> io::Result<(Connection, Option<Vec<u8>>)> {
    let Connection { mut reader, mut writer, peer, local } = plain;
    let (mut arrived, mut total) = (BytesMut::new(), 0);
    tls.set_buffer_limit(None);
    loop {
        writer.write(outgoing(&mut tls, 0)?).await?;
        if !tls.is_handshaking() {
            break;
        }
        if arrived.is_empty() && reader.read(&mut arrived).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        match feed(&mut tls, &mut arrived) {
            Ok(count) if total + count <= MAX_HANDSHAKE_BYTES => total += count,
            Ok(_) => return Err(io::Error::new(io::ErrorKind::InvalidData, "the handshake is too large")),
            Err(error) => {
                // The alert names the reason.
                let _ = writer.write(outgoing(&mut tls, 0)?).await;
                return Err(error);
            }
        }
    }
    let certificate = tls.peer_certificates().and_then(|chain| chain.first()).map(|own| own.to_vec());
    let tls = Arc::new(Mutex::new(tls));
    let reader = ReadHalf(Box::new(Reader { tls: tls.clone(), inner: reader, arrived }));
    let writer = WriteHalf(Box::new(Writer { tls, inner: writer, unsent: VecDeque::new(), taken: 0, reading: None }));
    Ok((Connection { reader, writer, peer, local }, certificate))
}

/// Decrypts some of the bytes that have arrived, and returns their number.
fn feed(tls: &mut rustls::Connection, arrived: &mut BytesMut) -> io::Result<usize> {
    let count = tls.read_tls(&mut &arrived[..])?;
    arrived.advance(count);
    tls.process_new_packets().map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    // It takes nothing after the peer has ended the stream.
    if count == 0 { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(count) }
}

fn outgoing(tls: &mut rustls::Connection, expected: usize) -> io::Result<Bytes> {
    let mut bytes = Vec::with_capacity(expected + expected / 64);
    while tls.wants_write() {
        tls.write_tls(&mut bytes)?;
    }
    Ok(bytes.into())
}

struct Reader {
    tls: Shared,
    inner: ReadHalf,
    arrived: BytesMut,
}

impl StreamReader for Reader {
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut BytesMut) -> Poll<io::Result<usize>> {
        let (mut tls, before) = (lock(&self.tls), into.len());
        loop {
            let mut plain = tls.reader();
            match plain.fill_buf() {
                Ok([]) => return Poll::Ready(Ok(into.len() - before)),
                Ok(chunk) => {
                    into.extend_from_slice(chunk);
                    let count = chunk.len();
                    plain.consume(count);
                }
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Poll::Ready(Err(error)),
                Err(_) if !self.arrived.is_empty() => drop(feed(&mut tls, &mut self.arrived)?),
                Err(_) if into.len() > before => return Poll::Ready(Ok(into.len() - before)),
                Err(_) => {
                    // Frames have lengths, so an end without TLS's own notice hides nothing.
                    if ready!(self.inner.0.poll_read(cx, &mut self.arrived))? == 0 {
                        return Poll::Ready(Ok(0));
                    }
                }
            }
        }
    }
}

/// Reports bytes as written only when their ciphertext is in the send buffer, because the interface has no flush.
struct Writer {
    tls: Shared,
    inner: WriteHalf,
    unsent: VecDeque<Bytes>,
    /// The number of the caller's bytes that `unsent` stands for.
    taken: usize,
    reading: Option<Completion<Bytes>>,
}

impl Writer {
    fn encrypt<'a>(&mut self, parts: impl Iterator<Item = &'a Bytes>) -> io::Result<()> {
        let mut room = CHUNK;
        let fitting = parts.map_while(|part| {
            let count = (room > 0).then(|| part.len().min(room))?;
            room -= count;
            Some(IoSlice::new(&part[..count]))
        });
        let (slices, mut tls) = (fitting.collect::<Vec<_>>(), lock(&self.tls));
        self.taken = tls.writer().write_vectored(&slices)?;
        self.unsent.push_back(outgoing(&mut tls, self.taken)?);
        Ok(())
    }

    fn poll_sent(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        while self.unsent.iter().any(|bytes| !bytes.is_empty()) {
            ready!(self.inner.0.poll_write(cx, &mut self.unsent))?;
        }
        self.unsent.clear();
        Poll::Ready(Ok(std::mem::take(&mut self.taken)))
    }
}

impl StreamWriter for Writer {
    fn poll_write(&mut self, cx: &mut Context<'_>, from: &mut VecDeque<Bytes>) -> Poll<io::Result<usize>> {
        if self.taken == 0 {
            self.encrypt(from.iter())?;
        }
        let count = ready!(self.poll_sent(cx))?;
        let mut left = count;
        while let Some(whole) = from.pop_front_if(|first| first.len() <= left) {
            left -= whole.len();
        }
        if let Some(first) = from.front_mut() {
            first.advance(left);
        }
        Poll::Ready(Ok(count))
    }

    fn poll_shutdown(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        lock(&self.tls).send_close_notify();
        self.unsent.push_back(outgoing(&mut lock(&self.tls), 0)?);
        ready!(self.poll_sent(cx))?;
        self.inner.0.poll_shutdown(cx)
    }

    fn poll_send_file(
        &mut self,
        cx: &mut Context<'_>,
        file: &Arc<dyn File>,
        position: u64,
        len: usize,
    ) -> Poll<io::Result<usize>> {
        if self.taken == 0 {
            let reading = self.reading.get_or_insert_with(|| file.read_at(position, len.min(CHUNK)));
            let read = ready!(Pin::new(reading).poll(cx));
            self.reading = None;
            self.encrypt([&read?].into_iter())?;
        }
        self.poll_sent(cx)
    }

    fn set_corked(&mut self, corked: bool) -> io::Result<()> {
        self.inner.0.set_corked(corked)
    }
}
