//! The keys of `--set` that change the cluster itself. Kafka has no settings for them.

use crate::{Bytes, Cluster, Scenario, Workload};
use std::ops::RangeInclusive;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Size {
    Replicas(u32),
    Controllers(u32),
    Racks(u32),
    Disk(Bytes),
    TransactionVersion(u8),
}

impl Size {
    /// `None` for any other key.
    pub(crate) fn parse(key: &str, text: &str) -> Option<Result<Size, String>> {
        let number = |valid: RangeInclusive<u32>| {
            let number = text.parse().ok().filter(|number| valid.contains(number));
            number.ok_or_else(|| format!("{key}: expected a whole number from {} to {}", valid.start(), valid.end()))
        };
        Some(match key {
            "replication.factor" => number(1..=Cluster::MAX_BROKERS).map(Size::Replicas),
            "controllers" => number(0..=Cluster::MAX_CONTROLLERS).map(Size::Controllers),
            "racks" => number(0..=Cluster::MAX_BROKERS).map(Size::Racks),
            "disk.capacity" => text.parse().map(Size::Disk).map_err(|why| format!("{key}: {why}")),
            "transaction.version" => number(0..=2).map(|level| Size::TransactionVersion(level as u8)),
            _ => return None,
        })
    }

    /// Changes the scenario. Returns a line if more has changed than the key names.
    pub(crate) fn apply(self, scenario: &mut Scenario) -> Option<String> {
        let cluster = &mut scenario.cluster;
        match self {
            Size::Replicas(count) => {
                let lacks_brokers = cluster.brokers < count;
                cluster.brokers = cluster.brokers.max(count);
                for topic in &mut scenario.topics {
                    (topic.replication_factor, topic.omitted.replication_factor) = (count, false);
                    for replicas in &mut topic.replicas {
                        let others: Vec<u32> = (1..=cluster.brokers).filter(|id| !replicas.contains(id)).collect();
                        replicas.extend(others);
                        replicas.truncate(count as usize);
                    }
                }
                return lacks_brokers.then(|| format!("the cluster gets {count} brokers, one for each replica"));
            }
            Size::Controllers(count) => cluster.controllers = count,
            Size::Racks(count) => {
                let unused = (cluster.racks.len() + 1..).map(|number| format!("rack-{number}"));
                let unused = unused.filter(|name| !cluster.racks.contains(name));
                cluster.racks = cluster.racks.iter().cloned().chain(unused).take(count as usize).collect();
            }
            Size::Disk(size) => scenario.disk.capacity = Some(size),
            Size::TransactionVersion(level) => {
                (cluster.transaction_version, cluster.required.transaction_version) = (level, level == 2);
                for workload in &mut scenario.workloads {
                    match workload {
                        Workload::Transform(one) => one.transaction_version = level,
                        Workload::Transfer(one) => one.transaction_version = level,
                        Workload::ListAppend(one) => one.transaction_version = level,
                        _ => {}
                    }
                }
            }
        }
        None
    }
}
