//! The configuration of an image, as the OCI image specification describes it.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How a container of an image starts, unless its service says otherwise.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Config {
    pub entrypoint: Option<Vec<String>>,
    pub cmd: Option<Vec<String>>,
    /// Each entry is `NAME=VALUE`.
    pub env: Option<Vec<String>>,
    pub user: Option<String>,
    pub working_dir: Option<String>,
    pub stop_signal: Option<String>,
    pub volumes: Option<BTreeMap<String, Empty>>,
    pub healthcheck: Option<HealthCheck>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Empty {}

/// Docker's extension of the specification. Times are nanoseconds, and 0 stands for the default.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HealthCheck {
    /// The command of the health check, after a first word of `CMD`, `CMD-SHELL` or `NONE`.
    pub test: Option<Vec<String>>,
    pub interval: u64,
    pub timeout: u64,
    pub start_period: u64,
    pub retries: u32,
}

/// The file whose digest identifies an image.
#[derive(Deserialize)]
pub(crate) struct Description {
    pub(crate) architecture: String,
    pub(crate) os: String,
    pub(crate) config: Option<Config>,
    pub(crate) rootfs: Layers,
}

#[derive(Deserialize)]
pub(crate) struct Layers {
    /// The digest of each layer after decompression.
    pub(crate) diff_ids: Option<Vec<String>>,
}
