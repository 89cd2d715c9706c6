//! Keeps clients from deleting the records of `__remote_log_metadata` that list a segment.
//!
//! The controller protects this topic while any topic is tiered. Only brokers have the segments that still await their deletion.

use crate::node::Node;
use crate::protocol::controller_api;
use broker_core::controller::Refusal;
use broker_types::{ErrorCode, Offset, TopicIdPartition, TopicName};
use broker_wire::messages::DeleteTopicsRequest;
use broker_wire::messages::convert::from_uuid;
use broker_wire::{Request, Response};

const LIST: &str = TopicName::REMOTE_METADATA;

/// Takes the topic out of a DeleteTopics, and returns the response for it.
pub(super) fn refuse_deletion(node: &Node, request: &mut Request) -> Option<Response> {
    let Request::DeleteTopics(body) = request else { return None };
    let id = node.image().topic_by_name(&LIST.into()).filter(|_| !node.remote.catalog.partitions().is_empty())?.id;
    let mut taken = DeleteTopicsRequest::default();
    taken.topic_names.extend(body.topic_names.extract_if(.., |name| name.as_str() == LIST));
    taken.topics.extend(body.topics.extract_if(.., |one| {
        from_uuid(one.topic_id) == id || one.name.as_ref().is_some_and(|name| name.as_str() == LIST)
    }));
    if taken.topic_names.is_empty() && taken.topics.is_empty() {
        return None;
    }

    let message = format!(
        "{LIST} lists segments in the object store; delete the tiered topics or turn their tiering off, and wait until their \
         objects are gone"
    );
    let refusal = Refusal { error: ErrorCode::PolicyViolation, message: message.into() };
    Some(controller_api::refused(&Request::DeleteTopics(taken), &refusal))
}

/// The new log start for a DeleteRecords. `None` stands for the high watermark.
pub(super) fn limit_deletion(
    node: &Node,
    topic: &TopicName,
    partition: i32,
    before: Option<Offset>,
) -> Result<Option<Offset>, ErrorCode> {
    let image = node.image();
    let Some(topic) = image.topic_by_name(topic).filter(|_| topic.as_str() == LIST) else { return Ok(before) };
    let (catalog, home) = (&node.remote.catalog, TopicIdPartition { topic: topic.id, partition });

    // The high watermark could pass a new segment before the deletion is carried out.
    let (before, needed) = (before.unwrap_or(catalog.position(home).0), catalog.first_needed(home, &image));
    if before > needed {
        tracing::warn!(
            "refusing to delete records of {LIST}-{partition}: only those below offset {needed} are obsolete"
        );
        return Err(ErrorCode::PolicyViolation);
    }
    Ok(Some(before))
}
