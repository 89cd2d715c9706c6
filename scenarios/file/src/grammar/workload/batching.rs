//! How transactional producers batch their records.

use super::{Compression, is_default};
use crate::grammar::values::quantity::{Bytes, SimDuration};
use schemars::JsonSchema;
use serde::Serialize;

/// The settings that shape the Produce requests of a transactional producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Batching {
    /// `linger.ms`, at most 5s. 5ms by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub linger: Option<SimDuration>,
    /// The compression codec. By default, there is none.
    #[serde(default, skip_serializing_if = "is_default")]
    pub compression: Compression,
    /// `batch.size`, at most 100MiB. By default 16KiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_bytes: Option<Bytes>,
    /// `max.in.flight.requests.per.connection`. 5 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 5))]
    pub max_in_flight: Option<u32>,
}
