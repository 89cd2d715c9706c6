//! Counts what the clients of each workload get done.

use super::{Inner, Recorder};

/// What the clients of a workload got done before the runner's first probe.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Work {
    pub(crate) acknowledged: u64,
    pub(crate) read: u64,
    /// The responses to fetches, queries and administrative requests.
    pub(crate) responses: u64,
}

impl Recorder {
    /// A recorder for the same history, whose operations count for the workload with this index.
    pub(crate) fn of_workload(&self, index: usize) -> Recorder {
        Recorder { workload: Some(index), ..self.clone() }
    }

    /// Ends the counting, because consumers also read the probes that follow.
    pub(crate) fn begin_probes(&self) {
        self.with(|inner| inner.has_probes = true);
    }

    /// Counts a response to a request that the history has no operation for.
    pub(crate) fn count_response(&self) {
        self.with(|inner| self.count(inner, |work| work.responses += 1));
    }

    pub(crate) fn work_of(&self, workload: usize) -> Work {
        self.with(|inner| inner.work.get(&workload).copied().unwrap_or_default())
    }

    pub(super) fn count(&self, inner: &mut Inner, add: impl FnOnce(&mut Work)) {
        if !inner.has_probes
            && let Some(index) = self.workload
        {
            add(inner.work.entry(index).or_default());
        }
    }
}
