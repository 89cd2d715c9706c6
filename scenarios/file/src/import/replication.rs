//! The replication of a hunt. Most files describe a laptop, or leave the number of replicas to whoever creates a topic.

use crate::grammar::cluster::Config;
use crate::grammar::values::config_value::ConfigValue;

pub(super) const FACTOR: &str = "default.replication.factor";
const MINIMUM: &str = "min.insync.replicas";
pub(super) const REPLICAS: u32 = 3;
const IN_SYNC: u32 = 2;

/// Whether a key of brokers decides how many copies a record has, also in an internal topic.
pub(super) fn is_key(name: &str) -> bool {
    name == MINIMUM || name.ends_with(".replication.factor") || name.ends_with(".min.isr")
}

/// The settings of a cluster whose topics have this many replicas.
pub(super) fn defaults(replicas: u32) -> Config {
    let values = [(FACTOR, replicas), (MINIMUM, replicas.min(IN_SYNC))];
    values.map(|(key, value)| (key.to_owned(), ConfigValue::Integer(value.into()))).into()
}
