//! The leaders of a partition, one after the other. What a leader had and its successor did not is lost.

use super::elections::Elections;
use super::log::{End, Log};
use super::log_model::Runs;
use super::tree::Tree;
use crate::evidence::history::SimTime;
use crate::evidence::ledger::{LedgerEntry, Lost, NEVER, Reason};
use crate::evidence::summary::LostBatch;
use broker_types::lean::LeanMap;
use broker_types::observation::{Appended, HighWatermark};
use broker_types::{LeaderEpoch, NodeId, Offset, ProducerId, TopicIdPartition};
use std::ops::Range;

/// The time in which one broker acted as leader of one epoch.
#[derive(Clone, Debug)]
struct Term {
    node: NodeId,
    began: SimTime,
    ended: SimTime,
    has_lost_power: bool,
    /// Its log, with everything that it appended.
    log: Runs,
    /// The offsets below the start of that log, as the leaders before it had them.
    deleted: Runs,
    /// Where its epoch starts.
    start: Offset,
    high_watermark: Offset,
    /// When the high watermark reached `start`.
    recovered: SimTime,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Terms {
    terms: LeanMap<LeaderEpoch, Term>,
}

impl Term {
    /// The offset from which `next` lacks the records of this term.
    fn shared_with(&self, next: &Term) -> Offset {
        let differs = next.log.first_difference(&self.log, Offset::ZERO, next.start);
        let shared = differs.unwrap_or(next.start).min(self.log.end());
        if shared > self.log.start().max(next.log.start()) {
            return shared;
        }
        // The logs have no record in common, so they may have diverged in records that one of them has deleted.
        let history = self.below(shared);
        let replaced = next.log.first_difference(&history, Offset::ZERO, shared);
        let too_new = next.log.epoch_at(next.log.start()).map(|first| history.end_below(first.next()));
        replaced.into_iter().chain(too_new.filter(|offset| *offset < next.log.start())).min().unwrap_or(shared)
    }

    /// The offsets below `end`, with the deleted ones.
    fn below(&self, end: Offset) -> Runs {
        let mut runs = Runs::default();
        runs.extend_from(&self.deleted, end.min(self.deleted.end()));
        runs.extend_from(&self.log, end);
        runs
    }
}

impl Terms {
    /// The newest epoch below `epoch` in which a leader acted.
    pub(crate) fn before(&self, epoch: LeaderEpoch) -> Option<LeaderEpoch> {
        self.terms.range(..epoch).next_back().map(|(epoch, _)| *epoch)
    }

    /// The later epochs in which a leader has acted, ascending.
    pub(crate) fn after(&self, epoch: LeaderEpoch) -> impl Iterator<Item = LeaderEpoch> {
        self.terms.range(epoch.next()..).map(|(epoch, _)| *epoch)
    }

    /// Whether a leader has acted in a later epoch.
    pub(crate) fn has_successor(&self, epoch: LeaderEpoch) -> bool {
        self.terms.keys().next_back() > Some(&epoch)
    }

    pub(crate) fn began(&mut self, began: SimTime, node: NodeId, epoch: LeaderEpoch, log: &Runs) {
        let start = log.end();
        let recovered = if start == Offset::ZERO { began } else { NEVER };
        let former = self.terms.range(..epoch).next_back();
        let term = Term {
            deleted: former.map(|(_, former)| former.below(log.start())).unwrap_or_default(),
            node,
            began,
            ended: NEVER,
            has_lost_power: false,
            log: log.clone(),
            start,
            high_watermark: Offset::ZERO,
            recovered,
        };
        self.terms.entry(epoch).or_insert(term).ended = NEVER;
    }

    /// The leader of `epoch` began with this high watermark. The records below it are committed, even if an earlier leader lacked them.
    pub(crate) fn restored(&mut self, epoch: LeaderEpoch, high_watermark: Offset) {
        self.terms.entry(epoch).and_modify(|term| term.high_watermark = term.high_watermark.max(high_watermark));
    }

    pub(crate) fn ended(&mut self, epoch: LeaderEpoch, at: SimTime) {
        self.terms.entry(epoch).and_modify(|term| term.ended = at);
    }

    pub(crate) fn lost_power(&mut self, node: NodeId) {
        if let Some(term) = self.terms.last_value_mut().filter(|term| term.node == node) {
            term.has_lost_power = true;
        }
    }

    /// Takes the first report of a batch.
    pub(crate) fn appended(&mut self, batch: &Appended) {
        if let Some(term) = self.terms.get_mut(&batch.leader_epoch) {
            term.log.extend(batch.last + 1, Some(batch.leader_epoch));
        }
    }

