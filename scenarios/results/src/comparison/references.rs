//! What holds for generated ids, although their values differ in each run.

use super::difference::{Difference, Differences, What};
use super::numbering::{Fields, Rows, number};
use super::rule::Rules;
use crate::state::{Destination, Field, Kind, Row, is_random_id};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

type Place = (Destination, Field);

#[derive(Default)]
pub(super) struct References {
    /// Each id in these fields is that of a row in one of the other places. Two sequences can have the same numbers.
    targets: BTreeMap<Place, Vec<Place>>,
    /// For each field with ids, the places in which it refers to the same rows in all runs without faults.
    same_rows: BTreeMap<Place, Vec<Place>>,
    /// The least number of each field that has a different number in every row.
    sequences: BTreeMap<Place, i64>,
}

fn cells<'a>(rows: &'a Rows, (destination, field): &'a Place) -> impl Iterator<Item = (&'a Bytes, &'a Row)> {
    rows.get(destination).into_iter().flatten().filter_map(|row| Some((row.fields.get(field)?, row)))
}

fn values<'a>(rows: &'a Rows, place: &'a Place) -> BTreeSet<&'a Bytes> {
    cells(rows, place).map(|(value, _)| value).collect()
}

fn is_primary_key((destination, field): &Place) -> bool {
    !destination.kind.is_append_only() && field.name().is_some_and(|name| name.eq_ignore_ascii_case("id"))
}

/// The digest of the row that has each id.
fn owners<'a>(rules: &Rules, rows: &'a Rows, target: &'a Place) -> BTreeMap<&'a Bytes, u128> {
    cells(rows, target).map(|(value, row)| (value, rules[&target.0].all.digest(row))).collect()
}

/// The digest of each row, with that of the row to which it refers.
fn links(rules: &Rules, rows: &Rows, place: &Place, target: &Place) -> BTreeSet<(u128, u128)> {
    let owners = owners(rules, rows, target);
    let link = |(value, row)| Some((rules[&place.0].all.digest(row), *owners.get(value)?));
    cells(rows, place).filter_map(link).collect()
}

impl References {
    pub(super) fn learn(rules: &Rules, runs: &[Rows; 2], sequences: &Fields) -> Self {
        let mut ids = Vec::new();
        for (destination, rule) in
            rules.iter().filter(|(destination, rule)| rule.is_result && destination.kind != Kind::ExpiringKey)
        {
            for field in rule.all.volatile.iter().filter(|field| **field != Field::Inputs) {
                let place = (destination.clone(), field.clone());
                let is_number =
                    field.name().is_some() && sequences.get(destination).is_some_and(|fields| fields.contains(field));
                if is_number || cells(&runs[0], &place).all(|(value, _)| is_random_id(value)) {
                    ids.push((place, is_number));
                }
            }
        }
        let ids = Vec::from_iter(ids.iter().map(|(place, is_number)| {
            let values = runs.each_ref().map(|rows| values(rows, place));
            let is_unique = runs.iter().zip(&values).all(|(rows, values)| cells(rows, place).count() == values.len());
            (place, *is_number, values, is_unique)
        }));

        let mut references = References::default();
        for (place, is_number, values, is_unique) in ids.iter().filter(|(_, _, values, _)| !values[0].is_empty()) {
            // A unique number can refer to a row, or come from a sequence of its own, which has other gaps.
            let may_be_sequence = *is_number && *is_unique;
            if may_be_sequence {
                let least = values[0].iter().filter_map(|value| number(value)).min();
                references.sequences.extend(least.map(|least| ((*place).clone(), least.min(1))));
                if is_primary_key(place) {
                    continue;
                }
            }
            let targets = ids.iter().filter(|(other, _, of_other, is_unique)| {
                let has_all = values.iter().zip(of_other).all(|(own, of_other)| own.is_subset(of_other));
                let is_other = if *is_number { other.0 != place.0 } else { other != place };
                is_other && *is_unique && !other.0.kind.is_append_only() && has_all
            });
            let targets = Vec::from_iter(targets.map(|(other, ..)| (*other).clone()));
            let has_same_rows =
                |target: &&Place| links(rules, &runs[0], place, target) == links(rules, &runs[1], place, target);
            references.same_rows.insert((*place).clone(), targets.iter().filter(has_same_rows).cloned().collect());
            references.targets.extend((!targets.is_empty()).then(|| ((*place).clone(), targets)));
        }
        references
    }

    /// Adds the rows with a wrong id.
    pub(super) fn check(
        &self,
        rules: &Rules,
        [wanted, found]: [&Rows; 2],
        is_waived: &dyn Fn(&Place) -> bool,
        all: &mut Differences,
    ) {
        for place in BTreeSet::from_iter(self.targets.keys().chain(self.sequences.keys())) {
            let (destination, field) = place;
            let Some(rule) = rules.get(destination).filter(|_rule| !is_waived(place)) else { continue };
            let is_compared = |(other, _): &&Place| rules.contains_key(other);
            let targets = Vec::from_iter(self.targets.get(place).into_iter().flatten().filter(is_compared));
            let known = BTreeSet::from_iter(targets.iter().flat_map(|target| values(found, target)));

            // A row that differs itself is reported as such, and says nothing about the references to it.
            let same_rows = self.same_rows.get(place).into_iter().flatten().filter(is_compared);
            let same_rows = Vec::from_iter(same_rows.map(|target| {
                let links = links(rules, wanted, place, target);
                let (rows, usual_owners): (BTreeSet<_>, BTreeSet<_>) = links.iter().copied().unzip();
                let owners = owners(rules, found, target);
                move |value: &Bytes, own: u128| {
                    owners.get(value).is_some_and(|owner| {
                        !rows.contains(&own) || !usual_owners.contains(owner) || links.contains(&(own, *owner))
                    })
                }
            }));
            let refers_well = |value: &Bytes, own: u128| {
                targets.is_empty()
                    || known.contains(value) && (same_rows.is_empty() || same_rows.iter().any(|fits| fits(value, own)))
            };

            // The number of a message can come from a counter in memory.
            let may_restart = destination.kind.is_append_only();
            let least = self.sequences.get(place);
            let mut holders = BTreeMap::new();
            let mut right = BTreeSet::new();
            let mut wrong = Vec::new();
            for (value, row) in cells(found, place) {
                let own = rule.all.digest(row);
                let is_well_numbered = least.is_none_or(|least| {
                    number(value).is_some_and(|number| number >= *least)
                        && (may_restart || *holders.entry(value).or_insert(own) == own)
                });
                if is_well_numbered && refers_well(value, own) {
                    right.insert(own);
                } else {
                    // Two sequences can agree without faults, although neither refers to the other.
                    let is_certain = least.is_none() || !is_well_numbered;
                    let what = What::WrongId(field.clone(), value.clone());
                    wrong.push(Difference { is_certain, ..rule.all.difference(what, row) });
                }
            }
            // A consumer may drop the repeat of a row, whatever id it has.
            wrong.iter_mut().for_each(|wrong| wrong.is_certain &= !may_restart || !right.contains(&wrong.digest));
            all.entry(destination.clone()).or_default().extend(wrong);
        }
    }
}
