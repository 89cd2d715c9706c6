//! A Compose project in the normalized form that `docker compose config` prints.
//!
//! Each table keeps the keys without a field in `other`, so that a caller can account for every key.

use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

type Table<T> = BTreeMap<String, T>;

/// The keys of a service that refer to other files. Compose replaces them by their content.
const REFERENCES: [&str; 3] = ["extends", "env_file", "label_file"];

#[derive(Deserialize)]
pub struct Project {
    pub name: String,
    pub services: Table<Service>,
    #[serde(default)]
    pub networks: Table<Network>,
    #[serde(default)]
    pub volumes: Table<Volume>,
    #[serde(default)]
    pub configs: Table<FileSource>,
    #[serde(default)]
    pub secrets: Table<FileSource>,
    include: Option<Value>,
    /// The description of the brokers, for `--kafka`.
    #[serde(rename = "x-trial")]
    pub trial: Option<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Service {
    pub image: Option<String>,
    pub build: Option<Value>,
    pub entrypoint: Option<Vec<String>>,
    pub command: Option<Vec<String>>,
    /// A variable without a value is not set.
    pub environment: Table<Option<String>>,
    pub user: Option<String>,
    pub group_add: Vec<String>,
    pub cap_add: Vec<String>,
    pub cap_drop: Vec<String>,
    pub security_opt: Vec<String>,
    pub working_dir: Option<String>,
    pub init: bool,
    pub tty: bool,
    pub stdin_open: bool,
    pub restart: Option<String>,
    pub stop_signal: Option<String>,
    pub stop_grace_period: Option<String>,
    pub healthcheck: HealthCheck,
    pub post_start: Vec<Hook>,
    pub depends_on: Table<Dependency>,
    pub scale: Option<u32>,
    pub deploy: Deploy,

    pub hostname: Option<String>,
    pub container_name: Option<String>,
    pub network_mode: Option<String>,
    pub networks: Table<Option<Attachment>>,
    pub links: Vec<String>,
    pub extra_hosts: Vec<String>,
    pub ports: Vec<Port>,

    pub read_only: bool,
    pub volumes: Vec<Mount>,
    pub volumes_from: Vec<String>,
    pub tmpfs: Vec<String>,
    pub configs: Vec<FileGrant>,
    pub secrets: Vec<FileGrant>,
    #[serde(flatten)]
    pub other: Table<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct HealthCheck {
    pub test: Vec<String>,
    pub disable: bool,
    pub interval: Option<String>,
    pub timeout: Option<String>,
    pub start_period: Option<String>,
    pub retries: u32,
    #[serde(flatten)]
    pub other: Table<Value>,
}

#[derive(Deserialize)]
pub struct Hook {
    pub command: Vec<String>,
}

#[derive(Deserialize)]
pub struct Dependency {
    pub condition: Condition,
    #[serde(flatten)]
    pub other: Table<Value>,
}

/// What a service waits for before its first start.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
pub enum Condition {
    #[serde(rename = "service_started")]
    Started,
    #[serde(rename = "service_healthy")]
    Healthy,
    #[serde(rename = "service_completed_successfully")]
    Completed,
}

#[derive(Default, Deserialize)]
pub struct Deploy {
    pub replicas: Option<u32>,
    #[serde(flatten)]
    pub other: Table<Value>,
}

/// How a service joins a network.
#[derive(Deserialize)]
pub struct Attachment {
    #[serde(default)]
    pub aliases: Vec<String>,
    pub ipv4_address: Option<String>,
    #[serde(flatten)]
    pub other: Table<Value>,
}

#[derive(Deserialize)]
pub struct Port {
    pub target: u16,
    /// A port or a range of ports. `None` if the engine chooses the port.
    pub published: Option<String>,
    pub protocol: Option<String>,
    #[serde(flatten)]
    pub other: Table<Value>,
}

/// An entry of a service's `volumes`.
#[derive(Deserialize)]
pub struct Mount {
    #[serde(rename = "type")]
    pub kind: String,
    pub source: Option<String>,
    pub target: String,
    #[serde(default)]
    pub read_only: bool,
    #[serde(default)]
    pub volume: VolumeOptions,
    #[serde(default)]
    pub tmpfs: TmpfsOptions,
    #[serde(flatten)]
    pub other: Table<Value>,
}

#[derive(Default, Deserialize)]
pub struct VolumeOptions {
    #[serde(default)]
    pub nocopy: bool,
    #[serde(flatten)]
    pub other: Table<Value>,
}

#[derive(Default, Deserialize)]
pub struct TmpfsOptions {
    pub mode: Option<Mode>,
    #[serde(flatten)]
    pub other: Table<Value>,
}

/// The permissions of a file.
#[derive(Deserialize)]
#[serde(untagged)]
pub enum Mode {
    Number(u32),
    Octal(String),
}

/// An entry of a service's `configs` or `secrets`.
#[derive(Deserialize)]
pub struct FileGrant {
    pub source: String,
    pub target: Option<String>,
    pub uid: Option<String>,
    pub gid: Option<String>,
    pub mode: Option<Mode>,
    #[serde(flatten)]
    pub other: Table<Value>,
}

/// Where the content of a config or a secret comes from. An external one has none of these.
#[derive(Deserialize)]
pub struct FileSource {
    pub file: Option<String>,
    pub content: Option<String>,
    pub environment: Option<String>,
}

#[derive(Deserialize)]
pub struct Network {
    pub name: String,
    #[serde(default)]
    pub internal: bool,
}

#[derive(Deserialize)]
pub struct Volume {
    pub name: String,
    pub driver: Option<String>,
    #[serde(default)]
    pub driver_opts: Table<String>,
}

/// Parses a text that looks like a Compose file, whether or not it is resolved.
///
/// # Errors
/// Why the bytes are no such file.
pub fn document(bytes: &[u8]) -> Result<Value, String> {
    let text = user_text::decode(bytes).map_err(|error| error.to_string())?;
    let text = text.replace("\r\n", "\n").replace('\u{a0}', " ");
    match <[Value; 1]>::try_from(super::yaml::documents(&text)?) {
        Ok([document]) if is_project(&document) => Ok(document),
        _ => Err("expected one YAML document with the table `services`".to_owned()),
    }
}

pub(super) fn is_project(document: &Value) -> bool {
    document["services"].is_object() || document["include"].is_array()
}

/// Replaces each `$$` by a dollar sign. Fails at a single one, which begins a variable.
fn unescape(value: &mut Value) -> Result<(), String> {
    match value {
        Value::String(text) if text.split("$$").any(|part| part.contains('$')) => Err("it has variables".to_owned()),
        Value::String(text) => {
            *text = text.replace("$$", "$");
            Ok(())
        }
        Value::Array(items) => items.iter_mut().try_for_each(unescape),
        Value::Object(table) => table.values_mut().try_for_each(unescape),
        Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
    }
}

impl Project {
    /// # Errors
    /// Why the document is not resolved, as a clause. It quotes no value, because a value can be a password.
    pub fn from_resolved(mut document: Value) -> Result<Self, String> {
        const NOT_NORMALIZED: &str = "it is not in Compose's normalized form";
        unescape(&mut document)?;
        let project = Project::deserialize(document).or(Err(NOT_NORMALIZED))?;

        let is_normalized = |service: &Service| {
            let has_network = !service.networks.is_empty() || service.network_mode.is_some();
            has_network && REFERENCES.iter().all(|key| !service.other.contains_key(*key))
        };
        if project.include.is_none() && project.services.values().all(is_normalized) {
            Ok(project)
        } else {
            Err(NOT_NORMALIZED.to_owned())
        }
    }
}

impl Service {
    /// The variables that are set.
    pub fn variables(&self) -> impl Iterator<Item = (&String, &String)> {
        self.environment.iter().filter_map(|(name, value)| Some((name, value.as_ref()?)))
    }

    /// The entry point and the command that replace those of the image.
    pub fn words(&self) -> impl Iterator<Item = &String> {
        self.entrypoint.iter().chain(&self.command).flatten()
    }

    /// The names of the service on each of its networks, in lower case. `name` is its key in the project.
    pub fn names(&self, name: &str) -> Vec<String> {
        let names = [Some(name), self.container_name.as_deref(), self.hostname.as_deref()];
        names.into_iter().flatten().map(str::to_ascii_lowercase).collect()
    }

    /// The names of the service on any network.
    pub fn all_names(&self, name: &str) -> Vec<String> {
        let aliases = self.networks.values().flatten().flat_map(|attachment| &attachment.aliases);
        self.names(name).into_iter().chain(aliases.map(|alias| alias.to_ascii_lowercase())).collect()
    }

    /// The TCP ports on the engine's host that lead to the service, each with the port in the container.
    pub fn published_ports(&self) -> Vec<(u16, u16)> {
        let published = |port: &Port| {
            // The engine takes the first free port of a range.
            let first = port.published.as_ref()?.split('-').next()?.parse().ok()?;
            port.protocol.as_ref().is_none_or(|protocol| protocol == "tcp").then_some((first, port.target))
        };
        self.ports.iter().filter_map(published).collect()
    }

    pub fn replicas(&self) -> u32 {
        self.deploy.replicas.or(self.scale).unwrap_or(1)
    }
}

impl Mode {
    /// `None` for a text that is not an octal number.
    pub fn bits(&self) -> Option<u32> {
        match self {
            Mode::Number(bits) => Some(*bits),
            Mode::Octal(text) => u32::from_str_radix(text.trim_start_matches("0o"), 8).ok(),
        }
        .map(|bits| bits & 0o7777)
    }
}
