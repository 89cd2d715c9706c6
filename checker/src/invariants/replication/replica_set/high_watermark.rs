//! The high watermark, and the answers that depend on it.

use super::ReplicaSet;
use crate::evidence::context::Context;
use crate::evidence::rule::Rule;
use crate::findings::{Findings, Source};
use crate::registry::{
    ACK_RULE, CONTROLLER_ANSWER, CheckInfo, HIGH_WATERMARK, HIGH_WATERMARK_MONOTONE, QUORUM_HIGH_WATERMARK,
};
use crate::verdict::about;
use broker_types::observation::{Acknowledged, ControllerAnswered, HighWatermark};
use broker_types::{LeaderEpoch, NodeId, Offset, ReplicaRole};

impl ReplicaSet {
    pub(crate) fn high_watermark_moved(&mut self, source: Source<'_>, out: &mut Findings, fact: &HighWatermark) {
        let &HighWatermark { high_watermark: to, log_end, role, .. } = fact;
        let at = self.replica(source);
        self.lineage.replicas[at].learn_end(source.at, log_end);
        self.watermarks += 1;
        let former = std::mem::replace(&mut self.lineage.replicas[at].high_watermark, to)
            .max(self.lineage.replicas[at].recovered);
        self.lineage.replicas[at].settled = self.lineage.replicas[at].settled.max(to);
        let end = self.lineage.replicas[at].log.end().min(log_end);
        if to > end {
            self.wrong_watermark(source, out, fact, || format!("its log ended at offset {end}"));
        }
        match role {
            ReplicaRole::Leader => self.leader_watermark_moved(source, out, at, fact),
            ReplicaRole::Follower => {
                if to > self.highest_watermark {
                    let highest = self.highest_watermark;
                    let wrong = || format!("it is a follower, and no leader's high watermark was above {highest}");
                    self.wrong_watermark(source, out, fact, wrong);
                }
                // After a loss, a truncation lowers the high watermark, and can need further rounds (KIP-279).
                let is_truncating = self.gave_up.is_some() && to == end && to < former;
                if !self.is_outdated(fact.leader_epoch) && !is_truncating {
                    self.verify(source, out, at, to);
                }
            }
        }
    }

    /// A node in this leader epoch does not know yet that committed records were given up.
    pub(crate) fn is_outdated(&self, epoch: LeaderEpoch) -> bool {
        self.gave_up.is_some_and(|later| epoch < later)
    }

    /// Below this offset, replicas can have deleted other records than the leader has: it began after a loss.
    pub(super) fn abandoned_below(&self, ctx: &Context) -> Offset {
        self.gave_up.map_or(Offset::ZERO, |_| ctx.trimmed_below(self.id))
    }

    /// The highest high watermark that a leader of an earlier epoch has set.
    pub(crate) fn watermark_before(&self, epoch: LeaderEpoch) -> Offset {
        self.watermark_of_epoch.range(..epoch).map(|(_, watermark)| *watermark).max().unwrap_or_default()
    }

    fn wrong_watermark(
        &self,
        source: Source<'_>,
        out: &mut Findings,
        fact: &HighWatermark,
        wrong: impl FnOnce() -> String,
    ) {
        let check = self.check_for(HIGH_WATERMARK, QUORUM_HIGH_WATERMARK);
        self.violated_by_watermark(check, source, out, fact, wrong);
    }

    fn violated_by_watermark(
        &self,
        check: &'static CheckInfo,
        source: Source<'_>,
        out: &mut Findings,
        fact: &HighWatermark,
        wrong: impl FnOnce() -> String,
    ) {
        out.violation(check, source, || {
            let (partition, node, at) = (source.partition(self.id), source.name(), source.time());
            let (to, epoch) = (fact.high_watermark, fact.leader_epoch);
            let moved = format!("{partition}: {node} moved its high watermark to {to} in leader epoch {epoch} at {at}");
            about(source.ctx, self.id, Offset(to.0 - 1), vec![moved, wrong()])
        });
    }

