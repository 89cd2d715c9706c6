//! Reads server.properties and overrides.

mod providers;

use anyhow::{Context, bail};
use broker_node::{Config, decode_properties};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::Once;

pub(super) type Properties = BTreeMap<String, String>;

/// The limit for a file, and for the values of all variables together.
pub(super) const MAX_BYTES: usize = 1 << 20;

/// Reads a properties file without decoding it, because it may be in Latin-1.
pub(super) fn read_bytes(file: &Path) -> anyhow::Result<Vec<u8>> {
    let bytes = File::open(file).and_then(|open| user_text::read_bytes(open, MAX_BYTES as u64));
    bytes.with_context(|| format!("cannot read {}", file.display()))
}

/// Reads a properties file and applies overrides.
pub(super) fn read(file: &Path, overrides: &[String]) -> anyhow::Result<BTreeMap<String, String>> {
    let mut properties = decode_properties(&read_bytes(file)?).with_context(|| file.display().to_string())?;
    apply_overrides(&mut properties, overrides)?;
    Ok(properties)
}

pub(super) fn apply_overrides(properties: &mut BTreeMap<String, String>, overrides: &[String]) -> anyhow::Result<()> {
    for assignment in overrides {
        match assignment.split_once('=') {
            Some((key, value)) if !key.trim().is_empty() => {
                properties.insert(key.trim().to_owned(), value.trim().to_owned());
            }
            _ if broker_node::is_secret(assignment) => bail!("--override: expected KEY=VALUE"),
            _ => bail!("--override {assignment}: expected KEY=VALUE"),
        }
    }
    Ok(())
}

/// Replaces variables, checks properties, and warns about keys that are unknown or have no effect.
pub(super) fn check(written: &Properties) -> anyhow::Result<Config> {
    check_with(written, true)
}

/// `format` often runs where the secrets are not available, and needs none.
pub(super) fn check_with(written: &Properties, needs_secrets: bool) -> anyhow::Result<Config> {
    // The nodes of `broker dev` share their overrides, and would all repeat the same lines.
    static WARNED: Once = Once::new();
    let properties = providers::resolve(written, needs_secrets)?;
    let parsed = Config::from_properties(&properties)
        .and_then(|parsed| Config::check_rules(&properties).map(|()| parsed))
        .map_err(|error| providers::conceal(error, written))?;
    WARNED.call_once(|| {
        for key in &parsed.unknown {
            let key = broker_node::shown_key(key, &properties[key]);
            tracing::warn!(key, "ignoring an unknown configuration key");
        }
        for warning in Config::warnings(&properties) {
            tracing::warn!("{warning}");
        }
    });
    let mut config = parsed.config;
    // Kafka's tools expect absolute paths.
    config.log_dir = std::path::absolute(&config.log_dir)?;
    for dir in &mut config.more_log_dirs {
        *dir = std::path::absolute(&*dir)?;
    }
    config.metadata_log_dir = std::path::absolute(&config.metadata_log_dir)?;
    // Like Kafka, advertise a listener on all interfaces with this host's name.
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    for endpoint in &mut config.advertised_listeners {
        if endpoint.host.is_empty() {
            endpoint.host.clone_from(&name);
        }
    }
    if let Some(own) = config.own_voter.as_mut().filter(|own| ["", "0.0.0.0", "::"].contains(&own.host.as_str())) {
        own.host = name;
    }
    Ok(config)
}
