//! What `--copies` expects: each record of one topic must get into another one, with its key.

mod hints;
mod judge;
mod traces;

pub(super) use judge::Due;

use broker_types::Offset;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
}

impl Guarantee {
    pub(crate) fn words(self) -> &'static str {
        match self {
            Guarantee::AtLeastOnce => "at least once",
            Guarantee::ExactlyOnce => "exactly once",
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Copies {
    pub input: String,
    pub output: String,
    pub guarantee: Guarantee,
    /// The keys and values of the input.
    pub records: Vec<(Bytes, Bytes)>,
    /// A recording has them at its end, from version 2 on.
    #[serde(skip)]
    pub extras: Extras,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Extras {
    /// The value that stands for a tombstone.
    pub null_marker: Option<Bytes>,
    /// Whether each partition of the input begins with an aborted record and its marker.
    pub has_aborted: bool,
    /// `--quiet-time`
    pub quiet_time: Option<Duration>,
}

impl Copies {
    /// The key of the aborted records.
    pub const ABORTED: &[u8] = b"aborted-by-trial";

    /// The partition and the offset of each record. New keys take the partitions in turn.
    pub(crate) fn places(&self, partitions: usize) -> Vec<(i32, Offset)> {
        let (mut of_keys, mut ends) = (BTreeMap::new(), vec![self.first_offset(); partitions.max(1)]);
        let places = self.records.iter().map(|(key, _)| {
            let turn = of_keys.len() % ends.len();
            let partition = *of_keys.entry(key).or_insert(turn);
            let offset = ends[partition];
            ends[partition] = offset + 1;
            (i32::try_from(partition).unwrap_or(0), offset)
        });
        places.collect()
    }

    fn first_offset(&self) -> Offset {
        Offset(if self.extras.has_aborted { 2 } else { 0 })
    }

    /// The value of the record with this index; `None` for a tombstone.
    pub(crate) fn value(&self, index: usize) -> Option<&Bytes> {
        Some(&self.records[index].1).filter(|value| Some(*value) != self.extras.null_marker.as_ref())
    }
}
