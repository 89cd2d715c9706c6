//! Storms: a small cluster with little traffic, and a fault about each second.
//!
//! A deep bug needs a change, an outdated view of it, and a failover, all within one timeout. So each timeout of a storm is a
//! multiple of one short *unit*, and so are the lengths of its faults and the delays of its messages.
//!
//! | tag | fault targets | concurrent admin operations |
//! |---|---|---|
//! | `replication-storm` | writes, fetches, ISR changes, sessions | setting changes, reassignments, elections |
//! | `quorum-storm` | votes, metadata fetches, snapshots | removing and adding voters |
//! | `transaction-storm` | producer requests, markers | coordinator moves, changes of `transaction.version` |
//! | `group-storm` | joins, heartbeats, commits, members | coordinator moves, new partitions |

mod aimed;
mod clients;
mod faults;
#[cfg(test)]
mod tests;
mod wide;

pub(crate) use aimed::Aimed;

use super::cluster::cleanup::{IDLE_INTERVAL, set};
use super::random::Dice;
use super::safety::Safety;
use scenarios_file::{
    Allowed, Budget, Cluster, ConfigValue, DiskModel, DurationRange, Preset, Scenario, SimDuration, Topic,
};

/// Each storm has this tag.
pub(crate) const TAG: &str = "storm";
const WIDE: &str = "wide";
/// The percentage of stress scenarios. The share is high because they are cheap, and their faults often coincide.
const CHANCE: u64 = 50;
const TOPIC: &str = "orders";
const GROUP: &str = "billing";

/// The timeouts and intervals of the nodes, in percent of the unit.
const TIMERS: &[(&str, u64)] = &[
    ("request.timeout.ms", 100),
    ("broker.session.timeout.ms", 200),
    ("broker.heartbeat.interval.ms", 40),
    ("replica.lag.time.max.ms", 100),
    ("replica.socket.timeout.ms", 100),
    ("replica.fetch.wait.max.ms", 40),
    ("replica.fetch.backoff.ms", 20),
    ("replica.high.watermark.checkpoint.interval.ms", 200),
    ("controller.quorum.request.timeout.ms", 100),
    ("controller.quorum.fetch.timeout.ms", 150),
    ("controller.quorum.election.timeout.ms", 50),
    ("controller.quorum.election.backoff.max.ms", 50),
    ("offsets.commit.timeout.ms", 80),
    ("group.min.session.timeout.ms", 100),
    ("group.initial.rebalance.delay.ms", 20),
    ("group.consumer.session.timeout.ms", clients::SESSION),
    ("group.consumer.min.session.timeout.ms", clients::SESSION),
    ("group.consumer.heartbeat.interval.ms", 40),
    ("group.consumer.min.heartbeat.interval.ms", 40),
    ("group.consumer.assignment.interval.ms", 20),
    ("transaction.abort.timed.out.transaction.cleanup.interval.ms", 30),
];
/// Only Apache Kafka has these timeouts. Each is one unit.
const APACHE_TIMERS: [&str; 3] =
    ["controller.socket.timeout.ms", "socket.connection.setup.timeout.ms", "socket.connection.setup.timeout.max.ms"];

/// The protocol that a storm aims at.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Replication,
    Quorum,
    Transactions,
    Groups,
}

impl Kind {
    fn tag(self) -> &'static str {
        match self {
            Kind::Replication => "replication-storm",
            Kind::Quorum => "quorum-storm",
            Kind::Transactions => "transaction-storm",
            Kind::Groups => "group-storm",
        }
    }
}

/// A storm while it is drawn.
struct Storm {
    kind: Kind,
    safety: Safety,
    /// How long each sender waits for a response.
    unit_ms: u64,
    /// Whether operators change `min.insync.replicas`. A high one stops all writes, which hides other bugs.
    changes_minimum: bool,
    /// See [`wide`].
    is_wide: bool,
    dice: Dice,
    scenario: Scenario,
}

/// Whether the swarm draws a storm for this seed.
pub(crate) fn is_drawn(seed: u64) -> bool {
    Dice::new(seed, "storm or not").percent(CHANCE)
}

pub(super) fn is_storm(scenario: &Scenario) -> bool {
    scenario.tags.iter().any(|tag| tag == TAG)
}

