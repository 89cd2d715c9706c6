//! The model of one topic name at the active controller. Its state is the number of partitions.

use crate::evidence::history::{Op, Outcome, TopicAsk, TopicRequest};
use checker_histories::linearizability::search::{Model, State};

/// One request and its result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Access {
    Create(u32),
    Delete,
    /// The topic had fewer partitions before, and this many afterwards.
    Extend(u32),
    /// The topic already had this many partitions, or more.
    NotExtended(u32),
    Exists,
    Absent,
    Found(u32),
    /// The topic exists and has fewer partitions than this.
    Fewer(u32),
}

/// Converts a request. Returns `None` if its result says nothing about the topic.
pub(crate) fn access(op: &Op, request: &TopicRequest) -> Option<Access> {
    let count = |partitions: i32| u32::try_from(partitions).ok().filter(|count| *count > 0);
    let reported = match op.outcome {
        Outcome::Fail => return refused(request),
        Outcome::Ok => request.response,
        Outcome::Unknown => None,
    };
    match request.ask {
        TopicAsk::Create(partitions) => count(partitions).map(Access::Create),
        TopicAsk::Delete => Some(Access::Delete),
        TopicAsk::CreatePartitions(partitions) => count(partitions).map(Access::Extend),
        TopicAsk::Describe => reported.and_then(count).map(Access::Found),
        // A validation without an answer says nothing.
        TopicAsk::ValidateCreate => (op.outcome == Outcome::Ok).then_some(Access::Absent),
        TopicAsk::ValidatePartitions(partitions) => {
            count(partitions).filter(|_| op.outcome == Outcome::Ok).map(Access::Fewer)
        }
    }
}

fn refused(request: &TopicRequest) -> Option<Access> {
    match (request.error.as_deref()?, request.ask) {
        ("TOPIC_ALREADY_EXISTS", TopicAsk::Create(_) | TopicAsk::ValidateCreate) => Some(Access::Exists),
        ("UNKNOWN_TOPIC_OR_PARTITION", _) => Some(Access::Absent),
        ("INVALID_PARTITIONS", TopicAsk::CreatePartitions(partitions) | TopicAsk::ValidatePartitions(partitions)) => {
            u32::try_from(partitions).ok().map(Access::NotExtended)
        }
        _ => None,
    }
}

/// The requests about one topic. The state is its number of partitions; 0 if the topic does not exist.
pub(crate) struct Topic {
    pub(crate) accesses: Vec<Access>,
}

impl Model for Topic {
    fn initial(&self) -> State {
        0
    }

    fn step(&self, state: State, op: usize) -> Option<State> {
        match self.accesses[op] {
            Access::Create(partitions) => (state == 0).then_some(u64::from(partitions)),
            Access::Delete => (state > 0).then_some(0),
            Access::Extend(partitions) => (0 < state && state < u64::from(partitions)).then_some(u64::from(partitions)),
            Access::NotExtended(partitions) => (state > 0 && state >= u64::from(partitions)).then_some(state),
            Access::Exists => (state > 0).then_some(state),
            Access::Absent => (state == 0).then_some(state),
            Access::Found(partitions) => (state == u64::from(partitions)).then_some(state),
            Access::Fewer(partitions) => (0 < state && state < u64::from(partitions)).then_some(state),
        }
    }

    fn only_reads(&self, op: usize) -> bool {
        !matches!(self.accesses[op], Access::Create(_) | Access::Delete | Access::Extend(_))
    }

    fn observes_state(&self, _: usize) -> bool {
        true
    }

    fn equality_class(&self, op: usize) -> u64 {
        match self.accesses[op] {
            Access::Create(partitions) => u64::from(partitions) << 2 | 1,
            Access::Extend(partitions) => u64::from(partitions) << 2 | 2,
            Access::Delete => 3,
            _ => 0,
        }
    }

    fn is_promising(&self, _: State) -> bool {
        true
    }

    fn may_observe(&self, op: usize, writer: usize) -> bool {
        let is_there = !matches!(self.accesses[writer], Access::Delete);
        !self.only_reads(writer) && is_there != matches!(self.accesses[op], Access::Create(_) | Access::Absent)
    }

    fn overwrites(&self, op: usize) -> bool {
        !self.only_reads(op)
    }

    fn describe(&self, op: usize) -> String {
        match self.accesses[op] {
            Access::Create(partitions) => format!("create {partitions}"),
            Access::Delete => "delete".to_owned(),
            Access::Extend(partitions) => format!("extend to {partitions}"),
            Access::NotExtended(partitions) => format!("at least {partitions}"),
            Access::Exists => "topic exists".to_owned(),
            Access::Absent => "topic does not exist".to_owned(),
            Access::Found(partitions) => format!("describe → {partitions}"),
            Access::Fewer(partitions) => format!("fewer than {partitions}"),
        }
    }
}
