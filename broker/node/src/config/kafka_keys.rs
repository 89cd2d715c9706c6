//! All of Kafka's broker keys, and what this broker does with each.
//!
//! The table is `kafka-keys.tsv`. Nodes, scenario files and docs/CONFIGURATION.md use it.

use std::sync::LazyLock;

pub(super) const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";
pub(super) const AUTHORIZER: &str = "authorizer.class.name";

/// What this broker does with a key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyState {
    /// It has its effect, and a test shows that.
    Works,
    /// It is accepted with a warning.
    NoEffect,
    /// Only the default is accepted, because ignoring another value could expose or lose data.
    Refused,
}

/// For whom Kafka lets a key change at run time.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Update {
    ReadOnly,
    PerBroker,
    ClusterWide,
}

/// One of Kafka's broker keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KafkaKey {
    pub name: &'static str,
    /// Kafka's type: `INT`, `LONG`, `SHORT`, `DOUBLE`, `BOOLEAN`, `STRING`, `LIST`, `CLASS`, `PASSWORD`.
    pub kind: &'static str,
    /// Kafka's default: `null` for none, `""` for the empty text, or `(required)`.
    pub default: &'static str,
    /// The values that Kafka accepts, in its notation; `-` for any.
    pub valid: &'static str,
    pub(super) update: Update,
    pub state: KeyState,
    /// For a key that works, the name of the test that shows its effect. Otherwise, the reason for its state.
    pub note: &'static str,
}

static KEYS: LazyLock<Vec<KafkaKey>> =
    LazyLock::new(|| include_str!("kafka-keys.tsv").lines().filter(|line| !line.starts_with('#')).map(row).collect());

fn row(line: &'static str) -> KafkaKey {
    let columns: Vec<_> = line.split('\t').collect();
    let [name, kind, default, valid, update, state, note] = columns[..] else {
        panic!("expected seven columns: {line}")
    };
    let update = match update {
        "read-only" => Update::ReadOnly,
        "per-broker" => Update::PerBroker,
        "cluster-wide" => Update::ClusterWide,
        _ => panic!("unknown update mode: {line}"),
    };
    let state = match state {
        "works" => KeyState::Works,
        "no-effect" => KeyState::NoEffect,
        "refused" => KeyState::Refused,
        _ => panic!("unknown state: {line}"),
    };
    KafkaKey { name, kind, default, valid, update, state, note }
}

impl KafkaKey {
    /// All keys, sorted by name.
    #[must_use]
    pub fn all() -> &'static [KafkaKey] {
        &KEYS
    }

    /// Finds a key, also in its forms for one listener: `listener.name.LISTENER.KEY` and
    /// `listener.name.LISTENER.MECHANISM.KEY`. Only those of TLS and SASL work in these forms.
    pub(crate) fn find(name: &str) -> Option<KafkaKey> {
        let exact = |name: &str| KEYS.binary_search_by(|key| key.name.cmp(name)).ok().map(|index| KEYS[index]);
        let Some(rest) = name.strip_prefix("listener.name.") else { return exact(name) };
        let key = rest.match_indices('.').find_map(|(dot, _)| exact(&rest[dot + 1..]))?;
        let state = match key.state {
            KeyState::Refused => return Some(key),
            _ if key.is_for_security() && ![AUTHORIZER, INTER_BROKER_PROTOCOL].contains(&key.name) => return Some(key),
            _ if key.name == "max.connections" || key.is_for_security() => KeyState::Refused,
            _ => KeyState::NoEffect,
        };
        Some(KafkaKey { state, note: "listeners have their own settings only for TLS and SASL", ..key })
    }

    /// Whether it is one of the keys of TLS, SASL and ACLs that work.
    #[must_use]
    pub fn is_for_security(&self) -> bool {
        let starts = ["ssl.", "sasl.", "security.", "authorizer.", "connections.max.reauth", "connection.failed.auth"];
        self.state == KeyState::Works && starts.iter().any(|start| self.name.starts_with(start))
    }

    /// Whether a value is Kafka's default.
    #[must_use]
    pub fn is_default(&self, value: &str) -> bool {
        self.are_equal(value.trim(), self.default_text())
    }

    fn default_text(&self) -> &'static str {
        if matches!(self.default, "null" | "\"\"") { "" } else { self.default }
    }

    /// Fails for a refused key without its default. The message omits the value, which may be a password.
    pub(super) fn check_supported(&self, value: &str) -> Result<(), String> {
        let default = self.default_text();
        if self.state != KeyState::Refused || self.is_default(value) {
            return Ok(());
        }
        let other = if default.is_empty() { String::new() } else { format!(", or use its default `{default}`") };
        Err(format!("not supported: {}; remove the key{other}", self.note))
    }

    fn are_equal(&self, one: &str, other: &str) -> bool {
        match self.kind {
            "BOOLEAN" => one.eq_ignore_ascii_case(other),
            "LIST" => one.split(',').map(str::trim).eq(other.split(',')),
            "SHORT" | "INT" | "LONG" | "DOUBLE" => one.parse::<f64>() == other.parse(),
            _ => one == other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;
    use broker_core::metadata::{Support, TopicKey};

    #[test]
    fn exactly_the_keys_that_the_broker_reads_work() {
        assert_eq!(KEYS.len(), 360);
        assert!(KEYS.is_sorted_by(|one, next| one.name < next.name));
        let read = Config::keys();
        assert!(read.iter().all(|key| KafkaKey::find(key.name).is_some()));
        for key in KafkaKey::all() {
            let agrees = match TopicKey::of_broker_key(key.name).map(|(key, _)| key.support) {
                Some(Support::Used) => key.state == KeyState::Works,
                Some(Support::DefaultOnly(reason)) => (key.state, key.note) == (KeyState::Refused, reason),
                None if key.is_for_security() => true,
                None => (key.state == KeyState::Works) == read.iter().any(|read| read.name == key.name),
            };
            assert!(agrees, "{key:?}");
        }
    }
}
