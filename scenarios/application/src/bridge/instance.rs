//! Decides when one instance of the command starts, stands still and ends. The event loop or a guest has its process.

use crate::{Activity, ClientSetup, Ending, Order, Output, Stop};
use scenarios_file::LONGEST_SKIP;
use scenarios_runner::cluster::mailbox::{BridgeMailbox, GRACE, Interference, OutsideFault};
use scenarios_runner::history::moment;
use scenarios_system::services::member::WARMING_UP;
use scenarios_system::{Exit, Member, Role};
use sim::SimTime;
use std::time::Duration;

/// How long a failed command stays down: longer than the default session of a group's member.
pub const AFTER_FAILURE: Duration = Duration::from_secs(50);

/// A service is started again after this many failures in a row without a fault. The delay doubles each time, from a second.
const FAILURES_IN_A_ROW: u32 = 6;
/// A service that has run for this long begins a new row.
const HEALTHY: Duration = Duration::from_secs(60);
/// The delay while a fault is active. Such a failure is expected, and a start costs much.
const DURING_FAULT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// The run has no command.
    Absent,
    Down,
    Running,
    Paused,
    /// It has got a signal, so any exit is expected.
    Signaled,
}

pub(crate) struct Command {
    instance: usize,
    state: State,
    pub(crate) member: Member,
    /// Those that wait for it can start.
    pub(crate) is_ready: bool,
    /// When it first listened on the port of its service.
    pub(crate) listened: Option<SimTime>,
    /// Whether its health check has passed, or how it has last failed. `None` until a check has ended.
    pub(crate) health: Option<Result<(), String>>,
    /// When its latest process started.
    pub(crate) started: SimTime,
    /// When that process last started or resumed.
    pub(crate) running_since: SimTime,
    /// Whether that process has fetched.
    pub(crate) has_fetched: bool,
    /// Whether a process is expected to. A service is, once one has.
    pub(crate) is_consumer: bool,
    /// Whether it has sent a request to Kafka, and may be started again.
    pub(crate) is_client: bool,
    /// It stays down until all that start once more with it have ended.
    pub(crate) is_held: bool,
    /// In a row.
    failures: u32,
    /// The number of faults so far. Each one begins a new row.
    faults: usize,
    restarts: u32,
    not_before: SimTime,
    /// Why the run ends, once the process has.
    ending: Option<Ending>,
    /// The failures after which it was started again.
    pub(crate) survived: Vec<(checker::SimTime, usize, Exit)>,
    /// When it last exited.
    exited: checker::SimTime,
}

impl Command {
    pub(crate) fn new(instance: usize, member: Member, plan: &ClientSetup, now: SimTime) -> Self {
        Command {
            instance,
            state: if plan.has_command { State::Down } else { State::Absent },
            started: SimTime(0),
            running_since: SimTime(0),
            has_fetched: false,
            is_consumer: member.role == Role::Command && plan.goal.requests().is_none(),
            is_client: false,
            is_held: false,
            is_ready: false,
            listened: None,
            health: None,
            member,
            restarts: plan.restarts,
            failures: 0,
            faults: 0,
            not_before: now + plan.goal.late_start(),
            ending: None,
            survived: Vec::new(),
            exited: checker::SimTime(0),
        }
    }

    pub(crate) fn has_process(&self) -> bool {
        matches!(self.state, State::Running | State::Paused)
    }

    /// What keeps it from being ready, as the end of two sentences: `it exited before it ...`, and `it did not ...`.
    pub(crate) fn awaited(&self) -> Option<[String; 2]> {
        match self.member.port {
            _ if self.member.health().is_some() && self.health != Some(Ok(())) => {
                Some(["passed its health check", "pass its health check"].map(str::to_owned))
            }
            Some(port) if self.listened.is_none() => {
                Some(["listened", "listen"].map(|verb| format!("{verb} on port {port}")))
            }
            _ => None,
        }
    }

    pub(crate) fn works(&self) -> bool {
        self.state == State::Running
    }

    /// `None` while the run goes on.
    pub(crate) fn ending(&self) -> Option<&Ending> {
        self.ending.as_ref().filter(|_| matches!(self.state, State::Down | State::Absent))
    }

