//! How consumers fetch.

use super::is_default;
use crate::grammar::values::quantity::{Bytes, SimDuration};
use schemars::JsonSchema;
use serde::Serialize;

/// The settings of a consumer's fetches.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct Fetching {
    /// `client.rack`: the consumers read from the replica in this rack, even if it is a follower (KIP-392). Must be one
    /// of the cluster's `racks`. Brokers use the rack-aware `replica.selector.class` unless you set another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Whether requests and responses list only the partitions that have changed (KIP-227).
    #[serde(default, skip_serializing_if = "is_default")]
    pub fetch_sessions: bool,
    /// `fetch.min.bytes`, at most `fetch-max-bytes` and `max-partition-fetch-bytes`. 1 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_min_bytes: Option<Bytes>,
    /// `fetch.max.bytes`, at most 100MiB. 50MiB by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_max_bytes: Option<Bytes>,
    /// `max.partition.fetch.bytes`, at most 100MiB. 1MiB by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_partition_fetch_bytes: Option<Bytes>,
    /// `fetch.max.wait.ms`, from 10ms to 5s. 500ms by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_max_wait: Option<SimDuration>,
    /// `request.timeout.ms`, from 600ms to 30s, which is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request_timeout: Option<SimDuration>,
    /// `max.poll.records`. 500 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10_000))]
    pub max_poll_records: Option<u32>,
    /// How long a consumer works after each poll that has returned records, from 1ms to 60s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub poll_pause: Option<SimDuration>,
    /// `auto.offset.reset`. Default: `latest-after-start`, or `earliest` with `defaults = "short"`.
    #[schemars(default = "latest_after_start")]
    pub auto_offset_reset: AutoOffsetReset,
}

/// The part of [`Fetching`] that shapes the Fetch requests. The consumers of transactional workloads take only this
/// part.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub struct FetchRequests {
    /// `client.rack`: the consumers read from the replica in this rack, even if it is a follower (KIP-392). Must be one
    /// of the cluster's `racks`. Brokers use the rack-aware `replica.selector.class` unless you set another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// Whether requests and responses list only the partitions that have changed (KIP-227).
    #[serde(default, skip_serializing_if = "is_default")]
    pub fetch_sessions: bool,
    /// `fetch.min.bytes`, at most `fetch-max-bytes` and `max-partition-fetch-bytes`. 1 by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_min_bytes: Option<Bytes>,
    /// `fetch.max.bytes`, at most 100MiB. 50MiB by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_max_bytes: Option<Bytes>,
    /// `max.partition.fetch.bytes`, at most 100MiB. 1MiB by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_partition_fetch_bytes: Option<Bytes>,
    /// `fetch.max.wait.ms`, from 10ms to 5s. 500ms by default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fetch_max_wait: Option<SimDuration>,
}

impl From<FetchRequests> for Fetching {
    fn from(requests: FetchRequests) -> Self {
        Fetching {
            rack: requests.rack,
            fetch_sessions: requests.fetch_sessions,
            fetch_min_bytes: requests.fetch_min_bytes,
            fetch_max_bytes: requests.fetch_max_bytes,
            max_partition_fetch_bytes: requests.max_partition_fetch_bytes,
            fetch_max_wait: requests.fetch_max_wait,
            ..Fetching::default()
        }
    }
}

/// Where a consumer starts if it has no valid offset.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum AutoOffsetReset {
    /// At the start of the log.
    #[default]
    Earliest,
    /// At the end of the log.
    Latest,
    /// Like Kafka's default `latest`, for consumers that were already running when the traffic began. They read the
    /// scenario's first partitions from the start. In a new partition, or after losing an offset, they go to the end.
    /// Not for share groups.
    LatestAfterStart,
}

fn latest_after_start() -> AutoOffsetReset {
    AutoOffsetReset::LatestAfterStart
}
