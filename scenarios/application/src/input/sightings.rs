//! Where the identifiers of the input were found, and how often.

use std::collections::BTreeMap;
use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    /// The HTTP requests that a service has accepted.
    Endpoint,
    Table,
    Topic,
}

/// Something that can receive the input.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Destination {
    pub(crate) kind: Kind,
    pub(crate) name: String,
}

impl Destination {
    /// The name by which the user waives the destination, such as `table:totals`.
    pub(crate) fn id(&self) -> String {
        let kind = match self.kind {
            Kind::Endpoint => "endpoint",
            Kind::Table => "table",
            Kind::Topic => "topic",
        };
        format!("{kind}:{}", broker_types::OneLine(&self.name))
    }
}

impl fmt::Display for Destination {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = match self.kind {
            Kind::Endpoint => "the requests to",
            Kind::Table => "table",
            Kind::Topic => "topic",
        };
        write!(out, "{kind} {}", broker_types::OneLine(&self.name))
    }
}

/// How often each input occurs in one destination, by the index of the input.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub(crate) struct Counts(Vec<u32>);

impl Counts {
    pub(crate) fn of(&self, input: usize) -> u32 {
        self.0.get(input).copied().unwrap_or(0)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// The counts of each destination with any content, even if that content has no identifier.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Sightings(pub(crate) BTreeMap<Destination, Counts>);

impl Sightings {
    pub(crate) fn add(&mut self, kind: Kind, name: &str, inputs: impl IntoIterator<Item = u32>) {
        let Counts(counts) = self.0.entry(Destination { kind, name: name.to_owned() }).or_default();
        for input in inputs.into_iter().map(|input| input as usize) {
            counts.resize(counts.len().max(input + 1), 0);
            counts[input] += 1;
        }
    }

    pub(crate) fn count(&self, destination: &Destination, input: usize) -> u32 {
        self.0.get(destination).map_or(0, |counts| counts.of(input))
    }
}

/// What became of the input in one run.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Fate {
    /// For each input, whether the cluster or the service has accepted it.
    pub(crate) accepted: Vec<bool>,
    pub(crate) sightings: Sightings,
}
