//! What the judge expects of a cluster, derived from the scenario's configuration.

use super::time_limits::{self, millis};
use crate::cluster::{node_name, properties};
use crate::file::{Action, Allowed as FileAllowed, ConfigValue, Scenario, Topic, Workload};
use crate::nemesis::Schedule;
use broker_types::observation::CoordinatorKind;
use checker::{Allowed, Cleanup, Compaction, Context, CoordinatorTimers, PartitionRules, TransactionVersion};
use std::time::Duration;

/// The context in which the run is judged, without its topics: they get their ids later.
pub(super) fn context(scenario: &Scenario, schedule: &Schedule) -> Context {
    let retention_ms = millis(scenario, "offsets.retention.minutes", 10_080).saturating_mul(60_000);
    Context {
        defaults: partition(scenario, None),
        allowed: match scenario.expect.allowed {
            FileAllowed::Counted => Allowed::Counted,
            FileAllowed::None => Allowed::None,
            FileAllowed::StaleReads => Allowed::StaleReads,
        },
        nodes: scenario.cluster.node_ids().map(|node| (node, node_name(node))).collect(),
        voters: scenario.cluster.controller_ids().collect(),
        patience: time_limits::patience(scenario, Duration::ZERO),
        producer_expiration_ms: Some(millis(scenario, "producer.id.expiration.ms", 86_400_000))
            .filter(|limit| longest_run(scenario) > Duration::from_millis(*limit)),
        offsets_retention_ms: Some(retention_ms.saturating_sub(clock_jumps_ms(schedule)))
            .filter(|limit| longest_run(scenario) > Duration::from_millis(*limit)),
        has_small_fetches: time_limits::has_small_fetches(scenario),
        ledger: Some(Vec::new()),
        coordinator_timers: coordinator_timers(scenario),
        quorum_fetch_timeout: Some(Duration::from_millis(millis(scenario, "controller.quorum.fetch.timeout.ms", 2000))),
        conserved_total: total(scenario),
        transaction_version: transaction_version(scenario),
        ..Context::default()
    }
}

/// How much older than it is a timestamp can appear. After one clock was set back, the others are ahead of it.
fn clock_jumps_ms(schedule: &Schedule) -> u64 {
    let jumps = schedule.steps.iter().map(|step| match &step.action {
        Action::ClockStep(fault) => fault.by.nanos,
        Action::ClockSkew(fault) => fault.by.nanos,
        _ => 0,
    });
    jumps.map(|nanos| nanos.unsigned_abs() / 1_000_000).fold(0, u64::saturating_add)
}

/// The coordinators that the workloads need.
pub(super) fn coordinators(scenario: &Scenario) -> impl Iterator<Item = CoordinatorKind> {
    let groups = scenario.memberships().next().map(|_| CoordinatorKind::Group);
    let transactions =
        scenario.workloads.iter().find_map(Workload::transactional).map(|_| CoordinatorKind::Transaction);
    groups.into_iter().chain(transactions)
}

/// From the configuration that the brokers get, or else Kafka's defaults.
fn coordinator_timers(scenario: &Scenario) -> Option<CoordinatorTimers> {
    let properties = properties(scenario, scenario.cluster.broker_ids().next()?);
    let time = |key: &str, default: u64| {
        properties.get(key).map_or(Some(default), |text| text.trim().parse().ok()).map(Duration::from_millis)
    };
    Some(CoordinatorTimers {
        consumer_session: time("group.consumer.session.timeout.ms", 45_000)?,
        initial_rebalance_delay: time("group.initial.rebalance.delay.ms", 3000)?,
        transaction_check: time("transaction.abort.timed.out.transaction.cleanup.interval.ms", 10_000)?,
    })
}

/// The lowest `transaction.version` that the cluster or a client has in this run.
fn transaction_version(scenario: &Scenario) -> TransactionVersion {
    let changes = scenario.steps.iter().filter_map(|step| match &step.action {
        Action::SetTransactionVersion(change) => Some(change.level),
        _ => None,
    });
    let clients = scenario.workloads.iter().filter_map(|workload| Some(workload.transactional()?.version));
    TransactionVersion(changes.chain(clients).fold(scenario.cluster.transaction_version, u8::min))
}

