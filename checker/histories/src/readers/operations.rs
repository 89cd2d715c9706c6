//! Pairs invocations and returns.
//!
//! Lines are in the order of time. A process runs one operation at a time, so a return belongs to the open invocation of its
//! process. Anything else is an error.
//!
//! The values of a long history can be very large. Therefore the text is read twice: once to pair the lines, keeping only their
//! positions, and once more when the operations are iterated.

pub(crate) mod independent;

use super::atoms::shortened;
use super::edn::{Kind, Reader, Source, Value};
use super::{Form, jepsen_log, json};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The outcome of an operation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The operation took effect.
    Ok,
    /// The operation did not take effect and never will.
    Fail,
    /// The operation may have taken effect, or may do so at any later time.
    Unknown,
}

/// One operation of one process.
#[derive(Clone, Debug)]
pub struct Operation<'a> {
    pub process: i64,
    /// The function, `:f`; `txn` if the operation has none.
    pub name: &'a str,
    /// `Unknown` if the operation never returned, or returned `:info`.
    pub outcome: Outcome,
    /// The index of the invocation among all invocations and returns.
    pub invoked: u32,
    /// The index of the return, if the operation returned.
    pub returned: Option<u32>,
    /// The map of the invocation.
    pub call: Value<'a>,
    /// The map of the return.
    pub completion: Option<Value<'a>>,
}

static NIL: Value<'static> = Value { line: 0, kind: Kind::Nil };

impl<'a> Operation<'a> {
    /// The line of the invocation.
    #[must_use]
    pub fn line(&self) -> u32 {
        self.call.line
    }

    /// The lines of the invocation and of the return.
    pub fn lines(&self) -> (u32, Option<u32>) {
        (self.line(), self.completion.as_ref().map(|answer| answer.line))
    }

    /// `:value` of the invocation; nil when it has none.
    #[must_use]
    pub fn asked(&self) -> &Value<'a> {
        self.call.get("value").unwrap_or(&NIL)
    }

    /// `:value` of the return, or nil.
    #[must_use]
    pub fn answered(&self) -> &Value<'a> {
        self.completion.as_ref().and_then(|map| map.get("value")).unwrap_or(&NIL)
    }

    /// `:error` of the return.
    #[must_use]
    pub fn error(&self) -> Option<&Value<'a>> {
        self.completion.as_ref().and_then(|map| map.get("error")).filter(|error| !error.is_nil())
    }

    /// The last time at which the operation may have taken effect, as an index like `returned`. `u64::MAX` if the outcome is
    /// unknown.
    #[must_use]
    pub(crate) fn effect_ends(&self) -> u64 {
        match (self.outcome, self.returned) {
            (Outcome::Ok | Outcome::Fail, Some(returned)) => u64::from(returned),
            _ => u64::MAX,
        }
    }
}

/// An operation without its values: the positions of its two maps, and the fields that are known after pairing.
#[derive(Clone)]
struct Paired<'a> {
    process: i64,
    name: &'a str,
    outcome: Outcome,
    invoked: u32,
    call: Source,
    /// The index and the position of the return.
    returned: Option<(u32, Source)>,
}

/// The operations of a text, in the order of their invocations.
pub struct Operations<'a> {
    text: &'a str,
    form: Form,
    all: Vec<Paired<'a>>,
    /// Values are `[key value]`.
    is_independent: bool,
}

impl<'a> Operations<'a> {
    #[must_use]
    pub fn len(&self) -> usize {
        self.all.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The function of each operation.
    pub fn names(&self) -> impl Iterator<Item = &'a str> {
        self.all.iter().map(|paired| paired.name)
    }

    /// The same operations, with each `[key value]` split into `:key` and `:value`.
    pub(crate) fn with_independent_keys(&self) -> Result<Self, String> {
        self.iter().try_for_each(|operation| independent::validate(&operation))?;
        Ok(Operations { all: self.all.clone(), is_independent: true, ..*self })
    }

    /// Parses the operations one after the other.
    pub fn iter(&self) -> impl Iterator<Item = Operation<'a>> {
        let mut reader = Reader::new(self.text).with_json(self.form == Form::JepsenJson);
        let mut reread = move |source| match self.form {
            Form::JepsenLog | Form::JepsenText => jepsen_log::reread(self.text, self.form, source),
            Form::JepsenJson => json::with_keywords(reader.reread(source)),
            Form::Edn | Form::JsonLines => reader.reread(source),
        };
        let operations = self.all.iter().map(move |paired| Operation {
            process: paired.process,
            name: paired.name,
            outcome: paired.outcome,
            invoked: paired.invoked,
            returned: paired.returned.map(|(index, _)| index),
            call: reread(paired.call),
            completion: paired.returned.map(|(_, source)| reread(source)),
        });
        operations.map(|operation| if self.is_independent { independent::split(operation) } else { operation })
    }
}

/// Returns the maps of an EDN or JSON history, which may be inside a vector or a list.
fn entries(text: &str, is_json: bool) -> impl Iterator<Item = Result<(Source, Value<'_>), String>> {
    let mut reader = Reader::of_operations(text).with_json(is_json);
    std::iter::from_fn(move || reader.next_form().map_err(|error| error.to_string()).transpose())
        .map(move |entry| entry.map(|(source, map)| (source, if is_json { json::with_keywords(map) } else { map })))
}

/// The fields of one line.
struct Entry<'a> {
    process: i64,
    kind: &'a str,
    name: &'a str,
}

