//! The parts of recordings up to version 4, and of options up to version 3, that later versions store differently.

use crate::input::last_values::Reference;
use crate::{Feed, Goal, Guarantee};
use bytes::Bytes;
use serde::Deserialize;
use std::time::Duration;

#[derive(Deserialize)]
pub(crate) struct Copies {
    input: String,
    output: String,
    guarantee: Guarantee,
    records: Vec<(Bytes, Bytes)>,
}

#[derive(Default, Deserialize)]
pub(crate) struct Extras {
    null_marker: Option<Bytes>,
    has_aborted: bool,
    quiet_time: Option<Duration>,
}

pub(crate) fn goal(stored: Option<(Copies, Extras)>) -> Goal {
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
pub(crate) struct PlainGoal {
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

impl From<PlainGoal> for Goal {
    fn from(PlainGoal { feed, quiet_time, has_check, reference, late_start }: PlainGoal) -> Self {
        let feed = feed.map(|PlainFeed { input, outputs, guarantee, records, null_marker, has_aborted, interval }| {
            Feed { input, outputs, guarantee, records, null_marker, has_aborted, interval, ..Feed::default() }
        });
        Goal { feed, quiet_time, has_check, reference, late_start, ..Goal::default() }
    }
}

/// Reads a goal in the form that it had before [`PlainGoal`], or else in that form. Returns it with the bytes after it.
pub(crate) fn take_goal(content: &[u8], has_only_copies: bool) -> Option<(Goal, &[u8])> {
    if has_only_copies {
        postcard::take_from_bytes(content).ok().map(|(copies, rest)| (goal(copies), rest))
    } else {
        postcard::take_from_bytes::<PlainGoal>(content).ok().map(|(plain, rest)| (plain.into(), rest))
    }
}

/// Reads a goal whose records have details, but which lacks `changes_values`. Returns it with the bytes after it.
pub(crate) fn take_detailed_goal(content: &[u8]) -> Option<(Goal, &[u8])> {
    let ((feed, quiet_time, has_check, reference, late_start, groups_without_commits), rest) =
        postcard::take_from_bytes(content).ok()?;
    let goal =
        Goal { feed, quiet_time, has_check, reference, late_start, groups_without_commits, changes_values: false };
    Some((goal, rest))
}
