//! The steps in which an operator changes an internal topic. A broker must refuse each, or keep all that the topic stores.

use crate::grammar::action::Action;
use crate::grammar::scenario::Scenario;
use broker_types::{CoordinatorKind, TopicName};

impl Action {
    /// The internal topic whose records or settings it changes.
    pub fn internal_topic(&self) -> Option<&str> {
        let topic = match self {
            Action::AlterConfig(change) => change.topic.as_deref()?,
            Action::DeleteTopic(one) => &one.topic,
            Action::DeleteRecords(one) => one.partition.0.topic.as_str(),
            Action::AddPartitions(one) if one.topic == TopicName::REMOTE_METADATA => &one.topic,
            _ => return None,
        };
        topic.starts_with("__").then_some(topic)
    }
}

/// The keys that a step can set for this topic. The judge would not follow a change of the others.
fn keys(topic: &str) -> &'static [&'static str] {
    const KEYS: [&str; 6] = [
        "cleanup.policy",
        "retention.bytes",
        "retention.ms",
        "segment.ms",
        "flush.messages",
        "unclean.leader.election.enable",
    ];
    if topic == TopicName::REMOTE_METADATA { &KEYS } else { &KEYS[..4] }
}

/// Returns why a run could not be judged after this change of an internal topic.
pub(crate) fn check(scenario: &Scenario, action: &Action, topic: &str) -> Result<(), String> {
    let is_of_store = topic == TopicName::REMOTE_METADATA;
    if is_of_store && !scenario.cluster.has_store() {
        return Err(format!("only a cluster with tiered storage has `{topic}`"));
    }
    if !is_of_store && CoordinatorKind::ALL.iter().all(|kind| kind.topic() != topic) {
        return Err(format!("`{topic}` is an internal topic"));
    }
    match action {
        Action::DeleteTopic(_) if !is_of_store => {
            Err(format!("`{topic}` is an internal topic, and Kafka guarantees nothing after its deletion"))
        }
        Action::AlterConfig(change) if change.config.keys().any(|key| !keys(topic).contains(&key.as_str())) => {
            Err(format!("`{topic}` is an internal topic, so a step can change only {}", keys(topic).join(", ")))
        }
        _ => Ok(()),
    }
}
