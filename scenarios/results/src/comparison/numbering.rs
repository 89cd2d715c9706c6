//! Finds the fields that only say where a row or its input stands: sequences, references to them, and Kafka's offsets.
//!
//! Runs without faults agree on such a field. But a rollback leaves a gap in a sequence, and an input with other
//! offsets changes each stored position.

use crate::outcome::{Outcome, Receipt};
use crate::state::{Destination, Field, FinalState, Kind, Row};
use std::collections::{BTreeMap, BTreeSet};

/// The rows of a run, with their inputs.
pub(super) type Rows = BTreeMap<Destination, Vec<Row>>;
pub(super) type Fields = BTreeMap<Destination, BTreeSet<Field>>;

/// Fewer numbers can be consecutive by chance.
const LEAST_NUMBERS: usize = 3;

/// The number at the end of a value, as in `17` and `INV-0017`.
pub(super) fn number(value: &[u8]) -> Option<i64> {
    let start = value.iter().rposition(|byte| !byte.is_ascii_digit()).map_or(0, |index| index + 1);
    str::from_utf8(&value[start..]).ok()?.parse().ok()
}

/// The numbers of one field, each with the inputs of its row.
#[derive(Default)]
struct Column(Vec<(i64, Vec<usize>)>);

impl Column {
    /// The fields that have a number in each row that has them.
    fn all_of(rows: &[Row]) -> BTreeMap<&Field, Column> {
        let mut columns = BTreeMap::<&Field, Option<Column>>::new();
        for row in rows {
            for (field, value) in row.fields.iter().filter(|(field, _)| **field != Field::Inputs) {
                match (columns.entry(field).or_insert_with(|| Some(Column::default())), number(value)) {
                    (Some(column), Some(number)) => column.0.push((number, row.inputs().collect())),
                    (column, _) => *column = None,
                }
            }
        }
        columns.into_iter().filter_map(|(field, column)| Some((field, column?))).collect()
    }

    fn distinct(&self) -> BTreeSet<i64> {
        self.0.iter().map(|(number, _)| *number).collect()
    }

    fn is_unique(&self) -> bool {
        self.distinct().len() == self.0.len()
    }

    fn is_consecutive(&self) -> bool {
        let all = self.distinct();
        let span = all.first().zip(all.last()).map_or(0, |(first, last)| last.abs_diff(*first) as usize);
        all.len() == self.0.len() && all.len() == span.saturating_add(1)
    }

    /// Whether the column has the numbers of `origin`: all of them, or in each row one that belongs to the row's input.
    fn refers_to(&self, origin: &Column) -> bool {
        let pairs = origin.0.iter().flat_map(|(number, inputs)| inputs.iter().map(move |input| (*number, *input)));
        let pairs = BTreeSet::from_iter(pairs);
        let is_of_input =
            |(number, inputs): &(i64, Vec<usize>)| inputs.iter().any(|input| pairs.contains(&(*number, *input)));
        self.distinct() == origin.distinct() || self.0.iter().all(is_of_input)
    }
}

fn columns(rows: &Rows) -> BTreeMap<(&Destination, &Field), Column> {
    let of_destination = |(destination, rows)| {
        Column::all_of(Vec::as_slice(rows)).into_iter().map(move |(field, column)| ((destination, field), column))
    };
    rows.iter().flat_map(of_destination).collect()
}

/// A text changes with each of its words.
fn add(fields: &mut Fields, (destination, field): (&Destination, &Field)) {
    let of_destination = fields.entry(destination.clone()).or_default();
    of_destination.insert(field.clone());
    if let Field::Word(name, _) = field {
        of_destination.insert(Field::Named(name.clone()));
    }
}

/// The fields that only number rows.
#[derive(Default)]
pub(crate) struct Sequences {
    /// The sequences of stores, and all fields that have their numbers.
    pub(super) fields: Fields,
    /// The keys that have the last number of a sequence. Such a key can be the sequence's counter, or a total.
    pub(super) counters: BTreeSet<Destination>,
}

fn is_generated(state: &FinalState, (destination, field): (&Destination, &Field)) -> bool {
    field.name().is_some_and(|name| state.generated.contains(&(destination.clone(), name.to_owned())))
}

/// Upserts leave gaps even without faults, and then only the catalog shows a sequence.
fn may_be_sequence(state: &FinalState, place: (&Destination, &Field), column: &Column) -> bool {
    let is_consecutive = column.0.len() >= LEAST_NUMBERS && column.is_consecutive();
    !place.0.kind.is_append_only() && (is_consecutive || is_generated(state, place) && column.is_unique())
}