/// The sum of all balances, if clients move tokens between accounts.
fn total(scenario: &Scenario) -> Option<i64> {
    let banks = scenario.workloads.iter().filter_map(|workload| match workload {
        Workload::Transfer(transfer) => Some(transfer.total()),
        _ => None,
    });
    banks.reduce(|a, b| a + b)
}

/// The simulated time that a run may take, from the start of the nodes to the verdict.
pub(super) fn longest_run(scenario: &Scenario) -> Duration {
    time_limits::without_cleanup(scenario) + time_for_cleanup(scenario).unwrap_or_default()
}

/// The time for retention and compaction at the end of a run; `None` if no topic needs it, or it would take too long.
pub(super) fn time_for_cleanup(scenario: &Scenario) -> Option<Duration> {
    let mut topics = scenario.topics.iter();
    let is_needed = topics.any(|topic| partition(scenario, Some(topic)).cleanup != Cleanup::default());
    time_limits::cleanup_rounds(|key, default| millis(scenario, key, default)).filter(|_| is_needed)
}

/// The rules for the partitions of a topic, or the brokers' defaults.
pub(crate) fn partition(scenario: &Scenario, topic: Option<&Topic>) -> PartitionRules {
    let cluster = &scenario.cluster.config;
    let either = |topic_key: &str, cluster_key: &str| {
        topic.and_then(|topic| topic.config.get(topic_key)).or_else(|| cluster.get(cluster_key)).map(normalized)
    };
    let text = |topic_key, cluster_key| either(topic_key, cluster_key).map(|value| value.to_string());
    let cleanup = cleanup(either, time_limits::without_cleanup(scenario));
    let number = |topic_key, cluster_key| text(topic_key, cluster_key)?.parse::<u32>().ok();
    let min_isr = number("min.insync.replicas", "min.insync.replicas").unwrap_or(1);
    PartitionRules {
        // As in Kafka, a partition never needs more replicas in sync than it has.
        min_isr: topic.map_or(min_isr, |topic| min_isr.min(topic.replication_factor)),
        replication_factor: topic.map_or(1, |topic| topic.replication_factor),
        unclean_election: text("unclean.leader.election.enable", "unclean.leader.election.enable").as_deref()
            == Some("true"),
        flush_before_ack: number("flush.messages", "log.flush.interval.messages") == Some(1),
        may_be_trimmed: cleanup.retention_ms.is_some() || cleanup.retention_bytes.is_some(),
        compacted: cleanup.compaction.is_some(),
        cleanup,
    }
}

/// A value as the broker reads it: ` TRUE ` is `true`.
fn normalized(value: &ConfigValue) -> ConfigValue {
    ConfigValue::Text(value.to_string().trim().to_ascii_lowercase())
}

/// The rules for the partitions of a coordinators' topic.
pub(crate) fn coordinators_topic(scenario: &Scenario, kind: CoordinatorKind) -> PartitionRules {
    let cluster = &scenario.cluster;
    let topic = Topic::new(kind.topic(), cluster.offsets_partitions(), cluster.offsets_replicas());
    // A run is too short to fill a segment, so the cleaner has nothing to do.
    let rules = PartitionRules { compacted: true, cleanup: Cleanup::default(), ..partition(scenario, Some(&topic)) };
    match kind {
        CoordinatorKind::Group => rules,
        // The broker configures this topic with `transaction.state.log.*`, not with the cluster's defaults.
        CoordinatorKind::Transaction => {
            let number = |key: &str| cluster.config.get(key).and_then(|value| value.to_string().trim().parse().ok());
            let min_isr = number("transaction.state.log.min.isr").unwrap_or(cluster.offsets_replicas().min(2));
            let replication_factor =
                number("transaction.state.log.replication.factor").unwrap_or(rules.replication_factor);
            PartitionRules {
                min_isr: u32::min(min_isr, replication_factor),
                replication_factor,
                unclean_election: false,
                ..rules
            }
        }
    }
}

