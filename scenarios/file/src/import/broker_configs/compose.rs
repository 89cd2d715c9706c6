//! The `KAFKA_*` variables of the services in a Compose file.

use super::images::{Image, Maker};
use super::{Found, Node, Properties, mounts, scalar, suggestions};
use broker_node::KafkaKey;
use reports::AssumptionKind::Ignored;
use serde_json::Value;

/// Consoles, proxies and applications have `KAFKA_*` variables too, but not these.
const OF_NODES: [&str; 6] =
    ["node.id", "broker.id", "process.roles", "listeners", "advertised.listeners", "advertised.host.name"];
const IMAGES: [&str; 5] = ["kafka", "kafka-native", "cp-kafka", "cp-server", "confluent-local"];

struct Variable<'a> {
    name: &'a str,
    key: String,
    value: String,
    is_read: bool,
}

/// Parses a Compose file.
///
/// # Errors
/// Why the bytes are not such a file.
pub fn document(bytes: &[u8]) -> Result<Value, String> {
    let text = user_text::decode(bytes).map_err(|error| error.to_string())?;
    let text = text.replace("\r\n", "\n").replace('\u{a0}', " ");
    match <[Value; 1]>::try_from(super::yaml::documents(&text)?) {
        Ok([document]) if document["services"].is_object() || !document["include"].is_null() => Ok(document),
        _ => Err("expected one YAML document with the table `services`".to_owned()),
    }
}

/// The keys that the variables of a service are meant for. `None` if the service is no broker or controller.
#[must_use]
pub fn broker_settings(service: &Value) -> Option<Properties> {
    let image = Image::named(service["image"].as_str().unwrap_or_default());
    let meant =
        variables(&service["environment"], &image).into_iter().map(|variable| (variable.key, variable.value)).collect();
    let needs_no_variables = elsewhere(service).is_some() || image.maker != Maker::Unknown;
    is_node(service, &meant, needs_no_variables).then_some(meant)
}

/// The key that leads to more settings of a service.
fn elsewhere(service: &Value) -> Option<&'static str> {
    ["env_file", "extends"].into_iter().find(|key| !service[key].is_null())
}

pub(super) fn read(documents: &[Value]) -> Result<Found, String> {
    let mut found = Found { may_be_empty: true, ..Found::default() };
    for (name, service) in documents.iter().filter_map(|one| one["services"].as_object()).flatten() {
        let name = suggestions::shortened(name);
        let image = Image::named(service["image"].as_str().unwrap_or_default());
        let variables = variables(&service["environment"], &image);
        let Some(meant) = broker_settings(service) else { continue };
        if let Some(key) = elsewhere(service) {
            return Err(format!(
                "service {name} has more settings behind `{key}`; use the output of `docker compose config`"
            ));
        }
        let gap = mounts::gap(service, &image, &meant);
        let mut properties = image.defaults(!variables.is_empty() || gap.is_some());
        for Variable { name, key, value, is_read } in variables {
            if is_read {
                properties.insert(key, value);
            } else if let Some(key) = KafkaKey::all().iter().find(|known| known.name == key) {
                let prefix = if image.maker == Maker::Bitnami { "KAFKA_CFG_" } else { "KAFKA_" };
                let text =
                    format!("Your image ignores {name}, and so does this run. Its prefix for settings is {prefix}.");
                found.assumptions.push(if crate::is_simulated(key) {
                    Ignored.decisive(text)
                } else {
                    Ignored.minor(text)
                });
            }
        }
        found.nodes.push(Node { version: image.version, gap, ..Node::new(name, properties) });
    }
    if found.nodes.is_empty() {
        return Err("no service of this Compose file has the KAFKA_* variables of a broker".to_owned());
    }

    let names = suggestions::list(found.nodes.iter().map(|node| &node.name));
    found.notes.insert(0, format!("read the variables of {names}; the scenario decides the number of nodes"));
    Ok(found)
}

fn is_node(service: &Value, properties: &Properties, needs_no_variables: bool) -> bool {
    // A job that creates topics uses the broker's image, and sets its required variables to this word.
    if properties.get("broker.id").is_some_and(|id| id == "ignored") {
        return false;
    }
    let image = service["image"].as_str().and_then(|image| image.rsplit('/').next()?.split([':', '@']).next());
    let runs_broker = image.is_none_or(|image| IMAGES.contains(&image))
        && service["command"].is_null()
        && service["entrypoint"].is_null();
    let has_settings = KafkaKey::all().iter().any(|key| !key.is_for_security() && properties.contains_key(key.name));
    let is_client = properties.contains_key("bootstrap.servers");
    OF_NODES.iter().any(|key| properties.contains_key(*key))
        || mounts::command_of(service).contains("kafka-server-start")
        || runs_broker && !is_client && (has_settings || needs_no_variables && image.is_some())
}

/// `environment` is a table, or a list of `NAME=VALUE`.
fn variables<'a>(environment: &'a Value, image: &Image) -> Vec<Variable<'a>> {
    let of_table = environment.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), scalar(value)));
    let items = environment.as_array().into_iter().flatten().filter_map(Value::as_str);
    let of_list = items.map(|item| {
        item.split_once('=').map_or((item, None), |(name, value)| (name.trim(), Some(value.trim().to_owned())))
    });

    let all = of_table.chain(of_list).filter_map(|(name, value)| {
        let (key, is_read) = image.key_of(name)?;
        // Compose takes `$NAME`, and a variable without a value, from its own environment.
        let value = value.filter(|value| !value.replace("$$", "").contains('$'));
        Some(Variable { name, key, value: value.unwrap_or_else(|| "${}".to_owned()), is_read })
    });

    // In Bitnami's image, an alias replaces the variable that it stands for.
    let (first, last): (Vec<_>, Vec<_>) = all.partition(|variable| variable.name.starts_with("KAFKA_CFG_"));
    first.into_iter().chain(last).collect()
}
