//! The `KAFKA_*` variables of the services in a Compose file.

use super::{Found, Properties, scalar, words};
use broker_node::{KafkaKey, key_of_variable};
use serde_json::Value;

/// Consoles, proxies and applications have `KAFKA_*` variables too, but not these.
const OF_NODES: [&str; 6] =
    ["node.id", "broker.id", "process.roles", "listeners", "advertised.listeners", "advertised.host.name"];
const IMAGES: [&str; 5] = ["kafka", "kafka-native", "cp-kafka", "cp-server", "confluent-local"];

pub(super) fn read(documents: &[Value]) -> Result<Found, String> {
    let mut found = Found::default();
    for (name, service) in documents.iter().filter_map(|one| one["services"].as_object()).flatten() {
        let (name, properties) = (words::shortened(name), properties(&service["environment"]));
        let elsewhere = ["env_file", "extends"].into_iter().find(|key| !service[key].is_null());
        if !is_node(service, &properties, elsewhere.is_some()) {
            continue;
        }

        if let Some(key) = elsewhere {
            return Err(format!(
                "service {name} has more settings behind `{key}`; use the output of `docker compose config`"
            ));
        }
        let has = |key: &str, word| service[key].to_string().contains(word);
        if has("command", "--override") || has("volumes", "server.properties") || has("volumes", "/mnt/shared/config") {
            found.notes.push(format!("left out, the settings in the command or the mounted file of service {name}"));
        }
        found.nodes.push((name, properties));
    }
    if found.nodes.is_empty() {
        return Err("no service of this Compose file has the KAFKA_* variables of a broker".to_owned());
    }

    let names = words::list(found.nodes.iter().map(|(name, _)| name));
    found.notes.insert(0, format!("read the variables of {names}; the scenario decides the number of nodes"));
    Ok(found)
}

fn is_node(service: &Value, properties: &Properties, has_more: bool) -> bool {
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
        || runs_broker && !is_client && (has_settings || has_more && image.is_some())
}

/// `environment` is a table, or a list of `NAME=VALUE`.
fn properties(environment: &Value) -> Properties {
    let of_table = environment.as_object().into_iter().flatten().map(|(name, value)| (name.as_str(), scalar(value)));
    let items = environment.as_array().into_iter().flatten().filter_map(Value::as_str);
    let of_list = items.map(|item| {
        item.split_once('=').map_or((item, None), |(name, value)| (name.trim(), Some(value.trim().to_owned())))
    });

    let all = of_table.chain(of_list).filter_map(|(name, value)| {
        let key = key_of_variable(name.strip_prefix("KAFKA_CFG_").or(name.strip_prefix("KAFKA_"))?)?;
        // Compose takes `$NAME`, and a variable without a value, from its own environment.
        let value = value.filter(|value| !value.replace("$$", "").contains('$'));
        Some((key, value.unwrap_or_else(|| "${}".to_owned())))
    });
    all.collect()
}
