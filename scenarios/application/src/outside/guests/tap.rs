//! Turns the bytes that reach a service from another one into events, and lets faults hit them.
//!
//! A message is what arrives together. So "committed, but the answer was lost" needs no knowledge of any protocol.

use crate::outside::Outside;
use broker_env::{Connection, ReadHalf, SharedEnv, StreamReader, Timer};
use bytes::BytesMut;
use futures_util::FutureExt;
use scenarios_file::EventKind;
use scenarios_runner::cluster::events::Happened;
use scenarios_runner::cluster::mailbox::Interference;
use scenarios_runner::workload::Scene;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// How long a message waits, so that the steps at it fire first, and the bridge carries them out.
const TURN_OF_STEPS: Duration = Duration::from_micros(200);
/// How often a message that is held looks whether it may go on.
const POLL: Duration = Duration::from_millis(10);

/// One direction of a connection.
pub(super) struct Way {
    /// The indexes of the client and of the server.
    pub(super) ends: (usize, usize),
    pub(super) is_answer: bool,
    pub(super) world: sim::World,
    /// Of the receiver.
    pub(super) env: SharedEnv,
    pub(super) scene: Scene,
    pub(super) outside: Arc<Outside>,
}

struct Tap {
    way: Way,
    inner: ReadHalf,
    message: BytesMut,
    /// Once it was announced.
    number: Option<u64>,
    wait: Option<Timer>,
}

impl Way {
    pub(super) fn tap(self, connection: Connection) -> Connection {
        let tap = Tap { way: self, inner: connection.reader, message: BytesMut::new(), number: None, wait: None };
        Connection { reader: ReadHalf(Box::new(tap)), ..connection }
    }

    /// Returns the number of a new message, and whether a step waits for messages.
    fn announce(&self) -> (u64, bool) {
        let mut activity = self.outside.activity();
        activity.messages += 1;
        activity.conversations.entry(self.ends).or_default()[usize::from(self.is_answer)] += 1;

        let (from, to) = if self.is_answer { (self.ends.1, self.ends.0) } else { self.ends };
        let event =
            Happened { instance: Some(to), message: Some((activity.messages, from)), ..EventKind::Message.into() };
        (activity.messages, self.scene.shared.events(|events| events.announce(event)))
    }

    /// Whether a fault holds this message. A cut is an error.
    fn is_held(&self, number: u64) -> io::Result<bool> {
        self.scene.shared.mailbox(|mailbox| {
            let mut is_held = false;
            for fault in &mut mailbox.faults {
                if fault.what == Interference::CutAt(number) {
                    fault.hits = 1;
                    return Err(io::ErrorKind::ConnectionReset.into());
                } else if fault.what == Interference::Delay(number) {
                    (fault.hits, is_held) = (1, is_held || fault.ended.is_none());
                }
            }
            Ok(is_held)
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

impl StreamReader for Tap {
    fn poll_read(&mut self, cx: &mut Context<'_>, into: &mut BytesMut) -> Poll<io::Result<usize>> {
        if self.message.is_empty() && ready!(self.inner.0.poll_read(cx, &mut self.message))? == 0 {
            return Poll::Ready(Ok(0));
        }
        loop {
            if let Some(timer) = &mut self.wait {
                ready!(timer.poll_unpin(cx));
            }
            let wait = match self.number {
                None if !self.way.has_schedule() => Some(POLL),
                None => {
                    let (number, is_watched) = self.way.announce();
                    self.number = Some(number);
                    is_watched.then_some(TURN_OF_STEPS)
                }
                Some(number) => self.way.is_held(number)?.then_some(POLL),
            };
            self.wait = wait.map(|time| self.way.env.timer(self.way.env.mono() + time));
            if wait.is_none() {
                let count = self.message.len();
                into.unsplit(self.message.split());
                self.number = None;
                return Poll::Ready(Ok(count));
            }
        }
    }
}
