//! The goals in recordings up to version 5, and in options up to version 4, which store their fields by position.
//!
//! Each `take_` function reads one form of a goal, and returns it with the bytes after it.

use super::goal::{Expectation, StoredFeed, StoredGoal};
use super::last_values::LastValues;
use crate::Details;
use bytes::Bytes;
use serde::Deserialize;
use std::time::Duration;

/// The date of all runs whose options store none: ten seconds into 2026.
pub(super) const FIXED_DATE_MS: i64 = 1_767_225_610_000;

#[derive(Deserialize)]
pub(super) struct Copies {
    input: String,
    output: String,
    guarantee: Expectation,
    records: Vec<(Bytes, Bytes)>,
}

#[derive(Default, Deserialize)]
pub(super) struct Extras {
    null_marker: Option<Bytes>,
    has_aborted: bool,
    quiet_time: Option<Duration>,
}

pub(super) fn goal(stored: Option<(Copies, Extras)>) -> StoredGoal {
    let Some((Copies { input, output, guarantee, records }, Extras { null_marker, has_aborted, quiet_time })) = stored
    else {
        return StoredGoal::default();
    };
    let feed = StoredFeed {
        input,
        outputs: vec![output],
        guarantee: Some(guarantee),
        records,
        null_marker,
        has_aborted,
        ..StoredFeed::default()
    };
    StoredGoal { feed: Some(feed), quiet_time, ..StoredGoal::default() }
}

/// A goal whose records have only keys and values.
#[derive(Deserialize)]
struct PlainGoal {
    feed: Option<PlainFeed>,
    quiet_time: Option<Duration>,
    has_check: bool,
    reference: Option<LastValues>,
    /// Only runs without faults had one, and they were never stored.
    _late_start: Duration,
}

#[derive(Deserialize)]
struct PlainFeed {
    input: String,
    outputs: Vec<String>,
    guarantee: Option<Expectation>,
    records: Vec<(Bytes, Bytes)>,
    null_marker: Option<Bytes>,
    has_aborted: bool,
    interval: Option<Duration>,
}

impl From<PlainFeed> for StoredFeed {
    fn from(PlainFeed { input, outputs, guarantee, records, null_marker, has_aborted, interval }: PlainFeed) -> Self {
        StoredFeed { input, outputs, guarantee, records, null_marker, has_aborted, interval, ..StoredFeed::default() }
    }
}

impl From<PlainGoal> for StoredGoal {
    fn from(PlainGoal { feed, quiet_time, has_check, reference, .. }: PlainGoal) -> Self {
        StoredGoal { feed: feed.map(StoredFeed::from), quiet_time, has_check, reference, ..StoredGoal::default() }
    }
}

/// The goal of options of version 1.
pub(super) fn take_copies(content: &[u8]) -> Option<(StoredGoal, &[u8])> {
    postcard::take_from_bytes(content).ok().map(|(copies, rest)| (goal(copies), rest))
}

/// The goal of recordings of version 3, and of options of version 2.
pub(super) fn take_plain_goal(content: &[u8]) -> Option<(StoredGoal, &[u8])> {
    postcard::take_from_bytes::<PlainGoal>(content).ok().map(|(plain, rest)| (plain.into(), rest))
}

/// The goal of recordings of version 4, and of options of version 3. Its records have details.
pub(super) fn take_detailed_goal(content: &[u8]) -> Option<(StoredGoal, &[u8])> {
    let ((feed, quiet_time, has_check, reference, _late_start, groups_without_commits), rest): (
        (_, _, _, _, Duration, _),
        _,
    ) = postcard::take_from_bytes(content).ok()?;
    let feed = Option::map(feed, |(plain, burst, details, is_json): (PlainFeed, _, Vec<Details>, _)| StoredFeed {
        burst,
        details,
        is_json,
        ..plain.into()
    });
    let goal = StoredGoal { feed, quiet_time, has_check, reference, groups_without_commits, ..StoredGoal::default() };
    Some((goal, rest))
}

/// The goal of recordings of version 5, and of options of version 4. It ends with `changes_values`.
pub(super) fn take_full_goal(content: &[u8]) -> Option<(StoredGoal, &[u8])> {
    let (goal, rest) = take_detailed_goal(content)?;
    let (changes_values, rest) = postcard::take_from_bytes(rest).ok()?;
    Some((StoredGoal { changes_values, ..goal }, rest))
}
