//! `--input-format json`: an object in each line, with our fields or with those that `kcat -J` prints.
//!
//! The fields are taken as slices of the line. A value that is JSON itself then keeps its bytes, and so do kcat's strings, which need
//! not be UTF-8. Errors quote no value, because a sample of a real topic has real data.

use super::feed::Details;
use super::{MAX_LINE_BYTES, encoded_header_bytes, lines};
use base64::engine::general_purpose::{GeneralPurpose, PAD};
use base64::engine::{DecodePaddingMode, Engine};
use bytes::Bytes;
use scenarios_system::date::parse_time;
use serde::de::IgnoredAny;
use serde_json::from_slice;

const FIELDS: &str = "key, key_base64, value, value_base64, headers, topic, partition, timestamp";
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&base64::alphabet::STANDARD, PAD.with_decode_padding_mode(DecodePaddingMode::Indifferent));

/// The most headers of all records in a file. A header takes far more memory than its text.
const MAX_HEADERS: usize = 4_000_000;
/// The fields of an object that are read. An object with more is refused anyway, because some of these must be unknown or repeated.
const MAX_FIELDS: usize = 64;

type Record = ((Bytes, Bytes), Details);
type Header = (Bytes, Option<Bytes>);

/// Reads one record from each line that is not empty.
///
/// # Errors
/// What is wrong, and in which line.
pub fn read_json_records(file: &[u8]) -> Result<Vec<Record>, String> {
    let mut records = Vec::new();
    let mut header_count = 0;
    for (number, line) in lines(&super::decode(file)?)? {
        let (key_and_value, details) = record(number, line).map_err(|why| format!("line {number}: {why}"))?;
        header_count += details.headers.len();
        if header_count > MAX_HEADERS {
            return Err(format!("line {number}: the records up to this line have more than {MAX_HEADERS} headers"));
        }
        records.push((key_and_value, details));
    }
    Ok(records)
}

/// Whether this line has a value and another field of a record, whatever else is wrong with it.
pub fn looks_like_record(line: &[u8]) -> bool {
    Object::read(line).is_ok_and(|object| {
        let has_any = |names: &[&str]| names.iter().any(|name| object.has(name));
        has_any(&["value", "value_base64"]) && has_any(&["key", "key_base64", "topic", "partition", "headers"])
    })
}

/// Whether this looks like a line of `kcat -J`.
pub fn is_of_kcat(line: &[u8]) -> bool {
    Object::read(line)
        .is_ok_and(|mut object| ["topic", "offset", "payload"].iter().all(|name| object.take(name).is_some()))
}

/// The items of a valid array, or the names and values of a valid object in turn.
fn items(json: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = &json[1..json.len() - 1];
    std::iter::from_fn(move || {
        let mut values = serde_json::Deserializer::from_slice(rest).into_iter::<IgnoredAny>();
        values.next()?.ok()?;
        let (item, after) = rest.split_at(values.byte_offset());
        rest = after.trim_ascii().get(1..).unwrap_or_default();
        Some(item.trim_ascii())
    })
}

/// A string stands for its content, `null` for nothing, and any other JSON for itself.
pub(super) fn content(json: &[u8]) -> Option<Bytes> {
    match json {
        b"null" => None,
        [b'"', ..] => from_slice(json).ok(),
        _ => Some(Bytes::copy_from_slice(json)),
    }
}

/// The fields that have not been taken yet.
pub(super) struct Object<'a>(Vec<(Bytes, &'a [u8])>);

impl<'a> Object<'a> {
    pub(super) fn read(json: &'a [u8]) -> Result<Self, String> {
        if !json.trim_ascii().starts_with(b"{") {
            return Err(r#"expected an object such as {"key": "a", "value": "b"}"#.to_owned());
        }
        from_slice::<IgnoredAny>(json).map_err(|error| match error.is_eof() {
            true => "its JSON is cut off".to_owned(),
            false => format!("its JSON is invalid at column {}", error.column()),
        })?;

        let items: Vec<_> = items(json.trim_ascii()).take(2 * MAX_FIELDS).collect();
        Ok(Object(
            items.as_chunks().0.iter().map(|&[name, value]| (content(name).unwrap_or_default(), value)).collect(),
        ))
    }

    fn take(&mut self, name: &str) -> Option<&'a [u8]> {
        let index = self.0.iter().position(|(other, _)| other == name)?;
        Some(self.0.remove(index).1)
    }

