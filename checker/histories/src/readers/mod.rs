//! Reads histories in Jepsen's formats: EDN, JSON, the log and `history.txt`.

pub mod atoms;
pub mod edn;
mod jepsen_log;
mod json;
mod operations;

pub(crate) use operations::independent;
pub use operations::{Operation, Operations, Outcome};

/// The format of a history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Form {
    /// One JSON object per line. This is the format of `checker`, which reads it itself.
    JsonLines,
    /// One EDN map per invocation and per return, or a vector of these maps.
    Edn,
    /// Jepsen's log, which has lines like `INFO  jepsen.util - 4<TAB>:invoke<TAB>:cas<TAB>[2 4]`.
    JepsenLog,
    /// Jepsen's `history.txt`, which has lines like `4<TAB>:invoke<TAB>:cas<TAB>[2 4]`.
    JepsenText,
    /// The maps of [`Form::Edn`] as JSON objects, as elle-cli reads them.
    JepsenJson,
}

impl Form {
    /// Detects the format by the first line that is not empty or a comment. Returns `None` if there is no such line.
    /// A log may begin with any text.
    ///
    /// # Errors
    /// Reports that line if it has none of the formats.
    pub fn of(text: &str) -> Result<Option<Form>, String> {
        let begins = |signs: &str| text.chars().filter(|c| !c.is_whitespace()).take(signs.len()).eq(signs.chars());
        if begins("[{\"") {
            return Ok(Some(Form::JepsenJson));
        }
        if begins("{\"") {
            return Ok(Some(if json::has_process(text) { Form::JepsenJson } else { Form::JsonLines }));
        }
        for (number, line) in (1..).zip(text.lines()) {
            let line = line.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
            // `[main] INFO ...` and `[2026-01-05 ...` are not vectors of operations.
            let is_label = line.strip_prefix('[').is_some_and(|rest| rest.starts_with(char::is_alphanumeric));
            return match line.chars().next() {
                None | Some(';') => continue,
                Some('{' | '[' | '(' | '#') if !is_label => Ok(Some(Form::Edn)),
                _ if jepsen_log::is_from_client(line) || jepsen_log::is_from_nemesis(line) => {
                    Ok(Some(Form::JepsenText))
                }
                _ if jepsen_log::is_log(text) => Ok(Some(Form::JepsenLog)),
                _ => Err(format!(
                    "line {number}: unknown format; JSON begins with `{{\"` or `[{{\"`, EDN with `{{:`, `[`, `(` or `#`, \
                     history.txt with a process and `:invoke`, and Jepsen's log has lines from jepsen.util"
                )),
            };
        }
        Ok(None)
    }
}

/// Decodes a history like any other text file, with two exceptions. Jepsen writes its log in the encoding of the
/// platform, so lines of a log that are not operations may contain any bytes. Clojure prints NUL in strings unescaped.
///
/// # Errors
/// Reports the first other line that is not text. Replacing its bytes could make different values equal.
pub fn decode(bytes: Vec<u8>) -> Result<String, String> {
    let error = match user_text::decode(&bytes) {
        Ok(text) => return Ok(text),
        Err(error) => error,
    };
    let text = String::from_utf8_lossy(&bytes);
    let begins_as_binary = bytes.iter().take_while(|byte| !matches!(byte, b'"' | b'\n')).any(|byte| *byte == 0);
    let is_log = match Form::of(&text) {
        Ok(Some(form)) if !begins_as_binary => form == Form::JepsenLog,
        _ => return Err(error.to_string()),
    };

    let mut start = 0;
    for (number, (raw, line)) in (1u64..).zip(bytes.split(|byte| *byte == b'\n').zip(text.lines())) {
        if let Err(error) = std::str::from_utf8(raw)
            && (!is_log || jepsen_log::message(line).is_some_and(jepsen_log::is_from_client))
        {
            return Err(format!("line {number}: byte {} of the file is not valid UTF-8", start + error.valid_up_to()));
        }
        start += raw.len() + 1;
    }
    Ok(text.into_owned())
}

/// Reads the operations of a history in one of Jepsen's formats, in the order of their invocations.
///
/// # Errors
/// Reports the first line that is invalid, is not an operation, or contradicts an earlier line.
pub fn read_operations(text: &str, form: Form) -> Result<Operations<'_>, String> {
    match form {
        Form::JsonLines => Err("JSON lines are not read here".to_owned()),
        Form::Edn | Form::JepsenLog | Form::JepsenText | Form::JepsenJson => operations::read(text, form),
    }
}
