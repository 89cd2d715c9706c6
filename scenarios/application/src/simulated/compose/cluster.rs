//! The services of a Compose file that the simulated cluster replaces: brokers, and what belongs to them.

use super::values::{pairs, ports, text, texts, words};
use super::{Service, service};
use broker_types::lean::LeanSet;
use scenarios_file::compose::broker_settings;
use serde_json::{Map, Value, json};

const MAX_ADDRESSES: usize = 200;
/// The last part of the names of images that are left out, unless the user selects their service.
const OF_KAFKA: &str = "kafka kafka-native cp-kafka cp-server cp-enterprise-kafka confluent-local redpanda";
const ZOOKEEPERS: &str = "zookeeper cp-zookeeper";
const CONSOLES: &str = "kafka-ui kafdrop akhq console kowl cp-enterprise-control-center kafka-manager kafka-topics-ui \
    kouncil kafka-exporter adminer pgadmin4 redisinsight redis-commander mongo-express phpmyadmin";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Part {
    Broker,
    ZooKeeper,
    /// A service that runs the tools in the image of a broker, mostly to create topics.
    Job,
    /// A user interface for people.
    Console,
    Application,
}

pub(super) fn part_of(service: &Value) -> Part {
    let image = service["image"].as_str().and_then(|image| image.rsplit('/').next()?.split([':', '@']).next());
    let is_among = |names: &str| names.split(' ').any(|name| Some(name) == image);
    match () {
        () if !service["build"].is_null() && !is_among(OF_KAFKA) && listeners(service).is_empty() => Part::Application,
        () if is_among(ZOOKEEPERS) => Part::ZooKeeper,
        () if broker_settings(service).is_some() => Part::Broker,
        () if is_among("redpanda") && arguments(service).iter().any(|word| word == "start") => Part::Broker,
        () if is_among(OF_KAFKA) => Part::Job,
        () if is_among(CONSOLES) => Part::Console,
        () => Part::Application,
    }
}

/// The words of a command, also those of a script in it.
fn arguments(service: &Value) -> Vec<String> {
    let all = ["entrypoint", "command"].into_iter().filter_map(|key| words(service, key).ok().flatten()).flatten();
    let words = all.collect::<Vec<_>>().join(" ");
    let is_between = |char: char| char.is_whitespace() || "=;\"'\\".contains(char);
    words.split(is_between).filter(|word| !word.is_empty()).map(str::to_owned).collect()
}

/// The hosts and ports on which a broker listens, and those that it advertises.
fn listeners(service: &Value) -> Vec<(String, u16)> {
    let settings = broker_settings(service).unwrap_or_default();
    let arguments = arguments(service);
    let of_redpanda = arguments.windows(2).filter(|pair| pair[0].ends_with("kafka-addr")).map(|pair| &pair[1]);
    let lists = ["advertised.listeners", "listeners"].iter().filter_map(|key| settings.get(*key)).chain(of_redpanda);
    let address = |listener: &str| {
        let (host, port) = listener.rsplit('/').next()?.trim().rsplit_once(':')?;
        Some((host.to_ascii_lowercase(), port.parse().ok()?))
    };
    let old = settings.get("advertised.host.name").map(|host| (host.to_ascii_lowercase(), 9092));
    lists.flat_map(|list| list.split(',')).filter_map(address).chain(old).collect()
}

fn addresses_of(broker: &Service) -> Vec<(String, u16)> {
    let mut all = listeners(&broker.keys);
    let published = ports(&broker.keys).unwrap_or_default();
    let own_ports = all.iter().map(|(_, port)| *port).chain(published.iter().map(|(_, port)| *port)).chain([9092]);
    let own_ports: LeanSet<u16> = own_ports.collect();
    for name in service::names(broker) {
        all.extend(own_ports.iter().map(|port| (name.clone(), *port)));
    }
    let on_host = ["localhost", crate::simulated::host_names::HOST_NAME];
    all.extend(published.iter().flat_map(|(port, _)| on_host.map(|host| (host.to_owned(), *port))));

    let is_name = |host: &str| host.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char));
    all.retain(|(host, port)| is_name(host) && !["", "0.0.0.0"].contains(&host.as_str()) && *port != 0);
    all
}

/// The addresses of all brokers. The nodes of the cluster take them in turn, so the first ones belong to different
/// brokers.
pub(super) fn addresses(brokers: &[&Service]) -> Vec<(String, u16)> {
    let lists: Vec<_> = brokers.iter().map(|broker| addresses_of(broker)).collect();
    let in_turn = (0..MAX_ADDRESSES).flat_map(|index| lists.iter().filter_map(move |list| list.get(index)));
    let mut seen = LeanSet::new();
    in_turn.filter(|address| seen.insert(*address)).take(MAX_ADDRESSES).cloned().collect()
}

/// The brokers as a file that `--config` reads. `None` if none has settings of Kafka.
pub(super) fn as_config(brokers: &[&Service]) -> Option<String> {
    let known = brokers.iter().filter(|broker| broker_settings(&broker.keys).is_some());
    let services: Map<_, _> = known.map(|broker| (broker.name.clone(), broker.keys.clone())).collect();
    // Its variables have been replaced already.
    (!services.is_empty()).then(|| json!({ "services": services }).to_string().replace('$', "$$"))
}

/// Whether a listener for clients needs TLS or a password.
pub(super) fn has_security(broker: &Service) -> bool {
    let settings = broker_settings(&broker.keys).unwrap_or_default();
    let advertised = settings.get("advertised.listeners").cloned().unwrap_or_default();
    let map = settings.get("listener.security.protocol.map").map_or("", String::as_str);
    advertised.split(',').filter_map(|listener| listener.trim().split(':').next()).any(|name| {
        let protocol =
            map.split(',').find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix(':')).unwrap_or(name);
        protocol.starts_with("SASL") || protocol == "SSL"
    })
}

/// The topics that `KAFKA_CREATE_TOPICS`, `kafka-topics --create` or `rpk topic create` names, with their partitions.
pub(super) fn topics(service: &Value) -> Vec<(String, u32)> {
    let variable = pairs(&service["environment"]).into_iter().find(|(name, _)| name == "KAFKA_CREATE_TOPICS");
    let listed = variable.and_then(|(_, value)| value).unwrap_or_default();
    let of_variable = listed.split(',').filter_map(|entry| {
        let mut parts = entry.trim().split(':');
        Some((parts.next()?.to_owned(), parts.next()?.parse().ok()?))
    });

    let arguments = arguments(service);
    let calls = arguments.split(|word| word.contains("kafka-topics") || word == "rpk").skip(1);
    let of_calls = calls.filter_map(|words| {
        let after = |key: &str| words.iter().skip_while(|word| *word != key).nth(1);
        let name = if words.iter().any(|word| word == "--create") { after("--topic") } else { after("create") };
        Some((name?.clone(), after("--partitions").or(after("-p")).map_or(Some(1), |count| count.parse().ok())?))
    });

    let is_valid = |name: &str| name.chars().all(|char| char.is_ascii_alphanumeric() || "._-".contains(char));
    of_variable.chain(of_calls).filter(|(name, _)| is_valid(name) && !name.starts_with('-')).collect()
}

/// Whether the variables or the command of a service name a broker.
pub(super) fn is_named_by(service: &Value, addresses: &[(String, u16)]) -> bool {
    let values = pairs(&service["environment"]).into_iter().filter_map(|(_, value)| value);
    let mut texts = values.chain(texts(&service["command"])).chain(text(&service["entrypoint"]));
    texts.any(|text| addresses.iter().any(|(host, port)| text.contains(&format!("{host}:{port}"))))
}
