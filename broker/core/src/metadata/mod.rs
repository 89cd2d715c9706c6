//! The cluster's metadata, which every node gets by replaying `__cluster_metadata`.
//!
//! [`MetadataImage`] is the state after a prefix of that log. It is a value, and cheap to clone because its versions
//! share their unchanged parts. [`MetadataDelta`] has the differences between two images, so that a broker touches only
//! replicas that changed. [`TopicConfigs`] has the configuration of a topic.

mod config_rules;
mod delta;
mod features;
mod group_config;
mod image;
mod internal_topics;
mod start;
mod topic_config;

pub use config_rules::check_rules;
pub(crate) use config_rules::{check_local_retention, check_tiering};
pub use delta::{BrokerDelta, LocalChanges, MetadataDelta, PartitionDelta};
pub(crate) use features::ELIGIBLE_LEADERS;
pub use features::{FEATURES, Feature, KRAFT_VERSION, LOG_CLEANUP, SHARE_GROUPS, STREAMS_GROUPS};
pub(crate) use group_config::{ASSIGNMENT_INTERVAL, HEARTBEAT_INTERVAL, SESSION_TIMEOUT, check_group_limits};
pub use group_config::{GROUP_KEYS, GroupSettings};
pub use image::{
    BrokerRegistration, ControllerRegistration, LOST_DIRECTORY, MetadataImage, PartitionRegistration, QuotaEntity,
    ReplayError, SecurityImage, TopicImage, UNASSIGNED_DIRECTORY,
};
pub(crate) use internal_topics::check_required;
pub use internal_topics::{STORE_ID, missing_settings, required_settings};
pub(crate) use start::Start;
pub(crate) use topic_config::listed_replica;
pub use topic_config::{
    ConfigSource, ConfigValue, Support, THROTTLE_KEYS, TOPIC_KEYS, TopicConfigs, TopicKey, UNCLEAN_LEADER_ELECTION,
    Values,
};