    pub(crate) fn watermark_moved(&mut self, at: SimTime, fact: &HighWatermark) {
        let Some(term) = self.terms.get_mut(&fact.leader_epoch) else { return };
        term.high_watermark = term.high_watermark.max(fact.high_watermark);
        if fact.high_watermark >= term.start {
            term.recovered = term.recovered.min(at);
        }
    }

    /// Whether a leader went on after its successor had begun, between these times.
    pub(crate) fn had_deposed_leader(&self, from: SimTime, to: SimTime) -> bool {
        self.terms.iter().any(|(epoch, term)| {
            let mut later = self.terms.range(epoch.next()..);
            later.any(|(_, next)| next.began.max(from) < term.ended.min(to))
        })
    }

    /// If the newest term began `at` this time, the offset from which it lacks the records of the one before.
    pub(crate) fn lost_at(&self, at: SimTime) -> Option<Offset> {
        let mut terms = self.terms.values().rev();
        let newest = terms.next().filter(|newest| newest.began == at)?;
        Some(terms.next()?.shared_with(newest))
    }

    /// Whether a term other than the first began between these times.
    pub(crate) fn changed_leader(&self, from: SimTime, to: SimTime) -> bool {
        self.terms.values().skip(1).any(|term| (from..=to).contains(&term.began))
    }

    /// Appends the losses of this partition.
    pub(crate) fn list(
        &self,
        partition: TopicIdPartition,
        tree: &Tree,
        elections: &Elections,
        ledger: &mut Vec<LedgerEntry>,
    ) {
        let mut committed = Offset::ZERO;
        for (epoch, term) in &self.terms {
            let node = term.node;
            let mut period = |reason, lost, since: SimTime, until: SimTime| {
                ledger.extend((since < until).then_some(LedgerEntry { at: since, reason, lost, since, until }));
            };
            period(
                Reason::HighWatermarkRecovering,
                Lost::HighWatermark { partition, node },
                term.began,
                term.recovered.min(term.ended),
            );
            let later = self.terms.range(epoch.next()..);
            let deposed = later.clone().map(|(_, next)| next.began).min().unwrap_or(NEVER);
            period(Reason::StaleLeader, Lost::Leadership { partition, node }, deposed, term.ended);

            let Some((next_epoch, next)) = later.clone().next() else { break };
            committed = committed.max(term.high_watermark);
            let shared = term.shared_with(next);
            let records = |reason, offsets: Range<Offset>| {
                let lost = Lost::Records { partition, offsets: offsets.clone(), leader: next.node };
                (!offsets.is_empty()).then_some(LedgerEntry {
                    at: next.began,
                    reason,
                    lost,
                    since: SimTime(0),
                    until: term.ended,
                })
            };
            let reason = if term.has_lost_power { Reason::LeaderPowerLoss } else { Reason::LeaderChange };
            ledger.extend(records(reason, shared.max(committed)..term.log.end()));
            if let Some(loss) =
                elections.risk(Some(*epoch), *next_epoch).and_then(|risk| records(risk, shared..committed))
            {
                let (lost, kept) = (term.below(committed), next.below(next.start));
                let [lost, kept] = [&lost, &kept].map(|path| Log { tree, path });
                let written = |log: Log<'_>, offset| log.batch_at(offset).and_then(|(_, batch)| batch.written());
                ledger.push(LedgerEntry { since: written(lost, shared).unwrap_or_default(), ..loss.clone() });
                for open in kept.transactions_at(next.start) {
                    let marker = lost.transaction_at(open.producer, shared).map(|former| former.end);
                    let last = kept.last_of(open.producer).filter(|_| matches!(marker, Some(End::Marker { .. })));
                    ledger.extend(last.map(|(_, last)| LedgerEntry {
                        lost: Lost::Marker { partition, producer: open.producer, offsets: open.first..last.end() },
                        since: written(kept, open.first).unwrap_or_default(),
                        ..loss
                    }));
                }
            }
            committed = committed.min(shared);
        }
    }

