//! Values that are written as strings: durations, ranges, rates, sizes and proportions.
//!
//! Each type prints a form that reads back to the same value. Decimal fractions are converted to whole nanoseconds, bytes or
//! millionths without floating point.

use super::units;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Serialize, Serializer};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Implements serialization and the JSON schema for a type that is written as a string.
macro_rules! written_as_text {
    ($type:ident, $pattern:expr, $description:expr) => {
        written_as_text!($type, $pattern, $description, "string");
    };
    ($type:ident, $pattern:expr, $description:expr, $kinds:tt) => {
        impl Serialize for $type {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl JsonSchema for $type {
            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": $kinds, "pattern": $pattern, "description": $description })
            }
        }

        impl fmt::Debug for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(self, f)
            }
        }
    };
}
pub(crate) use written_as_text;

/// Splits `12.5ms` into its number and its unit, without checking them.
fn split_unit(text: &str) -> (&str, &str) {
    let end = text.find(|c: char| !(c.is_ascii_digit() || c == '.')).unwrap_or(text.len());
    (text[..end].trim(), text[end..].trim())
}

/// Reads a decimal number and multiplies it by `scale`: `0.25` at scale 1000 is 250. `None` if it is not a number, too large,
/// or the result is not whole.
pub(crate) fn scaled_decimal(digits: &str, scale: u64) -> Option<u64> {
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let digits_only = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    if (whole.is_empty() && fraction.is_empty()) || !digits_only(whole) || !digits_only(fraction) || fraction.len() > 12
    {
        return None;
    }
    let whole: u128 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let mut value = whole.checked_mul(u128::from(scale))?;
    if !fraction.is_empty() {
        let places = 10u128.pow(u32::try_from(fraction.len()).ok()?);
        let part = fraction.parse::<u128>().ok()? * u128::from(scale);
        if part % places != 0 {
            return None;
        }
        value = value.checked_add(part / places)?;
    }
    u64::try_from(value).ok()
}

/// Simulated time, at most ten days.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SimDuration(pub Duration);

impl SimDuration {
    /// The longest duration in a scenario file.
    pub const MAX: SimDuration = SimDuration(Duration::from_secs(10 * 24 * 3600));
    pub const ZERO: SimDuration = SimDuration(Duration::ZERO);

    #[must_use]
    pub const fn from_millis(ms: u64) -> Self {
        SimDuration(Duration::from_millis(ms))
    }

    #[must_use]
    pub const fn from_secs(seconds: u64) -> Self {
        SimDuration(Duration::from_secs(seconds))
    }

    #[must_use]
    pub fn nanos(self) -> u64 {
        u64::try_from(self.0.as_nanos()).unwrap_or(u64::MAX)
    }

    #[must_use]
    pub const fn from_nanos(nanos: u64) -> Self {
        SimDuration(Duration::from_nanos(nanos))
    }

    /// Parses a duration that may exceed [`Self::MAX`], for callers that report a limit of their own.
    pub(crate) fn parse_unbounded(text: &str) -> Result<Self, String> {
        let shape = || "expected a number and a unit: `250ms`, `1.5s`; units are ns, us, ms, s, m, h, d".to_string();
        // `1m30s` has several parts, each with a smaller unit than the one before.
        let (mut rest, mut nanos, mut previous) = (text.trim(), 0u64, u64::MAX);
        loop {
            let (digits, after) = split_unit(rest);
            let (unit, after) = after.split_at(after.find(|c: char| !c.is_alphabetic()).unwrap_or(after.len()));
            if !digits.is_empty() && unit.is_empty() && after.is_empty() {
                return Err(format!("missing unit; write `{digits}ms`, `{digits}s` or `{digits}m`"));
            }
            let scale = units::nanos_in(unit).filter(|scale| *scale < previous).ok_or_else(shape)?;
            nanos = nanos.saturating_add(scaled_decimal(digits, scale).ok_or_else(shape)?);
            (rest, previous) = (after.trim_start(), scale);
            if rest.is_empty() {
                break;
            }
        }
        Ok(SimDuration::from_nanos(nanos))
    }
}

impl FromStr for SimDuration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let duration = SimDuration::parse_unbounded(text)?;
        if duration > SimDuration::MAX {
            return Err("too long; no duration may exceed 240h, and some fields have a lower limit".to_string());
        }
        Ok(duration)
    }
}

