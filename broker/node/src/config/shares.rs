//! The keys of share groups and streams groups. Their defaults and ranges are those in the table of Kafka's keys.

use super::{Config, ConfigError, KafkaKey, Key, KeyState, KeyType, refuse};
use broker_core::metadata::{GroupSettings, TopicKey};
use broker_core::share::coordinator::ShareCoordinatorConfig;
use std::sync::Arc;
use std::time::Duration;

fn is_ours(key: &KafkaKey) -> bool {
    key.state == KeyState::Works
        && ["group.share.", "group.streams.", "share."].iter().any(|start| key.name.starts_with(start))
}

pub(super) fn keys() -> impl Iterator<Item = Key> {
    let own = KafkaKey::all().iter().filter(|key| is_ours(key) && TopicKey::of_broker_key(key.name).is_none());
    own.map(|key| Key {
        name: key.name,
        kind: if key.kind == "SHORT" { KeyType::Short } else { KeyType::Int },
        default: Some(key.default.to_owned()),
    })
}

/// Accepts all other keys.
pub(super) fn check(name: &str, value: &str) -> Result<(), ConfigError> {
    let Some(key) = KafkaKey::find(name).filter(is_ours) else { return Ok(()) };
    let mut bounds = key.valid.split(['[', ',', ']']).filter_map(|bound| bound.parse::<i32>().ok());
    let (min, max) = (
        bounds.next().unwrap_or(0),
        bounds.next().unwrap_or(if key.kind == "SHORT" { i16::MAX.into() } else { i32::MAX }),
    );
    match value.trim().parse() {
        Ok(number) if (min..=max).contains(&number) => Ok(()),
        _ => Err(refuse(name, value, format_args!("a whole number from {min} to {max}"))),
    }
}

impl Config {
    /// The value of one of these keys.
    pub(crate) fn share_number<T: std::str::FromStr>(&self, name: &str) -> T {
        let given = self.given.get(name).and_then(|value| value.trim().parse().ok());
        given.or_else(|| KafkaKey::find(name)?.default.parse().ok()).expect("a numeric key of Kafka")
    }

    pub(crate) fn group_settings(&self) -> GroupSettings {
        let file = self
            .given
            .iter()
            .filter(|(key, _)| key.starts_with("group.s"))
            .map(|(key, value)| (key.clone(), value.clone()));
        GroupSettings { broker: self.node_id, file: Arc::new(file.collect()) }
    }

    pub(crate) fn share_write_timeout(&self) -> Duration {
        Duration::from_millis(self.share_number("share.coordinator.write.timeout.ms"))
    }

    pub(crate) fn share_coordinator_config(&self) -> ShareCoordinatorConfig {
        let time = |name| Duration::from_millis(self.share_number(name));
        ShareCoordinatorConfig {
            write_timeout: self.share_write_timeout(),
            updates_per_snapshot: self.share_number("share.coordinator.snapshot.update.records.per.snapshot"),
            cold_interval: time("share.coordinator.cold.partition.snapshot.interval.ms"),
            prune_interval: time("share.coordinator.state.topic.prune.interval.ms"),
        }
    }
}
