//! What an application gets as its input, and what is expected of it.

use super::results::Reference;
use broker_types::Offset;
use broker_types::lean::LeanMap;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The most simulated time with outside clients.
pub const MAX_TIME_LIMIT: Duration = Duration::from_secs(12 * 3600);

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Goal {
    pub feed: Option<Feed>,
    /// `--quiet-time`
    pub quiet_time: Option<Duration>,
    /// A command of the user judges the result.
    pub has_check: bool,
    /// What [`Guarantee::SameResult`] compares with. `None` in the runs that find it.
    pub reference: Option<Reference>,
    /// The application starts this much later, so that a result which depends on the time differs between those runs.
    pub late_start: Duration,
}

/// Recordings store these, so add variants only at the end.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
    SameResult,
}

/// `--feed` or `--copies`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Feed {
    pub input: String,
    /// A copy may be in any of these topics. Empty with `--feed`.
    pub outputs: Vec<String>,
    pub guarantee: Option<Guarantee>,
    /// The keys and values of the input.
    pub records: Vec<(Bytes, Bytes)>,
    /// The value that stands for a tombstone.
    pub null_marker: Option<Bytes>,
    /// Whether each partition of the input begins with an aborted record and its marker.
    pub has_aborted: bool,
    /// The time between two records. Without it, all are there before the application starts.
    pub interval: Option<Duration>,
}

impl Goal {
    /// The feed, if each of its records needs a copy.
    pub(crate) fn copies(&self) -> Option<&Feed> {
        self.feed
            .as_ref()
            .filter(|feed| matches!(feed.guarantee, Some(Guarantee::AtLeastOnce | Guarantee::ExactlyOnce)))
    }

    pub fn compares_results(&self) -> bool {
        self.feed.as_ref().is_some_and(|feed| feed.guarantee == Some(Guarantee::SameResult))
    }

    /// Whether a stored goal is one that a command line can give.
    pub(super) fn is_valid(&self) -> bool {
        self.feed.as_ref().is_none_or(|feed| !feed.records.is_empty())
            && self.copies().is_none_or(|feed| !feed.outputs.is_empty())
            && self.feeding_time().max(self.late_start) <= MAX_TIME_LIMIT
    }

    /// How long it takes until the input is complete.
    pub fn feeding_time(&self) -> Duration {
        self.feed
            .as_ref()
            .and_then(|feed| Some(feed.interval?.saturating_mul(feed.records.len() as u32)))
            .unwrap_or_default()
    }

    pub(crate) fn question(&self) -> String {
        match self.copies() {
            Some(feed) => {
                let often =
                    if feed.guarantee == Some(Guarantee::ExactlyOnce) { "exactly once" } else { "at least once" };
                format!("Does each key of {} get into {} {often}?", feed.input, feed.outputs.join(" or "))
            }
            None if self.compares_results() => "Does each key end with the same value as without faults?".to_owned(),
            None if self.has_check => "Does the application pass its own check?".to_owned(),
            None => "Does the cluster keep Kafka's guarantees to these clients?".to_owned(),
        }
    }
}

impl Feed {
    /// The key of the aborted records.
    pub const ABORTED: &[u8] = b"aborted-by-trial";

    /// The partition and the offset of each record. New keys take the partitions in turn.
    pub(crate) fn places(&self, partitions: usize) -> Vec<(i32, Offset)> {
        let (mut of_keys, mut ends) = (LeanMap::new(), vec![self.first_offset(); partitions.max(1)]);
        let places = self.records.iter().map(|(key, _)| {
            let turn = of_keys.len() % ends.len();
            let partition = *of_keys.entry(key).or_insert(turn);
            let offset = ends[partition];
            ends[partition] = offset + 1;
            (i32::try_from(partition).unwrap_or(0), offset)
        });
        places.collect()
    }

    pub(super) fn first_offset(&self) -> Offset {
        Offset(if self.has_aborted { 2 } else { 0 })
    }

    /// The value of the record with this index; `None` for a tombstone.
    pub(crate) fn value(&self, index: usize) -> Option<&Bytes> {
        Some(&self.records[index].1).filter(|value| Some(*value) != self.null_marker.as_ref())
    }

    /// All outputs as the subject of a sentence: `out (with dead)`.
    pub(super) fn output(&self) -> String {
        match &self.outputs[..] {
            [first, others @ ..] if !others.is_empty() => format!("{first} (with {})", reports::text::list(others)),
            all => all.concat(),
        }
    }

    /// The file `KAFKA_TRIAL_INPUT`: a key, a tab and a value in each line.
    pub(crate) fn as_file(&self) -> Vec<u8> {
        self.records.iter().flat_map(|(key, value)| [&key[..], b"\t", value, b"\n"]).collect::<Vec<_>>().concat()
    }
}
