//! What the bytes of a value show about it.

use super::row::as_text;
use regex_lite::Regex;
use std::sync::LazyLock;

/// A number with this many digits before its point can be a time since 1970.
const DIGITS_OF_TIMES: usize = 10;
/// A shorter random value can equal another one by chance.
const LEAST_ID_BYTES: usize = 8;
const SECONDS_PER_DAY: u64 = 24 * 3600;

/// Dates, times since 1970, and amounts.
static COMMON: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"^(\d{4}-\d\d-\d\d.*|[12]\d{9}(\d{3})?|-?\d*\.\d+)$").expect("it is valid"));

/// Separates the values of a column that holds different things, as a table of names and values does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Form {
    Number,
    LargeNumber,
    /// It has no digit.
    Text,
    Other,
}

impl Form {
    pub(crate) fn of(value: &[u8]) -> Self {
        match () {
            () if !value.iter().any(u8::is_ascii_digit) && as_text(value).is_some() => Form::Text,
            () if decimal(value).is_none() => Form::Other,
            () if value.iter().take_while(|byte| **byte != b'.').count() >= DIGITS_OF_TIMES => Form::LargeNumber,
            () => Form::Number,
        }
    }
}

fn decimal(value: &[u8]) -> Option<f64> {
    let is_plain = value.iter().all(|byte| byte.is_ascii_digit() || b".-".contains(byte));
    if is_plain { str::from_utf8(value).ok()?.parse().ok() } else { None }
}

/// The same text for sums of floating-point numbers that differ only by the order of their terms.
pub(crate) fn rounded(value: &[u8]) -> Option<String> {
    decimal(value).filter(|_number| Form::of(value) == Form::Number).map(|number| format!("{number:.11e}"))
}

/// Whether an application writes such values of its own, so that equal ones can occur by chance.
pub(crate) fn is_common(value: &[u8]) -> bool {
    value.first().is_some_and(|first| !first.is_ascii_alphabetic())
        && as_text(value).is_some_and(|text| COMMON.is_match(text))
}

/// Whether a volatile value looks like a UUID or another random id.
pub(crate) fn is_random_id(value: &[u8]) -> bool {
    let is_date = value.iter().filter(|byte| **byte == b':').count() > 1 || value.contains(&b' ');
    value.len() >= LEAST_ID_BYTES && Form::of(value) == Form::Other && !is_common(value) && !is_date
}

/// The days since 1970 of an ISO date, or of a Unix time in seconds or a smaller unit.
pub(crate) fn day(value: &[u8]) -> Option<u64> {
    let start = str::from_utf8(value.get(..DIGITS_OF_TIMES)?).ok()?;
    let seconds = if Form::of(value) == Form::LargeNumber {
        start.parse().ok()?
    } else {
        let midnight = humantime::parse_rfc3339_weak(&format!("{start} 00:00:00")).ok()?;
        midnight.duration_since(std::time::UNIX_EPOCH).ok()?.as_secs()
    };
    Some(seconds / SECONDS_PER_DAY)
}
