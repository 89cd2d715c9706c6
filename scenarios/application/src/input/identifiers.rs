//! The identifiers by which each input is recognized in the records, rows and requests of an application.

use super::goal::Goal;
use aho_corasick::{AhoCorasick, MatchKind};
use broker_types::lean::{LeanMap, LeanSet};
use regex_lite::Regex;
use serde_json::Value;
use std::sync::LazyLock;

/// The least and the most bytes of an identifier.
const LENGTHS: std::ops::RangeInclusive<usize> = 5..=200;
/// A shorter number could be the microseconds of a time.
const LEAST_DIGITS: usize = 7;

/// Dates, times since 1970 in seconds or milliseconds, and amounts. An application writes such values of its own.
static COMMON: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(\d{4}-\d\d-\d\d.*|[12]\d{9}(\d{3})?|-?\d*\.\d+)$").expect("it is valid"));

/// The values of one input, each under the path of its field.
type Fields = LeanMap<String, Vec<u8>>;

pub struct Identifiers {
    /// The identifiers of each field, in the order of the inputs. One field follows another.
    patterns: Vec<Vec<u8>>,
    inputs: usize,
    automaton: AhoCorasick,
}

fn is_number(text: &[u8]) -> bool {
    text.iter().all(u8::is_ascii_digit)
}

fn is_distinctive(text: &[u8]) -> bool {
    let is_short_number = is_number(text) && text.len() < LEAST_DIGITS;
    LENGTHS.contains(&text.len()) && !is_short_number && !COMMON.is_match(&String::from_utf8_lossy(text))
}

fn add_json(path: String, value: Value, fields: &mut Fields) {
    match value {
        Value::Object(all) => {
            all.into_iter().for_each(|(name, value)| add_json(format!("{path}/{name}"), value, fields));
        }
        Value::Array(all) => all.into_iter().take(1).for_each(|first| add_json(format!("{path}/0"), first, fields)),
        // Each format escapes other characters in its own way.
        Value::String(text)
            if !text.contains(['"', '\'', '\\']) && text.bytes().all(|byte| (32..127).contains(&byte)) =>
        {
            fields.insert(path, text.into());
        }
        Value::Number(number) => drop(fields.insert(path, number.to_string().into())),
        _ => {}
    }
}

/// `names` are a record's key, or the parts of a request's path.
fn fields<'a>(names: impl Iterator<Item = &'a [u8]>, value: &[u8]) -> Fields {
    let mut fields: Fields = names.enumerate().map(|(index, name)| (index.to_string(), name.to_vec())).collect();
    match serde_json::from_slice(value) {
        Ok(json) => add_json("value".to_owned(), json, &mut fields),
        Err(_) => drop(fields.insert("value".to_owned(), value.to_vec())),
    }
    fields.retain(|_, text| is_distinctive(text));
    fields
}

impl Identifiers {
    /// Takes each field that has another value in each input. Returns `None` if there is no such field.
    pub fn of(goal: &Goal) -> Option<Self> {
        let records = goal.feed().into_iter().flat_map(|feed| {
            let key = |index| feed.key(index).map(|key| &key[..]).into_iter();
            feed.records.iter().enumerate().map(move |(index, (_, value))| fields(key(index), value))
        });
        let requests = goal.requests().into_iter().flat_map(|requests| &requests.all).map(|request| {
            fields(request.path.split(['/', '?', '&', '=']).map(str::as_bytes), request.body.as_bytes())
        });

        let mut inputs = records.chain(requests);
        let mut columns = Vec::from_iter(inputs.next()?.into_iter().map(|(path, text)| (path, vec![text])));
        for mut fields in inputs {
            columns.retain_mut(|(path, texts)| fields.remove(path).map(|text| texts.push(text)).is_some());
        }

        // A value that two inputs share, even in different fields, identifies neither.
        let mut taken = LeanSet::new();
        columns.retain(|(_, texts)| {
            let distinct: LeanSet<Vec<u8>> = texts.iter().cloned().collect();
            let is_unique = distinct.len() == texts.len() && distinct.iter().all(|text| !taken.contains(text));
            if is_unique {
                taken.extend(distinct);
            }
            is_unique
        });
        let inputs = columns.first()?.1.len();
        let patterns = Vec::from_iter(columns.into_iter().flat_map(|(_, texts)| texts));
        let automaton = AhoCorasick::builder().match_kind(MatchKind::LeftmostLongest).build(&patterns).ok()?;
        Some(Identifiers { patterns, inputs, automaton })
    }

    /// An identifier of this input, for a report.
    pub(crate) fn name(&self, input: usize) -> String {
        format!("{:.80}", broker_types::OneLine(String::from_utf8_lossy(&self.patterns[input])).to_string())
    }

    /// The index of the input for each identifier in these bytes. `key-1` is not in `key-12`, and a number is not in a
    /// word. Other neighbors are allowed, because a binary format can put any byte beside a string.
    pub(crate) fn find(&self, bytes: &[u8]) -> Vec<u32> {
        let whole = self.automaton.find_iter(bytes).filter(|found| {
            let text = &bytes[found.range()];
            let continues = |own: Option<&u8>, neighbor: Option<&u8>| match neighbor {
                Some(neighbor) if is_number(text) => neighbor.is_ascii_alphanumeric(),
                Some(neighbor) => neighbor.is_ascii_digit() && own.is_some_and(u8::is_ascii_digit),
                None => false,
            };
            !continues(text.first(), bytes[..found.start()].last()) && !continues(text.last(), bytes.get(found.end()))
        });
        whole.map(|found| (found.pattern().as_usize() % self.inputs) as u32).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Feed;

    fn of(records: &[(&'static str, &'static str)]) -> Option<Identifiers> {
        let records = records.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        Identifiers::of(&Goal {
            input: Some(crate::GoalInput::Records(Feed { records, ..Feed::default() })),
            ..Goal::default()
        })
    }

    #[test]
    fn an_identifier_counts_only_as_a_whole() {
        let all = of(&[("key-1", r#"{"a": {"n": 7310001}}"#), ("key-2", r#"{"a": {"n": 7310002}}"#)]).unwrap();
        assert_eq!(all.find(b"\x0akey-2x key-12 (7310001,17310002,a7310002f) key-1"), [1, 0, 0]);
    }

    #[test]
    fn values_that_repeat_or_can_occur_by_chance_identify_nothing() {
        for [first, second] in [
            ["123456", "123457"],
            ["1767268800", "1767268801"],
            [r#"{"at": "2026-01-01T12:00:00Z"}"#, r#"{"at": "2026-01-01T12:00:01Z"}"#],
            [r#"{"sum": 1234.56}"#, r#"{"sum": 1234.57}"#],
            [r#"{"id": "order-1"}"#, r#"{"other": "order-2"}"#],
        ] {
            assert!(of(&[("same-key", first), ("same-key", second)]).is_none(), "{first}");
        }
    }
}
