//! The values by which an input is recognized in the rows of an application.

use super::row::{Row, shown};
use super::value::is_common;
use aho_corasick::{AhoCorasick, MatchKind};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// The least and the most bytes of an identifier.
const LENGTHS: std::ops::RangeInclusive<usize> = 5..=200;
/// A shorter number could be the microseconds of a time.
const LEAST_DIGITS: usize = 7;
/// A field identifies inputs if no more than this many of them have one of its values, on average.
const MOST_SHARERS: usize = 4;

pub struct Identifiers {
    /// Each identifier with the first input that has it.
    patterns: Vec<(Bytes, usize)>,
    /// For each input that has an identifier, the index of its first pattern, and whether other inputs share that.
    of_inputs: BTreeMap<usize, (usize, bool)>,
    automaton: Option<AhoCorasick>,
}

fn is_number(text: &[u8]) -> bool {
    text.iter().all(u8::is_ascii_digit)
}

fn is_distinctive(value: &[u8]) -> bool {
    let is_short_number = is_number(value) && value.len() < LEAST_DIGITS;
    LENGTHS.contains(&value.len()) && !is_short_number && !is_common(value)
}

impl Identifiers {
    /// Takes the fields whose values differ between the inputs. A value that several inputs share counts only if it
    /// has a digit and they have no identifiers of their own, as in the steps of one order.
    pub(crate) fn new<'a>(inputs: impl Iterator<Item = (usize, &'a Row)>) -> Self {
        let mut columns = BTreeMap::<&str, Vec<&Bytes>>::new();
        let mut holders = BTreeMap::<&Bytes, Vec<usize>>::new();
        for (input, row) in inputs {
            for (name, value) in row.named().filter(|(_, value)| is_distinctive(value)) {
                columns.entry(name).or_default().push(value);
                let holders = holders.entry(value).or_default();
                holders.extend((holders.last() != Some(&input)).then_some(input));
            }
        }
        columns.retain(|_, values| {
            let distinct = BTreeSet::from_iter(values.iter()).len();
            distinct >= 2 && distinct * MOST_SHARERS >= values.len()
        });

        let mut patterns = Vec::new();
        let mut of_inputs = BTreeMap::<usize, (usize, bool)>::new();
        for is_shared in [false, true] {
            for value in columns.values().flatten() {
                let is_due = |inputs: &Vec<usize>| match inputs[..] {
                    [_] => true,
                    _ => {
                        is_shared
                            && value.iter().any(u8::is_ascii_digit)
                            && inputs.iter().all(|input| !of_inputs.contains_key(input))
                    }
                };
                let Some(inputs) = holders.get(value).filter(|inputs| is_due(inputs)).cloned() else { continue };
                holders.remove(value);
                inputs.iter().for_each(|input| _ = of_inputs.entry(*input).or_insert((patterns.len(), is_shared)));
                patterns.push(((*value).clone(), inputs[0]));
            }
        }
        let automaton =
            AhoCorasick::builder().match_kind(MatchKind::LeftmostLongest).build(patterns.iter().map(|(text, _)| text));
        Identifiers { automaton: automaton.ok().filter(|_automaton| !patterns.is_empty()), patterns, of_inputs }
    }

    /// An identifier of this input, for a report.
    pub(crate) fn name(&self, input: usize) -> Option<String> {
        Some(shown(&self.patterns[self.of_inputs.get(&input)?.0].0))
    }

    /// The input that [`Identifiers::find`] returns for this input's identifier, and whether other inputs share that.
    pub(crate) fn owner(&self, input: usize) -> Option<(usize, bool)> {
        self.of_inputs.get(&input).map(|(pattern, is_shared)| (self.patterns[*pattern].1, *is_shared))
    }

    /// The input of each identifier in a row.
    pub(crate) fn find_in(&self, row: &Row) -> Vec<usize> {
        let names = row.fields.keys().filter_map(|field| Some(field.name()?.as_bytes()));
        let parts = row.named().map(|(_, value)| &value[..]).chain(names).chain([&row.context[..]]);
        parts.flat_map(|bytes| self.find(bytes)).collect()
    }

    /// `key-1` is not in `key-12`, and a number is not in a word. Other neighbors are allowed, because a binary format
    /// can put any byte beside a string.
    fn find(&self, bytes: &[u8]) -> Vec<usize> {
        let Some(automaton) = self.automaton.as_ref().filter(|_automaton| bytes.len() >= *LENGTHS.start()) else {
            return Vec::new();
        };
        let whole = automaton.find_iter(bytes).filter(|found| {
            let text = &bytes[found.range()];
            let continues = |own: Option<&u8>, neighbor: Option<&u8>| match neighbor {
                Some(neighbor) if is_number(text) => neighbor.is_ascii_alphanumeric(),
                Some(neighbor) => neighbor.is_ascii_digit() && own.is_some_and(u8::is_ascii_digit),
                None => false,
            };
            !continues(text.first(), bytes[..found.start()].last()) && !continues(text.last(), bytes.get(found.end()))
        });
        whole.map(|found| self.patterns[found.pattern().as_usize()].1).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: &[&str]) -> Identifiers {
        let rows = Vec::from_iter(values.iter().map(|value| {
            let mut row = Row::default();
            row.add("value", value.as_bytes());
            row
        }));
        Identifiers::new(rows.iter().enumerate())
    }

    #[test]
    fn an_identifier_counts_only_as_a_whole() {
        let all = of(&[r#"{"k": "key-1", "a": {"n": 7310001}}"#, r#"{"k": "key-2", "a": {"n": 7310002}}"#]);
        assert_eq!(all.find(b"\x0akey-2x key-12 (7310001,17310002,a7310002f) key-1"), [1, 0, 0]);
    }

    #[test]
    fn punctuation_and_accents_do_not_hide_an_identifier() {
        assert_eq!(of(&["baker's-corner", "Bäckerei Nord"]).find("Bäckerei Nord, baker's-corner".as_bytes()), [1, 0]);
    }

    #[test]
    fn values_that_are_constant_or_can_occur_by_chance_identify_nothing() {
        for values in [
            &["123456", "123457"][..],
            &["1767268800", "1767268801"],
            &[r#"{"at": "2026-01-01T12:00:00Z"}"#, r#"{"at": "2026-01-01T12:00:01Z"}"#],
            &[r#"{"sum": 1234.56}"#, r#"{"sum": 1234.57}"#],
            &["orders", "orders"],
            &["orders"],
        ] {
            assert!(of(values).patterns.is_empty(), "{values:?}");
        }
    }
}
