//! The parts of recordings up to version 2, and of options of version 1, that later versions store differently.

use super::{Feed, Goal, Guarantee};
use bytes::Bytes;
use serde::Deserialize;
use std::time::Duration;

#[derive(Deserialize)]
pub(super) struct Copies {
    input: String,
    output: String,
    guarantee: Guarantee,
    records: Vec<(Bytes, Bytes)>,
}

#[derive(Default, Deserialize)]
pub(super) struct Extras {
    null_marker: Option<Bytes>,
    has_aborted: bool,
    quiet_time: Option<Duration>,
}

pub(super) fn goal(stored: Option<(Copies, Extras)>) -> Goal {
    let Some((Copies { input, output, guarantee, records }, Extras { null_marker, has_aborted, quiet_time })) = stored
    else {
        return Goal::default();
    };
    let feed = Feed {
        input,
        outputs: vec![output],
        guarantee: Some(guarantee),
        records,
        null_marker,
        has_aborted,
        interval: None,
    };
    Goal { feed: Some(feed), quiet_time, ..Goal::default() }
}
