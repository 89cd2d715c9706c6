//! Parses the values that several flags take.

/// Reads 16 digits or `0x...` as hex, anything shorter as decimal.
///
/// # Errors
/// A description of valid seeds.
pub(crate) fn parse_seed(text: &str) -> Result<u64, String> {
    let expected = "expected 16 hex digits, 0x and hex digits, or a decimal number below 2^64";
    scenarios_file::parse_seed(text).ok_or_else(|| expected.to_owned())
}

/// Reads a time: `90s`, `10m`, `500ms`, `1h`.
///
/// # Errors
/// A description of valid times.
pub(crate) fn parse_time(text: &str) -> Result<std::time::Duration, String> {
    if let Ok(time) = text.parse::<scenarios_file::SimDuration>() {
        return Ok(time.0);
    }
    // Longer or finer than a scenario allows.
    let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let unit = match &text[digits..] {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        _ => f64::NAN,
    };
    let seconds = text[..digits].parse::<f64>().map_or(f64::NAN, |number| number * unit);
    let time = std::time::Duration::try_from_secs_f64((seconds * 1e9).round() / 1e9);
    time.map_err(|_| "expected a number with the unit ms, s, m or h: 500ms, 12.3s, 10m".to_owned())
}

pub(crate) fn parse_limit(text: &str) -> Result<std::time::Duration, String> {
    Some(parse_time(text)?).filter(|time| !time.is_zero()).ok_or_else(|| "expected a time above zero".to_owned())
}

pub(crate) fn parse_shard(text: &str) -> Result<(u64, u64), String> {
    if text == "auto" {
        return scenarios_campaign::engine::shard::detect(|name| {
            Some(std::env::var_os(name)?.to_string_lossy().into_owned())
        });
    }
    let shard = text.split_once('/').and_then(|(i, n)| Some((i.parse().ok()?, n.parse().ok()?)));
    match shard {
        Some((i, n)) if i < n => Ok((i, n)),
        _ => Err("expected `auto`, or i/n with i from 0 to n - 1: 0/4".to_owned()),
    }
}

pub(crate) fn parse_log_filter(text: &str) -> Result<String, String> {
    scenarios_runner::logs::parse_filter(text).map(|_| text.to_owned()).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_a_unit() {
        let ms = |text| parse_time(text).map(|time| time.as_millis());
        assert_eq!((ms("500ms"), ms("12.3s"), ms("10m"), ms("1h")), (Ok(500), Ok(12_300), Ok(600_000), Ok(3_600_000)));
        for invalid in ["", "5", "s", "1.2.3s", "1e400s", "99999999999999999999s", "-1s", "5 parsecs"] {
            assert!(parse_time(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn sixteen_digits_are_hex_and_fewer_are_decimal() {
        assert_eq!(parse_seed("42"), Ok(42));
        assert_eq!(parse_seed("000000000000002a"), Ok(42));
        assert_eq!(parse_seed("0x2a"), Ok(42));
        assert!(parse_seed("2a").is_err());
        assert!(parse_seed("").is_err());
    }
}
