//! The facts in one partition of a coordinator's topic, by leader epoch and offset.
//!
//! The log of a node is a path through these batches, and its state is the replay of the facts on that path. Compaction does not
//! change the result, as long as the records that replaced others stay on the path.

use super::log_model::Runs;
use broker_types::lean::LeanMap;
use broker_types::observation::{Appended, CoordinatorFact, CoordinatorWrote};
use broker_types::{GroupState, LeaderEpoch, NodeId, Offset, TransactionState};

/// One batch, as its coordinator wrote it. The log may have merged it with its neighbors.
#[derive(Clone, Debug)]
pub(crate) struct Batch {
    pub(crate) epoch: LeaderEpoch,
    pub(crate) base: Offset,
    /// Inclusive.
    last: Offset,
    pub(crate) facts: Box<[CoordinatorFact]>,
}

/// What the leader of one epoch has added.
#[derive(Clone, Debug, Default)]
struct Term {
    /// Its log when it became leader.
    inherited: Option<Runs>,
    batches: Vec<Batch>,
    /// The number of batches that it has reported as appended.
    appended: usize,
    /// The number of batches below its high watermark.
    committed: usize,
    /// The batches after the appended ones replace a failed append, which may have reached the disk.
    is_rewritten: bool,
}

impl Term {
    fn at(&self, base: Offset) -> Option<&Batch> {
        let index = self.batches.binary_search_by_key(&base, |batch| batch.base).ok()?;
        (index < self.appended || !self.is_rewritten).then(|| &self.batches[index])
    }

    /// The number of batches below `end`.
    fn below(&self, end: Offset) -> usize {
        self.batches.partition_point(|batch| batch.last < end)
    }
}

#[derive(Clone, Copy, Debug, Default)]
struct Replica {
    end: Offset,
    high_watermark: Offset,
}

/// See the module's documentation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Facts {
    terms: LeanMap<LeaderEpoch, Term>,
    replicas: LeanMap<NodeId, Replica>,
    /// Cleaners have relied on the logs up to these ends, by the epoch of the last record. That includes the markers of cleaned records.
    relied_on: LeanMap<Option<LeaderEpoch>, Offset>,
    /// The highest offset up to which a replica was cleaned, exclusive.
    cleaned: Offset,
    /// A follower fetched a tombstone or a marker only after a cleaner could have removed it (`delete.retention.ms`).
    may_lack_tombstones: bool,
    /// The records below the log start are part of the state, because snapshots repeat them.
    pub(crate) is_pruned: bool,
}

impl Facts {
    pub(crate) fn became_leader(&mut self, epoch: LeaderEpoch, log: Option<&Runs>) {
        self.terms.entry(epoch).or_default().inherited = log.cloned();
    }

    /// A batch replaces those from its offset on, because their append has failed.
    pub(crate) fn wrote(&mut self, wrote: &CoordinatorWrote) {
        let &CoordinatorWrote { leader_epoch: epoch, base, last, ref facts, .. } = wrote;
        let term = self.terms.entry(epoch).or_default();
        let kept = term.below(base);
        if kept >= term.appended {
            term.is_rewritten |= kept < term.batches.len();
            term.batches.truncate(kept);
            term.batches.push(Batch { epoch, base, last, facts: facts.clone() });
        }
    }

    /// The log of the leader of `epoch` now ends at `end`. Returns the batches that are new in it.
    pub(crate) fn appended(&mut self, epoch: LeaderEpoch, end: Offset) -> &[Batch] {
        let term = self.terms.entry(epoch).or_default();
        let from = term.appended;
        term.appended = term.below(end).max(from);
        term.is_rewritten &= term.appended == from;
        &term.batches[from..term.appended]
    }

    /// The leader of `epoch` has moved its high watermark to `end`. Returns its batches that this commits.
    pub(crate) fn committed(&mut self, epoch: LeaderEpoch, end: Offset) -> &[Batch] {
        let term = self.terms.entry(epoch).or_default();
        let from = term.committed;
        term.committed = term.below(end).clamp(from, term.appended);
        &term.batches[from..term.committed]
    }

    /// The log of `node` was opened, truncated or committed, and now has these bounds.
    pub(crate) fn replica_changed(&mut self, node: NodeId, end: Offset, high_watermark: Option<Offset>) {
        let replica = self.replicas.entry(node).or_default();
        *replica = Replica { end, high_watermark: high_watermark.unwrap_or(replica.high_watermark).min(end) };
    }

    /// A batch has reached the log of `node`, which may be a follower.
    pub(crate) fn stored(&mut self, node: NodeId, batch: &Appended) {
        let from = std::mem::replace(&mut self.replicas.entry(node).or_default().end, batch.last + 1);
        let to = self.cleaned.min(batch.last + 1);
        if from < to && !self.may_lack_tombstones {
            let late = self
                .terms
                .values()
                .flat_map(|term| term.batches[term.below(from)..].iter().take_while(|batch| batch.base < to));
            self.may_lack_tombstones = late.flat_map(|batch| &batch.facts).any(is_removable);
        }
    }

    /// The cleaner of `node` has compacted `log` below `until`.
    pub(crate) fn cleaned(&mut self, node: NodeId, until: Offset, log: Option<&Runs>) {
        self.cleaned = self.cleaned.max(until);
        let end = self.replicas.get(&node).map_or(until, |replica| replica.high_watermark.max(until));
        let known = self.relied_on.entry(log.and_then(|log| log.epoch_at(end + -1))).or_default();
        *known = end.max(*known);
    }

    /// The batches that the leader of `epoch` has to load: all that it inherited, and its own ones below `end`. `None` if some are
    /// unknown.
    pub(crate) fn path(&self, epoch: LeaderEpoch, end: Offset) -> Option<Vec<&Batch>> {
        let log =
            self.terms.get(&epoch)?.inherited.as_ref().filter(|log| log.start() == Offset::ZERO || self.is_pruned)?;
        let (mut path, mut next) = (Vec::new(), Offset::ZERO);
        while next < end.max(log.end()) {
            let batch = match if next < log.end() { log.written_in(next) } else { Some(epoch) } {
                Some(epoch) => self.terms.get(&epoch)?.at(next)?,
                // The node crashed between the append and its report.
                None => {
                    let mut written = self.terms.range(..epoch).filter_map(|(_, term)| term.at(next));
                    written.next().filter(|_| written.next().is_none())?
                }
            };
            next = batch.last + 1;
            path.push(batch);
        }
        Some(path)
    }

    /// Whether a log with this path has the same state after compaction. Otherwise, a cleaner may have removed records in favor of
    /// newer ones that the path lacks.
    pub(crate) fn survives_cleaning(&self, path: &[&Batch]) -> bool {
        !self.may_lack_tombstones
            && self.relied_on.iter().all(|(epoch, end)| {
                let last = path.get(path.partition_point(|batch| batch.last + 1 < *end));
                last.is_some_and(|last| Some(last.epoch) == *epoch)
            })
    }
}

/// Whether the fact comes from a tombstone or a marker, which the cleaner removes after a while.
fn is_removable(fact: &CoordinatorFact) -> bool {
    match fact {
        CoordinatorFact::OffsetDeleted { .. } | CoordinatorFact::Marker { .. } | CoordinatorFact::MemberGone(_) => true,
        CoordinatorFact::Group(fact) => fact.state == GroupState::Dead,
        CoordinatorFact::Transaction(fact) => fact.state == TransactionState::Dead,
        _ => false,
    }
}
