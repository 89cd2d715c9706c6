//! Nodes, topics, network, disks, and the length of a run.

pub(crate) mod cleanup;
pub(crate) mod settings;

use super::random::Dice;
use super::safety::Safety;
use scenarios_file::{
    Budget, Bytes, Cluster, Disk, DurationRange, Network, Preset, Proportion, Scenario, SimDuration, Topic,
};

/// The topics that any workload can write to.
pub(super) const SHARED_TOPICS: [&str; 3] = ["orders", "events", "clicks"];

pub(super) fn draw(dice: &mut Dice, safety: Safety) -> Scenario {
    let cluster = nodes(dice, safety);
    let names = &SHARED_TOPICS[..dice.of([1, 1, 1, 2, 2, 3])];
    let topics = names.iter().map(|name| topic(name, &cluster, dice, safety)).collect();
    let mut scenario = Scenario {
        defaults: Preset::Short,
        cluster,
        topics,
        network: network(dice),
        disk: disk(dice),
        ..Scenario::default()
    };
    // Each node costs work even while it is idle, so only small clusters run for long.
    let is_long = scenario.cluster.node_ids().count() <= 4 && dice.percent(20);
    let seconds = if is_long { dice.between(200, 260) } else { dice.spread(8, 60) };
    scenario.run.duration = SimDuration::from_secs(seconds);
    scenario.run.budget = dice.of([Budget::Recoverable, Budget::None, Budget::None]);
    scenario
}

/// Whether a fault can outlast `delivery.timeout.ms`.
pub(super) fn is_long(scenario: &Scenario) -> bool {
    scenario.run.duration > SimDuration::from_secs(120)
}

fn nodes(dice: &mut Dice, safety: Safety) -> Cluster {
    let racks = &["a", "b", "c"][..dice.of([0, 0, 2, 3])];
    Cluster {
        brokers: dice.of([1, 2, 2, 3, 3, 3, 3, 3, 3, 3, 4, 5]).max(fewest_replicas(safety)),
        controllers: dice.of([0, 0, 0, 1, 1, 1, 2, 3, 3, 3, 3, 5]),
        racks: racks.iter().map(ToString::to_string).collect(),
        transaction_version: if safety.allows_losses() { dice.of([0, 1, 2, 2]) } else { 2 },
        eligible_leaders: safety == Safety::OneVictim || dice.percent(80),
        log_dirs: dice.of([1, 1, 1, 1, 2, 2, 3]),
        ..Cluster::default()
    }
}

fn fewest_replicas(safety: Safety) -> u32 {
    if safety == Safety::OneVictim { 2 } else { 1 }
}

pub(super) fn topic(name: &str, cluster: &Cluster, dice: &mut Dice, safety: Safety) -> Topic {
    let replicas = dice.of([1, 2, 2, 3, 3, 3, 3, 3, 3, 5]).clamp(fewest_replicas(safety), cluster.brokers);
    Topic::new(name, dice.of([1, 1, 2, 2, 3, 3, 4, 6]), replicas)
}

/// A slow network keeps requests in flight, so that faults hit them even at a low rate.
fn network(dice: &mut Dice) -> Network {
    let mut network = Network::default();
    if dice.percent(60) {
        network.latency = DurationRange::from_millis(1, dice.spread(4, 60));
    }
    if dice.percent(5) {
        network.loss = Proportion::percent(1);
    }
    if dice.percent(15) {
        network.send_buffer = Bytes(dice.spread(4, 64) << 10);
    }
    network
}

fn disk(dice: &mut Dice) -> Disk {
    let mut disk = Disk::default();
    if dice.percent(40) {
        disk.sync_latency = DurationRange::from_millis(1, dice.spread(4, 40));
    }
    if dice.percent(40) {
        let most = dice.spread(100, 30_000);
        disk.write_back = DurationRange::from_millis(most / 4, most);
    }
    disk
}
