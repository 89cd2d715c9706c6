//! The mechanisms of SASL.

use std::ops::RangeInclusive;

/// A way to log in.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Mechanism {
    /// The password travels as it is.
    Plain,
    /// SCRAM-SHA-256.
    ScramSha256,
    /// SCRAM-SHA-512.
    ScramSha512,
}

impl Mechanism {
    /// All that are supported.
    pub const ALL: [Mechanism; 3] = [Mechanism::Plain, Mechanism::ScramSha256, Mechanism::ScramSha512];
    /// The rounds of PBKDF2 that Kafka accepts.
    pub const ITERATIONS: RangeInclusive<u32> = 4096..=16_384;

    /// The name in settings and handshakes.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"][self as usize]
    }

    /// Finds it by its name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }

    /// Kafka's number of a SCRAM mechanism; 0 for any other.
    #[must_use]
    pub fn scram_code(self) -> i8 {
        self as i8
    }
}
