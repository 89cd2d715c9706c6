//! What the choice of a broker changes in a scenario.

use super::scenario::{Allowed, Scenario};
use super::workload::Workload;
use crate::{BrokerSystem, ConfigValue, Software};

const MIN_ISR: &str = "min.insync.replicas";

impl BrokerSystem {
    /// Gives a scenario these brokers and their replication. Removes its marks, which only our broker reports.
    fn fit(&self, scenario: &mut Scenario) {
        let cluster = &mut scenario.cluster;
        cluster.brokers = self.brokers.len() as u32;
        cluster.controllers = 0;
        cluster.config.remove(MIN_ISR);

        for topic in &mut scenario.topics {
            topic.replication_factor = self.replication_factor;
            topic.config.remove(MIN_ISR);
            // Some brokers refuse this setting, and one replica does not need it.
            if self.replication_factor > 1 {
                let majority = i64::from(self.replication_factor / 2 + 1);
                topic.config.insert(MIN_ISR.to_owned(), ConfigValue::Integer(majority));
            }
        }
        for workload in &mut scenario.workloads {
            if let Workload::Produce(producers) = workload {
                producers.idempotence &= self.has_idempotence;
            }
        }

        scenario.expect.marks.clear();
        scenario.expect.allowed = Allowed::NoLoss;
        scenario.run.overtime = false;
    }
}

impl Scenario {
    /// Chooses the broker. The file of a system also decides the nodes and the replication.
    pub fn use_software(&mut self, software: &Software) {
        self.cluster.software = software.clone();
        match software {
            Software::BuiltIn { .. } | Software::Apache(_) => {}
            Software::Described(system) => system.fit(self),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on(software: &Software, lines: &str) -> Scenario {
        let mut scenario: Scenario = format!("name = 'a'\n{lines}").parse().unwrap();
        scenario.use_software(software);
        scenario
    }

    fn described() -> Software {
        let system = BrokerSystem { brokers: vec![Default::default()], replication_factor: 1, ..Default::default() };
        Software::Described(system.into())
    }

    #[test]
    fn only_our_broker_warns_about_settings_that_it_ignores() {
        let warnings =
            |software: &Software| crate::config_warnings(&on(software, "cluster.config = { 'num.io.threads' = 4 }"));
        assert!(warnings(&Software::default()).concat().contains("no effect on our broker"));
        assert_eq!(warnings(&described()), [""; 0]);
    }

    #[test]
    fn only_our_broker_emulates_a_version() {
        let version = |software: &Software| on(software, "cluster.kafka-version = '3.9'").cluster.emulated_version();
        assert!(version(&Software::default()).is_some());
        assert_eq!(version(&described()), None);
    }
}
