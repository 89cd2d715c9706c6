//! The places in which an application can leave results.

use broker_types::OneLine;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Recordings store the position of a variant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Kind {
    /// The HTTP requests that a service has accepted.
    Endpoint,
    Table,
    Topic,
    Collection,
    Index,
    /// The keys of Redis that have one pattern.
    Key,
    /// Likewise, keys with a long expiry. They may be a cache.
    ExpiringKey,
    Stream,
    File,
    /// The output of a service's `dump` command.
    Dump,
    /// The GET requests that a service has answered. Some APIs act on them.
    Query,
}

impl Kind {
    /// Whether a writer can only append, so that delivery at least once repeats rows.
    pub(crate) fn is_append_only(self) -> bool {
        match self {
            Kind::Endpoint | Kind::Query | Kind::Topic | Kind::Stream | Kind::File => true,
            Kind::Table | Kind::Collection | Kind::Index | Kind::Key | Kind::ExpiringKey | Kind::Dump => false,
        }
    }

    fn word(self) -> &'static str {
        match self {
            Kind::Endpoint => "endpoint",
            Kind::Table => "table",
            Kind::Topic => "topic",
            Kind::Collection => "collection",
            Kind::Index => "index",
            Kind::Key | Kind::ExpiringKey => "key",
            Kind::Stream => "stream",
            Kind::File => "file",
            Kind::Dump => "dump",
            Kind::Query => "query",
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Destination {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    /// The service that holds the rows. Empty for a topic, and for the files of a command.
    pub(crate) service: String,
    /// Separates equal names within a service.
    pub(crate) database: String,
}

impl Destination {
    pub fn new(kind: Kind, name: &str, service: &str) -> Self {
        Destination { kind, name: name.to_owned(), service: service.to_owned(), database: String::new() }
    }

    #[must_use]
    pub fn in_database(self, database: &str) -> Self {
        Destination { database: database.to_owned(), ..self }
    }

    /// The name by which the user waives the destination, such as `table:totals`.
    pub(crate) fn id(&self) -> String {
        format!("{}:{}", self.kind.word(), OneLine(&self.name))
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = self.kind.word();
        let name = OneLine(&self.name);
        match self.kind {
            Kind::Endpoint => write!(out, "the requests to {name}"),
            Kind::Query => write!(out, "the GET requests to {name}"),
            Kind::Dump => write!(out, "the dump of {name}"),
            Kind::Table | Kind::Topic | Kind::File => write!(out, "{word} {name}"),
            Kind::Collection | Kind::Index | Kind::Key | Kind::ExpiringKey | Kind::Stream => {
                write!(out, "{word} {name} in {}", self.service)
            }
        }
    }
}

/// Replaces each part of a name that contains a digit with `*`. Such a part is usually an id or a date, which can
/// differ between runs.
pub(super) fn pattern(name: &str, separators: &[char]) -> String {
    let parts = name.split_inclusive(separators).map(|part| {
        let word = part.trim_end_matches(separators);
        if word.contains(|letter: char| letter.is_ascii_digit()) {
            format!("*{}", &part[word.len()..])
        } else {
            part.into()
        }
    });
    parts.collect()
}
