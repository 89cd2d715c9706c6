//! The names of units.

const SECOND: u64 = 1_000_000_000;

/// The nanoseconds in a unit of time, in any case. `M` is not one, because it can mean months.
pub(crate) fn nanos_in(unit: &str) -> Option<u64> {
    Some(match unit.to_ascii_lowercase().as_str() {
        _ if unit == "M" => return None,
        "ns" | "nsec" | "nsecs" | "nanos" | "nanosecond" | "nanoseconds" => 1,
        "us" | "\u{b5}s" | "\u{3bc}s" | "usec" | "usecs" | "micros" | "microsecond" | "microseconds" => 1_000,
        "ms" | "msec" | "msecs" | "millis" | "millisecond" | "milliseconds" => 1_000_000,
        "s" | "sec" | "secs" | "second" | "seconds" => SECOND,
        "m" | "min" | "mins" | "minute" | "minutes" => 60 * SECOND,
        "h" | "hr" | "hrs" | "hour" | "hours" => 3600 * SECOND,
        "d" | "day" | "days" => 86_400 * SECOND,
        _ => return None,
    })
}

/// The bytes in a unit of size, in any case. `Mb` is not one, because it usually means bits.
pub(crate) fn bytes_in(unit: &str) -> Option<u64> {
    if matches!(unit, "Kb" | "Mb" | "Gb" | "Tb") {
        return None;
    }
    let unit = unit.to_ascii_lowercase();
    prefix(["bytes", "byte", "b"].iter().find_map(|name| unit.strip_suffix(name)).unwrap_or(&unit))
}

/// The bits per second in a unit of bandwidth. `mb/s` is not one, because it can mean bits or bytes.
pub(crate) fn bits_per_second_in(unit: &str) -> Option<u64> {
    let amount = match unit.split_once('/') {
        Some((amount, time)) => (nanos_in(time.trim())? == SECOND).then(|| amount.trim())?,
        None => unit.strip_suffix("ps")?,
    };
    let lower = amount.to_ascii_lowercase();
    if let Some(factor) = lower.strip_suffix("bits").or_else(|| lower.strip_suffix("bit")) {
        return prefix(factor);
    }
    match amount.strip_suffix('b') {
        Some(_) if amount == lower && unit.contains('/') => None,
        Some(factor) => prefix(&factor.to_ascii_lowercase()),
        None => Some(8 * bytes_in(amount)?),
    }
}

fn prefix(name: &str) -> Option<u64> {
    Some(match name {
        "" => 1,
        "k" | "kilo" => 1_000,
        "m" | "mega" => 1_000_000,
        "g" | "giga" => 1_000_000_000,
        "t" | "tera" => 1_000_000_000_000,
        "ki" | "kibi" => 1 << 10,
        "mi" | "mebi" => 1 << 20,
        "gi" | "gibi" => 1 << 30,
        "ti" | "tebi" => 1 << 40,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use crate::{ByteRate, Bytes, Rate, SimDuration};

    #[test]
    fn units_have_their_usual_names() {
        for (text, seconds) in [("5sec", 5), ("2 Minutes", 120), ("1m30s", 90), ("1 hr 5 min", 3900), ("1d", 86_400)] {
            assert_eq!(text.parse(), Ok(SimDuration::from_secs(seconds)), "{text}");
        }
        for (text, bytes) in [("900kB", 900_000), ("1 mb", 1_000_000), ("2Gi", 2 << 30), ("512 bytes", 512)] {
            assert_eq!(text.parse(), Ok(Bytes(bytes)), "{text}");
        }
        for text in ["8Mbps", "8 mbps", "8Mb/s", "8 Mbit/sec", "1MBps", "1 MB / second", "1000000/s"] {
            assert_eq!(text.parse(), Ok(ByteRate { bytes_per_second: 1_000_000 }), "{text}");
        }
        for text in ["30/min", "30 per minute"] {
            assert_eq!(text.parse(), Ok(Rate { count: 30, per: SimDuration::from_secs(60) }), "{text}");
        }
    }

    #[test]
    fn ambiguous_units_are_refused() {
        for text in ["1M", "1m30", "1s 2s", "1s-2s"] {
            assert!(text.parse::<SimDuration>().is_err(), "{text}");
        }
        assert!("1Mb".parse::<Bytes>().is_err() && "1mb/s".parse::<ByteRate>().is_err());
    }
}
