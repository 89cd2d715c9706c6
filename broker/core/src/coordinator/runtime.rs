//! What every coordinator does between a decision and its commit: it holds back responses and reports, and takes them back if the
//! append fails or the leadership ends.

use super::{Batch, Coordinator, Now, Output, Replay, RequestId, Transactional, after_append};
use broker_types::lean::LeanMap;
use broker_types::observation::{
    CoordinatorFact, CoordinatorLoaded, CoordinatorRestored, CoordinatorUnloaded, CoordinatorWrote,
};
use broker_types::{CoordinatorKind, ErrorCode, LeaderEpoch, MonoTime, Observation, Offset};
use broker_wire::{Request, Response};
use std::collections::VecDeque;
use std::ops::Deref;
use std::time::Duration;

/// The state of one kind of coordinator.
pub(crate) trait Coordinated: Replay + Default {
    const KIND: CoordinatorKind;

    /// The response to a request that was decided, but whose records are not committed.
    fn refused(request: &Request, version: i16, error: ErrorCode) -> Response;

    /// The facts of the last batch that its reports do not contain.
    fn facts_in(&self, _batch: &Batch<Self::Record>) -> Vec<CoordinatorFact> {
        Vec::new()
    }

    /// The facts of this state that its reports do not contain.
    fn facts(&self) -> Vec<CoordinatorFact> {
        Vec::new()
    }
}

/// What happens when everything that was written before is committed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Parked<T> {
    /// A request is answered, unless its deadline has passed.
    Reply(RequestId),
    /// The coordinator continues with a task of its own.
    Task(T),
}

/// A decided request whose response waits for the log.
#[derive(Clone, PartialEq, Debug)]
struct Waiting {
    version: i16,
    request: Request,
    response: Response,
    deadline: MonoTime,
}

/// The log of one partition during one leadership, with everything that waits for it. `T` is the type of the coordinator's tasks.
///
/// The state is read through [`Coordinator`]. It changes only through the methods here.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Runtime<S, T> {
    /// The partition of the coordinator's topic.
    partition: i32,
    log: Coordinator<S, Parked<T>>,
    /// How long a response may wait.
    timeout: Duration,
    waiting: LeanMap<RequestId, Waiting>,
    /// What to report when the log is committed up to an offset, exclusive.
    unreported: VecDeque<(Offset, Vec<Observation>)>,
}

impl<S, T> Deref for Runtime<S, T> {
    type Target = Coordinator<S, Parked<T>>;

    fn deref(&self) -> &Self::Target {
        &self.log
    }
}

impl<S: Coordinated, T> Runtime<S, T> {
    /// Begins a leadership in `epoch` of a log with the offsets `start..end`.
    pub(crate) fn new(partition: i32, (epoch, start, end): (LeaderEpoch, Offset, Offset), timeout: Duration) -> Self {
        let log = Coordinator::new(epoch, end, start, S::default());
        Runtime { partition, log, timeout, waiting: LeanMap::new(), unreported: VecDeque::new() }
    }

    pub(crate) fn load(&mut self, batch: &Batch<S::Record>) {
        self.log.load(batch);
    }

    pub(crate) fn mend(&mut self, correct: impl FnOnce(&mut S)) {
        self.log.mend(correct);
    }

    /// Ends loading after the last batch.
    pub(crate) fn finish_loading(&mut self) {
        self.log.finish_loading();
    }

    /// Reports that this node serves the partition, and what it has loaded. `reports` describe the loaded state.
    pub(crate) fn start<A>(&self, reports: &[Observation], out: &mut Vec<Output<S::Record, A>>) {
        let (kind, partition, leader_epoch, end) = (S::KIND, self.partition, self.epoch(), self.end());
        let facts = reports.iter().filter_map(CoordinatorFact::of).chain(self.latest().facts()).collect();
        out.push(Output::Observe(CoordinatorLoaded { kind, partition, leader_epoch }.into()));
        out.push(Output::Observe(CoordinatorRestored { kind, partition, leader_epoch, end, facts }.into()));
    }

