//! Reads the text files that users give us: UTF-8 with or without a byte order mark, and UTF-16 with a mark, which
//! PowerShell writes. The mark is removed, and line endings are left as they are.

use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// Why bytes are not text. Lines are counted from 1.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NotText {
    /// A NUL character, which indicates a binary file or UTF-16 without a byte order mark.
    Nul { line: usize },
    /// Bytes that are invalid in the file's encoding.
    Malformed { line: usize, encoding: &'static str },
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NotText::Nul { line } => {
                write!(f, "line {line} contains NUL bytes, so the file is binary or UTF-16 without a byte order mark")?;
            }
            NotText::Malformed { line, encoding } => write!(f, "line {line} is not valid {encoding}")?,
        }
        f.write_str("; save the file as UTF-8")
    }
}

impl std::error::Error for NotText {}

/// Reads a file, a pipe or a device of at most `max_bytes` as text.
///
/// # Errors
/// The message names the file. The kind is `FileTooLarge`, `InvalidData`, or that of the failed system call.
pub fn read(path: &Path, max_bytes: u64) -> io::Result<String> {
    File::open(path)
        .and_then(|file| read_from(file, max_bytes))
        .map_err(|error| io::Error::new(error.kind(), format!("cannot read {}: {error}", path.display())))
}

/// Reads a stream of at most `max_bytes`, such as standard input, as text.
///
/// # Errors
/// Fails like [`read`], but the caller has to name the source.
pub fn read_from(source: impl Read, max_bytes: u64) -> io::Result<String> {
    decode(&read_bytes(source, max_bytes)?).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
}

/// Reads a stream of at most `max_bytes` without decoding it.
///
/// # Errors
/// The kind is `FileTooLarge` if the stream is longer.
pub fn read_bytes(source: impl Read, max_bytes: u64) -> io::Result<Vec<u8>> {
    const MIB: u64 = 1 << 20;

    // Pipes and devices report no size, and some never end.
    let mut bytes = Vec::new();
    if source.take(max_bytes.saturating_add(1)).read_to_end(&mut bytes)? as u64 <= max_bytes {
        return Ok(bytes);
    }
    let limit =
        if max_bytes.is_multiple_of(MIB) { format!("{} MiB", max_bytes / MIB) } else { format!("{max_bytes} bytes") };
    Err(io::Error::new(ErrorKind::FileTooLarge, format!("the file is larger than the limit of {limit}")))
}

/// Decodes the contents of a text file.
///
/// # Errors
/// Reports the first NUL, or else the first malformed bytes. Replacing them could make different values equal.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let (text, encoding, is_malformed) = encoding_rs::UTF_8.decode(bytes);
    let line_of = |character| text.split_once(character).map(|(before, _)| before.matches('\n').count() + 1);

    if let Some(line) = line_of('\0') {
        return Err(NotText::Nul { line });
    }
    if is_malformed {
        let line = line_of(char::REPLACEMENT_CHARACTER).unwrap_or(1);
        return Err(NotText::Malformed { line, encoding: encoding.name() });
    }
    Ok(text.into_owned())
}

/// Decodes a file that may also be in Latin-1, which is the encoding of Java's properties files.
///
/// # Errors
/// Fails like [`decode`], except for invalid UTF-8.
pub fn decode_or_latin1(bytes: &[u8]) -> Result<String, NotText> {
    match decode(bytes) {
        Err(NotText::Malformed { encoding: "UTF-8", .. }) => Ok(encoding_rs::mem::decode_latin1(bytes).into_owned()),
        decoded => decoded,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "a = \"\u{fc}\u{1f600}\"\r\nb\n";

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn utf8_and_marked_utf16_give_the_same_text() {
        let marked = format!("\u{feff}{TEXT}");
        for bytes in [TEXT.into(), utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into()] {
            assert_eq!(decode(&bytes).as_deref(), Ok(TEXT));
            assert_eq!(decode_or_latin1(&bytes).as_deref(), Ok(TEXT));
        }
    }

    #[test]
    fn an_error_names_the_line_and_the_encoding() {
        assert_eq!(decode(b"a\r\nf\xfcr"), Err(NotText::Malformed { line: 2, encoding: "UTF-8" }));
        assert_eq!(decode(b"\xff\xfea\0b"), Err(NotText::Malformed { line: 1, encoding: "UTF-16LE" }));
        assert_eq!(decode(&utf16(TEXT, u16::to_le_bytes)), Err(NotText::Nul { line: 1 }));
        assert_eq!(decode(b"a\n\nb\0"), Err(NotText::Nul { line: 3 }));
    }

    #[test]
    fn only_invalid_utf8_is_read_as_latin1() {
        assert_eq!(decode_or_latin1(b"f\xfcr \x80").as_deref(), Ok("f\u{fc}r \u{80}"));
        assert_eq!(decode_or_latin1(b"\xff\xfea\0b"), Err(NotText::Malformed { line: 1, encoding: "UTF-16LE" }));
        assert_eq!(decode_or_latin1(b"\xfc\0"), Err(NotText::Nul { line: 1 }));
    }

    #[test]
    fn reading_stops_at_the_limit() {
        assert_eq!(read_from(&b"abc"[..], 3).unwrap(), "abc");
        assert_eq!(read_from(&b"abcd"[..], 3).unwrap_err().to_string(), "the file is larger than the limit of 3 bytes");

        let endless = read_from(io::repeat(b'a'), 1 << 20).unwrap_err();
        assert_eq!(endless.kind(), ErrorKind::FileTooLarge);
        assert_eq!(endless.to_string(), "the file is larger than the limit of 1 MiB");
    }

    #[test]
    fn an_error_names_the_file() {
        let error = read(Path::new("no/such.toml"), 1).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::NotFound);
        assert!(error.to_string().starts_with("cannot read no/such.toml: "), "{error}");
    }
}
