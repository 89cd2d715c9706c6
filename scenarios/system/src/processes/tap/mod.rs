//! Turns the bytes that reach a service from another one into events, and lets faults hit them.
//!
//! A message is what arrives together. So "committed, but the answer was lost" needs no knowledge of any protocol.

mod broken;
mod http;

pub use http::is_request as is_http_request;

use super::owner::Owner;
use crate::log::SharedLog;
use broken::Breaker;
use broker_env::{Completion, Connection, ReadHalf, SharedEnv, StreamReader, Timer};
use bytes::BytesMut;
use futures_util::FutureExt;
use scenarios_file::{BreakConnection, ConnectionEnd, EventKind, MessagePoint};
use scenarios_runner::cluster::mailbox::Interference;
use scenarios_runner::cluster::state::events::Happened;
use scenarios_runner::workloads::Scene;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// How long a message waits, so that the steps at it fire first, and the bridge carries them out.
const TURN_OF_STEPS: Duration = Duration::from_micros(200);
/// How often a message that is held looks whether it may go on.
const POLL: Duration = Duration::from_millis(10);
/// The seconds that Linux waits for an answer to each SYN, before `connect` fails.
const SYN_TIMEOUTS: [u64; 7] = [1, 2, 4, 8, 16, 32, 64];

/// The most bytes that are kept of a client's first messages, and the most connections to one port for which they are.
const OPENING_BYTES: usize = 4096;
const MAX_OPENINGS: usize = 16;

/// One direction of a connection.
pub(crate) struct Way {
    /// The indexes of the client and of the server.
    pub(crate) ends: (usize, usize),
    pub(crate) is_answer: bool,
    pub(crate) world: sim::World,
    /// Of the receiver.
    pub(crate) env: SharedEnv,
    pub(crate) scene: Scene,
    pub(crate) log: SharedLog,
    /// Of the receiver.
    pub(crate) owner: Arc<dyn Owner>,
}

/// What the faults do with a message now.
enum Fate {
    Arrives,
    Waits,
    /// The first half of the message arrives, and the rest waits.
    IsSplit,
    /// This many of its bytes arrive before the connection ends.
    Breaks(ConnectionEnd, usize),
}

struct Tap {
    way: Way,
    /// `None` after a fault has broken the connection.
    inner: Option<ReadHalf>,
    breaker: Breaker,
    message: BytesMut,
    /// Once it was announced.
    number: Option<u64>,
    wait: Option<Timer>,
    /// Whether the connection carries HTTP requests. `None` before its first message.
    is_http: Option<bool>,
    received: http::Received,
    /// The server's port, and the index of this connection among its [`crate::log::ProcessLog::openings`].
    port: u16,
    opening: Option<usize>,
}

impl Way {
    /// Opens a connection to a port of the server's host, unless a fault keeps new connections from the server.
    pub(crate) fn connect(self, host: String, port: u16) -> Completion<Connection> {
        let (guest, completion) = Completion::pending();
        let env = self.env.clone();
        env.spawn("connect", Box::pin(async move { guest.complete(self.dial(&host, port).await) }));
        completion
    }

    async fn dial(self, host: &str, port: u16) -> io::Result<Connection> {
        for seconds in SYN_TIMEOUTS {
            if self.is_hit_by(Interference::IgnoreConnections) {
                self.env.sleep(Duration::from_secs(seconds)).await;
            } else if self.is_hit_by(Interference::RefuseConnections) {
                return Err(ErrorKind::ConnectionRefused.into());
            } else {
                let connection = self.env.network().connect(host, port).await?;
                return Ok(self.tap(connection));
            }
        }
        Err(ErrorKind::TimedOut.into())
    }

    /// Whether the server has this fault now. If so, that counts as an effect of the fault.
    fn is_hit_by(&self, what: Interference) -> bool {
        self.scene.shared.mailbox(|mailbox| {
            let fault = mailbox.active().find(|fault| fault.what == what && fault.instance == self.ends.1);
            fault.map(|fault| fault.hits += 1).is_some()
        })
    }

    pub(crate) fn tap(self, connection: Connection) -> Connection {
        let (breaker, mut writer) = Breaker::new(self.env.clone(), connection.writer);
        let received = http::Received::default();
        if !self.is_answer {
            writer = received.watch(writer, self.owner.clone());
        }
        let inner = Some(connection.reader);
        let message = BytesMut::new();
        let port = connection.local.port();
        let tap = Tap {
            way: self,
            inner,
            breaker,
            message,
            number: None,
            wait: None,
            is_http: None,
            received,
            port,
            opening: None,
        };
        Connection { reader: ReadHalf(Box::new(tap)), writer, ..connection }
    }

