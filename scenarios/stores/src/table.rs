//! The content of a store, and the limit on its size.

use crate::Error;
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Table {
    pub kind: TableKind,
    /// A number for Redis. Empty for SQLite, Elasticsearch and OpenSearch.
    pub database: String,
    pub name: String,
    /// In the order of storage or insertion, if the store has such an order.
    pub rows: Vec<Row>,
    /// The columns that PostgreSQL or MySQL fills from a sequence.
    pub generated: Vec<String>,
    /// The remaining lifetime of a Redis key.
    pub expires_in: Option<Duration>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum TableKind {
    Table,
    /// A MongoDB collection.
    Collection,
    /// An index or a data stream of Elasticsearch or OpenSearch.
    Index,
    /// A Redis key that is not a stream.
    Key,
    /// A Redis stream.
    Stream,
    /// Redis has published messages, which it does not keep. There are no rows.
    Channels,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Row {
    /// Names and values, without NULLs. A blob is its own bytes, and each other value is in its text form. A whole
    /// JSON document has the empty name.
    pub fields: Vec<(String, Vec<u8>)>,
}

impl Table {
    pub(crate) fn new(kind: TableKind, database: &str, name: &str, rows: Vec<Row>) -> Self {
        Self {
            kind,
            database: database.to_owned(),
            name: name.to_owned(),
            rows,
            generated: Vec::new(),
            expires_in: None,
        }
    }
}

/// Counts the bytes that have been read. A copy serves to forget an attempt that failed.
#[derive(Clone, Copy)]
pub(crate) struct Budget {
    used_bytes: u64,
    max_bytes: u64,
}

impl Budget {
    pub(crate) fn new(max_bytes: u64) -> Self {
        Self { used_bytes: 0, max_bytes }
    }

    pub(crate) fn spend(&mut self, bytes: usize) -> Result<(), Error> {
        self.used_bytes += bytes as u64;
        if self.used_bytes > self.max_bytes {
            return Err(Error::TooLarge { max_bytes: self.max_bytes });
        }
        Ok(())
    }

    pub(crate) fn row(&mut self, fields: Vec<(String, Vec<u8>)>) -> Result<Row, Error> {
        // A row of NULLs also takes memory.
        self.spend(fields.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>().max(1))?;
        Ok(Row { fields })
    }
}
