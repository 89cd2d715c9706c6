//! Requests about topics and their settings. Their checks need every change, so what can change unseen is left out.

use super::{Origin, Pending, Wire, id_of_name};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, TopicId};
use broker_wire::messages::convert::{from_error_code, from_uuid};
use broker_wire::messages::{DescribeConfigsResponse, IncrementalAlterConfigsRequest};
use broker_wire::{Request, Response};
use checker::{ConfigAsk, ConfigRequest, OpKind, Outcome, SimTime, TopicAsk, TopicRequest};
use std::collections::BTreeMap;

/// Kafka's numbers for the resource type of a topic, for the operation that sets a value, and for a topic's own value.
const TOPIC: i8 = 2;
const SET: i8 = 0;
const OWN_VALUE: i8 = 1;

#[derive(Default)]
pub(super) struct Admin {
    /// Topics that may have been created or deleted in a way that a history has no operation for.
    unfollowed: LeanSet<TopicId>,
    /// The same for the settings of topics: one key, or all.
    unfollowed_keys: LeanSet<(String, Option<String>)>,
    /// The resources and keys that a request has set.
    set: LeanSet<(String, String)>,
    /// A request has changed the settings of a broker, which are the defaults of topics.
    has_new_defaults: bool,
}

impl Admin {
    /// Whether an operation can be judged. `names` has all topics that ever existed, and `repeated` the names of several.
    pub(super) fn follows(
        &self,
        kind: &OpKind,
        names: &BTreeMap<TopicId, String>,
        repeated: &LeanSet<&String>,
    ) -> bool {
        match kind {
            OpKind::Topic(request) => {
                let is_it = |id: &TopicId| *id == id_of_name(&request.name) || names.get(id) == Some(&request.name);
                !request.name.starts_with("__") && !self.unfollowed.iter().any(is_it)
            }
            OpKind::Config(request) => {
                let keys = [None, Some(request.key.clone())].map(|key| (request.resource.clone(), key));
                !repeated.iter().any(|name| resource(name) == request.resource)
                    && !keys.iter().any(|key| self.unfollowed_keys.contains(key))
            }
            _ => true,
        }
    }
}

fn resource(topic: &str) -> String {
    format!("topic {topic}")
}

impl Wire {
    /// Returns the indexes of the operations.
    pub(super) fn administer(&mut self, origin: &Origin, at: SimTime, request: &Request) -> Vec<usize> {
        let topic =
            |name: &str, ask| OpKind::Topic(TopicRequest { name: name.to_owned(), ask, response: None, error: None });
        let mut kinds = Vec::new();
        match request {
            Request::CreateTopics(body) => {
                for one in &body.topics {
                    match (
                        body.validate_only,
                        one.num_partitions.max(i32::try_from(one.assignments.len()).unwrap_or(0)),
                    ) {
                        (true, _) => kinds.push(topic(&one.name, TopicAsk::ValidateCreate)),
                        (false, count @ 1..) => kinds.push(topic(&one.name, TopicAsk::Create(count))),
                        // The broker chooses the number.
                        (false, _) => self.admin.unfollowed.extend([id_of_name(&one.name)]),
                    }
                }
            }
            Request::DeleteTopics(body) => {
                let names = body.topic_names.iter().chain(body.topics.iter().filter_map(|one| one.name.as_ref()));
                kinds.extend(names.map(|name| topic(name, TopicAsk::Delete)));
                self.admin
                    .unfollowed
                    .extend(body.topics.iter().filter(|one| one.name.is_none()).map(|one| from_uuid(one.topic_id)));
            }
            Request::CreatePartitions(body) => {
                let ask = if body.validate_only { TopicAsk::ValidatePartitions } else { TopicAsk::CreatePartitions };
                kinds.extend(body.topics.iter().map(|one| topic(&one.name, ask(one.count))));
            }
            Request::IncrementalAlterConfigs(body) if !body.validate_only => kinds = self.alter(body),
            Request::AlterConfigs(body) => {
                for one in &body.resources {
                    self.admin.has_new_defaults |= one.resource_type != TOPIC;
                    self.admin.unfollowed_keys.insert((resource(&one.resource_name), None));
                }
            }
            _ => {}
        }
        // A request that has timed out can take effect after later ones of its connection.
        let begin = |kind| {
            let session = self.new_session(origin);
            self.begin(session, at, kind)
        };
        kinds.into_iter().map(begin).collect()
    }

