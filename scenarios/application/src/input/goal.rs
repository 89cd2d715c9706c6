//! What an application gets as its input, and what is expected of it.

use super::requests::Requests;
use super::result_check::{Comparison, Copies, ResultCheck};
use crate::{Feed, MAX_TIME_LIMIT};
use scenarios_results::{Pace, Variation};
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
    /// How this run differs from what the user has described, if it is an experiment of the comparison.
    pub variation: Variation,
    /// In a control run, the input that the application does not get, but that the user's check expects.
    pub withheld: Option<usize>,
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
            ResultCheck::Comparison(_) => None,
        }
    }

    pub fn comparison(&self) -> Option<&Comparison> {
        match self.check.as_ref()? {
            ResultCheck::Comparison(comparison) => Some(comparison),
            ResultCheck::Copies(_) => None,
        }
    }

    pub fn comparison_mut(&mut self) -> Option<&mut Comparison> {
        match self.check.as_mut()? {
            ResultCheck::Comparison(comparison) => Some(comparison),
            ResultCheck::Copies(_) => None,
        }
    }

    pub(crate) fn reads_stores(&self) -> bool {
        self.comparison().is_some_and(|comparison| comparison.reads_stores)
    }

    /// Whether something runs when the application is quiet: the user's check, or the reading of its stores.
    pub fn has_check_process(&self) -> bool {
        self.has_user_check || self.reads_stores()
    }

    /// The number of records or requests.
    pub fn input_count(&self) -> usize {
        match &self.input {
            Some(GoalInput::Records(feed)) => feed.records.len(),
            Some(GoalInput::Requests(requests)) => requests.all.len(),
            None => 0,
        }
    }

    /// The topics after the colon of `--copies`.
    pub(crate) fn outputs(&self) -> &[String] {
        self.check.as_ref().map_or(&[], ResultCheck::outputs)
    }

    /// Whether a hunt must leave the times, the offsets and the partitions of the input as they are.
    pub fn needs_unchanged_input(&self) -> bool {
        self.comparison().is_some_and(|comparison| comparison.is_same_result)
    }

    /// Whether a stored goal is one that a command line can give.
    pub(crate) fn is_valid(&self) -> bool {
        self.feed().is_none_or(|feed| [0, feed.records.len()].contains(&feed.details.len()))
            && self.requests().is_none_or(|requests| !requests.all.is_empty())
            && self.copies().is_none_or(|copies| !copies.outputs.is_empty())
            && self.feeding_time() <= MAX_TIME_LIMIT
    }

    /// The date at which a simulated application starts without `--date`.
    pub fn default_date(&self) -> Date {
        Date::default_for(self.feed().and_then(Feed::newest_timestamp))
    }

    /// How long it takes until the input is complete.
    pub fn feeding_time(&self) -> Duration {
        let interval = match (&self.input, &self.variation.pace) {
            (_, Pace::Schedule(schedule)) => return schedule.iter().map(|(_, at)| *at).max().unwrap_or_default(),
            (Some(GoalInput::Records(feed)), _) => feed.interval.unwrap_or_default(),
            (Some(GoalInput::Requests(requests)), _) => requests.interval,
            (None, _) => Duration::ZERO,
        };
        interval.saturating_mul(self.input_count() as u32)
    }

    pub(crate) fn question(&self) -> String {
        match &self.check {
            Some(check) => check.question(self.feed().map_or("the input", |feed| &feed.input)),
            None if self.has_user_check => "Does the application pass its own check?".to_owned(),
            None => "Does the cluster keep Kafka's guarantees to these clients?".to_owned(),
        }
    }
}
