//! Logs: how they are loaded, grow and are truncated.

use super::{ActingLeader, ReplicaSet};
use crate::findings::{Findings, Source};
use crate::registry::{
    COMMITTED_TRUNCATED, HIGH_WATERMARK, LEADER_PER_EPOCH, METADATA_TRUNCATED, QUORUM_HIGH_WATERMARK,
    QUORUM_LEADER_PER_EPOCH, RECOVERED_LOG, TRUNCATION_POINT,
};
use crate::replication::log_model::{BatchIdentity, Comparison};
use crate::verdict::about;
use broker_types::observation::{Appended, LogLoaded, LogStart, Truncated};
use broker_types::{LeaderEpoch, NodeId, Offset, ReplicaRole};

impl ReplicaSet {
    pub(crate) fn loaded(&mut self, source: Source<'_>, out: &mut Findings, fact: &LogLoaded) {
        self.replicas
            .retain(|replica| !(replica.node == source.node && replica.is_removed && fact.log_end == Offset::ZERO));
        let is_first = self.replicas.iter().all(|replica| replica.node != source.node);
        let at = self.replica(source);
        self.check_recovery(source, out, at, fact, is_first);
        // The flush settings of topics do not apply to the metadata log: a majority can commit what this voter has not synced.
        let is_flushed = source.ctx.rules(self.id).flush_before_ack && !self.is_metadata();
        let is_lossy = self.replicas[at].is_lossy && !is_flushed;
        if !is_lossy && fact.log_end < self.replicas[at].log.end() {
            self.check_truncation(source, out, at, fact.log_end, "restarted without");
        }
        let replica = &mut self.replicas[at];
        replica.is_end_known = true;
        (replica.is_lossy, replica.is_removed) = (false, false);
        // The process may have ended before it executed a truncation. An offset and its epoch identify all records below them.
        let untruncated = std::mem::take(&mut replica.untruncated);
        if fact.last_epoch.is_some() && fact.last_epoch == untruncated.epoch_at(fact.log_end + -1) {
            replica.log.extend_from(&untruncated, fact.log_end);
        }
        // Recovery has completed the restart of this log at the start of its leader's.
        if !is_first && fact.log_start > replica.log.end() && fact.log_start == fact.log_end {
            replica.copied_from = fact.log_start;
        }
        replica.log.truncate(fact.log_end);
        replica.log.extend(fact.log_end, None);
        replica.log.set_start(fact.log_start);
        replica.verified_to = replica.verified_to.min(fact.log_end);
        replica.recovered = fact.high_watermark;
    }

    /// Start, high watermark and end are in order, and bytes in the page cache survive the end of a process.
    fn check_recovery(&self, source: Source<'_>, out: &mut Findings, at: usize, fact: &LogLoaded, is_first: bool) {
        let &LogLoaded { log_start, log_end, high_watermark, .. } = fact;
        let replica = &self.replicas[at];
        out.opportunity(RECOVERED_LOG, 1);
        let former = replica.log.end();
        let topics = &source.ctx.topics;
        let shares_name = || topics.values().filter(|name| Some(*name) == topics.get(&self.id.topic)).count() > 1;
        let wrong = match () {
            () if log_start > log_end => "the log starts after its end".to_owned(),
            () if high_watermark > log_end => "the high watermark is past the end of the log".to_owned(),
            () if is_first && log_end > Offset::ZERO && shares_name() => {
                "it had written nothing to this topic, but another topic had the same name".to_owned()
            }
            () if log_end < former && !replica.is_lossy => {
                format!("the log ended at offset {former} before, and the node lost no data")
            }
            () => return,
        };
        out.violation(RECOVERED_LOG, source, || {
            let (partition, node, at) = (source.partition(self.id), source.name(), source.time());
            let log = format!("start {log_start}, end {log_end}, high watermark {high_watermark}");
            about(
                source.ctx,
                self.id,
                log_end,
                vec![format!("{partition}: {node} opened its log at {at}: {log}"), wrong],
            )
        });
    }

