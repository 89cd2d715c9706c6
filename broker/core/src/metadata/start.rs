//! The values of `share.auto.offset.reset`.

use std::time::Duration;

/// Where a share group begins to read a partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Start {
    Earliest,
    Latest,
    /// With the first record that is not older than this (KIP-1106).
    Ago(Duration),
}

impl Start {
    pub(crate) fn parse(text: &str) -> Option<Start> {
        match text {
            "earliest" => Some(Start::Earliest),
            "latest" => Some(Start::Latest),
            _ => duration(&text.strip_prefix("by_duration:")?.to_ascii_uppercase()).map(Start::Ago),
        }
    }
}

/// Reads `PnDTnHnMn.nS`, the part of ISO 8601 that Java reads.
fn duration(text: &str) -> Option<Duration> {
    let text = text.strip_prefix('P').filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (days, time) = text.split_once('T').unwrap_or((text, ""));
    let mut total = Duration::ZERO;
    for (mut rest, units) in [(days, &[('D', 86_400)][..]), (time, &[('H', 3600), ('M', 60), ('S', 1)])] {
        for (unit, seconds) in units {
            let Some((number, after)) = rest.split_once(*unit) else { continue };
            let (whole, fraction) = number.split_once(['.', ',']).filter(|_| *unit == 'S').unwrap_or((number, ""));
            let nanos = format!("{fraction:0<9}").parse().ok().filter(|_| fraction.len() <= 9)?;
            total = total.checked_add(Duration::new(whole.parse().ok()?, nanos).checked_mul(*seconds)?)?;
            rest = after;
        }
        rest.is_empty().then_some(())?;
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_has_days_hours_minutes_and_seconds_in_this_order() {
        assert_eq!(Start::parse("by_duration:P1DT2h3M4.5S"), Some(Start::Ago(Duration::from_millis(93_784_500))));
        for invalid in ["P", "PT", "P1M", "PT1S1M", "PT-1S", "PT1.5M", "1H", "P9999999999999999999D"] {
            assert_eq!(Start::parse(&format!("by_duration:{invalid}")), None, "{invalid}");
        }
    }
}
