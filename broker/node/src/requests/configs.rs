//! DescribeConfigs: the values in effect, where they come from, and the values that they hide (KIP-133, KIP-226).
//! ListConfigResources: what can be described (KIP-1142).

use crate::config::{Config, KafkaKey, run_time};
use crate::node::Node;
use broker_core::metadata::{
    ConfigSource, ConfigValue, GROUP_KEYS, MetadataImage, STORE_ID, TOPIC_KEYS, TopicConfigs, TopicKey, Values,
};
use broker_types::lean::LeanSet;
use broker_types::{ErrorCode, TopicName};
use broker_wire::Response;
use broker_wire::messages::convert::text;
use broker_wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use broker_wire::messages::list_config_resources_response::ConfigResource as ConfigResourceName;
use broker_wire::messages::{
    DescribeConfigsRequest, DescribeConfigsResponse, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use broker_wire::records::metadata::{ConfigResource, ConfigResourceType};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// The log levels of a broker. This broker has none that can be described.
const BROKER_LOGGER: i8 = 8;
/// Subscriptions to metrics of clients. This broker has none.
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

/// The type of an unknown key.
const UNKNOWN_TYPE: i8 = 0;
const STRING_TYPE: i8 = 2;
const PASSWORD_TYPE: i8 = 9;

pub(super) fn describe(node: &Node, body: &DescribeConfigsRequest) -> Response {
    let image = node.image();
    let results = body.resources.iter().map(|resource| {
        let wire = DescribeConfigsResult::default()
            .with_resource_type(resource.resource_type)
            .with_resource_name(resource.resource_name.clone())
            .with_error_message(None);
        let name = resource.resource_name.as_str();
        let mut configs = match resource.resource_type {
            TOPIC => match topic(node, &image, &name.into()) {
                Some(configs) => configs,
                None => return wire.with_error_code(ErrorCode::UnknownTopicOrPartition.code()),
            },
            BROKER if name.is_empty() => all_brokers(node, &image),
            BROKER if name == node.config.node_id.to_string() => broker(node, &image),
            BROKER => {
                return wire
                    .with_error_code(ErrorCode::InvalidRequest.code())
                    .with_error_message(Some(text("a broker describes only its own configuration")));
            }
            GROUP if !name.is_empty() => group(node, &image, name),
            _ => return wire.with_error_code(ErrorCode::InvalidRequest.code()),
        };
        // An empty list means all keys.
        if let Some(wanted) = resource.configuration_keys.as_ref().filter(|wanted| !wanted.is_empty()) {
            configs.retain(|config| wanted.contains(&config.name));
        }
        if !body.include_synonyms {
            configs.iter_mut().for_each(|config| config.synonyms.clear());
        }
        wire.with_configs(configs)
    });
    Response::DescribeConfigs(DescribeConfigsResponse::default().with_results(results.collect()))
}

/// Lists the resources of the given types; without types, all that can be described.
pub(super) fn list_resources(node: &Node, version: i16, body: &ListConfigResourcesRequest) -> Response {
    const ALL: [i8; 5] = [TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP];
    let types = match &body.resource_types[..] {
        // The first version was only for metrics.
        _ if version == 0 => &[CLIENT_METRICS],
        [] => &ALL[..],
        types => types,
    };
    if !types.iter().all(|kind| ALL.contains(kind)) {
        let refused = ListConfigResourcesResponse::default().with_error_code(ErrorCode::UnsupportedVersion.code());
        return Response::ListConfigResources(refused);
    }
    let image = node.image();
    let resource =
        |kind, name: &str| ConfigResourceName::default().with_resource_type(kind).with_resource_name(text(name));
    let groups = image.configs().keys().filter(|resource| resource.kind == ConfigResourceType::Group);
    let groups = groups.map(|group| resource(GROUP, &group.name));
    let brokers = image.brokers().keys().map(|id| resource(BROKER, &id.to_string()));
    let topics = image.topic_ids().keys().map(|name| resource(TOPIC, name.as_str()));
    let all = groups.chain(brokers).chain(topics).filter(|resource| types.contains(&resource.resource_type));
    Response::ListConfigResources(ListConfigResourcesResponse::default().with_config_resources(all.collect()))
}

/// All keys of a topic; `None` if there is no such topic.
fn topic(node: &Node, image: &MetadataImage, name: &TopicName) -> Option<Vec<DescribeConfigsResourceResult>> {
    image.topic_by_name(name)?;
    let configs = TopicConfigs::new(image, name, node.config.node_id, &node.config.given);
    let all = TOPIC_KEYS.iter().filter_map(|key| entry(key.name, key, configs.values(key)));
    let store_id = (name.as_str() == TopicName::REMOTE_METADATA).then(|| image.store_id()).flatten();
    let store_id = store_id.map(|id| result(STORE_ID, STRING_TYPE, Some(&id.to_string()), ConfigSource::Topic));
    Some(all.chain(store_id).collect())
}

/// All of Kafka's broker keys, and the others that are set for this broker.
fn broker(node: &Node, image: &MetadataImage) -> Vec<DescribeConfigsResourceResult> {
    let given = &node.config.given;
    let defaults = TopicConfigs::of_broker(image, node.config.node_id, given);
    let of_table = dynamic_keys().filter_map(|(name, key)| entry(name, key, defaults.values(key)));
    let layers = [
        (image.config(&ConfigResource::broker(node.config.node_id)), ConfigSource::Broker),
        (image.config(&ConfigResource::all_brokers()), ConfigSource::AllBrokers),
    ];
    let own = Config::keys();
    let set = layers.iter().filter_map(|(values, _)| *values).flat_map(|values| values.keys().map(|name| &**name));
    let mut names: LeanSet<&str> =
        KafkaKey::all().iter().map(|key| key.name).chain(given.keys().map(String::as_str)).chain(set).collect();
    for (name, _) in dynamic_keys() {
        names.remove(name);
    }
    let others = names.into_iter().map(|name| {
        let set = layers.iter().filter_map(|(values, source)| Some((&**(*values)?.get(name)?, *source)));
        let in_file = given.get(name).map(|value| (&**value, ConfigSource::File));
        let default = match own.iter().find(|key| key.name == name) {
            Some(key) => key.default.as_deref(),
            None => KafkaKey::find(name).and_then(|key| default_of(&key)),
        };
        other_entry(name, set.chain(in_file).chain(default.map(|value| (value, ConfigSource::Default))))
    });
    of_table.chain(others).collect()
}

fn default_of(key: &KafkaKey) -> Option<&'static str> {
    let value = if key.default == "\"\"" { "" } else { key.default };
    (!["null", "(required)"].contains(&value)).then_some(value)
}

