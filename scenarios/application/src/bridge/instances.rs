//! All instances of a command, or of the services of a system. Under `trial serve` there is one.

use super::instance::Command;
use crate::{Activity, ClientSetup, Ending, Output, Stop};
use scenarios_runner::cluster::mailbox::{BridgeMailbox, OutsideFault};
use scenarios_system::{Exit, Member, Role};
use sim::SimTime;
use std::time::Duration;

/// An instance that has not fetched for this long, while others do, may have got no partition.
const WITHOUT_PARTITIONS: Duration = Duration::from_secs(30);

pub(crate) struct Commands(Vec<Command>);

impl Commands {
    /// In real time, `members` is empty.
    pub(crate) fn new(members: &[Member], plan: &ClientSetup, now: SimTime) -> Self {
        let all = members
            .iter()
            .filter(|member| member.role != Role::Check)
            .cloned()
            .chain(members.is_empty().then(Member::default));
        Commands(all.enumerate().map(|(index, member)| Command::new(index, member, plan, now)).collect())
    }

    /// The check has this index.
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns whether that is the port of its service.
    pub(crate) fn listens(&mut self, instance: usize, port: u16, now: SimTime) -> bool {
        self.0
            .get_mut(instance)
            .filter(|command| command.member.port == Some(port))
            .map(|command| command.listened.get_or_insert(now))
            .is_some()
    }

    /// A health check has ended. The first success counts for the whole run.
    pub(crate) fn health_checked(&mut self, instance: usize, result: Result<(), String>) {
        let health = &mut self.0[instance].health;
        *health = health.take().filter(Result::is_ok).or(Some(result));
    }

    /// A service that has run for too long, or has ended, without ever becoming ready. Returns its index, and why.
    pub(crate) fn never_ready(&self, now: SimTime) -> Option<(usize, String)> {
        self.0.iter().enumerate().filter(|(_, command)| !command.is_ready).find_map(|(index, command)| {
            let [past, present] = command.awaited()?;
            let time = command.member.ready_time();
            let why = match command.ending() {
                Some(Ending::Exited(exit)) => format!("it {} before it {past}", exit.phrase()),
                None if command.works() && now >= command.running_since + time => {
                    format!("it did not {present} within {time:?}")
                }
                _ => return None,
            };
            let check = command.health.clone().and_then(Result::err).map(|how| format!("; the last check {how}"));
            Some((index, format!("{why}, so it never became ready{}", check.unwrap_or_default())))
        })
    }

    /// Whether all services are ready, or with `once` have started.
    pub(crate) fn are_up(&self) -> bool {
        self.0.iter().all(|command| command.is_ready || command.works() && !command.member.has_probe())
    }

    /// Whether a service with `once` has not ended yet.
    pub(crate) fn have_load(&self) -> bool {
        self.remaining().any(|command| command.member.role == Role::Once)
    }

    /// Whether all services in its `after` are ready.
    fn may_start(&self, command: &Command) -> bool {
        command.member.after.iter().all(|index| self.0[*index].is_ready)
    }

    /// The instances that have not ended for good.
    fn remaining(&self) -> impl Iterator<Item = &Command> {
        self.0.iter().filter(|command| command.ending().is_none())
    }

    /// Whether all remaining instances run, unless they still wait for another service.
    pub(crate) fn work(&self) -> bool {
        self.remaining().all(|command| command.works() || !self.may_start(command))
    }

    /// An instance has sent a request.
    pub(crate) fn sent(&mut self, instance: usize, is_fetch: bool) {
        if let Some(command) = self.0.get_mut(instance) {
            command.is_client = command.member.role != Role::Once;
            command.has_fetched |= is_fetch;
            command.is_consumer |= is_fetch;
        }
    }

    pub(crate) fn has_fetched(&self, instance: usize) -> bool {
        self.0[instance].has_fetched
    }

    pub(crate) fn have_clients(&self) -> bool {
        self.remaining().any(|command| command.is_client)
    }

    /// Ends the instances that use Kafka, until [`Commands::release`]. A database stays up.
    pub(crate) fn stop_clients(&mut self, out: &mut Vec<Output>) {
        self.0.iter_mut().filter(|command| command.is_client).for_each(|command| command.hold(out));
    }

    pub(crate) fn are_stopping(&self) -> bool {
        self.0.iter().any(Command::is_stopping)
    }

    pub(crate) fn release(&mut self) {
        self.0.iter_mut().for_each(|command| command.is_held = false);
    }

