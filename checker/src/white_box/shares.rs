//! The facts of share groups. Members report their calls. Only our broker also reports its locks and its stored states.

mod claims;

use super::WhiteBox;
use crate::evidence::cite;
use crate::evidence::context::seconds;
use crate::evidence::summary::Scope;
use crate::findings::Source;
use crate::guarantees::shares::Consumption;
use crate::invariants::shares::tenure::{self, Tenure};
use crate::invariants::shares::{records, stored};
use crate::invariants::stability::last_stable_between;
use crate::log_history::reach::Reach;
use crate::registry::{
    NODE_STATE, QUOTAS, SHARE_ANSWERS, SHARE_PROGRESS, SHARE_RECORDS, SHARE_SETTLED, SHARE_SKIPPED, SHARE_STATE,
};
use crate::{Call, ShareCall, ShareDuty, SharedPart, SimTime};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{Acknowledgement, CoordinatorFact, ShareEvent, ShareKey, StoredShare, Unlock};
use broker_types::{CoordinatorKind, ErrorCode, GroupId, MemberId, NodeId, Observation, Offset, TopicId};
use checker_histories::Proof;
use checker_histories::Symptom;

/// No connection is closed for being idle this long, in nanoseconds.
const BRIEF_PAUSE: u64 = 500_000_000;
/// A partition with records starves if fetches leave it aside this often for each of their partitions, and for this many nanoseconds.
const TURNS: usize = 4;
const STARVING: u64 = 5_000_000_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Shares {
    tenures: LeanMap<(NodeId, ShareKey), Tenure>,
    consumed: LeanMap<ShareKey, Consumption>,
    /// Every state that a coordinator has written.
    stored: LeanMap<ShareKey, Vec<StoredWrite>>,
    /// The last call of each open session, and the epoch of the next.
    sessions: LeanMap<(NodeId, GroupId, MemberId), (Call, i32)>,
    /// The number of partitions of a topic when a group began to read it. It must read later ones from their beginning.
    sizes: LeanMap<(GroupId, TopicId), usize>,
    /// An administrator may have moved the offsets of these groups.
    pub(super) reset: LeanSet<GroupId>,
    duties: LeanMap<GroupId, ShareDuty>,
    /// The cases of `share-skipped`.
    ends: Vec<(ShareKey, Option<Proof>)>,
}

#[derive(Clone, Debug)]
struct StoredWrite {
    state: StoredShare,
    /// The partition of `__share_group_state`, and the last offset of the batch.
    partition: i32,
    last: Offset,
}

fn is_final(kind: Acknowledgement) -> bool {
    matches!(kind, Acknowledgement::Accept | Acknowledgement::Reject)
}

impl WhiteBox {
    pub(super) fn observe_shares(&mut self, at: SimTime, node: NodeId, incarnation: u32, fact: &Observation) {
        if let Observation::CoordinatorWrote(wrote) = fact {
            for fact in &wrote.facts {
                if let CoordinatorFact::Share { key, state: Some(state), .. } = fact {
                    let write = StoredWrite { state: (**state).clone(), partition: wrote.partition, last: wrote.last };
                    self.shares.stored.entry(key.clone()).or_default().push(write);
                }
            }
        }
        if let Observation::LogLoaded(fact) = fact {
            let former =
                self.shares.tenures.iter_mut().filter(|((of, key), _)| (*of, key.partition) == (node, fact.partition));
            former.for_each(|(_, tenure)| tenure.is_loaded = false);
        }
        let Observation::ShareChanged(fact) = fact else { return };
        let (source, key) = (
            Source { ctx: &self.ctx, at, node, incarnation },
            ShareKey { group: fact.group.clone(), partition: fact.partition },
        );
        self.findings.opportunity(NODE_STATE, 1);
        if let Some(why) = self.contradiction(node, &key, fact) {
            self.findings.violation(NODE_STATE, source, || tenure::evidence(source, fact, why));
        }

        self.shares.tenures.entry((node, key.clone())).or_default().observe(source, &mut self.findings, fact);
        match &*fact.event {
            ShareEvent::Loaded(state) => {
                self.findings.opportunity(SHARE_STATE, 1);
                if !self.shares.stored.get(&key).is_some_and(|all| all.iter().any(|one| one.state == *state)) {
                    self.findings.violation(SHARE_STATE, source, || {
                        vec![
                            format!(
                                "{} at {}, {}: {fact}",
                                source.name(),
                                source.time(),
                                source.partition(key.partition)
                            ),
                            format!("no coordinator has written that state: {state:?}"),
                        ]
                    });
                }
                self.reading_from(&key, state.start.unwrap_or_default());
            }
            ShareEvent::Acknowledged { offsets, to, .. }
            | ShareEvent::Unlocked { offsets, why: Unlock::LockExpired | Unlock::SessionEnded, to }
                if to.is_settled() =>
            {
                self.shares.consumed.entry(key).or_default().dealt_with.insert(offsets.clone());
            }
            _ => {}
        }
    }

