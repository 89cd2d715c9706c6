//! Faults of outside clients and of their command. The bridge carries them out.

use super::{Faults, Fired};
use crate::cluster::mailbox::{BridgeMailbox, GRACE, Interference, Order, OutsideFault, instance_name};
use crate::nemesis::ScheduledStep;
use rand_core::Rng;
use reports::FaultLine;
use scenarios_file::{Action, OUTSIDE_ACTIONS};
use sim::NetworkFault;
use std::time::Duration;

impl Faults<'_> {
    /// Starts `action` if it hits outside clients. Without workloads, faults of their clients hit the command, which takes their place.
    pub(super) fn interfere(&mut self, step: &Fired, action: &Action) -> bool {
        let is_for_workloads = |mailbox: &mut BridgeMailbox| {
            !mailbox.scenario.workloads.is_empty() && !OUTSIDE_ACTIONS.contains(&step.word)
        };
        if self.cluster.shared.mailbox(|mailbox| mailbox.ports.is_empty() || is_for_workloads(mailbox)) {
            return false;
        }
        let now = self.cluster.world.now();
        let (instance, command) = self.instance(action);
        let stop = |order, down: Option<Duration>| {
            (Interference::Stop { order, until: down.map(|down| now + down) }, command.clone(), down)
        };
        let (what, target, lasts) = match action {
            Action::HoldRequests(hold) => (Interference::Hold(hold.api.key), hold.api.to_string(), step.lasts),
            Action::RefuseRequests(fault) => {
                let what = Interference::Refuse { api: fault.api.key, error: fault.error, times: fault.times };
                (what, format!("{} with {}", fault.api, fault.error.name()), step.lasts)
            }
            Action::KillCommand(_) | Action::CrashClient(_) | Action::CrashProducer(_) => stop(Order::Kill, step.lasts),
            Action::PowerOffCommand(_) => stop(Order::PowerOff, step.lasts),
            Action::RestartProducer(_) => stop(Order::Kill, Some(Duration::ZERO)),
            Action::RestartConsumer(_) => stop(Order::Terminate(GRACE), Some(Duration::ZERO)),
            Action::RestartCommand(fault) => {
                stop(Order::Terminate(fault.grace.map_or(GRACE, |grace| grace.0)), Some(step.lasts.unwrap_or_default()))
            }
            Action::SlowCommand(fault) => {
                let [timers, stalls] =
                    [fault.timers, fault.stalls].map(|most| most.map_or(Duration::ZERO, |most| most.0));
                (Interference::Slow { timers, stalls }, command, step.lasts)
            }
            Action::PauseCommand(_) | Action::PauseClient(_) | Action::PauseProducer(_) => {
                (Interference::Pause, command, step.lasts)
            }
            Action::IsolateCommand(_) => (Interference::Isolate, command, step.lasts),
            Action::Rebalance(_) => (Interference::Rebalance, "a member that reads nothing".to_owned(), None),
            Action::SkipTime(skip) => (Interference::Skip(skip.by.0), skip.by.to_string(), Some(skip.by.0)),
            _ => return false,
        };
        let record = self.record(step, target);
        self.records[record].outside = Some(self.cluster.shared.mailbox(|mailbox| {
            mailbox.faults.push(OutsideFault { what, instance, is_new: true, ended: None, hits: 0 });
            mailbox.wake_bridge();
            mailbox.faults.len() - 1
        }));
        let host = self.cluster.shared.mailbox(|mailbox| mailbox.instances.get(instance).copied());
        if let Some(host) = host.filter(|_| what == Interference::Isolate) {
            self.install(record, NetworkFault::Isolate { hosts: vec![host] });
        }
        self.end_after(record, lasts);
        true
    }

    /// The index and the name of the instance that a fault of the command hits: the one that the step names, the one whose message
    /// has fired the step, or one that runs.
    fn instance(&mut self, action: &Action) -> (usize, String) {
        let has_process = self.cluster.shared.mailbox(|mailbox| mailbox.has_process.clone());
        if has_process.len() < 2 {
            return (0, "the command".to_owned());
        }
        let index = action.instance().map(|number| number as usize - 1).or(self.event_instance).unwrap_or_else(|| {
            let running: Vec<usize> = (0..has_process.len()).filter(|index| has_process[*index]).collect();
            (self.chance.next_u32() as usize).checked_rem(running.len()).map_or(0, |at| running[at])
        });
        (index, instance_name(index))
    }

    pub(super) fn end_interference(&self, record: usize) {
        if let Some(index) = self.records[record].outside {
            let now = self.cluster.world.now();
            self.cluster.shared.mailbox(|mailbox| {
                mailbox.faults[index].ended.get_or_insert(now);
                mailbox.wake_bridge();
            });
        }
    }

    /// Whether all faults that have started are over, and all nodes work. A fault that waits for a request harms nothing, and a
    /// busy machine still works.
    #[doc(hidden)]
    pub fn is_calm(&mut self) -> bool {
        let waits = |word| {
            ["refuse-requests", "drop-request", "drop-response", "delay-request", "delay-response", "slow-command"]
                .contains(word)
        };
        let has_ended = |index: usize| self.cluster.shared.mailbox(|mailbox| mailbox.faults[index].ended.is_some());
        self.records
            .iter()
            .all(|record| record.to.is_some() || waits(&record.word) || record.outside.is_some_and(has_ended))
            && self.conditions().down.is_empty()
    }

    /// The number of faults that have ended.
    #[doc(hidden)]
    pub fn ended(&self) -> usize {
        let has_ended = |index: usize| self.cluster.shared.mailbox(|mailbox| mailbox.faults[index].ended.is_some());
        self.records.iter().filter(|record| record.to.is_some() || record.outside.is_some_and(has_ended)).count()
    }

    /// The faults that have started since there were `before`.
    #[doc(hidden)]
    pub fn since(&self, before: usize) -> Vec<FaultLine> {
        self.account().0.split_off(before)
    }

    /// The steps that have not fired.
    #[doc(hidden)]
    pub fn unfired(&self) -> impl Iterator<Item = &ScheduledStep> {
        self.steps.iter().zip(&self.fired).filter(|(_, has_fired)| !**has_fired).map(|(step, _)| step)
    }
}
