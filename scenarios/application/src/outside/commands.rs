//! All instances of a command. Under `trial serve` there is one.

use super::command::Command;
use super::{Activity, Ending, Exit, Output, Stop};
use broker_types::lean::LeanSort;
use scenarios_runner::cluster::mailbox::{BridgeMailbox, OutsideFault};
use sim::SimTime;
use std::time::Duration;

/// An instance that has not fetched for this long, while others do, may have got no partition.
const WITHOUT_PARTITIONS: Duration = Duration::from_secs(30);

pub(super) struct Commands(Vec<Command>);

impl Commands {
    pub(super) fn new(instances: usize, exists: bool, restarts: u32) -> Self {
        Commands((0..instances).map(|index| Command::new(index, exists, restarts)).collect())
    }

    /// The instances that have not ended for good.
    fn remaining(&self) -> impl Iterator<Item = &Command> {
        self.0.iter().filter(|command| command.ending().is_none())
    }

    /// Whether all remaining instances run.
    pub(super) fn work(&self) -> bool {
        self.remaining().all(Command::works)
    }

    pub(super) fn fetched(&mut self, instance: usize) {
        self.0[instance].has_fetched = true;
    }

    /// Whether a process has not fetched yet.
    pub(super) fn are_starting(&self, now: SimTime) -> bool {
        let has_begun = self.0.iter().any(|command| command.has_fetched);
        let is_idle = |command: &Command| has_begun && now >= command.started + WITHOUT_PARTITIONS;
        self.remaining().any(|command| !command.has_process() || !command.has_fetched && !is_idle(command))
    }

    pub(super) fn fault_started(&mut self, fault: &mut OutsideFault, out: &mut Vec<Output>) {
        if let Some(command) = self.0.get_mut(fault.instance) {
            command.fault_started(fault, out);
        }
    }

    /// Follows the faults that last. If all instances are down for a known time, returns when the first one starts.
    pub(super) fn advance(
        &mut self,
        now: SimTime,
        mailbox: &mut BridgeMailbox,
        out: &mut Vec<Output>,
    ) -> Option<SimTime> {
        self.0.iter_mut().map(|command| command.advance(now, mailbox, out)).min()?
    }

    /// An instance that has failed for good ends the others.
    pub(super) fn exited(&mut self, instance: usize, now: SimTime, exit: Exit, out: &mut Vec<Output>) {
        self.0[instance].exited(now, exit);
        if self.0[instance].ending().is_some_and(Ending::is_failure) {
            self.stop(Stop::Asked, out);
        }
    }

    pub(super) fn stop(&mut self, why: Stop, out: &mut Vec<Output>) {
        self.0.iter_mut().for_each(|command| command.stop(why, out));
    }

    /// `None` while an instance goes on.
    pub(super) fn ending(&self) -> Option<&Ending> {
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

    pub(super) fn finish(&mut self, activity: &mut Activity) {
        activity.instance = self.decisive();
        activity.survived = self.0.iter_mut().flat_map(|command| std::mem::take(&mut command.survived)).collect();
        activity.survived.lean_sort_by_key(|(at, ..)| *at);
        self.0[activity.instance].finish(activity);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::outside::Order;

    fn three() -> Commands {
        let mut commands = Commands::new(3, true, 0);
        commands.advance(SimTime(0), &mut BridgeMailbox::default(), &mut Vec::new());
        commands
    }

    #[test]
    fn a_failed_instance_stops_the_others_and_explains_the_end() {
        let (mut commands, mut out) = (three(), Vec::new());
        commands.exited(0, SimTime(1), Exit::Code(0), &mut out);
        commands.exited(2, SimTime(2), Exit::Code(3), &mut out);
        assert!(matches!(out[..], [Output::Order(1, Order::Terminate(_))]) && commands.ending().is_none());
        commands.exited(1, SimTime(3), Exit::Signal(15), &mut out);
        assert_eq!(commands.ending(), Some(&Ending::Exited(Exit::Code(3))));
    }

    #[test]
    fn an_instance_without_partitions_does_not_start_for_ever() {
        let mut commands = three();
        assert!(commands.are_starting(SimTime::from_secs(60)));
        commands.fetched(1);
        assert_eq!([29, 30].map(|seconds| commands.are_starting(SimTime::from_secs(seconds))), [true, false]);
    }
}
