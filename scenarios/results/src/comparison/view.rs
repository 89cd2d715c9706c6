//! The fields of some rows on which runs without faults agree.

use crate::state::{Field, Form, Row, rounded};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::{xxh3_64_with_seed, xxh3_128_with_seed};

/// A shorter number is too often equal by chance.
const LEAST_CELL_DIGITS: usize = 3;
/// A table of names and values has at most this many numbers in its column.
const MAX_CELL_ROWS: usize = 10;
/// This many fields are tried as the one that identifies a row.
const MAX_STARTS: usize = 3;

#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) stable: BTreeSet<Field>,
    pub(crate) volatile: BTreeSet<Field>,
    /// What is still equal in some of the volatile fields.
    parts: BTreeMap<Field, Part>,
    /// The digests of the rows in which a volatile field has the same number in all runs, with that field.
    pub(super) cells: BTreeSet<(u128, Field)>,
    /// All runs have the same names of fields, so a new name is a difference.
    has_fixed_names: bool,
    /// All runs have the same number of rows. Otherwise they agree only on the set of distinct rows.
    pub(crate) has_counts: bool,
}

/// What is compared of a volatile field. In any case, the same rows have the field.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Part {
    /// The values of these forms, such as a total in a column that also has times.
    Forms(BTreeSet<Form>),
    /// Each number without its last digits.
    Rounded,
}

impl Part {
    fn hash(&self, field: &Field, value: &[u8]) -> u128 {
        match self {
            Part::Forms(forms) => hash(field, if forms.contains(&Form::of(value)) { value } else { b"" }),
            Part::Rounded => hash(field, rounded(value).as_ref().map_or(value, String::as_bytes)),
        }
    }

    /// Adds the most of a field to `digests` on which the runs agree.
    fn learn(field: &Field, runs: &[Vec<&Row>], column: &Column, digests: &mut Digests) -> Option<Part> {
        let value = |run: usize, row: usize| &runs[run][row].fields[field][..];
        let cells = |part: &Part| -> Column {
            let of_run = |(run, cells): (usize, &Vec<(usize, u128)>)| {
                cells.iter().map(|(row, _)| (*row, part.hash(field, value(run, *row)))).collect()
            };
            column.iter().enumerate().map(of_run).collect()
        };
        let mut agree = |part: &Part| {
            let cells = cells(part);
            digests.toggle(&cells);
            let agree = digests.agree();
            digests.toggle(&cells);
            agree
        };

        let all_forms = BTreeSet::from_iter(column[0].iter().map(|(row, _)| Form::of(value(0, *row))));
        let mut forms = BTreeSet::new();
        let part = if all_forms.contains(&Form::Number) && agree(&Part::Rounded) {
            Part::Rounded
        } else if agree(&Part::Forms(BTreeSet::new())) {
            for form in all_forms.iter().filter(|_form| all_forms.len() > 1) {
                if agree(&Part::Forms(&forms | &BTreeSet::from([*form]))) {
                    forms.insert(*form);
                }
            }
            Part::Forms(forms)
        } else {
            return None;
        };
        // The number of words in a volatile text can vary, and a restart can lose the context of a trace.
        if part == Part::Forms(BTreeSet::new()) && (field.name().is_none() || field.is_in("header")) {
            return None;
        }
        digests.toggle(&cells(&part));
        Some(part)
    }
}

/// For each run, the index of each row that has a field, and the hash of that cell.
type Column = Vec<Vec<(usize, u128)>>;

fn hash(field: &Field, value: &[u8]) -> u128 {
    let seed = match field {
        Field::Inputs => 0,
        Field::Key => 1,
        Field::Named(name) => xxh3_64_with_seed(name.as_bytes(), 0),
        Field::Word(name, index) => xxh3_64_with_seed(name.as_bytes(), *index as u64 + 1),
    };
    xxh3_128_with_seed(value, seed)
}