    fn reading_from(&mut self, key: &ShareKey, offset: Offset) {
        let size = || {
            self.partitions
                .all()
                .iter()
                .filter(|set| set.id().topic == key.partition.topic)
                .map(|set| set.id().partition as usize + 1)
                .max()
                .unwrap_or(0)
        };
        self.shares.sizes.entry((key.group.clone(), key.partition.topic)).or_insert_with(size);
        let first = self.shares.consumed.entry(key.clone()).or_default().first_start.get_or_insert(offset);
        *first = offset.min(*first);
    }

    pub(super) fn share_sent(&mut self, asked: &ShareCall) {
        let is_unreported = self.shares.stored.is_empty();
        for (partition, part) in asked.partitions.iter().filter(|_| is_unreported) {
            let consumed =
                self.shares.consumed.entry(ShareKey { group: asked.group.clone(), partition: *partition }).or_default();
            consumed.unanswered += i64::from(asked.max_wait.is_some());
            consumed.dealt_with.extend(
                part.acknowledged.iter().filter(|(_, kind)| is_final(*kind)).map(|(offsets, _)| offsets.clone()),
            );
        }
    }

    /// After a larger response, the member would have to pause until its locks have ended.
    fn check_quota(&mut self, call: Call, answer: &ShareCall) {
        const WINDOW_SECONDS: u64 = 10;
        let Some(quota) = self.shares.duties.get(&answer.group).and_then(|duty| duty.quota) else { return };
        let sizes = answer.partitions.values().flat_map(|part| &part.batches).map(|batch| u64::from(batch.size));
        let (bytes, batches, allowed) =
            (sizes.clone().sum::<u64>(), sizes.count(), quota.saturating_mul(WINDOW_SECONDS));
        self.findings.opportunity(QUOTAS, u64::from(batches > 0));
        if bytes > allowed && batches > 1 {
            let (ctx, member) = (&self.ctx, &answer.member);
            self.findings.find(QUOTAS, ctx, None, Some(call.ended), || {
                let (broker, at) = (ctx.node_name(call.broker), seconds(call.ended));
                vec![
                    format!("{broker} returned {bytes} bytes in {batches} batches to {member} at {at}"),
                    format!("its quota of {quota} bytes per second allows {allowed} in one fetch"),
                ]
            });
        }
    }

    pub(super) fn share_answered(&mut self, call: Call, answer: &ShareCall) {
        self.check_quota(call, answer);
        self.check_session(call, answer);
        for (partition, part) in answer.partitions.iter().filter(|_| answer.error.is_some()) {
            let key = ShareKey { group: answer.group.clone(), partition: *partition };
            let consumed = self.shares.consumed.entry(key.clone()).or_default();
            consumed.unanswered = (consumed.unanswered - i64::from(answer.max_wait.is_some())).max(0);
            if let Some((offsets, _)) = part.acquired.first() {
                self.reading_from(&key, offsets.start);
            }
            self.check_part(call, answer, &key, part);
        }
    }

    fn check_session(&mut self, call: Call, answer: &ShareCall) {
        let key = (call.broker, answer.group.clone(), answer.member.clone());
        let last = self.shares.sessions.remove(&key).filter(|(last, epoch)| {
            *epoch == answer.session_epoch
                && call.sent.0 < last.ended.0 + BRIEF_PAUSE
                && self.pace_since(last.sent).is_some()
        });
        self.findings.opportunity(SHARE_ANSWERS, u64::from(last.is_some()));
        match (answer.error, last) {
            // Only the members of the workload are known to keep their connections.
            (Some(ErrorCode::None), _)
                if answer.session_epoch >= 0 && self.shares.duties.contains_key(&answer.group) =>
            {
                self.shares.sessions.insert(key, (call, answer.session_epoch.saturating_add(1)));
            }
            (
                Some(error @ (ErrorCode::ShareSessionNotFound | ErrorCode::InvalidShareSessionEpoch)),
                Some((last, _)),
            ) => {
                let what = || {
                    format!(
                        "{} answered {} of share group {} with {} at {}",
                        self.ctx.node_name(call.broker),
                        answer.member,
                        cite::group(&answer.group),
                        cite::error(error),
                        seconds(call.ended)
                    )
                };
                let why = format!(
                    "its session was open at {}, and nothing has disturbed the cluster since",
                    seconds(last.ended)
                );
                self.findings.find(SHARE_ANSWERS, &self.ctx, None, Some(call.ended), || vec![what(), why]);
            }
            _ => {}
        }
    }

