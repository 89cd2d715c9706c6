//! DescribeClientQuotas, and the quota for changes of topics.

use super::Context;
use super::admin::ask_own_controller;
use super::refusals::split;
use crate::node::Node;
use crate::protocol::controller_api;
use broker_core::metadata::{TopicImage, required_settings};
use broker_core::quota::{CLIENT_ID, IP, Kind, USER};
use broker_types::ErrorCode;
use broker_types::lean::LeanSet;
use broker_wire::messages::convert::{from_topic_name, from_uuid, text};
use broker_wire::messages::describe_client_quotas_request::ComponentData;
use broker_wire::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use broker_wire::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse, TopicName};
use broker_wire::records::metadata::QuotaName;
use broker_wire::{Request, Response};

/// How a component of a filter matches (KIP-546).
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

pub(super) fn describe(node: &Node, body: &DescribeClientQuotasRequest) -> Response {
    let response = DescribeClientQuotasResponse::default();
    if let Some((error, why)) = problem(&body.components) {
        return Response::DescribeClientQuotas(
            response.with_error_code(error.code()).with_error_message(Some(text(why))).with_entries(None),
        );
    }
    let matches = |wanted: &ComponentData, part: &QuotaName| {
        *wanted.entity_type == *part.kind
            && (wanted.match_type == ANY || wanted._match.as_deref() == part.name.as_deref())
    };
    let image = node.image();
    let found = image.security().quota_entities().filter(|entity| {
        let has_all = body.components.iter().all(|wanted| entity.iter().any(|part| matches(wanted, part)));
        has_all && (!body.strict || entity.len() == body.components.len())
    });
    let entries = found.map(|entity| {
        let parts = entity.iter().map(|part| {
            EntityData::default().with_entity_type(text(&part.kind)).with_entity_name(part.name.as_deref().map(text))
        });
        let values = image
            .security()
            .quotas_of(entity)
            .map(|(key, value)| ValueData::default().with_key(text(key)).with_value(value));
        EntryData::default().with_entity(parts.collect()).with_values(values.collect())
    });
    Response::DescribeClientQuotas(response.with_error_message(None).with_entries(Some(entries.collect())))
}

fn problem(components: &[ComponentData]) -> Option<(ErrorCode, &'static str)> {
    let count = |kind: &str| components.iter().filter(|one| *one.entity_type == *kind).count();
    let is_valid =
        |one: &ComponentData| matches!((one.match_type, &one._match), (EXACT, Some(_)) | (DEFAULT | ANY, None));
    let counts = [USER, CLIENT_ID, IP].map(count);
    Some(match counts {
        _ if !components.iter().all(is_valid) || count("") > 0 => {
            (ErrorCode::InvalidRequest, "a component of the filter is invalid")
        }
        _ if counts.iter().sum::<usize>() < components.len() => {
            (ErrorCode::UnsupportedVersion, "expected user, client-id or ip")
        }
        [0..=1, 0..=1, 0] | [0, 0, 1] => return None,
        _ => (ErrorCode::InvalidRequest, "expected each type once, and ip by itself"),
    })
}

/// On the active controller, counts the partitions that a request creates or deletes (KIP-599). Newer versions lose the topics
/// for which the quota has no room; their responses are returned. Older ones are only delayed.
pub(super) async fn limit_mutations(cx: &Context<'_>, request: &mut Request) -> Vec<Response> {
    let node = cx.node;
    let Some(quota) = cx.quota(Kind::Mutations).filter(|_| node.leader.borrow().leader == Some(node.config.node_id))
    else {
        return Vec::new();
    };
    let (invalid, image) = (invalid_topics(node, request).await, node.image());
    let charge = |first_strict: i16, partitions: i64| {
        match partitions {
            ..=0 => {}
            _ if cx.version() < first_strict => drop(cx.charge(Kind::Mutations, partitions as f64)),
            _ if cx.charge(Kind::Mutations, 0.0) => return Err(ErrorCode::ThrottlingQuotaExceeded),
            _ => drop(node.security.charge(&quota, node.env.mono(), partitions as f64)),
        }
        Ok(())
    };
    // Brokers create the internal topics, on the connection on which they forward for all clients.
    let is_free = |name: &TopicName| invalid.contains(name.as_str()) || !required_settings(name).is_empty();
    let size = |topic: &TopicImage| topic.partitions.len() as i64;
    let size_of = |name: &TopicName| image.topic_by_name(&from_topic_name(name)).map(&size);
    match request {
        Request::CreateTopics(body) if !body.validate_only => split(
            body,
            Request::CreateTopics,
            |body| &mut body.topics,
            |one| {
                let partitions = match (one.assignments.len(), one.num_partitions) {
                    (0, -1) => node.config.settings.num_partitions,
                    (0, count) => count.into(),
                    (count, _) => count as i64,
                };
                charge(6, if is_free(&one.name) { 0 } else { partitions })
            },
        ),
        Request::CreatePartitions(body) if !body.validate_only => split(
            body,
            Request::CreatePartitions,
            |body| &mut body.topics,
            |one| {
                charge(
                    3,
                    size_of(&one.name)
                        .filter(|_| !invalid.contains(one.name.as_str()))
                        .map_or(0, |now| i64::from(one.count) - now),
                )
            },
        ),
        Request::DeleteTopics(body) if node.config.settings.delete_topics => {
            let mut refused = split(
                body,
                Request::DeleteTopics,
                |body| &mut body.topic_names,
                |name| charge(5, size_of(name).unwrap_or(0)),
            );
            refused.extend(split(
                body,
                Request::DeleteTopics,
                |body| &mut body.topics,
                |one| {
                    let by_id = || image.topic(from_uuid(one.topic_id)).map(&size);
                    charge(5, one.name.as_ref().map_or_else(by_id, size_of).unwrap_or(0))
                },
            ));
            refused
        }
        _ => Vec::new(),
    }
}

/// The topics that the controller would neither create nor extend. They cost nothing.
async fn invalid_topics(node: &Node, request: &Request) -> LeanSet<String> {
    let trial = match request {
        Request::CreateTopics(body) if !body.validate_only => {
            Request::CreateTopics(body.clone().with_validate_only(true))
        }
        Request::CreatePartitions(body) if !body.validate_only => {
            Request::CreatePartitions(body.clone().with_validate_only(true))
        }
        _ => return LeanSet::new(),
    };
    let Some(Ok(asked)) = controller_api::to_controller(&trial) else { return LeanSet::new() };
    let results: Vec<_> = match controller_api::to_response(&trial, ask_own_controller(node, asked).await) {
        Response::CreateTopics(body) => body.topics.into_iter().map(|one| (one.name, one.error_code)).collect(),
        Response::CreatePartitions(body) => body.results.into_iter().map(|one| (one.name, one.error_code)).collect(),
        _ => Vec::new(),
    };
    results.iter().filter(|(_, error)| *error != 0).map(|(name, _)| name.as_str().to_owned()).collect()
}
