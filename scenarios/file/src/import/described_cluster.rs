//! Puts the cluster that `--config` describes in the place of a scenario's own.

use crate::grammar::cluster::Config;
use crate::grammar::scenario::Scenario;
use crate::grammar::timers::SESSION;
use crate::grammar::values::config_value::ConfigValue;
use crate::grammar::values::quantity::SimDuration;
use crate::grammar::workload::Workload;

/// The key for the shortest lock of a share group, and its default.
const SHORTEST_LOCK: (&str, u64) = ("group.share.min.record.lock.duration.ms", 15_000);
/// The runner would derive these from `offsets.topic.replication.factor`.
const OF_INTERNAL_TOPICS: [(&str, u32); 4] = [
    ("transaction.state.log.replication.factor", 3),
    ("transaction.state.log.min.isr", 2),
    ("share.coordinator.state.topic.replication.factor", 3),
    ("share.coordinator.state.topic.min.isr", 2),
];

impl Scenario {
    /// Gives its nodes these settings, and Kafka's defaults for all others.
    pub fn adopt_cluster(&mut self, described: &Config) {
        self.use_production_defaults();
        self.cluster.config.clear();
        self.cluster.configure(described);
        let config = &mut self.cluster.config;
        if described.contains_key("offsets.topic.replication.factor") {
            for (key, default) in OF_INTERNAL_TOPICS {
                config.entry(key.to_owned()).or_insert(ConfigValue::Integer(default.min(self.cluster.brokers).into()));
            }
        }

        // The brokers would refuse a shorter lock.
        let shortest_lock = described.get(SHORTEST_LOCK.0).and_then(|ms| ms.to_string().parse().ok());
        for workload in &mut self.workloads {
            if let Workload::ShareConsume(group) = workload {
                group.lock = group.lock.max(SimDuration::from_millis(shortest_lock.unwrap_or(SHORTEST_LOCK.1)));
            }
        }

        // With the newer protocols, a client cannot choose its session. A group can choose its lock.
        for index in 0..self.workloads.len() {
            let omitted = self.omitted_timers(index);
            let workload = self.workloads[index].clone();
            for (timer, value) in self.workloads[index].timers() {
                if let Some(key) = workload.broker_key(timer)
                    && (*timer == SESSION || omitted.contains(&timer))
                {
                    let given = described.get(&key).and_then(|ms| ms.to_string().parse().ok());
                    *value = given.map_or(timer.production, SimDuration::from_millis);
                }
            }
        }
    }
}
