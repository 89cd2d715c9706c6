//! What the judge expects of a partition, derived from the settings of its topic and its cluster.

use crate::time_limits;
use broker_types::observation::CoordinatorKind;
use checker::{Cleanup, Compaction, PartitionRules, RemovalRules};
use scenarios_file::{Action, Config, ConfigValue, Scenario, Topic};
use std::time::Duration;

const DAY_MS: i64 = 86_400_000;
/// The default of `log.retention.hours`.
const WEEK_MS: u64 = 604_800_000;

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
        // The judge checks each expiry, and then knows up to which offset records may be gone.
        may_be_trimmed: false,
        compacted: cleanup.compaction.is_some(),
        cleanup,
    }
}

/// Whether a topic is compacted at any time, by its own settings or by the cluster's.
pub fn may_be_compacted(scenario: &Scenario, name: &str) -> bool {
    let changes = scenario.actions().filter_map(|action| match action {
        Action::AlterConfig(change) if change.topic.as_deref().is_none_or(|topic| topic == name) => Some(change.config),
        _ => None,
    });
    let mut topics = scenario.all_topics().filter(|topic| topic.name == name);
    topics.any(|topic| partition(scenario, Some(topic)).compacted)
        || changes.into_iter().any(|config| removal(&config, &[&config]).is_compacted)
}

/// `retention.ms` of a topic when it is created.
pub(crate) fn retention(scenario: &Scenario, name: &str) -> Option<Duration> {
    let own = scenario.all_topics().find(|topic| topic.name == name).map(|topic| topic.config.clone());
    let ms = removal(&own.unwrap_or_default(), &[&scenario.cluster.config]).retention_ms?;
    Some(Duration::from_millis(ms.unsigned_abs()))
}

/// What may be removed from a topic. `brokers` have the defaults, the strongest first.
pub(crate) fn removal(topic: &Config, brokers: &[&Config]) -> RemovalRules {
    let either = |topic_key: &str, cluster_key: &str| {
        topic.get(topic_key).or_else(|| brokers.iter().find_map(|config| config.get(cluster_key))).map(normalized)
    };
    let number = |topic_key, cluster_key| either(topic_key, cluster_key)?.to_string().parse().ok();
    let cleanup = cleanup(either, Duration::MAX);
    let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
    let local = |keys: [&'static str; 2], total| match number(keys[0], keys[1]) {
        None | Some(-2_i64) => total,
        Some(own) => u64::try_from(own).ok(),
    };
    let tiering = checker::Tiering {
        local_ms: local(["local.retention.ms", "log.local.retention.ms"], cleanup.retention_ms).map(signed),
        local_bytes: local(["local.retention.bytes", "log.local.retention.bytes"], cleanup.retention_bytes),
        // A quota can put a copy off for any time.
        copies: either("remote.log.copy.disable", "") != Some("true".into())
            && number("", "remote.log.manager.copy.max.bytes.per.second").is_none_or(|rate| rate >= 1 << 20),
    };
    RemovalRules {
        tiering: cleanup.is_tiered.then_some(tiering),
        retention_ms: cleanup.retention_ms.map(signed),
        retention_bytes: cleanup.retention_bytes,
        is_compacted: cleanup.compaction.is_some(),
        min_lag_ms: cleanup.compaction.map_or(0, |compaction| signed(compaction.min_lag_ms)),
        delete_retention_ms: number("delete.retention.ms", "log.cleaner.delete.retention.ms").unwrap_or(DAY_MS),
    }
}

/// A value as the broker reads it: ` TRUE ` is `true`.
fn normalized(value: &ConfigValue) -> ConfigValue {
    ConfigValue::Text(value.to_string().trim().to_ascii_lowercase())
}

/// The rules for the partitions of a coordinators' topic.
pub(crate) fn coordinators_topic(scenario: &Scenario, kind: CoordinatorKind) -> PartitionRules {
    coordinators_partition(scenario, kind, None)
}

/// The same for one of them. It can have another number of `replicas` after a reassignment.
pub(crate) fn coordinators_partition(
    scenario: &Scenario,
    kind: CoordinatorKind,
    replicas: Option<u32>,
) -> PartitionRules {
    let cluster = &scenario.cluster;
    let topic = Topic::new(kind.topic(), cluster.offsets_partitions(), replicas.unwrap_or(cluster.offsets_replicas()));
    // Coordinators write on timers, so the cleaner need not be done at the end.
    let rules = PartitionRules { compacted: true, cleanup: Cleanup::default(), ..partition(scenario, Some(&topic)) };
    // The broker configures such a topic with keys of its own, not with the cluster's defaults.
    let configured = |prefix: &str| {
        let number = |key: &str| {
            cluster.config.get(&format!("{prefix}.{key}")).and_then(|value| value.to_string().trim().parse().ok())
        };
        let min_isr = number("min.isr").unwrap_or(cluster.offsets_replicas().min(2));
        let replication_factor = replicas.or(number("replication.factor")).unwrap_or(rules.replication_factor);
        PartitionRules { min_isr: u32::min(min_isr, replication_factor), replication_factor, ..rules }
    };
    match kind {
        CoordinatorKind::Group => rules,
        CoordinatorKind::Transaction => {
            PartitionRules { unclean_election: false, ..configured("transaction.state.log") }
        }
        CoordinatorKind::Share => PartitionRules { compacted: false, ..configured("share.coordinator.state.topic") },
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
        || match text("retention.ms", "log.retention.minutes").or(text("retention.ms", "log.retention.hours")) {
            Some(_) => scale("log.retention.minutes", 60_000).or_else(|| scale("log.retention.hours", 3_600_000)),
            None => Some(WEEK_MS),
        },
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
        is_tiered: text("remote.storage.enable", "").as_deref() == Some("true"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_types::lean::LeanMap;

    fn with(configs: &[(&str, &str)]) -> Cleanup {
        let configs: LeanMap<&str, &str> = configs.iter().copied().collect();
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
            Cleanup {
                retention_ms: None,
                retention_bytes: Some(5),
                compaction: Some(Compaction::default()),
                is_tiered: false
            }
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
