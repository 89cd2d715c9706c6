//! A goal as recordings and options store it. Flags and optional fields stand for its input and its check.

use super::last_values::LastValues;
use crate::{Comparison, Copies, Details, Feed, Goal, GoalInput, Guarantee, Requests, ResultCheck};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct StoredGoal {
    pub(super) feed: Option<StoredFeed>,
    pub(super) quiet_time: Option<Duration>,
    pub(super) requests: Option<Requests>,
    /// The check is a [`Comparison`] that reads the stores, with this `guarantee`.
    pub(super) follows_input: bool,
    pub(super) guarantee: Option<Expectation>,
    /// The user's check or the reading of the stores runs at the end.
    pub(super) has_check: bool,
    /// Only the formats that store their fields by position have it here.
    #[serde(skip)]
    pub(super) reference: Option<LastValues>,
    pub(super) groups_without_commits: Vec<String>,
    pub(super) changes_values: bool,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct StoredFeed {
    pub(super) input: String,
    pub(super) outputs: Vec<String>,
    /// Set if the check is [`Copies`], or a [`Comparison`] of topics alone.
    pub(super) guarantee: Option<Expectation>,
    pub(super) records: Vec<(Bytes, Bytes)>,
    pub(super) null_marker: Option<Bytes>,
    pub(super) has_aborted: bool,
    pub(super) interval: Option<Duration>,
    pub(super) burst: Option<u32>,
    pub(super) details: Vec<Details>,
    pub(super) is_json: bool,
}

/// `--expect`. Files store the names of these variants, and older files their positions.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Expectation {
    AtLeastOnce,
    ExactlyOnce,
    SameResult,
}

impl Expectation {
    fn of(guarantee: Guarantee) -> Self {
        match guarantee {
            Guarantee::AtLeastOnce => Expectation::AtLeastOnce,
            Guarantee::ExactlyOnce => Expectation::ExactlyOnce,
        }
    }

    fn guarantee(self) -> Option<Guarantee> {
        match self {
            Expectation::AtLeastOnce => Some(Guarantee::AtLeastOnce),
            Expectation::ExactlyOnce => Some(Guarantee::ExactlyOnce),
            Expectation::SameResult => None,
        }
    }
}

impl Goal {
    /// The input in the form whose hash the results of a campaign record.
    pub fn input_as_json(&self) -> Vec<u8> {
        let StoredGoal { feed, requests, .. } = self.clone().into();
        let json = requests.as_ref().map_or_else(|| serde_json::to_vec(&feed), serde_json::to_vec);
        json.expect("the input has a form in JSON")
    }
}

impl Serialize for Goal {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        StoredGoal::from(self.clone()).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Goal {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        StoredGoal::deserialize(from)?.try_into().map_err(serde::de::Error::custom)
    }
}

impl From<Goal> for StoredGoal {
    fn from(goal: Goal) -> Self {
        let has_check = goal.has_check_process();
        let Goal { input, check, has_user_check: _, quiet_time, variation: _, withheld: _, groups_without_commits } =
            goal;
        let mut stored = StoredGoal { quiet_time, has_check, groups_without_commits, ..StoredGoal::default() };

        let (outputs, guarantee) = match check {
            Some(ResultCheck::Copies(Copies { outputs, guarantee, changes_values })) => {
                stored.changes_values = changes_values;
                (outputs, Some(Expectation::of(guarantee)))
            }
            // Each process learns from its own fault-free runs, and a recording keeps their states in its body.
            Some(ResultCheck::Comparison(Comparison {
                guarantee,
                is_same_result,
                topics,
                reads_stores,
                reference: _,
            })) => {
                stored.follows_input = reads_stores;
                let expectation =
                    if is_same_result { Some(Expectation::SameResult) } else { guarantee.map(Expectation::of) };
                stored.guarantee = expectation.filter(|_expectation| reads_stores);
                (topics, expectation.filter(|_expectation| !reads_stores))
            }
            None => (Vec::new(), None),
        };

        match input {
            Some(GoalInput::Records(feed)) => {
                let Feed { input, records, null_marker, has_aborted, interval, burst, details, is_json } = feed;
                stored.feed = Some(StoredFeed {
                    input,
                    outputs,
                    guarantee,
                    records,
                    null_marker,
                    has_aborted,
                    interval,
                    burst,
                    details,
                    is_json,
                });
            }
            Some(GoalInput::Requests(requests)) => stored.requests = Some(requests),
            None => {}
        }
        stored
    }
}