    fn check_part(&mut self, call: Call, answer: &ShareCall, key: &ShareKey, part: &SharedPart) -> Option<()> {
        let (ctx, lineage, pace) =
            (&self.ctx, &self.partitions.find(key.partition)?.lineage, self.pace_since(call.sent));
        let (replica, tenure) = (lineage.find(call.broker)?, self.shares.tenures.get(&(call.broker, key.clone())));
        let (consumed, bounds) = (self.shares.consumed.get_mut(key)?, replica.past.bounds.since(call.sent)?);
        let epochs = bounds.clone().filter_map(|bounds| bounds.epoch);
        let evidence = |why: String| {
            vec![
                format!(
                    "{} of share group {} asked {} for {} at {}",
                    answer.member,
                    cite::group(&key.group),
                    ctx.node_name(call.broker),
                    ctx.partition_name(key.partition),
                    seconds(call.sent)
                ),
                why,
            ]
        };
        let mut judge = |check, wrong: Option<String>| {
            self.findings.opportunity(check, 1);
            wrong.into_iter().for_each(|why| self.findings.find(check, ctx, None, Some(call.ended), || evidence(why)));
        };
        for (offsets, kind) in part.acknowledged.iter().filter(|_| part.is_confirmed) {
            let effect = tenure.map(|tenure| tenure.effect(&answer.member, offsets, call.sent));
            if let Some((_, is_whole)) = &effect {
                judge(
                    SHARE_ANSWERS,
                    (!is_whole).then(|| format!("its acknowledgement of {offsets:?} succeeded, but was not stored")),
                );
            }
            for offsets in
                effect.map_or_else(|| [offsets.clone()].into(), |(stored, _)| stored).iter().filter(|_| is_final(*kind))
            {
                consumed.settle(offsets, call.ended, epochs.clone().max()?);
            }
        }
        if !part.acquired.is_empty() {
            let read_committed = match self.shares.duties.get(&key.group) {
                Some(duty) => duty.read_committed,
                None => tenure.is_some_and(|tenure| tenure.read_committed && tenure.configured < call.sent),
            };
            judge(SHARE_RECORDS, records::wrong_records(lineage, replica, call.sent, part, read_committed));
            consumed.epochs.extend(part.batches.iter().map(|batch| (batch.base..batch.last + 1, batch.leader_epoch)));
            consumed.counts.extend(part.acquired.iter().cloned());
            let again = part
                .acquired
                .iter()
                .find_map(|(offsets, _)| consumed.settled_before(offsets, call.sent, epochs.clone().min()?));
            consumed.deliveries.push((
                call.ended,
                again.map(|(offset, at)| {
                    cite::proof(|| {
                        evidence(format!(
                            "it got offset {offset}, which was accepted or rejected with success at {}",
                            seconds(at)
                        ))
                    })
                }),
            ));
        }
        // A read for another member may be in flight for a while.
        let has_waited = answer.max_wait? > pace?.round * 4
            && answer.partitions.values().all(|part| part.is_awaited && part.acquired.is_empty());
        let tenure = self.shares.tenures.get_mut(&(call.broker, key.clone())).filter(|tenure| {
            part.is_awaited
                && tenure.is_loaded
                && tenure.changed < call.sent
                && !ctx.rules(key.partition).cleanup.is_tiered
        })?;
        let end = bounds.map(|bounds| bounds.high_watermark).min()?;
        let end = if tenure.read_committed {
            last_stable_between(lineage.log(&replica.log), replica.horizons, Offset::ZERO, end).0
        } else {
            end
        };
        let withheld = tenure.withheld(call.sent, end);
        if has_waited {
            judge(SHARE_PROGRESS, withheld.map(|why| format!("it got nothing, but {why}")));
            return Some(());
        }

        // Other partitions can fill a response, but not all responses.
        let (why, (fetches, since)) = (withheld?, tenure.passed_over.unwrap_or((0, call.sent)));
        let starves = fetches > TURNS * answer.partitions.len() && call.sent.0 > since.0 + STARVING;
        tenure.passed_over = (!starves).then_some((fetches + 1, since));
        judge(
            SHARE_PROGRESS,
            starves.then(|| format!("{fetches} fetches since {} got nothing of it, but {why}", seconds(since))),
        );
        Some(())
    }