pub(super) fn draw(seed: u64) -> Scenario {
    use Kind::{Groups, Quorum, Replication, Transactions};
    let mut dice = Dice::new(seed, "storm");
    let kind =
        dice.of([Replication, Replication, Replication, Quorum, Quorum, Transactions, Transactions, Groups, Groups]);
    // A legal loss turns checks off, so few storms may have one.
    let safety = dice.of([Safety::KeptPages, Safety::KeptPages, Safety::Flushed, Safety::Flushed, Safety::None]);
    // A fetch of metadata waits for up to 500 ms, which no setting changes.
    let unit_ms = dice.of([800, 1000, 1000, 1500]);
    let is_wide = kind != Quorum && Dice::new(seed, "wide or not").percent(wide::CHANCE);
    let unit_ms = if is_wide { wide::UNIT_MS } else { unit_ms };
    let changes_minimum = dice.percent(if kind == Replication { 60 } else { 20 });

    let scenario = Scenario { is_generated: true, defaults: Preset::Short, ..Scenario::default() };
    let mut storm = Storm { kind, safety, unit_ms, changes_minimum, is_wide, dice, scenario };
    storm.scenario.name = super::NAME.to_owned();
    storm.scenario.tags = [kind.tag(), safety.tag(), TAG].map(str::to_owned).into();
    storm.scenario.run.seed = Some(seed);
    storm.add_cluster();
    storm.add_settings();
    if is_wide {
        storm.scenario.tags.push(WIDE.to_owned());
        storm.widen_cluster();
    }
    storm.add_clients();
    storm.add_faults();
    if is_wide {
        storm.add_failovers();
    }

    super::expect(&mut storm.scenario, if safety.allows_losses() { Allowed::Counted } else { Allowed::StaleReads });
    storm.scenario
}

/// Also shrinks the thread pools, because each idle thread costs CPU time.
pub(super) fn add_apache_settings(storm: &mut Scenario) {
    let config = &mut storm.cluster.config;
    if let Some(unit) = config.get("request.timeout.ms").cloned() {
        config.extend(APACHE_TIMERS.map(|key| (key.to_owned(), unit.clone())));
    }
    set(config, "num.io.threads", 2);
    set(config, "num.network.threads", 1);
}

impl Storm {
    /// A time in milliseconds, from its percent of the unit.
    fn millis(&self, percent: u64) -> u64 {
        self.unit_ms * percent / 100
    }

    fn add_cluster(&mut self) {
        let Storm { dice, scenario, .. } = self;
        // No fault can hit a request within a node, so most controllers have hosts of their own.
        let (brokers, controllers) = match self.kind {
            Kind::Replication => dice.of([(2, 1), (3, 1), (3, 1), (3, 1), (3, 0)]),
            Kind::Quorum => dice.of([(1, 3), (1, 3), (2, 3), (3, 0), (1, 4)]),
            Kind::Transactions | Kind::Groups => dice.of([(2, 1), (2, 1), (3, 1)]),
        };
        scenario.cluster = Cluster {
            brokers,
            controllers,
            transaction_version: if self.safety.allows_losses() { dice.of([0, 1, 1, 2]) } else { 2 },
            eligible_leaders: dice.percent(85),
            ..Cluster::default()
        };

        let partitions = if self.kind == Kind::Groups { dice.of([2, 3]) } else { dice.of([1, 2, 2]) };
        scenario.topics = vec![Topic::new(TOPIC, partitions, dice.of([2, 3, 3]).min(brokers))];
        scenario.network.latency = DurationRange::from_millis(1, dice.of([2, 8, 30]));
        scenario.disk.sync_latency = DurationRange::from_millis(1, dice.of([2, 5, 20]));
        scenario.disk.model = dice.of([None, Some(DiskModel::Ordered)]);
        scenario.run.duration = SimDuration::from_millis(self.unit_ms * dice.between(18, 32));
        scenario.run.budget = Budget::None;
    }

    fn add_settings(&mut self) {
        let (dice, unit) = (&mut self.dice, self.unit_ms);
        let config = &mut self.scenario.cluster.config;
        for (key, percent) in TIMERS {
            set(config, key, unit * percent / 100);
        }
        set(config, "min.insync.replicas", dice.of([1, 1, 2]));
        set(config, "offsets.topic.num.partitions", 1);
        set(config, "transaction.state.log.num.partitions", 1);
        set(config, "transaction.state.log.min.isr", dice.of([1, 1, 2]).min(self.scenario.cluster.brokers.into()));

        if self.safety == Safety::Flushed {
            set(config, "log.flush.interval.messages", 1);
        }
        if self.safety.allows_losses() && self.kind == Kind::Replication && dice.percent(50) {
            config.insert("unclean.leader.election.enable".to_owned(), ConfigValue::Boolean(true));
        }
        if dice.percent(30) {
            set(config, "log.roll.ms", unit * dice.of([1, 3]));
        }

        // A node that was away for a few units then needs a snapshot.
        if dice.percent(if self.kind == Kind::Quorum { 40 } else { 10 }) {
            for key in ["metadata.log.max.snapshot.interval.ms", "metadata.log.segment.ms", "metadata.max.retention.ms"]
            {
                set(config, key, unit * 2);
            }
        } else if self.kind != Kind::Quorum {
            set(config, IDLE_INTERVAL, 0);
        }
    }
}
