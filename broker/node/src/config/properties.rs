//! The syntax of `java.util.Properties`.
//!
//! The crate `java-properties` 2.0 differs from Java on valid files: it refuses surrogate pairs and comments such as
//! `# C:\users`, and silently drops a last line that ends in a backslash.

use super::ConfigError;
use std::collections::BTreeMap;

const BLANK: [char; 3] = [' ', '\t', '\x0c'];

/// Parses a properties file as Java does, and trims the values as Kafka does. The last of two equal keys wins. A key or
/// value with a malformed `\u` stays as written; [`decode_properties`] refuses it.
#[must_use]
pub fn parse_properties(text: &str) -> BTreeMap<String, String> {
    let read = |text: &str| unescape(text).unwrap_or_else(|| text.to_owned());
    let lines = logical_lines(text);
    lines.iter().map(|line| split(line)).map(|(key, value)| (read(key), read(value).trim().to_owned())).collect()
}

/// The key that a variable of the image `apache/kafka` sets. `name` is without its `KAFKA_`. `None` if it configures Java or the image.
#[must_use]
pub fn key_of_variable(name: &str) -> Option<String> {
    let is_for_java = name.ends_with("OPTS") || name.starts_with("JMX_") || name.contains("LOG4J");
    let key = name.to_ascii_lowercase().replace('_', ".").replace("...", "-").replace("..", "_");
    (!is_for_java && name != "VERSION").then_some(key)
}

/// Parses the bytes of a properties file, which may be in UTF-8, UTF-16 or Latin-1.
pub fn decode_properties(bytes: &[u8]) -> Result<BTreeMap<String, String>, ConfigError> {
    let text = user_text::decode_or_latin1(bytes).map_err(|error| ConfigError::new("encoding", error.to_string()))?;
    if let Some(line) = logical_lines(&text).iter().find(|line| unescape(line).is_none()) {
        return Err(ConfigError::new(
            super::shown_key(split(line).0, split(line).1),
            r"expected four hex digits after \u; write \\ for a backslash",
        ));
    }
    let properties = parse_properties(&text);
    if let Some((key, value)) = properties.iter().find(|(key, value)| super::secrets::has_swallowed_secret(key, value))
    {
        return Err(ConfigError::new(
            super::shown_key(key, value),
            "the value includes the next key; remove the backslash at the end of the line",
        ));
    }
    Ok(properties)
}

/// Drops comments and empty lines, and joins each line that ends in an odd number of backslashes with the next one.
fn logical_lines(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut open = String::new();
    for line in text.replace("\r\n", "\n").split(['\n', '\r']).chain([""]) {
        let line = line.trim_start_matches(BLANK);
        if open.is_empty() && (line.is_empty() || line.starts_with(['#', '!'])) {
            continue;
        }
        open.push_str(line);
        if (line.len() - line.trim_end_matches('\\').len()) % 2 == 1 {
            open.pop();
        } else {
            lines.push(std::mem::take(&mut open));
        }
    }
    lines
}

/// The key ends at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    for (at, letter) in line.char_indices() {
        if !escaped && (matches!(letter, '=' | ':') || BLANK.contains(&letter)) {
            let rest = line[at..].trim_start_matches(BLANK);
            return (&line[..at], rest.strip_prefix(['=', ':']).unwrap_or(rest));
        }
        escaped = !escaped && letter == '\\';
    }
    (line, "")
}

fn unescape(text: &str) -> Option<String> {
    // Two escapes can be the halves of one character.
    let mut units = Vec::new();
    let mut letters = text.chars();
    while let Some(mut letter) = letters.next() {
        if letter == '\\' {
            letter = match letters.next()? {
                't' => '\t',
                'n' => '\n',
                'r' => '\r',
                'f' => '\x0c',
                'u' => {
                    let unit = (0..4).try_fold(0_u32, |unit, _| Some(unit * 16 + letters.next()?.to_digit(16)?))?;
                    units.push(u16::try_from(unit).ok()?);
                    continue;
                }
                other => other,
            };
        }
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    Some(String::from_utf16_lossy(&units))
}
