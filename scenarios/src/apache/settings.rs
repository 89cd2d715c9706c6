//! The settings with which Apache Kafka does not start, although our broker does.

use super::{Apache, release};
use std::collections::BTreeMap;

/// Kafka has these settings, but its manual leaves them out.
const INTERNAL_KEYS: &[&str] = &["log.initial.task.delay.ms", "producer.id.expiration.check.interval.ms"];

/// Keys with their defaults. None may be above the next one.
const ORDERED: &[&[(&str, u64)]] = &[
    &[
        ("group.consumer.min.session.timeout.ms", 45_000),
        ("group.consumer.session.timeout.ms", 45_000),
        ("group.consumer.max.session.timeout.ms", 60_000),
    ],
    &[
        ("group.consumer.min.heartbeat.interval.ms", 5000),
        ("group.consumer.heartbeat.interval.ms", 5000),
        ("group.consumer.max.heartbeat.interval.ms", 15_000),
    ],
    &[("group.consumer.heartbeat.interval.ms", 5000), ("group.consumer.session.timeout.ms", 45_000)],
    &[("socket.request.max.bytes", 100 << 20), ("queued.max.request.bytes", u64::MAX)],
];

/// The keys that break one of Kafka's rules on a node with these settings, each with the rule.
fn broken_rules(properties: &BTreeMap<String, String>) -> Vec<(String, String)> {
    let text = |key: &str| properties.get(key).map(|value| value.trim().to_ascii_lowercase());
    let number = |(key, default): (&str, u64)| text(key).and_then(|value| value.parse().ok()).unwrap_or(default);
    let mut all = Vec::new();
    for pair in ORDERED.iter().flat_map(|keys| keys.windows(2)).filter(|pair| number(pair[0]) > number(pair[1])) {
        let [low, high] = [pair[0], pair[1]].map(|one| format!("{} ({})", one.0, number(one)));
        all.extend(pair.iter().map(|(key, _)| (*key, format!("{low} must not exceed {high}"))));
    }
    let (buffer, threads) = (("log.cleaner.dedupe.buffer.size", 8 << 20), ("log.cleaner.threads", 1));
    if number(buffer) / number(threads).max(1) <= 1 << 20 {
        all.extend(
            [buffer.0, threads.0].map(|key| (key, "each thread of the cleaner needs over 1 MiB of buffer".into())),
        );
    }
    let (protocols, joins) = ("group.coordinator.rebalance.protocols", "controller.quorum.auto.join.enable");
    if text(protocols).is_some_and(|list| !list.contains("classic")) {
        all.push((protocols, "`classic` cannot be turned off".into()));
    }
    if text(joins).as_deref() == Some("true") && text("process.roles").as_deref() == Some("broker") {
        all.push((joins, "only controllers may have it".into()));
    }
    all.into_iter().map(|(key, rule)| (key.to_owned(), rule)).collect()
}

impl Apache {
    /// Those of the `written` keys that do not work on a broker with these settings, each with the reason.
    pub(crate) fn refused_keys(
        &self,
        written: &[&String],
        properties: &BTreeMap<String, String>,
    ) -> Vec<(String, String)> {
        let mut all = broken_rules(properties);
        let has_rule = |key: &str| !key.starts_with("group.") || release(&self.version) >= Some((4, 0));
        all.retain(|(key, _)| written.contains(&key) && has_rule(key));
        let unknown =
            written.iter().filter(|key| !self.defaults.keys.contains(**key) && !INTERNAL_KEYS.contains(&key.as_str()));
        let unknown = unknown.filter(|key| !key.starts_with("rlmm.config."));
        all.extend(unknown.map(|key| ((*key).clone(), "it has no such key".to_owned())));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_compared_with_the_defaults_of_the_other_keys() {
        let is_refused = |key: &str, value: &str| {
            broken_rules(&[(key.to_owned(), value.to_owned())].into()).iter().any(|(own, _)| own == key)
        };
        for (key, bad, good) in [
            ("group.consumer.session.timeout.ms", "44999", "45000"),
            ("queued.max.request.bytes", "1000", "-1"),
            ("log.cleaner.dedupe.buffer.size", "1048576", "1048577"),
            ("group.coordinator.rebalance.protocols", "consumer", "CLASSIC,consumer"),
        ] {
            assert_eq!([bad, good].map(|value| is_refused(key, value)), [true, false], "{key}");
        }
    }
}