    /// Returns whether no replica reported this batch before.
    pub(crate) fn appended(&mut self, source: Source<'_>, out: &mut Findings, fact: &Appended) -> bool {
        let &Appended { base, last, leader_epoch: epoch, role, .. } = fact;
        let at = self.replica(source);
        self.learn_end(at, base);
        let cleaned = source.ctx.cleaned_until(self.id);
        if role == ReplicaRole::Follower && base < cleaned {
            // Its leader has removed batches. The first one of each epoch stays, so the gap belongs to the epoch before it.
            let log = &mut self.replicas[at].log;
            log.extend(base, log.epoch_at(log.end() + -1));
        }
        let end = self.replicas[at].log.end();
        if base != end || last < base {
            self.mismatch(source, out, base, || {
                let (node, at) = (source.name(), source.time());
                vec![format!("{node} appended offsets {base} to {last} at {at}, but its log ended at offset {end}")]
            });
            let replica = &mut self.replicas[at];
            replica.log.truncate(base);
            replica.log.extend(base, None);
            replica.verified_to = replica.verified_to.min(base);
        }
        if self.gave_up.is_some() && self.replicas[at].log.is_empty() {
            // After a loss, the deleted records can be of a later epoch.
            self.replicas[at].log.reset(base);
        }
        if let Some(former) = self.replicas[at].log.last_epoch().filter(|former| *former > epoch) {
            self.mismatch(source, out, base, || {
                let (node, at) = (source.name(), source.time());
                let what = format!("offset {base} of leader epoch {epoch} after records of leader epoch {former}");
                vec![format!("{node} appended {what}, at {at}")]
            });
        }
        if role == ReplicaRole::Leader {
            self.led += 1;
            self.check_still_voter(source, out, epoch, base);
            if self.newest_appender != Some((epoch, source.node, source.incarnation)) {
                self.check_appender(source, out, epoch, base);
            }
        }
        let comparison = self.batches.as_mut().map(|batches| batches.add(fact.into(), &mut self.replicas[at].hint));
        self.compared += u64::from(comparison.is_some_and(|comparison| comparison != Comparison::New));
        if let Some(Comparison::Differs(known)) = comparison
            && (role == ReplicaRole::Leader || !known.may_have_become(fact.into(), cleaned))
        {
            self.mismatch(source, out, base, || {
                let batch = BatchIdentity::from(fact);
                vec![
                    format!("{} appended {batch} at {}", source.name(), source.time()),
                    format!("first reported for these offsets and epoch: {known}"),
                ]
            });
        }
        self.replicas[at].log.extend(last + 1, Some(epoch));
        self.replicas[at].truncated_to = None;
        let is_new = comparison == Some(Comparison::New);
        if is_new || role == ReplicaRole::Leader {
            self.terms.appended(source, fact, self.coordinator.is_some());
        }
        is_new
    }

    pub(crate) fn cleaned(&mut self, source: Source<'_>, until: Offset) {
        let at = self.replica(source);
        self.replicas[at].cleaned = self.replicas[at].cleaned.max(until);
    }

    /// Forgets all batches: there are more than the checker may remember.
    pub(crate) fn forget_batches(&mut self) {
        self.batches = None;
    }

    /// Records that a log has other records than it should, from `offset` on. The first line of `evidence` gets the partition's name.
    pub(super) fn mismatch(
        &self,
        source: Source<'_>,
        out: &mut Findings,
        offset: Offset,
        evidence: impl FnOnce() -> Vec<String>,
    ) {
        out.violation(self.matching(), source, || {
            let mut evidence = evidence();
            evidence[0].insert_str(0, &format!("{}: ", source.partition(self.id)));
            about(source.ctx, self.id, offset, evidence)
        });
    }

    /// One incarnation of one node appends as leader of an epoch.
    fn check_appender(&mut self, source: Source<'_>, out: &mut Findings, epoch: LeaderEpoch, base: Offset) {
        let check = self.check_for(LEADER_PER_EPOCH, QUORUM_LEADER_PER_EPOCH);
        let (node, incarnation) = *self.appenders.entry(epoch).or_insert((source.node, source.incarnation));
        self.newest_appender = Some((epoch, source.node, source.incarnation));
        if (node, incarnation) != (source.node, source.incarnation) {
            out.violation(check, source, || {
                let (partition, name, at) = (source.partition(self.id), source.name(), source.time());
                let first = match node == source.node {
                    true => "before it restarted, it had already appended as leader of that epoch".to_owned(),
                    false => format!("{} had already appended as leader of that epoch", source.ctx.node_name(node)),
                };
                let appended = format!("{partition}: {name} appended offset {base} as leader of epoch {epoch} at {at}");
                about(source.ctx, self.id, base, vec![appended, first])
            });
        }
    }

    pub(crate) fn truncated(&mut self, source: Source<'_>, out: &mut Findings, fact: &Truncated) {
        let &Truncated { from, to, .. } = fact;
        let at = self.replica(source);
        self.learn_end(at, from.max(to));
        if to > self.replicas[at].log.end() {
            self.replicas[at].log.reset(to);
            self.replicas[at].verified_to = to;
            return;
        }
        // A truncation that ends in a gap of a cleaned log leaves it at the batch before that gap, which is reported next.
        let may_be_gap = self.replicas[at].truncated_to == Some(from) && from < source.ctx.cleaned_until(self.id);
        // Otherwise it is one more round of the search for the end that both logs share (KIP-279), and the gap may still follow.
        let is_gap = may_be_gap && self.shared_with_leader(at, to).is_some();
        if !may_be_gap {
            self.check_truncation(source, out, at, to, "truncated");
            self.check_truncation_point(source, out, at, to);
            let replica = &mut self.replicas[at];
            replica.untruncated.clone_from(&replica.log);
        }
        let replica = &mut self.replicas[at];
        replica.truncated_to = Some(to).filter(|_| !is_gap);
        self.differs_by_cleaning |= self.gave_up.is_some() && to < replica.cleaned;
        if to < replica.log.start() {
            // The deleted records do not precede the next ones.
            replica.log.reset(to);
        }
        replica.log.truncate(to);
        replica.settled = replica.settled.min(to);
        replica.verified_to = replica.verified_to.min(to);
    }

