//! Decides when one instance of the command starts, stands still and ends. The event loop or a guest has its process.

use super::{Activity, Ending, Exit, Order, Output, Stop};
use scenarios_file::LONGEST_SKIP;
use scenarios_runner::cluster::mailbox::{BridgeMailbox, GRACE, Interference, OutsideFault};
use scenarios_runner::recorder::moment;
use sim::SimTime;
use std::time::Duration;

/// How long a failed command stays down: longer than the default session of a group's member.
pub const AFTER_FAILURE: Duration = Duration::from_secs(50);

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

pub(super) struct Command {
    instance: usize,
    state: State,
    /// When its latest process started.
    pub(super) started: SimTime,
    /// Whether that process has fetched.
    pub(super) has_fetched: bool,
    restarts: u32,
    not_before: SimTime,
    /// Why the run ends, once the process has.
    ending: Option<Ending>,
    /// The failures after which it was started again.
    pub(super) survived: Vec<(checker::SimTime, usize, Exit)>,
    /// When it last exited.
    exited: checker::SimTime,
}

impl Command {
    pub(super) fn new(instance: usize, exists: bool, restarts: u32) -> Self {
        let state = if exists { State::Down } else { State::Absent };
        Command {
            instance,
            state,
            started: SimTime(0),
            has_fetched: false,
            restarts,
            not_before: SimTime(0),
            ending: None,
            survived: Vec::new(),
            exited: checker::SimTime(0),
        }
    }

    pub(super) fn has_process(&self) -> bool {
        matches!(self.state, State::Running | State::Paused)
    }

    pub(super) fn works(&self) -> bool {
        self.state == State::Running
    }

    /// `None` while the run goes on.
    pub(super) fn ending(&self) -> Option<&Ending> {
        self.ending.as_ref().filter(|_| matches!(self.state, State::Down | State::Absent))
    }

    pub(super) fn finish(&mut self, activity: &mut Activity) {
        activity.ending = Some(self.ending.take().unwrap_or(Ending::Stopped(Stop::Asked)));
        activity.exited = self.exited;
    }

    pub(super) fn fault_started(&mut self, fault: &mut OutsideFault, out: &mut Vec<Output>) {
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

    fn signal(&mut self, order: Order, out: &mut Vec<Output>) {
        self.state = State::Signaled;
        out.push(Output::Order(self.instance, order));
    }

    /// Follows the faults that last. If the command is down for a known time, returns when that ends.
    pub(super) fn advance(
        &mut self,
        now: SimTime,
        mailbox: &mut BridgeMailbox,
        out: &mut Vec<Output>,
    ) -> Option<SimTime> {
        let (mut is_paused, mut down_until) = (false, Some(self.not_before));
        let mut is_down = now < self.not_before;
        if let Some(has_process) = mailbox.has_process.get_mut(self.instance) {
            *has_process = self.has_process();
        }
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
            State::Down if self.ending.is_some() => return None,
            State::Down if is_down => return down_until.filter(|until| *until <= now + LONGEST_SKIP.0),
            State::Down => (State::Running, Order::Start),
            State::Running if is_paused => (State::Paused, Order::Pause),
            State::Paused if !is_paused => (State::Running, Order::Resume),
            _ => return None,
        };
        if order == Order::Start {
            (self.started, self.has_fetched) = (now, false);
        }
        self.state = state;
        out.push(Output::Order(self.instance, order));
        None
    }

    pub(super) fn exited(&mut self, now: SimTime, exit: Exit) {
        let was_expected = !matches!(self.state, State::Running | State::Paused);
        if self.state != State::Absent {
            (self.state, self.exited) = (State::Down, moment(now));
        }
        match exit {
            _ if was_expected => {}
            Exit::Code(1..) | Exit::Signal(_) if self.restarts > 0 => {
                (self.restarts, self.not_before) = (self.restarts - 1, now + AFTER_FAILURE);
                self.survived.push((moment(now), self.instance, exit));
            }
            exit => self.ending = Some(Ending::Exited(exit)),
        }
    }

    /// The first reason counts.
    pub(super) fn stop(&mut self, why: Stop, out: &mut Vec<Output>) {
        self.ending.get_or_insert(Ending::Stopped(why));
        if matches!(self.state, State::Running | State::Paused) {
            self.signal(Order::Terminate(GRACE), out);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
        let (mut command, mut mailbox) = (Command::new(0, true, 0), BridgeMailbox::default());
        assert_eq!(orders(&mut command, 0, &mut mailbox), [Order::Start]);
        let what = Interference::Stop { order: Order::Kill, until: None };
        mailbox.faults.push(OutsideFault { what, instance: 0, is_new: true, ended: None, hits: 0 });
        assert_eq!(orders(&mut command, 1, &mut mailbox), [Order::Kill]);
        command.exited(SimTime::from_secs(1), Exit::Signal(9));
        assert_eq!((orders(&mut command, 2, &mut mailbox), command.ending()), (vec![], None));
        mailbox.faults[0].ended = Some(SimTime::from_secs(3));
        assert_eq!(orders(&mut command, 3, &mut mailbox), [Order::Start]);
        command.exited(SimTime::from_secs(4), Exit::Code(3));
        assert_eq!(command.ending(), Some(&Ending::Exited(Exit::Code(3))));
    }

    #[test]
    fn a_failed_command_is_started_only_as_often_as_allowed() {
        let (mut command, mut mailbox) = (Command::new(0, true, 1), BridgeMailbox::default());
        orders(&mut command, 0, &mut mailbox);
        command.exited(SimTime::from_secs(1), Exit::Code(1));
        assert_eq!([50, 51].map(|at| orders(&mut command, at, &mut mailbox)), [vec![], vec![Order::Start]]);
        command.exited(SimTime::from_secs(52), Exit::Code(1));
        assert_eq!(command.ending(), Some(&Ending::Exited(Exit::Code(1))));
    }
}
