//! How the rows of a run differ from those of a run without faults.

use super::view::{View, digest};
use crate::state::{Destination, Field, Row};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// Only destinations that differ have an entry.
pub(crate) type Differences = BTreeMap<Destination, Vec<Difference>>;

#[derive(Clone, Debug)]
pub(crate) struct Difference {
    pub(crate) what: What,
    /// The compared fields of the row without faults, if there is such a row.
    pub(crate) row: Row,
    /// [`View::digest`] of that row.
    pub(super) digest: u128,
    /// False if a correct application can cause it, by recording its retries or by losing a cache.
    pub(crate) is_certain: bool,
}

/// The variants are in the order in which a report prefers them.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum What {
    Missing,
    Changed(Vec<Change>),
    /// This field has a generated id that does not fit its row, or the row that it refers to.
    WrongId(Field, Bytes),
    Repeated,
    Reordered,
    /// The records of a key are in several partitions, so consumers lose their order.
    Split,
    Added,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Change {
    pub(crate) field: Field,
    pub(crate) found: Option<Bytes>,
    pub(crate) wanted: Option<Bytes>,
}

impl What {
    /// Whether a row has changed, but only in the selected fields.
    pub(super) fn changes_only(&self, is_selected: impl Fn(&Field) -> bool) -> bool {
        matches!(self, What::Changed(changes) if changes.iter().all(|change| is_selected(&change.field)))
    }
}

impl Change {
    /// Whether the field looks like a count of attempts or a last error: without faults, it is 0, 1 or empty in every
    /// row.
    fn can_record_a_retry(&self, constants: &BTreeMap<&Field, Option<&Bytes>>) -> bool {
        let number = |value: &Option<Bytes>| str::from_utf8(value.as_ref()?).ok()?.parse::<u32>().ok();
        let is_constant = constants.get(&self.field).is_none_or(Option::is_some);
        is_constant
            && match self.wanted.as_deref() {
                None | Some(b"") => true,
                Some(b"0" | b"1") => number(&self.found) > number(&self.wanted),
                Some(_) => false,
            }
    }
}

impl View {
    pub(super) fn difference(&self, what: What, row: &Row) -> Difference {
        let digest = self.digest(row);
        let mut row = row.clone();
        row.fields.retain(|field, value| self.compares_value(field, value) || *field == Field::Inputs);
        Difference { is_certain: what != What::Added, what, row, digest }
    }

    /// Rows that are equal also in their `numbers` count once towards the wanted rows.
    pub(super) fn compare(&self, wanted: &[&Row], found: &[&Row], numbers: &BTreeSet<Field>) -> Vec<Difference> {
        #[derive(Default)]
        struct Group<'a> {
            rows: [Vec<&'a Row>; 2],
            numbers: [BTreeSet<u128>; 2],
        }
        let mut groups = BTreeMap::<u128, Group<'_>>::new();
        let mut order = Vec::new();
        for (side, rows) in [wanted, found].into_iter().enumerate() {
            for row in rows {
                let digest = self.digest(row);
                order.extend((!groups.contains_key(&digest)).then_some(digest));
                let group = groups.entry(digest).or_default();
                group.rows[side].push(row);
                group.numbers[side].insert(self::digest(row, |field| numbers.contains(field)));
            }
        }

        let mut missing = Vec::new();
        let mut added = Vec::new();
        let mut differences = Vec::new();
        for Group { rows: [wanted, found], numbers } in order.iter().map(|digest| &groups[digest]) {
            let lacking =
                wanted.len().saturating_sub(found.len()).max(numbers[0].len().saturating_sub(numbers[1].len()));
            match (wanted.first(), self.has_counts) {
                (None, _) => added.extend(found),
                (Some(row), false) => missing.extend(found.is_empty().then_some(*row)),
                (Some(row), true) => {
                    missing.extend(std::iter::repeat_n(*row, lacking));
                    differences.extend(found.iter().skip(wanted.len()).map(|row| self.difference(What::Repeated, row)));
                }
            }
        }
        differences.extend(self.pair(wanted, &missing, &added));
        differences
    }

