//! What the user has given to the comparison.

use crate::outcome::Outcome;
use crate::state::{Destination, Field, Identifiers, Row};
use reports::{Unverified, Waiver};
use std::collections::BTreeSet;

/// How often each input must arrive.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Guarantee {
    AtLeastOnce,
    ExactlyOnce,
}

#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Settings {
    /// Without it, only destinations that a writer appends to may repeat a row.
    pub guarantee: Option<Guarantee>,
    /// `--expect same-result`: only the last record of a key counts, and the input keeps its times.
    pub is_same_result: bool,
    /// If there are any, the other destinations do not count.
    pub topics: Vec<String>,
    /// A run takes real time, so there are only two of them.
    pub is_real_time: bool,
    pub waivers: Vec<Waiver>,
}

impl Settings {
    pub(crate) fn waives(&self, kind: Unverified, item: &str) -> bool {
        self.waivers.iter().any(|waiver| waiver.item(kind) == Some(item))
    }

    pub(super) fn excludes(&self, destination: &Destination) -> bool {
        self.waives(Unverified::Destination, &destination.id()) || self.waives(Unverified::Store, &destination.service)
    }

    /// The names of the waived fields of a destination.
    pub(crate) fn waived_fields(&self, destination: &Destination) -> Vec<&str> {
        let prefix = destination.id() + ":";
        self.waivers.iter().filter_map(|waiver| waiver.item(Unverified::Field)?.strip_prefix(&prefix)).collect()
    }
}

/// The records or the requests that an application gets.
pub struct Inputs {
    pub(crate) rows: Vec<Row>,
    pub(crate) identifiers: Identifiers,
    pub(crate) are_requests: bool,
}

impl Inputs {
    pub fn of_records(rows: Vec<Row>) -> Self {
        Inputs { identifiers: Identifiers::new(rows.iter().enumerate()), rows, are_requests: false }
    }

    pub fn of_requests(rows: Vec<Row>) -> Self {
        Inputs { are_requests: true, ..Inputs::of_records(rows) }
    }

    /// A run in which the cluster refuses a record has no verdict, so all records count as accepted.
    pub(crate) fn accepted(&self, run: &Outcome) -> BTreeSet<usize> {
        if !self.are_requests {
            return (0..self.rows.len()).collect();
        }
        run.attempts.iter().filter(|attempt| attempt.is_accepted()).map(|attempt| attempt.input).collect()
    }

    pub(super) fn key(&self, input: usize) -> Option<&[u8]> {
        self.rows[input].fields.get(&Field::Key).map(|key| &key[..])
    }

    pub(crate) fn name(&self, input: usize) -> String {
        let noun = if self.are_requests { "request" } else { "record" };
        self.identifiers.name(input).unwrap_or_else(|| format!("{noun} {} of the input", input + 1))
    }
}