impl TryFrom<StoredGoal> for Goal {
    type Error = &'static str;

    fn try_from(stored: StoredGoal) -> Result<Self, Self::Error> {
        let (input, outputs, expectation) = match (stored.feed, stored.requests) {
            (Some(_), Some(_)) => return Err("the goal has two inputs"),
            (Some(feed), None) => {
                let StoredFeed {
                    input,
                    outputs,
                    guarantee,
                    records,
                    null_marker,
                    has_aborted,
                    interval,
                    burst,
                    details,
                    is_json,
                } = feed;
                let feed = Feed { input, records, null_marker, has_aborted, interval, burst, details, is_json };
                (Some(GoalInput::Records(feed)), outputs, guarantee)
            }
            (None, requests) => (requests.map(GoalInput::Requests), Vec::new(), None),
        };

        let check = match (expectation, stored.follows_input) {
            (Some(_), true) => return Err("the goal has two checks"),
            (Some(expectation), false) => Some(match expectation.guarantee() {
                Some(guarantee) => {
                    ResultCheck::Copies(Copies { outputs, guarantee, changes_values: stored.changes_values })
                }
                None => ResultCheck::Comparison(Comparison {
                    is_same_result: true,
                    topics: outputs,
                    reference: stored.reference.map(super::last_values::migrate),
                    ..Comparison::default()
                }),
            }),
            (None, true) => {
                let guarantee = stored.guarantee.and_then(Expectation::guarantee);
                let is_same_result = matches!(stored.guarantee, Some(Expectation::SameResult));
                Some(ResultCheck::Comparison(Comparison {
                    guarantee,
                    is_same_result,
                    reads_stores: true,
                    ..Comparison::default()
                }))
            }
            (None, false) => None,
        };
        Ok(Goal {
            input,
            check,
            has_user_check: stored.has_check && !stored.follows_input,
            quiet_time: stored.quiet_time,
            groups_without_commits: stored.groups_without_commits,
            ..Goal::default()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn read(stored: Value) -> Option<Goal> {
        serde_json::from_value(stored).ok()
    }

    #[test]
    fn each_check_is_read_from_its_stored_fields_and_written_back() {
        let outputs = || vec!["out".to_owned()];
        let feed = |guarantee: &str| json!({ "input": "in", "outputs": ["out"], "guarantee": guarantee });
        let guarantee = Guarantee::ExactlyOnce;
        for (stored, check, has_user_check) in [
            (
                json!({ "feed": feed("ExactlyOnce"), "changes_values": true, "has_check": true }),
                Some(ResultCheck::Copies(Copies { outputs: outputs(), guarantee, changes_values: true })),
                true,
            ),
            (
                json!({ "feed": {}, "follows_input": true, "guarantee": "ExactlyOnce", "has_check": true }),
                Some(ResultCheck::Comparison(Comparison {
                    guarantee: Some(guarantee),
                    reads_stores: true,
                    ..Comparison::default()
                })),
                false,
            ),
            (
                json!({ "feed": feed("SameResult") }),
                Some(ResultCheck::Comparison(Comparison {
                    is_same_result: true,
                    topics: outputs(),
                    ..Comparison::default()
                })),
                false,
            ),
            (json!({ "feed": { "input": "in" }, "has_check": true }), None, true),
        ] {
            let goal = read(stored).unwrap();
            assert_eq!((&goal.check, goal.has_user_check), (&check, has_user_check));
            assert_eq!(read(json!(goal)), Some(goal));
        }
    }

    #[test]
    fn a_goal_with_two_inputs_or_two_checks_is_refused() {
        let requests = json!({ "all": [], "interval": Duration::ZERO });
        assert!(read(json!({ "requests": requests })).is_some());
        assert_eq!(read(json!({ "feed": {}, "requests": requests })), None);
        assert_eq!(read(json!({ "feed": { "guarantee": "SameResult" }, "follows_input": true })), None);
    }
}
