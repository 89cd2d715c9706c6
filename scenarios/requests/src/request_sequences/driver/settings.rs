//! The brokers' settings on which the results of a sequence depend.

use super::super::model::Rules;
use super::super::operations::{PROTOCOLS, Protocol};
use std::collections::BTreeMap;
use std::time::Duration;

/// The timeout of transactions and classic sessions, unless the brokers' limits exclude it.
const TIMEOUT: Duration = Duration::from_secs(20);

/// The content of `server.properties`.
#[derive(Default)]
pub(super) struct Settings(pub(super) BTreeMap<String, String>);

impl Settings {
    pub(super) fn is_off(&self, key: &str) -> bool {
        self.0.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("false"))
    }

    pub(super) fn has_object_store(&self) -> bool {
        self.0.get("remote.log.storage.system.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    pub(super) fn number(&self, key: &str, default: u64) -> u64 {
        self.0.get(key).and_then(|value| value.trim().parse().ok()).unwrap_or(default)
    }

    pub(super) fn time(&self, key: &str, default_ms: u64) -> Duration {
        Duration::from_millis(self.number(key, default_ms))
    }

    pub(super) fn classic_session(&self) -> Duration {
        TIMEOUT
            .max(self.time("group.min.session.timeout.ms", 6000))
            .min(self.time("group.max.session.timeout.ms", 1_800_000))
    }

    pub(super) fn session(&self, protocol: Protocol) -> Duration {
        let key = match protocol {
            Protocol::Classic => return self.classic_session(),
            Protocol::Consumer => "group.consumer.session.timeout.ms",
            Protocol::Streams => "group.streams.session.timeout.ms",
            Protocol::Share => "group.share.session.timeout.ms",
        };
        self.time(key, 45_000)
    }

    pub(super) fn transaction_timeout(&self) -> Duration {
        TIMEOUT.min(self.time("transaction.max.timeout.ms", 900_000))
    }

    /// How long a sequence can run before a producer, a transactional id or an offset may expire.
    pub(super) fn lifetime(&self) -> Duration {
        let offsets = self.time("offsets.retention.minutes", 10_080).saturating_mul(60_000);
        offsets
            .min(self.time("producer.id.expiration.ms", 86_400_000))
            .min(self.time("transactional.id.expiration.ms", 604_800_000))
            / 2
    }

    pub(super) fn rules(&self, can_bump_epochs: bool, has_patterns: bool, removes_unused_groups: bool) -> Rules {
        let limits_groups = |key: &String| {
            key.starts_with("group.")
                && ["max.size", "protocols", "policy", "max.groups"].iter().any(|end| key.ends_with(end))
        };
        Rules {
            can_bump_epochs,
            removes_unused_groups,
            spreads_partitions: has_patterns && !self.0.contains_key("group.consumer.assignors"),
            verifies_partitions: !self.is_off("transaction.partition.verification.enable"),
            limits_groups: self.0.keys().any(limits_groups)
                || self.classic_session() < self.time("group.min.session.timeout.ms", 6000),
            max_metadata_bytes: self.number("offset.metadata.max.bytes", 4096) as usize,
            session: PROTOCOLS.map(|protocol| self.session(protocol)).into_iter().min().unwrap_or_default(),
            transaction_timeout: self.transaction_timeout(),
        }
    }
}
