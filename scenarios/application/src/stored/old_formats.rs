//! The goals in recordings up to version 5, and in options up to version 4, which store their fields by position.
//!
//! Each `take_` function reads one form of a goal, and returns it with the bytes after it.

use crate::input::last_values::Reference;
use crate::{Details, Feed, Goal, Guarantee};
use bytes::Bytes;
use serde::Deserialize;
use std::time::Duration;

/// The date of all runs whose options store none: ten seconds into 2026.
pub(super) const FIXED_DATE_MS: i64 = 1_767_225_610_000;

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
        ..Feed::default()
    };
    Goal { feed: Some(feed), quiet_time, ..Goal::default() }
}

/// A goal whose records have only keys and values.
#[derive(Deserialize)]
struct PlainGoal {
    feed: Option<PlainFeed>,
    quiet_time: Option<Duration>,
    has_check: bool,
    reference: Option<Reference>,
    late_start: Duration,
}

#[derive(Deserialize)]
struct PlainFeed {
    input: String,
    outputs: Vec<String>,
    guarantee: Option<Guarantee>,
    records: Vec<(Bytes, Bytes)>,
    null_marker: Option<Bytes>,
    has_aborted: bool,
    interval: Option<Duration>,
}

impl From<PlainFeed> for Feed {
    fn from(PlainFeed { input, outputs, guarantee, records, null_marker, has_aborted, interval }: PlainFeed) -> Self {
        Feed { input, outputs, guarantee, records, null_marker, has_aborted, interval, ..Feed::default() }
    }
}

impl From<PlainGoal> for Goal {
    fn from(PlainGoal { feed, quiet_time, has_check, reference, late_start }: PlainGoal) -> Self {
        Goal { feed: feed.map(Feed::from), quiet_time, has_check, reference, late_start, ..Goal::default() }
    }
}

/// The goal of options of version 1.
pub(super) fn take_copies(content: &[u8]) -> Option<(Goal, &[u8])> {
    postcard::take_from_bytes(content).ok().map(|(copies, rest)| (goal(copies), rest))
}

/// The goal of recordings of version 3, and of options of version 2.
pub(super) fn take_plain_goal(content: &[u8]) -> Option<(Goal, &[u8])> {
    postcard::take_from_bytes::<PlainGoal>(content).ok().map(|(plain, rest)| (plain.into(), rest))
}

/// The goal of recordings of version 4, and of options of version 3. Its records have details.
pub(super) fn take_detailed_goal(content: &[u8]) -> Option<(Goal, &[u8])> {
    let ((feed, quiet_time, has_check, reference, late_start, groups_without_commits), rest) =
        postcard::take_from_bytes(content).ok()?;
    let feed = Option::map(feed, |(plain, burst, details, is_json): (PlainFeed, _, Vec<Details>, _)| Feed {
        burst,
        details,
        is_json,
        ..plain.into()
    });
    let goal = Goal { feed, quiet_time, has_check, reference, late_start, groups_without_commits, ..Goal::default() };
    Some((goal, rest))
}

/// The goal of recordings of version 5, and of options of version 4. It ends with `changes_values`.
pub(super) fn take_full_goal(content: &[u8]) -> Option<(Goal, &[u8])> {
    let (goal, rest) = take_detailed_goal(content)?;
    let (changes_values, rest) = postcard::take_from_bytes(rest).ok()?;
    Some((Goal { changes_values, ..goal }, rest))
}
