//! The leaders of a partition, one after the other. What a leader had and its successor did not is lost.

use super::elections::Elections;
use crate::findings::Source;
use crate::history::SimTime;
use crate::ledger::{LedgerEntry, Lost, NEVER, Reason};
use crate::replication::log_model::Runs;
use broker_types::lean::LeanSort;
use broker_types::observation::{Appended, HighWatermark};
use broker_types::{LeaderEpoch, NodeId, Offset, ProducerId, TopicIdPartition};
use std::collections::BTreeMap;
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
    /// How far the log cleaner of any replica had got when it began.
    cleaned: Offset,
    /// Where its epoch starts.
    start: Offset,
    high_watermark: Offset,
    /// When the high watermark reached `start`.
    recovered: SimTime,
}

/// The records of a transaction that has no marker in some log.
#[derive(Clone, Debug)]
pub(crate) struct Undecided {
    pub(crate) offsets: Range<Offset>,
    /// When the first one was appended.
    pub(crate) since: SimTime,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Terms {
    terms: BTreeMap<LeaderEpoch, Term>,
    /// The batches of transactions, of coordinators, and of producers that can expire, each with the time of its first report.
    batches: Vec<(SimTime, Appended)>,
}

impl Term {
    fn has(&self, batch: &Appended) -> bool {
        let epoch = self.log.epoch_at(batch.base).or_else(|| self.deleted.epoch_at(batch.base));
        batch.base < self.log.end() && epoch.is_none_or(|epoch| epoch == batch.leader_epoch)
    }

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
    pub(super) fn before(&self, epoch: LeaderEpoch) -> Option<LeaderEpoch> {
        self.terms.range(..epoch).next_back().map(|(epoch, _)| *epoch)
    }

    /// The later epochs in which a leader has acted, ascending.
    pub(super) fn after(&self, epoch: LeaderEpoch) -> impl Iterator<Item = LeaderEpoch> {
        self.terms.range(epoch.next()..).map(|(epoch, _)| *epoch)
    }

    /// Whether a leader has acted in a later epoch.
    pub(crate) fn has_successor(&self, epoch: LeaderEpoch) -> bool {
        self.terms.keys().next_back() > Some(&epoch)
    }

    pub(super) fn began(&mut self, source: Source<'_>, epoch: LeaderEpoch, log: &Runs, cleaned: Offset) {
        let (node, began, start) = (source.node, source.at, log.end());
        let recovered = if start == Offset::ZERO { began } else { NEVER };
        let former = self.terms.range(..epoch).next_back();
        let term = Term {
            deleted: former.map(|(_, former)| former.below(log.start())).unwrap_or_default(),
            node,
            began,
            ended: NEVER,
            has_lost_power: false,
            log: log.clone(),
            cleaned,
            start,
            high_watermark: Offset::ZERO,
            recovered,
        };
        self.terms.entry(epoch).or_insert(term).ended = NEVER;
    }

    pub(super) fn ended(&mut self, epoch: LeaderEpoch, at: SimTime) {
        self.terms.entry(epoch).and_modify(|term| term.ended = at);
    }

    pub(crate) fn lost_power(&mut self, node: NodeId) {
        if let Some(term) = self.terms.values_mut().next_back().filter(|term| term.node == node) {
            term.has_lost_power = true;
        }
    }

    /// Takes the first report of a batch.
    pub(super) fn appended(&mut self, source: Source<'_>, batch: &Appended, is_of_coordinator: bool) {
        if let Some(term) = self.terms.get_mut(&batch.leader_epoch) {
            term.log.extend(batch.last + 1, Some(batch.leader_epoch));
        }
        if batch.is_transactional || is_of_coordinator || source.ctx.producer_expiration_ms.is_some() {
            self.batches.push((source.at, *batch));
        }
    }

    pub(super) fn watermark_moved(&mut self, at: SimTime, fact: &HighWatermark) {
        let Some(term) = self.terms.get_mut(&fact.leader_epoch) else { return };
        term.high_watermark = fact.high_watermark;
        if fact.high_watermark >= term.start {
            term.recovered = term.recovered.min(at);
        }
    }

