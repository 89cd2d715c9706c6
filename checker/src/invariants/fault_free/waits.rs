//! How long an undisturbed cluster may take, in rounds of [`Pace`](crate::Pace).

use super::{Calm, Case, between, has_settled};
use crate::evidence::cite;
use crate::evidence::context::seconds;
use crate::evidence::history::SimTime;
use crate::evidence::reply::Work;
use crate::findings::{Findings, Source};
use crate::registry::PROMPT_ANSWER;
use broker_types::lean::LeanMap;
use broker_types::observation::BecameLeader;
use broker_types::{NodeId, Observation, Offset, TopicIdPartition};
use std::collections::VecDeque;
use std::time::Duration;

/// The request itself, and one for a task that waits for its own disk.
const LOCAL_ROUNDS: u32 = 2;
/// Also the fetch that is on its way, the one that takes the record, and the one that acknowledges it.
const COMMIT_ROUNDS: u32 = LOCAL_ROUNDS + 3;
/// The markers and the last record of the former transaction, the addition to the new one, and the record itself.
const CHAIN_ROUNDS: u32 = 4 * COMMIT_ROUNDS;
/// How many appends, and how many moves of each high watermark, are remembered.
const APPENDS: usize = 4096;
const MOVES: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct Traffic {
    /// The latest appends of all nodes, each with the bytes before it.
    appends: VecDeque<(SimTime, u64)>,
    bytes: u64,
    watermarks: LeanMap<(TopicIdPartition, NodeId), VecDeque<(SimTime, Offset)>>,
}

fn remember<T>(recent: &mut VecDeque<T>, most: usize, new: T) {
    if recent.len() == most {
        recent.pop_front();
    }
    recent.push_back(new);
}

impl Traffic {
    pub(super) fn observe(&mut self, source: Source<'_>, fact: &Observation) {
        match fact {
            Observation::Appended(fact) => {
                remember(&mut self.appends, APPENDS, (source.at, self.bytes));
                self.bytes += u64::from(fact.size);
                // After a loss, the former high watermarks say nothing about the new records at their offsets.
                if let Some(moves) = self.watermarks.get_mut(&(fact.partition, source.node)) {
                    while moves.pop_back_if(|(_, offset)| *offset > fact.base).is_some() {}
                }
            }
            Observation::HighWatermark(fact) if fact.partition != TopicIdPartition::METADATA => {
                let moves = self.watermarks.entry((fact.partition, source.node)).or_default();
                while moves.pop_back_if(|(_, offset)| *offset > fact.high_watermark).is_some() {}
                remember(moves, MOVES, (source.at, fact.high_watermark));
            }
            _ => {}
        }
    }

    fn bytes_since(&self, time: SimTime) -> u64 {
        match self.appends.partition_point(|(at, _)| *at < time) {
            0 => self.bytes,
            first => self.appends.get(first).map_or(0, |(_, before)| self.bytes - before),
        }
    }

    /// When a replica's high watermark reached `end`, at the latest.
    fn committed(&self, partition: TopicIdPartition, node: NodeId, end: Offset) -> Option<SimTime> {
        self.watermarks.get(&(partition, node))?.iter().find(|(_, offset)| *offset >= end).map(|(at, _)| *at)
    }
}

impl Calm {
    /// `None` if the pace of the run does not limit this reply.
    pub(super) fn longest_wait(&self, Case { ctx, call, reply, .. }: Case<'_>) -> Option<Duration> {
        let pace = ctx.pace?;
        let (rounds, queued) = match reply.work {
            Work::Local | Work::Fetch(_) => (LOCAL_ROUNDS, 0),
            Work::Commit if pace.replicates_at_once => (COMMIT_ROUNDS, self.traffic.bytes_since(call.sent)),
            Work::Chain if pace.replicates_at_once => (CHAIN_ROUNDS, self.traffic.bytes_since(call.sent)),
            _ => return None,
        };
        // A disk writes a byte in a nanosecond.
        let kibibytes = u32::try_from((reply.bytes + queued).div_ceil(1024)).ok()?;
        let transfer = (ctx.patience?.per_mebibyte / 1024 + Duration::from_micros(1)) * kibibytes;
        // Local records wait for the reads of the store in the same fetch.
        let reads_store = reply.wanted.iter().any(|wanted| self.is_in_store(wanted.partition, wanted.position));
        Some(pace.round * rounds + transfer + pace.store_wait * u32::from(reads_store))
    }

    pub(super) fn check_wait(&self, case: Case<'_>, out: &mut Findings) {
        let Case { ctx, call, reply, .. } = case;
        let Some(limit) = self.is_steady(case).then(|| self.longest_wait(case)).flatten() else { return };
        let began = match &reply.work {
            Work::Fetch(ends) => {
                let local = ends.iter().filter(|(partition, range)| !self.is_in_store(*partition, range.start));
                let times =
                    local.filter_map(|(partition, range)| self.traffic.committed(*partition, call.broker, range.end));
                let Some(committed) = times.min() else { return };
                committed.max(reply.began)
            }
            _ if reply.results.iter().any(|(about, _)| self.tiered(case, about).is_some()) => return,
            _ => reply.began,
        };
        out.opportunity(PROMPT_ANSWER, 1);
        if between(began, call.ended) > limit {
            out.find(PROMPT_ANSWER, ctx, None, Some(call.ended), || {
                let partition = reply.results.iter().find_map(|(about, _)| case.partition(about));
                cite::with(|facts| facts.api = Some(reply.api.to_string()));
                let answered = if reply.is_answered { "answered" } else { "had not answered" };
                let subject = partition.map(|id| format!(" on {}", ctx.partition_name(id))).unwrap_or_default();
                self.too_slow(
                    &format!("{} {answered} {}{subject}", ctx.node_name(call.broker), reply.api),
                    began,
                    call.ended,
                    limit,
                )
            });
        }
    }

    /// A broker has to fetch the registration, and may have to create the logs of all partitions that came with it.
    pub(super) fn check_new_leader(&self, source: Source<'_>, out: &mut Findings, fact: &BecameLeader) {
        let ctx = source.ctx;
        let Some((known, pace)) = self.partitions.get(&fact.partition).zip(ctx.pace.filter(|pace| pace.has_slack))
        else {
            return;
        };
        if known.registration.leader_epoch != fact.leader_epoch || !self.is_calm(ctx, known.registered, Duration::ZERO)
        {
            return;
        }
        out.opportunity(PROMPT_ANSWER, 1);
        let limit = |partitions: usize| pace.round * (CHAIN_ROUNDS + LOCAL_ROUNDS * partitions as u32);
        let recent =
            || self.partitions.values().filter(|other| !has_settled(ctx, other.changed, known.registered)).count();
        let took = between(known.registered, source.at);
        if took > limit(0) && took > limit(recent()) {
            let what = || format!("{} took the lead of {}", source.name(), source.partition(fact.partition));
            out.violation(PROMPT_ANSWER, source, || {
                self.too_slow(&what(), known.registered, source.at, limit(recent()))
            });
        }
    }

    fn too_slow(&self, what: &str, began: SimTime, ended: SimTime, limit: Duration) -> Vec<String> {
        vec![
            format!("{what} at {}, {:.3} s after it could begin", seconds(ended), between(began, ended).as_secs_f64()),
            format!("the network and the disks need at most {:.3} s for that", limit.as_secs_f64()),
            self.since(),
        ]
    }
}
