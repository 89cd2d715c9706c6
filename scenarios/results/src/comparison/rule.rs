//! What must be equal in one destination.

use super::difference::{Change, Difference, What};
use super::numbering::number;
use super::settings::{Guarantee, Inputs, Settings};
use super::times;
use super::view::{View, are_equal, digest};
use crate::state::{Destination, Field, Form, Kind, Row, is_common, is_random_id};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::xxh3_128;

/// From this length on, a volatile value is taken for a time or a random id.
const LONG_VALUE: usize = 16;
const UUID_DIGITS: usize = 32;

pub(crate) type Rules = BTreeMap<Destination, Rule>;

#[derive(Clone, Debug)]
pub(crate) struct Rule {
    kind: Kind,
    /// Of all rows, or with `--expect same-result` of those without a key.
    pub(crate) all: View,
    /// Of the last row of each key, if runs agree on the keys.
    pub(crate) last: Option<View>,
    /// All runs have the identifiers of the same inputs here.
    pub(crate) has_same_inputs: bool,
    /// All runs have the rows of each key in the same order.
    has_order: bool,
    /// The fields that only number the rows.
    numbers: BTreeSet<Field>,
    /// The volatile fields whose times follow the date of the run.
    times: BTreeSet<Field>,
    skips_keyed_rows: bool,
    /// The input changes these rows. Other rows can differ for reasons of their own, such as the number of starts.
    pub(crate) is_result: bool,
    /// The fields whose binary data is volatile, and may have a result inside.
    pub(crate) opaque: BTreeSet<Field>,
    /// Why equal rows would prove nothing.
    pub(crate) doubt: Option<&'static str>,
}

pub(super) fn inputs_in<'a>(rows: impl IntoIterator<Item = &'a Row>) -> BTreeSet<usize> {
    rows.into_iter().flat_map(Row::inputs).collect()
}

fn key_of(row: &Row) -> Option<&[u8]> {
    row.fields.get(&Field::Key).map(|key| &key[..])
}

/// Whether a field of a response identifies what the request has created, and not the request itself.
fn is_created_id(name: &str, value: &[u8]) -> bool {
    let last = name.rsplit('.').next().unwrap_or(name).to_ascii_lowercase();
    let is_of_request = ["request", "trace", "span", "correlation"].iter().any(|word| last.contains(word));
    !is_of_request && (last == "location" || last.ends_with("id") || is_random_id(value))
}

/// The last row of each key that does not end with a tombstone. `has_keyless`: the rows without a key share one.
fn last_rows<'a>(rows: &[&'a Row], kind: Kind, has_keyless: bool) -> Vec<&'a Row> {
    let rows = rows.iter().map(|row| (key_of(row), *row)).filter(|(key, _)| key.is_some() || has_keyless);
    let has_value = |row: &&Row| kind != Kind::Topic || row.fields.keys().any(|field| field.is_in("value"));
    BTreeMap::from_iter(rows).into_values().filter(has_value).collect()
}

