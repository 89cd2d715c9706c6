//! Keeps the world at the pace of the real clock, and passes everything between it and the real world.

use super::events::{Addresses, Event, Reply};
use super::process::Process;
use super::sockets::{self, Socket};
use super::{Service, control};
use crate::outside::{Exchange, Grant, Input, Order, Output, Stop};
use broker_types::NodeId;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until, timeout_at};

/// After this long without traffic, the gate also sleeps that long, and the world catches up afterwards.
const IDLE: Duration = Duration::from_millis(20);
/// How long an idle gate sleeps while no client is connected, so that nobody waits for a response.
const UNVISITED: Duration = Duration::from_millis(100);
/// How far the world may be ahead, so that a request need not wait for the next real millisecond.
const LEAD: Duration = Duration::from_millis(3);
/// A world that is later than this gives the time up. Otherwise a busy machine would end sessions.
const MAX_LAG: Duration = Duration::from_millis(200);

pub(super) struct Gate<'a> {
    service: &'a Service,
    addresses: &'a Addresses,
    ready: &'a dyn Fn(&Addresses),
    events: (UnboundedSender<Event>, UnboundedReceiver<Event>),
    sockets: BTreeMap<u64, Socket>,
    replies: BTreeMap<u64, Reply>,
    /// The last number of a connection or a control request.
    last_id: u64,
    process: Option<Process>,
    /// A tick, and its real time.
    anchor: (u64, Instant),
    last_traffic: Instant,
    /// `None` once the run was told to stop.
    deadline: Option<Instant>,
    given_up: Duration,
}

impl<'a> Gate<'a> {
    pub(super) fn new(service: &'a Service, addresses: &'a Addresses, ready: &'a dyn Fn(&Addresses)) -> Self {
        let now = Instant::now();
        Gate {
            service,
            addresses,
            ready,
            events: unbounded_channel(),
            sockets: BTreeMap::new(),
            replies: BTreeMap::new(),
            last_id: 0,
            process: None,
            anchor: (0, now),
            last_traffic: now,
            deadline: None,
            given_up: Duration::ZERO,
        }
    }

    /// Runs until the world needs it no more. Returns the time that the world gave up.
    pub(super) async fn run(
        mut self,
        listeners: Vec<TcpListener>,
        control: control::Server,
        mut from_world: UnboundedReceiver<Exchange>,
        to_world: std::sync::mpsc::Sender<Grant>,
    ) -> Duration {
        for (broker, listener) in (1..).map(NodeId).zip(listeners) {
            tokio::spawn(sockets::accept(listener, broker, self.events.0.clone()));
        }
        tokio::spawn(control.run(self.events.0.clone()));
        while let Some(Exchange { tick, outputs, has_skipped }) = from_world.recv().await {
            outputs.into_iter().for_each(|output| self.execute(output));
            if has_skipped {
                self.anchor = (tick, Instant::now());
            }
            let _ = to_world.send(self.wait(tick).await);
        }
        // The response to the request that stopped the run may still be on its way.
        tokio::time::sleep(LEAD).await;
        self.given_up
    }

    fn execute(&mut self, output: Output) {
        match output {
            Output::Ready => {
                (self.ready)(self.addresses);
                let now = Instant::now();
                (self.anchor, self.deadline) = ((0, now), Some(now + self.service.time_limit));
            }
            Output::Frame(id, frame) => {
                self.last_traffic = Instant::now();
                if self.sockets.get(&id).is_some_and(|socket| !socket.send(frame)) {
                    self.sockets.remove(&id);
                    let _ = self.events.0.send(Event::Input(Input::Close(id)));
                }
            }
            Output::Taken(id, bytes) => self.sockets.get(&id).into_iter().for_each(|socket| socket.taken(bytes)),
            Output::Close(id) => drop(self.sockets.remove(&id)),
            Output::Answer(id, answer) => drop(self.replies.remove(&id).map(|reply| reply.send(answer))),
            Output::Order(order) => match (&self.service.command, order) {
                (Some(command), Order::Start) => self.process = command.start(self.addresses, &self.events.0),
                _ => self.process.iter().for_each(|process| process.obey(order)),
            },
        }
    }

    /// Waits until the real time of `tick`, or until there is something for the world.
    async fn wait(&mut self, tick: u64) -> Grant {
        let now = Instant::now();
        let mut due = self.anchor.1 + Duration::from_millis(tick - self.anchor.0);
        if now > due + MAX_LAG {
            self.given_up += now - due;
            (self.anchor, due) = ((tick, now), now);
        }
        let is_idle = now > self.last_traffic + IDLE;
        let nap = if self.sockets.is_empty() && self.replies.is_empty() { UNVISITED } else { IDLE };
        let latest = if is_idle { due + nap } else { due - LEAD / 2 };
        let mut grant = Grant::default();
        if latest <= now {
            // The tasks of the sockets share this thread.
            tokio::task::yield_now().await;
        } else if let Ok(Some(event)) = timeout_at(latest, self.events.1.recv()).await {
            self.take(event, &mut grant);
            if due > Instant::now() + LEAD {
                sleep_until(due - LEAD).await;
            }
        }
        while let Ok(event) = self.events.1.try_recv() {
            self.take(event, &mut grant);
        }
        let now = Instant::now();
        let is_asked = self.service.signal.load(Ordering::Relaxed) != 0;
        if self.deadline.take_if(|deadline| is_asked || *deadline <= now).is_some() {
            grant.inputs.push(Input::Stop(if is_asked { Stop::Asked } else { Stop::TimeLimit }));
        }
        if !grant.inputs.is_empty() {
            self.last_traffic = now;
        }
        grant.until = self.anchor.0 + u64::try_from((now - self.anchor.1).as_millis()).unwrap_or(0);
        grant
    }

    fn take(&mut self, event: Event, grant: &mut Grant) {
        self.last_id += u64::from(!matches!(event, Event::Input(_)));
        let id = self.last_id;
        match event {
            Event::Accepted(..) if self.sockets.len() >= sockets::MAX_CONNECTIONS => {}
            Event::Accepted(broker, stream) => {
                self.sockets.insert(id, Socket::new(id, stream, self.events.0.clone()));
                grant.inputs.push(Input::Open(id, broker));
            }
            Event::Input(input) => grant.inputs.push(input),
            Event::Step(step, reply) => {
                self.replies.insert(id, reply);
                grant.inputs.push(Input::Step(id, step));
            }
            Event::Query(query, reply) => {
                self.replies.insert(id, reply);
                grant.queries.push((id, query));
            }
        }
    }
}
