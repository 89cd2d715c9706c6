//! The input of an application: the records of `--feed` and `--copies`, the files that contain them, and their writer.

mod feed;
pub(crate) mod first_offsets;
pub(crate) mod goal;
mod json;
pub(crate) mod requests;
pub(crate) mod result_check;
pub(crate) mod scenario_defaults;
mod variations;

pub(crate) use feed::Padding;
pub use feed::{Details, Feed};
pub use json::{is_of_kcat, looks_like_record, read_json_records};
pub use requests::Requests;

use bytes::Bytes;
use user_text::NotText;

/// The most records of an input.
pub const MAX_RECORDS: usize = 1_000_000;

/// The most bytes of an input file, and of the requests that a template becomes.
pub const MAX_INPUT_MIB: u64 = 128;

/// The most bytes of one record. A broker's default limit for a batch is a little higher.
const MAX_LINE_BYTES: usize = 1_000_000;

/// The size of a header in a record batch. Its name and its value each follow their length, so even an empty header takes two bytes.
pub(crate) fn encoded_header_bytes(name: &[u8], value: Option<&[u8]>) -> usize {
    // A length is a zigzag varint, which stores seven bits in each byte.
    let with_length = |bytes: &[u8]| (2 * bytes.len()).max(1).ilog2() as usize / 7 + 1 + bytes.len();
    with_length(name) + with_length(value.unwrap_or_default())
}

/// Keys `key-1`, `key-2`, ... with values in JSON.
pub fn generated_records(count: usize) -> Vec<(Bytes, Bytes)> {
    (1..=count).map(|id| (format!("key-{id}").into(), format!("{{\"id\":{id}}}").into())).collect()
}

/// Reads one record from each line that is not empty: a key, a tab and a value. If none has a tab, all lines are values.
///
/// # Errors
/// What is wrong, and in which line.
pub fn read_records(file: &Bytes) -> Result<Vec<(Bytes, Bytes)>, String> {
    let file = decode(file)?;
    let lines = lines(&file)?;
    let (first_number, first) = lines[0];
    let has_key = |line: &[u8]| line.contains(&b'\t') && !line.trim_ascii_start().starts_with(b"{");
    let has_keys = has_key(first);

    let mut records = Vec::new();
    for (number, line) in lines {
        if line.len() > MAX_LINE_BYTES {
            return Err(format!("line {number} has more than {MAX_LINE_BYTES} bytes"));
        }
        let (key, value) = match line.iter().position(|byte| *byte == b'\t') {
            _ if !has_keys && has_key(line) => {
                return Err(format!(
                    "line {first_number} has no key, but line {number} has one; remove a title, or give each line a key and a tab"
                ));
            }
            _ if !has_keys => (format!("key-{number}").into(), line),
            Some(0) | None => {
                return Err(format!(
                    "line {number} has no key; expected a key, a tab and a value. For a tombstone, see --null-marker"
                ));
            }
            Some(tab) => (file.slice_ref(&line[..tab]), &line[tab + 1..]),
        };
        records.push((key, file.slice_ref(value)));
    }
    Ok(records)
}

/// Converts an input file to UTF-8 without a byte order mark.
fn decode(file: &[u8]) -> Result<Bytes, String> {
    match user_text::decode(file) {
        Ok(text) => Ok(text.into()),
        // Keys and values may be any bytes, and `kcat -J` prints them as they are.
        Err(NotText::Malformed { encoding: "UTF-8", .. }) => {
            Ok(Bytes::copy_from_slice(file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file)))
        }
        Err(why) => Err(format!("{why}, and give bytes as `value_base64` with --input-format json")),
    }
}

