//! What the clients do to the cluster.

use clap::ValueEnum;
use scenarios_file::{
    ConfigValue, Consume, GroupMembership, Isolation, ListAppend, Produce, Rate, Scenario, Topic, Transfer, Transform,
    Workload,
};
use scenarios_runner::black_box::features::{BrokerFeatures, Feature};

/// The number of partitions of each topic, if the cluster lets a client choose it.
const PARTITIONS: u32 = 6;

/// A kind of workload, with topics of its own.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    /// Producers, and a consumer that reads everything.
    Produce,
    /// A consumer group that commits its offsets.
    Group,
    /// Transactions that move tokens between accounts in different partitions.
    Transfer,
    /// Transactions that write to two topics and read both.
    ListAppend,
    /// Group members that copy records to another topic exactly once, using transactions.
    Transform,
}

/// The kinds that run on a broker, and what cannot be tested there. Without any `chosen` kind, all are tried.
///
/// # Errors
/// A chosen kind cannot run.
pub(super) fn supported(chosen: &[Kind], features: &BrokerFeatures) -> Result<(Vec<Kind>, Vec<String>), String> {
    let mut untested = Vec::from_iter(
        [Feature::TopicCreation, Feature::Idempotence].into_iter().filter_map(|feature| features.lacks(feature)),
    );
    let mut kinds = Vec::new();
    for kind in if chosen.is_empty() { Kind::value_variants() } else { chosen } {
        match parts(*kind, "").1.iter().flat_map(Feature::needed_by).find_map(|feature| features.lacks(feature)) {
            None => kinds.push(*kind),
            Some(why) if !chosen.is_empty() => return Err(format!("the chosen workloads cannot test {why}")),
            Some(why) => untested.push(why),
        }
    }
    untested.dedup();
    Ok((kinds, untested))
}

/// The topics and clients of these workloads. `prefix` begins the names of topics and groups, and all transactional ids.
pub(super) fn scenario(kinds: &[Kind], prefix: &str, replication_factor: u32) -> Scenario {
    let mut scenario =
        Scenario { name: "torture".to_owned(), defaults: scenarios_file::Preset::Short, ..Scenario::default() };
    for kind in kinds {
        let (topics, workloads) = parts(*kind, prefix);
        scenario.topics.extend(topics.iter().map(|name| Topic::new(name, PARTITIONS, replication_factor)));
        scenario.workloads.extend(workloads);
    }
    // Some brokers refuse this setting, and one replica does not need it.
    for topic in scenario.topics.iter_mut().filter(|topic| topic.replication_factor > 1) {
        let min_isr = ConfigValue::Integer(i64::from(replication_factor) - 1);
        topic.config.insert("min.insync.replicas".to_owned(), min_isr);
    }
    scenario.omit_timers();
    scenario
}

fn parts(kind: Kind, prefix: &str) -> (Vec<String>, Vec<Workload>) {
    let name = |name: &str| format!("{prefix}{name}");
    let produce =
        |topic: &str| Workload::Produce(Produce { clients: 2, rate: Rate::per_second(200), ..Produce::to(topic) });
    match kind {
        Kind::Produce => {
            let topic = name("records");
            let consume = Workload::Consume(Consume::assigned(&topic, 1));
            (vec![topic.clone()], vec![produce(&topic), consume])
        }
        Kind::Group => {
            let topic = name("jobs");
            let group = GroupMembership { members: 3, ..GroupMembership::of(&name("workers")) };
            let consume = Consume { clients: None, group: Some(group), ..Consume::assigned(&topic, 1) };
            (vec![topic.clone()], vec![produce(&topic), Workload::Consume(consume)])
        }
        Kind::Transfer => {
            let topic = name("accounts");
            let transfer = Transfer {
                clients: 4,
                accounts: 12,
                rate: Rate::per_second(100),
                transactional_id: name("bank"),
                ..Transfer::on(&topic)
            };
            (vec![topic], vec![Workload::Transfer(transfer)])
        }
        Kind::ListAppend => {
            let topics = vec![name("left"), name("right")];
            let append = ListAppend {
                clients: 4,
                rate: Rate::per_second(50),
                transactional_id: name("appender"),
                ..ListAppend::on(topics.clone())
            };
            (topics, vec![Workload::ListAppend(append)])
        }
        Kind::Transform => {
            let (from, to) = (name("in"), name("out"));
            let transform = Transform {
                members: 3,
                transactional_id: name("copier"),
                ..Transform::between(&from, &to, &name("copiers"))
            };
            let consume = Consume { isolation: Isolation::ReadCommitted, ..Consume::assigned(&to, 1) };
            let workloads = vec![produce(&from), Workload::Transform(transform), Workload::Consume(consume)];
            (vec![from, to], workloads)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_in_the_cluster_has_the_prefix() {
        let scenario = scenario(Kind::value_variants(), "trial-1-", 3);
        assert_eq!(scenario.topics.len(), 7);
        assert!(scenario.topics.iter().all(|topic| topic.name.starts_with("trial-1-")));
        assert!(scenario.memberships().all(|(_, group)| group.group.starts_with("trial-1-")));
        let mut ids: Vec<&str> = scenario.workloads.iter().filter_map(|one| Some(one.transactional()?.id)).collect();
        ids.dedup();
        assert_eq!(ids, ["trial-1-bank", "trial-1-appender", "trial-1-copier"]);
    }
}
