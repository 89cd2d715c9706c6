//! The security protocols of listeners, the logins between nodes, and the authorizer.

use super::kafka_keys::{AUTHORIZER, INTER_BROKER_PROTOCOL};
use super::{ConfigError, Endpoint, KafkaKey, refuse};
use broker_core::authorizer::Authorizer;
use broker_security::{ClientSettings, ListenerSettings, Mechanism, Protocol, ScramKeys, SettingError};
use broker_types::lean::LeanMap;
use broker_wire::records::metadata::UserScramCredentialRecord;
use std::collections::BTreeMap;

pub(super) const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const SUPER_USERS: &str = "super.users";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
/// Kafka's broker does not define them; its authorizer reads them.
pub(super) const AUTHORIZER_KEYS: [&str; 2] = [SUPER_USERS, ALLOW_EVERYONE];

type Properties = BTreeMap<String, String>;

/// How a node admits others, logs in to other nodes, and decides about rights.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SecurityConfig {
    /// By normalized name.
    protocols: LeanMap<String, Protocol>,
    served: LeanMap<String, ListenerSettings>,
    pub(crate) to_brokers: ClientSettings,
    pub(crate) to_controllers: ClientSettings,
    pub(crate) authorizer: Option<Authorizer>,
    /// For `format`.
    pub(crate) initial_credentials: Vec<UserScramCredentialRecord>,
}

/// The listeners of one node.
pub(super) struct Listeners<'a> {
    pub(super) served: Vec<&'a Endpoint>,
    pub(super) advertised: &'a [Endpoint],
    /// `None` on a node that is only a controller.
    pub(super) of_brokers: Option<&'a str>,
    pub(super) of_controllers: &'a [&'a str],
}

impl SecurityConfig {
    pub(super) fn read(properties: &Properties, listeners: &Listeners<'_>) -> Result<Self, ConfigError> {
        let names = listeners.served.iter().copied().chain(listeners.advertised).map(|endpoint| endpoint.name.as_str());
        let protocols = protocols(names.chain(listeners.of_controllers.iter().copied()), properties)?;
        check_prefixes(properties, &protocols)?;
        let mut config = SecurityConfig { protocols, authorizer: authorizer(properties)?, ..SecurityConfig::default() };
        for Endpoint { name, .. } in &listeners.served {
            let protocol = config.protocol(name);
            let get = |key: &str| match key {
                // As in Kafka (KIP-684).
                "ssl.client.auth" if protocol == Protocol::SaslSsl => own_value(properties, name, key),
                _ => value(properties, name, key),
            };
            config.served.insert(normalized(name), ListenerSettings::read(protocol, &get).map_err(of_listener(name))?);
        }
        let client = |name: &str, mechanism: &'static str| {
            ClientSettings::read(config.protocol(name), mechanism, &|key| value(properties, name, key))
                .map_err(of_listener(name))
        };
        let to_brokers =
            listeners.of_brokers.map(|name| client(name, "sasl.mechanism.inter.broker.protocol")).transpose()?;
        let to_controllers = listeners
            .of_controllers
            .first()
            .map(|name| client(name, "sasl.mechanism.controller.protocol"))
            .transpose()?;
        if let Some((name, wanted)) =
            listeners.of_brokers.zip(properties.get(INTER_BROKER_PROTOCOL).filter(|one| !one.is_empty()))
            && Protocol::named(wanted) != Some(config.protocol(name))
        {
            return Err(refuse(
                INTER_BROKER_PROTOCOL,
                wanted,
                "the protocol of a listener of that name, or of inter.broker.listener.name",
            ));
        }
        Ok(SecurityConfig {
            to_brokers: to_brokers.unwrap_or_default(),
            to_controllers: to_controllers.unwrap_or_default(),
            ..config
        })
    }

    pub(crate) fn protocol(&self, listener: &str) -> Protocol {
        self.protocols.get(&normalized(listener)).copied().unwrap_or_default()
    }

    pub(crate) fn of_listener(&self, listener: &str) -> ListenerSettings {
        self.served.get(&normalized(listener)).cloned().unwrap_or_default()
    }

    /// Adds a SCRAM credential with which [`format`](crate::format) lets a new cluster begin.
    pub fn add_credential(&mut self, user: &str, mechanism: Mechanism, keys: ScramKeys) {
        let ScramKeys { salt, iterations, stored_key, server_key } = keys;
        let (name, mechanism, iterations) = (user.into(), mechanism.scram_code(), iterations.cast_signed());
        self.initial_credentials.push(UserScramCredentialRecord {
            name,
            mechanism,
            salt,
            stored_key,
            server_key,
            iterations,
        });
    }
}