impl Sequences {
    /// Whether a store has a possible sequence with numbers that the input does not contain.
    pub(super) fn may_exist(state: &FinalState, rows: &Rows, idle: &Rows, inputs: &[Row]) -> bool {
        let given = BTreeSet::from_iter(inputs.iter().flat_map(|row| row.fields.values()));
        // The input can count from one by chance.
        let is_own = |(destination, field): (&Destination, &Field)| {
            let mut values = rows[destination].iter().filter_map(|row| row.fields.get(field));
            values.any(|value| !given.contains(value) || value == "1")
        };
        let has_grown = |destination| rows[destination].len() > idle.get(destination).map_or(0, Vec::len);
        columns(rows)
            .iter()
            .any(|(place, column)| may_be_sequence(state, *place, column) && has_grown(place.0) && is_own(*place))
    }

    /// A sequence begins with the same number in a run that has only the second half of the input.
    pub(super) fn learn(state: &FinalState, whole: &Rows, second_half: &Rows) -> Self {
        let whole = columns(whole);
        let half = columns(second_half);
        let mut sequences = Sequences::default();
        for (place, origin) in whole.iter().filter(|(place, column)| may_be_sequence(state, **place, column)) {
            let begins_alike = |shorter: &&Column| {
                let is_shorter = shorter.is_consecutive() && shorter.0.len() < origin.0.len();
                shorter.distinct().first() == origin.distinct().first() && (is_shorter || is_generated(state, *place))
            };
            let Some(shorter) = half.get(place).filter(begins_alike) else { continue };
            let has_last = |column: &Column, origin: &Column| {
                column.0.len() == 1 && column.distinct().last() == origin.distinct().last()
            };
            for (place, column) in &whole {
                let Some(other) = half.get(place) else { continue };
                if column.refers_to(origin) && other.refers_to(shorter) {
                    add(&mut sequences.fields, *place);
                } else if place.0.kind == Kind::Key && has_last(column, origin) && has_last(other, shorter) {
                    sequences.counters.insert(place.0.clone());
                }
            }
        }
        sequences
    }
}

/// What an application has stored about the positions of its input.
#[derive(Default)]
pub(super) struct Positions {
    /// The fields with the offset or the partition of a row's input.
    pub(super) fields: Fields,
    /// The destinations with the last offset of each partition.
    pub(super) checkpoints: BTreeSet<Destination>,
}

impl Positions {
    /// Finds what follows the positions in both runs. That shows nothing unless the positions differ.
    pub(super) fn of(runs: [(&Outcome, &Rows); 2]) -> Self {
        let mut positions = Positions::default();
        let places = runs
            .map(|(run, _)| Vec::from_iter(run.receipts.values().map(|receipt| (receipt.partition, receipt.offset))));
        if places[0] == places[1] || places[0].is_empty() {
            return positions;
        }

        let all_columns = runs.map(|(_, rows)| columns(rows));
        let forms: [fn(&Receipt) -> i64; 3] =
            [|receipt| receipt.offset, |receipt| receipt.offset + 1, |receipt| receipt.partition.into()];
        for form in forms {
            let origins = runs.map(|(run, _)| {
                Column(run.receipts.iter().map(|(input, receipt)| (form(receipt), vec![*input])).collect())
            });
            if origins[0].0 == origins[1].0 {
                continue;
            }
            for (place, column) in &all_columns[0] {
                if column.refers_to(&origins[0])
                    && all_columns[1].get(place).is_some_and(|other| other.refers_to(&origins[1]))
                {
                    add(&mut positions.fields, *place);
                }
            }
        }

        let has_ends = |destination: &Destination, (run, rows): (&Outcome, &Rows), beyond: i64| {
            let rows = rows.get(destination).map_or(&[][..], Vec::as_slice);
            let numbers =
                BTreeSet::from_iter(rows.iter().flat_map(|row| row.fields.values()).filter_map(|value| number(value)));
            let ends = BTreeMap::from_iter(
                run.receipts.values().map(|receipt| ((&receipt.topic, receipt.partition), receipt.offset)),
            );
            rows.len() <= ends.len() && ends.values().all(|end| numbers.contains(&(end + beyond)))
        };
        let is_checkpoint = |destination: &&Destination| {
            [0, 1].into_iter().any(|beyond| runs.iter().all(|run| has_ends(destination, *run, beyond)))
        };
        positions.checkpoints.extend(runs[0].1.keys().filter(is_checkpoint).cloned());
        positions
    }
}