impl Rule {
    pub(super) fn learn(
        destination: &Destination,
        runs: &[Vec<&Row>],
        numbers: BTreeSet<Field>,
        (settings, inputs): (&Settings, &Inputs),
    ) -> Self {
        let kind = destination.kind;
        let waived = settings.waived_fields(destination);
        let is_ignored = |field: &Field| numbers.contains(field) || waived.iter().any(|name| field.is_in(name));
        let skips_keyed_rows = settings.is_same_result && kind == Kind::Topic;
        let selected = Vec::from_iter(runs.iter().map(|rows| Rule::select(rows, skips_keyed_rows)));
        let mut all = View::learn(&selected, &is_ignored);
        if !kind.is_append_only() || kind == Kind::File {
            all.learn_cells(&selected, &is_ignored);
        }

        // If the number of rows varies, those without a key can be snapshots of a total.
        let last_rows = Vec::from_iter(runs.iter().map(|rows| last_rows(rows, kind, !all.has_counts)));
        let last = View::learn(&last_rows, &is_ignored);
        let has_last = kind.is_append_only()
            && last.has_counts
            && !last_rows[0].is_empty()
            && !last.volatile.contains(&Field::Key);

        let mentions = Vec::from_iter(selected.iter().map(|rows| inputs_in(rows.iter().copied())));
        let has_same_inputs = !mentions[0].is_empty() && are_equal(mentions.iter());
        let last = has_last.then_some(last);
        let mut rule = Rule {
            kind,
            times: times::learn(&all, &selected, &is_ignored),
            all,
            last,
            has_same_inputs,
            has_order: false,
            numbers: numbers.clone(),
            skips_keyed_rows,
            is_result: false,
            opaque: BTreeSet::new(),
            doubt: None,
        };
        rule.has_order = (kind.is_append_only() || kind == Kind::Key || !numbers.is_empty())
            && rule.all.has_counts
            && are_equal(selected.iter().map(|rows| rule.histories(rows, inputs)));

        let has_last_values =
            rule.last.as_ref().is_some_and(|last| last.stable.iter().any(|field| *field != Field::Key));
        let has_distinct_rows = 2 * rule.all.content(&selected[0]).len() > selected[0].len().max(2);
        let (view, rows) = rule.last.as_ref().map_or((&rule.all, &runs[0]), |last| (last, &last_rows[0]));
        let binary = rows
            .iter()
            .flat_map(|row| row.binary_fields().filter(|field| !view.compares_value(field, &row.fields[field])));
        rule.opaque = binary.filter(|field| !is_ignored(field)).cloned().collect();
        let has_all = |inputs_here: &BTreeSet<usize>| inputs_here.len() == inputs.rows.len();
        rule.doubt = match () {
            () if !has_same_inputs && mentions.iter().any(has_all) => {
                Some("only one of two runs without faults has each input there")
            }
            () if selected[0].len() < runs[0].len() && !has_last_values => {
                Some("two runs without faults already differ there")
            }
            () if rule.all.has_counts || has_same_inputs || has_last_values || has_distinct_rows => None,
            () => Some("two runs without faults already differ there"),
        };
        rule
    }

