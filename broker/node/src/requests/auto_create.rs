//! Topics that the broker creates by itself: those that clients need, and the internal ones.

use crate::drivers::forward::forward;
use crate::node::Node;
use crate::protocol::controller_api;
use crate::security::Caller;
use broker_types::lean::LeanSet;
use broker_types::{CoordinatorKind, ErrorCode, TopicName};
use broker_wire::messages::CreateTopicsRequest;
use broker_wire::messages::convert::{from_error_code, from_topic_name, text, to_topic_name};
use broker_wire::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use broker_wire::{Request, Response};
use std::sync::Arc;
use tokio::sync::oneshot;

/// The largest number of topics that are created at the same time because clients asked for them.
const MAX_CREATING: usize = 1000;

/// Creates topics, unless they are already being created. Nothing waits for this: the controller may take long, and the client
/// repeats its request until the topics exist.
pub(super) fn create(node: &Arc<Node>, caller: Option<Caller>, missing: Vec<CreatableTopic>) {
    create_reporting(node, caller, missing, oneshot::channel().0);
}

/// The same, and sends the controller's reasons for the topics that it has refused.
pub(super) fn create_reporting(
    node: &Arc<Node>,
    caller: Option<Caller>,
    mut missing: Vec<CreatableTopic>,
    report: oneshot::Sender<String>,
) {
    let names = missing.iter().map(|topic| from_topic_name(&topic.name)).collect();
    let names = begin_creating(&mut node.creating.lock().expect("never held across a panic"), names);
    missing.retain(|topic| names.contains(&from_topic_name(&topic.name)));
    if names.is_empty() {
        return;
    }
    let node = node.clone();
    node.env.clone().go("create-topics", async move {
        let body = CreateTopicsRequest::default().with_topics(missing).with_timeout_ms(10_000);
        let request = Request::CreateTopics(body);
        let version = controller_api::version(&request);
        let (again, mut problems) = (request.clone(), String::new());
        let failed = |error: ErrorCode| controller_api::refused(&again, &error.into());
        if let Response::CreateTopics(response) = forward(&node, caller, version, request, true, failed).await {
            for topic in response.topics.iter().filter(|topic| !is_there(topic.error_code)) {
                let (topic, message) = (&*topic.name.0, topic.error_message.as_deref().unwrap_or_default());
                tracing::warn!(topic, message, "cannot create a topic that a client needs");
                problems += &format!(" Cannot create {topic}: {message}.");
            }
        }
        let _ = report.send(problems);
        let mut creating = node.creating.lock().expect("never held across a panic");
        for name in &names {
            creating.remove(name);
        }
    });
}

/// Whether the topic exists now. Another broker may have created it first.
fn is_there(error_code: i16) -> bool {
    matches!(from_error_code(error_code), ErrorCode::None | ErrorCode::TopicAlreadyExists)
}

/// Creates one topic with the default replication factor, and waits for the result.
pub(crate) async fn create_topic(
    node: &Arc<Node>,
    name: &str,
    partitions: i32,
    settings: &[(&str, &str)],
) -> Result<(), String> {
    let topic = CreatableTopic::default().with_name(to_topic_name(&name.into()));
    let topic = topic.with_configs(settings.iter().map(|(key, value)| config(key, value)).collect());
    let topics = vec![topic.with_num_partitions(partitions).with_replication_factor(-1)];
    let request = Request::CreateTopics(CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(30_000));
    let (version, again) = (controller_api::version(&request), request.clone());
    let failed = |error: ErrorCode| controller_api::refused(&again, &error.into());
    let Response::CreateTopics(response) = forward(node, None, version, request, true, failed).await else {
        return Err("the controller sent another response".to_owned());
    };
    let Some(topic) = response.topics.first() else { return Err("the controller sent an empty response".to_owned()) };
    if is_there(topic.error_code) {
        return Ok(());
    }
    let name = || from_error_code(topic.error_code).name().to_owned();
    Err(topic.error_message.as_ref().map_or_else(name, ToString::to_string))
}

