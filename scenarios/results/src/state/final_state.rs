//! Everything that an application has written, by its destination.

use super::destination::{Destination, Kind, pattern};
use super::row::Row;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A key that expires within this time is no part of the final state.
const SHORT_EXPIRY: Duration = Duration::from_secs(3600);

#[derive(Clone, Default, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FinalState {
    /// In the order in which they were written, as far as that is known.
    pub(crate) rows: BTreeMap<Destination, Vec<Row>>,
    /// Why the data of a service could not be read.
    pub(crate) unreadable: BTreeMap<String, String>,
    /// The logs, the telemetry and the keys with a short expiry.
    pub(crate) no_results: BTreeSet<Destination>,
    /// The columns that a database fills from a sequence, as its catalog says.
    pub(crate) generated: BTreeSet<(Destination, String)>,
}

impl FinalState {
    pub fn add(&mut self, destination: Destination, rows: impl IntoIterator<Item = Row>) {
        self.rows.entry(destination).or_default().extend(rows);
    }

    pub fn add_generated(&mut self, table: &Destination, column: &str) {
        self.generated.insert((table.clone(), column.to_owned()));
    }

    /// A value of `None` is a tombstone.
    pub fn add_record<'a>(
        &mut self,
        topic: &str,
        (key, value): (Option<&[u8]>, Option<&[u8]>),
        headers: impl IntoIterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) {
        let mut row = Row::default();
        key.into_iter().for_each(|key| row.set_key(key));
        value.into_iter().for_each(|value| row.add("value", value));
        for (name, value) in headers {
            row.add(&format!("header.{}", String::from_utf8_lossy(name)), value.unwrap_or_default());
        }
        self.add(Destination::new(Kind::Topic, topic, ""), [row]);
    }

    /// Adds the rows of one key of Redis. Keys that differ only in their ids share a destination.
    pub fn add_key(&mut self, key: Destination, expires_in: Option<Duration>, rows: impl IntoIterator<Item = Row>) {
        let kind = if expires_in.is_some() { Kind::ExpiringKey } else { key.kind };
        let destination = Destination { kind, name: pattern(&key.name, &[':', '/']), ..key.clone() };
        if expires_in.is_some_and(|time| time <= SHORT_EXPIRY) {
            self.no_results.insert(destination);
            return;
        }
        let with_key = |mut row: Row| {
            row.add("key", key.name.as_bytes());
            // Whole hours are equal in runs of different lengths.
            if let Some(time) = expires_in {
                row.add("ttl", format!("{}h", time.as_secs().div_ceil(3600)).as_bytes());
            }
            row
        };
        self.add(destination, rows.into_iter().map(with_key));
    }

    /// Adds the documents of a search index. Indexes that differ only in their dates share a destination.
    pub fn add_index(&mut self, index: Destination, rows: impl IntoIterator<Item = Row>) {
        self.add(Destination { name: pattern(&index.name, &['-', '_']), ..index }, rows);
    }

    pub fn add_dump(&mut self, service: &str, output: &[u8]) {
        self.add(Destination::new(Kind::Dump, service, service), Row::default().for_each_item("line", output));
    }

    pub fn add_unreadable(&mut self, service: &str, why: &str) {
        self.unreadable.entry(service.to_owned()).or_insert_with(|| why.to_owned());
    }

    /// Adds the destinations of another part of the same state.
    pub fn extend(&mut self, other: FinalState) {
        other.rows.into_iter().for_each(|(destination, rows)| self.add(destination, rows));
        self.unreadable.extend(other.unreadable);
        self.no_results.extend(other.no_results);
        self.generated.extend(other.generated);
    }
}