    /// Treats `null` like a missing field.
    pub(super) fn given(&mut self, name: &str) -> Option<&'a [u8]> {
        self.take(name).filter(|json| *json != b"null")
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(other, _)| other == name)
    }

    /// Takes the field `name`, or the one with `_base64` after that.
    fn bytes(&mut self, name: &str) -> Result<Option<Bytes>, String> {
        match (self.given(name), self.given(&format!("{name}_base64"))) {
            (Some(_), Some(_)) => Err(format!("it has both `{name}` and `{name}_base64`")),
            (json, None) => Ok(json.and_then(content)),
            (None, Some(json)) => {
                // The program `base64` breaks its lines.
                let text = from_slice::<String>(json).ok().map(|text| text.replace(['\r', '\n'], ""));
                let bytes = text.and_then(|text| BASE64.decode(text).ok());
                Ok(Some(bytes.ok_or(format!("`{name}_base64` is not a string in base64"))?.into()))
            }
        }
    }

    pub(super) fn refuse_rest(&self, expected: &str) -> Result<(), String> {
        let Some((name, _)) = self.0.first() else { return Ok(()) };
        let name = format!("{:.40}", String::from_utf8_lossy(name));
        Err(format!("the field `{}` is unknown or repeated; expected {expected}", broker_types::OneLine(&name)))
    }
}

fn record(number: usize, line: &[u8]) -> Result<Record, String> {
    let mut object = Object::read(line)?;
    if ["key_schema_id", "value_schema_id", "key_error", "payload_error"].iter().any(|name| object.has(name)) {
        return Err("kcat has decoded this record, so its bytes are gone; print it without -s".to_owned());
    }
    let is_of_kcat = object.has("payload");
    if !is_of_kcat && std::str::from_utf8(line).is_err() {
        return Err("it is not UTF-8; save it as UTF-8, and give bytes as `value_base64`".to_owned());
    }

    // These say where and how the original was stored.
    for name in ["offset", "tstype", "broker"] {
        object.take(name);
    }
    let has_value = is_of_kcat || object.has("value") || object.has("value_base64");
    let key = object.bytes("key")?;
    let value = object.bytes(if is_of_kcat { "payload" } else { "value" })?;
    let size = key.iter().chain(&value).map(Bytes::len).sum();
    let room = MAX_LINE_BYTES.checked_sub(size).ok_or_else(too_large)?;
    let details = Details {
        topic: object.given("topic").map(topic).transpose()?,
        partition: object.given("partition").map(partition).transpose()?,
        timestamp: object.given("ts").or_else(|| object.given("timestamp")).map(timestamp).transpose()?.flatten(),
        headers: object.given("headers").map(|json| headers(json, room)).transpose()?.unwrap_or_default(),
        line: number,
        has_no_key: key.is_none(),
        is_tombstone: value.is_none(),
    };
    object.refuse_rest(FIELDS)?;
    if !has_value {
        return Err("it has no `value`; give a tombstone the value null".to_owned());
    }
    Ok(((key.unwrap_or_default(), value.unwrap_or_default()), details))
}

fn too_large() -> String {
    format!("its record has more than {MAX_LINE_BYTES} bytes")
}

fn topic(json: &[u8]) -> Result<String, &'static str> {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "._-".contains(char);
    let name = from_slice::<String>(json).ok();
    name.filter(|name| (1..=249).contains(&name.len()) && name.chars().all(is_allowed))
        .ok_or("`topic` is not a name of 1 to 249 letters, digits, `.`, `_` and `-`")
}

/// Tables export whole numbers as `"7"` or `7.0`, too.
fn whole_number(json: &[u8]) -> Option<i64> {
    let text = content(json)?;
    from_slice(text.strip_suffix(b".0").unwrap_or(&text)).ok()
}

fn partition(json: &[u8]) -> Result<u16, &'static str> {
    whole_number(json)
        .and_then(|number| number.try_into().ok())
        .ok_or("`partition` is not a whole number from 0 to 65535")
}

/// Kafka has -1 for a record without a time.
fn timestamp(json: &[u8]) -> Result<Option<i64>, &'static str> {
    match whole_number(json).or_else(|| parse_time(&from_slice::<String>(json).ok()?)) {
        Some(-1) => Ok(None),
        Some(millis @ 0..) => Ok(Some(millis)),
        _ => Err("its time is neither milliseconds since 1970, nor a text such as 2026-03-01T08:00:00Z"),
    }
}