    fn select<'a>(rows: &[&'a Row], skips_keyed_rows: bool) -> Vec<&'a Row> {
        rows.iter().copied().filter(|row| !skips_keyed_rows || key_of(row).is_none()).collect()
    }

    /// Whether the rows cannot be told from these, as far as the rule goes.
    pub(super) fn sees_no_change(&self, first: &[&Row], second: &[&Row]) -> bool {
        let last_content = |view: &View, rows| view.content(&last_rows(rows, self.kind, !self.all.has_counts));
        self.all.content(first) == self.all.content(second)
            && self.last.as_ref().is_none_or(|view| last_content(view, first) == last_content(view, second))
    }

    /// Whether a volatile field has short values, which the order of the input can decide.
    pub(super) fn may_depend_on_order(&self, rows: &[&Row]) -> bool {
        let is_short = |value: &[u8]| {
            Form::of(value) == Form::Number
                || value.len() < LONG_VALUE && Form::of(value) != Form::LargeNumber && !is_common(value)
        };
        let is_open = |field: &Field| {
            field.name().is_some() && self.all.volatile.contains(field) && !self.numbers.contains(field)
        };
        rows.iter().flat_map(|row| &row.fields).any(|(field, value)| is_open(field) && is_short(value))
    }

    /// Whether this rule compares a field of all rows that the other one leaves out.
    pub(super) fn is_stricter_than(&self, other: &Rule) -> bool {
        self.doubt.is_none()
            && self.all.has_counts
            && self.all.stable.iter().any(|field| field.name().is_some() && other.all.volatile.contains(field))
    }

    pub(super) fn ignore(&mut self, fields: &BTreeSet<Field>) {
        [&mut self.all].into_iter().chain(&mut self.last).for_each(|view| view.ignore(fields));
    }

    /// Also leaves out what another rule does, which was learned from more runs. Returns false if that leaves out more
    /// than single fields.
    pub(super) fn widen(&mut self, other: &Rule) -> bool {
        self.all.widen(&other.all);
        self.last.iter_mut().zip(&other.last).for_each(|(own, other)| own.widen(other));
        self.times.retain(|field| other.times.contains(field));
        self.has_order &= other.has_order;
        other.doubt.is_none()
            && other.all.has_counts >= self.all.has_counts
            && other.last.is_some() >= self.last.is_some()
    }

    /// The digests of the rows of each key, in their order. Outside of topics, a row without a key has that of its
    /// input.
    fn histories<'a>(&self, rows: &[&'a Row], inputs: &'a Inputs) -> BTreeMap<&'a [u8], Vec<u128>> {
        let mut histories = BTreeMap::<_, Vec<_>>::new();
        // A table has no order of its own, but its sequence shows in which order the rows were added.
        let mut rows = rows.to_vec();
        if !self.kind.is_append_only() && self.kind != Kind::Key {
            rows.sort_by_cached_key(|row| {
                Vec::from_iter(self.numbers.iter().filter_map(|field| number(row.fields.get(field)?)))
            });
        }
        for row in rows {
            if let Some(subject) = self.subject(row, inputs) {
                histories.entry(subject).or_default().push(self.all.digest(row));
            }
        }
        histories
    }

    fn subject<'a>(&self, row: &'a Row, inputs: &'a Inputs) -> Option<&'a [u8]> {
        let own = key_of(row).filter(|_key| self.all.compares(&Field::Key));
        own.or_else(|| inputs.key(row.inputs().next().filter(|_input| self.kind != Kind::Topic)?))
    }

    /// The keys whose wanted rows are all there, but in another order. Repeats between them do not matter.
    fn reordered(&self, wanted: &[&Row], found: &[&Row], inputs: &Inputs) -> Vec<Difference> {
        let found = self.histories(found, inputs);
        let mut subjects = BTreeSet::new();
        for (subject, history) in self.histories(wanted, inputs) {
            let all = found.get(subject).map_or(&[][..], Vec::as_slice);
            let present = BTreeSet::from_iter(all);
            let mut rest = all.iter();
            if history.iter().all(|digest| present.contains(digest))
                && !history.iter().all(|digest| rest.any(|other| other == digest))
            {
                subjects.insert(subject);
            }
        }
        let difference = |row: &&Row| {
            let subject = subjects.take(self.subject(row, inputs)?)?;
            // Without a key of its own, nothing says that the order of a row matters.
            Some(Difference { is_certain: key_of(row).is_some(), ..Difference::of_key(What::Reordered, subject) })
        };
        wanted.iter().filter_map(difference).collect()
    }

    /// The repeats that have created something new: a request that was answered with another id, and a line of a file
    /// with another random id in its text or its path.
    fn repeats_with_new_ids(&self, wanted: &[&Row], found: &[&Row]) -> Vec<Difference> {
        let is_id = |field: &Field, value: &[u8]| match self.kind {
            Kind::File => !self.all.compares(field) && is_random_id(value),
            _ => field.is_in("response") && field.name().is_some_and(|name| is_created_id(name, value)),
        };
        let subject = |row: &Row| digest(row, |field| self.all.compares(field) && !field.is_in("response"));
        let ids_of = |row: &Row| {
            let mut parts = row.context.split(|byte| !byte.is_ascii_hexdigit() && *byte != b'-');
            let in_path = parts.find(|part| part.len() >= UUID_DIGITS).map_or(0, xxh3_128);
            in_path ^ digest(row, |field| is_id(field, &row.fields[field]))
        };
        let [wanted_ids, mut found_ids] = [wanted, found].map(|rows| {
            let mut all = BTreeMap::<u128, BTreeSet<u128>>::new();
            for row in rows.iter().filter(|row| row.inputs().next().is_some() && ids_of(row) != 0) {
                all.entry(subject(row)).or_default().insert(ids_of(row));
            }
            all
        });
        found_ids.retain(|subject, ids| wanted_ids.get(subject).is_some_and(|usual| ids.len() > usual.len()));
        let repeated = found.iter().filter(|row| found_ids.remove(&subject(row)).is_some());
        repeated.map(|row| Difference { is_certain: false, ..self.all.difference(What::Repeated, row) }).collect()
    }

    /// `idle` has the rows of a run without input, which an application may append at each start.
    pub(super) fn compare(
        &self,
        [wanted, found, idle]: [&[&Row]; 3],
        guarantee: Option<Guarantee>,
        inputs: &Inputs,
    ) -> Vec<Difference> {
        let [all_wanted, all_found] = [wanted, found].map(|rows| Rule::select(rows, self.skips_keyed_rows));
        let mut differences = self.all.compare(&all_wanted, &all_found, &self.numbers);
        differences.extend(self.all.compare_cells(&all_wanted, &all_found));
        differences.extend(times::compare(&self.all, &self.times, [&all_wanted, &all_found]));

        let is_exact = guarantee == Some(Guarantee::ExactlyOnce);
        let may_repeat = guarantee.map_or(self.kind.is_append_only(), |guarantee| guarantee == Guarantee::AtLeastOnce);
        let idle = BTreeSet::from_iter(idle.iter().map(|row| self.all.digest(row)));
        // An intermediate total differs from the other rows of its key only in its numbers.
        let wording = |row: &Row| {
            digest(row, |field| {
                field.name().is_some()
                    && self.all.compares(field)
                    && (*field == Field::Key || Form::of(&row.fields[field]) == Form::Text)
            })
        };
        let wordings =
            BTreeSet::from_iter(wanted.iter().filter(|_row| !differences.is_empty()).map(|row| wording(row)));
        let request = |row: &Row| digest(row, |field| self.all.compares(field) && !field.is_in("response"));
        let requests =
            BTreeSet::from_iter(wanted.iter().filter(|_row| self.kind == Kind::Endpoint).map(|row| request(row)));
        let mut copies = BTreeMap::<u128, usize>::new();
        if self.kind == Kind::Topic && self.numbers.is_empty() && !differences.is_empty() {
            all_wanted.iter().for_each(|row| *copies.entry(self.all.digest(row)).or_default() += 1);
        }
        differences.retain_mut(|Difference { what, row, digest, is_certain }| match what {
            What::Repeated | What::Added if idle.contains(digest) => {
                *is_certain = false;
                !self.kind.is_append_only()
            }
            What::Added if !is_exact && requests.contains(&request(row)) => false,
            What::Added | What::Repeated if self.kind == Kind::Query => false,
            // Among equal records, a repeat can take the place of a lost one.
            What::Repeated if may_repeat => {
                *is_certain = false;
                row.inputs().next().is_none() && copies.get(digest).is_some_and(|count| *count > 1)
            }
            What::Added if is_exact && self.all.has_counts => {
                *is_certain = true;
                true
            }
            // A later row replaces an intermediate total, but not a second result of an input.
            What::Added => {
                self.last.is_none()
                    || !wordings.contains(&wording(row))
                    || self.all.has_counts && (key_of(row).is_none() || self.has_same_inputs)
            }
            What::Missing | What::Changed(_) | What::WrongId(..) | What::Repeated | What::Reordered | What::Split => {
                true
            }
        });

        if guarantee.is_none() && [Kind::Endpoint, Kind::File].contains(&self.kind) && self.all.has_counts {
            differences.extend(self.repeats_with_new_ids(&all_wanted, &all_found));
        }
        if self.has_same_inputs {
            let lacking = differences
                .iter()
                .filter(|difference| difference.what == What::Missing)
                .map(|difference| &difference.row);
            let known = inputs_in(all_found.iter().copied().chain(lacking));
            differences.extend(
                inputs_in(all_wanted.iter().copied()).difference(&known).map(|input| Difference::of_input(*input)),
            );
        }
        if let Some(view) = &self.last {
            let [wanted, found] = [wanted, found].map(|rows| last_rows(rows, self.kind, !self.all.has_counts));
            let mut of_keys = view.compare(&wanted, &found, &BTreeSet::new());
            // A redelivered input can have another result after its right one, such as a notice of the duplicate.
            for Difference { what, row, is_certain, .. } in &mut of_keys {
                let is_of_same_input = what.changes_only(|field| *field != Field::Inputs);
                *is_certain &=
                    !(is_of_same_input && self.has_same_inputs && self.all.has_counts && row.inputs().next().is_some());
            }
            // The comparison of all rows shows the same loss.
            let has_losses = differences.iter().any(|difference| difference.what == What::Missing);
            differences.extend(of_keys.into_iter().filter(|difference| !has_losses || difference.what == What::Added));
        }
        // A server answers the repeat of a PUT with 200 instead of 201.
        let is_success = |change: &Change| {
            change.field.is_in("response.status") && change.found.as_ref().is_some_and(|code| code.starts_with(b"2"))
        };
        differences.retain(|Difference { what, .. }| !matches!(what, What::Changed(all) if all.iter().all(is_success)));
        if self.has_order {
            differences.extend(self.reordered(&all_wanted, &all_found, inputs));
        }

        // The bytes of a binary file can depend on the history of its content.
        let is_binary_file = self.kind == Kind::File && wanted.iter().any(|row| row.binary_fields().next().is_some());
        for difference in &mut differences {
            difference.is_certain &= self.is_result
                && ![Kind::ExpiringKey, Kind::Query].contains(&self.kind)
                && (!is_binary_file || difference.what == What::Missing);
        }
        differences
    }
}
