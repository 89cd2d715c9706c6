//! Faults of outside clients and of their command. The bridge carries them out.

use super::nemesis::ScheduledStep;
use super::{Due, Faults, Fired};
use crate::cluster::mailbox::{BridgeMailbox, GRACE, Instance, Interference, Order, OutsideFault};
use rand_core::Rng;
use reports::FaultKind;
use reports::FaultLine;
use reports::hit::{Client, Messages};
use scenarios_file::{Action, BreakConnection, ConnectionEnd, MessagePoint, OUTSIDE_ACTIONS, RefuseRequests};
use sim::NetworkFault;
use std::time::Duration;

impl Faults<'_> {
    /// Starts `action` if it hits outside clients. Without workloads, faults of their clients hit the command, which takes their place.
    pub(super) fn interfere(&mut self, step: &Fired, action: &Action) -> bool {
        let is_for_workloads = |mailbox: &mut BridgeMailbox| {
            !mailbox.scenario.workloads.is_empty() && !OUTSIDE_ACTIONS.contains(&step.kind.word())
        };
        let has_no_programs = |mailbox: &BridgeMailbox| mailbox.ports.is_empty() && mailbox.instances.is_empty();
        if self.cluster.shared.mailbox(|mailbox| has_no_programs(mailbox) || is_for_workloads(mailbox)) {
            return false;
        }
        let now = self.cluster.world.now();
        let (instance, name) = self.instance(action);
        let command = name.clone().unwrap_or_else(|| "the command".to_owned());
        let (message, way) = self.current_message();
        let stop = |order, down: Option<Duration>| {
            (Interference::Stop { order, until: down.map(|down| now + down) }, command.clone(), down)
        };
        let (what, target, lasts) = match action {
            Action::HoldRequests(hold) => (Interference::Hold(hold.api.key), hold.api.to_string(), step.lasts),
            Action::RefuseRequests(fault) => {
                let RefuseRequests { api, error, times, after_effect, .. } = *fault;
                let what = Interference::Refuse { api: api.key, error, times, after_effect };
                let when = if after_effect { ", after the broker has handled them" } else { "" };
                (what, format!("{api} with {}{when}", error.name()), step.lasts)
            }
            Action::KillCommand(_) | Action::CrashClient(_) | Action::CrashProducer(_) => stop(Order::Kill, step.lasts),
            Action::PowerOffCommand(_) => stop(Order::PowerOff, step.lasts),
            Action::RestartProducer(_) => stop(Order::Kill, Some(Duration::ZERO)),
            Action::RestartConsumer(_) => stop(Order::Terminate(GRACE), Some(Duration::ZERO)),
            Action::RestartCommand(fault) => {
                stop(Order::Terminate(fault.grace.map_or(GRACE, |grace| grace.0)), Some(step.lasts.unwrap_or_default()))
            }
            Action::ReplaceCommand(fault) => {
                stop(Order::Replace(fault.grace.map_or(GRACE, |grace| grace.0)), Some(step.lasts.unwrap_or_default()))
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
            Action::CutConnection(_) => {
                let reset = BreakConnection::new(ConnectionEnd::Reset, MessagePoint::Start);
                (Interference::Break(message, reset), way, Some(Duration::ZERO))
            }
            Action::BreakConnection(fault) => {
                let target = format!("{} a message from {way}", fault.phrase());
                (Interference::Break(message, *fault), target, Some(Duration::ZERO))
            }
            Action::SplitMessage(delay) => (Interference::Split(message), way, Some(delay.by.0)),
            Action::RefuseConnections(_) => (Interference::RefuseConnections, command, step.lasts),
            Action::IgnoreConnections(_) => (Interference::IgnoreConnections, command, step.lasts),
            Action::ShapeInput(shape) => (Interference::Shape, shape.by.phrase(), Some(Duration::ZERO)),
            Action::DelayMessage(delay) => (Interference::Delay(message), way, Some(delay.by.0)),
            Action::Rebalance(_) => (Interference::Rebalance, "a member that reads nothing".to_owned(), None),
            Action::SkipTime(skip) => (Interference::Skip(skip.by.0), skip.by.to_string(), Some(skip.by.0)),
            _ => return false,
        };
        let (_, fired_at) = self.current_message();
        let record = self.record(step, target);
        let hit = &mut self.records[record].hit;
        let of_api = |api: scenarios_file::Api| Some(Messages { api: api.name.to_owned(), ..Messages::default() });
        match action {
            Action::HoldRequests(fault) => hit.messages = of_api(fault.api),
            Action::RefuseRequests(fault) => hit.messages = of_api(fault.api),
            Action::CutConnection(_) | Action::DelayMessage(_) | Action::Rebalance(_) | Action::SkipTime(_) => {}
            Action::BreakConnection(_) | Action::SplitMessage(_) | Action::ShapeInput(_) => {}
            _ => {
                hit.client = Some(name.map_or(Client::Command, Client::Instance));
                hit.point = (!fired_at.is_empty()).then(|| format!("at a message from {fired_at}"));
            }
        }

        self.records[record].outside = Some(self.cluster.shared.mailbox(|mailbox| {
            // A shape has had its effect already, if the input could get that shape.
            let shaped = mailbox
                .input_shapes
                .extract_if(.., |shape| matches!(action, Action::ShapeInput(input) if input.by == *shape));
            let hits = u64::from(shaped.count() > 0);
            mailbox.faults.push(OutsideFault { what, instance, is_new: true, ended: None, hits });
            mailbox.wake_bridge();
            mailbox.faults.len() - 1
        }));
        let host = self.cluster.shared.mailbox(|mailbox| mailbox.instances.get(instance).map(|one| one.host));
        if let Some(host) = host.filter(|_| what == Interference::Isolate) {
            self.install(record, NetworkFault::Isolate { hosts: vec![host] });
        }
        if let Action::SlowCommand(fault) = action {
            self.delay_threads(record, Vec::from_iter(host), &fault.threads);
        }
        self.end_after(record, lasts);
        true
    }

    /// The index and the name of the instance that a fault of the command hits. Of those that the step allows, it is the one whose
    /// message has fired the step, or else one that runs. The only instance of a command has no name.
    fn instance(&mut self, action: &Action) -> (usize, Option<String>) {
        self.cluster.shared.mailbox(|BridgeMailbox { instances, .. }| {
            let is_allowed = |one: &Instance| action.service().map_or(!one.is_spared, |name| one.is_called(name));
            let allowed: Vec<usize> = (0..instances.len()).filter(|index| is_allowed(&instances[*index])).collect();
            if allowed.len() < 2
                && instances.first().is_none_or(|one| one.service.is_none() && action.service().is_none())
            {
                return (0, None);
            }

            let numbered = action.instance().and_then(|number| allowed.get(number as usize - 1).copied());
            let mut involved = self.event_instance.into_iter().chain(self.event_message.map(|(_, sender)| sender));
            let index = numbered.or(involved.find(|index| allowed.contains(index))).or_else(|| {
                let running: Vec<&usize> = allowed.iter().filter(|index| instances[**index].has_process).collect();
                let drawn = (self.chance.next_u32() as usize).checked_rem(running.len());
                drawn.map(|at| running[at]).or(allowed.first()).copied()
            });
            let name = index.map_or("no service", |index| &instances[index].name);
            (index.unwrap_or(instances.len()), Some(name.to_owned()))
        })
    }

    /// The number of the message between services that fires a step now, and its way: `db to billing-1`.
    fn current_message(&self) -> (u64, String) {
        let Some(((number, from), to)) = self.event_message.zip(self.event_instance) else { return Default::default() };
        let way = |all: &[Instance]| format!("{} to {}", all[from].name, all[to].name);
        (number, self.cluster.shared.mailbox(|mailbox| way(&mailbox.instances)))
    }

    /// Ends all faults, and drops the steps that have not fired.
    pub fn call_off(&mut self) {
        self.due.retain(|_, due| !matches!(due, Due::Fire(_)));
        (self.waiting, self.listening) = Default::default();
        self.watch_predicates();
        self.heal_now();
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
    pub fn is_calm(&mut self) -> bool {
        let waits = |kind| {
            [
                FaultKind::RefuseRequests,
                FaultKind::DropRequest,
                FaultKind::DropResponse,
                FaultKind::DelayRequest,
                FaultKind::DelayResponse,
                FaultKind::SlowCommand,
                FaultKind::DelayThreads,
            ]
            .contains(kind)
        };
        let has_ended = |index: usize| self.cluster.shared.mailbox(|mailbox| mailbox.faults[index].ended.is_some());
        self.records
            .iter()
            .all(|record| record.to.is_some() || waits(&record.kind) || record.outside.is_some_and(has_ended))
            && self.conditions().down.is_empty()
    }

    /// The number of faults that have ended.
    pub fn ended(&self) -> usize {
        let has_ended = |index: usize| self.cluster.shared.mailbox(|mailbox| mailbox.faults[index].ended.is_some());
        self.records.iter().filter(|record| record.to.is_some() || record.outside.is_some_and(has_ended)).count()
    }

    /// The faults that have started since there were `before`.
    pub fn since(&self, before: usize) -> Vec<FaultLine> {
        self.lines().split_off(before)
    }

    /// The steps that have not fired.
    pub fn unfired(&self) -> impl Iterator<Item = &ScheduledStep> {
        self.steps.iter().zip(&self.fired).filter(|(_, has_fired)| !**has_fired).map(|(step, _)| step)
    }
}