/// When brokers have to delete or compact segments of a topic. `either` finds a value by its topic key or by the brokers'
/// key for the default.
///
/// A retention time that no record can exceed in a run of `longest` is left out.
fn cleanup(either: impl Fn(&str, &str) -> Option<ConfigValue>, longest: Duration) -> Cleanup {
    let text = |topic_key: &str, cluster_key: &str| either(topic_key, cluster_key).map(|value| value.to_string());
    let number = |topic_key, cluster_key| text(topic_key, cluster_key)?.parse::<u64>().ok();
    let policy = text("cleanup.policy", "log.cleanup.policy").unwrap_or_else(|| "delete".to_owned());
    let has = |word: &str| policy.split(',').any(|policy| policy.trim() == word);
    // The topic's value wins over the brokers' values, and among these the one with the finest unit.
    let scale = |cluster_key, millis: u64| Some(number("retention.ms", cluster_key)?.saturating_mul(millis));
    let retention_ms = text("retention.ms", "log.retention.ms").map_or_else(
        || scale("log.retention.minutes", 60_000).or_else(|| scale("log.retention.hours", 3_600_000)),
        |own| own.parse().ok(),
    );
    let dirty_ratio = text("min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio");
    let defaults = Compaction::default();
    let compaction = Compaction {
        min_dirty_ppm: dirty_ratio
            .and_then(|ratio| ratio.parse::<f64>().ok())
            .map_or(defaults.min_dirty_ppm, |ratio| (ratio.clamp(0.0, 1.0) * 1e6).round() as u32),
        min_lag_ms: number("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms").unwrap_or(defaults.min_lag_ms),
        max_lag_ms: number("max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"),
    };
    Cleanup {
        retention_ms: retention_ms.filter(|ms| has("delete") && u128::from(*ms) < longest.as_millis()),
        retention_bytes: number("retention.bytes", "log.retention.bytes").filter(|_| has("delete")),
        compaction: has("compact").then_some(compaction),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    fn with(configs: &[(&str, &str)]) -> Cleanup {
        let configs: BTreeMap<&str, &str> = configs.iter().copied().collect();
        let find = |topic: &str, cluster: &str| {
            let value = configs.get(topic).or_else(|| configs.get(cluster))?;
            Some(ConfigValue::Text((*value).to_owned()))
        };
        cleanup(find, Duration::from_secs(600))
    }

    #[test]
    fn values_are_read_as_the_broker_reads_them() {
        let mut scenario = Scenario::default();
        for (key, value) in [
            ("unclean.leader.election.enable", " TRUE"),
            ("min.insync.replicas", "3 "),
            ("log.flush.interval.messages", "+1"),
        ] {
            scenario.cluster.config.insert(key.to_owned(), value.into());
        }
        let rules = partition(&scenario, Some(&Topic::new("a", 1, 2)));
        assert_eq!((rules.unclean_election, rules.min_isr, rules.flush_before_ack), (true, 2, true));
    }

    #[test]
    fn a_topic_keeps_everything_by_default() {
        assert_eq!(with(&[]), Cleanup::default());
        assert_eq!(with(&[("retention.ms", "604800000"), ("retention.bytes", "-1")]), Cleanup::default());
        assert_eq!(with(&[("retention.ms", "-1"), ("log.retention.ms", "5")]), Cleanup::default());
    }

    #[test]
    fn the_topics_value_wins_then_the_finest_unit() {
        let retention = |configs: &[(&str, &str)]| with(configs).retention_ms;
        assert_eq!(retention(&[("log.retention.hours", "1"), ("log.retention.minutes", "2")]), Some(120_000));
        assert_eq!(retention(&[("log.retention.minutes", "2"), ("log.retention.ms", "7")]), Some(7));
        assert_eq!(retention(&[("log.retention.ms", "7"), ("retention.ms", "9")]), Some(9));
        assert_eq!(retention(&[("log.retention.hours", "1")]), None, "longer than any run");
        assert_eq!(retention(&[("retention.ms", "9"), ("cleanup.policy", "compact")]), None);
    }

    #[test]
    fn a_topic_can_have_both_cleanup_policies() {
        let both = with(&[("cleanup.policy", "compact, delete"), ("log.retention.bytes", "5")]);
        assert_eq!(
            both,
            Cleanup { retention_ms: None, retention_bytes: Some(5), compaction: Some(Compaction::default()) }
        );
        let compacted = with(&[
            ("log.cleanup.policy", "compact"),
            ("min.cleanable.dirty.ratio", "0.25"),
            ("min.compaction.lag.ms", "10"),
            ("log.cleaner.max.compaction.lag.ms", "20"),
            ("retention.bytes", "5"),
        ]);
        let compaction = Compaction { min_dirty_ppm: 250_000, min_lag_ms: 10, max_lag_ms: Some(20) };
        assert_eq!(compacted, Cleanup { compaction: Some(compaction), ..Cleanup::default() });
    }
}
