//! Compares the volatile fields that hold times. They follow the date of a run, but a deadline can still be wrong.

use super::difference::{Change, Difference, What};
use super::view::View;
use crate::state::{Field, Row, day};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A run with another date is this many days later, at most.
const LATER_DAYS: u64 = 2;
/// Faults delay a result, and midnight can pass meanwhile.
const DELAY_DAYS: u64 = 1;

/// The latest day in this field for each digest, with its value and its row. Any other value counts as 1970.
fn latest<'a>(view: &View, rows: &[&'a Row], field: &Field) -> BTreeMap<u128, (u64, &'a Bytes, &'a Row)> {
    let cells = rows.iter().filter_map(|row| Some((row.fields.get(field)?, *row)));
    let mut all = Vec::from_iter(cells.map(|(value, row)| (day(value).unwrap_or(0), value, row)));
    all.sort_by_key(|(day, ..)| *day);
    all.into_iter().map(|cell| (view.digest(cell.2), cell)).collect()
}

/// The rows whose times are more than `days` apart.
fn differences(view: &View, [wanted, found]: [&[&Row]; 2], field: &Field, days: u64) -> Vec<Difference> {
    let found = latest(view, found, field);
    let difference = |(digest, (day, wanted, row)): (u128, (u64, &Bytes, &Row))| {
        let (_, found, _) = found.get(&digest).filter(|(other, ..)| other.abs_diff(day) > days)?;
        let change = Change { field: field.clone(), found: Some((*found).clone()), wanted: Some(wanted.clone()) };
        // A fault can also move the application's clock.
        Some(Difference { is_certain: false, ..view.difference(What::Changed(vec![change]), row) })
    };
    latest(view, wanted, field).into_iter().filter_map(difference).collect()
}

/// The volatile fields whose times differ between these runs only as far as their dates do.
pub(super) fn learn(view: &View, runs: &[Vec<&Row>], is_ignored: &dyn Fn(&Field) -> bool) -> BTreeSet<Field> {
    let follows_date = |field: &&Field| {
        !is_ignored(field)
            && runs[0].iter().any(|row| row.fields.get(field).is_some_and(|value| day(value).is_some()))
            && runs[1..].iter().all(|rows| differences(view, [&runs[0], rows], field, LATER_DAYS).is_empty())
    };
    view.volatile.iter().filter(follows_date).cloned().collect()
}

/// Both runs must have the same date.
pub(super) fn compare(view: &View, fields: &BTreeSet<Field>, rows: [&[&Row]; 2]) -> Vec<Difference> {
    fields.iter().flat_map(|field| differences(view, rows, field, DELAY_DAYS)).collect()
}
