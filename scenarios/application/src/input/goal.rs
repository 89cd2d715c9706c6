//! What an application gets as its input, and what is expected of it.

use super::expected::Expected;
use super::last_values::Reference;
use super::requests::Requests;
use crate::{Feed, Guarantee, MAX_TIME_LIMIT};
use scenarios_system::date::Date;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Goal {
    pub feed: Option<Feed>,
    /// `--quiet-time`
    pub quiet_time: Option<Duration>,
    /// An input that consists of HTTP requests. There is no feed then.
    pub requests: Option<Requests>,
    /// The result is judged by following each input. The check's process then only dumps the tables.
    pub follows_input: bool,
    /// `--expect`, if the input is followed.
    pub guarantee: Option<Guarantee>,
    /// Where the input has to arrive, or why that is unknown. `None` in the runs that find it.
    #[serde(skip)]
    pub expected: Option<Result<Arc<Expected>, String>>,
    /// A process runs at the end, to judge the result.
    pub has_check: bool,
    /// What [`Guarantee::SameResult`] compares with. `None` in the runs that find it.
    pub reference: Option<Reference>,
    /// The application starts this much later, so that a result which depends on the time differs between those runs.
    pub late_start: Duration,
    /// `--never-commits`
    pub groups_without_commits: Vec<String>,
    /// `--changes-values`: the copies of a key are counted, even if each has the value of a record.
    pub changes_values: bool,
}

impl Goal {
    /// The feed, if each of its records needs a copy.
    pub(crate) fn copies(&self) -> Option<&Feed> {
        self.feed
            .as_ref()
            .filter(|feed| matches!(feed.guarantee, Some(Guarantee::AtLeastOnce | Guarantee::ExactlyOnce)))
    }

    pub fn compares_results(&self) -> bool {
        self.feed.as_ref().is_some_and(|feed| feed.guarantee == Some(Guarantee::SameResult))
    }

    pub fn has_input(&self) -> bool {
        self.feed.is_some() || self.requests.is_some()
    }

    pub(crate) fn has_own_check(&self) -> bool {
        self.has_check && !self.follows_input
    }

    /// Whether a stored goal is one that a command line can give.
    pub(crate) fn is_valid(&self) -> bool {
        self.feed.as_ref().is_none_or(|feed| [0, feed.records.len()].contains(&feed.details.len()))
            && self.requests.as_ref().is_none_or(|requests| !requests.all.is_empty())
            && self.copies().is_none_or(|feed| !feed.outputs.is_empty())
            && self.feeding_time().max(self.late_start) <= MAX_TIME_LIMIT
    }

    /// The date at which a simulated application starts without `--date`.
    pub fn default_date(&self) -> Date {
        Date::default_for(self.feed.as_ref().and_then(Feed::newest_timestamp))
    }

    /// How long it takes until the input is complete.
    pub fn feeding_time(&self) -> Duration {
        if let Some(requests) = &self.requests {
            return requests.interval.saturating_mul(requests.all.len() as u32);
        }
        self.feed
            .as_ref()
            .and_then(|feed| Some(feed.interval?.saturating_mul(feed.records.len() as u32)))
            .unwrap_or_default()
    }

    pub(crate) fn question(&self) -> String {
        match self.copies() {
            Some(feed) => {
                let often =
                    if feed.guarantee == Some(Guarantee::ExactlyOnce) { "exactly once" } else { "at least once" };
                format!("Does each key of {} get into {} {often}?", feed.input, feed.outputs.join(" or "))
            }
            None if self.compares_results() => "Does each key end with the same value as without faults?".to_owned(),
            None if self.follows_input => "Does each input have the same results as without faults?".to_owned(),
            None if self.has_check => "Does the application pass its own check?".to_owned(),
            None => "Does the cluster keep Kafka's guarantees to these clients?".to_owned(),
        }
    }
}
