//! The layout that recordings and the options of a command share.
//!
//! A file consists of its magic line, a version byte, its content, and an XXH3 of all that in eight bytes. The content
//! is a header in JSON on one line, and then a body in the format of postcard.
//!
//! Settings go into the header. A missing key gets its default, so a new setting needs no new version. The body holds
//! the records and requests, which can take gigabytes. Their bytes stay as they are, except that a reference takes
//! the place of each secret.

use super::last_values::{self, LastValues};
use crate::{Details, Goal};
use bytes::Bytes;
use scenarios_program::secrets;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use xxhash_rust::xxh3::xxh3_64;

pub(super) struct Format {
    /// What a file of this format is, for error messages.
    pub(super) name: &'static str,
    pub(super) magic: &'static [u8],
    /// The version that this build writes.
    pub(super) version: u8,
}

impl Format {
    pub(super) fn seal(&self, header: &impl Serialize, body: &impl Serialize) -> Vec<u8> {
        let mut bytes = [self.magic, &[self.version]].concat();
        serde_json::to_writer(&mut bytes, header).expect("a header has no map with compound keys");
        bytes.push(b'\n');
        postcard::to_extend(body, &mut bytes).expect("a vector grows");
        with_checksum(secrets::known().to_references(bytes))
    }

    /// Checks the magic line and the checksum, and returns the version and the content.
    pub(super) fn unseal<'a>(&self, bytes: &'a [u8]) -> Result<(u8, Cow<'a, [u8]>), String> {
        let after_magic = bytes.strip_prefix(self.magic).ok_or_else(|| format!("it is not {}", self.name))?;
        let version = *after_magic.first().ok_or_else(damaged)?;
        if !(1..=self.version).contains(&version) {
            return Err(format!("it has version {version}, but this build reads versions 1 to {}", self.version));
        }

        let (sealed, checksum) = bytes.split_last_chunk().ok_or_else(damaged)?;
        if xxh3_64(sealed) != u64::from_le_bytes(*checksum) {
            return Err(damaged());
        }
        let content = sealed.get(self.magic.len() + 1..).ok_or_else(damaged)?;
        Ok((version, secrets::known().restore_or_fill(content)))
    }
}

fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(xxh3_64(&bytes).to_le_bytes());
    bytes
}

/// Reads the header and the body of a file's content.
pub(super) fn split<H: DeserializeOwned, B: DeserializeOwned>(content: &[u8]) -> Option<(H, B)> {
    let end = content.iter().position(|byte| *byte == b'\n')?;
    Some((serde_json::from_slice(&content[..end]).ok()?, postcard::from_bytes(&content[end + 1..]).ok()?))
}

pub(super) fn damaged() -> String {
    "it is damaged or cut off".to_owned()
}

/// The parts of a [`Goal`] that grow with its input. A body stores them by position, so a change needs a new version.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct GoalData {
    records: Vec<(Bytes, Bytes)>,
    details: Vec<Details>,
    /// This build writes `None`.
    reference: Option<LastValues>,
}

impl GoalData {
    /// Takes the data out of a goal, which keeps only its settings.
    pub(super) fn take(goal: &mut Goal) -> Self {
        let mut data = GoalData::default();
        if let Some(feed) = goal.feed_mut() {
            data.records = std::mem::take(&mut feed.records);
            data.details = std::mem::take(&mut feed.details);
        }
        data
    }

    /// Puts the data back into the goal of a header.
    pub(super) fn restore(self, mut goal: Goal) -> Goal {
        if let Some(comparison) = goal.comparison_mut() {
            comparison.reference = self.reference.map(last_values::migrate);
        }
        if let Some(feed) = goal.feed_mut() {
            feed.records = self.records;
            feed.details = self.details;
        }
        goal
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::stored::goal::StoredGoal;
    use crate::{Comparison, Feed, GoalInput, ResultCheck};
    use std::time::Duration;

    /// A goal in which no field has its default.
    pub(crate) fn full_goal() -> Goal {
        let feed = Feed {
            input: "in\nput".to_owned(),

            records: vec![("key".into(), "a \"secret\"".into())],
            null_marker: Some("null".into()),
            has_aborted: true,
            interval: Some(Duration::from_millis(5)),
            burst: Some(2),
            details: vec![Details { line: 7, headers: vec![("name".into(), None)], ..Details::default() }],
            is_json: true,
        };
        Goal {
            input: Some(GoalInput::Records(feed)),
            check: Some(ResultCheck::Comparison(Comparison {
                is_same_result: true,
                topics: vec!["out".to_owned()],
                ..Comparison::default()
            })),
            quiet_time: Some(Duration::from_secs(3)),
            has_user_check: true,
            groups_without_commits: vec!["group".to_owned()],
            ..Goal::default()
        }
    }

    /// The fields of a goal in the order of the last positional formats.
    pub(crate) fn positional(goal: &Goal) -> impl Serialize {
        let goal = StoredGoal::from(goal.clone());
        let feed = goal.feed.map(|feed| {
            let first = (feed.input, feed.outputs, feed.guarantee, feed.records, feed.null_marker);
            (first, feed.has_aborted, feed.interval, feed.burst, feed.details, feed.is_json)
        });
        let first = (feed, goal.quiet_time, goal.has_check, goal.reference, Duration::ZERO);
        (first, goal.groups_without_commits, goal.changes_values)
    }

    /// A file of a version that stores its fields by position.
    pub(in crate::stored) fn sealed_as(format: &Format, version: u8, fields: &impl Serialize) -> Vec<u8> {
        with_checksum([format.magic, &[version], &postcard::to_vec(fields).unwrap()].concat())
    }
}
