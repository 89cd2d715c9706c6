//! The input of an application.

use base64::prelude::{BASE64_STANDARD, Engine};
use broker_types::Offset;
use broker_types::lean::{LeanMap, LeanSet};
use bytes::Bytes;
use scenarios_runner::cluster::View;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::borrow::Cow;
use std::time::Duration;

/// The records of `--input`, `--feed` or `--copies`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Feed {
    pub input: String,
    /// The keys and values of the input.
    pub records: Vec<(Bytes, Bytes)>,
    /// The value that stands for a tombstone.
    pub null_marker: Option<Bytes>,
    /// Whether each partition of the input begins with an aborted record and its marker.
    pub has_aborted: bool,
    /// The time between two records. Without it, all are there before the application starts.
    pub interval: Option<Duration>,
    /// With an interval, this many records arrive together, and the pause after them is as many intervals.
    pub burst: Option<u32>,
    /// One for each record, or none.
    pub details: Vec<Details>,
    /// `--input-format json`
    pub is_json: bool,
}

/// What a record can have besides the bytes of its key and its value. Recordings store these fields by position.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Details {
    /// `None` for [`Feed::input`].
    pub topic: Option<String>,
    pub partition: Option<u16>,
    /// In milliseconds since 1970. Without it, the time at which it is written.
    pub timestamp: Option<i64>,
    /// In its file, from 1.
    pub line: usize,
    pub(crate) has_no_key: bool,
    pub(crate) is_tombstone: bool,
    pub(crate) headers: Vec<(Bytes, Option<Bytes>)>,
}

/// The offsets before the last record of a partition that belong to no record of the input.
pub(crate) struct Padding {
    /// The index of one of the partition's records.
    pub(crate) record: usize,
    pub(crate) partition: i32,
    pub(crate) offsets: usize,
}

impl Feed {
    /// The key of the aborted records.
    pub const ABORTED: &[u8] = b"aborted-by-trial";

    /// The partition of each record. New keys take them in turn, so a key has the same one in topics of equal size.
    pub(crate) fn places(&self, view: &View) -> Vec<i32> {
        let counts: LeanMap<&str, usize> =
            self.topics().into_keys().map(|name| (name, view.partition_count(name))).collect();
        let mut turns = LeanMap::new();

        let places = (0..self.records.len()).map(|index| {
            let next = turns.len();
            let turn = self.key(index).map_or(index, |key| *turns.entry(key).or_insert(next));
            let given = self.details.get(index).and_then(|details| details.partition);
            given.map_or((turn % counts[self.topic(index)].max(1)) as i32, i32::from)
        });
        places.collect()
    }

    /// Whether its later records can go to new partitions: they arrive over time, name no partition, and share no key.
    pub fn may_change_partitions(&self) -> bool {
        let mut keys = LeanSet::new();
        self.interval.is_some()
            && self.details.iter().all(|details| details.partition.is_none())
            && (0..self.records.len()).all(|index| self.key(index).is_none_or(|key| keys.insert(key)))
    }

    /// The feed with one more record for each offset of the padding, so that a count of a partition's records gives
    /// the offset at which they end.
    pub(crate) fn padded(&self, padding: &[Padding]) -> Cow<'_, Feed> {
        if padding.is_empty() {
            return Cow::Borrowed(self);
        }