    /// The batches at these offsets of the leader whose successor began `at` that time.
    pub(crate) fn lost_batches(&self, tree: &Tree, at: SimTime, offsets: Range<Offset>) -> Vec<LostBatch> {
        let mut batches = Vec::new();
        for (term, _) in self.terms.values().zip(self.terms.values().skip(1)).filter(|(_, next)| next.began == at) {
            for (epoch, part) in term.below(offsets.end).parts() {
                let mut rest = part.start.max(offsets.start)..part.end;
                let mut add = |offsets: Range<Offset>, written| {
                    batches.extend((!offsets.is_empty()).then_some(LostBatch { offsets, epoch, written, lost: at }));
                };
                for batch in
                    epoch.filter(|_| !rest.is_empty()).map_or(&[][..], |epoch| tree.batches(epoch, rest.clone()))
                {
                    add(rest.start..batch.base, None);
                    add(batch.base..batch.end(), batch.written());
                    rest.start = batch.end();
                }
                add(rest, None);
            }
        }
        batches
    }

    /// Appends an entry for each batch whose leader had nothing of its producer for `expiration_ms`.
    pub(crate) fn list_expiries(
        &self,
        partition: TopicIdPartition,
        tree: &Tree,
        expiration_ms: u64,
        ledger: &mut Vec<LedgerEntry>,
    ) {
        let mut earlier: LeanMap<ProducerId, Vec<(LeaderEpoch, Offset, SimTime)>> = LeanMap::new();
        for (epoch, batch) in tree.all() {
            let Some((stamp, term)) = batch.stamp().zip(self.terms.get(&epoch)) else { continue };
            let earlier = earlier.entry(stamp.id).or_default();
            let last = earlier.iter().rev().find(|(epoch, base, _)| {
                let own = term.log.epoch_at(*base).or_else(|| term.deleted.epoch_at(*base));
                *base < batch.base && own.is_none_or(|own| own == *epoch)
            });
            // A batch without a time was written in the last moment of its leader.
            let at = batch.written().unwrap_or(term.ended);
            if last.is_some_and(|(.., last)| at.0.saturating_sub(last.0) / 1_000_000 >= expiration_ms) {
                let lost = Lost::ProducerState { partition, producer: stamp.id, offset: batch.base };
                ledger.push(LedgerEntry::instant(at, Reason::ProducerExpired, lost));
            }
            earlier.push((epoch, batch.base, at));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn term(log: Runs, deleted: Runs) -> Term {
        Term {
            node: NodeId(1),
            began: SimTime(0),
            ended: NEVER,
            has_lost_power: false,
            start: log.end(),
            log,
            deleted,
            high_watermark: Offset::ZERO,
            recovered: NEVER,
        }
    }

    /// A log from the ends of its epochs.
    fn log(start: i64, ends: &[(i32, i64)]) -> Runs {
        let mut log = Runs::default();
        log.reset(Offset(start));
        for (epoch, end) in ends {
            log.extend(Offset(*end), Some(LeaderEpoch(*epoch)));
        }
        log
    }

    #[test]
    fn deleted_records_are_lost_if_the_next_leader_has_others_in_their_place() {
        let former = term(log(50, &[(2, 70)]), log(0, &[(0, 11), (2, 50)]));
        let shared = |ends: &[(i32, i64)]| former.shared_with(&term(log(0, ends), Runs::default())).0;
        assert_eq!([shared(&[(0, 100)]), shared(&[(0, 30)])], [11, 11]);
        assert_eq!([shared(&[(0, 11), (2, 40)]), shared(&[(0, 11), (2, 60)])], [40, 60]);
        assert_eq!(shared(&[(0, 50), (2, 60)]), 60, "the records that both have are not lost");
    }

    #[test]
    fn records_below_the_next_log_start_are_lost_if_that_log_begins_with_an_older_epoch() {
        let former = term(log(0, &[(1, 52), (3, 64)]), Runs::default());
        let shared = |start, epoch| former.shared_with(&term(log(start, &[(epoch, 85)]), Runs::default())).0;
        assert_eq!([shared(57, 2), shared(71, 2)], [52, 52]);
        assert_eq!([shared(57, 3), shared(71, 3), shared(57, 4)], [64, 64, 57]);
    }

    #[test]
    fn a_leader_knows_the_epochs_of_records_that_were_deleted_before_its_term() {
        let (mut whole, mut trimmed) = (Runs::default(), Runs::default());
        whole.extend(Offset(9), Some(LeaderEpoch(0)));
        whole.extend(Offset(20), Some(LeaderEpoch(3)));
        trimmed.reset(Offset(15));
        trimmed.extend(Offset(30), Some(LeaderEpoch(3)));
        let second = term(trimmed, term(whole, Runs::default()).below(Offset(15)));
        let third = second.below(Offset(25));
        let epochs = [8, 12, 24, 25].map(|offset| third.epoch_at(Offset(offset)).map(|epoch| epoch.0));
        assert_eq!(epochs, [Some(0), Some(3), Some(3), None]);
    }
}