    fn leader_watermark_moved(&mut self, source: Source<'_>, out: &mut Findings, at: usize, fact: &HighWatermark) {
        let &HighWatermark { leader_epoch: epoch, high_watermark: to, .. } = fact;
        let former = self.lineage.replicas[at].led.filter(|(led, _)| *led == epoch).map(|(_, former)| former);
        if let Some(former) = former {
            let check = self.check_for(HIGH_WATERMARK_MONOTONE, QUORUM_HIGH_WATERMARK);
            out.opportunity(check, 1);
            if to < former {
                self.violated_by_watermark(check, source, out, fact, || format!("it was {former} before"));
            }
        }
        self.lineage.replicas[at].led = Some((epoch, to));
        self.lineage.terms.watermark_moved(source.at, fact);
        if self.is_metadata() {
            self.check_majority(source, out, fact, former.is_none());
        } else if let Some(reason) = self.gave_up_for.filter(|_| self.is_outdated(epoch)) {
            // Its followers may have gone over to the log of its successor since they fetched.
            out.not_judged(HIGH_WATERMARK, reason);
        } else {
            self.check_isr(source, out, at, fact, former.unwrap_or_default());
        }
        self.highest_watermark = self.highest_watermark.max(to);
        // A restarted process can report a lower one in the same epoch. What the former one has committed stays committed.
        self.watermark_of_epoch.entry(epoch).and_modify(|highest| *highest = to.max(*highest)).or_insert(to);
        if self.is_outdated(epoch) {
            return;
        }
        self.verify(source, out, at, to);
        self.committed.extend_from(&self.lineage.replicas[at].log, to);
        self.commit_voters(source.at);
        self.lineage.replicas[at].verified_to = self.lineage.replicas[at].verified_to.max(to);
    }

    /// Committed records are on every member of the ISR and on replicas that are joining it, and the ISR is large enough.
    /// `former` is the high watermark before.
    fn check_isr(&self, source: Source<'_>, out: &mut Findings, at: usize, fact: &HighWatermark, former: Offset) {
        let &HighWatermark { leader_epoch: epoch, high_watermark: to, .. } = fact;
        let is_source = |node: NodeId| node == source.node;
        let Some(leader) = self.leaders.iter().find(|leader| is_source(leader.node) && leader.epoch == epoch) else {
            return;
        };
        let rules = source.ctx.laxest_rules(self.id, source.node);
        let min_isr = rules.effective_min_isr(&self.progress.replicas) as usize;
        if to > former && leader.isr.len() < min_isr && source.ctx.requires(Rule::WatermarkNeedsMinIsr) {
            let size = leader.isr.len();
            let wrong = || format!("the size of its ISR was {size}; min.insync.replicas is {min_isr}");
            self.wrong_watermark(source, out, fact, wrong);
        }
        for member in leader.isr.iter().chain(&leader.joining).filter(|member| !is_source(**member)) {
            let Some(replica) = self.lineage.replicas.iter().find(|replica| replica.node == *member) else { continue };
            // A deposed leader may count a fetch from a replica that has moved away since.
            let had_them = self.removed_logs.iter().any(|(node, removed_in, log)| {
                let is_same = || log.first_difference(&self.lineage.replicas[at].log, former, to).is_none();
                node == member && epoch < *removed_in && log.end() >= to && is_same()
            });
            // It fetched from its log start, in the middle of a batch. As in Kafka, it restarts its log at that batch.
            let had_deleted_them = replica.log.is_empty() && to <= self.abandoned_below(source.ctx);
            if replica.is_lossy || self.lineage.elections.is_lossy(*member) || had_them || had_deleted_them {
                continue;
            }
            let name = || {
                let is_joining = leader.joining.contains(member);
                let how = if is_joining { "is joining the ISR" } else { "is in the ISR" };
                format!("{}, which {how},", source.ctx.node_name(*member))
            };
            let log = &replica.log;
            if log.end() < to {
                let wrong = || format!("{} has a log that ends at offset {}", name(), log.end());
                self.wrong_watermark(source, out, fact, wrong);
            } else if let Some(offset) = log.first_difference(&self.lineage.replicas[at].log, former, to) {
                let wrong = || format!("{} has another record at offset {offset}", name());
                self.wrong_watermark(source, out, fact, wrong);
            }
        }
    }

