//! The broker keys that change at run time beside those of [`TopicKey::all`]: the listeners, and keys without an effect.

use super::kafka_keys::Update;
use super::security::{AUTHORIZER_KEYS, PROTOCOL_MAP, prefix};
use super::{Config, ConfigError, Endpoint, KafkaKey, KeyState, named, parse_endpoints};
use broker_core::metadata::TopicKey;
use std::collections::BTreeMap;

const LISTENERS: &str = "listeners";
const OF_LISTENER: &str = "listener.name.";
const STORES: [&str; 3] = ["ssl.keystore.", "ssl.truststore.", "ssl.key.password"];

/// Keys with their values.
pub(crate) type Values = BTreeMap<String, String>;

/// Whether Kafka has no such key, and it does not look as if it should protect something.
pub(crate) fn is_custom(name: &str) -> bool {
    let is_protective = AUTHORIZER_KEYS.contains(&name)
        || super::is_secret(name)
        || [OF_LISTENER, "ssl.", "sasl.", "security.", "authorizer.", "cluster.id", "rsm.config.", "rlmm.config."]
            .iter()
            .any(|start| name.starts_with(start));
    !name.is_empty() && !is_protective && KafkaKey::find(name).is_none() && TopicKey::of_broker_key(name).is_none()
}

pub(crate) fn governs_listeners(name: &str) -> bool {
    [LISTENERS, PROTOCOL_MAP].contains(&name)
        || name.starts_with(OF_LISTENER) && KafkaKey::find(name).is_some_and(|key| key.is_for_security())
}

/// Whether it is one of the keys of this module.
pub(crate) fn can_change(name: &str) -> bool {
    is_custom(name)
        || KafkaKey::find(name).is_some_and(|key| match key.state {
            KeyState::NoEffect if name.starts_with(OF_LISTENER) => {
                key.name == "num.network.threads" || key.name.starts_with("sasl.") || key.name.starts_with("ssl.")
            }
            KeyState::NoEffect => key.update != Update::ReadOnly,
            // A change must not lift the limits of changes.
            _ => governs_listeners(name) && !key.name.starts_with("ssl.allow."),
        })
}

/// Checks a new value as far as any node can. Keys of [`TopicKey::all`] are left to the controller.
pub(crate) fn check(name: &str, value: &str, is_for_all: bool) -> Result<(), ConfigError> {
    let refuse = |problem: &str| Err(ConfigError::new(name, problem));
    if TopicKey::of_broker_key(name).is_some() || is_custom(name) {
        return Ok(());
    }
    if AUTHORIZER_KEYS.contains(&name) || super::TieringConfig::has_key(name) {
        return refuse("cannot change while a broker runs; set it in server.properties");
    }
    let Some(key) = KafkaKey::find(name) else { return refuse("Kafka has no such key") };
    key.check_supported(value).map_err(|problem| ConfigError::new(name, problem))?;
    match () {
        () if has_variable(value) => {
            refuse("a value that is set at run time cannot have a variable; write the value itself")
        }
        () if can_change(name) && is_for_all && (key.update != Update::ClusterWide || name != key.name) => {
            refuse("it can be set only for one broker")
        }
        () if can_change(name) && key.state == KeyState::NoEffect => check_type(name, &key, value),
        () if can_change(name) => Ok(()),
        () if key.is_for_security() && key.update != Update::ReadOnly => {
            refuse("it can change only for one listener; put `listener.name.NAME.` before it")
        }
        () => refuse("cannot change while a broker runs; set it in server.properties"),
    }
}

/// Whether it has `${PROVIDER:KEY}`. That text would otherwise become a password.
fn has_variable(value: &str) -> bool {
    value.split("${").skip(1).any(|rest| rest.split_once('}').is_some_and(|(variable, _)| variable.contains(':')))
}

