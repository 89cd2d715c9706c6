//! The rules for settings that Kafka has in its code, beyond the ranges of its tables.
//!
//! They apply when a value is set. A value that is stored already stays in effect.

use super::TopicConfigs;
use broker_types::TopicName;

/// Keys that cannot be 0, and what that value would do.
const NEVER_ZERO: [(&str, &str); 7] = [
    ("log.cleaner.dedupe.buffer.size", "no log would be compacted"),
    ("log.cleaner.threads", "no log would be compacted"),
    ("log.retention.hours", "all records would be deleted; -1 keeps them for ever"),
    ("log.retention.minutes", "all records would be deleted; -1 keeps them for ever"),
    ("log.retention.ms", "all records would be deleted; -1 keeps them for ever"),
    ("max.connections", "no client could connect"),
    ("max.connections.per.ip", "no client could connect"),
];

/// Pairs of keys, with their defaults. The first must not exceed the second.
const ORDERED: [[(&str, i64); 2]; 4] = [
    [("min.compaction.lag.ms", 0), ("max.compaction.lag.ms", i64::MAX)],
    [("log.cleaner.min.compaction.lag.ms", 0), ("log.cleaner.max.compaction.lag.ms", i64::MAX)],
    [("replica.fetch.wait.max.ms", 500), ("replica.lag.time.max.ms", 30_000)],
    [("replica.fetch.wait.max.ms", 500), ("replica.socket.timeout.ms", 30_000)],
];

/// Checks the rules that concern a key of a topic or a broker. `values` has its new value, and those of the other keys.
///
/// # Errors
/// A message for people, without the key.
pub fn check_rules(key: &str, values: &dyn Fn(&str) -> Option<String>) -> Result<(), String> {
    let number = |key: &str| values(key)?.trim().parse::<i64>().ok();
    if let Some((_, effect)) = NEVER_ZERO.iter().find(|(name, _)| *name == key)
        && let Some(value) = number(key).filter(|value| *value == 0 || *value < 0 && !key.starts_with("log.retention."))
    {
        return Err(format!("invalid value `{value}`: {effect}"));
    }
    for pair in ORDERED.iter().filter(|pair| pair.iter().any(|(name, _)| *name == key)) {
        let [(first, low), (second, high)] = pair.map(|(name, default)| (name, number(name).unwrap_or(default)));
        if low > high {
            return Err(format!("{first} ({low}) must not exceed {second} ({high})"));
        }
    }
    Ok(())
}

/// Checks the settings that a topic has after a change against the rules of tiered storage (KIP-405, KIP-950).
pub(crate) fn check_tiering(
    topic: &TopicName,
    new: TopicConfigs<'_>,
    was_tiered: bool,
    has_store: bool,
) -> Result<(), String> {
    let is_tiered = new.is_on("remote.storage.enable");
    let problem = match () {
        () if !is_tiered && was_tiered && !new.is_on("remote.log.delete.on.disable") => {
            "turning it off deletes the records in the store; confirm that with remote.log.delete.on.disable=true, \
             or keep them with remote.log.copy.disable=true"
        }
        () if !is_tiered => return Ok(()),
        () if !has_store => "set remote.log.storage.system.enable=true on all brokers and controllers first",
        () if new.has_policy("compact") => "a compacted topic cannot be tiered",
        () if topic.is_internal() || topic.as_str() == TopicName::REMOTE_METADATA => {
            "brokers need this topic on their disks"
        }
        () => return ["retention.ms", "retention.bytes"].into_iter().try_for_each(|key| check_local_limit(key, new)),
    };
    Err(format!("remote.storage.enable: {problem}"))
}

fn check_local_limit(key: &str, new: TopicConfigs<'_>) -> Result<(), String> {
    match (new.number(&format!("local.{key}")), new.number(key)) {
        (-2, _) => Ok(()),
        (local, total) if local != total && new.is_on("remote.log.copy.disable") => Err(format!(
            "local.{key} ({local}) must be -2 or equal {key} ({total}) while remote.log.copy.disable is true"
        )),
        (local, total) => check_local_retention(key, local, total),
    }
}

/// `key` is the topic key of the total.
pub(crate) fn check_local_retention(key: &str, local: i64, total: i64) -> Result<(), String> {
    match total >= 0 && (local > total || local == -1) {
        true => Err(format!("local.{key} ({local}) must not exceed {key} ({total})")),
        false => Ok(()),
    }
}
