//! The settings with which Apache Kafka does not start, although our broker does.

use super::{Apache, release};
use std::cmp::Ordering::{Greater, Less};
use std::collections::BTreeMap;

/// Kafka has these settings from that release on, but its manual leaves them out.
const INTERNAL_KEYS: &[(&str, (u32, u32))] =
    &[("log.initial.task.delay.ms", (3, 8)), ("producer.id.expiration.check.interval.ms", (3, 6))];

/// A key and its default.
type Key = (String, u64);

const PROTOCOLS: &[&str] = &["consumer", "share", "streams"];

/// Settings of groups that have a minimum and a maximum: the protocols, the end of the keys, and the three defaults in order.
const BOUNDED: &[(&[&str], &str, [u64; 3])] = &[
    (PROTOCOLS, "session.timeout.ms", [45_000, 45_000, 60_000]),
    (PROTOCOLS, "heartbeat.interval.ms", [5000, 5000, 15_000]),
    (PROTOCOLS, "assignment.interval.ms", [0, 1000, 15_000]),
    (&["share"], "delivery.count.limit", [2, 5, 10]),
    (&["share"], "partition.max.record.locks", [100, 2000, 4000]),
    (&["share"], "record.lock.duration.ms", [15_000, 30_000, 60_000]),
];

/// Further keys with their defaults. The first must not exceed the second.
const ORDERED: &[[(&str, u64); 2]] = &[
    [("group.share.max.size", 200), ("group.share.max.share.sessions", 2000)],
    [("group.streams.num.standby.replicas", 0), ("group.streams.max.standby.replicas", 2)],
    [("socket.request.max.bytes", 100 << 20), ("queued.max.request.bytes", u64::MAX)],
];

/// All pairs of keys that must ascend, and whether they may be equal.
fn ordered_pairs() -> Vec<([Key; 2], bool)> {
    let mut pairs: Vec<_> =
        ORDERED.iter().map(|pair| (pair.map(|(key, default)| (key.to_owned(), default)), true)).collect();
    for (protocols, end, [min, usual, max]) in BOUNDED {
        for protocol in *protocols {
            let key = |bound, default: &u64| (format!("group.{protocol}.{bound}{end}"), *default);
            pairs.extend([([key("min.", min), key("", usual)], true), ([key("", usual), key("max.", max)], true)]);
        }
    }
    for protocol in PROTOCOLS {
        let key = |end, default| (format!("group.{protocol}.{end}.ms"), default);
        pairs.push(([key("heartbeat.interval", 5000), key("session.timeout", 45_000)], false));
    }
    pairs
}

/// The keys that break one of Kafka's rules on a node with these settings, each with the rule. A version compares only the keys
/// that it `has`.
fn broken_rules(properties: &BTreeMap<String, String>, has: &dyn Fn(&str) -> bool) -> Vec<(String, String)> {
    let text = |key: &str| properties.get(key).map(|value| value.trim().to_ascii_lowercase());
    let number = |(key, default): (&str, u64)| text(key).and_then(|value| value.parse().ok()).unwrap_or(default);
    let (pairs, mut all) = (ordered_pairs(), Vec::new());
    for (pair, may_be_equal) in pairs.iter().filter(|(pair, _)| pair.iter().all(|(key, _)| has(key))) {
        let [low, high] = pair.each_ref().map(|(key, default)| number((key, *default)));
        if low > high || low == high && !may_be_equal {
            let relation = if *may_be_equal { "must not exceed" } else { "must be below" };
            let rule = format!("{} ({low}) {relation} {} ({high})", pair[0].0, pair[1].0);
            all.extend(pair.iter().map(|(key, _)| (key.as_str(), rule.clone())));
        }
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

/// The bounds in `config` that exclude Kafka's default of their setting.
pub(super) fn bounds_without_default(config: &scenarios_file::Config) -> Vec<String> {
    let mut keys = Vec::new();
    for (protocols, end, [_, usual, _]) in BOUNDED {
        for (protocol, (bound, side)) in
            protocols.iter().flat_map(|one| [(one, ("min", Greater)), (one, ("max", Less))])
        {
            let key = format!("group.{protocol}.{bound}.{end}");
            let value = config.get(&key).and_then(|value| value.to_string().trim().parse::<u64>().ok());
            keys.extend(value.filter(|value| value.cmp(usual) == side).map(|_| key));
        }
    }
    keys
}

impl Apache {
    pub(crate) fn has_topic_key(&self, key: &str) -> bool {
        self.defaults.topic_keys.contains(key)
            || key == "internal.segment.bytes" && release(&self.version) >= Some((4, 1))
    }

    /// Those of the `written` keys that do not work on a broker with these settings, each with the reason.
    pub(crate) fn refused_keys(
        &self,
        written: &[&String],
        properties: &BTreeMap<String, String>,
    ) -> Vec<(String, String)> {
        let mut all = broken_rules(properties, &|key| self.defaults.keys.contains(key));
        let assignors = "group.consumer.assignors";
        let has_short_name =
            properties.get(assignors).is_some_and(|list| list.split(',').any(|name| !name.contains('.')));
        if has_short_name && written.iter().any(|key| *key == assignors) && release(&self.version) < Some((4, 0)) {
            return vec![(assignors.to_owned(), "before 4.0, it takes only the names of classes".to_owned())];
        }

        let protocols = "group.coordinator.rebalance.protocols";
        for (name, since) in [("share", (3, 9)), ("streams", (4, 1))] {
            if properties.get(protocols).is_some_and(|list| list.contains(name)) && release(&self.version) < Some(since)
            {
                all.push((protocols.to_owned(), format!("it has no protocol `{name}`")));
            }
        }

        all.retain(|(key, _)| written.contains(&key));
        let is_internal = |key: &str| {
            INTERNAL_KEYS.iter().any(|(name, since)| *name == key && release(&self.version) >= Some(*since))
        };
        let unknown = written.iter().filter(|key| !self.defaults.keys.contains(**key) && !is_internal(key));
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
            broken_rules(&[(key.to_owned(), value.to_owned())].into(), &|_| true).iter().any(|(own, _)| own == key)
        };
        for (key, bad, good) in [
            ("group.consumer.session.timeout.ms", "44999", "45000"),
            ("group.share.session.timeout.ms", "20000", "60000"),
            ("group.streams.max.heartbeat.interval.ms", "4999", "5000"),
            ("group.share.max.share.sessions", "199", "200"),
            ("queued.max.request.bytes", "1000", "-1"),
            ("log.cleaner.dedupe.buffer.size", "1048576", "1048577"),
            ("group.coordinator.rebalance.protocols", "consumer", "CLASSIC,consumer"),
        ] {
            assert_eq!([bad, good].map(|value| is_refused(key, value)), [true, false], "{key}");
        }
    }
}
