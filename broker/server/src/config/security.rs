//! The security protocols of listeners. This broker has only PLAINTEXT, and never uses it in place of another one.

use super::{ConfigError, refuse};
use std::collections::BTreeMap;

pub(super) const PROTOCOL_MAP: &str = "listener.security.protocol.map";

const PLAINTEXT: &str = "PLAINTEXT";
const PROTOCOLS: [&str; 4] = [PLAINTEXT, "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

/// Checks the listeners that a node serves, advertises or connects to. `map` may have others, as in Kafka's sample files.
pub(super) fn require_plaintext<'a>(
    listeners: impl Iterator<Item = &'a str>,
    map: Option<&str>,
) -> Result<(), ConfigError> {
    let map = parse_map(map.unwrap_or_default())?;
    let secures_any = map.iter().any(|(name, protocol)| *protocol != PLAINTEXT && name != protocol);
    for name in listeners {
        let (key, problem) = match map.get(&normalized(name)).copied().or_else(|| protocol_named(name)) {
            // The entry that was meant for this listener may have a typo.
            None if secures_any => (PROTOCOL_MAP, format!("listener {name} has no security protocol; add it")),
            None | Some(PLAINTEXT) => continue,
            Some(protocol) => (
                "listeners",
                format!(
                    "listener {name} has the security protocol {protocol}, but this broker has neither encryption nor \
                     authentication yet; only PLAINTEXT is supported"
                ),
            ),
        };
        return Err(ConfigError { key: key.to_owned(), problem });
    }
    Ok(())
}

/// Kafka ignores the case of both listeners and protocols.
fn normalized(name: &str) -> String {
    name.trim().to_ascii_uppercase()
}

fn protocol_named(name: &str) -> Option<&'static str> {
    PROTOCOLS.into_iter().find(|protocol| *protocol == normalized(name))
}

fn parse_map(text: &str) -> Result<BTreeMap<String, &'static str>, ConfigError> {
    let mut map = BTreeMap::new();
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        let parsed = entry.split_once(':').and_then(|(name, protocol)| Some((name, protocol_named(protocol)?)));
        let Some((name, protocol)) = parsed else {
            return Err(refuse(
                PROTOCOL_MAP,
                entry,
                format_args!("NAME:PROTOCOL with one of {}", PROTOCOLS.join(", ")),
            ));
        };
        if map.insert(normalized(name), protocol).is_some_and(|other| other != protocol) {
            return Err(refuse(PROTOCOL_MAP, entry, "one protocol for each listener"));
        }
    }
    Ok(map)
}
