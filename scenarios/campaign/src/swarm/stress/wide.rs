//! Wide storms: many partitions share each fault, and a broker's session lasts only one short unit.
//!
//! Simulated time is most of a run's cost on Apache Kafka, so these storms have far more elections per CPU-second.

use super::Storm;
use crate::steps::node_fault;
use crate::swarm::cluster::cleanup::set;
use scenarios_file::{Action, DurationRange, Target};

/// The percentage of wide storms, apart from those of the quorum.
pub(super) const CHANCE: u64 = 35;
/// The shortest `request-timeout` of a consumer.
pub(super) const UNIT_MS: u64 = 600;
const PARTITIONS: u32 = 12;
/// Each period ends with a calm interval, in which the checker sets deadlines. Both are in units.
const PERIOD: u64 = 18;
const CALM: u64 = 6;

impl Storm {
    pub(super) fn widen_cluster(&mut self) {
        let scenario = &mut self.scenario;
        scenario.topics[0].partitions = PARTITIONS;
        scenario.run.duration.0 = scenario.run.duration.0 * 3 / 2;
        // With a slower network or disk, sessions would end without a fault.
        scenario.network.latency = DurationRange::from_millis(1, 2);
        scenario.disk.sync_latency = DurationRange::from_millis(1, 2);

        let config = &mut scenario.cluster.config;
        set(config, "broker.session.timeout.ms", UNIT_MS);
        set(config, "broker.heartbeat.interval.ms", UNIT_MS / 4);
        set(config, "leader.imbalance.check.interval.seconds", 1);
    }

    pub(super) fn is_calm_at(&self, at_ms: u64) -> bool {
        self.is_wide && at_ms / self.unit_ms % PERIOD >= PERIOD - CALM
    }

    /// Each outage outlasts a session, so all partitions that the broker leads get new leaders.
    pub(super) fn add_failovers(&mut self) {
        let mut at = self.millis(200);
        while at < self.end_ms() {
            let lasts = self.length(120, 170);
            self.add_step(at, Action::Isolate(node_fault(Target::AnyBroker, lasts)));
            at += self.time(200, 300);
        }
    }
}