    /// Writes one batch. It takes effect at once for the next request.
    ///
    /// `reports` gets the state after the batch and returns what has changed. That is reported now with the place of the batch, and
    /// one by one when the batch is committed.
    pub(crate) fn write<A>(
        &mut self,
        transaction: Option<Transactional>,
        records: Vec<S::Record>,
        reports: impl FnOnce(&S) -> Vec<Observation>,
        out: &mut Vec<Output<S::Record, A>>,
    ) {
        let batch = self.log.propose_in(transaction, records);
        let reports = reports(self.latest());
        let facts = reports.iter().filter_map(CoordinatorFact::of).chain(self.latest().facts_in(&batch)).collect();
        let Batch { base, last, epoch: leader_epoch, .. } = batch;
        let wrote = CoordinatorWrote { kind: S::KIND, partition: self.partition, leader_epoch, base, last, facts };
        out.extend([Output::Observe(wrote.into()), Output::Append(batch)]);
        if !reports.is_empty() {
            self.unreported.push_back((self.end(), reports));
        }
    }

    /// Answers a request when everything written so far is committed.
    pub(crate) fn park(&mut self, now: Now, id: RequestId, version: i16, request: Request, response: Response) {
        self.waiting.insert(id, Waiting { version, request, response, deadline: now.mono + self.timeout });
        self.log.park(Parked::Reply(id));
    }

    /// Has [`Self::next_task`] return `task` when everything written so far is committed.
    pub(crate) fn park_task(&mut self, task: T) {
        self.log.park(Parked::Task(task));
    }

    /// The log is committed up to `end`, exclusive. Returns whether that is new; then [`Self::next_task`] must follow.
    pub(crate) fn commit<A>(&mut self, end: Offset, out: &mut Vec<Output<S::Record, A>>) -> bool {
        // The leadership begins with a high watermark that the loaded log already has.
        if end <= self.committed_end() || !self.is_loaded() {
            return false;
        }
        self.log.commit(end);
        while let Some((_, facts)) = self.unreported.pop_front_if(|(at, _)| *at <= end) {
            out.extend(facts.into_iter().map(Output::Observe));
        }
        true
    }

    /// Sends the responses whose records are committed, up to the next task that is due, and returns that task.
    pub(crate) fn next_task<A>(&mut self, out: &mut Vec<Output<S::Record, A>>) -> Option<T> {
        loop {
            match self.log.next_reply()?.1 {
                Parked::Task(task) => return Some(task),
                Parked::Reply(id) => {
                    out.extend(self.waiting.remove(&id).map(|Waiting { response, .. }| Output::Reply { id, response }));
                }
            }
        }
    }

    /// Takes back the batch at `base` and all later ones. Returns what waited for them, oldest first. The caller refuses the requests.
    pub(crate) fn revert(&mut self, base: Offset) -> Vec<Parked<T>> {
        let parked = self.log.revert(base).collect();
        let end = self.end();
        self.unreported.retain(|(at, _)| *at <= end);
        parked
    }

    /// Answers a waiting request with `error`.
    pub(crate) fn refuse<A>(&mut self, id: RequestId, error: ErrorCode, out: &mut Vec<Output<S::Record, A>>) {
        if let Some(Waiting { version, request, .. }) = self.waiting.remove(&id) {
            out.push(Output::Reply { id, response: S::refused(&request, version, error) });
        }
    }

    /// When the next waiting request times out.
    pub(crate) fn deadline(&self) -> Option<MonoTime> {
        self.waiting.first_key_value().map(|(_, waiting)| waiting.deadline)
    }

    /// Refuses the requests whose records were not committed in time. The records stay.
    pub(crate) fn refuse_overdue<A>(&mut self, now: Now, out: &mut Vec<Output<S::Record, A>>) {
        while let Some((&id, _)) = self.waiting.first_key_value().filter(|(_, first)| first.deadline <= now.mono) {
            self.refuse(id, after_append(ErrorCode::RequestTimedOut), out);
        }
    }

    /// Refuses all waiting requests, because the leadership has ended.
    pub(crate) fn refuse_all<A>(&mut self, out: &mut Vec<Output<S::Record, A>>) {
        while let Some((&id, _)) = self.waiting.first_key_value() {
            self.refuse(id, ErrorCode::NotCoordinator, out);
        }
    }

    /// The report that this node no longer serves the partition.
    pub(crate) fn unloaded(&self) -> Observation {
        CoordinatorUnloaded { kind: S::KIND, partition: self.partition }.into()
    }
}