    /// Returns the number of a new message, and whether a step waits for messages.
    fn announce(&self) -> (u64, bool) {
        let number = self.log.with(|log| {
            log.conversations.entry(self.ends).or_default()[usize::from(self.is_answer)] += 1;
            log.messages += 1;
            log.messages
        });

        let (from, to) = if self.is_answer { (self.ends.1, self.ends.0) } else { self.ends };
        let event = Happened { instance: Some(to), message: Some((number, from)), ..EventKind::Message.into() };
        (number, self.scene.shared.events(|events| events.announce(event)))
    }

    /// Applies the faults to the `length` undelivered bytes of a message. A single byte has no middle.
    fn fate(&self, number: u64, length: usize, is_http: bool) -> Fate {
        self.scene.shared.mailbox(|mailbox| {
            let mut is_held = false;
            for fault in &mut mailbox.faults {
                match fault.what {
                    Interference::Break(message, BreakConnection { how, at, .. }) if message == number => {
                        let count = match at {
                            _ if http::response(how).is_some() && !is_http => continue,
                            MessagePoint::Middle if length < 2 => continue,
                            MessagePoint::Middle => length / 2,
                            MessagePoint::End => length,
                            _ => 0,
                        };
                        fault.hits = 1;
                        return Fate::Breaks(how, count);
                    }
                    Interference::Split(message) if message == number && fault.hits > 0 => {
                        is_held |= fault.ended.is_none();
                    }
                    Interference::Split(message) if message == number && length >= 2 => {
                        fault.hits = 1;
                        return Fate::IsSplit;
                    }
                    Interference::Delay(message) if message == number => {
                        fault.hits = 1;
                        is_held |= fault.ended.is_none();
                    }
                    _ => {}
                }
            }
            if is_held { Fate::Waits } else { Fate::Arrives }
        })
    }

    /// The first message starts the schedule, like the first connection to a broker.
    fn has_schedule(&self) -> bool {
        self.scene.shared.mailbox(|mailbox| {
            mailbox.first_contact.get_or_insert(self.world.now());
            mailbox.has_schedule
        })
    }
}

impl Tap {
    fn wait_for(&mut self, time: Duration) {
        self.wait = Some(self.way.env.timer(self.way.env.mono() + time));
    }

    /// Keeps the first bytes that the server receives.
    fn add_to_opening(&mut self, count: usize) {
        self.way.log.with(|log| {
            let all = log.openings.entry((self.way.ends.1, self.port)).or_default();
            let index = *self.opening.get_or_insert(all.len());
            if index == all.len() && index < MAX_OPENINGS {
                all.push(Vec::new());
            }
            if let Some(opening) = all.get_mut(index) {
                opening.extend_from_slice(&self.message[..count.min(OPENING_BYTES - opening.len())]);
            }
        });
    }

    fn deliver(&mut self, count: usize, into: &mut BytesMut) -> Poll<io::Result<usize>> {
        if !self.way.is_answer {
            self.add_to_opening(count);
        }
        if self.is_http == Some(true) {
            self.received.add(&self.message[..count]);
        }
        into.unsplit(self.message.split_to(count));
        if self.message.is_empty() {
            self.number = None;
        }
        Poll::Ready(Ok(count))
    }
}

impl StreamReader for Tap {
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut BytesMut) -> Poll<io::Result<usize>> {
        loop {
            if let Some(timer) = &mut self.wait {
                ready!(timer.poll_unpin(cx));
                self.wait = None;
            }
            let Some(inner) = &mut self.inner else { return self.breaker.poll_end(cx) };
            if self.message.is_empty() && ready!(inner.0.poll_read(cx, &mut self.message))? == 0 {
                return Poll::Ready(Ok(0));
            }

            let length = self.message.len();
            let is_http = *self.is_http.get_or_insert_with(|| !self.way.is_answer && http::is_request(&self.message));
            match self.number.map(|number| self.way.fate(number, length, is_http)) {
                None if !self.way.has_schedule() => self.wait_for(POLL),
                None => {
                    let (number, is_watched) = self.way.announce();
                    self.number = Some(number);
                    self.way.log.with(|log| log.http_conversations.extend(is_http.then_some(self.way.ends)));
                    if is_watched {
                        self.wait_for(TURN_OF_STEPS);
                    }
                }
                Some(Fate::Arrives) => return self.deliver(length, into),
                Some(Fate::Waits) => self.wait_for(POLL),
                Some(Fate::IsSplit) => return self.deliver(length / 2, into),
                Some(Fate::Breaks(how, count)) => {
                    let reader = self.inner.take();
                    match (http::response(how), reader) {
                        (Some(response), Some(reader)) => self.breaker.respond(response, reader),
                        // The reader has to outlive the writer.
                        (_, _reader) => self.breaker.disconnect(how),
                    }
                    if count > 0 {
                        // The receiver can read these bytes before it notices the end.
                        self.wait_for(TURN_OF_STEPS);
                        return self.deliver(count, into);
                    }
                }
            }
        }
    }
}