    pub(crate) fn finish(&mut self, activity: &mut Activity) {
        activity.ending = Some(self.ending.take().unwrap_or(Ending::Stopped(Stop::Asked)));
        activity.exited = self.exited;
    }

    pub(crate) fn fault_started(&mut self, fault: &mut OutsideFault, out: &mut Vec<Output>) {
        if !matches!(self.state, State::Running | State::Paused) {
            return;
        }
        match fault.what {
            Interference::Stop { order, .. } => self.signal(order, out),
            Interference::Pause | Interference::Isolate | Interference::Slow { .. } => {}
            _ => return,
        }
        fault.hits = 1;
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.state == State::Signaled
    }

    /// Ends its process, but not the run.
    pub(crate) fn hold(&mut self, out: &mut Vec<Output>) {
        self.is_held = true;
        if self.has_process() {
            self.signal(Order::Terminate(GRACE), out);
        }
    }

    fn signal(&mut self, order: Order, out: &mut Vec<Output>) {
        self.state = State::Signaled;
        out.push(Output::Order(self.instance, order));
    }

    /// Follows the faults that last. If the command is down for a known time, returns when that ends.
    pub(crate) fn advance(
        &mut self,
        now: SimTime,
        mailbox: &mut BridgeMailbox,
        out: &mut Vec<Output>,
    ) -> Option<SimTime> {
        let (mut is_paused, mut down_until) = (false, Some(self.not_before));
        let mut is_down = now < self.not_before;
        if let Some(instance) = mailbox.instances.get_mut(self.instance) {
            instance.has_process = self.has_process();
        }
        if std::mem::replace(&mut self.faults, mailbox.account.len()) != self.faults {
            self.failures = 0;
        }
        let has_warmed_up = self.listened.is_none_or(|at| now >= at + WARMING_UP);
        self.is_ready = self.is_ready || self.member.has_probe() && has_warmed_up && self.awaited().is_none();

        let is_guest = !mailbox.instances.is_empty();
        for fault in mailbox.active() {
            match fault.what {
                // A guest has the cluster's clock, so it can only be kept from using that time.
                Interference::Skip(_) => is_paused |= is_guest,
                _ if fault.instance != self.instance => {}
                Interference::Pause => is_paused = true,
                Interference::Stop { until, .. } => {
                    (is_down, down_until) = (true, down_until.zip(until).map(|(a, b)| a.max(b)));
                }
                _ => {}
            }
        }
        let (state, order) = match self.state {
            State::Down if self.ending.is_some() || self.is_held => return None,
            State::Down if is_down => return down_until.filter(|until| *until <= now + LONGEST_SKIP.0),
            State::Down => (State::Running, Order::Start),
            State::Running if is_paused => (State::Paused, Order::Pause),
            State::Paused if !is_paused => (State::Running, Order::Resume),
            _ => return None,
        };
        if order == Order::Start {
            (self.started, self.has_fetched) = (now, false);
            self.is_ready |= !self.member.has_probe() && self.member.role != Role::Once;
        }
        if state == State::Running {
            self.running_since = now;
        }
        self.state = state;
        out.push(Output::Order(self.instance, order));
        None
    }

    /// `is_calm`: no fault is active.
    pub(crate) fn exited(&mut self, now: SimTime, exit: Exit, is_calm: bool) {
        let was_expected = !self.has_process() || self.ending.is_some();
        if self.state != State::Absent {
            (self.state, self.exited) = (State::Down, moment(now));
        }
        // Only a consumer starts again after exit code 0. Any other program would run again and again without a reason.
        let is_restarted = matches!(exit, Exit::Code(1..) | Exit::Signal(_))
            || self.is_consumer && self.member.container.as_ref().is_some_and(|container| container.restarts_always);
        match exit {
            _ if was_expected => {}
            _ if is_restarted && let Some(delay) = self.next_restart(now, is_calm) => {
                self.not_before = now + delay;
                self.survived.push((moment(now), self.instance, exit));
            }
            exit => {
                self.is_ready |= !self.member.has_probe();
                self.ending = Some(Ending::Exited(exit));
            }
        }
    }