/// Adds names to the topics that are being created. Returns those that were not, as long as there is room.
fn begin_creating(creating: &mut LeanSet<TopicName>, mut names: Vec<TopicName>) -> Vec<TopicName> {
    names.retain(|name| creating.len() < MAX_CREATING && creating.insert(name.clone()));
    names
}

/// The topic that stores the state of these coordinators, as it is configured.
pub(super) fn coordinators_topic(node: &Node, kind: CoordinatorKind) -> CreatableTopic {
    match kind {
        CoordinatorKind::Group => offsets_topic(node),
        CoordinatorKind::Transaction => transactions_topic(node),
        CoordinatorKind::Share => share_topic(node),
    }
}

fn transactions_topic(node: &Node) -> CreatableTopic {
    let settings = &node.config.settings;
    let configs = [
        ("cleanup.policy", "compact".to_owned()),
        ("compression.type", "uncompressed".to_owned()),
        ("min.insync.replicas", settings.transaction_topic_min_isr.to_string()),
        ("segment.bytes", settings.transaction_topic_segment_bytes.to_string()),
        ("unclean.leader.election.enable", "false".to_owned()),
    ];
    let configs = configs.iter().map(|(name, value)| config(name, value));
    CreatableTopic::default()
        .with_name(to_topic_name(&TopicName::from(CoordinatorKind::Transaction.topic())))
        .with_num_partitions(i32::try_from(settings.transaction_topic_partitions).unwrap_or(i32::MAX))
        .with_replication_factor(i16::try_from(settings.transaction_topic_replication_factor).unwrap_or(i16::MAX))
        .with_configs(configs.collect())
}

fn share_topic(node: &Node) -> CreatableTopic {
    let key = |end: &str| format!("share.coordinator.state.topic.{end}");
    let [min_isr, segment_bytes]: [String; 2] =
        ["min.isr", "segment.bytes"].map(|end| node.config.share_number(&key(end)));
    // The coordinator moves the log start. Retention would delete states that are needed.
    let configs = [
        ("cleanup.policy", "delete"),
        ("compression.type", "producer"),
        ("min.insync.replicas", &min_isr),
        ("retention.bytes", "-1"),
        ("retention.ms", "-1"),
        ("segment.bytes", &segment_bytes),
    ];
    CreatableTopic::default()
        .with_name(to_topic_name(&CoordinatorKind::Share.topic().into()))
        .with_num_partitions(node.config.share_number(&key("num.partitions")))
        .with_replication_factor(node.config.share_number(&key("replication.factor")))
        .with_configs(configs.iter().map(|(name, value)| config(name, value)).collect())
}

pub(super) fn config(name: &str, value: &str) -> CreatableTopicConfig {
    CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
}

fn offsets_topic(node: &Node) -> CreatableTopic {
    let settings = &node.config.settings;
    CreatableTopic::default()
        .with_name(to_topic_name(&TopicName::from(CoordinatorKind::Group.topic())))
        .with_num_partitions(i32::try_from(settings.offsets_topic_partitions).unwrap_or(i32::MAX))
        .with_replication_factor(i16::try_from(settings.offsets_topic_replication_factor).unwrap_or(i16::MAX))
        .with_configs(vec![
            config("cleanup.policy", "compact"),
            config("compression.type", "producer"),
            config("segment.bytes", &settings.offsets_topic_segment_bytes.to_string()),
        ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_topic_is_created_once_and_only_some_at_the_same_time() {
        let names = |range: std::ops::Range<usize>| range.map(|n| TopicName::from(format!("t{n}").as_str())).collect();
        let mut creating = LeanSet::new();
        assert_eq!(begin_creating(&mut creating, names(0..3)).len(), 3);
        assert_eq!(begin_creating(&mut creating, names(2..5)), names(3..5) as Vec<_>);
        assert_eq!(begin_creating(&mut creating, names(0..5)), []);
        assert_eq!(begin_creating(&mut creating, names(5..2000)).len(), MAX_CREATING - 5);
    }
}