impl fmt::Display for SimDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanos = self.nanos();
        if nanos == 0 {
            return f.write_str("0s");
        }
        for (unit, scale) in [("s", 1_000_000_000), ("ms", 1_000_000), ("us", 1_000)] {
            if nanos.is_multiple_of(scale) {
                return write!(f, "{}{unit}", nanos / scale);
            }
        }
        write!(f, "{nanos}ns")
    }
}

impl From<Duration> for SimDuration {
    fn from(duration: Duration) -> Self {
        SimDuration(duration)
    }
}

impl From<SimDuration> for Duration {
    fn from(duration: SimDuration) -> Self {
        duration.0
    }
}

const DURATION: &str = r"(\d+(\.\d+)?\s*[nuµμmshdNUMSHD][a-zA-Z]*\s*)+";

written_as_text!(SimDuration, format!("^{DURATION}$"), "A length of simulated time: `250ms`, `1.5s`, `2m`.");

/// A single value is a range, too. Both ends are inclusive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct DurationRange {
    pub min: SimDuration,
    pub max: SimDuration,
}

impl DurationRange {
    #[must_use]
    pub const fn from_millis(min: u64, max: u64) -> Self {
        DurationRange { min: SimDuration::from_millis(min), max: SimDuration::from_millis(max) }
    }
}

impl From<SimDuration> for DurationRange {
    fn from(only: SimDuration) -> Self {
        DurationRange { min: only, max: only }
    }
}

/// Reads `low..high` or a single value.
fn read_range<T: FromStr<Err = String> + PartialOrd + Copy>(text: &str) -> Result<(T, T), String> {
    let (low, high) = match text.split_once("..") {
        None => (text.parse::<T>()?, text.parse::<T>()?),
        Some((low, high)) => (low.parse::<T>()?, high.parse::<T>()?),
    };
    if high < low {
        return Err("the lower end of a range must come first".to_string());
    }
    Ok((low, high))
}

impl FromStr for DurationRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (min, max) = read_range(text)?;
        Ok(DurationRange { min, max })
    }
}

impl fmt::Display for DurationRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max { self.min.fmt(f) } else { write!(f, "{}..{}", self.min, self.max) }
    }
}

written_as_text!(
    DurationRange,
    format!(r"^{DURATION}(\s*\.\.\s*{DURATION})?$"),
    "A duration or a range of durations, ends included: `5ms`, `0.2ms..2ms`."
);

/// A duration with a sign, for clocks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SignedDuration {
    /// At most ten days in either direction.
    pub nanos: i64,
}

impl FromStr for SignedDuration {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let (negative, rest) = match text.strip_prefix('-') {
            Some(rest) => (true, rest),
            None => (false, text.strip_prefix('+').unwrap_or(text)),
        };
        let nanos = i64::try_from(rest.parse::<SimDuration>()?.nanos()).map_err(|_| "too long".to_string())?;
        Ok(SignedDuration { nanos: if negative { -nanos } else { nanos } })
    }
}

impl fmt::Display for SignedDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.nanos < 0 {
            f.write_str("-")?;
        }
        SimDuration::from_nanos(self.nanos.unsigned_abs()).fmt(f)
    }
}

written_as_text!(SignedDuration, format!("^[+-]?{DURATION}$"), "A duration with a sign: `-5s`, `250ms`.");

/// Both ends are inclusive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SignedRange {
    pub min: SignedDuration,
    pub max: SignedDuration,
}

impl FromStr for SignedRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (min, max) = read_range(text)?;
        Ok(SignedRange { min, max })
    }
}

impl fmt::Display for SignedRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max { self.min.fmt(f) } else { write!(f, "{}..{}", self.min, self.max) }
    }
}

written_as_text!(
    SignedRange,
    format!(r"^[+-]?{DURATION}(\s*\.\.\s*[+-]?{DURATION})?$"),
    "A signed duration or a range of them, ends included: `-500ms..500ms`."
);

/// A number per unit of time: `100/s`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rate {
    /// At least one.
    pub count: u32,
    /// Greater than zero.
    pub per: SimDuration,
}

impl Rate {
    #[must_use]
    pub const fn per_second(count: u32) -> Self {
        Rate { count, per: SimDuration::from_secs(1) }
    }