    /// Compares the single values of a volatile field on which the runs without faults agree, such as a total in a
    /// table of names and values. They may agree by chance.
    pub(super) fn compare_cells(&self, wanted: &[&Row], found: &[&Row]) -> Vec<Difference> {
        if self.cells.is_empty() {
            return Vec::new();
        }
        let [wanted, found] =
            [wanted, found].map(|rows| BTreeMap::from_iter(rows.iter().map(|row| (self.digest(row), *row))));
        let difference = |(digest, field): &(u128, Field)| {
            let row = wanted.get(digest)?;
            let [wanted, found] = [row, found.get(digest)?].map(|row| row.fields.get(field).cloned());
            let what =
                (found != wanted).then(|| What::Changed(vec![Change { field: field.clone(), found, wanted }]))?;
            Some(Difference { is_certain: false, ..self.difference(what, row) })
        };
        self.cells.iter().filter_map(difference).collect()
    }

    /// Takes a missing and an added row for one changed row if they share a value that no other wanted row has.
    fn pair(&self, wanted: &[&Row], missing: &[&Row], added: &[&Row]) -> Vec<Difference> {
        let mut holders = BTreeMap::<(&Field, &Bytes), usize>::new();
        let mut constants = BTreeMap::<&Field, Option<&Bytes>>::new();
        if !missing.is_empty() && !added.is_empty() {
            wanted.iter().flat_map(|row| &row.fields).for_each(|cell| *holders.entry(cell).or_default() += 1);
            for ((field, value), count) in &holders {
                constants.insert(field, (*count == wanted.len()).then_some(value));
            }
        }
        let is_unique = |cell: &(&Field, &Bytes)| self.compares(cell.0) && holders.get(cell) == Some(&1);
        let cells = added
            .iter()
            .enumerate()
            .flat_map(|(index, row)| row.fields.iter().filter(is_unique).map(move |cell| (cell, index)));
        let by_cell = BTreeMap::from_iter(cells);

        let mut unpaired = BTreeSet::from_iter(0..added.len());
        let mut differences = Vec::new();
        for row in missing {
            let sharing = row.fields.iter().filter_map(|cell| by_cell.get(&cell).copied());
            let partner = sharing.chain((wanted.len() == 1).then_some(0)).find(|index| unpaired.remove(index));
            let Some(other) = partner.map(|index| added[index]) else {
                differences.push(self.difference(What::Missing, row));
                continue;
            };

            let cell = |row: &Row, field: &Field| row.fields.get(field).map_or(0, |value| self.cell(field, value));
            let fields = row.fields.keys().chain(other.fields.keys());
            let fields = BTreeSet::from_iter(fields.filter(|field| cell(row, field) != cell(other, field)));
            let change = |field: &Field| Change {
                field: field.clone(),
                found: other.fields.get(field).cloned(),
                wanted: row.fields.get(field).cloned(),
            };
            let changes = Vec::from_iter(fields.into_iter().map(change));
            // A header can count the attempts too, a server can answer a repeated request in another way, and a
            // restart can begin a new folder.
            let is_harmless = |change: &Change| {
                ["header", "response", "folder"].iter().any(|name| change.field.is_in(name))
                    || wanted.len() > 1 && change.can_record_a_retry(&constants)
            };
            let is_certain = !changes.iter().all(is_harmless);
            differences.push(Difference { is_certain, ..self.difference(What::Changed(changes), row) });
        }
        differences.extend(unpaired.into_iter().map(|index| self.difference(What::Added, added[index])));
        differences
    }
}

impl Difference {
    pub(super) fn of_key(what: What, key: &[u8]) -> Self {
        let mut row = Row::default();
        row.set_key(key);
        Difference { what, row, digest: 0, is_certain: false }
    }

    /// No row has the identifier of this input.
    pub(super) fn of_input(input: usize) -> Self {
        let mut row = Row::default();
        row.set_inputs(vec![input]);
        Difference { what: What::Missing, row, digest: 0, is_certain: true }
    }
}
