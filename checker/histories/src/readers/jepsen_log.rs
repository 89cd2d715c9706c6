//! Reads Jepsen's log and its `history.txt`. Both have one line per invocation and per return: the process, the type, the
//! function and the value in EDN, then an error as free text. In the log, these lines are messages among many others.

use super::Form;
use super::edn::{Kind, Reader, Source, Value};

/// The loggers that write operations.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// Returns true if some line is from one of Jepsen's loggers.
pub(super) fn is_log(text: &str) -> bool {
    text.lines().any(|line| message(line).is_some() || starts_test(line))
}

fn starts_test(line: &str) -> bool {
    line.contains("jepsen.core") && line.contains("Running test")
}

/// Returns the message of a line from one of [`LOGGERS`].
pub(super) fn message(line: &str) -> Option<&str> {
    let (_, rest) = LOGGERS.iter().find_map(|logger| line.split_once(logger))?;
    let rest = rest.strip_prefix([':', ' ', '\t', ']'])?.trim_start_matches([' ', '\t', '-']);
    // Some forks of Jepsen put the time first: `[ 1350999542 ]`.
    let after_time = rest.strip_prefix('[').and_then(|rest| rest.split_once(']'));
    Some(after_time.map_or(rest, |(_, rest)| rest.trim_start()))
}

/// Returns true if `fields` begins like an operation of a client, even a truncated one.
pub(super) fn is_from_client(fields: &str) -> bool {
    let mut words = fields.split_whitespace();
    words.next().is_some_and(|process| process.parse::<i64>().is_ok())
        && words.next().is_none_or(|kind| kind.starts_with(':'))
}

/// Returns true if `fields` is an operation of a named process, such as `:nemesis`.
pub(super) fn is_from_nemesis(fields: &str) -> bool {
    fields.split_whitespace().take(3).filter(|word| word.starts_with(':')).count() == 3
}

fn fields_of(line: &str, form: Form) -> Option<&str> {
    if form == Form::JepsenLog { message(line) } else { Some(line) }
}

/// Returns the lines of operations, each converted to the map that EDN histories have.
///
/// # Errors
/// Reports lines of operations that are incomplete or invalid, and the start of a second test.
pub(super) fn entries(text: &str, form: Form) -> impl Iterator<Item = Result<(Source, Value<'_>), String>> {
    let mut lines = Lines { form, last_operation: None, may_continue: false };
    let mut end = 0;
    (1u32..).zip(text.split_inclusive('\n')).filter_map(move |(line, text)| {
        let at = end;
        end += text.len();
        let entry = lines.read(text, line).map_err(|what| format!("line {line}: {what}")).transpose()?;
        Some(entry.map(|map| (Source { at, line }, map)))
    })
}

/// Separates operations from other lines.
struct Lines<'a> {
    form: Form,
    last_operation: Option<&'a str>,
    /// The last operation ended with free text, which can have more lines.
    may_continue: bool,
}

impl<'a> Lines<'a> {
    /// `line` includes its line break.
    fn read(&mut self, line: &'a str, number: u32) -> Result<Option<Value<'a>>, String> {
        let fields = fields_of(line, self.form).unwrap_or_default().trim();
        if is_from_client(fields) {
            let map = entry(fields, number)?;
            (self.last_operation, self.may_continue) = (Some(line), map.get("error").is_some());
            return Ok(Some(map));
        }
        if is_from_nemesis(fields) {
            self.may_continue = true;
        } else if !fields.is_empty() && !fields.starts_with(';') {
            let is_damaged = ["\t:invoke\t", "\t:ok\t", "\t:fail\t"].iter().any(|kind| fields.contains(kind));
            if is_damaged || (self.form == Form::JepsenText && !self.may_continue) {
                return Err("expected an operation: the number of a process, type, function and value".to_owned());
            }
        } else if let Some(last) = self.last_operation {
            if starts_test(line) {
                return Err("a second test starts here; check the log of each test separately".to_owned());
            }
            if last.starts_with(line) && !line.trim().is_empty() {
                return Err("the log ends in the middle of a line".to_owned());
            }
        }
        Ok(None)
    }
}

/// Parses a line again that [`entries`] returned.
pub(super) fn reread(text: &str, form: Form, source: Source) -> Value<'_> {
    let line = text[source.at..].lines().next().unwrap_or_default();
    entry(fields_of(line, form).unwrap_or_default().trim(), source.line)
        .unwrap_or_else(|error| panic!("line {} was an operation before, but now: {error}", source.line))
}

fn entry(fields: &str, line: u32) -> Result<Value<'_>, String> {
    let key = |name| Value { line, kind: Kind::Keyword(name) };
    let mut reader = Reader::at_line(fields, line);
    let mut pairs = Vec::with_capacity(5);
    for name in ["process", "type", "f", "value"] {
        let missing = || format!("the {name} is missing; a line has process, type, function and value");
        let value = reader.next().ok_or_else(missing)?.map_err(|error| error.what)?;
        if is_abbreviated(&value) {
            return Err("the value is abbreviated with `...`; check history.edn instead".to_owned());
        }
        pairs.push((key(name), value));
    }
    let rest = reader.rest();
    if !rest.is_empty() {
        let error = match (reader.next(), reader.next(), pairs[1].1.keyword()) {
            (Some(Ok(error)), None, _) => error,
            (_, _, kind) if kind == Some("invoke") || (kind == Some("ok") && !rest.starts_with('\t')) => {
                return Err(
                    "unexpected text after the value; a line has process, type, function, value and error".to_owned()
                );
            }
            _ => Value { line, kind: Kind::Text(rest.trim().into()) },
        };
        pairs.push((key("error"), error));
    }
    Ok(Value { line, kind: Kind::Map(pairs.into()) })
}

/// Returns true if Clojure's printer left out items.
fn is_abbreviated(value: &Value<'_>) -> bool {
    value.kind == Kind::Symbol("...") || value.items().is_some_and(|items| items.iter().any(is_abbreviated))
}
