//! The steps of a storm.

use super::super::safety::Safety;
use super::{GROUP, Kind, Storm, TOPIC};
use crate::steps::{self, node_down, node_fault};
use broker_types::TopicPartition;
use broker_wire::ApiKey::{self, *};
use scenarios_file::{Action, AddPartitions, AlterConfig, Config, ConfigValue, ControllerOnly, DelayedRequestFault};
use scenarios_file::{EventKind, FeatureLevel, GroupCrash, GroupOnly, GroupPause, GroupProtocol, Partition};
use scenarios_file::{PartitionName, PartitionOneWay, PartitionOnly, ProducerCrash, ProducerPause, Reassign};
use scenarios_file::{RequestFault, SimDuration, Step, Target, Workload};

/// What can happen in one turn of a storm.
#[derive(Clone, Copy)]
enum Gust {
    /// A request or a response is lost or late.
    Message,
    Link,
    Process,
    Operator,
    Client,
    /// An operator acts while the brokers get no metadata, and then a leader fails.
    UnseenChange,
}

/// An action, and its distance from the start of its turn in milliseconds.
type Timed = (u64, Action);

fn setting(key: &str, value: u64) -> Config {
    [(key.to_owned(), ConfigValue::Integer(value as i64))].into()
}

impl Storm {
    pub(super) fn add_faults(&mut self) {
        // Each storm has its own mixture, because one kind of fault can hide the bugs that another one would show.
        let mixture = [
            (Gust::Message, self.dice.of([4, 8, 16])),
            (Gust::Link, self.dice.of([0, 2, 4])),
            (Gust::Process, self.dice.of([0, 2, 4])),
            (Gust::Operator, self.dice.of([0, 2, 4])),
            (Gust::Client, if self.scenario.memberships().next().is_some() { 4 } else { self.dice.of([0, 1]) }),
            (Gust::UnseenChange, self.dice.of([0, 1, 2])),
        ];
        let mut requests = self.requests();
        while requests.len() > 4 {
            requests.remove(self.dice.between(1, requests.len() as u64) as usize - 1);
        }

        // The clients need some time for their first records.
        let mut at = self.millis(200);
        while at < self.end_ms() {
            let (gust, _) = mixture[self.dice.weighted(&mixture.map(|(_, weight)| weight)).unwrap_or(0)];
            for (after, action) in self.gust(gust, &requests) {
                self.add_step(at + after, action);
            }
            at += self.time(10, 150);
        }

        // Some states last for a millisecond, so no drawn time hits them.
        for _ in 0..self.dice.of([0, 0, 1, 3]) {
            let event = steps::event(self.event(), self.dice.spread(1, 12));
            let action = self.process(Target::EventNode);
            self.scenario.steps.push(Step { required: false, ..steps::on(event, action) });
        }
    }

    pub(super) fn end_ms(&self) -> u64 {
        self.scenario.run.duration.0.as_millis() as u64
    }

    /// Drops a step that would come after the end or in a calm interval.
    pub(super) fn add_step(&mut self, at_ms: u64, action: Action) {
        if at_ms < self.end_ms() && !self.is_calm_at(at_ms) {
            self.scenario.steps.push(Step { required: false, ..steps::at(SimDuration::from_millis(at_ms), action) });
        }
    }

    fn gust(&mut self, gust: Gust, requests: &[ApiKey]) -> Vec<Timed> {
        let node = self.node();
        match gust {
            Gust::Message => vec![(0, self.message(requests, true))],
            Gust::Link => vec![(0, self.link(node))],
            Gust::Process => vec![(0, self.process(node))],
            Gust::Operator => self.operator(),
            Gust::Client => vec![(0, self.client())],
            Gust::UnseenChange => self.unseen_change(),
        }
    }

    /// Draws a time in milliseconds, between two percentages of the unit.
    pub(super) fn time(&mut self, least: u64, most: u64) -> u64 {
        self.dice.between(self.millis(least), self.millis(most))
    }

    pub(super) fn length(&mut self, least: u64, most: u64) -> SimDuration {
        SimDuration::from_millis(self.time(least, most))
    }

    /// A partition of the topic, or that of the storm's coordinator.
    fn partition(&mut self) -> TopicPartition {
        let (topic, index) = match self.kind {
            Kind::Transactions if self.dice.percent(50) => ("__transaction_state", 0),
            Kind::Groups if self.dice.percent(70) => ("__consumer_offsets", 0),
            _ => {
                let topic = &self.scenario.topics[0];
                (topic.name.as_str(), self.dice.between(1, topic.partitions.into()) - 1)
            }
        };
        TopicPartition { topic: topic.into(), partition: index as i32 }
    }