    /// Whether a process has not fetched yet.
    pub(crate) fn are_starting(&self, now: SimTime) -> bool {
        let has_begun = self.0.iter().any(|command| command.has_fetched);
        let is_idle = |command: &Command| has_begun && now >= command.started + WITHOUT_PARTITIONS;
        self.remaining().any(|command| {
            !command.has_process()
                || !command.is_ready
                || command.is_consumer && !command.has_fetched && !is_idle(command)
        })
    }

    pub(crate) fn fault_started(&mut self, fault: &mut OutsideFault, out: &mut Vec<Output>) {
        if let Some(command) = self.0.get_mut(fault.instance) {
            command.fault_started(fault, out);
        }
    }

    /// Follows the faults that last. If all instances are down for a known time, returns when the first one starts.
    pub(crate) fn advance(
        &mut self,
        now: SimTime,
        mailbox: &mut BridgeMailbox,
        out: &mut Vec<Output>,
    ) -> Option<SimTime> {
        (0..self.0.len())
            .map(|index| self.may_start(&self.0[index]).then(|| self.0[index].advance(now, mailbox, out))?)
            .min()?
    }

    /// An instance that has failed for good ends the others.
    pub(crate) fn exited(&mut self, instance: usize, now: SimTime, exit: Exit, is_calm: bool, out: &mut Vec<Output>) {
        self.0[instance].exited(now, exit, is_calm);
        if self.have_failed() {
            self.stop(Stop::Asked, out);
        }
        self.follow_stop(out);
    }

    pub(crate) fn have_failed(&self) -> bool {
        self.0.iter().any(|command| command.ending().is_some_and(Ending::is_failure))
    }

    pub(crate) fn stop(&mut self, why: Stop, out: &mut Vec<Output>) {
        self.0.iter_mut().for_each(|command| command.stop(why));
        self.follow_stop(out);
    }

    /// A service gets its signal when those that need it have ended.
    fn follow_stop(&mut self, out: &mut Vec<Output>) {
        for index in 0..self.0.len() {
            if !self.remaining().any(|other| other.member.after.contains(&index)) {
                self.0[index].follow_stop(out);
            }
        }
    }

    /// `None` while an instance goes on.
    pub(crate) fn ending(&self) -> Option<&Ending> {
        self.0[self.decisive()].ending().filter(|_| self.remaining().next().is_none())
    }

    /// The instance whose end explains that of the run: one that has failed, or else one that was stopped.
    fn decisive(&self) -> usize {
        let rank = |index: &usize| match self.0[*index].ending() {
            Some(ending) if ending.is_failure() => 0,
            Some(Ending::Exited(_)) => 2,
            _ => 1,
        };
        (0..self.0.len()).min_by_key(rank).unwrap_or(0)
    }

    pub(crate) fn finish(&mut self, activity: &mut Activity) {
        activity.instance = self.decisive();
        activity.survived = self.0.iter_mut().flat_map(|command| std::mem::take(&mut command.survived)).collect();
        activity.survived.sort_by_key(|(at, ..)| *at);
        self.0[activity.instance].finish(activity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Order;

    fn three() -> Commands {
        let mut commands = Commands::new(
            &vec![Member::default(); 3],
            &ClientSetup { has_command: true, ..ClientSetup::default() },
            SimTime(0),
        );
        commands.advance(SimTime(0), &mut BridgeMailbox::default(), &mut Vec::new());
        commands
    }

    #[test]
    fn a_failed_instance_stops_the_others_and_explains_the_end() {
        let (mut commands, mut out) = (three(), Vec::new());
        commands.exited(0, SimTime(1), Exit::Code(0), true, &mut out);
        commands.exited(2, SimTime(2), Exit::Code(3), true, &mut out);
        assert!(matches!(out[..], [Output::Order(1, Order::Terminate(_))]) && commands.ending().is_none());
        commands.exited(1, SimTime(3), Exit::Signal(15), true, &mut out);
        assert_eq!(commands.ending(), Some(&Ending::Exited(Exit::Code(3))));
    }

    #[test]
    fn an_instance_without_partitions_does_not_start_for_ever() {
        let mut commands = three();
        assert!(commands.are_starting(SimTime::from_secs(60)));
        commands.sent(1, true);
        assert_eq!([29, 30].map(|seconds| commands.are_starting(SimTime::from_secs(seconds))), [true, false]);
    }
}
