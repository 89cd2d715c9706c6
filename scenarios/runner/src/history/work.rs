//! Counts what the clients of each workload get done.

use super::{Inner, Recorder};
use checker::ValueId;

/// What the clients of a workload got done, apart from reading and copying the runner's probes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Work {
    pub(crate) acknowledged: u64,
    pub(crate) read: u64,
    /// The responses to requests, apart from those for metadata. The number is only a lower bound.
    pub(crate) responses: u64,
    /// The sequences of requests that were judged to their end.
    pub(crate) sequences: u64,
}

impl Recorder {
    /// A recorder for the same history, whose operations count for the workload with this index.
    pub(crate) fn of_workload(&self, index: usize) -> Recorder {
        Recorder { workload: Some(index), ..self.clone() }
    }

    /// Marks all later values as probes, or as copies of them.
    pub(crate) fn begin_probes(&self) {
        self.with(|inner| inner.first_probe = Some(ValueId(inner.values + 1)));
    }

    pub fn count_response(&self) {
        self.with(|inner| self.count(inner, |work| work.responses += 1));
    }

    pub fn count_sequence(&self) {
        self.with(|inner| self.count(inner, |work| work.sequences += 1));
    }

    pub(crate) fn work_of(&self, workload: usize) -> Work {
        self.with(|inner| inner.work.get(&workload).copied().unwrap_or_default())
    }

    pub(super) fn count(&self, inner: &mut Inner, add: impl FnOnce(&mut Work)) {
        if let Some(index) = self.workload {
            add(inner.work.entry(index).or_default());
        }
    }
}

impl Inner {
    /// Once the probes have begun, a record without a known value may be a probe too.
    pub(super) fn may_be_probe(&self, value: Option<ValueId>) -> bool {
        self.first_probe.is_some_and(|first| value.is_none_or(|value| value >= first))
    }
}