/// Equal for rows that agree on the selected fields.
pub(super) fn digest(row: &Row, is_selected: impl Fn(&Field) -> bool) -> u128 {
    row.fields.iter().filter(|(field, _)| is_selected(field)).fold(0, |sum, (field, value)| sum ^ hash(field, value))
}

fn sorted(digests: impl Iterator<Item = u128>, has_counts: bool) -> Vec<u128> {
    let mut all = Vec::from_iter(digests);
    all.sort_unstable();
    if !has_counts {
        all.dedup();
    }
    all
}

pub(super) fn are_equal<T: PartialEq>(mut all: impl Iterator<Item = T>) -> bool {
    all.next().is_none_or(|first| all.all(|other| other == first))
}

/// The digests of each run's rows, over the fields that were added.
struct Digests {
    runs: Vec<Vec<u128>>,
    has_counts: bool,
}

impl Digests {
    /// A second call removes the field again.
    fn toggle(&mut self, column: &Column) {
        for (digests, cells) in self.runs.iter_mut().zip(column) {
            cells.iter().for_each(|(row, hash)| digests[*row] ^= hash);
        }
    }

    fn agree(&self) -> bool {
        are_equal(self.runs.iter().map(|digests| sorted(digests.iter().copied(), self.has_counts)))
    }
}

impl View {
    /// `runs` has the rows of each run. The `ignored` fields count as volatile.
    pub(super) fn learn(runs: &[Vec<&Row>], is_ignored: &dyn Fn(&Field) -> bool) -> Self {
        let has_counts = are_equal(runs.iter().map(Vec::len));
        let mut columns = BTreeMap::<&Field, Column>::new();
        for (run, rows) in runs.iter().enumerate() {
            for (index, row) in rows.iter().enumerate() {
                for (field, value) in &row.fields {
                    columns.entry(field).or_insert_with(|| vec![Vec::new(); runs.len()])[run]
                        .push((index, hash(field, value)));
                }
            }
        }

        let values = |cells: &Vec<(usize, u128)>, has_counts| sorted(cells.iter().map(|(_, hash)| *hash), has_counts);
        let has_same_values = |column: &Column| are_equal(column.iter().map(|cells| values(cells, has_counts)));
        let mut candidates =
            Vec::from_iter(columns.iter().filter(|(field, column)| !is_ignored(field) && has_same_values(column)));
        let no_fields = || Digests { runs: runs.iter().map(|rows| vec![0; rows.len()]).collect(), has_counts };

        let mut digests = no_fields();
        candidates.iter().for_each(|(_, column)| digests.toggle(column));
        let mut stable = BTreeSet::from_iter(candidates.iter().map(|(field, _)| (**field).clone()));
        if !digests.agree() {
            // A field can have the same values in other rows, as a position in the order of arrival does. The largest
            // group of fields that stay together describes the rows.
            candidates.sort_by_cached_key(|(field, column)| {
                (**field != &Field::Inputs, std::cmp::Reverse(values(&column[0], false).len()))
            });
            let mut groups = Vec::<BTreeSet<Field>>::new();
            while groups.len() < MAX_STARTS
                && let Some(start) =
                    candidates.iter().position(|(field, _)| groups.iter().all(|group| !group.contains(field)))
            {
                let mut digests = no_fields();
                let mut group = BTreeSet::new();
                for (field, column) in candidates.iter().cycle().skip(start).take(candidates.len()) {
                    digests.toggle(column);
                    if digests.agree() {
                        group.insert((**field).clone());
                    } else {
                        digests.toggle(column);
                    }
                }
                groups.push(group);
            }
            let rank =
                |group: &BTreeSet<Field>| (group.contains(&Field::Inputs), group.contains(&Field::Key), group.len());
            stable = groups.into_iter().rev().max_by_key(rank).unwrap_or_default();
        }

        let mut digests = no_fields();
        stable.iter().for_each(|field| digests.toggle(&columns[field]));
        let volatile = columns
            .iter()
            .filter(|(field, _)| !stable.contains(field) && !is_ignored(field) && ***field != Field::Inputs);
        let parts = volatile
            .filter_map(|(field, column)| Some(((*field).clone(), Part::learn(field, runs, column, &mut digests)?)));

        let is_in_all_runs = |column: &Column| column.iter().all(|cells| !cells.is_empty());
        View {
            parts: parts.collect(),
            cells: BTreeSet::new(),
            has_fixed_names: columns.iter().all(|(field, column)| field.name().is_none() || is_in_all_runs(column)),
            volatile: columns.into_keys().filter(|field| !stable.contains(field)).cloned().collect(),
            stable,
            has_counts,
        }
    }

