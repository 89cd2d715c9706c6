//! The resources `Kafka` and `KRaftController` of Confluent for Kubernetes.

use super::images::Image;
use super::{Found, Node, scalar};
use serde_json::Value;

pub(super) const API_GROUP: &str = "platform.confluent.io";

/// `resources` are those of Confluent's API group.
pub(super) fn read(resources: &[&Value]) -> Result<Found, String> {
    let mut found = Found { may_be_empty: true, ..Found::default() };
    for resource in resources {
        let kind = resource["kind"].as_str().unwrap_or_default();
        let spec = &resource["spec"];
        let dependencies = &spec["dependencies"];
        let role = match kind {
            "KRaftController" => Some("controller"),
            "Kafka" => (!dependencies["kRaftController"].is_null()).then_some("broker"),
            _ => continue,
        };

        let overrides = &spec["configOverrides"]["server"];
        let lines = match overrides {
            Value::Null => Some(Vec::new()),
            Value::Array(items) => items.iter().map(scalar).collect(),
            _ => None,
        };
        let lines = lines.ok_or("spec.configOverrides.server must be a list of KEY=VALUE")?;
        let mut properties = crate::read_properties(lines.join("\n").as_bytes())?;
        properties.extend(role.map(|role| ("process.roles".to_owned(), role.to_owned())));
        if role.is_none() && !dependencies["zookeeper"].is_null() {
            properties.insert("zookeeper.connect".to_owned(), "zookeeper".to_owned());
        }

        let name = format!("{kind} {}", resource["metadata"]["name"].as_str().unwrap_or("without a name"));
        let version = Image::named(spec["image"]["application"].as_str().unwrap_or_default()).version;
        found.nodes.push(Node { version, ..Node::new(name, properties) });
    }
    found.notes.push("read spec.configOverrides.server; the scenario decides the number of nodes".to_owned());
    Ok(found)
}
