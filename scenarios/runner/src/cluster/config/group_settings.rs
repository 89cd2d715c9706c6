//! The brokers' settings that follow from the groups of a scenario. Those of the file take precedence.

use scenarios_file::{GroupProtocol, Preset, Scenario};
use std::collections::BTreeMap;

/// Kafka's defaults.
const DEFAULT_SESSION_MS: u128 = 45_000;
const SHORTEST_LOCK_MS: u128 = 15_000;

pub(crate) fn add(scenario: &Scenario, properties: &mut BTreeMap<String, String>) {
    let shortest = |protocols: &[GroupProtocol]| {
        let groups = scenario.memberships().filter(|(_, group)| protocols.contains(&group.protocol));
        groups.map(|(_, group)| group.session_timeout.0.as_millis()).min()
    };
    if scenario.defaults == Preset::Production {
        for protocol in [GroupProtocol::Consumer, GroupProtocol::Streams, GroupProtocol::Share] {
            if let Some((word, wanted)) = protocol.keyword().zip(shortest(&[protocol]))
                && wanted != DEFAULT_SESSION_MS
                && !properties.contains_key(&format!("group.{word}.session.timeout.ms"))
            {
                add_sessions(properties, word, wanted);
            }
        }
        if scenario.share_groups().any(|group| group.lock.0.as_millis() < SHORTEST_LOCK_MS) {
            allow_short_locks(properties);
        }
        return;
    }

    let mut session = shortest(&[GroupProtocol::Consumer, GroupProtocol::Streams]);
    if let Some(wanted) = session {
        add_sessions(properties, "consumer", wanted);
    }
    session = properties.get("group.consumer.session.timeout.ms").and_then(|own| own.trim().parse().ok());
    for (protocol, session) in [("streams", session), ("share", shortest(&[GroupProtocol::Share]))] {
        session.into_iter().for_each(|session| add_sessions(properties, protocol, session));
    }
    if scenario.share_groups().next().is_some() {
        allow_short_locks(properties);
    }
}

fn allow_short_locks(properties: &mut BTreeMap<String, String>) {
    properties.entry("group.share.min.record.lock.duration.ms".to_owned()).or_insert("1000".to_owned());
}

/// With the newer protocols, the brokers decide what classic members decide themselves.
fn add_sessions(properties: &mut BTreeMap<String, String>, protocol: &str, wanted: u128) {
    let key = |end: &str| format!("group.{protocol}.{end}.ms");
    let session = properties.get(&key("session.timeout")).and_then(|own| own.parse().ok()).unwrap_or(wanted);
    let heartbeat = session.div_ceil(3).min(3000);
    let values = [
        ("session.timeout", session),
        ("min.session.timeout", session),
        ("heartbeat.interval", heartbeat),
        ("min.heartbeat.interval", heartbeat),
    ];
    // Apache Kafka does not start with a minimum above the default of the maximum.
    for (end, value) in values.into_iter().chain((session > 60_000).then_some(("max.session.timeout", session))) {
        properties.entry(key(end)).or_insert(value.to_string());
    }
}
