//! Faults that belong together: one starts a protocol, and others hit that protocol while it runs.
//!
//! An election takes milliseconds, and some requests are only sent during a rebalance. Faults at independent times rarely meet them.

use crate::swarm::cluster::is_long;
use crate::swarm::grammar;
use crate::swarm::grammar::targets;
use crate::swarm::random::Dice;
use crate::swarm::safety::Safety;
use crate::swarm::themes::Theme;
use reports::FaultKind as K;
use scenarios_file::{Scenario, Target};
use toml::Value;

/// What the cluster does in reaction to a fault.
struct Protocol {
    name: &'static str,
    /// The node at which it starts; `None` if the scenario does not use the protocol.
    node: fn(&Scenario, &mut Dice) -> Option<Target>,
    /// The steps that start it.
    causes: &'static [K],
    /// What nodes report while it runs.
    events: &'static [&'static str],
    requests: &'static [&'static str],
    /// Steps that change its state from outside.
    changes: &'static [K],
}

const OUTAGES: &[K] = &[K::Crash, K::Shutdown, K::Isolate, K::Pause, K::PowerLoss];
const TOPIC_CHANGES: &[K] = &[K::DeleteTopic, K::DeleteRecords, K::AddPartitions];
const MEMBER_CHANGES: &[K] = &[K::JoinGroup, K::RestartConsumer, K::PauseClient, K::PauseClient, K::CrashClient];

const PROTOCOLS: &[Protocol] = &[
    // The quorum elects a leader.
    Protocol {
        name: "quorum",
        node: |_, _| Some(Target::ActiveController),
        causes: OUTAGES,
        events: &["quorum-epoch", "quorum-vote", "quorum-leader"],
        requests: &["Vote", "BeginQuorumEpoch"],
        changes: TOPIC_CHANGES,
    },
    // A partition gets another leader.
    Protocol {
        name: "leader",
        node: |scenario, dice| targets::partition(scenario, dice).map(Target::Leader),
        causes: OUTAGES,
        events: &["became-leader", "became-leader", "truncated"],
        requests: &["Produce", "AlterPartition"],
        changes: TOPIC_CHANGES,
    },
    // A broker leaves its ISRs and returns.
    Protocol {
        name: "isr",
        node: |scenario, dice| dice.pick(1..=scenario.cluster.brokers).map(Target::Broker),
        causes: &[K::Crash, K::Shutdown, K::Shutdown, K::PowerLoss],
        events: &["log-loaded", "isr-proposed"],
        requests: &["AlterPartition"],
        changes: TOPIC_CHANGES,
    },
    // Logs are created and removed.
    Protocol {
        name: "topics",
        node: |_, _| Some(Target::AnyBroker),
        causes: TOPIC_CHANGES,
        events: &["log-loaded", "log-loaded", "log-start"],
        requests: &["Produce", "Fetch"],
        changes: OUTAGES,
    },
    // A partition moves.
    Protocol {
        name: "move",
        node: |scenario, dice| targets::partition(scenario, dice).map(Target::Leader),
        causes: &[K::Reassign],
        events: &["log-loaded", "isr-proposed", "replica-removed"],
        requests: &["AlterPartition", "Fetch"],
        changes: &[K::Reassign, K::CancelReassignment, K::Crash, K::Isolate],
    },
    // The voters change.
    Protocol {
        name: "voters",
        node: |scenario, dice| {
            let has_spare = scenario.cluster.controller_ids().count() > 1;
            has_spare.then(|| dice.of([&Target::ActiveController, &Target::AnyController]).clone())
        },
        causes: &[K::RemoveVoter],
        events: &["quorum-voters"],
        requests: &["Vote", "BeginQuorumEpoch", "EndQuorumEpoch"],
        changes: &[K::RemoveVoter, K::AddVoter, K::Isolate, K::Crash],
    },
    // A log is cleaned up.
    Protocol {
        name: "cleanup",
        node: |scenario, dice| {
            let is_on = scenario.cluster.config.contains_key("log.cleaner.backoff.ms");
            targets::partition(scenario, dice).filter(|_| is_on).map(Target::Leader)
        },
        causes: &[K::SlowDisk, K::Isolate, K::Pause, K::FullDisk, K::StallSyncs],
        events: &["cleaned", "cleaned", "expired", "segments-deleted"],
        requests: &["Fetch", "EndTxn"],
        changes: OUTAGES,
    },
    // A node falls behind the start of the metadata log.
    Protocol {
        name: "snapshot",
        node: |scenario, _| scenario.cluster.config.contains_key("metadata.log.segment.ms").then_some(Target::AnyNode),
        causes: OUTAGES,
        events: &["snapshot-written", "snapshot-loaded"],
        requests: &["FetchSnapshot"],
        changes: TOPIC_CHANGES,
    },
    // A group rebalances.
    Protocol {
        name: "rebalance",
        node: |scenario, dice| targets::group(scenario, dice).map(Target::GroupCoordinator),
        causes: MEMBER_CHANGES,
        events: &["group-changed", "member-gone"],
        requests: &["JoinGroup", "ConsumerGroupHeartbeat", "OffsetCommit", "TxnOffsetCommit"],
        changes: OUTAGES,
    },
    // Members wait for their assignment.
    Protocol {
        name: "assignment",
        node: |scenario, dice| targets::group(scenario, dice).map(Target::GroupCoordinator),
        causes: &[K::JoinGroup],
        events: &["member-changed"],
        requests: &["SyncGroup"],
        changes: &[K::CrashClient, K::CrashClient, K::RestartConsumer, K::PauseClient],
    },
    // A transaction is interrupted.
    Protocol {
        name: "transaction",
        node: targets::transaction_coordinator,
        causes: &[K::PauseProducer, K::RestartProducer, K::PauseClient, K::Isolate, K::Pause],
        events: &["transaction-marker", "transaction-changed"],
        requests: &["EndTxn", "EndTxn", "Produce", "TxnOffsetCommit"],
        changes: OUTAGES,
    },
];

