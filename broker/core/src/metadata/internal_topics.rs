//! What brokers need of the topics in which they keep their own state.
//!
//! Brokers read these topics only when they start or take over. A change that removes records therefore does its harm much later,
//! when it cannot be taken back. Kafka accepts such changes.

use super::{MetadataImage, TopicConfigs};
use broker_types::{CoordinatorKind, TopicName, Uuid};
use broker_wire::records::metadata::ConfigResource;

/// The setting of `__remote_log_metadata` with the identity of the store that has the listed segments.
pub const STORE_ID: &str = "remote.log.store.id";

/// The settings without which a topic would lose records that brokers need.
#[must_use]
pub fn required_settings(topic: &str) -> &'static [(&'static str, &'static str)] {
    match CoordinatorKind::ALL.iter().find(|kind| kind.topic() == topic) {
        // Its coordinator moves the log start, and the updates of a state share their key.
        Some(CoordinatorKind::Share) => {
            &[("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")]
        }
        Some(_) => &[("cleanup.policy", "compact")],
        // Its records have no keys, and a lost one makes a whole segment unreadable.
        None if topic == TopicName::REMOTE_METADATA => {
            &[("cleanup.policy", "delete"), ("flush.messages", "1"), ("unclean.leader.election.enable", "false")]
        }
        None => &[],
    }
}

/// The required settings that a topic does not have, each as `KEY=VALUE`.
#[must_use]
pub fn missing_settings(topic: &str, configs: TopicConfigs<'_>) -> Vec<String> {
    let missing = required_settings(topic).iter().filter(|(key, value)| !configs.text(key).eq_ignore_ascii_case(value));
    missing.map(|(key, value)| format!("{key}={value}")).collect()
}

/// Checks that a key of a topic may get this value. `None` removes it.
pub(crate) fn check_required(topic: &str, key: &str, value: Option<&str>) -> Result<(), String> {
    match required_settings(topic).iter().find(|(name, _)| *name == key) {
        Some((_, required)) if value.is_none_or(|value| !value.trim().eq_ignore_ascii_case(required)) => Err(format!(
            "{topic} needs {key}={required}; otherwise it can lose records that brokers read when they start"
        )),
        _ => Ok(()),
    }
}

impl MetadataImage {
    /// `None` until a broker has claimed or adopted a store.
    #[must_use]
    pub fn store_id(&self) -> Option<Uuid> {
        Uuid::parse(self.config(&ConfigResource::topic(&TopicName::REMOTE_METADATA.into()))?.get(STORE_ID)?)
    }

    /// Checks a new value of [`STORE_ID`]. Of two brokers that claim their stores at the same time, the first one wins.
    pub(crate) fn check_store_id(&self, value: &str) -> Result<(), String> {
        match (Uuid::parse(value), self.store_id()) {
            (None, _) => Err("invalid value; expected the id from the log of a broker".to_owned()),
            (Some(new), Some(old)) if new != old => {
                Err(format!("the cluster uses the store {old}; to adopt another one, delete this setting first"))
            }
            _ => Ok(()),
        }
    }

    /// Any topic with `remote.storage.enable=true`.
    pub(crate) fn tiered_topic(&self) -> Option<&str> {
        let is_on = |value: &str| value.trim().eq_ignore_ascii_case("true");
        let mut all = self.configs().iter();
        let (topic, _) =
            all.find(|(_, values)| values.get("remote.storage.enable").is_some_and(|value| is_on(value)))?;
        Some(&topic.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn a_list_of_segments_with_the_defaults_of_other_topics_lacks_its_syncs() {
        let (image, file) = (MetadataImage::new(), BTreeMap::new());
        let defaults = TopicConfigs::of_broker(&image, broker_types::NodeId(1), &file);
        assert_eq!(missing_settings(TopicName::REMOTE_METADATA, defaults), ["flush.messages=1"]);
        assert!(missing_settings("orders", defaults).is_empty());
    }
}