    /// Counts a failure. Returns the time until the next start, if there is one.
    fn next_restart(&mut self, now: SimTime, is_calm: bool) -> Option<Duration> {
        if self.member.role == Role::Service {
            self.failures = if is_calm && now < self.started + HEALTHY { self.failures + 1 } else { 1 };
            if self.failures <= FAILURES_IN_A_ROW {
                return Some(if is_calm { Duration::from_secs(1 << (self.failures - 1)) } else { DURING_FAULT });
            }
        }
        self.restarts = self.restarts.checked_sub(1)?;
        Some(AFTER_FAILURE)
    }

    /// The first reason counts.
    pub(crate) fn stop(&mut self, why: Stop) {
        self.ending.get_or_insert(Ending::Stopped(why));
    }

    /// Sends SIGTERM if it has to stop.
    pub(crate) fn follow_stop(&mut self, out: &mut Vec<Output>) {
        if self.ending.is_some() && self.has_process() {
            self.signal(Order::Terminate(GRACE), out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(role: Role, restarts: u32) -> Command {
        let plan = ClientSetup { has_command: true, restarts, ..ClientSetup::default() };
        Command::new(0, Member { role, ..Member::default() }, &plan, SimTime(0))
    }

    #[test]
    fn a_service_starts_again_until_it_keeps_failing_without_a_fault() {
        let mut service = command(Role::Service, 0);
        assert!((0..100).all(|_| service.next_restart(SimTime(0), false).is_some()));
        let delays = std::iter::from_fn(|| service.next_restart(SimTime(0), true)).map(|delay| delay.as_secs());
        assert_eq!(delays.collect::<Vec<_>>(), [2, 4, 8, 16, 32]);
    }

    fn orders(command: &mut Command, seconds: u64, mailbox: &mut BridgeMailbox) -> Vec<Order> {
        let mut out = Vec::new();
        for fault in mailbox.faults.iter_mut().filter(|fault| fault.is_new) {
            fault.is_new = false;
            command.fault_started(fault, &mut out);
        }
        command.advance(SimTime::from_secs(seconds), mailbox, &mut out);
        out.into_iter()
            .filter_map(|output| if let Output::Order(_, order) = output { Some(order) } else { None })
            .collect()
    }

    #[test]
    fn a_killed_command_starts_again_when_the_fault_ends_and_its_next_failure_counts() {
        let (mut command, mut mailbox) = (command(Role::Command, 0), BridgeMailbox::default());
        assert_eq!(orders(&mut command, 0, &mut mailbox), [Order::Start]);
        let what = Interference::Stop { order: Order::Kill, until: None };
        mailbox.faults.push(OutsideFault { what, instance: 0, is_new: true, ended: None, hits: 0 });
        assert_eq!(orders(&mut command, 1, &mut mailbox), [Order::Kill]);
        command.exited(SimTime::from_secs(1), Exit::Signal(9), true);
        assert_eq!((orders(&mut command, 2, &mut mailbox), command.ending()), (vec![], None));
        mailbox.faults[0].ended = Some(SimTime::from_secs(3));
        assert_eq!(orders(&mut command, 3, &mut mailbox), [Order::Start]);
        command.exited(SimTime::from_secs(4), Exit::Code(3), true);
        assert_eq!(command.ending(), Some(&Ending::Exited(Exit::Code(3))));
    }

    #[test]
    fn a_failed_command_is_started_only_as_often_as_allowed() {
        let (mut command, mut mailbox) = (command(Role::Command, 1), BridgeMailbox::default());
        orders(&mut command, 0, &mut mailbox);
        command.exited(SimTime::from_secs(1), Exit::Code(1), true);
        assert_eq!([50, 51].map(|at| orders(&mut command, at, &mut mailbox)), [vec![], vec![Order::Start]]);
        command.exited(SimTime::from_secs(52), Exit::Code(1), true);
        assert_eq!(command.ending(), Some(&Ending::Exited(Exit::Code(1))));
    }
}