/// Events of the disk, and parts of their paths. Without those, most would be about checkpoints and the metadata log.
const DISK_WORK: &[(&str, &str)] = &[
    ("rename", ""),
    ("removal", ""),
    ("sync", ""),
    ("failed-write", "/"),
    ("rename", "orders-"),
    ("removal", "orders-"),
    ("sync", "orders-"),
    ("point", ".swap"),
    ("point", ".deleted"),
    ("point", ".snapshot"),
    ("point", ".checkpoint"),
    ("point", "-future"),
    ("point", "-delete"),
    ("point", "quorum-state"),
    ("point", "leader-epoch"),
    ("point", "cleanshutdown"),
];

/// The share of draws with an episode of one protocol, in percent.
const CHANCE: u64 = 25;
/// Long runs are rare, and only they can outlast the timeouts of clients.
const LONG_RUN_CHANCE: u64 = 50;

struct Episodes<'a> {
    scenario: &'a mut Scenario,
    dice: &'a mut Dice,
    safety: Safety,
}

pub(crate) fn add(scenario: &mut Scenario, dice: &mut Dice, safety: Safety, theme: Option<&Theme>) {
    let mut episodes = Episodes { scenario, dice, safety };
    match theme {
        Some(theme) => episodes.of_theme(theme),
        None => episodes.mix(),
    }

    if theme.is_none_or(|theme| !theme.protocols.is_empty()) {
        for _ in 0..episodes.dice.of([0, 0, 1, 2, 4]) {
            episodes.aim_at_disk();
        }
    }
    episodes.let_time_pass();
}