    /// Committed metadata is on a majority of the voters. `is_first`: the leader sets its first high watermark in this epoch.
    fn check_majority(&self, source: Source<'_>, out: &mut Findings, fact: &HighWatermark, is_first: bool) {
        let &HighWatermark { leader_epoch: epoch, high_watermark: to, .. } = fact;
        // A leader may be paused after its election, and then commit later than leaders of later epochs.
        let earlier = self.watermark_before(epoch);
        if is_first && to < earlier {
            let wrong = || format!("the high watermark of an earlier leader was {earlier}");
            self.wrong_watermark(source, out, fact, wrong);
        }
        if let Some(leader) = self.leaders.iter().find(|leader| leader.node == source.node && leader.epoch == epoch)
            && to <= leader.start
        {
            let wrong =
                || format!("it has committed no record of its own epoch, which starts at offset {}", leader.start);
            self.wrong_watermark(source, out, fact, wrong);
        }
        let voters = self.voters_of(source.ctx, source.node);
        if voters.is_empty() {
            return;
        }
        let counts = |&(voter, has_its_disk): &(NodeId, bool), end: Option<Offset>| {
            has_its_disk && end.is_none_or(|end| end >= to) || self.had_on_lost_disk(voter, to)
        };
        let has_all = |voter: &&(NodeId, bool)| counts(voter, Some(self.log_end_of(voter.0)));
        let is_safe = |voter: &&(NodeId, bool)| counts(voter, self.safe_ends.get(&voter.0).copied());
        let (holders, safe) = (voters.iter().filter(has_all).count(), voters.iter().filter(is_safe).count());
        if holders * 2 <= voters.len() {
            let wrong = || format!("only {holders} of {} voters had all records below it", voters.len());
            self.wrong_watermark(source, out, fact, wrong);
        } else if safe * 2 <= voters.len() && (voters.len() > 1 || source.ctx.requires(Rule::SingleVoterSyncsFirst)) {
            let wrong = || format!("only {safe} of {} voters had synced all records below it", voters.len());
            self.wrong_watermark(source, out, fact, wrong);
        }
    }

    /// Below its high watermark, a log is equal to the committed records.
    fn verify(&mut self, source: Source<'_>, out: &mut Findings, at: usize, to: Offset) {
        let replica = &self.lineage.replicas[at];
        // As in Kafka, a leader forgets the epochs below its log start. A follower cannot compare its records there, and deletes
        // them with its next fetch.
        let leader =
            replica.following.and_then(|(leader, _)| self.lineage.replicas.iter().find(|one| one.node == leader));
        let deleted = leader.map_or(Offset::ZERO, |leader| leader.log.start());
        let (from, end) = (replica.verified_to.max(deleted), to.min(self.committed.end()));
        if from >= end {
            return;
        }
        let difference = replica.log.first_difference(&self.committed, from, end);
        self.lineage.replicas[at].verified_to = end.min(self.lineage.replicas[at].log.end());
        let Some(offset) = difference else { return };
        let epochs = self.lineage.replicas[at].log.epoch_at(offset).zip(self.committed.epoch_at(offset));
        let (own, committed) = epochs.expect("logs differ only where both epochs are known");
        self.mismatch(source, out, offset, || {
            let (node, at) = (source.name(), source.time());
            vec![
                format!("{node} has a record of leader epoch {own} at offset {offset}, below its high watermark {to}, at {at}"),
                format!("the committed record at offset {offset} is of leader epoch {committed}"),
            ]
        });
    }

    pub(crate) fn acknowledged(&self, source: Source<'_>, out: &mut Findings, fact: &Acknowledged) {
        let &Acknowledged { base, last, high_watermark, isr_size, .. } = fact;
        out.opportunity(ACK_RULE, 1);
        let rules = source.ctx.laxest_rules(self.id, source.node);
        let min_isr = rules.effective_min_isr(&self.progress.replicas);
        let wrong = match () {
            () if high_watermark <= last => format!("its high watermark was {high_watermark}"),
            () if self.highest_watermark <= last => {
                format!("no leader's high watermark was above {}", self.highest_watermark)
            }
            () if isr_size < min_isr => format!("the size of its ISR was {isr_size}; min.insync.replicas is {min_isr}"),
            () => return,
        };
        out.violation(ACK_RULE, source, || {
            let (partition, node, at) = (source.partition(self.id), source.name(), source.time());
            let acknowledged =
                format!("{partition}: {node} acknowledged offsets {base} to {last} with acks=all at {at}");
            about(source.ctx, self.id, base, vec![acknowledged, wrong])
        });
    }

    /// An answer of the controller is based on committed records.
    pub(crate) fn controller_answered(&self, source: Source<'_>, out: &mut Findings, fact: &ControllerAnswered) {
        out.opportunity(CONTROLLER_ANSWER, 1);
        let (until, committed) = (fact.until, self.highest_watermark);
        if until > committed {
            out.violation(CONTROLLER_ANSWER, source, || {
                let (node, at) = (source.name(), source.time());
                vec![
                    format!("{node} answered a request at {at}, based on metadata records below offset {until}"),
                    format!("only records below offset {committed} were committed"),
                ]
            });
        }
    }
}