    /// The time from one event to the next, at least a nanosecond.
    #[must_use]
    pub fn interval(&self) -> Duration {
        Duration::from_nanos((self.per.nanos() / u64::from(self.count.max(1))).max(1))
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let shape = || "expected a whole number per unit of time: `100/s`, `30/m`; units are s, m, h".to_string();
        let (count, unit) = text.split_once('/').or_else(|| text.split_once(" per ")).ok_or_else(shape)?;
        let count: u32 = count.trim().parse().map_err(|_| shape())?;
        let per = units::nanos_in(unit.trim()).map(SimDuration::from_nanos);
        let per = per.filter(|per| matches!(per.0.as_secs(), 1 | 60 | 3600)).ok_or_else(shape)?;
        if count == 0 || count > 1_000_000 {
            return Err("expected a rate from 1 to 1000000; remove the workload if it should send nothing".to_string());
        }
        Ok(Rate { count, per })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = match self.per.0.as_secs() {
            60 => "m",
            3600 => "h",
            _ => "s",
        };
        write!(f, "{}/{unit}", self.count)
    }
}

written_as_text!(Rate, r"^\d+\s*(/|per)\s*[smhSMH][a-zA-Z]*$", "A number per second, minute or hour: `100/s`.");

/// A number of bytes: `512`, `64KiB`, `1GB`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Bytes(pub u64);

impl FromStr for Bytes {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let shape =
            || "expected a number of bytes: `512`, `64KiB`, `1MB`; units are B, KB, MB, GB, KiB, MiB, GiB".to_string();
        let (digits, unit) = split_unit(text.trim());
        let scale = units::bytes_in(unit).ok_or_else(shape)?;
        let bytes = scaled_decimal(digits, scale).ok_or_else(shape)?;
        if bytes > 1 << 50 {
            return Err("too large; no size may exceed 1048576GiB, and some fields have a lower limit".to_string());
        }
        Ok(Bytes(bytes))
    }
}

impl fmt::Display for Bytes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (unit, scale) in [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1u64 << 10)] {
            if self.0 != 0 && self.0.is_multiple_of(scale) {
                return write!(f, "{}{unit}", self.0 / scale);
            }
        }
        self.0.fmt(f)
    }
}

const SIZE: &str = r"\d+(\.\d+)?\s*([bkmgtBKMGT][a-zA-Z]*)?";

written_as_text!(Bytes, format!("^{SIZE}$"), "A number of bytes: `512`, `64KiB`, `1GB`.", ["string", "integer"]);

/// Both ends are inclusive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ByteRange {
    pub min: Bytes,
    pub max: Bytes,
}

impl FromStr for ByteRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (min, max) = read_range(text)?;
        Ok(ByteRange { min, max })
    }
}

impl fmt::Display for ByteRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.min == self.max { self.min.fmt(f) } else { write!(f, "{}..{}", self.min, self.max) }
    }
}

written_as_text!(
    ByteRange,
    format!(r"^{SIZE}(\s*\.\.\s*{SIZE})?$"),
    "A size or a range of sizes, ends included: `16..512`, `1KiB`.",
    ["string", "integer"]
);

/// Bytes per second: `10MB/s`, `1Gbit/s`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ByteRate {
    /// Never zero.
    pub bytes_per_second: u64,
}

impl FromStr for ByteRate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let shape = || "expected bytes or bits per second: `10MB/s`, `64KiB/s`, `1Gbit/s`".to_string();
        let (digits, unit) = split_unit(text.trim());
        let scale = units::bits_per_second_in(unit).ok_or_else(shape)?;
        let bytes_per_second = scaled_decimal(digits, scale).map(|bits| bits / 8);
        let bytes_per_second = bytes_per_second.filter(|bytes| *bytes <= 1 << 50).ok_or_else(shape)?;
        if bytes_per_second == 0 {
            return Err("the minimum is one byte per second; use a partition to cut a link".to_string());
        }
        Ok(ByteRate { bytes_per_second })
    }
}

impl fmt::Display for ByteRate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/s", Bytes(self.bytes_per_second))
    }
}

written_as_text!(
    ByteRate,
    r"^\d+(\.\d+)?\s*[a-zA-Z]*(ps|\s*/\s*[sS][a-zA-Z]*)$",
    "Bytes or bits per second: `10MB/s`, `1Gbit/s`."
);

/// A share, written `5%`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Proportion {
    /// From 0 to 1,000,000.
    pub ppm: u32,
}