        let mut feed = self.clone();
        feed.details.resize(feed.records.len(), Details::default());
        for Padding { record, partition, offsets } in padding {
            let details = Details { partition: u16::try_from(*partition).ok(), ..feed.details[*record].clone() };
            feed.records.extend(std::iter::repeat_n(self.records[*record].clone(), *offsets));
            feed.details.extend(std::iter::repeat_n(details, *offsets));
        }
        Cow::Owned(feed)
    }

    /// Each topic of the input, with the number of partitions that its records need.
    pub(crate) fn topics(&self) -> LeanMap<&str, u32> {
        let mut topics = LeanMap::from([(self.input.as_str(), 1)]);
        for (index, details) in self.details.iter().enumerate() {
            let count = topics.entry(self.topic(index)).or_default();
            *count = (*count).max(u32::from(details.partition.unwrap_or(0)) + 1);
        }
        topics
    }

    /// The topic of the record with this index.
    pub fn topic(&self, index: usize) -> &str {
        self.details.get(index).and_then(|details| details.topic.as_ref()).unwrap_or(&self.input)
    }

    pub(crate) fn key(&self, index: usize) -> Option<&Bytes> {
        self.details.get(index).is_none_or(|details| !details.has_no_key).then(|| &self.records[index].0)
    }

    pub(crate) fn timestamp(&self, index: usize) -> Option<i64> {
        self.details.get(index)?.timestamp
    }

    /// The index of the first record of the topic [`Feed::input`].
    pub(crate) fn first_of_input(&self) -> usize {
        (0..self.records.len()).find(|index| self.topic(*index) == self.input).unwrap_or(0)
    }

    /// When a record arrives, counted from the first one. `None` if it is there before the start.
    pub(crate) fn arrival(&self, index: usize) -> Option<Duration> {
        let index = index as u32;
        let burst = self.burst.unwrap_or(1).max(1);
        Some(self.interval? * (index - index % burst))
    }

    pub(crate) fn newest_timestamp(&self) -> Option<i64> {
        self.details.iter().filter_map(|details| details.timestamp).max()
    }

    pub(crate) fn oldest_timestamp(&self) -> Option<i64> {
        self.details.iter().filter_map(|details| details.timestamp).min()
    }

    pub(crate) fn first_offset(&self) -> Offset {
        Offset(if self.has_aborted { 2 } else { 0 })
    }

    /// The value of the record with this index; `None` for a tombstone.
    pub(crate) fn value(&self, index: usize) -> Option<&Bytes> {
        let value = &self.records[index].1;
        let is_tombstone = self.details.get(index).is_some_and(|details| details.is_tombstone);
        (!is_tombstone && Some(value) != self.null_marker.as_ref()).then_some(value)
    }

    /// The file `KAFKA_TRIAL_INPUT`: in each line a key, a tab and a value, or an object in JSON.
    pub(crate) fn as_file(&self) -> Vec<u8> {
        if self.is_json {
            return (0..self.records.len())
                .map(|index| self.as_json(index).to_string() + "\n")
                .collect::<String>()
                .into();
        }
        self.records.iter().flat_map(|(key, value)| [&key[..], b"\t", value, b"\n"]).collect::<Vec<_>>().concat()
    }

    fn as_json(&self, index: usize) -> Value {
        let mut object = key_and_value(self.key(index), self.value(index));
        object["topic"] = self.topic(index).into();
        let Some(Details { partition, timestamp, headers, .. }) = self.details.get(index) else { return object };

        for (name, number) in [("partition", partition.map(i64::from)), ("timestamp", *timestamp)] {
            number.into_iter().for_each(|number| object[name] = number.into());
        }
        if !headers.is_empty() {
            object["headers"] = headers.iter().map(|(key, value)| key_and_value(Some(key), value.as_ref())).collect();
        }
        object
    }
}

/// Bytes that are not text get the ending `_base64`. A value for a schema registry begins with a zero, so it always does.
fn key_and_value(key: Option<&Bytes>, value: Option<&Bytes>) -> Value {
    let mut object = json!({});
    for (name, bytes) in [("key", key), ("value", value)] {
        match bytes.map(|bytes| (bytes, std::str::from_utf8(bytes))) {
            None => object[name] = Value::Null,
            Some((_, Ok(text))) if !text.contains('\0') => object[name] = text.into(),
            Some((bytes, _)) => object[format!("{name}_base64")] = BASE64_STANDARD.encode(bytes).into(),
        }
    }
    object
}