/// An object, a list of objects with a key and a value, or kcat's list of names and values in turn.
///
/// Stops at the first header that does not fit into `room`, the bytes that the key and the value leave of a record.
fn headers(json: &[u8], mut room: usize) -> Result<Vec<Header>, String> {
    const SHAPE: &str = r#"expected `headers` such as {"a": "1"} or [{"key": "a", "value_base64": "AQ=="}]"#;
    let [b'{' | b'[', ..] = json else { return Err(SHAPE.to_owned()) };
    let mut items = items(json).peekable();
    let has_objects = items.peek().is_some_and(|item| item.starts_with(b"{"));

    let mut headers = Vec::new();
    while let Some(item) = items.next() {
        let (name, value) = match item {
            [b'{', ..] if has_objects => {
                let mut object = Object::read(item)?;
                let name = object.bytes("key")?;
                let value = object.bytes("value")?;
                object.refuse_rest("key, value or value_base64 in a header")?;
                (name.ok_or(SHAPE)?, value)
            }
            [b'"', ..] if !has_objects => (content(item).unwrap_or_default(), content(items.next().ok_or(SHAPE)?)),
            _ => return Err(SHAPE.to_owned()),
        };
        let size = encoded_header_bytes(&name, value.as_deref());
        room = room.checked_sub(size).ok_or_else(|| too_large() + " with its headers")?;
        headers.push((name, value));
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Feed;

    fn normalized(file: &[u8]) -> String {
        let (records, details) = read_json_records(file).unwrap().into_iter().unzip();
        let feed = Feed { input: "in".into(), records, details, is_json: true, ..Feed::default() };
        String::from_utf8(feed.as_file()).unwrap().trim_end().to_owned()
    }

    #[test]
    fn each_form_of_a_record_keeps_its_bytes_and_reads_back() {
        let cases: [(&[u8], &str); 5] = [
            (
                br#"{"value":1,"partition":2.0,"timestamp":"1970-01-01T01:00:02+0100"}"#,
                r#"{"key":null,"partition":2,"timestamp":2000,"topic":"in","value":"1"}"#,
            ),
            (
                br#" { "value" : {"b": 1.10, "a": [18446744073709551616]} , "key": 7 }"#,
                r#"{"key":"7","topic":"in","value":"{\"b\": 1.10, \"a\": [18446744073709551616]}"}"#,
            ),
            (
                br#"{"key":"","value":null,"headers":{"b":"1","a":null,"b":"2"}}"#,
                r#"{"headers":[{"key":"b","value":"1"},{"key":"a","value":null},{"key":"b","value":"2"}],"key":"","topic":"in","value":null}"#,
            ),
            (
                br#"{"value_base64":"AAE","timestamp":"1970-01-01T01:00:01.5+01:00"}"#,
                r#"{"key":null,"timestamp":1500,"topic":"in","value_base64":"AAE="}"#,
            ),
            (
                b"{\"topic\":\"t\",\"partition\":4,\"offset\":9,\"tstype\":\"create\",\"ts\":5,\"broker\":1,\
                  \"headers\":[\"h\",\"\xff\"],\"key\":null,\"payload\":\"\\u0000\xfe\"}",
                r#"{"headers":[{"key":"h","value_base64":"/w=="}],"key":null,"partition":4,"timestamp":5,"topic":"t","value_base64":"AP4="}"#,
            ),
        ];
        for (line, expected) in cases {
            assert_eq!([normalized(line), normalized(expected.as_bytes())], [expected; 2]);
        }
    }

    #[test]
    fn headers_count_with_their_encoded_size_and_none_is_read_after_the_limit() {
        let read = |room: usize, headers: &str| {
            let line = format!(r#"{{"value":"{}","headers":{headers}}}"#, "v".repeat(MAX_LINE_BYTES - room));
            read_json_records(line.as_bytes()).map(|records| records[0].1.headers.len())
        };
        let refusal = Err("line 1: its record has more than 1000000 bytes with its headers".to_owned());

        for two_empty in [r#"["",null,"",""]"#, r#"{"":null,"":""}"#, r#"[{"key":""},{"key":""}]"#] {
            assert_eq!(read(4, two_empty), Ok(2));
            assert_eq!(read(3, two_empty), refusal);
        }
        assert_eq!(read(3, r#"["",null,"",null,"a name without a value"]"#), refusal);
        assert_eq!([63, 64].map(|length| encoded_header_bytes(b"a", Some(&vec![0; length]))), [66, 68]);
    }

    #[test]
    fn a_line_that_cannot_be_read_is_refused_with_its_number_and_cause() {
        let cases: [(&[u8], &str); 13] = [
            (b"a\t1", "expected an object"),
            (br#"{"value":"a"#, "cut off"),
            (br#"{"value":1},"#, "column 12"),
            (br#"{"id":1}"#, "`id` is unknown"),
            (br#"{"value":1,"value":2}"#, "repeated"),
            (br#"{"key":"a"}"#, "no `value`"),
            (br#"{"value_base64":"a!"}"#, "base64"),
            (br#"{"value":1,"partition":-1}"#, "`partition`"),
            (br#"{"value":1,"timestamp":1.5}"#, "milliseconds"),
            (br#"{"value":1,"topic":"a b"}"#, "`topic`"),
            (br#"{"value":1,"headers":["a"]}"#, "`headers`"),
            (br#"{"payload":{},"value_schema_id":1}"#, "without -s"),
            (b"{\"value\":\"\xe9\"}", "UTF-8"),
        ];
        for (line, why) in cases {
            let error = read_json_records(&[b"\xef\xbb\xbf{\"value\":1}\r\n\r\n", line].concat()).unwrap_err();
            assert!(error.starts_with("line 3: ") && error.contains(why), "{error}");
        }
    }
}
