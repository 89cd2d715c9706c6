//! The bridge's loop for guests. It has no ticks: it runs when a connection, a process or a fault wakes it.

use super::{Bridge, LINGER};
use crate::Stop;
use crate::activity::progress::Input;
use crate::connection::link::Link;
use crate::simulated::{Application, Arrival, Guests};
use reports::guests::Downtime;
use reports::guests::ServiceEvent;
use scenarios_runner::cluster::mailbox::Interference;
use scenarios_runner::history::START;
use scenarios_system::{Exit, Role};
use sim::{SimTime, World};
use sim_guest::Failure;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

/// The longest sleep. Time limits and quiet times end without an event.
const REST: Duration = Duration::from_millis(20);
/// The longest sleep while the application is idle and no fault is active. Only quiet times run then.
const IDLE_REST: Duration = Duration::from_millis(200);
/// How long messages wait, so that the steps that wait for them fire first.
const TURN_OF_STEPS: Duration = Duration::from_micros(50);
/// How long an instance that was cut off counts as busy. librdkafka waits up to this long before it connects again.
const RECONNECTING: Duration = Duration::from_secs(10);

/// The most lines about services in a story.
const MAX_EVENTS: usize = 1000;

struct Driver<'a> {
    bridge: &'a mut Bridge,
    guests: Guests,
    application: &'a Application,
    start: SimTime,
    /// The time of the last turn.
    now: SimTime,
    /// The time that counts against the limit.
    used: Duration,
    /// It is added to the limit.
    feeding_time: Duration,
    /// When the last process ended.
    over_since: Option<SimTime>,
}

pub(super) async fn run(bridge: &mut Bridge, application: &Application) {
    let world = bridge.around.world.clone();
    let guests = match Guests::new(&bridge.around, application).await {
        Ok(guests) => guests,
        Err((index, why)) => {
            let notices = &mut bridge.around.clients.activity().processes.notices;
            notices.failure = Some(Failure::CannotStart(application.deployment.members[index].name.clone(), why));
            return notices.failed_instance = Some(index);
        }
    };
    let start = world.now();
    let used = Duration::ZERO;
    let feeding_time = application.options.goal.feeding_time() + application.options.goal.variation.read_at;
    let mut driver = Driver { bridge, guests, application, start, now: start, used, feeding_time, over_since: None };
    while !driver.is_over() {
        std::future::poll_fn(|cx| {
            driver.turn(cx);
            Poll::Ready(())
        })
        .await;
        if !driver.has_events() && !driver.is_over() {
            rest(&world, if driver.bridge.is_idle { IDLE_REST } else { REST }).await;
        }
        if driver.has_events() {
            world.sleep(TURN_OF_STEPS).await;
        }
        let panicked: Vec<Arrival> = driver.guests.panicked(&driver.bridge.around).collect();
        panicked.into_iter().for_each(|arrival| driver.apply(arrival));
    }
}

/// Sleeps until something wakes the task, but at most for `longest`.
async fn rest(world: &World, longest: Duration) {
    let mut timer = std::pin::pin!(world.sleep(longest));
    let mut has_slept = false;
    let poll = |cx: &mut Context<'_>| {
        if std::mem::replace(&mut has_slept, true) { Poll::Ready(()) } else { timer.as_mut().poll(cx) }
    };
    std::future::poll_fn(poll).await;
}

