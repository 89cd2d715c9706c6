//! SHA-256, by which images name their parts.

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{self, Read};

/// A SHA-256 digest. A digest prints as 64 hexadecimal digits, so it is always safe as the name of a file.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Digest([u8; 32]);

impl Digest {
    pub(crate) fn of(bytes: &[u8]) -> Self {
        let mut hashed = Hashed::new(io::empty());
        hashed.context.update(bytes);
        hashed.digest()
    }

    /// Reads `sha256:DIGITS`, or only the digits.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let digits = text.strip_prefix("sha256:").unwrap_or(text).chars().map(|digit| digit.to_digit(16));
        let digits: [u32; 64] = digits.collect::<Option<Vec<_>>>()?.try_into().ok()?;
        Some(Digest(std::array::from_fn(|at| (digits[2 * at] << 4 | digits[2 * at + 1]) as u8)))
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// Hashes all bytes that are read through it.
pub(crate) struct Hashed<R> {
    inner: R,
    context: Context,
}

impl<R> Hashed<R> {
    pub(crate) fn new(inner: R) -> Self {
        Hashed { inner, context: Context::new(&SHA256) }
    }

    pub(crate) fn digest(self) -> Digest {
        Digest(self.context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

impl<R: Read> Read for Hashed<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.inner.read(into).inspect(|count| self.context.update(&into[..*count]))
    }
}
