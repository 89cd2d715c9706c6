//! Decides which services of a Compose project are Kafka itself.
//!
//! Variables alone prove nothing, because an application can share an `env_file` with its broker. A service is a broker
//! if it starts the image of a broker, or if the address that its variables advertise is its own.

use super::Properties;
use super::images::{Image, Maker, owner_and_name};
use crate::import::compose::{Project, Service};
use std::collections::BTreeMap;

/// The last part of the names of images that contain a broker.
const BROKERS: &str = "kafka kafka-native kafka-zookeeper cp-kafka cp-server cp-enterprise-kafka confluent-local \
    fast-data-dev redpanda";
const ZOOKEEPERS: &str = "zookeeper cp-zookeeper";
const CONSOLES: &str = "kafka-ui kafdrop akhq kowl cp-enterprise-control-center kafka-manager kafka-topics-ui kouncil \
    kafka-exporter adminer pgadmin4 redisinsight redis-commander mongo-express phpmyadmin";
/// The scripts of the images that turn variables into settings and start the broker.
pub(super) const START_SCRIPTS: [&str; 3] =
    ["/etc/kafka/docker/run", "/etc/confluent/docker/run", "/scripts/kafka/run.sh"];
const START_COMMANDS: [&str; 4] = ["kafka-server-start", "start-kafka.sh", "/docker/launch", "kafka.Kafka"];
/// Consoles, proxies and applications have `KAFKA_*` variables too, but usually not these.
const OF_NODES: [&str; 6] =
    ["node.id", "broker.id", "process.roles", "listeners", "advertised.listeners", "advertised.host.name"];
const DEFAULT_PORT: u16 = 9092;

pub const SCHEMA_REGISTRY: &str = "schema registry";

pub enum ServiceRole {
    /// A broker or a controller.
    Broker(BrokerService),
    ZooKeeper,
    /// A service that runs the tools in the image of a broker, mostly to create topics.
    Job,
    /// A user interface for people.
    Console,
    Application,
}

pub struct BrokerService {
    /// Whether the service takes Kafka's settings from its variables. Redpanda has settings of its own.
    pub is_kafka: bool,
    /// The hosts and ports on which the broker listens, and those that it advertises.
    pub listeners: Vec<(String, u16)>,
    /// Whether a listener for clients needs TLS.
    pub needs_tls: bool,
    /// Whether a listener for clients needs a SASL login.
    pub needs_login: bool,
    /// The ports on which the container serves something other than Kafka's protocol, each with what it serves.
    pub other_servers: Vec<(u16, &'static str)>,
    /// Whether the image reads `KAFKA_CREATE_TOPICS`. The images of Apache, Confluent and Bitnami ignore it.
    pub creates_topics: bool,
}

/// What a service shows about itself.
struct Traits<'a> {
    name: &'a str,
    service: &'a Service,
    /// The last part of the name of its image.
    image: &'a str,
    settings: Properties,
    /// The words of its command, also those of a script in it.
    arguments: Vec<&'a str>,
}

fn is_among(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// Reads `NAME://host:port`, or `1@host:port`.
fn address(listener: &str) -> Option<(String, u16)> {
    let (host, port) = listener.rsplit(['/', '@']).next()?.trim().rsplit_once(':')?;
    Some((host.to_ascii_lowercase(), port.parse().ok()?))
}

/// The role of each service, by its name.
pub fn service_roles(project: &Project) -> BTreeMap<&str, ServiceRole> {
    let all: Vec<_> = project.services.iter().map(|(name, service)| Traits::new(name, service)).collect();
    let has_certain_broker = all.iter().any(Traits::is_broker);
    let role = |traits: &Traits<'_>| match traits.image {
        _ if traits.is_broker() || !has_certain_broker && traits.is_likely_broker() => {
            ServiceRole::Broker(traits.broker())
        }
        _ if traits.service.build.is_some() => ServiceRole::Application,
        image if is_among(BROKERS, image) && !traits.arguments.is_empty() => ServiceRole::Job,
        image if is_among(ZOOKEEPERS, image) => ServiceRole::ZooKeeper,
        _ if traits.is_console() => ServiceRole::Console,
        _ => ServiceRole::Application,
    };
    all.iter().map(|traits| (traits.name, role(traits))).collect()
}

impl<'a> Traits<'a> {
    fn new(name: &'a str, service: &'a Service) -> Self {
        let is_between = |char: char| char.is_whitespace() || "=;\"'\\".contains(char);
        let arguments = service.words().flat_map(|word| word.split(is_between)).filter(|word| !word.is_empty());
        Traits {
            name,
            service,
            image: owner_and_name(service.image.as_deref().unwrap_or_default()).1,
            settings: Image::of(service).meant_settings(service),
            arguments: arguments.collect(),
        }
    }

