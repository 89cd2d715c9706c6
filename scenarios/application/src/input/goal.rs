//! What an application gets as its input, and what is expected of it.

use super::requests::Requests;
use super::result_check::{Copies, Destinations, ResultCheck};
use crate::{Feed, MAX_TIME_LIMIT};
use scenarios_system::date::Date;
use std::time::Duration;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Goal {
    pub input: Option<GoalInput>,
    pub check: Option<ResultCheck>,
    /// `--check`, or the table `[check]` of a system file.
    pub has_user_check: bool,
    /// `--quiet-time`
    pub quiet_time: Option<Duration>,
    /// The application starts this much later, so that a result which depends on the time differs between the two
    /// fault-free runs.
    pub late_start: Duration,
    /// `--never-commits`
    pub groups_without_commits: Vec<String>,
}

/// What `trial` sends to the application.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GoalInput {
    Records(Feed),
    Requests(Requests),
}

impl Goal {
    pub fn feed(&self) -> Option<&Feed> {
        match self.input.as_ref()? {
            GoalInput::Records(feed) => Some(feed),
            GoalInput::Requests(_) => None,
        }
    }

    pub fn feed_mut(&mut self) -> Option<&mut Feed> {
        match self.input.as_mut()? {
            GoalInput::Records(feed) => Some(feed),
            GoalInput::Requests(_) => None,
        }
    }

    pub fn requests(&self) -> Option<&Requests> {
        match self.input.as_ref()? {
            GoalInput::Records(_) => None,
            GoalInput::Requests(requests) => Some(requests),
        }
    }

    pub fn has_input(&self) -> bool {
        self.input.is_some()
    }

    /// The check, if the application has not finished until each record of the feed has a copy.
    pub(crate) fn copies(&self) -> Option<&Copies> {
        match self.check.as_ref()? {
            ResultCheck::Copies(copies) => Some(copies),
            ResultCheck::Destinations(_) | ResultCheck::SameResult(_) => None,
        }
    }

    /// The check, if the application has not finished until a dump of its tables shows where each input has arrived.
    pub(crate) fn destinations(&self) -> Option<&Destinations> {
        match self.check.as_ref()? {
            ResultCheck::Destinations(destinations) => Some(destinations),
            ResultCheck::Copies(_) | ResultCheck::SameResult(_) => None,
        }
    }

    /// Whether a process runs when the application is quiet: the user's check, or the dump of the tables.
    pub fn has_check_process(&self) -> bool {
        self.has_user_check || self.destinations().is_some()
    }

    /// The topics after the colon of `--copies`.
    pub(crate) fn outputs(&self) -> &[String] {
        self.check.as_ref().map_or(&[], ResultCheck::outputs)
    }

    /// Whether a hunt must leave the times, the offsets and the partitions of the input as they are.
    pub fn needs_unchanged_input(&self) -> bool {
        self.check.as_ref().is_some_and(ResultCheck::needs_unchanged_input)
    }

    /// Whether a stored goal is one that a command line can give.
    pub(crate) fn is_valid(&self) -> bool {
        self.feed().is_none_or(|feed| [0, feed.records.len()].contains(&feed.details.len()))
            && self.requests().is_none_or(|requests| !requests.all.is_empty())
            && self.copies().is_none_or(|copies| !copies.outputs.is_empty())
            && self.feeding_time().max(self.late_start) <= MAX_TIME_LIMIT
    }

    /// The date at which a simulated application starts without `--date`.
    pub fn default_date(&self) -> Date {
        Date::default_for(self.feed().and_then(Feed::newest_timestamp))
    }

    /// How long it takes until the input is complete.
    pub fn feeding_time(&self) -> Duration {
        let (interval, count) = match &self.input {
            Some(GoalInput::Records(feed)) => (feed.interval.unwrap_or_default(), feed.records.len()),
            Some(GoalInput::Requests(requests)) => (requests.interval, requests.all.len()),
            None => return Duration::ZERO,
        };
        interval.saturating_mul(count as u32)
    }

    pub(crate) fn question(&self) -> String {
        match &self.check {
            Some(check) => check.question(self.feed().map_or("the input", |feed| &feed.input)),
            None if self.has_user_check => "Does the application pass its own check?".to_owned(),
            None => "Does the cluster keep Kafka's guarantees to these clients?".to_owned(),
        }
    }
}