/// Describes a broker key that [`TopicKey::all`] lacks. The first value is in effect.
fn other_entry<'a>(name: &str, values: impl Iterator<Item = (&'a str, ConfigSource)>) -> DescribeConfigsResourceResult {
    let key = KafkaKey::find(name);
    let public_type = key.and_then(|key| public_type_code(key.kind));
    // The value of an unknown key may be a password.
    let values: Vec<_> = values.map(|(value, source)| (public_type.map(|_| value), source)).collect();
    let (value, source) = values.first().copied().unwrap_or((None, ConfigSource::Default));
    let synonyms = values.iter().map(|(value, source)| synonym(name, "", *source).with_value(value.map(text)));
    result(name, public_type.unwrap_or(key.map_or(UNKNOWN_TYPE, |_| PASSWORD_TYPE)), value, source)
        .with_is_sensitive(public_type.is_none())
        .with_read_only(!run_time::can_change(name))
        .with_synonyms(synonyms.collect())
}

/// All keys of a group. It need not exist yet.
fn group(node: &Node, image: &MetadataImage, name: &str) -> Vec<DescribeConfigsResourceResult> {
    let own = image.config(&ConfigResource { kind: ConfigResourceType::Group, name: name.into() });
    let all = GROUP_KEYS.iter().map(|key| {
        let own = own.and_then(|values| values.get(key.name)).map(|value| ((**value).into(), ConfigSource::Group));
        let mut defaults = TopicConfigs::of_broker(image, node.config.node_id, &node.config.given).values(key);
        let default = || defaults.next().map(|default| (default.value, default.source));
        let (value, source) = own.or_else(default).unwrap_or(("".into(), ConfigSource::Default));
        result(key.name, type_code(key.values), Some(&value), source)
    });
    all.collect()
}

/// The values that were set for all brokers while they run.
fn all_brokers(node: &Node, image: &MetadataImage) -> Vec<DescribeConfigsResourceResult> {
    let defaults = TopicConfigs::of_broker(image, node.config.node_id, &node.config.given);
    let set = |key| defaults.values(key).filter(|value| value.source == ConfigSource::AllBrokers);
    let stored = image.config(&ConfigResource::all_brokers()).into_iter().flatten();
    let others = stored.filter(|(name, _)| run_time::can_change(name));
    let others = others.map(|(name, value)| other_entry(name, [(&**value, ConfigSource::AllBrokers)].into_iter()));
    dynamic_keys().filter_map(|(name, key)| entry(name, key, set(key))).chain(others).collect()
}

/// The broker keys that can change while a broker runs, with the topic keys whose defaults they are, or their own.
fn dynamic_keys() -> impl Iterator<Item = (&'static str, &'static TopicKey)> {
    TopicKey::all().filter_map(|key| Some((key.synonyms.first()?.0, key)))
}

/// Describes a key whose first value is in effect; `None` without a value.
fn entry<'a>(
    name: &str,
    key: &TopicKey,
    values: impl Iterator<Item = ConfigValue<'a>>,
) -> Option<DescribeConfigsResourceResult> {
    let mut values = values.peekable();
    let effective = values.peek()?;
    let result = result(name, type_code(key.values), Some(&effective.value), effective.source);
    let synonyms = values.filter_map(|value| {
        let (name, original) = value.original?;
        Some(synonym(name, original, value.source))
    });
    Some(result.with_synonyms(synonyms.collect()))
}

fn result(name: &str, type_code: i8, value: Option<&str>, source: ConfigSource) -> DescribeConfigsResourceResult {
    DescribeConfigsResourceResult::default()
        .with_name(text(name))
        .with_value(value.map(text))
        .with_config_source(source.code())
        .with_config_type(type_code)
        .with_documentation(None)
}

fn synonym(name: &str, value: &str, source: ConfigSource) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym::default().with_name(text(name)).with_value(Some(text(value))).with_source(source.code())
}

/// The number of one of Kafka's types; `None` for passwords.
fn public_type_code(kind: &str) -> Option<i8> {
    let kinds = ["BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST", "CLASS"];
    kinds.into_iter().zip(1..).find_map(|(known, code)| (known == kind).then_some(code))
}

fn type_code(values: Values) -> i8 {
    match values {
        Values::Bool => 1,
        Values::OneOf(_) | Values::Start => 2,
        Values::Int(..) | Values::IntOr(..) => 3,
        Values::Long(_) => 5,
        Values::Ratio | Values::Decimal => 6,
        Values::ListOf(_) | Values::AnyList | Values::Replicas => 7,
    }
}
