//! Strimzi's resources `Kafka` and `KafkaNodePool`, alone or among other resources.

use super::{Found, Node, Properties, scalar, suggestions, versions};
use reports::NoteKind::Remark;
use reports::Unverified;
use serde_json::Value;

pub(super) const API_GROUP: &str = "kafka.strimzi.io";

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

/// The oldest of the versions of the brokers and of their metadata, because the metadata version limits the features.
fn version(kafka: &Value) -> Option<crate::KafkaVersion> {
    let paths =
        ["/spec/kafka/version", "/spec/kafka/metadataVersion", "/status/kafkaVersion", "/status/kafkaMetadataVersion"];
    let stated = paths.into_iter().filter_map(|path| versions::of_tag(&scalar(kafka.pointer(path)?)?));
    let of_image =
        kafka["spec"]["kafka"]["image"].as_str().and_then(|image| super::images::Image::named(image).version);

    stated.chain(of_image).reduce(versions::older)
}

/// Refuses the parts of a resource that could change a verdict, and that a run does not simulate.
fn check_simulated(resource: &Value) -> Result<(), String> {
    let spec = if resource["kind"] == "Kafka" { &resource["spec"]["kafka"] } else { &resource["spec"] };
    if ["Kafka", "KafkaUser"].iter().any(|kind| resource["kind"] == *kind) && !spec["quotas"].is_null() {
        return Err(
            "`quotas` cannot be simulated; to test without them, remove them from a copy of the file".to_owned()
        );
    }
    let volumes = spec["storage"]["volumes"].as_array().into_iter().flatten();
    if volumes.chain([&spec["storage"]]).any(|storage| storage["type"] == "ephemeral") {
        return Err("ephemeral storage loses its data with its pod, but simulated disks survive a restart; remove \
            `storage` from a copy of the file, and use the step `wipe` for each replaced pod"
            .to_owned());
    }
    Ok(())
}

/// `resources` are those of Strimzi's API group.
pub(super) fn read(resources: &[&Value]) -> Result<Found, String> {
    resources.iter().copied().try_for_each(check_simulated)?;
    let mut found = Found { may_be_empty: true, ..Found::default() };
    for kafka in resources.iter().filter(|resource| resource["kind"] == "Kafka") {
        let name = format!("cluster {}", kafka["metadata"]["name"].as_str().unwrap_or("without a name"));
        let config = kafka["spec"]["kafka"]["config"].as_object().into_iter().flatten().map(|(key, value)| {
            let invalid = || format!("`{}` in spec.kafka.config needs a single value", suggestions::shortened(key));
            Ok((key.clone(), scalar(value).ok_or_else(invalid)?))
        });
        let mut config = config.collect::<Result<Properties, String>>()?;
        for (key, value) in config.extract_if(.., |key, _| is_forbidden(key)) {
            let key = suggestions::shortened(broker_node::shown_key(&key, &value));
            found.listed_notes.push(Remark.note(format!("Strimzi ignores your {key}, and so does this run.")));
        }
        if !kafka["spec"]["kafka"]["tieredStorage"].is_null() {
            config.insert("remote.log.storage.system.enable".to_owned(), "true".to_owned());
        }
        found.nodes.push(Node { version: version(kafka), ..Node::new(name, config) });
    }

    count_nodes(&mut found, resources)?;
    for topic in resources.iter().filter(|resource| resource["kind"] == "KafkaTopic") {
        super::topics::add_resource(&mut found, topic)?;
    }
    Ok(found)
}

/// Takes the numbers of brokers and controllers from the node pools, or else from `spec.kafka.replicas`.
fn count_nodes(found: &mut Found, resources: &[&Value]) -> Result<(), String> {
    let of_kind = |kind: &'static str| resources.iter().filter(move |resource| resource["kind"] == kind);
    let replicas = |spec: &Value| {
        let invalid = |_| "`replicas` needs a whole number".to_owned();
        scalar(&spec["replicas"]).map(|text| text.parse::<u16>().map(u32::from).map_err(invalid)).transpose()
    };
    if of_kind("Kafka").count() > 1 {
        found.notes.push("the file has several clusters, so the scenario decides the number of nodes".to_owned());
        return Ok(());
    }

    let [mut brokers, mut controllers, mut combined] = [0; 3];
    for pool in of_kind("KafkaNodePool") {
        let has =
            |role: &str| pool["spec"]["roles"].as_array().is_some_and(|roles| roles.iter().any(|own| own == role));
        let count = replicas(&pool["spec"])?.ok_or("a KafkaNodePool has no `replicas`")?;
        brokers += if has("broker") { count } else { 0 };
        controllers += if has("controller") { count } else { 0 };
        combined += if has("broker") && has("controller") { count } else { 0 };
    }
    let is_combined = combined == brokers && combined == controllers;
    if combined > 0 && !is_combined {
        let text = "Only some of your nodes are both broker and controller, but the run separates these roles.";
        found.requirements.add(Unverified::NodeRoles.because(text));
    }

    let of_cluster = of_kind("Kafka").next().map_or(Ok(None), |kafka| replicas(&kafka["spec"]["kafka"]))?;
    found.layout.brokers = Some(brokers).filter(|count| *count > 0).or(of_cluster);
    found.layout.controllers = (controllers > 0).then_some(if is_combined { 0 } else { controllers });
    Ok(())
}
