//! Puts the cluster that `--config` describes in the place of a scenario's own.

use crate::grammar::cluster::Config;
use crate::grammar::kafka_configs::SET_AUTOMATICALLY;
use crate::grammar::scenario::Scenario;
use crate::grammar::timers::SESSION;
use crate::grammar::values::config_value::ConfigValue;
use crate::grammar::values::quantity::SimDuration;
use broker_node::{KafkaKey, KeyState};

/// Without them, a scenario about tiered storage could not run at all.
const NEEDED: [&str; 1] = ["remote.log.storage.system.enable"];
/// The runner would derive these from `offsets.topic.replication.factor`.
const OF_INTERNAL_TOPICS: [(&str, u32); 4] = [
    ("transaction.state.log.replication.factor", 3),
    ("transaction.state.log.min.isr", 2),
    ("share.coordinator.state.topic.replication.factor", 3),
    ("share.coordinator.state.topic.min.isr", 2),
];

/// Whether the nodes of a simulated cluster take this key from a file.
pub fn is_simulated(key: &KafkaKey) -> bool {
    key.state == KeyState::Works
        && !key.is_for_security()
        && !SET_AUTOMATICALLY.contains(&key.name)
        && key.name != "config.providers"
}

impl Scenario {
    /// Gives its nodes these settings, and Kafka's defaults for all others.
    pub fn adopt_cluster(&mut self, described: &Config) {
        self.use_production_defaults();
        let config = &mut self.cluster.config;
        config.retain(|name, _| NEEDED.contains(&name.as_str()));
        config.extend(described.clone());
        if described.contains_key("offsets.topic.replication.factor") {
            for (key, default) in OF_INTERNAL_TOPICS {
                config.entry(key.to_owned()).or_insert(ConfigValue::Integer(default.min(self.cluster.brokers).into()));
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
