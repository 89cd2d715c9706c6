//! Keeps the world at the pace of the real clock, and passes everything between it and the real world.

use super::events::{Addresses, Event, Reply, Time};
use super::process::{Process, start_check};
use super::sockets::{self, Socket};
use super::{Service, control};
use crate::connection::authentication::{Authenticator, MAX_CONNECTIONS};
use crate::{CHECK_TIME, Exchange, Grant, Input, Order, Output, Stop};
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use serde_json::json;
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{Instant, sleep_until, timeout_at};

/// After this long without traffic, the event loop also sleeps that long, and the world catches up afterwards.
const IDLE: Duration = Duration::from_millis(20);
/// How long an idle event loop sleeps if no client is connected and no control request is open.
const UNVISITED: Duration = Duration::from_millis(100);
/// How far the world may be ahead, so that a request need not wait for the next real millisecond.
const LEAD: Duration = Duration::from_millis(3);
/// A world that is later than this gives the time up. Otherwise a busy machine would end sessions.
const MAX_LAG: Duration = Duration::from_millis(200);
/// A paused world runs this many ticks for a step, because the runner looks for steps only every 20 ms.
const STEP_TICKS: u64 = 25;

pub(super) struct EventLoop<'a> {
    service: &'a Service,
    addresses: &'a Addresses,
    ready: &'a dyn Fn(&Addresses),
    events: (UnboundedSender<Event>, UnboundedReceiver<Event>),
    sockets: LeanMap<u64, Socket>,
    replies: LeanMap<u64, Reply>,
    /// The last number of a connection or a control request.
    last_id: u64,
    process: Option<Process>,
    check: Option<Process>,
    /// A tick, and its real time.
    anchor: (u64, Instant),
    last_traffic: Instant,
    /// The time limit. `None` before the cluster is ready, and after the event loop has sent [`Input::Stop`].
    deadline: Option<Instant>,
    /// The tick at which time stands still.
    pause: Option<u64>,
    given_up: Duration,
}

impl<'a> EventLoop<'a> {
    pub(super) fn new(service: &'a Service, addresses: &'a Addresses, ready: &'a dyn Fn(&Addresses)) -> Self {
        let now = Instant::now();
        EventLoop {
            service,
            addresses,
            ready,
            events: unbounded_channel(),
            sockets: LeanMap::new(),
            replies: LeanMap::new(),
            last_id: 0,
            process: None,
            check: None,
            anchor: (0, now),
            last_traffic: now,
            deadline: None,
            pause: None,
            given_up: Duration::ZERO,
        }
    }