    pub(super) fn check_lag(&mut self, call: Call, key: &ShareKey, start: Offset, lag: i64) {
        let Some((states, set)) = self.shares.stored.get(key).zip(self.partitions.find(key.partition)) else { return };
        let ends = set.lineage.replicas.iter().filter_map(|replica| replica.past.bounds.since(call.sent)).flatten();
        let ends: LeanSet<_> = ends.map(|bounds| bounds.high_watermark.0).collect();
        let fits = |state: &StoredShare| {
            state.start == Some(start)
                && ends.contains(
                    &(lag + stored::settled(state).iter().map(|offsets| offsets.end - offsets.start).sum::<i64>()),
                )
        };
        self.findings.opportunity(SHARE_ANSWERS, 1);
        if !states.iter().rev().any(|write| fits(&write.state)) {
            let what = || {
                format!(
                    "share group {} was described with start {start} and lag {lag} in {}",
                    cite::group(&key.group),
                    self.ctx.partition_name(key.partition)
                )
            };
            self.findings.find(SHARE_ANSWERS, &self.ctx, None, Some(call.ended), || {
                vec![what(), "no stored state gives that".to_owned()]
            });
        }
    }

    /// A share group of the workload has these settings for the whole run.
    pub fn share_group_configured(&mut self, group: GroupId, duty: ShareDuty) {
        self.shares.duties.insert(group, duty);
    }

    /// The records that such a group still has to get. `None` if it is unknown where it has started.
    #[must_use]
    pub fn share_backlog(&self, key: &ShareKey) -> Option<Vec<Offset>> {
        let mut duty = *self.shares.duties.get(&key.group)?;
        duty.starts_at_beginning |= self
            .shares
            .sizes
            .get(&(key.group.clone(), key.partition.topic))
            .is_some_and(|size| key.partition.partition as usize >= *size);
        self.shares
            .consumed
            .get(key)
            .unwrap_or(&Consumption::default())
            .missing(&self.partitions.find(key.partition)?.lineage, duty)
    }

    /// The group has had the time to get all records of this partition.
    pub fn share_drained(&mut self, key: &ShareKey) {
        let Some(mut missing) = self.share_backlog(key) else { return self.findings.lacks_evidence(SHARE_SKIPPED) };
        let (consumed, limit) =
            (self.shares.consumed.entry(key.clone()).or_default(), self.shares.duties[&key.group].delivery_limit);
        let (count, is_done) =
            (|offset: &Offset| consumed.counts.get(offset).copied().unwrap_or(0), missing.is_empty());
        missing.retain(|offset| i64::from(count(offset)) + consumed.unanswered < limit.into());
        let are_first = consumed.first_settled().is_none_or(|first| missing.last() < Some(&first));
        let lines = |first: &Offset| {
            let group = cite::group(&key.group);
            let partition = self.ctx.partition_name(key.partition);
            let mut lines = vec![
                format!(
                    "share group {group} has neither accepted nor rejected offset {first} of {partition}, and its members no longer get it"
                ),
                format!(
                    "the last delivery count at that offset was {}, and the limit is {limit}; such records in this partition: {}",
                    count(first),
                    missing.len()
                ),
            ];
            if are_first && !self.shares.duties[group].starts_at_beginning {
                cite::symptom(Symptom::SkippedFirstRecords);
                lines.push(
                    "the group starts at the latest offset, and no earlier accept or reject here has succeeded"
                        .to_owned(),
                );
            }
            lines
        };
        let evidence = missing.first().map(|first| cite::proof(|| lines(first)));
        if is_done || evidence.is_some() {
            self.shares.ends.push((key.clone(), evidence));
        } else {
            self.findings.lacks_evidence(SHARE_SKIPPED);
        }
    }

    /// Decides the promises. They rest on the partition itself, on its stored state, and on the group's record that this state exists.
    pub(super) fn settle_shares(&mut self, reach: &Reach) {
        let Shares { consumed, ends, reset, .. } = std::mem::take(&mut self.shares);
        let deliveries = consumed.into_iter().flat_map(|(key, consumed)| {
            consumed.deliveries.into_iter().map(move |(at, evidence)| (SHARE_SETTLED, key.clone(), Some(at), evidence))
        });
        for (check, key, at, evidence) in
            deliveries.chain(ends.into_iter().map(|(key, evidence)| (SHARE_SKIPPED, key, None, evidence)))
        {
            let homes = [(CoordinatorKind::Share, key.to_string()), (CoordinatorKind::Group, key.group.to_string())];
            let homes = homes
                .iter()
                .filter_map(|(kind, name)| self.partitions.homes.get(&self.coordinator_losses.home(*kind, name)));
            let scopes: Vec<_> = homes.chain([&key.partition]).map(|id| Scope::Partition(*id)).collect();
            if reset.contains(&key.group) {
                self.findings.lacks_evidence(check);
                continue;
            }
            let reason = self.findings.case(check, &self.ctx, reach.of(&scopes, at.unwrap_or(self.latest)));
            evidence.into_iter().for_each(|lines| self.findings.find(check, &self.ctx, reason, at, || lines));
        }
    }
}
