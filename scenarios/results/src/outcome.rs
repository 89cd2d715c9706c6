//! What one run has done with its input.

use crate::state::{FinalState, Response};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The first bytes that clients have sent to each server, by the index of its host and its port.
pub type Servers = BTreeMap<(usize, u16), Vec<Vec<u8>>>;

/// All times count from the start of the run.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct Outcome {
    pub state: FinalState,
    pub servers: Servers,
    /// For each record of the input that was written, by its index.
    pub receipts: BTreeMap<usize, Receipt>,
    /// The HTTP requests of the input, in the order in which they ended.
    pub attempts: Vec<Attempt>,
    /// The topics that the application has fetched.
    pub consumed_topics: BTreeSet<String>,
    /// The number of partitions of each topic.
    pub partitions: BTreeMap<String, i32>,
    /// For each topic that has such keys, one whose records are in several partitions.
    pub split_keys: BTreeMap<String, Vec<u8>>,
    /// The application exits when it finds no more input.
    pub has_ended_itself: bool,
    /// When the state was read.
    pub read_at: Duration,
}

/// Where a record of the input is, and when the application got it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Receipt {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub deliveries: Vec<Delivery>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Delivery {
    pub at: Duration,
    /// The position among all deliveries of the run.
    pub rank: usize,
    /// The fetch began with this record.
    pub is_first: bool,
}

/// One HTTP request that was sent, or that found no server.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Attempt {
    pub input: usize,
    /// `None` if nothing listened.
    pub sent_at: Option<Duration>,
    pub ended_at: Duration,
    pub response: Option<Response>,
    /// The request was held back until all faults had ended.
    pub is_after_faults: bool,
}

impl Attempt {
    pub fn status(&self) -> Option<u16> {
        self.response.as_ref().map(|response| response.status)
    }

    pub fn is_accepted(&self) -> bool {
        matches!(self.status(), Some(200..300))
    }

    /// Whether the service could not handle the request, so that a client would try again.
    pub fn is_unavailable(&self) -> bool {
        matches!(self.status(), None | Some(408 | 429 | 500..))
    }

    /// What became of the request, as a clause.
    pub fn result(&self) -> String {
        match (self.sent_at, self.status()) {
            (None, _) => "nothing listened on its port".to_owned(),
            (_, None) => "no valid response came".to_owned(),
            (_, Some(status)) => format!("the response had the status {status}"),
        }
    }
}

impl Outcome {
    /// The last attempt of each request that was held back until the faults had ended, unless it was accepted. A 409
    /// shows that an earlier attempt has had its effect.
    pub fn refused_after_faults(&self) -> Vec<&Attempt> {
        let mut tries = BTreeMap::<usize, Vec<&Attempt>>::new();
        for attempt in self.attempts.iter().filter(|attempt| attempt.is_after_faults) {
            tries.entry(attempt.input).or_default().push(attempt);
        }
        let has_conflict = |tries: &[&Attempt]| matches!(tries, [_, .., last] if last.status() == Some(409));
        let last = tries.values().filter(|tries| !has_conflict(tries)).filter_map(|tries| tries.last().copied());
        last.filter(|attempt| !attempt.is_accepted()).collect()
    }
}
