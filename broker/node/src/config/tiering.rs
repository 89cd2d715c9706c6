//! The keys that Kafka passes to its plug-ins for tiered storage.

use super::{ConfigError, KafkaKey, refuse};
use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

const STORE: &str = "rsm.config.";
const STORE_KEYS: [&str; 6] = ["url", "dir", "endpoint", "region", "access.key.id", "secret.access.key"];
const TOPIC: &str = "rlmm.config.remote.log.metadata.topic.";
const TOPIC_KEYS: [&str; 4] = ["num.partitions", "replication.factor", "min.isr", "retention.ms"];
const CLASS: &str = "remote.log.storage.manager.class.name";
/// Kafka's own plug-in for tests, which keeps the objects in `rsm.config.dir`.
const FOLDER_CLASS: &str = "org.apache.kafka.server.log.remote.storage.LocalTieredStorage";
/// With another value, Kafka would keep or look for its data elsewhere.
const FIXED: [&str; 3] = [
    "remote.log.metadata.manager.class.name",
    "remote.log.metadata.manager.impl.prefix",
    "remote.log.storage.manager.impl.prefix",
];

/// Empty unless `remote.log.storage.system.enable` is true.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct TieringConfig {
    store: BTreeMap<String, String>,
    /// Of `__remote_log_metadata`, when it is created.
    pub(crate) partitions: i32,
    pub(crate) replicas: i16,
    pub(crate) min_isr: i16,
    pub(crate) retention_ms: i64,
}

impl TieringConfig {
    /// Whether it is one of these keys.
    #[must_use]
    pub fn has_key(name: &str) -> bool {
        name.strip_prefix(STORE).is_some_and(|key| STORE_KEYS.contains(&key))
            || name.strip_prefix(TOPIC).is_some_and(|key| TOPIC_KEYS.contains(&key))
    }

    /// The value of `rsm.config.KEY`.
    #[must_use]
    pub fn store(&self, key: &str) -> Option<&str> {
        self.store.get(key).map(String::as_str)
    }

    /// The URL or folder of the store, for messages. A URL with a password is refused before any message needs it.
    #[must_use]
    pub fn place(&self) -> String {
        self.store("url").or(self.store("dir")).unwrap_or("of this broker").to_owned()
    }

    pub(super) fn read(properties: &BTreeMap<String, String>) -> Result<Self, ConfigError> {
        let mut store = BTreeMap::new();
        for (name, value) in
            properties.iter().map(|(name, value)| (name, value.trim())).filter(|(_, value)| !value.is_empty())
        {
            if name == CLASS && value != FOLDER_CLASS {
                let problem =
                    format!("the Java plug-in `{value}` cannot be loaded; remove the key, and set {STORE}url");
                return Err(ConfigError::new(CLASS, problem));
            }
            if let Some(key) = KafkaKey::find(name).filter(|key| FIXED.contains(&key.name) && !key.is_default(value)) {
                return Err(refuse(
                    name,
                    value,
                    format_args!("`{}`, because Java plug-ins cannot be loaded", key.default),
                ));
            }
            match name.strip_prefix(STORE) {
                Some(key) if STORE_KEYS.contains(&key) => _ = store.insert(key.to_owned(), value.to_owned()),
                // It may be meant to encrypt the objects.
                Some(_) => {
                    return Err(ConfigError::new(
                        name,
                        format!("unknown key; after `{STORE}`, expected one of {}", STORE_KEYS.join(", ")),
                    ));
                }
                None => {}
            }
        }
        let [partitions, replicas, min_isr, retention] = TOPIC_KEYS.map(|key| format!("{TOPIC}{key}"));
        let is_unlimited = properties.get(&retention).is_some_and(|value| value.trim() == "-1");
        Ok(TieringConfig {
            store,
            partitions: positive(properties, &partitions, 50)?,
            replicas: positive(properties, &replicas, 3)?,
            min_isr: positive(properties, &min_isr, 2)?,
            retention_ms: if is_unlimited { -1 } else { positive(properties, &retention, -1)? },
        })
    }
}

/// Leaves out the values, because one is a secret.
impl fmt::Debug for TieringConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TieringConfig").field("store", &self.store.keys()).finish_non_exhaustive()
    }
}

fn positive<T: FromStr + Default + Ord>(
    properties: &BTreeMap<String, String>,
    key: &str,
    default: T,
) -> Result<T, ConfigError> {
    let Some(value) = properties.get(key) else { return Ok(default) };
    value
        .trim()
        .parse()
        .ok()
        .filter(|number| *number > T::default())
        .ok_or_else(|| refuse(key, value, "a whole number, 1 or more"))
}
