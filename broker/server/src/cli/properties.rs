//! Reads server.properties and overrides.

use anyhow::{Context, bail};
use broker_server::{Config, parse_properties};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Once;

/// Reads a properties file and applies overrides.
pub(super) fn read(file: &Path, overrides: &[String]) -> anyhow::Result<BTreeMap<String, String>> {
    let text = std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    let mut properties = parse_properties(&text);
    apply_overrides(&mut properties, overrides)?;
    Ok(properties)
}

pub(super) fn apply_overrides(properties: &mut BTreeMap<String, String>, overrides: &[String]) -> anyhow::Result<()> {
    for one in overrides {
        match one.split_once('=') {
            Some((key, value)) if !key.trim().is_empty() => {
                properties.insert(key.trim().to_owned(), value.trim().to_owned());
            }
            _ => bail!("--override {one}: expected KEY=VALUE"),
        }
    }
    Ok(())
}

/// Checks properties, and warns about keys that are unknown or have no effect.
pub(super) fn check(properties: &BTreeMap<String, String>) -> anyhow::Result<Config> {
    // The nodes of `broker dev` share their overrides, and would all repeat the same lines.
    static WARNED: Once = Once::new();
    let parsed = Config::from_properties(properties)?;
    WARNED.call_once(|| {
        for key in &parsed.unknown {
            tracing::warn!(key, "ignoring an unknown configuration key");
        }
        for warning in Config::warnings(properties) {
            tracing::warn!("{warning}");
        }
    });
    let mut config = parsed.config;
    // Kafka's tools expect absolute paths.
    config.log_dir = std::path::absolute(&config.log_dir)?;
    config.metadata_log_dir = std::path::absolute(&config.metadata_log_dir)?;
    // Like Kafka, advertise a listener on all interfaces with this host's name.
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    for endpoint in &mut config.advertised_listeners {
        if endpoint.host.is_empty() {
            endpoint.host.clone_from(&name);
        }
    }
    Ok(config)
}
