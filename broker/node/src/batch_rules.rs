//! What a topic's configuration demands of produced batches: codec, timestamps, size and keys.

use crate::config::Config;
use broker_core::metadata::{MetadataImage, TopicConfigs, TopicImage};
use broker_types::lean::LeanMap;
use broker_types::{ErrorCode, Offset, TopicId};
use broker_wire::record_batch::{Compression, RecordBatch, TimestampType};
use std::sync::{Arc, Mutex, PoisonError};

/// The largest batch after decompression.
pub(crate) const DECOMPRESSED_MAX_BYTES: usize = 128 << 20;

/// The most records that the refusal of a batch lists.
const MAX_INVALID_RECORDS: usize = 10_000;

/// Why a batch is refused.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Invalid {
    pub(crate) error: ErrorCode,
    /// The invalid records by their index in the batch (KIP-467). Empty if the batch itself is invalid.
    pub(crate) records: Vec<(i32, InvalidRecord)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum InvalidRecord {
    WithoutKey,
    /// Too old or in the future.
    Timestamp,
}

impl InvalidRecord {
    pub(crate) fn message(self) -> &'static str {
        match self {
            InvalidRecord::WithoutKey => "the topic is compacted, but the record has no key",
            InvalidRecord::Timestamp => "the timestamp is outside of the range that the topic allows",
        }
    }
}

impl From<ErrorCode> for Invalid {
    fn from(error: ErrorCode) -> Self {
        Invalid { error, records: Vec::new() }
    }
}

/// The rules of all topics, each read when it is first needed.
#[derive(Default)]
pub(crate) struct BatchRules(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// The last offset of the metadata log that they are based on.
    offset: Option<Offset>,
    rules: LeanMap<TopicId, Arc<Rules>>,
}

impl BatchRules {
    /// Returns a topic's rules. Reads its configuration only once for each image.
    pub(crate) fn of(&self, image: &MetadataImage, topic: &TopicImage, config: &Config) -> Arc<Rules> {
        let mut known = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if known.offset != image.last_offset() {
            *known = Known { offset: image.last_offset(), rules: LeanMap::new() };
        }
        let read = || Arc::new(Rules::new(TopicConfigs::new(image, &topic.name, config.node_id, &config.given)));
        known.rules.entry(topic.id).or_insert_with(read).clone()
    }
}

/// A topic's configuration for produced batches.
pub(crate) struct Rules {
    /// The codec for all batches and its level; `None` keeps the producer's.
    compression: Option<(Compression, Option<i32>)>,
    /// Replace the producer's timestamps by the broker's time.
    append_time: bool,
    /// The largest difference between the producer's timestamps and the broker's time, in milliseconds.
    max_before: i64,
    max_after: i64,
    /// The largest batch in bytes.
    max_bytes: i64,
    segment_bytes: i64,
    /// The topic is compacted, so each record needs a key.
    needs_keys: bool,
}

impl Rules {
    fn new(configs: TopicConfigs<'_>) -> Self {
        let codec = match &*configs.text("compression.type") {
            "uncompressed" => Some(Compression::None),
            // There is no codec called `producer`.
            name => Compression::from_name(name),
        };
        let level = |codec| {
            let key = match codec {
                Compression::None | Compression::Snappy => return None,
                Compression::Gzip => "compression.gzip.level",
                Compression::Lz4 => "compression.lz4.level",
                Compression::Zstd => "compression.zstd.level",
            };
            i32::try_from(configs.number(key)).ok()
        };
        Rules {
            compression: codec.map(|codec| (codec, level(codec))),
            append_time: configs.text("message.timestamp.type") == "LogAppendTime",
            max_before: configs.number("message.timestamp.before.max.ms"),
            max_after: configs.number("message.timestamp.after.max.ms"),
            max_bytes: configs.number("max.message.bytes"),
            // `internal.segment.bytes` does not count, because scenarios use it to give each batch its own segment.
            segment_bytes: configs.number("segment.bytes"),
            needs_keys: configs.has_policy("compact"),
        }
    }

    /// Checks a produced batch, and changes it where the configuration demands it.
    pub(crate) fn apply(&self, mut batch: RecordBatch, now: i64) -> Result<RecordBatch, Invalid> {
        self.check(&batch, now)?;
        if let Some((codec, level)) = self.compression
            && batch.compression() != codec
        {
            // The leader checks the size of the new batch. Kafka limits both.
            if i64::try_from(batch.size()).is_ok_and(|size| size > self.max_bytes) {
                return Err(ErrorCode::MessageTooLarge.into());
            }
            batch = batch.recompressed(codec, level, DECOMPRESSED_MAX_BYTES).map_err(|error| error.code())?;
        }
        // Above both limits, the leader's MESSAGE_TOO_LARGE comes first.
        if i64::try_from(batch.size()).is_ok_and(|size| size > self.segment_bytes && size <= self.max_bytes) {
            return Err(ErrorCode::RecordListTooLarge.into());
        }
        Ok(if self.append_time { batch.with_log_append_time(now) } else { batch })
    }

    fn check(&self, batch: &RecordBatch, now: i64) -> Result<(), Invalid> {
        let is_valid = |timestamp: i64| {
            let (before, after) = (now.saturating_sub(timestamp), timestamp.saturating_sub(now));
            self.append_time || timestamp == -1 || (before <= self.max_before && after <= self.max_after)
        };
        // Only the broker may set this type.
        if batch.header().timestamp_type() == TimestampType::LogAppendTime {
            return Err(ErrorCode::InvalidTimestamp.into());
        }
        // Usually only the future is limited, and the header contains the latest timestamp.
        let latest_is_valid = is_valid(batch.header().max_timestamp);
        if latest_is_valid && self.max_before == i64::MAX && !self.needs_keys {
            return Ok(());
        }
        let mut records = Vec::new();
        for (index, record) in (0..).zip(batch.records(DECOMPRESSED_MAX_BYTES).map_err(|error| error.code())?) {
            let record = record.map_err(|error| error.code())?;
            if self.needs_keys && record.key.is_none() {
                records.push((index, InvalidRecord::WithoutKey));
            } else if !is_valid(record.timestamp) {
                records.push((index, InvalidRecord::Timestamp));
            }
            if records.len() == MAX_INVALID_RECORDS {
                break;
            }
        }
        if !latest_is_valid || records.iter().any(|(_, why)| *why == InvalidRecord::Timestamp) {
            return Err(Invalid { error: ErrorCode::InvalidTimestamp, records });
        }
        if records.is_empty() { Ok(()) } else { Err(Invalid { error: ErrorCode::InvalidRecord, records }) }
    }
}
