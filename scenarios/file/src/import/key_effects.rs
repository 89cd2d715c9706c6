//! Decides whether each key in a cluster's files is simulated, cannot change a verdict, or is refused.

use crate::grammar::kafka_configs::{ConfigScope, SET_AUTOMATICALLY, check_value, find};
use broker_node::{KafkaKey, KeyState};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Effect {
    Simulated,
    /// Only Apache Kafka acts on this value, so a run on our broker refuses it.
    NeedsApache,
    Harmless,
    /// Apache Kafka's brokers do not read the key.
    Ignored,
    /// The cause and the remedy.
    Refused(String),
}

/// The beginnings of keys that cannot change a verdict, unless they are simulated.
const HARMLESS_STARTS: [&str; 5] = [
    // Security.
    "allow.everyone. authorizer. connection.failed.auth connections.max.reauth delegation.token. password.encoder. \
     principal.builder. sasl. security. ssl. super.users",
    // Listeners and their sockets.
    "control.plane.listener. early.start.listeners listener. max.connection.creation.rate \
     max.connections.per.ip.overrides replica.socket.receive.buffer. socket.listen. socket.receive.buffer. \
     socket.send.buffer.",
    // Metrics.
    "auto.include.jmx. controller.performance. kafka.metrics. metric. metrics. telemetry.",
    // The cluster's identity and the systems around it, which the simulation replaces.
    "cluster.id config.providers inter.broker.protocol.version remote.log.metadata.custom. \
     remote.log.metadata.manager. remote.log.storage.manager. rlmm.config. rsm.config. zookeeper.",
    // These only save computation, which takes no simulated time.
    "num.recovery.threads. num.replica.fetchers remote.log.index.file.cache.",
];
/// The endings of further keys that only save computation or memory.
const HARMLESS_ENDS: &str =
    ".cached.buffer.max.bytes .compression.codec .load.buffer.size .purge.interval.requests .thread.pool.size .threads";

/// The defaults that earlier releases had for keys on which only Apache Kafka acts.
const FORMER_DEFAULTS: [(&str, [&str; 2]); 2] =
    [("group.coordinator.append.linger.ms", ["5", "10"]), ("share.coordinator.append.linger.ms", ["5", "10"])];

/// Keys that Kafka 3, Confluent Server or a running cluster acts on, but that no scenario can have. Each comes with
/// its default.
const NOT_SIMULATED: [(&str, &str); 6] = [
    ("confluent.key.schema.validation", "false"),
    ("confluent.log.placement.constraints", ""),
    ("confluent.tier.enable", "false"),
    ("confluent.value.schema.validation", "false"),
    ("offsets.commit.required.acks", "-1"),
    ("replica.alter.log.dirs.io.max.bytes.per.second", "9223372036854775807"),
];

/// Whether the nodes of a simulated cluster take this key from a file.
pub fn is_simulated(key: &KafkaKey) -> bool {
    key.state == KeyState::Works
        && !key.is_for_security()
        && !SET_AUTOMATICALLY.contains(&key.name)
        && key.name != "config.providers"
}

pub(super) fn known(name: &str) -> Option<&'static KafkaKey> {
    KafkaKey::all().iter().find(|key| key.name == name)
}

fn is_harmless(name: &str) -> bool {
    SET_AUTOMATICALLY.contains(&name)
        || HARMLESS_STARTS.iter().flat_map(|starts| starts.split(' ')).any(|start| name.starts_with(start))
        || HARMLESS_ENDS.split(' ').any(|end| name.ends_with(end)) && known(name).is_some()
}

/// Whether this key can affect a run with some value. Its nodes must then agree on the value.
pub(super) fn can_matter(key: &KafkaKey) -> bool {
    is_simulated(key) || !is_harmless(key.name)
}

pub(super) fn effect(name: &str, value: &str) -> Effect {
    let value = value.trim();
    let Some(key) = known(name) else { return effect_of_other_key(name, value) };
    let is_former_default = FORMER_DEFAULTS.iter().any(|(own, values)| *own == name && values.contains(&value));
    if !is_simulated(key) && (is_harmless(name) || key.is_default(value) || is_former_default) {
        return Effect::Harmless;
    }

    let why = match key.state {
        KeyState::NoEffect => return Effect::NeedsApache,
        KeyState::Refused => key.note.to_owned(),
        KeyState::Works => match check_value(ConfigScope::Broker, name, value) {
            Ok(()) => return Effect::Simulated,
            Err(why) => why,
        },
    };
    Effect::Refused(format!("{name} cannot be simulated: {why}; to test without it, add {}", set_default(key)))
}

/// The effect of a key that Kafka 4's table of broker keys does not list.
fn effect_of_other_key(name: &str, value: &str) -> Effect {
    if name.starts_with("rlmm.config.") && find(ConfigScope::Broker, name).is_ok() {
        return Effect::Simulated;
    }
    match NOT_SIMULATED.iter().find(|(own, _)| *own == name) {
        Some((_, default)) if !value.eq_ignore_ascii_case(default) => Effect::Refused(format!(
            "{name} cannot be simulated; to test without it, remove it from a copy of the file"
        )),
        None if !is_harmless(name) => Effect::Ignored,
        _ => Effect::Harmless,
    }
}

/// The flag that gives a key its default.
pub(super) fn set_default(key: &KafkaKey) -> String {
    format!("--set {}={}", key.name, if matches!(key.default, "null" | "\"\"") { "" } else { key.default })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_default_is_never_refused_and_no_key_of_kafka_is_ignored() {
        for key in KafkaKey::all() {
            if !["null", "(required)", "\"\""].contains(&key.default) {
                assert!(matches!(effect(key.name, key.default), Effect::Simulated | Effect::Harmless), "{key:?}");
            }
            assert_ne!(effect(key.name, "7"), Effect::Ignored, "{key:?}");
        }
    }
}
