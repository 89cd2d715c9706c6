//! Strimzi's resource `Kafka`, alone or among other resources.

use super::{Found, Properties, scalar, words};
use serde_json::Value;

pub(super) fn read(documents: &[Value]) -> Result<Found, String> {
    // `kubectl get` wraps its resources in a list.
    let resources =
        documents.iter().flat_map(|one| one["items"].as_array().map_or(std::slice::from_ref(one), Vec::as_slice));
    let mut found = Found::default();
    for kafka in resources.clone().filter(|one| one["kind"] == "Kafka") {
        let name = format!("cluster {}", kafka["metadata"]["name"].as_str().unwrap_or("without a name"));
        let config = kafka["spec"]["kafka"]["config"].as_object().into_iter().flatten().map(|(key, value)| {
            let invalid = || format!("`{}` in spec.kafka.config needs a single value", words::shortened(key));
            Ok((key.clone(), scalar(value).ok_or_else(invalid)?))
        });
        found.nodes.push((name, config.collect::<Result<Properties, String>>()?));
    }
    if found.nodes.is_empty() {
        return Err("this YAML or JSON is neither a Strimzi resource of kind Kafka nor a Compose file; for any other, use the output of \
            `kafka-configs --describe --all --broker ID`".to_owned());
    }

    found.notes.push("read spec.kafka.config; the scenario decides the number of nodes".to_owned());
    if resources.clone().any(|one| one["kind"] == "KafkaTopic") {
        found.notes.push("left out, the resources of kind KafkaTopic; --set takes their keys".to_owned());
    }
    Ok(found)
}
