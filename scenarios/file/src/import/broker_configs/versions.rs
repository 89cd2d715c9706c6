//! Finds the version of Kafka in image tags, and in the keys that a node lists.

use super::node::Node;
use crate::KafkaVersion;

/// A key that each series has added, the newest first. A full listing of a node's settings includes it.
const ADDED_KEYS: [(&str, KafkaVersion); 4] = [
    ("cordoned.log.dirs", KafkaVersion::series(4, 3)),
    ("controller.quorum.auto.join.enable", KafkaVersion::series(4, 2)),
    ("transaction.two.phase.commit.enable", KafkaVersion::series(4, 1)),
    ("add.partitions.to.txn.retry.backoff.ms", KafkaVersion::series(4, 0)),
];
/// The last series with ZooKeeper mode.
const LAST_OF_KAFKA_3: KafkaVersion = KafkaVersion::series(3, 9);
const ZOOKEEPER_SESSION_MS: &str = "18000";

/// The version in a tag of Apache's, Bitnami's or Strimzi's image. `None` for a tag such as `latest`.
pub(super) fn of_tag(tag: &str) -> Option<KafkaVersion> {
    // Strimzi's tags begin with the operator's version: `0.45.0-kafka-3.9.0`.
    let tag = tag.rsplit("kafka-").next()?;
    KafkaVersion::at_start_of(tag).or_else(|| Some(KafkaVersion::series(tag.split('-').next()?.parse().ok()?, 0)))
}

/// The version of Kafka in a release of Confluent Platform.
pub(super) fn of_confluent(release: &str) -> Option<KafkaVersion> {
    let KafkaVersion::Release { major, minor, .. } = of_tag(release)? else { return None };
    match major {
        7.. => Some(KafkaVersion::series(major - 4, minor)),
        6 => Some(KafkaVersion::series(2, minor.saturating_add(6))),
        _ => Some(KafkaVersion::series(major.saturating_sub(3), minor)),
    }
}

/// The older of two versions. Within one series, a version with a patch number wins.
pub(super) fn older(first: KafkaVersion, second: KafkaVersion) -> KafkaVersion {
    match (first.min(second), first.max(second)) {
        (KafkaVersion::Release { major, minor, patch: None }, newer)
            if newer.is_before((major, minor.saturating_add(1))) =>
        {
            newer
        }
        (older, _) => older,
    }
}

/// The version in the line `Kafka version: 3.9.1` of a log.
pub(super) fn of_log_line(line: &str) -> Option<KafkaVersion> {
    let release = line.split_once("Kafka version: ")?.1.split(' ').next()?;
    if release.ends_with("-ccs") || release.ends_with("-ce") { of_confluent(release) } else { of_tag(release) }
}

impl Node {
    /// Derives the version from the node's keys, unless its file names one. `has_defaults`: the file lists all keys.
    pub(super) fn find_version(&mut self, has_defaults: bool) {
        let stated =
            self.properties.get("inter.broker.protocol.version").and_then(|text| KafkaVersion::at_start_of(text));
        let added = ADDED_KEYS.iter().find(|(key, _)| has_defaults && self.properties.contains_key(*key));
        self.version = self.version.or(stated).or(added.map(|(_, version)| *version));
    }

    /// Replaces the keys that only Kafka 3 reads by the keys that have the same effect on our broker.
    pub(super) fn translate_removed_keys(&mut self) {
        if self.version.is_some_and(|version| version.is_at_least((4, 0))) {
            return;
        }
        let difference = self.properties.remove("log.message.timestamp.difference.max.ms");
        if let Some(limit) = difference.filter(|limit| limit.parse() != Ok(i64::MAX)) {
            for side in ["before", "after"] {
                let key = format!("log.message.timestamp.{side}.max.ms");
                if self.properties.get(&key).is_none_or(|own| own.parse() == Ok(i64::MAX)) {
                    self.properties.insert(key, limit.clone());
                }
            }
        }

        if self.omits_roles() && self.properties.get("zookeeper.connect").is_some_and(|servers| !servers.is_empty()) {
            self.version.get_or_insert(LAST_OF_KAFKA_3);
            let session = self.properties.remove("zookeeper.session.timeout.ms");
            self.properties
                .insert("broker.session.timeout.ms".to_owned(), session.unwrap_or(ZOOKEEPER_SESSION_MS.to_owned()));
        }
    }
}