/// Returns `None` for lines that are not from a client.
fn entry<'a>(map: &Value<'a>) -> Result<Option<Entry<'a>>, String> {
    if !matches!(map.kind, Kind::Map(_)) {
        return Err(format!("an operation is a map, not `{}`", shortened(map)));
    }
    let field = |name: &str| map.get(name).ok_or_else(|| format!("an operation must have :{name}"));
    let word = |name: &str| {
        let value = field(name)?;
        value.keyword().ok_or_else(|| format!(":{name} must be a keyword, not `{}`", shortened(value)))
    };
    let process = field("process")?;
    match process.kind {
        Kind::Integer(process) => {
            let kind = word("type")?;
            if !matches!(kind, "invoke" | "ok" | "fail" | "info") {
                return Err(format!("unknown :type :{kind}; expected :invoke, :ok, :fail or :info"));
            }
            // Elle does not need the function of a transaction.
            let has_steps = || map.get("value").is_none_or(|value| value.is_nil() || value.items().is_some());
            let name = if map.get("f").is_none_or(Value::is_nil) && has_steps() { "txn" } else { word("f")? };
            Ok(Some(Entry { process, kind, name }))
        }
        Kind::Keyword(_) => Ok(None),
        _ => Err(format!(":process must be a number, not `{}`", shortened(process))),
    }
}

/// Pairs the lines of each process.
///
/// # Errors
/// Reports the first line that is invalid, out of order, returns without an invocation, or invokes while another operation of its
/// process is open.
pub(super) fn read(text: &str, form: Form) -> Result<Operations<'_>, String> {
    let all = match form {
        Form::JepsenLog | Form::JepsenText => pair(jepsen_log::entries(text, form))?,
        Form::Edn | Form::JsonLines | Form::JepsenJson => pair(entries(text, form == Form::JepsenJson))?,
    };
    Ok(Operations { text, form, all, is_independent: false })
}

fn pair<'a>(entries: impl Iterator<Item = Result<(Source, Value<'a>), String>>) -> Result<Vec<Paired<'a>>, String> {
    let mut operations: Vec<Paired<'a>> = Vec::new();
    // The open operation of each process, and the key of its invocation.
    let mut open: BTreeMap<i64, (usize, Option<Value<'a>>)> = BTreeMap::new();
    let mut order = Order::default();
    let mut index = 0u32;
    for entry_at in entries {
        let (source, map) = entry_at?;
        let wrong = |what: String| format!("line {}: {what}", map.line);
        let entry = entry(&map).map_err(wrong)?;
        order.check(&map, entry.as_ref()).map_err(wrong)?;
        let Some(Entry { process, kind, name }) = entry else { continue };
        if kind == "invoke" {
            if let Some((other, _)) = open.insert(process, (operations.len(), map.get("key").cloned())) {
                let Paired { name: was, call: Source { line, .. }, .. } = operations[other];
                return Err(wrong(format!(
                    "process {process} invoked :{name} while its :{was} from line {line} was open"
                )));
            }
            let outcome = Outcome::Unknown;
            operations.push(Paired { process, name, outcome, invoked: index, call: source, returned: None });
        } else {
            let Some((at, asked)) = open.remove(&process) else {
                return Err(wrong(format!("process {process} returned from :{name} without an invocation")));
            };
            let operation = &mut operations[at];
            let line = operation.call.line;
            if operation.name != name {
                let was = operation.name;
                return Err(wrong(format!(
                    "process {process} returned from :{name}, but invoked :{was} in line {line}"
                )));
            }
            if let (Some(asked), Some(answered)) = (&asked, map.get("key"))
                && asked != answered
            {
                return Err(wrong(format!(
                    "process {process} returned key {answered}, but invoked key {asked} in line {line}"
                )));
            }
            operation.outcome = match kind {
                "ok" => Outcome::Ok,
                "fail" => Outcome::Fail,
                _ => Outcome::Unknown,
            };
            operation.returned = Some((index, source));
        }
        index = index.checked_add(1).ok_or("the history has too many lines")?;
    }
    Ok(operations)
}

/// Detects lines that are not in the order of time.
///
/// Threads read the clock before they write their line, so `:time` may decrease. But an operation cannot return before the
/// invocation of one that precedes it entirely. That happens if the files of several clients were concatenated.
#[derive(Default)]
struct Order {
    index: Option<i64>,
    /// The latest time of invocation among the operations that have returned.
    finished: Option<i64>,
    /// For each process, the time of its open invocation and the earliest possible time of the return.
    open: BTreeMap<i64, (i64, i64)>,
}

impl Order {
    fn check(&mut self, map: &Value<'_>, entry: Option<&Entry<'_>>) -> Result<(), String> {
        if let Some(index) = map.get("index").and_then(Value::integer) {
            return match self.index.replace(index) {
                Some(before) if index <= before => {
                    Err(format!("out of order: :index {index} comes after :index {before}"))
                }
                _ => Ok(()),
            };
        }
        let (Some(entry), Some(time)) = (entry, map.get("time").and_then(Value::integer)) else { return Ok(()) };
        if entry.kind == "invoke" {
            self.open.insert(entry.process, (time, self.finished.unwrap_or(time).max(time)));
        } else if let Some((invoked, earliest)) = self.open.remove(&entry.process) {
            if time < earliest {
                return Err(format!("out of order: :time {time} comes after :time {earliest}"));
            }
            self.finished = self.finished.max(Some(invoked));
        }
        Ok(())
    }
}