    fn alter(&mut self, request: &IncrementalAlterConfigsRequest) -> Vec<OpKind> {
        let mut kinds = Vec::new();
        self.admin.has_new_defaults |= request.resources.iter().any(|one| one.resource_type != TOPIC);
        for one in request.resources.iter().filter(|one| one.resource_type == TOPIC) {
            for config in &one.configs {
                let (resource, key) = (resource(&one.resource_name), config.name.to_string());
                // A broker returns other values in its own spelling.
                let is_plain = |value: &String| value.parse::<i64>().is_ok_and(|number| number.to_string() == *value);
                let Some(value) = config
                    .value
                    .as_ref()
                    .map(ToString::to_string)
                    .filter(|value| config.config_operation == SET && is_plain(value))
                else {
                    self.admin.unfollowed_keys.insert((resource, Some(key)));
                    continue;
                };
                self.admin.set.insert((resource.clone(), key.clone()));
                kinds.push(OpKind::Config(ConfigRequest {
                    resource,
                    key,
                    ask: ConfigAsk::Set(Some(value)),
                    response: None,
                    error: None,
                }));
            }
        }
        kinds
    }

    pub(super) fn administered(&mut self, pending: &Pending, at: SimTime, response: Option<&Response>) {
        let errors: LeanMap<String, i16> = match response {
            Some(Response::CreateTopics(body)) => {
                body.topics.iter().map(|one| (one.name.to_string(), one.error_code)).collect()
            }
            Some(Response::DeleteTopics(body)) => {
                body.responses.iter().filter_map(|one| Some((one.name.as_ref()?.to_string(), one.error_code))).collect()
            }
            Some(Response::CreatePartitions(body)) => {
                body.results.iter().map(|one| (one.name.to_string(), one.error_code)).collect()
            }
            Some(Response::IncrementalAlterConfigs(body)) => {
                let topics = body.responses.iter().filter(|one| one.resource_type == TOPIC);
                topics.map(|one| (resource(&one.resource_name), one.error_code)).collect()
            }
            _ => LeanMap::new(),
        };
        for index in &pending.entries {
            let op = &mut self.ops[*index];
            let (name, shown) = match &mut op.kind {
                OpKind::Topic(request) => (&request.name, &mut request.error),
                OpKind::Config(request) => (&request.resource, &mut request.error),
                _ => continue,
            };
            let error = errors.get(name).copied().map(from_error_code);
            *shown = error.filter(|error| !error.is_none()).map(|error| error.name().to_owned());
            op.returned = Some(at);
            op.outcome = match error {
                Some(ErrorCode::None) => Outcome::Ok,
                Some(ErrorCode::UnknownTopicOrPartition) => Outcome::Fail,
                Some(error) if !error.is_retriable() && error != ErrorCode::UnknownServerError => Outcome::Fail,
                _ => Outcome::Unknown,
            };
        }
    }

    /// Metadata can create a topic that the broker does not have.
    pub(super) fn note_automatic_topics(&mut self, pending: &Pending, response: Option<&Response>) {
        let Request::Metadata(request) = &pending.request else { return };
        let found = if let Some(Response::Metadata(body)) = response { &body.topics[..] } else { &[] };
        let found: LeanSet<_> =
            found.iter().filter(|one| one.error_code == 0).filter_map(|one| one.name.as_ref()).collect();
        let asked = request.topics.iter().flatten().filter_map(|one| one.name.as_ref());
        let missing = asked.filter(|name| request.allow_auto_topic_creation && !found.contains(name));
        self.admin.unfollowed.extend(missing.map(|name| id_of_name(name)));
    }

    pub(super) fn found_configs(&mut self, pending: &Pending, at: SimTime, response: &DescribeConfigsResponse) {
        for one in response.results.iter().filter(|one| one.resource_type == TOPIC && one.error_code == 0) {
            for config in &one.configs {
                let named = (resource(&one.resource_name), config.name.to_string());
                if self.admin.set.contains(&named)
                    && (config.config_source == OWN_VALUE || !self.admin.has_new_defaults)
                {
                    let (ask, response) =
                        (ConfigAsk::Describe(pending.origin.broker), config.value.as_ref().map(ToString::to_string));
                    let request = ConfigRequest { resource: named.0, key: named.1, ask, response, error: None };
                    let session = self.connection(&pending.origin);
                    self.done(session, pending.at, at, OpKind::Config(request));
                }
            }
        }
    }
}
