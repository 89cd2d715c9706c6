//! The operations of a group in a history, and its position at the end.

use crate::evidence::history::{Assign, CommitOffsets, FetchOffsets, OpKind, Outcome, SessionId, SimTime};
use crate::index::Index;
use crate::index::transactions::{Fate, Transaction};
use broker_types::lean::LeanSet;
use broker_types::{Offset, TopicIdPartition};

/// The operations of one group, as indexes into the history.
pub(crate) struct GroupView {
    pub(crate) name: String,
    pub(crate) assigns: Vec<u32>,
    pub(crate) revokes: Vec<u32>,
    pub(crate) commits: Vec<u32>,
    pub(crate) fetches: Vec<u32>,
    /// Sessions that got an assignment or committed for the group.
    pub(crate) sessions: LeanSet<SessionId>,
}

/// The position of a group in a partition at the end.
#[derive(Clone, Copy)]
pub(crate) struct GroupPosition {
    /// The next offset to read.
    pub(crate) offset: Offset,
    /// The operation that shows it: a fetch of offsets, otherwise a commit.
    pub(crate) by: u32,
    /// It was fetched after all commits, with no transaction of the group open.
    pub(crate) is_certain: bool,
}

/// When a commit took effect.
#[derive(Clone, Copy)]
pub(crate) struct Effect {
    /// Not before this time.
    pub(crate) from: SimTime,
    /// By this time; `None` if that is unknown.
    pub(crate) done: Option<SimTime>,
}

impl GroupView {
    pub(crate) fn new(name: &str) -> Self {
        GroupView {
            name: name.to_owned(),
            assigns: Vec::new(),
            revokes: Vec::new(),
            commits: Vec::new(),
            fetches: Vec::new(),
            sessions: LeanSet::new(),
        }
    }

    pub(crate) fn assigned(&mut self, at: u32, session: SessionId) {
        self.assigns.push(at);
        self.sessions.insert(session);
    }

    pub(crate) fn committed(&mut self, at: u32, session: SessionId) {
        self.commits.push(at);
        self.sessions.insert(session);
    }

    /// All partitions that were assigned or committed.
    pub(crate) fn partitions(&self, index: &Index<'_>) -> LeanSet<TopicIdPartition> {
        let assigned = self.assigns.iter().flat_map(|at| index.assign(*at).partitions.iter().copied());
        let committed = self.commits.iter().flat_map(|at| index.commit(*at).offsets.iter().map(|(at, _)| *at));
        assigned.chain(committed).collect()
    }

    /// The commits for `partition` that may have taken effect, with their offsets.
    pub(crate) fn commits_of<'a>(
        &'a self,
        index: &'a Index<'_>,
        partition: TopicIdPartition,
    ) -> impl Iterator<Item = (u32, Offset, Effect)> + 'a {
        let offset = move |at: u32| {
            let mut offsets = index.commit(at).offsets.iter().rev();
            offsets.find(|(of, _)| *of == partition).map(|(_, offset)| *offset)
        };
        self.commits.iter().filter_map(move |at| Some((*at, offset(*at)?, index.effect(*at)?)))
    }

    /// The offset that was fetched after all commits had returned; otherwise the highest offset whose commit was
    /// acknowledged.
    pub(crate) fn position(&self, index: &Index<'_>, partition: TopicIdPartition) -> Option<GroupPosition> {
        let end = |at: u32| match index.transactions.of(at) {
            Some(transaction) => transaction.end.and_then(|end| index.ended(end)),
            None => index.ended(at),
        };
        let settled = self.commits_of(index, partition).map(|(at, ..)| end(at).unwrap_or(SimTime(u64::MAX))).max();
        let fetches = self.fetches.iter().filter_map(|at| {
            let fetch = index.fetch(*at);
            let (_, offset) = fetch.offsets.iter().find(|(of, _)| *of == partition)?;
            let op = index.op(*at);
            let is_last = op.outcome == Outcome::Ok && settled.is_none_or(|settled| settled < op.invoked);
            is_last.then_some((op.invoked, *at, offset.unwrap_or(Offset::ZERO), fetch.require_stable))
        });
        if let Some((_, by, offset, is_certain)) = fetches.max() {
            return Some(GroupPosition { offset, by, is_certain });
        }
        let done = self.commits_of(index, partition).filter(|(.., effect)| effect.done.is_some());
        let highest = done.max_by_key(|(_, offset, _)| *offset);
        highest.map(|(by, offset, _)| GroupPosition { offset, by, is_certain: false })
    }
}

impl<'a> Index<'a> {
    pub(crate) fn assign(&self, at: u32) -> &'a Assign {
        match &self.ops[at as usize].kind {
            OpKind::Assign(assign) => assign,
            _ => unreachable!("operation {at} is listed as an assignment"),
        }
    }

    pub(crate) fn commit(&self, at: u32) -> &CommitOffsets {
        match &self.ops[at as usize].kind {
            OpKind::CommitOffsets(commit) => commit,
            _ => unreachable!("operation {at} is listed as a commit of offsets"),
        }
    }

    pub(crate) fn fetch(&self, at: u32) -> &FetchOffsets {
        match &self.ops[at as usize].kind {
            OpKind::FetchOffsets(fetch) => fetch,
            _ => unreachable!("operation {at} is listed as a fetch of offsets"),
        }
    }

    /// When a commit took effect: at once, or with its transaction; `None` if it never did.
    fn effect(&self, at: u32) -> Option<Effect> {
        let op = self.op(at);
        let is_ok = op.outcome == Outcome::Ok;
        match self.transactions.of(at) {
            _ if op.outcome == Outcome::Fail => None,
            None => Some(Effect { from: op.invoked, done: self.ended(at).filter(|_| is_ok) }),
            Some(Transaction { fate: Fate::Aborted, .. }) => None,
            Some(Transaction { fate, end, .. }) => {
                let end = (*end)?;
                let is_done = is_ok && *fate == Fate::Committed;
                Some(Effect { from: self.op(end).invoked, done: self.ended(end).filter(|_| is_done) })
            }
        }
    }
}