/// No fault, a short one with a long calm after it, or one that outlasts the timeouts of nodes.
pub(crate) fn add_one_fault(scenario: &mut Scenario, dice: &mut Dice, safety: Safety) {
    const LASTING: &[K] = &[
        K::Crash,
        K::PowerLoss,
        K::Shutdown,
        K::Pause,
        K::Isolate,
        K::Partition,
        K::SlowLink,
        K::StallDisk,
        K::StallSyncs,
        K::FullDisk,
        K::ReadError,
        K::WriteError,
        K::PauseClient,
        K::CrashClient,
        K::PauseProducer,
        K::CrashProducer,
    ];
    let (start, end) = (dice.between(2000, 12_000), scenario.run.duration.0.as_millis() as u64);
    let Some(length) = dice.of([None, Some(1000), Some(12_000), Some(end - 15_000), Some(end - 15_000)]) else {
        return;
    };
    let node = dice.pick(PROTOCOLS).and_then(|protocol| (protocol.node)(scenario, dice)).unwrap_or(Target::Broker(1));
    Episodes { scenario, dice, safety }.at(start, LASTING, &node, length, None);
}

fn millis(time: u64) -> Value {
    format!("{time}ms").into()
}

impl Episodes<'_> {
    fn end(&self) -> u64 {
        self.scenario.run.duration.0.as_millis() as u64
    }

    fn mix(&mut self) {
        for protocol in PROTOCOLS {
            if self.dice.percent(if is_long(self.scenario) { LONG_RUN_CHANCE } else { CHANCE }) {
                self.disturb(protocol);
            }
        }
        if self.dice.percent(CHANCE) {
            self.do_and_undo();
        }
    }

    fn of_theme(&mut self, theme: &Theme) {
        for (index, name) in theme.protocols.iter().enumerate() {
            let protocol = PROTOCOLS.iter().find(|protocol| protocol.name == name).expect("a test draws each theme");
            if index == 0 || self.dice.percent(50) {
                self.disturb(protocol);
            }
        }
    }

    fn disturb(&mut self, protocol: &Protocol) {
        let Some(node) = (protocol.node)(self.scenario, self.dice) else { return };
        let end = self.end();
        let start = self.dice.between(end / 8, end / 3);
        // Some outlast the timeouts of nodes, and in a long run those of clients.
        let (least, most) = self.dice.of([(100, 4000), (end / 8, end / 3), (end * 3 / 5, end * 2 / 3)]);
        let length = self.dice.between(least, most);
        if self.dice.percent(60) {
            self.disturb_requests(protocol, start);
        }
        self.at(start, protocol.causes, &node, length, None);
        // Operators can ask for two changes of the voters at once.
        if protocol.causes == [K::RemoveVoter] && self.dice.percent(40) {
            self.at(start, protocol.causes, &Target::AnyController, length, None);
        }
        for _ in 0..self.dice.of([0, 1, 2, 3]) {
            let meanwhile = start + self.dice.between(0, length);
            let lasts = self.dice.of([500, length / 2]);
            self.at(meanwhile, protocol.changes, &node, lasts, None);
        }
        // An operator hands the leadership back.
        if matches!(node, Target::Leader(_)) && self.dice.percent(70) {
            let back = start + length + self.dice.spread(500, 8000);
            self.at(back, &[K::ElectLeader], &node, length, None);
        }
        // It starts again, perhaps before it has ended.
        let mut again = start;
        for _ in 0..self.dice.of([0, 1, 2]) {
            again += length + self.dice.between(0, 8000);
            self.at(again, protocol.causes, &node, length, None);
        }
        for _ in 0..self.dice.of([0, 1, 1, 2]) {
            let Some(event) = self.dice.pick(protocol.events) else { return };
            let trigger = format!("on = {{ event = '{event}', nth = {} }}", self.dice.spread(1, 3));
            let down = self.dice.spread(100, end / 4);
            self.step(&trigger, &[K::PowerLoss, K::PowerLoss, K::Crash, K::Isolate], &Target::EventNode, down, None);
        }
    }

    /// Hits several requests in a row: those of other clients, or the retries of the first.
    fn disturb_requests(&mut self, protocol: &Protocol, start: u64) {
        let Some(api) = self.dice.pick(protocol.requests) else { return };
        let kind = self.dice.of([K::DelayRequest, K::DelayRequest, K::DelayResponse, K::DropResponse]);
        let end = self.end();
        let by = self.dice.between(end / 8, end * 2 / 3);
        for nth in 1..=self.dice.of([1, 2, 4, 6]) {
            self.at(start, &[kind], &Target::All, by, Some((api, nth)));
        }
    }

    /// Stops a node in the middle of its work on files.
    fn aim_at_disk(&mut self) {
        let Some((event, file)) = self.dice.pick(DISK_WORK) else { return };
        let nth = self.dice.spread(1, if file.is_empty() { 60 } else { 8 });
        let trigger = format!("on = {{ event = 'disk-{event}', file = '{file}', nth = {nth} }}");
        let down = self.dice.spread(100, 3000);
        self.step(&trigger, &[K::PowerLoss, K::PowerLoss, K::Crash], &Target::EventNode, down, None);
    }

    /// A broker misses an operation and its opposite, so the metadata looks as before.
    fn do_and_undo(&mut self) {
        let (end, brokers) = (self.end(), self.scenario.cluster.brokers.min(3));
        let Some(partition) = targets::partition(self.scenario, self.dice).filter(|_| brokers == 3) else { return };
        let start = self.dice.between(end / 8, end / 4);
        self.at(start, &[K::Shutdown], &Target::Broker(1), end * 3 / 5, None);
        if self.safety.allows_losses() && self.dice.percent(25) {
            // The topic is created again.
            return self.at(start + end / 20, &[K::DeleteTopic], &Target::AnyBroker, 0, None);
        }
        let word = grammar::step(K::Reassign);
        for (at, first) in [(start + end / 20, 2), (start + end / 2, 1)] {
            let replicas: Vec<_> = (first..=brokers).map(|number| Target::Broker(number).to_string()).collect();
            let fixed = [("partition", partition.to_string().into()), ("replicas", replicas.into())];
            super::add_fault(
                self.scenario,
                word,
                &format!("required = false\nat = '{at}ms'"),
                &fixed,
                self.dice,
                self.safety,
            );
        }
    }

    /// Retention is counted in minutes of the wall clock, and most runs are shorter.
    fn let_time_pass(&mut self) {
        if !self.scenario.cluster.config.keys().any(|key| key.ends_with(".minutes")) {
            return;
        }
        for _ in 0..self.dice.of([0, 4, 8, 8]) {
            let trigger = super::trigger(self.scenario, self.dice);
            self.step(&trigger, &[K::ClockStep], &Target::All, 61_000, None);
        }
    }

    fn at(&mut self, at: u64, kinds: &[K], node: &Target, length: u64, request: Option<(&str, i64)>) {
        if at < self.end() {
            self.step(&format!("at = '{at}ms'"), kinds, node, length, request);
        }
    }

    /// Adds one of `kinds`. Tries again if the scenario or its safety does not allow the one that was drawn.
    fn step(&mut self, trigger: &str, kinds: &[K], node: &Target, length: u64, request: Option<(&str, i64)>) {
        let mut fixed = vec![("node", node.to_string().into())];
        fixed.extend(["for", "down", "by"].map(|field| (field, millis(length))));
        fixed.extend(request.into_iter().flat_map(|(api, nth)| [("api", api.into()), ("nth", nth.into())]));
        let (head, before) = (format!("required = false\n{trigger}"), self.scenario.steps.len());
        for _ in 0..kinds.len().min(2) {
            let word = self.dice.pick(kinds).map(|kind| grammar::step(*kind));
            if let Some(word) = word.filter(|_| self.scenario.steps.len() == before) {
                super::add_fault(self.scenario, word, &head, &fixed, self.dice, self.safety);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use scenarios_file::{Api, EventKind};

    /// The parser would reject an unknown name, and the step would silently be left out.
    #[test]
    fn protocols_name_only_steps_events_and_requests_that_exist() {
        let steps = grammar::steps();
        for Protocol { causes, events, requests, changes, .. } in PROTOCOLS {
            for kind in causes.iter().chain(*changes) {
                assert!(steps.iter().any(|step| step.kind == *kind), "{kind}");
            }
            assert!(events.iter().all(|event| event.parse::<EventKind>().is_ok()), "{events:?}");
            assert!(requests.iter().all(|api| api.parse::<Api>().is_ok()), "{requests:?}");
        }
    }
}