    /// A member of the ISR removes no committed record. `removed` is the verb for the evidence.
    fn check_truncation(&self, source: Source<'_>, out: &mut Findings, at: usize, to: Offset, removed: &str) {
        let check = self.check_for(COMMITTED_TRUNCATED, METADATA_TRUNCATED);
        let is_voter = self.is_metadata() && source.ctx.voters.contains(&source.node);
        let log = &self.replicas[at].log;
        if !(self.elections.in_isr(source.node) || is_voter) || to >= log.end() {
            return;
        }
        out.opportunity(check, 1);
        let epochs = self.committed.epoch_at(to).zip(log.epoch_at(to));
        if epochs.is_some_and(|(committed, own)| committed == own) {
            out.unless_excused(check, source, self.excuse(), || {
                let (partition, node, at) = (source.partition(self.id), source.name(), source.time());
                let (end, committed) = (log.end(), self.committed.end());
                let lines = vec![
                    format!("{partition}: {node} {removed} offset {to}, which is committed, at {at}"),
                    format!("its log ended at offset {end} before; offsets below {committed} were committed"),
                    match self.is_metadata() {
                        true => format!("{node} is a voter"),
                        false => format!("{node} was in the ISR [{}]", source.ctx.node_names(self.elections.isr())),
                    },
                ];
                about(source.ctx, self.id, to, lines)
            });
        }
    }

    /// A follower truncates only where its leader's log differs, and a voter nothing below its own high watermark.
    fn check_truncation_point(&self, source: Source<'_>, out: &mut Findings, at: usize, to: Offset) {
        let (own, log) = (&self.replicas[at], &self.replicas[at].log);
        if to >= log.end() || to < log.start() {
            return;
        }
        out.opportunity(TRUNCATION_POINT, 1);
        let wrong = match self.shared_with_leader(at, to) {
            _ if self.is_metadata() && to < own.high_watermark => {
                format!("its high watermark was {}", own.high_watermark)
            }
            _ if own.following.is_none() => "it was not following a leader".to_owned(),
            Some((leader, epoch)) => {
                let leader = source.ctx.node_name(leader);
                format!("its leader {leader} has the same record at offset {to}, of leader epoch {epoch}")
            }
            None => return,
        };
        out.violation(TRUNCATION_POINT, source, || {
            let (partition, node, at) = (source.partition(self.id), source.name(), source.time());
            let truncated = format!("{partition}: {node} truncated its log from offset {} to {to} at {at}", log.end());
            about(source.ctx, self.id, to, vec![truncated, wrong])
        });
    }

    /// The leader of a replica and the epoch of their record at `offset`, if both have the same one.
    fn shared_with_leader(&self, at: usize, offset: Offset) -> Option<(NodeId, LeaderEpoch)> {
        let own = &self.replicas[at];
        let is_followed = |leader: &&ActingLeader| own.following == Some((leader.node, leader.epoch));
        let leader = self.leaders.iter().find(is_followed)?;
        let leader = self.replicas.iter().find(|replica| replica.node == leader.node && !replica.is_lossy)?;
        let epoch = leader.log.epoch_at(offset)?;
        (own.log.epoch_at(offset) == Some(epoch)).then_some((leader.node, epoch))
    }

    pub(crate) fn log_start_moved(&mut self, source: Source<'_>, out: &mut Findings, fact: &LogStart) {
        let start = fact.log_start;
        let at = self.replica(source);
        // Its high watermark may come from the time when it was a follower.
        let leader = self.replicas[at].led.and(self.leaders.iter().find(|leader| leader.node == source.node));
        let led = leader.map(|leader| (leader.epoch, self.replicas[at].high_watermark));
        if let Some((epoch, high_watermark)) = led.filter(|(_, high_watermark)| start > *high_watermark) {
            out.violation(self.check_for(HIGH_WATERMARK, QUORUM_HIGH_WATERMARK), source, || {
                let (partition, node, at) = (source.partition(self.id), source.name(), source.time());
                vec![
                    format!(
                        "{partition}: {node}, leader in epoch {epoch}, moved its log start to offset {start} at {at}"
                    ),
                    format!("its high watermark was {high_watermark}"),
                ]
            });
        }
        if self.is_metadata() {
            self.check_covered(source, out, at, start);
        }
        if start > self.replicas[at].log.end() {
            self.replicas[at].copied_from = start;
        }
        self.replicas[at].log.set_start(start);
    }

    /// The log of `source` has no offsets below `start` any more.
    pub(crate) fn deleted_below(&mut self, source: Source<'_>, start: Offset) {
        let at = self.replica(source);
        let log = &mut self.replicas[at].log;
        log.set_start(start.max(log.start()));
    }
}