    pub(super) fn node(&mut self) -> Target {
        match (self.kind, self.dice.between(1, 10)) {
            (Kind::Quorum, ..=5) | (_, 1) => Target::ActiveController,
            (Kind::Quorum, ..=9) => Target::AnyController,
            (_, ..=6) if !self.scenario.topics.is_empty() => Target::Leader(self.partition()),
            _ => Target::AnyBroker,
        }
    }

    /// The APIs of the storm's protocol. Those that are listed twice are hit more often.
    fn requests(&self) -> Vec<ApiKey> {
        let mut apis = match self.kind {
            Kind::Replication => {
                vec![Produce, Produce, Fetch, AlterPartition, AlterPartition, BrokerHeartbeat, BrokerRegistration]
            }
            Kind::Quorum => vec![Vote, Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch, Fetch, Envelope],
            Kind::Transactions => {
                vec![Produce, EndTxn, EndTxn, WriteTxnMarkers, AddPartitionsToTxn, InitProducerId, Fetch]
            }
            Kind::Groups => vec![OffsetCommit, OffsetFetch, Fetch],
        };
        if self.scenario.workloads.iter().any(|workload| matches!(workload, Workload::Transform(_))) {
            apis.extend([TxnOffsetCommit; 2]);
        }
        for (_, members) in self.scenario.memberships() {
            let is_new = members.protocol == GroupProtocol::Consumer;
            apis.extend(if is_new { [ConsumerGroupHeartbeat; 3] } else { [JoinGroup, SyncGroup, Heartbeat] });
        }
        apis
    }

    pub(super) fn message(&mut self, requests: &[ApiKey], may_delay_requests: bool) -> Action {
        let api = steps::api(self.dice.pick(requests).copied().unwrap_or(Fetch));
        // Steps for a rare request wait together, and must not all hit the same one.
        let nth = self.dice.of([1, 1, 2, 3]);
        // After one unit, the sender tries again, so its retry arrives first.
        let by = if self.dice.percent(20) { self.time(20, 100) } else { self.time(110, 800) };
        let late = |by| DelayedRequestFault { api, node: Target::All, nth, by: SimDuration::from_millis(by) };
        let lost = RequestFault { api, node: Target::All, nth };
        match self.dice.between(1, 10) {
            ..=5 if may_delay_requests => Action::DelayRequest(late(by)),
            ..=7 => Action::DelayResponse(late(by / 4)),
            8 | 9 => Action::DropResponse(lost),
            _ => Action::DropRequest(lost),
        }
    }

    pub(super) fn link(&mut self, node: Target) -> Action {
        let lasts = self.length(50, 400);
        let other = self.node();
        match self.dice.between(1, 5) {
            1 => Action::Isolate(node_fault(node, lasts)),
            2 if other != node => {
                let cut = PartitionOneWay { from: node.into(), to: other.into(), lasts: Some(lasts) };
                Action::Partition(Partition::OneWay(cut))
            }
            3 => self.cut_between_peers(lasts),
            _ => steps::partition([node, Target::Rest], lasts),
        }
    }

    /// Both nodes still reach all others, so no session ends.
    fn cut_between_peers(&mut self, lasts: SimDuration) -> Action {
        let cluster = &self.scenario.cluster;
        let (numbered, count): (fn(u32) -> Target, u32) = match self.kind {
            Kind::Quorum => (Target::Controller, cluster.controller_ids().count() as u32),
            _ => (Target::Broker, cluster.brokers),
        };
        let first = self.dice.between(1, count.into()) as u32;
        steps::partition([first, first % count + 1].map(numbered), lasts)
    }

    pub(super) fn process(&mut self, node: Target) -> Action {
        type Fault = fn(Target, SimDuration) -> Action;
        let pause: Fault = |node, lasts| Action::Pause(node_fault(node, lasts));
        let stall: Fault = |node, lasts| Action::StallSyncs(node_fault(node, lasts));
        let shutdown: Fault = |node, down| Action::Shutdown(node_down(node, down));
        let crash: Fault = |node, down| Action::Crash(node_down(node, down));
        let power_loss: Fault = |node, down| Action::PowerLoss(node_down(node, down));

        // The quorum syncs all that it confirms.
        let is_controller =
            matches!(node, Target::ActiveController | Target::AnyController) && !self.scenario.cluster.is_combined();
        let hardest = if self.safety == Safety::KeptPages && !is_controller { crash } else { power_loss };
        let fault = self.dice.of([pause, pause, stall, shutdown, crash, hardest, hardest]);
        fault(node, self.length(5, 350))
    }

