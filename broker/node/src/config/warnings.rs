//! Settings that a node accepts, although they have no effect.

use super::kafka_keys::AUTHORIZER;
use super::security::AUTHORIZER_KEYS;
use super::{BOOTSTRAP_SERVERS, Config, KafkaKey, KeyState, VOTERS};
use std::collections::BTreeMap;

const GROUP_PROTOCOLS: &str = "group.coordinator.rebalance.protocols";

/// The keys with this state, in order. `None` selects the unknown ones.
pub(super) fn keys_in_state(properties: &BTreeMap<String, String>, state: Option<KeyState>) -> Vec<String> {
    let has_authorizer = properties.get(AUTHORIZER).is_some_and(|class| !class.is_empty());
    let is_read = |name: &str| {
        name == "cluster.id" || super::TieringConfig::has_key(name) || has_authorizer && AUTHORIZER_KEYS.contains(&name)
    };
    let keys = properties.keys().filter(|name| !is_read(name));
    keys.filter(|name| KafkaKey::find(name).map(|key| key.state) == state).cloned().collect()
}

impl Config {
    /// Lines for people that name those of Kafka's keys and values in `properties` that have no effect.
    #[must_use]
    pub fn warnings(properties: &BTreeMap<String, String>) -> Vec<String> {
        let mut lines = Vec::new();
        let keys = keys_in_state(properties, Some(KeyState::NoEffect));
        if !keys.is_empty() {
            lines.push(format!("these keys of Kafka have no effect here: {}", keys.join(", ").escape_debug()));
        }
        if [VOTERS, BOOTSTRAP_SERVERS].iter().all(|key| properties.get(*key).is_some_and(|value| !value.is_empty())) {
            lines.push(format!("{BOOTSTRAP_SERVERS} has no effect, because {VOTERS} is set"));
        }
        let has_sasl_ssl =
            properties.get("listeners").is_some_and(|all| all.to_ascii_uppercase().contains("SASL_SSL:"))
                || properties.get("listener.security.protocol.map").is_some_and(|map| {
                    let mut entries = map.split(',').filter_map(|entry| entry.split_once(':'));
                    entries.any(|(name, protocol)| protocol.trim() == "SASL_SSL" && name.trim() != "SASL_SSL")
                });
        if has_sasl_ssl && properties.get("ssl.client.auth").is_some_and(|value| value != "none") {
            lines.push(
                "ssl.client.auth has no effect on listeners with SASL; set listener.name.NAME.ssl.client.auth"
                    .to_owned(),
            );
        }
        if let Some(protocols) = properties.get(GROUP_PROTOCOLS) {
            let has = |name: &str| protocols.split(',').any(|one| one.trim().eq_ignore_ascii_case(name));
            if has("share") {
                lines.push(format!("{GROUP_PROTOCOLS}: `share` has no effect: the feature share.version decides"));
            }
            if !has("classic") {
                lines.push(format!("{GROUP_PROTOCOLS}: `classic` is missing, but cannot be turned off"));
            }
        }
        lines
    }
}