    /// Runs until the world needs it no more. Returns the time that the world gave up.
    pub(super) async fn run(
        mut self,
        listeners: Vec<TcpListener>,
        authenticator: Arc<Authenticator>,
        control: control::Server,
        mut from_world: UnboundedReceiver<Exchange>,
        to_world: std::sync::mpsc::Sender<Grant>,
    ) -> Duration {
        for (broker, listener) in (1..).map(NodeId).zip(listeners) {
            tokio::spawn(sockets::accept(listener, authenticator.clone(), broker, self.events.0.clone()));
        }
        tokio::spawn(control.run(self.events.0.clone()));
        while let Some(Exchange { tick, outputs, has_skipped }) = from_world.recv().await {
            outputs.into_iter().for_each(|output| self.execute(output));
            if has_skipped {
                self.anchor = (tick, Instant::now());
            }
            let is_paused = self.pause.is_some_and(|pause| tick >= pause);
            let _ = to_world.send(if is_paused { self.hold(tick).await } else { self.wait(tick).await });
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
                (self.anchor, self.deadline) =
                    ((0, now), Some(now + self.service.time_limit + self.service.goal.feeding_time()));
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
            Output::Answer(id, mut answer) => {
                if let Some(state) = answer.as_mut().ok().filter(|state| state.get("time_ms").is_some()) {
                    state["paused"] = self.pause.is_some().into();
                }
                drop(self.replies.remove(&id).map(|reply| reply.send(answer)));
            }
            Output::Order(1, Order::Start) => {
                // The check has its own limit of time.
                self.deadline = self.deadline.map(|_| Instant::now() + 2 * CHECK_TIME);
                self.check =
                    self.service.check.as_ref().and_then(|line| start_check(line, self.addresses, &self.events.0));
            }
            Output::Order(1, order) => self.check.iter().for_each(|process| process.apply(order)),
            Output::Order(_, order) => match (&self.service.command, order) {
                (Some(command), Order::Start) => self.process = command.start(self.addresses, &self.events.0),
                _ => self.process.iter().for_each(|process| process.apply(order)),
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
            self.take(event, tick, &mut grant);
            if due > Instant::now() + LEAD {
                sleep_until(due - LEAD).await;
            }
        }
        self.complete(tick, grant)
    }

    /// Waits for an event while the time stands still.
    async fn hold(&mut self, tick: u64) -> Grant {
        let mut grant = Grant::default();
        if let Ok(Some(event)) = timeout_at(Instant::now() + UNVISITED, self.events.1.recv()).await {
            self.take(event, tick, &mut grant);
        }
        self.anchor = (tick, Instant::now());
        self.complete(tick, grant)
    }

    /// Adds all other events to a grant, and its end.
    fn complete(&mut self, tick: u64, mut grant: Grant) -> Grant {
        while let Ok(event) = self.events.1.try_recv() {
            self.take(event, tick, &mut grant);
        }
        let now = Instant::now();
        let is_asked = self.service.signal.load(Ordering::Relaxed) != 0;
        if self.deadline.take_if(|deadline| is_asked || *deadline <= now).is_some() {
            grant.inputs.push(Input::Stop(if is_asked { Stop::Asked } else { Stop::TimeLimit }));
        }
        if !grant.inputs.is_empty() {
            self.last_traffic = now;
        }
        // A client, or the end of the run, cannot wait.
        if grant.inputs.iter().any(|input| !matches!(input, Input::Step(..))) {
            self.pause = None;
        }
        let due = self.anchor.0 + u64::try_from((now - self.anchor.1).as_millis()).unwrap_or(0);
        grant.until = due.min(self.pause.unwrap_or(u64::MAX));
        grant.holds = grant.inputs.is_empty() && self.pause.is_some_and(|pause| tick >= pause);
        grant
    }

    fn set_time(&mut self, time: Time, tick: u64) -> Result<(), String> {
        self.pause = match time {
            Time::Run => None,
            Time::PauseAfter(_) if self.deadline.is_none() => return Err("the run is ending".to_owned()),
            Time::PauseAfter(_) if !self.sockets.is_empty() => {
                return Err("time cannot stand still while an external client is connected".to_owned());
            }
            Time::PauseAfter(0) => Some(tick),
            Time::PauseAfter(ticks) => Some(self.pause.unwrap_or(0).max(tick).saturating_add(ticks)),
        };
        Ok(())
    }

    fn take(&mut self, event: Event, tick: u64, grant: &mut Grant) {
        self.last_id += u64::from(!matches!(event, Event::Input(_)));
        let id = self.last_id;
        match event {
            Event::Accepted(..) if self.sockets.len() >= MAX_CONNECTIONS => {}
            Event::Accepted(broker, stream) => {
                self.sockets.insert(id, Socket::new(id, *stream, self.events.0.clone()));
                grant.inputs.push(Input::Open(id, broker));
            }
            Event::Input(input) => grant.inputs.push(input),
            Event::Step(step, reply) => {
                self.replies.insert(id, reply);
                self.pause = self.pause.map(|pause| pause.max(tick + STEP_TICKS));
                grant.inputs.push(Input::Step(id, step));
            }
            Event::Time(time, reply) => drop(reply.send(self.set_time(time, tick).map(|()| json!({})))),
            Event::Query(query, reply) => {
                self.replies.insert(id, reply);
                grant.queries.push((id, query));
            }
        }
    }
}
