//! Describes the differences of a run, their likely cause, and the option that would accept them.

use crate::comparison::{Baseline, Difference, Findings, What};
use crate::outcome::Outcome;
use crate::state::{Destination, Field, Kind, Row, shown};
use bytes::Bytes;
use reports::Unverified;
use reports::text::{counted, list, moment};
use std::collections::BTreeSet;

/// The most inputs, destinations or rows that a sentence names, and the most fields of a row.
pub(super) const SHOWN: usize = 5;
const SHOWN_FIELDS: usize = 3;

/// At most [`SHOWN`] of the items, as a list.
pub(super) fn some(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut names = Vec::from_iter(items.into_iter().map(|item| item.to_string()));
    if names.len() > SHOWN {
        let more = names.drain(SHOWN - 1..).count();
        names.push(format!("{more} more"));
    }
    list(&names)
}

fn cell(name: &str, value: &[u8]) -> String {
    format!("{} = {}", shown(name.as_bytes()), shown(value))
}

/// The findings about one run.
pub(super) struct Report<'a> {
    pub(super) baseline: &'a Baseline,
    pub(super) run: &'a Outcome,
    pub(super) accepted: BTreeSet<usize>,
    pub(super) findings: Findings,
}

impl Report<'_> {
    pub(super) fn of_all(&self, count: usize) -> String {
        let verb = if count == 1 { "is" } else { "are" };
        format!("{count} of {} {verb}", counted(self.accepted.len() as u64, "accepted input"))
    }

    /// The inputs of the differences that are of the same kind as the first one.
    fn inputs_of(differences: &[&Difference]) -> BTreeSet<usize> {
        let alike = differences.iter().filter(|difference| difference.what == differences[0].what);
        alike.flat_map(|difference| difference.row.inputs()).collect()
    }

    /// The first line about the differences of a destination.
    pub(super) fn sentence(&self, destination: &Destination, differences: &[&Difference]) -> String {
        let inputs = Report::inputs_of(differences);
        match differences[0].what {
            What::Missing if !inputs.is_empty() => {
                let (accepted, refused): (BTreeSet<_>, BTreeSet<_>) =
                    inputs.iter().partition(|input| self.accepted.contains(input));
                let (subject, inputs) = match refused.len() {
                    _ if !accepted.is_empty() => (self.of_all(accepted.len()), accepted),
                    1 => ("1 request that was not accepted is".to_owned(), refused),
                    count => (format!("{count} requests that were not accepted are"), refused),
                };
                let holders = self
                    .findings
                    .arrivals
                    .iter()
                    .filter(|(other, arrivals)| *other != destination && inputs.is_subset(arrivals));
                let holders = Vec::from_iter(holders.map(|(other, _)| other));
                let found = if holders.is_empty() { String::new() } else { format!("in {}, but ", some(holders)) };
                let is_partial =
                    self.findings.arrivals.get(destination).is_some_and(|arrivals| inputs.is_subset(arrivals));
                let alternatives = &self.baseline.alternatives;
                let place =
                    if alternatives.contains(destination) { some(alternatives) } else { destination.to_string() };
                format!("{subject} {found}{} {place}", if is_partial { "incomplete in" } else { "missing from" })
            }
            What::Repeated if !inputs.is_empty() => {
                format!("{} in {destination} more often than without faults", self.of_all(inputs.len()))
            }
            _ => {
                let verb = if [Kind::Endpoint, Kind::Query].contains(&destination.kind) { "differ" } else { "differs" };
                format!("{destination} {verb} from a run without faults: {}", self.describe(differences[0]))
            }
        }
    }

    /// A name for a row: its key, or a value that has not changed.
    fn label(&self, Difference { what, row, .. }: &Difference) -> Option<String> {
        let changes = if let What::Changed(changes) = what { &changes[..] } else { &[] };
        let is_unchanged = |field: &Field| changes.iter().all(|change| change.field != *field);
        let key = row.fields.get(&Field::Key).map(|key| shown(key));
        let input = row
            .inputs()
            .next()
            .filter(|_input| is_unchanged(&Field::Inputs))
            .map(|input| self.baseline.inputs.name(input));
        let mut values = row.fields.iter().filter(|(field, _)| field.name().is_some() && is_unchanged(field));
        let text =
            values.clone().find(|(_, value)| value.iter().any(u8::is_ascii_alphabetic)).map(|(_, value)| shown(value));
        key.or(input).or(text).or_else(|| {
            values
                .next()
                .map(|(field, value)| format!("the row with {}", cell(field.name().unwrap_or_default(), value)))
        })
    }

    fn describe(&self, difference: &Difference) -> String {
        let content = |row: &Row| {
            let cells = Vec::from_iter(row.named().take(SHOWN_FIELDS).map(|(name, value)| cell(name, value)));
            if cells.is_empty() { String::new() } else { format!(" with {}", list(&cells)) }
        };
        let label = || self.label(difference).unwrap_or_else(|| "a row".to_owned());
        match &difference.what {
            What::Missing => format!("it lacks a row{}", content(&difference.row)),
            What::Added => format!("it has an additional row{}", content(&difference.row)),
            What::Repeated => format!("it repeats a row{}", content(&difference.row)),
            What::WrongId(field, id) => {
                format!("{} has {}, which is not its id", label(), cell(field.outer_name(), id))
            }
            What::Reordered => format!("the results for {} are in another order", label()),
            What::Split => format!("the records of {} are in several partitions", label()),
            What::Changed(changes) => {
                let named = Vec::from_iter(changes.iter().filter(|change| change.field.name().is_some()));
                let words = changes.iter().filter(|change| named.is_empty() && change.field != Field::Inputs);
                let parts = named.iter().copied().chain(words).take(SHOWN_FIELDS).map(|change| {
                    let name = change.field.outer_name();
                    let found = change
                        .found
                        .as_ref()
                        .map_or(format!("no {}", shown(name.as_bytes())), |value| cell(name, value));
                    format!("{found}, not {}", change.wanted.as_ref().map_or("none".to_owned(), |value| shown(value)))
                });
                let parts = Vec::from_iter(parts);
                if parts.is_empty() {
                    format!("{} has the result of another input", label())
                } else {
                    format!("{} has {}", label(), parts.join(", and "))
                }
            }
        }
    }

    /// The lines that lead from the differences of a destination to their cause.
    pub(super) fn details(&self, destination: &Destination, differences: &[&Difference]) -> Vec<String> {
        let inputs = Report::inputs_of(differences);
        let mut lines = Vec::new();
        if matches!(differences[0].what, What::Missing | What::Repeated) && !inputs.is_empty() {
            lines.push(format!("Affected: {}", some(inputs.iter().map(|input| self.baseline.inputs.name(*input)))));
        } else {
            lines.extend(
                differences
                    .iter()
                    .skip(1)
                    .take(SHOWN_FIELDS)
                    .map(|difference| format!("In {destination}, {}", self.describe(difference))),
            );
            lines.extend(
                (differences.len() > SHOWN_FIELDS + 1)
                    .then(|| format!("{} in all", counted(differences.len() as u64, "difference"))),
            );
        }

        let mut refused = self.run.attempts.iter().filter(|attempt| !self.accepted.contains(&attempt.input));
        let refused =
            refused.find(|attempt| attempt.sent_at.is_some() && (inputs.is_empty() || inputs.contains(&attempt.input)));
        lines.extend(refused.map(|attempt| {
            format!(
                "{} was not accepted at {}: {}",
                self.baseline.inputs.name(attempt.input),
                moment(attempt.ended_at),
                attempt.result()
            )
        }));
        lines
    }

    /// A sentence about an input of this row that the application got again. A consumer resumes with the first record
    /// that it has not committed, so that record is the likeliest to have been applied before.
    pub(super) fn redelivery(&self, Difference { what, row, .. }: &Difference) -> Option<String> {
        let number = |value: &Option<Bytes>| str::from_utf8(value.as_ref()?).ok()?.parse::<f64>().ok();
        let changes = if let What::Changed(changes) = what { &changes[..] } else { &[] };
        let excess = changes.iter().find_map(|change| Some(number(&change.found)? - number(&change.wanted)?));
        // A consumer also fetches records again that it had not applied, so a repeat has to fit the difference.
        if matches!(what, What::Missing | What::Reordered) || excess.is_some_and(|excess| excess < 0.0) {
            return None;
        }
        let inputs = &self.baseline.inputs;
        let values = BTreeSet::from_iter(
            row.named().map(|(_, value)| value).filter(|value| value.iter().any(u8::is_ascii_alphabetic)),
        );
        let repeated = self.run.receipts.iter().filter(|(input, receipt)| {
            receipt.deliveries.len() > 1 && (row.inputs().next().is_none() || row.inputs().any(|own| own == **input))
        });
        let (input, receipt) = repeated.min_by_key(|(input, receipt)| {
            let shares_value = inputs.rows[**input].named().any(|(_, value)| values.contains(value));
            let is_excess = inputs.rows[**input]
                .named()
                .any(|(_, value)| excess.is_some() && number(&Some(value.clone())) == excess);
            (!is_excess, !shares_value, !receipt.deliveries[1].is_first)
        })?;
        let times = Vec::from_iter(receipt.deliveries.iter().map(|delivery| moment(delivery.at)));
        let often = if times.len() == 2 { "twice".to_owned() } else { format!("{} times", times.len()) };
        Some(format!("{} was delivered {often}, at {}", inputs.name(*input), some(times)))
    }

    /// The narrowest option that accepts a difference, if the user may want to.
    pub(super) fn remedy(&self, destination: &Destination, difference: &Difference) -> Option<String> {
        let waiver = match &difference.what {
            What::Missing if difference.row.inputs().next().is_some() => return None,
            What::Repeated => Unverified::Retries.option(destination.id()),
            What::Changed(changes)
                if let [name] = Vec::from_iter(changes.iter().filter_map(|change| change.field.name()))[..] =>
            {
                Unverified::Field.option(format!("{}:{}", destination.id(), broker_types::OneLine(name)))
            }
            What::Missing | What::Changed(_) | What::WrongId(..) | What::Reordered | What::Split | What::Added => {
                Unverified::Destination.option(destination.id())
            }
        };
        Some(format!("If that is harmless, add {waiver}"))
    }
}