    fn is_redpanda(&self) -> bool {
        self.image == "redpanda"
    }

    fn is_console(&self) -> bool {
        let (owner, _) = owner_and_name(self.service.image.as_deref().unwrap_or_default());
        is_among(CONSOLES, self.image) || self.image == "console" && is_among("redpandadata vectorized", owner)
    }

    fn has_node_settings(&self) -> bool {
        OF_NODES.iter().any(|key| self.settings.contains_key(*key))
    }

    fn is_broker(&self) -> bool {
        let starts = |word: &&str| START_SCRIPTS.iter().chain(&START_COMMANDS).any(|start| word.contains(start));
        let is_client = self.settings.contains_key("bootstrap.servers") && !self.has_node_settings();
        let has_broker_image = is_among(BROKERS, self.image) && !is_client;
        self.arguments.iter().any(starts)
            || has_broker_image && self.arguments.is_empty()
            || self.is_redpanda() && self.arguments.contains(&"start")
            || self.has_node_settings() && self.advertises_itself()
    }

    /// Whether an unknown image with the variables of a node is named after Kafka.
    fn is_likely_broker(&self) -> bool {
        self.has_node_settings()
            && self.image.ends_with("kafka")
            && self.settings.get("broker.id").is_none_or(|id| id != "ignored")
    }

    fn advertises_itself(&self) -> bool {
        let names = self.service.all_names(self.name);
        let published = self.service.published_ports();
        let voters = self.settings.get("controller.quorum.voters").into_iter().flat_map(|list| list.split(','));
        let is_own = |(host, port): (String, u16)| names.contains(&host) || published.iter().any(|own| own.0 == port);
        self.listeners().into_iter().chain(voters.filter_map(address)).any(is_own)
    }

    /// The addresses after a flag of Redpanda whose name has this ending.
    fn after_flag(&self, ending: &str) -> Vec<(String, u16)> {
        let lists = self.arguments.windows(2).filter(|pair| pair[0].ends_with(ending)).map(|pair| pair[1]);
        lists.flat_map(|list| list.split(',')).filter_map(address).collect()
    }

    fn listeners(&self) -> Vec<(String, u16)> {
        let lists = ["advertised.listeners", "listeners"].iter().filter_map(|key| self.settings.get(*key));
        let old = self.settings.get("advertised.host.name").map(|host| (host.to_ascii_lowercase(), DEFAULT_PORT));
        let of_redpanda = if self.is_redpanda() { self.after_flag("kafka-addr") } else { Vec::new() };
        lists.flat_map(|list| list.split(',')).filter_map(address).chain(of_redpanda).chain(old).collect()
    }

    /// Whether the name of the security protocol of an advertised listener contains `word`.
    fn has_protocol(&self, word: &str) -> bool {
        let list = |key: &str| self.settings.get(key).into_iter().flat_map(|list| list.split(',')).map(str::trim);
        list("advertised.listeners").filter_map(|listener| listener.split(':').next()).any(|name| {
            let mapped =
                list("listener.security.protocol.map").find_map(|pair| pair.strip_prefix(name)?.strip_prefix(':'));
            mapped.unwrap_or(name).to_ascii_uppercase().contains(word)
        })
    }

    fn other_servers(&self) -> Vec<(u16, &'static str)> {
        const PROXY: &str = "HTTP proxy";
        let of_redpanda = |flag: &str, default: u16, what: &'static str| {
            let given = self.after_flag(flag).into_iter().map(|(_, port)| port);
            Vec::from_iter(given.chain([default]).map(|port| (port, what)))
        };
        let mut servers = match self.image {
            "redpanda" => [
                of_redpanda("schema-registry-addr", 8081, SCHEMA_REGISTRY),
                of_redpanda("pandaproxy-addr", 8082, PROXY),
                vec![(9644, "admin API")],
            ]
            .concat(),
            "fast-data-dev" => vec![(8081, SCHEMA_REGISTRY), (8082, PROXY), (8083, "Kafka Connect")],
            "confluent-local" => vec![(8082, PROXY)],
            "cp-server" => vec![(8090, "REST API")],
            _ => Vec::new(),
        };
        let listeners = self.listeners();
        servers.retain(|(port, _)| listeners.iter().all(|listener| listener.1 != *port));
        servers
    }

    fn broker(&self) -> BrokerService {
        BrokerService {
            is_kafka: !self.is_redpanda(),
            listeners: self.listeners(),
            needs_tls: self.has_protocol("SSL"),
            needs_login: self.has_protocol("SASL"),
            other_servers: self.other_servers(),
            creates_topics: !self.is_redpanda() && Image::of(self.service).maker == Maker::Unknown,
        }
    }
}