/// Nothing reads a key without an effect, but Kafka would refuse these values.
fn check_type(name: &str, key: &KafkaKey, value: &str) -> Result<(), ConfigError> {
    let text = value.trim();
    let range = key.valid.trim_matches(['[', ']']).split_once(",...");
    let (least, most) = range.map_or((None, None), |(least, most)| {
        (least.parse::<f64>().ok(), most.trim_start_matches(',').parse::<f64>().ok())
    });
    let is_within = text
        .parse()
        .is_ok_and(|number: f64| least.is_none_or(|least| number >= least) && most.is_none_or(|most| number <= most));
    let is_valid = match key.kind {
        "BOOLEAN" => text.to_ascii_lowercase().parse::<bool>().is_ok(),
        "SHORT" => is_within && text.parse::<i16>().is_ok(),
        "INT" => is_within && text.parse::<i32>().is_ok(),
        "LONG" => is_within && text.parse::<i64>().is_ok(),
        "DOUBLE" => is_within,
        _ => true,
    };
    let range = if range.is_some() { format!(" in {}", key.valid) } else { String::new() };
    if is_valid { Ok(()) } else { Err(super::refuse(name, value, format_args!("a value of type {}{range}", key.kind))) }
}

/// Whether these values secure a listener of the file in another way, or remove it.
pub(crate) fn concern(values: &Values, listener: &str) -> bool {
    let has = |all: &String| parse_endpoints(LISTENERS, all).is_ok_and(|all| named(&all, listener).is_some());
    values.keys().any(|name| name.starts_with(&prefix(listener))) || !values.get(LISTENERS).is_none_or(has)
}

impl Config {
    /// This configuration with values that [govern listeners](governs_listeners). What other nodes rely on must stay.
    pub(crate) fn with_listeners(&self, values: &Values) -> Result<Config, ConfigError> {
        if values.is_empty() {
            return Ok(self.clone());
        }
        if let Some((name, _)) = values.iter().find(|(_, value)| has_variable(value)) {
            return Err(ConfigError::new(name, "the stored value has a variable; set the value itself"));
        }
        let mut properties = self.given.clone();
        properties.extend(values.clone());
        if self.is_broker {
            // Their defaults depend on `listeners`.
            let advertised =
                self.advertised_listeners.iter().map(|one| format!("{}://{}:{}", one.name, one.host, one.port));
            properties.insert("advertised.listeners".to_owned(), advertised.collect::<Vec<_>>().join(","));
            properties.insert("inter.broker.listener.name".to_owned(), self.inter_broker_listener.clone());
        }
        let new = Config::from_properties(&properties)?.config;
        let is_advertised = |one: &&Endpoint| named(&self.advertised_listeners, &one.name).is_some();
        if let Some(gone) = self.listeners.iter().filter(is_advertised).find(|one| !new.listeners.contains(one)) {
            return Err(ConfigError::new(LISTENERS, format!("{} is advertised, and must stay as it is", gone.name)));
        }
        if new.controller_listeners != self.controller_listeners || !self.is_broker && new.listeners != self.listeners {
            return Err(ConfigError::new(LISTENERS, "those of a controller change only with a restart"));
        }
        let of_controllers = self.given.get("controller.listener.names").map_or("", String::as_str);
        for listener in super::entries(of_controllers).chain([self.inter_broker_listener.as_str()]) {
            if new.security.protocol(listener) != self.security.protocol(listener) {
                return Err(same_protocol(listener));
            }
            let is_fixed = |key: &str| !STORES.iter().any(|start| key.starts_with(start));
            if let Some(name) = values.keys().find(|name| name.strip_prefix(&prefix(listener)).is_some_and(is_fixed)) {
                return Err(ConfigError::new(
                    name,
                    "nodes use this listener, so only its stores change without a restart",
                ));
            }
        }
        Ok(Config { listeners: new.listeners, security: new.security, ..self.clone() })
    }

    /// Checks that each listener which exists in both keeps its address and its protocol.
    pub(crate) fn check_replaces(&self, former: &Config) -> Result<(), ConfigError> {
        for listener in &self.listeners {
            match named(&former.listeners, &listener.name) {
                Some(old) if old != listener => {
                    return Err(ConfigError::new(
                        LISTENERS,
                        format!("{} exists with another address; remove it first", old.name),
                    ));
                }
                Some(old) if self.security.protocol(&old.name) != former.security.protocol(&old.name) => {
                    return Err(same_protocol(&old.name));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

fn same_protocol(listener: &str) -> ConfigError {
    ConfigError::new(PROTOCOL_MAP, format!("{listener} exists, and must keep its protocol"))
}