impl Proportion {
    /// Decides whether something happens that has this probability.
    #[must_use]
    pub fn draw(&self, rng: &mut impl rand_core::Rng) -> bool {
        rng.next_u32() % 1_000_000 < self.ppm
    }

    #[must_use]
    pub const fn percent(percent: u32) -> Self {
        Proportion { ppm: percent * 10_000 }
    }
}

impl FromStr for Proportion {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let shape = || "expected `0%` to `100%`, in steps of `0.0001%`".to_string();
        let digits = text.trim().strip_suffix('%').ok_or_else(shape)?.trim();
        let ppm = scaled_decimal(digits, 10_000).ok_or_else(shape)?;
        if ppm > 1_000_000 {
            return Err(shape());
        }
        Ok(Proportion { ppm: u32::try_from(ppm).map_err(|_| shape())? })
    }
}

impl fmt::Display for Proportion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fraction = format!("{:04}", self.ppm % 10_000);
        let fraction = fraction.trim_end_matches('0');
        if fraction.is_empty() {
            write!(f, "{}%", self.ppm / 10_000)
        } else {
            write!(f, "{}.{fraction}%", self.ppm / 10_000)
        }
    }
}

written_as_text!(Proportion, r"^\d+(\.\d+)?\s*%$", "A share: `5%`, `0.1%`, 0.05.", ["string", "number"]);

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn a_fraction_of_a_unit_is_exact() {
        assert_eq!("0.2ms".parse::<SimDuration>().unwrap().nanos(), 200_000);
        assert_eq!("1.5s".parse::<SimDuration>().unwrap(), SimDuration::from_millis(1500));
        assert_eq!("0.5%".parse::<Proportion>().unwrap().ppm, 5_000);
        assert_eq!("1Gbit/s".parse::<ByteRate>().unwrap().bytes_per_second, 125_000_000);
        assert_eq!("1.5KiB".parse::<Bytes>().unwrap(), Bytes(1536));
    }

    #[test]
    fn invalid_quantities_are_rejected() {
        for text in
            ["", "s", "5", "5 parsecs", "-1s", "1..2s", "0.0000000001s", "99999999999999999999s", "300h", "1.2.3s"]
        {
            assert!(text.parse::<SimDuration>().is_err(), "{text}");
        }
        for text in ["2s..1s", "1s..", "..1s", "1s...2s"] {
            assert!(text.parse::<DurationRange>().is_err(), "{text}");
        }
        for text in ["100", "0/s", "1.5/s", "10/y", "-1/s", "9999999/s"] {
            assert!(text.parse::<Rate>().is_err(), "{text}");
        }
        for text in ["101%", "5", "-1%", "0.00001%"] {
            assert!(text.parse::<Proportion>().is_err(), "{text}");
        }
        for text in ["12XB", "KiB", "-3", "512..16"] {
            assert!(text.parse::<ByteRange>().is_err(), "{text}");
        }
        assert!("0/s".parse::<ByteRate>().is_err());
    }

    proptest! {
        #[test]
        fn a_quantity_reads_back_what_it_prints(a in 0u64..1 << 49, b in 0u64..1 << 49, ppm in 0u32..=1_000_000) {
            let (low, high) = (a.min(b), a.max(b));
            let range = DurationRange { min: SimDuration::from_nanos(low), max: SimDuration::from_nanos(high) };
            prop_assert_eq!(range.to_string().parse::<DurationRange>(), Ok(range));
            let signed = SignedDuration { nanos: low as i64 - high as i64 };
            prop_assert_eq!(signed.to_string().parse::<SignedDuration>(), Ok(signed));
            let bytes = ByteRange { min: Bytes(low), max: Bytes(high) };
            prop_assert_eq!(bytes.to_string().parse::<ByteRange>(), Ok(bytes));
            let rate = ByteRate { bytes_per_second: low + 1 };
            prop_assert_eq!(rate.to_string().parse::<ByteRate>(), Ok(rate));
            prop_assert_eq!(Proportion { ppm }.to_string().parse::<Proportion>(), Ok(Proportion { ppm }));
        }

        #[test]
        fn no_text_makes_a_quantity_panic(text in "\\PC{0,20}") {
            let _ = text.parse::<DurationRange>();
            let _ = text.parse::<SignedRange>();
            let _ = text.parse::<Rate>();
            let _ = text.parse::<ByteRange>();
            let _ = text.parse::<ByteRate>();
            let _ = text.parse::<Proportion>();
        }
    }
}
