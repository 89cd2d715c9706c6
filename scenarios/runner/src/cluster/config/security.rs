//! The logins of a simulated cluster. It has SASL and ACLs if its scenario has the workload `access`.
//!
//! Nodes, operators and all other workloads are one super user. Brokers know it from their settings, and controllers from `format`.

use broker_node::Config;
use broker_security::{Connector, Mechanism, ScramKeys};
use bytes::Bytes;
use scenarios_file::{Scenario, Workload};
use std::collections::BTreeMap;
use std::sync::LazyLock;

const USER: &str = "admin";
/// Nodes change to it one by one. With one user, a new password would lock out all others at once.
pub(crate) const SECOND_USER: &str = "admin-2";
pub(crate) const SECOND_PASSWORD: &str = "changed";
/// Of all other users.
pub const PASSWORD: &str = "simulated";
pub const SCRAM: Mechanism = Mechanism::ScramSha256;
pub const SALT: Bytes = Bytes::from_static(b"salt");
pub const ITERATIONS: u32 = 4096;
pub(crate) const PROTOCOL_MAP: &str = "listener.security.protocol.map";

fn is_secured(scenario: &Scenario) -> bool {
    scenario.workloads.iter().any(|workload| matches!(workload, Workload::Access(_)))
}

pub(crate) fn add_properties(scenario: &Scenario, properties: &mut BTreeMap<String, String>) {
    if !is_secured(scenario) {
        return;
    }
    let options = format!("username=\"{USER}\" password=\"{PASSWORD}\" user_{USER}=\"{PASSWORD}\"");
    let all = [
        (PROTOCOL_MAP, "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256"),
        ("sasl.mechanism.inter.broker.protocol", "PLAIN"),
        ("sasl.mechanism.controller.protocol", SCRAM.name()),
        ("sasl.jaas.config", &format!("org.apache.kafka.common.security.plain.PlainLoginModule required {options};")),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        // Outside clients have no login.
        ("super.users", &format!("User:{USER};User:{SECOND_USER};User:ANONYMOUS")),
    ];
    properties.extend(all.map(|(key, value)| (key.to_owned(), value.to_owned())));
}

pub(crate) fn use_second_user(properties: &mut BTreeMap<String, String>) {
    let login = format!(
        "org.apache.kafka.common.security.scram.ScramLoginModule required username={SECOND_USER} password={SECOND_PASSWORD};"
    );
    properties.insert("listener.name.controller.scram-sha-256.sasl.jaas.config".to_owned(), login);
}

/// Does what `format --add-scram` does.
pub(crate) fn add_credential(mut config: Config) -> Config {
    static KEYS: LazyLock<ScramKeys> = LazyLock::new(|| ScramKeys::of_password(SCRAM, PASSWORD, SALT, ITERATIONS));
    if config.given.contains_key("super.users") {
        config.security.add_credential(USER, SCRAM, KEYS.clone());
    }
    config
}

/// How the clients of a scenario connect.
pub fn connector(scenario: &Scenario) -> Connector {
    if is_secured(scenario) { Connector::with_login(Mechanism::Plain, USER, PASSWORD) } else { Connector::default() }
}
