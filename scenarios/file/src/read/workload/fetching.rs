//! Reading how consumers fetch.

use crate::grammar::fields::references::{Place, Reference, References};
use crate::grammar::fields::shared_values::{read_bytes, read_time};
use crate::grammar::fields::table::{Fields, Value};
use crate::grammar::preset::Preset;
use crate::grammar::values::quantity::{Bytes, SimDuration};
use crate::grammar::values::target::Target;
use crate::grammar::workload::{AutoOffsetReset, FetchRequests, Fetching};

pub(super) fn read_fetch_requests<'a>(fields: &mut Fields<'a>, references: &References<'a>) -> FetchRequests {
    let fetch_max_bytes = fields.get("fetch-max-bytes").and_then(|value| read_size(&value));
    let max_partition_fetch_bytes = fields.get("max-partition-fetch-bytes").and_then(|value| read_size(&value));
    let fetch_max_wait = fields.get("fetch-max-wait").and_then(|value| read_time(&value, 10..=5000));
    FetchRequests {
        rack: fields.get("rack").and_then(|value| {
            let rack = value.text()?.to_owned();
            references.note(&value, Reference::Target(Target::Rack(rack.clone()), Place::Side));
            Some(rack)
        }),
        fetch_sessions: fields.or("fetch-sessions", false, Value::boolean),
        fetch_min_bytes: fields.get("fetch-min-bytes").and_then(|value| {
            let least = read_size(&value)?;
            if let Some(most) = fetch_max_bytes.into_iter().chain(max_partition_fetch_bytes).find(|most| *most < least)
            {
                value
                    .contradicts("`fetch-min-bytes` is above a limit of the fetches", format!("choose at most {most}"));
            }
            Some(least)
        }),
        fetch_max_bytes,
        max_partition_fetch_bytes,
        fetch_max_wait,
    }
}

pub(super) fn read_fetching<'a>(fields: &mut Fields<'a>, references: &References<'a>) -> Fetching {
    let requests = read_fetch_requests(fields, references);
    let usual_reset = match references.defaults {
        Preset::Production => AutoOffsetReset::LatestAfterStart,
        Preset::Short => AutoOffsetReset::Earliest,
    };
    Fetching {
        request_timeout: read_request_timeout(fields, requests.fetch_max_wait),
        auto_offset_reset: fields.or("auto-offset-reset", usual_reset, |value| {
            value.choice(&[
                ("earliest", AutoOffsetReset::Earliest),
                ("latest", AutoOffsetReset::Latest),
                ("latest-after-start", AutoOffsetReset::LatestAfterStart),
            ])
        }),
        max_poll_records: fields.get("max-poll-records").and_then(|value| value.integer(1..=10_000)),
        poll_pause: fields.get("poll-pause").and_then(|value| read_time(&value, 1..=60_000)),
        ..requests.into()
    }
}

/// For clients that fetch. The minimum is above the default of `fetch-max-wait`.
pub(super) fn read_request_timeout(fields: &mut Fields<'_>, max_wait: Option<SimDuration>) -> Option<SimDuration> {
    let value = fields.get("request-timeout")?;
    let timeout = read_time(&value, 600..=30_000)?;
    if let Some(wait) = max_wait.filter(|wait| timeout <= *wait) {
        value.contradicts("`request-timeout` must be longer than `fetch-max-wait`", format!("choose more than {wait}"));
    }
    Some(timeout)
}

pub(super) fn read_size(value: &Value<'_>) -> Option<Bytes> {
    let size = read_bytes(value, 1)?;
    if size.0 > 100 << 20 {
        value.wrong(format!("`{}` is too large", value.name), "the maximum is 100MiB");
    }
    Some(size)
}
