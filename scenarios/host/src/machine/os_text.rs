//! Paths and variables in JSON, also if they are not UTF-8.

use serde::{Deserialize, Serialize};
use std::borrow::Borrow;
use std::ffi::{OsStr, OsString};
use std::fmt::{self, Write};
use std::os::unix::ffi::OsStringExt;
use std::path::Path;

/// An invalid byte is stored as a zero and two hex digits, because no path or variable has a zero of its own.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Text(pub OsString);

impl Text {
    pub fn of(text: impl AsRef<OsStr>) -> Self {
        Text(text.as_ref().to_owned())
    }

    pub fn path(&self) -> &Path {
        self.0.as_ref()
    }
}

impl Borrow<OsStr> for Text {
    fn borrow(&self) -> &OsStr {
        &self.0
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

impl From<Text> for String {
    fn from(text: Text) -> String {
        let mut stored = String::new();
        for chunk in text.0.as_encoded_bytes().utf8_chunks() {
            stored.push_str(chunk.valid());
            chunk.invalid().iter().for_each(|byte| _ = write!(stored, "\0{byte:02x}"));
        }
        stored
    }
}

impl TryFrom<String> for Text {
    type Error = &'static str;

    fn try_from(stored: String) -> Result<Self, Self::Error> {
        let mut parts = stored.split('\0');
        let mut bytes = Vec::from(parts.next().unwrap_or_default());
        for part in parts {
            let byte = part.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok());
            bytes.push(byte.filter(|byte| !byte.is_ascii()).ok_or("a text has a zero byte")?);
            bytes.extend(part[2..].bytes());
        }
        Ok(Text(OsString::from_vec(bytes)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_in_latin_1_is_stored_whole_and_a_zero_is_refused() {
        let name = Text(OsString::from_vec(b"caf\xe9 \xc3\xa9\xff12".into()));
        assert_eq!(Text::try_from(String::from(name.clone())), Ok(name));
        assert!(["a\0", "a\x0000"].iter().all(|stored| Text::try_from((*stored).to_owned()).is_err()));
    }
}