impl Driver<'_> {
    /// Whether the runner has not seen all events yet.
    fn has_events(&self) -> bool {
        self.bridge.around.scene.shared.events(|events| !events.happened.is_empty())
    }

    fn is_over(&self) -> bool {
        self.over_since.is_some_and(|since| self.bridge.links.is_empty() || self.now >= since + LINGER)
    }

    /// Passes messages between the guests and the links, until none moves. Returns whether another service may start.
    fn pass_messages(&mut self, cx: &mut Context<'_>) -> bool {
        loop {
            let arrivals = self.guests.exchange(&self.bridge.around, std::mem::take(&mut self.bridge.outputs), cx);
            let can_start_more = arrivals
                .iter()
                .any(|arrival| matches!(arrival, Arrival::Exited(..) | Arrival::Listens(..) | Arrival::Started { .. }));
            arrivals.into_iter().for_each(|arrival| self.apply(arrival));
            self.bridge.advance_links(cx);
            if self.bridge.outputs.is_empty() || can_start_more || self.has_events() {
                return can_start_more;
            }
        }
    }

    /// Moves everything that can move at this moment.
    fn turn(&mut self, cx: &mut Context<'_>) {
        self.bridge.around.scene.shared.mailbox(|mailbox| mailbox.bridge = Some(cx.waker().clone()));
        let now = self.bridge.around.world.now();
        if !self.is_hindered(Duration::ZERO) {
            self.used += now.since(self.now);
        }
        self.now = now;
        loop {
            self.bridge.follow_faults();
            let can_start_more = self.pass_messages(cx);
            if self.application.deployment.file.is_some() {
                self.watch_services();
            }
            if let Some(why) = self.reason_to_stop() {
                self.bridge.stop(why);
            }
            if self.bridge.outputs.is_empty() && !can_start_more || self.has_events() {
                break;
            }
        }
        if self.bridge.has_ended() {
            self.over_since.get_or_insert(now);
        }
    }

    /// Whether an instance is down or paused, or was cut off less than `afterwards` ago.
    fn is_hindered(&self, afterwards: Duration) -> bool {
        !self.bridge.commands.work()
            || self.bridge.around.scene.shared.mailbox(|mailbox| {
                let mut cuts = mailbox.faults.iter().filter(|fault| fault.what == Interference::Isolate);
                cuts.any(|fault| fault.ended.is_none_or(|end| self.now < end + afterwards))
            })
    }

    fn reason_to_stop(&mut self) -> Option<Stop> {
        let tick = u64::try_from(self.now.since(self.start).as_millis()).unwrap_or(u64::MAX);
        let is_asked = self.application.signal.load(Ordering::Relaxed) != 0;
        let is_checking = self.bridge.check.has_begun() && !self.bridge.check.awaits_start();
        let limit = self.application.options.time_limit + self.feeding_time + self.bridge.backlog.time_to_notice();
        let is_late = !is_checking && self.used >= limit;
        let why = self.bridge.reason_to_stop(tick, self.is_hindered(RECONNECTING));
        why.or(is_asked.then_some(Stop::Asked))
            .or_else(|| if is_late { self.bridge.step(Input::PastTimeLimit) } else { None })
    }

    /// Ends the run without a verdict on the application.
    fn give_up(&mut self, instance: usize, failure: Failure) {
        self.bridge.stop(Stop::Asked);
        let notices = &mut self.bridge.around.clients.activity().processes.notices;
        notices.failure.get_or_insert(failure);
        notices.failed_instance.get_or_insert(instance);
    }

    /// Adds a line about a service to the story.
    fn note(&self, instance: usize, what: &str, is_routine: bool) {
        let member = &self.application.deployment.members[instance];
        let mut activity = self.bridge.around.clients.activity();
        if member.service.is_some()
            && !activity.processes.notices.is_over
            && activity.processes.events.len() < MAX_EVENTS
        {
            activity.processes.events.push(ServiceEvent {
                at: self.now.since(START),
                text: format!("{} {what}", member.name),
                is_routine,
            });
        }
    }

    /// Starts the schedule when all services run, and ends the run if one never becomes ready.
    fn watch_services(&mut self) {
        let Bridge { around, commands, .. } = &*self.bridge;
        if commands.are_up() {
            around.clients.activity().are_services_up = true;
            around.scene.shared.mailbox(|mailbox| *mailbox.first_contact.get_or_insert(self.now));
        } else if let Some((instance, why)) = commands.never_ready(self.now) {
            let ports = self.guests.ports_of(instance);
            let why =
                if ports.is_empty() { why } else { format!("{why}; it listens on {}", reports::text::list(&ports)) };
            self.give_up(
                instance,
                Failure::CannotStart(self.application.deployment.members[instance].name.clone(), why),
            );
        }
    }

    /// Begins an instance's time without a process, or ends it if there is no `exit`.
    fn note_process(&self, instance: usize, exit: Option<&Exit>) {
        let member = &self.application.deployment.members[instance];
        if self.bridge.around.clients.activity().processes.notices.is_over {
            return;
        }
        let is_single = member.service.is_none() && self.bridge.commands.count() == 1;
        let host = if is_single { reports::hit::Client::Command.host() } else { &member.name };

        let at = self.now.since(START);
        self.bridge.around.scene.shared.mailbox(|mailbox| {
            let all = &mut mailbox.downtimes;
            let open = all.iter().rposition(|down| down.host == host && down.to.is_none());
            match (open, exit) {
                (Some(open), None) => all[open].to = Some(at),
                (None, None) if all.iter().all(|down| down.host != host) => {
                    all.push(Downtime {
                        host: host.to_owned(),
                        from: std::time::Duration::ZERO,
                        to: Some(at),
                        exit_code: None,
                    });
                }
                (None, Some(exit)) if all.len() < MAX_EVENTS => {
                    let exit_code = if let Exit::Code(code) = exit { Some(*code) } else { None };
                    all.push(Downtime { host: host.to_owned(), from: at, to: None, exit_code });
                }
                _ => {}
            }
        });
    }

    fn exited(&mut self, instance: usize, exit: Exit) {
        self.note_process(instance, Some(&exit));
        let member = &self.application.deployment.members[instance];
        if let Exit::Code(code) = exit {
            self.note(instance, &format!("exits with code {code}"), code == 0);
        }
        if member.service.is_some() && exit.is_refusal_of_shell() {
            self.give_up(
                instance,
                Failure::CannotStart(member.name.clone(), "the shell cannot run its command".to_owned()),
            );
        }
        self.bridge.exited(instance, exit);
    }

    fn apply(&mut self, arrival: Arrival) {
        let Bridge { around, links, commands, .. } = &mut *self.bridge;
        match arrival {
            Arrival::Connected => around.clients.activity().has_connected = true,
            Arrival::Refused(why) => drop(around.clients.activity().processes.notices.refused.get_or_insert(why)),
            Arrival::Open { id, instance, broker, onward } => {
                around.scene.shared.mailbox(|mailbox| *mailbox.first_contact.get_or_insert(self.now));
                links.insert(id, Link::over(around, (id, instance), broker, onward));
            }
            Arrival::Frame(id, frame) => self.bridge.receive(id, frame),
            Arrival::HungUp(id) => links.get_mut(&id).into_iter().for_each(Link::hang_up),
            Arrival::PowerLost(instance) => {
                links.extract_if(|_, link| link.instance == instance).for_each(|(_, link)| link.close(around));
            }
            Arrival::Started { instance, is_first } => {
                self.note_process(instance, None);
                self.note(instance, if is_first { "starts" } else { "starts again" }, is_first);
            }
            Arrival::Listens(instance, port) => {
                if commands.listens(instance, port, self.now) {
                    self.note(instance, &format!("listens on port {port}"), true);
                }
            }
            Arrival::Health(instance, result) => {
                let is_healthy = result.is_ok();
                commands.health_checked(instance, result);
                if is_healthy {
                    self.note(instance, "passes its health check", true);
                }
            }
            Arrival::Exited(instance, exit) => self.exited(instance, exit),
            Arrival::Lacks(instance, failure) => self.give_up(instance, failure),
            // No program starts from a disk that fails, and its supervisor tries again.
            Arrival::Failed(instance, Failure::Disk(_))
                if self.application.deployment.members[instance].role == Role::Service =>
            {
                self.exited(instance, Exit::Code(1));
            }
            Arrival::Failed(instance, failure) => {
                self.give_up(instance, failure);
                self.bridge.exited(instance, Exit::Code(0));
            }
        }
    }
}
