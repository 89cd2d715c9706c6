//! Keeps secrets out of the files that a replay needs byte for byte.
//!
//! Such a file stores a reference in the place of each secret: `{{secret: 9 bytes of the variable DB_PASSWORD}}`. A
//! process that knows the secret gets the original bytes back.

use super::Secrets;
use std::borrow::Cow;
use std::collections::BTreeSet;

const START: &str = "{{secret: ";
const MIDDLE: &str = " bytes of ";
const END: &str = "}}";
/// Anyone can have written a stored file, so its references may add only this many bytes.
const MAX_RESTORED_BYTES: usize = 1 << 30;
const MAX_REFERENCE_BYTES: usize = 300;

struct Reference<'a> {
    length: usize,
    origin: &'a str,
}

impl<'a> Reference<'a> {
    /// Parses the text that follows [`START`], and returns the text after the reference too.
    fn parse(text: &'a str) -> Option<(Self, &'a str)> {
        let (inside, _) = text[..text.floor_char_boundary(MAX_REFERENCE_BYTES)].split_once(END)?;
        let (length, origin) = inside.split_once(MIDDLE)?;
        Some((Reference { length: length.parse().ok()?, origin }, &text[inside.len() + END.len()..]))
    }
}

/// Applies `change` to each part of a file that is text.
fn change_texts(bytes: &[u8], mut change: impl FnMut(&str) -> String) -> Vec<u8> {
    let mut changed = Vec::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        changed.extend(change(chunk.valid()).bytes());
        changed.extend(chunk.invalid());
    }
    changed
}

/// Replaces each reference for which `resolve` returns a text.
fn resolve_all<'a>(bytes: &'a [u8], mut resolve: impl FnMut(&Reference<'_>) -> Option<String>) -> Cow<'a, [u8]> {
    if !bytes.utf8_chunks().any(|chunk| chunk.valid().contains(START)) {
        return Cow::Borrowed(bytes);
    }

    let mut room = MAX_RESTORED_BYTES;
    Cow::Owned(change_texts(bytes, |mut text| {
        let mut resolved = String::new();
        while let Some((before, after)) = text.split_once(START) {
            resolved += before;
            let reference = Reference::parse(after).filter(|(reference, _)| reference.length <= room);
            let found = reference.and_then(|(reference, rest)| Some((resolve(&reference)?, rest)));
            let (value, rest) = found.unwrap_or((START.to_owned(), after));
            room = room.saturating_sub(value.len());
            resolved += &value;
            text = rest;
        }
        resolved + text
    }))
}

impl Secrets {
    /// Replaces each distinctive secret by a reference.
    pub fn to_references(&self, bytes: Vec<u8>) -> Vec<u8> {
        if !self.are_in(&bytes) {
            return bytes;
        }
        change_texts(&bytes, |text| {
            let mut text = text.to_owned();
            for secret in self.distinctive() {
                if text.contains(&secret.spelling) {
                    let reference = format!("{START}{}{MIDDLE}{}{END}", secret.spelling.len(), secret.origin);
                    text = text.replace(&secret.spelling, &reference);
                }
            }
            text
        })
    }

    fn value_of(&self, reference: &Reference<'_>) -> Option<String> {
        let mut own = self.distinctive().filter(|secret| secret.origin == reference.origin);
        own.find(|secret| secret.spelling.len() == reference.length).map(|secret| secret.spelling.clone())
    }

    /// Puts the known secrets back. The other references stay.
    pub fn restore<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        resolve_all(bytes, |reference| self.value_of(reference))
    }

    /// Puts the known secrets back. Letters of the same length replace the other references, so the file still opens.
    pub fn restore_or_fill<'a>(&self, bytes: &'a [u8]) -> Cow<'a, [u8]> {
        resolve_all(bytes, |reference| Some(self.value_of(reference).unwrap_or_else(|| "x".repeat(reference.length))))
    }

    /// The origins of the secrets that a file refers to and that are not known, such as `the variable DB_PASSWORD`.
    pub fn missing_for(&self, bytes: &[u8]) -> BTreeSet<String> {
        let mut missing = BTreeSet::new();
        resolve_all(bytes, |reference| {
            if self.value_of(reference).is_none() {
                missing.insert(reference.origin.to_owned());
            }
            None
        });
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_that_knows_the_secret_gets_the_file_back() {
        let original = b"\xff\x08MADEUP12\xfe{{secret: no reference}}";
        let mut known = Secrets::default();
        known.add_variable("API_TOKEN", "MADEUP12");
        let stored = known.to_references(original.to_vec());
        assert!(!String::from_utf8_lossy(&stored).contains("MADEUP"));
        assert_eq!(*known.restore(&stored), *original);
        assert!(known.missing_for(&stored).is_empty());

        let stranger = Secrets::default();
        assert_eq!(*stranger.restore(&stored), *stored);
        assert_eq!(*stranger.restore_or_fill(&stored), *b"\xff\x08xxxxxxxx\xfe{{secret: no reference}}");
        assert_eq!(Vec::from_iter(stranger.missing_for(&stored)), ["the variable API_TOKEN"]);
    }
}