    /// The transactions that have no marker in the newest leader's log.
    pub(crate) fn undecided_at_the_end(&self) -> BTreeMap<ProducerId, Undecided> {
        self.terms.values().next_back().map(|term| self.undecided(term, term.log.end())).unwrap_or_default()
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

    /// Whether a log cleaner had passed `offset` when the term began that lost records `at` that time.
    pub(crate) fn was_cleaned(&self, offset: Offset, at: SimTime) -> bool {
        self.terms.values().any(|term| term.began == at && offset < term.cleaned)
    }

    /// Whether a term other than the first began between these times.
    pub(crate) fn changed_leader(&self, from: SimTime, to: SimTime) -> bool {
        self.terms.values().skip(1).any(|term| (from..=to).contains(&term.began))
    }

    fn undecided(&self, term: &Term, end: Offset) -> BTreeMap<ProducerId, Undecided> {
        let mut batches: Vec<_> = self
            .batches
            .iter()
            .filter(|(_, batch)| batch.is_transactional && batch.base < end && term.has(batch))
            .collect();
        batches.lean_sort_by_key(|(_, batch)| batch.base);
        let mut open: BTreeMap<ProducerId, Undecided> = BTreeMap::new();
        for (at, batch) in batches {
            let Some(producer) = batch.producer else { continue };
            if batch.is_control {
                open.remove(&producer.id);
            } else {
                open.entry(producer.id)
                    .or_insert(Undecided { offsets: batch.base..batch.base, since: *at })
                    .offsets
                    .end = batch.last + 1;
            }
        }
        open
    }

    /// Appends the losses of this partition.
    pub(super) fn list(&self, partition: TopicIdPartition, elections: &Elections, ledger: &mut Vec<LedgerEntry>) {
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
            if let Some(reason) = elections.risk(Some(*epoch), *next_epoch) {
                if let Some(loss) = records(reason, shared..committed) {
                    self.list_committed(loss, (term, next), ledger);
                }
                for (producer, Undecided { offsets, since }) in self.reopened(*next_epoch, shared) {
                    let lost = Lost::Marker { partition, producer, offsets };
                    let entry = LedgerEntry { at: next.began, reason, lost, since, until: term.ended };
                    if !ledger.contains(&entry) {
                        ledger.push(entry);
                    }
                }
            }
            committed = committed.min(shared);
        }
    }

    /// The transactions whose records the leader of `epoch` brings back without the marker that an earlier leader had committed.
    /// Its predecessor had only the records below `shared`.
    fn reopened(&self, epoch: LeaderEpoch, shared: Offset) -> BTreeMap<ProducerId, Undecided> {
        let next = &self.terms[&epoch];
        let was_committed = |batch: &Appended| {
            self.terms.range(..epoch).any(|(_, term)| batch.base < term.high_watermark && term.has(batch))
        };
        let mut open = self.undecided(next, next.start);
        open.retain(|producer, open| {
            let written_in = next.log.epoch_at(open.offsets.start);
            let is_its_marker = |at: SimTime, batch: &Appended| {
                let is_later = at >= open.since || written_in.is_some_and(|epoch| epoch < batch.leader_epoch);
                is_later && batch.is_control && batch.producer.is_some_and(|of| of.id == *producer)
            };
            let mut markers = self.batches.iter().filter(|(at, batch)| is_its_marker(*at, batch));
            shared < open.offsets.end && markers.any(|(_, marker)| !next.has(marker) && was_committed(marker))
        });
        open
    }

    /// Appends a loss of committed records, and of the markers among them.
    fn list_committed(&self, mut loss: LedgerEntry, (former, next): (&Term, &Term), ledger: &mut Vec<LedgerEntry>) {
        let Lost::Records { partition, offsets, .. } = loss.lost.clone() else { return };
        let lost: Vec<_> =
            self.batches.iter().filter(|(_, batch)| offsets.contains(&batch.base) && former.has(batch)).collect();
        if let Some((at, _)) = lost.first().filter(|(_, first)| first.base == offsets.start) {
            loss.since = *at;
        }
        ledger.push(loss.clone());
        for (producer, Undecided { offsets, since }) in self.undecided(next, next.start) {
            if lost.iter().any(|(_, batch)| batch.is_control && batch.producer.is_some_and(|of| of.id == producer)) {
                ledger.push(LedgerEntry { lost: Lost::Marker { partition, producer, offsets }, since, ..loss });
            }
        }
    }

    /// Appends an entry for each batch whose leader had nothing of its producer for `expiration_ms`.
    pub(super) fn list_expiries(&self, expiration_ms: u64, ledger: &mut Vec<LedgerEntry>) {
        let mut earlier: BTreeMap<ProducerId, Vec<&(SimTime, Appended)>> = BTreeMap::new();
        for written @ (at, batch) in &self.batches {
            let Some((stamp, term)) = batch.producer.zip(self.terms.get(&batch.leader_epoch)) else { continue };
            let earlier = earlier.entry(stamp.id).or_default();
            let last = earlier.iter().rev().find(|(_, last)| term.has(last));
            if last.is_some_and(|(last, _)| at.0.saturating_sub(last.0) / 1_000_000 >= expiration_ms) {
                let lost = Lost::ProducerState { partition: batch.partition, producer: stamp.id, offset: batch.base };
                ledger.push(LedgerEntry::instant(*at, Reason::ProducerExpired, lost));
            }
            earlier.push(written);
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
            cleaned: Offset::ZERO,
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
