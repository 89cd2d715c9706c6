//! A connection to another node. It is opened when needed and sends one request at a time.

use super::deadline::Deadline;
use crate::race::{First, race};
use broker_env::{Connection, Env, SharedEnv};
use broker_security::Connector;
use broker_types::MonoTime;
use broker_wire::frame::next_frame;
use broker_wire::messages::StrBytes;
use broker_wire::messages::convert::text;
use broker_wire::{Request, Response, decode_response, encode_request};
use bytes::{Bytes, BytesMut};
use std::future::ready;
use std::io;
use std::time::Duration;

/// The largest response accepted from a node of the same cluster.
const RESPONSE_MAX_BYTES: usize = 256 << 20;
/// The most that is reserved for a response before its bytes arrive.
const RESERVE_MAX_BYTES: usize = 16 << 20;
/// Reserved beyond a response's end, because a read enlarges a buffer that is almost full.
const SPARE_BYTES: usize = 32 << 10;

/// A node's address and, while there is one, a connection to it.
pub(crate) struct Channel {
    env: SharedEnv,
    connector: Connector,
    client_id: StrBytes,
    host: String,
    port: u16,
    connection: Option<Connection>,
    /// When to replace the connection, because its session ends.
    renew_at: MonoTime,
    /// Whether the peer may have received the last request.
    sent: bool,
    inbound: BytesMut,
    correlation_id: i32,
    deadline: Deadline,
}

impl Channel {
    pub(crate) fn new(env: SharedEnv, connector: &Connector, client_id: String, host: String, port: u16) -> Self {
        Channel {
            deadline: Deadline::never(&*env),
            env,
            connector: connector.clone(),
            renew_at: MonoTime::NEVER,
            client_id: text(&client_id),
            host,
            port,
            connection: None,
            sent: false,
            inbound: BytesMut::new(),
            correlation_id: 0,
        }
    }

    pub(crate) fn leads_to(&self, host: &str, port: u16) -> bool {
        self.host == host && self.port == port
    }

    /// Sends a request and waits at most `timeout` for the response. A new connection gets as much time for each of its round trips: over slow links,
    /// the first request would otherwise always fail. Closes the connection after any failure, so that a late response is not
    /// mistaken for the next one.
    pub(crate) async fn ask(&mut self, version: i16, request: &Request, timeout: Duration) -> io::Result<Response> {
        self.sent = false;
        let error = match self.exchange(version, request, timeout).await {
            Ok(frame) => match decode_response(request.api_key(), version, frame) {
                Ok((correlation_id, response)) if correlation_id == self.correlation_id => return Ok(response),
                Ok(_) => io::ErrorKind::InvalidData.into(),
                Err(error) => invalid(error),
            },
            Err(error) => error,
        };
        self.close();
        Err(error)
    }

    /// Whether the peer may have received the last request, and may act on it although no response came.
    pub(crate) fn was_sent(&self) -> bool {
        self.sent
    }

    pub(crate) fn close(&mut self) {
        self.connection = None;
        self.inbound.clear();
    }

    /// Whether there is a connection that the peer has not closed yet. After a long idle time or a restart of the peer, a
    /// request would otherwise be sent and never answered.
    async fn is_open(&mut self) -> bool {
        let Some(connection) = &mut self.connection else { return false };
        // No request is pending, so the only thing to read is the end of the stream.
        matches!(race(connection.reader.read(&mut self.inbound), ready(())).await, First::Right(()))
    }

    /// Returns the frame of the response.
    async fn exchange(&mut self, version: i16, request: &Request, timeout: Duration) -> io::Result<Bytes> {
        if self.env.mono() >= self.renew_at || !self.is_open().await {
            self.inbound.clear();
            let connecting = self.connector.connect(&*self.env, &self.host, self.port);
            let connected = self.env.until(self.env.mono() + timeout * self.connector.round_trips(), connecting).await;
            let (connection, renew_at) = connected.ok_or(io::ErrorKind::TimedOut)?.inspect_err(|error| {
                if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidData) {
                    tracing::warn!(host = self.host, port = self.port, %error, "TLS or the login has failed");
                }
            })?;
            (self.connection, self.renew_at) = (Some(connection), renew_at);
        }
        let connection = self.connection.as_mut().expect("just connected");
        self.correlation_id = self.correlation_id.wrapping_add(1) & i32::MAX;
        let frame = encode_request(version, self.correlation_id, Some(&self.client_id), request).map_err(invalid)?;
        self.sent = true;
        self.deadline.set(self.env.mono() + timeout);
        match race(round_trip(connection, frame, &mut self.inbound), &mut self.deadline).await {
            First::Left(response) => response,
            First::Right(()) => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

async fn round_trip(connection: &mut Connection, request: Bytes, inbound: &mut BytesMut) -> io::Result<Bytes> {
    connection.writer.write(request).await?;
    loop {
        if let Some(frame) = next_frame(inbound, RESPONSE_MAX_BYTES).map_err(invalid)? {
            return Ok(frame);
        }
        // A buffer that grows with each read copies a large response several times.
        if let Some(length) = inbound.first_chunk().map(|prefix| u32::from_be_bytes(*prefix) as usize) {
            inbound.reserve((length.min(RESERVE_MAX_BYTES) + SPARE_BYTES).saturating_sub(inbound.len()));
        }
        if connection.reader.read(inbound).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

fn invalid(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

/// Pauses between attempts, which double from `first` up to `most`.
#[derive(Clone, Debug)]
pub(crate) struct Backoff {
    first: Duration,
    most: Duration,
    next: Duration,
}

impl Backoff {
    pub(crate) fn new(first: Duration, most: Duration) -> Self {
        Backoff { first, most, next: first }
    }

    pub(crate) fn reset(&mut self) {
        self.next = self.first;
    }

    pub(crate) async fn pause(&mut self, env: &dyn Env) {
        let pause = self.next;
        self.next = (self.next * 2).min(self.most);
        env.timer(MonoTime(env.mono().0) + pause).await;
    }
}
