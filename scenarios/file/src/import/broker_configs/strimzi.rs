//! Strimzi's resource `Kafka`, alone or among other resources.

use super::{Found, Node, Properties, scalar, suggestions};
use reports::AssumptionKind::{Ignored, Setting};
use serde_json::Value;

/// The operator drops the keys that begin with one of these, apart from the exceptions.
const FORBIDDEN: &str = "advertised. authorizer. broker. controller. cordoned.log.dirs host.name inter.broker.listener.name \
    listener. listeners log.dir metadata.log.dir node.id password. port process.roles sasl. security. ssl. super.user";
const EXCEPTIONS: &str = "broker.heartbeat.interval.ms broker.session.timeout.ms controller.quorum.election.backoff.max.ms \
    controller.quorum.election.timeout.ms controller.quorum.fetch.timeout.ms controller.socket.timeout.ms \
    sasl.server.max.receive.size ssl.cipher.suites ssl.enabled.protocols ssl.protocol ssl.secure.random.implementation";

fn is_forbidden(key: &str) -> bool {
    // Newer operators allow the limits on the connections of a listener.
    let is_allowed = EXCEPTIONS.split(' ').any(|name| name == key)
        || key.starts_with("listener.name.") && key.contains("connection");
    !is_allowed && FORBIDDEN.split(' ').any(|start| key.to_lowercase().starts_with(start))
}

pub(super) fn read(documents: &[Value]) -> Result<Found, String> {
    // `kubectl get` wraps its resources in a list.
    let resources =
        documents.iter().flat_map(|one| one["items"].as_array().map_or(std::slice::from_ref(one), Vec::as_slice));
    let mut found = Found { may_be_empty: true, ..Found::default() };
    for kafka in resources.clone().filter(|one| one["kind"] == "Kafka") {
        let name = format!("cluster {}", kafka["metadata"]["name"].as_str().unwrap_or("without a name"));
        let config = kafka["spec"]["kafka"]["config"].as_object().into_iter().flatten().map(|(key, value)| {
            let invalid = || format!("`{}` in spec.kafka.config needs a single value", suggestions::shortened(key));
            Ok((key.clone(), scalar(value).ok_or_else(invalid)?))
        });
        let mut config = config.collect::<Result<Properties, String>>()?;
        for (key, value) in config.extract_if(.., |key, _| is_forbidden(key)) {
            let key = suggestions::shortened(broker_node::shown_key(&key, &value));
            found.assumptions.push(Ignored.decisive(format!("Strimzi ignores your {key}, and so does this run.")));
        }
        if !kafka["spec"]["kafka"]["tieredStorage"].is_null() {
            config.insert("remote.log.storage.system.enable".to_owned(), "true".to_owned());
        }
        found.nodes.push(Node::new(name, config));
    }
    if found.nodes.is_empty() {
        return Err("this YAML or JSON is neither a Strimzi resource of kind Kafka nor a Compose file; for any other, use the output of \
            `kafka-configs --describe --all --broker ID`".to_owned());
    }

    found.notes.push("read spec.kafka.config; the scenario decides the number of nodes".to_owned());
    if resources.clone().any(|one| one["kind"] == "KafkaTopic") {
        found.assumptions.push(
            Setting.decisive("The resources of kind KafkaTopic were not read; --set takes their keys.".to_owned()),
        );
    }
    Ok(found)
}