    fn event(&mut self) -> EventKind {
        let name = self.dice.of(match self.kind {
            Kind::Replication => ["IsrProposed", "BecameLeader", "Truncated"],
            Kind::Quorum => ["QuorumVote", "QuorumLeader", "QuorumVoters"],
            Kind::Transactions => ["TransactionMarker", "TransactionChanged", "CoordinatorLoaded"],
            Kind::Groups => ["MemberChanged", "GroupChanged", "CoordinatorLoaded"],
        });
        EventKind::Observation(name)
    }

    fn operator(&mut self) -> Vec<Timed> {
        let partition = PartitionName(self.partition());
        let has_spare_voter = self.scenario.cluster.controller_ids().count() >= 3;
        if has_spare_voter && self.dice.percent(if self.kind == Kind::Quorum { 70 } else { 15 }) {
            let node = if self.dice.of([true, false]) { Target::ActiveController } else { Target::AnyController };
            let back = (self.time(10, 300), Action::AddVoter(ControllerOnly { node: Target::AnyController }));
            return vec![(0, Action::RemoveVoter(ControllerOnly { node })), back];
        }

        let minimum = setting("min.insync.replicas", self.dice.of([1, 1, 2, 2, 3]));
        let alter = |topic: Option<&str>, config| {
            Action::AlterConfig(AlterConfig { topic: topic.map(str::to_owned), node: None, config })
        };
        let action = match self.dice.between(1, 10) {
            1..=3 if self.scenario.cluster.brokers > 1 => return self.reassignment(partition),
            4 | 5 => Action::ElectLeader(scenarios_file::ElectLeader { partition, unclean: false }),
            6 if self.kind == Kind::Groups => {
                Action::AddPartitions(AddPartitions { topic: TOPIC.to_owned(), count: 1 })
            }
            6 if self.kind == Kind::Transactions && self.safety.allows_losses() => {
                Action::SetTransactionVersion(FeatureLevel { level: self.dice.of([1, 2]) })
            }
            _ if !self.changes_minimum => alter(Some(TOPIC), setting("segment.ms", self.time(100, 900))),
            7 => alter(None, minimum),
            _ => alter(Some(TOPIC), minimum),
        };
        vec![(0, action)]
    }

    fn reassignment(&mut self, partition: PartitionName) -> Vec<Timed> {
        let count = self.dice.of([1, 2, 2, 2, 3, 3]).min(self.scenario.cluster.brokers);
        let replicas = vec![Target::AnyBroker; count as usize];
        let mut steps = vec![(0, Action::Reassign(Reassign { partition: partition.clone(), replicas }))];
        if self.dice.percent(30) {
            steps.push((self.time(1, 150), Action::CancelReassignment(PartitionOnly { partition })));
        }
        steps
    }

    fn client(&mut self) -> Action {
        let lasts = Some(self.length(20, 500));
        if self.scenario.memberships().next().is_none() {
            let topic = TOPIC.to_owned();
            return match self.dice.between(1, 2) {
                1 => Action::PauseProducer(ProducerPause { topic, lasts }),
                _ => Action::CrashProducer(ProducerCrash { topic, down: lasts }),
            };
        }

        let group = GROUP.to_owned();
        match self.dice.between(1, 3) {
            1 => Action::PauseClient(GroupPause { group, lasts }),
            2 => Action::CrashClient(GroupCrash { group, down: lasts }),
            _ => Action::RestartConsumer(GroupOnly { group }),
        }
    }

    /// Heartbeats and proposals still get their answers meanwhile.
    fn unseen_change(&mut self) -> Vec<Timed> {
        // Each node that fetches metadata gives up on one response in each unit.
        let fetches = (self.scenario.cluster.node_ids().count() as u32 - 1) * self.dice.of([2, 3]);
        let by = SimDuration::from_millis(self.millis(150));
        let late = |nth| DelayedRequestFault { api: steps::api(Fetch), node: Target::ActiveController, nth, by };
        let mut steps = Vec::from_iter((1..=fetches).map(|nth| (0, Action::DelayResponse(late(nth)))));

        steps.extend(self.operator().into_iter().map(|(after, action)| (after + 1, action)));
        let lasts = self.length(200, 400);
        steps.push((0, self.cut_between_peers(lasts)));
        let leader = Target::Leader(self.partition());
        steps.push((self.time(150, 350), self.process(leader)));
        steps
    }
}
