//! The settings of group coordinators.

use super::assignors::Assignor;
use crate::metadata::MetadataImage;
use broker_types::GroupId;
use broker_wire::records::metadata::{ConfigResource, ConfigResourceType};
use std::time::Duration;

/// A name in backquotes is Kafka's configuration key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`
    pub min_session_timeout: Duration,
    /// `group.max.session.timeout.ms`
    pub max_session_timeout: Duration,
    /// `group.max.size`
    pub max_size: usize,
    /// `group.initial.rebalance.delay.ms`: how long an empty group waits for more members after the first one.
    pub initial_rebalance_delay: Duration,
    /// `offset.metadata.max.bytes`, in UTF-16 code units.
    pub offset_metadata_max: usize,
    /// `offsets.commit.timeout.ms`
    pub offset_commit_timeout: Duration,
    /// `offsets.retention.minutes`
    pub offsets_retention: Duration,
    /// `offsets.retention.check.interval.ms`
    pub offsets_retention_check_interval: Duration,
    /// Groups of KIP-848.
    pub consumer: ConsumerGroupConfig,
    /// The defaults and limits for share groups and streams groups.
    pub settings: crate::metadata::GroupSettings,
    /// `group.share.max.size`
    pub share_max_size: usize,
    /// `group.streams.max.size`
    pub streams_max_size: usize,
}

/// The settings of KIP-848 groups.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ConsumerGroupConfig {
    /// `group.coordinator.rebalance.protocols` contains `consumer`.
    pub is_enabled: bool,
    /// `group.consumer.session.timeout.ms`
    pub session_timeout: GroupDefault,
    /// `group.consumer.heartbeat.interval.ms`
    pub heartbeat_interval: GroupDefault,
    /// `group.consumer.assignment.interval.ms`: the shortest time between two target assignments (KIP-1263).
    pub assignment_interval: GroupDefault,
    /// The broker whose settings at run time replace that default.
    pub broker: Option<broker_types::BrokerId>,
    /// `group.consumer.max.size`
    pub max_size: usize,
    /// `group.consumer.assignors`. The first one is the default. Never empty.
    pub assignors: Vec<Assignor>,
    /// `group.consumer.regex.refresh.interval.ms`
    pub regex_refresh_interval: Duration,
    /// `group.consumer.migration.policy`
    pub migration_policy: MigrationPolicy,
}

/// A setting that each group can override.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct GroupDefault {
    pub default: Duration,
    /// The limits of overrides, such as `group.consumer.min.session.timeout.ms`.
    pub min: Duration,
    pub max: Duration,
}

impl GroupDefault {
    /// The value in effect for `group`. `key` is the name of the override.
    pub(super) fn of(self, group: &GroupId, key: &str, image: &MetadataImage) -> Duration {
        let resource = ConfigResource { kind: ConfigResourceType::Group, name: group.0.clone() };
        let own = image.config(&resource).and_then(|values| values.get(key)?.trim().parse().ok());
        own.map_or(self.default, |ms| Duration::from_millis(ms).min(self.max).max(self.min))
    }
}

impl ConsumerGroupConfig {
    /// The shortest time between two target assignments of `group`.
    pub(super) fn assignment_interval_of(&self, group: &GroupId, image: &MetadataImage) -> Duration {
        let GroupDefault { default, min, max } = self.assignment_interval;
        let places = self.broker.map(ConfigResource::broker).into_iter().chain([ConfigResource::all_brokers()]);
        let mut values = places.filter_map(|place| image.config(&place)?.get("group.consumer.assignment.interval.ms"));
        let changed = values.find_map(|value| value.trim().parse().ok());
        let default = changed.map_or(default, |ms| Duration::from_millis(ms).min(max).max(min));
        GroupDefault { default, min, max }.of(group, crate::metadata::ASSIGNMENT_INTERVAL, image)
    }
}

/// Whether groups with members can change their protocol.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum MigrationPolicy {
    Disabled,
    /// Only from the classic protocol to KIP-848.
    Upgrade,
    /// Only from KIP-848 to the classic protocol.
    Downgrade,
    Bidirectional,
}

impl MigrationPolicy {
    /// The policy with this name in Kafka's configuration, in any case.
    #[must_use]
    pub fn parse(name: &str) -> Option<Self> {
        use MigrationPolicy::{Bidirectional, Disabled, Downgrade, Upgrade};
        let names =
            [("disabled", Disabled), ("upgrade", Upgrade), ("downgrade", Downgrade), ("bidirectional", Bidirectional)];
        names.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, policy)| policy)
    }

    pub(super) fn allows_upgrade(self) -> bool {
        matches!(self, MigrationPolicy::Upgrade | MigrationPolicy::Bidirectional)
    }

    pub(super) fn allows_downgrade(self) -> bool {
        matches!(self, MigrationPolicy::Downgrade | MigrationPolicy::Bidirectional)
    }
}

impl Default for ConsumerGroupConfig {
    /// Kafka 4.3's defaults.
    fn default() -> Self {
        let seconds = |default, min, max| {
            let [default, min, max] = [default, min, max].map(Duration::from_secs);
            GroupDefault { default, min, max }
        };
        ConsumerGroupConfig {
            is_enabled: true,
            session_timeout: seconds(45, 45, 60),
            heartbeat_interval: seconds(5, 5, 15),
            assignment_interval: seconds(1, 0, 15),
            broker: None,
            max_size: i32::MAX as usize,
            assignors: vec![Assignor::Uniform, Assignor::Range],
            regex_refresh_interval: Duration::from_secs(600),
            migration_policy: MigrationPolicy::Bidirectional,
        }
    }
}

impl Default for GroupConfig {
    /// Kafka 4.3's defaults.
    fn default() -> Self {
        GroupConfig {
            min_session_timeout: Duration::from_secs(6),
            max_session_timeout: Duration::from_secs(1800),
            max_size: i32::MAX as usize,
            initial_rebalance_delay: Duration::from_secs(3),
            offset_metadata_max: 4096,
            offset_commit_timeout: Duration::from_secs(5),
            offsets_retention: Duration::from_secs(7 * 24 * 3600),
            offsets_retention_check_interval: Duration::from_secs(600),
            consumer: ConsumerGroupConfig::default(),
            settings: Default::default(),
            share_max_size: 200,
            streams_max_size: i32::MAX as usize,
        }
    }
}