/// The lines that are not empty, with their numbers. There is at least one.
fn lines(text: &[u8]) -> Result<Vec<(usize, &[u8])>, String> {
    check_json(text.trim_ascii())?;
    // A line that only opens an object or an array is no record of its own.
    if let Some(index) = text.split(|byte| *byte == b'\n').position(|line| matches!(line.trim_ascii(), b"{" | b"[")) {
        return Err(format!(
            "line {} begins a JSON value of several lines, but each line must be a record; convert it with `jq -c .`",
            index + 1
        ));
    }

    let end = if text.contains(&b'\n') { b'\n' } else { b'\r' };
    let lines = text.split(|byte| *byte == end).map(|line| line.strip_suffix(b"\r").unwrap_or(line));
    let lines: Vec<_> =
        (1..).zip(lines).filter(|(_, line)| !line.trim_ascii().is_empty()).take(MAX_RECORDS + 1).collect();
    match lines.len() {
        0 => Err("it has no records".to_owned()),
        1..=MAX_RECORDS => Ok(lines),
        _ => Err(format!("it has more than {MAX_RECORDS} records")),
    }
}

/// Refuses JSON whose lines are not its records.
fn check_json(text: &[u8]) -> Result<(), String> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<serde::de::IgnoredAny>();
    let Some(Ok(_)) = values.next() else {
        let filled = requests::with_id(&String::from_utf8_lossy(text), 0);
        let is_template = filled.starts_with('{');
        let mut values = serde_json::Deserializer::from_str(&filled).into_iter::<serde::de::IgnoredAny>();
        return match values.next() {
            Some(Ok(_)) if is_template => Err("{id} is filled in only in HTTP requests".to_owned()),
            _ => Ok(()),
        };
    };
    let first = &text[..values.byte_offset()];

    if first.starts_with(b"[") && first.len() == text.len() {
        return Err("it is one JSON array, but each line must be a record; convert it with `jq -c '.[]'`. \
            If the array is one record, put a key and a tab before it"
            .to_owned());
    }
    if first.contains(&b'\n') || first.contains(&b'\r') {
        return Err(
            "a JSON value has several lines, but each line must be a record; convert it with `jq -c .`".to_owned()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &'static str) -> Result<Vec<(Bytes, Bytes)>, String> {
        read_records(&text.into())
    }

    #[test]
    fn line_ends_marks_and_empty_lines_do_not_matter() {
        for text in ["a\t1\t2\nb\t", "\u{feff}a\t1\t2\r\n\r\nb\t\r\n", "a\t1\t2\rb\t\r"] {
            assert_eq!(read(text), Ok(vec![("a".into(), "1\t2".into()), ("b".into(), "".into())]), "{text:?}");
        }
        assert_eq!(read("\n{\t}\n"), Ok(vec![("key-2".into(), "{\t}".into())]));
    }

    #[test]
    fn utf16_becomes_utf8_and_other_bytes_stay_as_they_are() {
        let utf16: Vec<u8> = "\u{feff}a\t\u{fc}\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read_records(&utf16.into()), Ok(vec![("a".into(), "\u{fc}".into())]));
        for file in [&b"a\t\xfc"[..], b"\xef\xbb\xbfa\t\xfc"] {
            assert_eq!(read_records(&file.into()), Ok(vec![("a".into(), Bytes::from_static(b"\xfc"))]));
        }
    }

    #[test]
    fn an_input_that_cannot_be_counted_is_refused() {
        for (text, why) in [
            ("a\t1\nb", "line 2 has no key"),
            ("# title\na\t1", "line 1 has no key, but line 2"),
            (" \n", "no records"),
            ("a\0\t\0", "UTF-16"),
        ] {
            assert!(read(text).unwrap_err().contains(why), "{text:?}");
        }
    }

    #[test]
    fn json_is_refused_unless_each_line_is_a_record() {
        for text in ["[\n  {\"id\": 1},\n  {\"id\": 2}\n]\n", "\u{feff}[1, 2]\r\n", "{\n\t\"id\": 1\n}\n{}"] {
            assert!(read(text).unwrap_err().contains("jq -c"), "{text}");
        }
        assert!(read("{\"order\": {id}}").unwrap_err().contains("only in HTTP requests"));
        for text in ["{\n  \"order\": 1,\n}", "{}\n{\n  \"order\": 1\n}", "// order\n{\n}"] {
            assert!(read(text).unwrap_err().contains("several lines"), "{text}");
        }
        assert_eq!(["[1]\n[2]", "a\t[1, 2]", "[INFO] up"].map(|text| read(text).unwrap().len()), [2, 1, 1]);
    }
}