    /// Finds the [`View::cells`] of a store.
    pub(super) fn learn_cells(&mut self, runs: &[Vec<&Row>], is_ignored: &dyn Fn(&Field) -> bool) {
        let mut values = BTreeMap::<(u128, &Field), Vec<&[u8]>>::new();
        for row in runs.iter().flatten() {
            let digest = self.digest(row);
            let is_open = |(field, value): &(&Field, &bytes::Bytes)| {
                !is_ignored(field) && self.volatile.contains(field) && !self.compares_value(field, value)
            };
            for (field, value) in row.fields.iter().filter(is_open).filter(|(_, value)| Form::of(value) == Form::Number)
            {
                values.entry((digest, field)).or_default().push(value);
            }
        }
        let is_equal = |values: &[&[u8]]| {
            values.len() == runs.len()
                && are_equal(values.iter())
                && values[0].iter().filter(|byte| byte.is_ascii_digit()).count() >= LEAST_CELL_DIGITS
        };
        let equal = Vec::from_iter(values.iter().filter(|(_, values)| is_equal(values)).map(|(cell, _)| *cell));
        // Among many values of one kind, such as durations, a few are equal by chance.
        let is_many = |field: &Field| values.keys().filter(|(_, other)| *other == field).count() > MAX_CELL_ROWS;
        let fields = BTreeSet::from_iter(
            BTreeSet::from_iter(equal.iter().map(|(_, field)| *field)).into_iter().filter(|field| !is_many(field)),
        );
        self.cells = equal
            .into_iter()
            .filter(|(_, field)| fields.contains(field))
            .map(|(digest, field)| (digest, field.clone()))
            .collect();
    }

    pub(super) fn compares(&self, field: &Field) -> bool {
        self.stable.contains(field) || self.has_fixed_names && field.name().is_some() && !self.volatile.contains(field)
    }

    pub(super) fn ignore<'a>(&mut self, fields: impl IntoIterator<Item = &'a Field>) {
        for field in fields {
            self.stable.remove(field);
            self.parts.remove(field);
            self.cells.retain(|(_, own)| own != field);
            self.volatile.insert(field.clone());
        }
    }

    /// Also leaves out what another view does.
    pub(super) fn widen(&mut self, other: &View) {
        let cells = &self.cells & &other.cells;
        for field in &other.volatile {
            self.ignore([field]);
            self.parts.extend(other.parts.get(field).map(|part| (field.clone(), part.clone())));
        }
        self.cells = cells;
    }

    /// The hash of what is compared of one value. It is zero if nothing is.
    pub(super) fn cell(&self, field: &Field, value: &[u8]) -> u128 {
        if self.compares(field) {
            hash(field, value)
        } else {
            self.parts.get(field).map_or(0, |part| part.hash(field, value))
        }
    }

    /// Whether more of this value is compared than that it is there.
    pub(super) fn compares_value(&self, field: &Field, value: &[u8]) -> bool {
        ![0, hash(field, b"")].contains(&self.cell(field, value))
    }

    pub(super) fn digest(&self, row: &Row) -> u128 {
        row.fields.iter().fold(0, |sum, (field, value)| sum ^ self.cell(field, value))
    }

    /// The digests of the rows, in a form that does not depend on their order.
    pub(super) fn content(&self, rows: &[&Row]) -> Vec<u128> {
        sorted(rows.iter().map(|row| self.digest(row)), self.has_counts)
    }
}