pub(crate) fn of_listener(name: &str) -> impl Fn(SettingError) -> ConfigError {
    move |error| ConfigError::new(error.key, format!("{} (listener {name})", error.problem))
}

pub(super) fn prefix(listener: &str) -> String {
    format!("listener.name.{}.", listener.to_ascii_lowercase())
}

fn own_value<'a>(properties: &'a Properties, listener: &str, key: &str) -> Option<&'a str> {
    properties.get(&(prefix(listener) + key)).map(String::as_str)
}

fn value<'a>(properties: &'a Properties, listener: &str, key: &str) -> Option<&'a str> {
    own_value(properties, listener, key).or(properties.get(key).map(String::as_str))
}

/// Refuses a setting for one listener that no listener would read: a typo must not leave it unprotected.
fn check_prefixes(properties: &Properties, protocols: &LeanMap<String, Protocol>) -> Result<(), ConfigError> {
    for (name, value) in properties.iter().filter(|(name, _)| name.starts_with("listener.name.")) {
        let Some(key) = KafkaKey::find(name).filter(|key| key.is_for_security() && !key.is_default(value)) else {
            continue;
        };
        let has_mechanism = ["sasl.jaas.config", "connections.max.reauth.ms"].contains(&key.name);
        let mechanisms =
            Mechanism::ALL.iter().filter(|_| has_mechanism).map(|one| one.name().to_ascii_lowercase() + ".");
        let middles: Vec<String> = mechanisms.chain([String::new()]).collect();
        if !protocols
            .keys()
            .any(|listener| middles.iter().any(|middle| *name == [&prefix(listener), middle, key.name].concat()))
        {
            return Err(ConfigError::new(name, "no such listener or SASL mechanism; write their names in lower case"));
        }
    }
    Ok(())
}

pub(super) fn check_authorizer(value: &str) -> Result<(), ConfigError> {
    if ["", STANDARD_AUTHORIZER].contains(&value.trim()) {
        Ok(())
    } else {
        Err(refuse(AUTHORIZER, value, STANDARD_AUTHORIZER))
    }
}

fn authorizer(properties: &Properties) -> Result<Option<Authorizer>, ConfigError> {
    let get = |key: &str| properties.get(key).map_or("", |value| value.trim());
    if get(AUTHORIZER).is_empty() {
        return Ok(None);
    }
    let users = get(SUPER_USERS).split(';').map(str::trim).filter(|user| !user.is_empty());
    if let Some(user) = users.clone().find(|user| !user.contains(':')) {
        return Err(refuse(SUPER_USERS, user, "User:name, separated by semicolons"));
    }
    let allows_without_acls = match &*get(ALLOW_EVERYONE).to_ascii_lowercase() {
        "true" => true,
        "false" | "" => false,
        other => return Err(refuse(ALLOW_EVERYONE, other, "true, false")),
    };
    Ok(Some(Authorizer { super_users: users.map(str::to_owned).collect(), allows_without_acls }))
}

/// The protocols of the map, and of the listeners that a node serves, advertises or connects to.
fn protocols<'a>(
    listeners: impl Iterator<Item = &'a str>,
    properties: &Properties,
) -> Result<LeanMap<String, Protocol>, ConfigError> {
    let mut map = parse_map(properties.get(PROTOCOL_MAP).map_or("", String::as_str))?;
    let secures_any = map.iter().any(|(name, protocol)| *protocol != Protocol::Plaintext && name != protocol.name());
    for name in listeners {
        let protocol = map.get(&normalized(name)).copied().or(Protocol::named(name));
        // The entry that was meant for this listener may have a typo.
        if protocol.is_none() && secures_any {
            return Err(ConfigError::new(PROTOCOL_MAP, format!("listener {name} has no security protocol; add it")));
        }
        map.insert(normalized(name), protocol.unwrap_or_default());
    }
    Ok(map)
}

/// Kafka ignores the case of both listeners and protocols.
fn normalized(name: &str) -> String {
    name.trim().to_ascii_uppercase()
}

fn parse_map(text: &str) -> Result<LeanMap<String, Protocol>, ConfigError> {
    let mut map = LeanMap::new();
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let parsed = entry.split_once(':').and_then(|(name, protocol)| Some((name, Protocol::named(protocol)?)));
        let Some((name, protocol)) = parsed else {
            return Err(refuse(
                PROTOCOL_MAP,
                entry,
                format_args!("NAME:PROTOCOL with one of {}", Protocol::ALL.map(Protocol::name).join(", ")),
            ));
        };
        if map.insert(normalized(name), protocol).is_some_and(|other| other != protocol) {
            return Err(refuse(PROTOCOL_MAP, entry, "one protocol for each listener"));
        }
    }
    Ok(map)
}
