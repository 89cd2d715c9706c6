//! Compares answers with what the answering node reported while it had the request. Deposed leaders and lost records
//! therefore need no excuse.

mod replica;

use super::coordinators::descriptions::Coordinators;
use super::replication::partitions::Partitions;
use crate::evidence::answer::{Answer, DescribedPartition};
use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::findings::{Checked, Findings, ensure};
use crate::registry::{AUTHORIZATION, DESCRIBED_STATE, LOG_ANSWERS, QUOTAS, REQUEST_RULES};
use crate::verdict::{CheckResult, about};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::PartitionChanged;
use broker_types::{LeaderEpoch, NodeId, Observation, TopicIdPartition};
use checker_histories::Proof;
use replica::Asked;

/// A new client may use the quota of Kafka's 11 samples at once.
const QUOTA_WINDOW_MS: u128 = 11_000;
/// A broker's clock may drift, but not to this multiple of the real speed.
const FASTEST_CLOCK: u128 = 2;

#[derive(Clone, Debug, Default)]
pub(crate) struct Queries {
    registrations: LeanMap<(TopicIdPartition, LeaderEpoch), Vec<PartitionChanged>>,
    /// Nodes whose replicas and coordinators end before their connections close.
    stopping: LeanSet<NodeId>,
    /// The voters that leaders have written to the metadata log.
    recorded_voters: LeanSet<LeanSet<NodeId>>,
}

impl Queries {
    pub(crate) fn observe(&mut self, at: SimTime, node: NodeId, sets: &mut Partitions, fact: &Observation) {
        let partition = match fact {
            Observation::PartitionChanged(fact) => {
                return self.registrations.entry((fact.partition, fact.leader_epoch)).or_default().push(fact.clone());
            }
            Observation::QuorumVoters(fact) => {
                self.recorded_voters.insert(fact.ids().into_iter().collect());
                None
            }
            Observation::QuorumLeader(_) | Observation::QuorumFollower(_) => Some(TopicIdPartition::METADATA),
            // Its replicas stop before its connections close.
            Observation::BrokerShuttingDown(fact) => return sets.stop_replicas(at, |of, _| of == fact.broker),
            Observation::LogDirFailed(_) => return self.node_stopping(at, node, sets),
            Observation::TopicDeleted(fact) => return sets.stop_replicas(at, |_, of| of.topic == fact.topic),
            Observation::ReplicaRemoved(_) | Observation::ReplicaOffline(_) | Observation::ReplicaDamaged(_) => {
                return sets.stop_replicas(at, |of, id| (of, Some(id)) == (node, fact.partition()));
            }
            Observation::Acknowledged(_) | Observation::ReplicaPlaced(_) => None,
            _ => fact.partition(),
        };
        if let Some(replica) = partition.and_then(|partition| sets.get(partition).lineage.find_mut(node)) {
            replica.note(at, fact);
            if self.stopping.contains(&node) {
                replica.stop(at);
            }
        }
    }

    pub(crate) fn node_stopping(&mut self, at: SimTime, node: NodeId, sets: &mut Partitions) {
        self.stopping.insert(node);
        sets.stop_replicas(at, |of, _| of == node);
    }

    pub(crate) fn node_down(&mut self, at: SimTime, node: NodeId, sets: &mut Partitions) {
        self.stopping.remove(&node);
        sets.stop_replicas(at, |of, _| of == node);
    }

    pub(crate) fn check(
        &self,
        ctx: &Context,
        out: &mut Findings,
        sets: &Partitions,
        coordinators: &Coordinators,
        call: Call,
        answer: &Answer,
    ) {
        if let Answer::Sequence { requests, difference } = answer {
            return check_sequence(ctx, call, requests, difference.as_deref(), out);
        }
        let (check, partition) = match answer {
            Answer::Log(answer) => (LOG_ANSWERS, Some(answer.partition)),
            Answer::Bounds { partition, .. }
            | Answer::OutOfRange { partition, .. }
            | Answer::Producers { partition, .. } => (LOG_ANSWERS, Some(*partition)),
            Answer::Partition(answer) => (DESCRIBED_STATE, Some(answer.partition)),
            Answer::Prescribed { .. } => (REQUEST_RULES, None),
            Answer::Access { .. } => (AUTHORIZATION, None),
            Answer::Throttled { .. } | Answer::ReadBack { .. } => (QUOTAS, None),
            _ => (DESCRIBED_STATE, None),
        };
        if check == LOG_ANSWERS && !ctx.requires(Rule::OffsetsFollowFromBothTiers) {
            return out.lacks_evidence(check);
        }
        if check == REQUEST_RULES && !ctx.requires(Rule::AnswersOfKafka4) {
            return out.lacks_evidence(check);
        }
        let (result, cited) = cite::during(|| self.compare(ctx, sets, coordinators, call, answer));
        let Some(result) = result else {
            let replica = partition.and_then(|partition| sets.find(partition)?.lineage.find(call.broker));
            if check == LOG_ANSWERS && replica.is_some_and(|replica| replica.past.bounds.since(call.sent).is_none()) {
                out.lacks_evidence(check);
            }
            return;
        };
        out.opportunity(check, 1);
        let Err([what, why]) = result else { return };
        out.find(check, ctx, None, Some(call.ended), || {
            cite::resume(cited);
            if let Answer::Prescribed { expected, found, .. } = answer {
                cite::error_name(expected);
                cite::quote(found);
            }
            let what = format!("{} returned {what} at {}", ctx.node_name(call.broker), seconds(call.ended));
            match partition {
                Some(id) => about(ctx, id, None, vec![format!("{}: {what}", ctx.partition_name(id)), why]),
                None => vec![what, why].into(),
            }
        });
    }

    fn compare(
        &self,
        ctx: &Context,
        sets: &Partitions,
        coordinators: &Coordinators,
        call: Call,
        answer: &Answer,
    ) -> Checked {
        let asked = |node, partition| {
            let lineage = &sets.find(partition)?.lineage;
            Some(Asked { lineage, replica: lineage.find(node)? })
        };
        let replica = |partition| asked(call.broker, partition);
        match answer {
            Answer::Log(answer) => replica(answer.partition)?.check_offset(ctx, call, answer),
            Answer::Bounds { partition, log_start, high_watermark } => {
                replica(*partition)?.check_bounds(ctx, call, *log_start, *high_watermark)
            }
            Answer::Producers { partition, producers } => replica(*partition)?.check_producers(ctx, call, producers),
            Answer::OutOfRange { partition, offset } => replica(*partition)?.check_out_of_range(call, *offset),
            Answer::Partition(described) => self.check_partition(ctx, described),
            Answer::Quorum { leader, voters, .. }
                if !self.recorded_voters.contains(&voters.iter().copied().collect::<LeanSet<_>>())
                    && (!voters.iter().eq(&ctx.voters) || !voters.contains(leader)) =>
            {
                Some(Err([
                    format!("the voters {voters:?} with leader {leader}"),
                    format!("the voters are {:?}", ctx.voters),
                ]))
            }
            Answer::Quorum { leader, epoch, high_watermark, .. } => {
                asked(*leader, TopicIdPartition::METADATA)?.check_quorum(call, *leader, *epoch, *high_watermark)
            }
            Answer::Group { group, is_classic, found } => {
                coordinators.check_group(call, group, *is_classic, found.as_ref())
            }
            Answer::Groups(_) | Answer::Transactions(_) if self.stopping.contains(&call.broker) => None,
            Answer::Groups(listed) => coordinators.check_groups(call, listed),
            Answer::Transaction { id, found } => {
                let found = found.as_ref().map(|(producer, epoch, state)| (*producer, Some(*epoch), state.as_str()));
                let result = coordinators.check_transaction(call, id, found);
                match found {
                    // Apache Kafka raises the epoch in memory, and keeps it if the abort cannot be written.
                    Some((producer, Some(epoch), state @ "Ongoing"))
                        if matches!(result, Some(Err(_))) && !ctx.requires(Rule::FencingAwaitsItsLog) =>
                    {
                        let former = broker_types::ProducerEpoch(epoch.0.saturating_sub(1));
                        let fenced = coordinators.check_transaction(call, id, Some((producer, Some(former), state)));
                        fenced.filter(Result::is_ok).or(result)
                    }
                    _ => result,
                }
            }
            Answer::Transactions(listed) => coordinators.check_transactions(call, listed),
            Answer::Access { principal, request, has_right, was_denied } => ensure(has_right != was_denied, || {
                let (what, right) = if *was_denied { ("a denial", "has the") } else { ("an answer", "has no") };
                [format!("{what} to {request} of {principal}"), format!("{principal} {right} right to it")]
            }),
            Answer::Throttled { principal, quota, bytes, took } => {
                let allowed = u128::from(*quota) * (took.as_millis() * FASTEST_CLOCK + QUOTA_WINDOW_MS) / 1000;
                ensure(u128::from(*bytes) <= allowed, || {
                    let sent = format!("answers to {bytes} bytes of {principal} within {:.3} s", took.as_secs_f64());
                    [sent, format!("its quota of {quota} bytes per second allows {allowed} in that time")]
                })
            }
            Answer::ReadBack { principal, acknowledged, read } => ensure(read >= acknowledged, || {
                [format!("{read} records to {principal}"), format!("it had acknowledged {acknowledged}")]
            }),
            Answer::Sequence { .. } => None,
            Answer::Prescribed { request, expected, found } => {
                ensure(expected == found, || [format!("{found} for {request}"), format!("expected {expected}")])
            }
        }
    }

    /// A broker's metadata may be old, so any registration counts.
    fn check_partition(&self, ctx: &Context, described: &DescribedPartition) -> Checked {
        let DescribedPartition { partition, leader, leader_epoch, replicas, isr, eligible } = described;
        let counts = |node: &&NodeId| replicas.contains(node) || ctx.requires(Rule::OnlyReplicasAreEligible);
        let is_committed = self.registrations.get(&(*partition, *leader_epoch)).into_iter().flatten().any(|known| {
            (leader.is_none() || *leader == known.leader)
                && *known.replicas == **replicas
                && *known.isr == **isr
                && eligible.as_ref().is_none_or(|eligible| known.elr.iter().eq(eligible.iter().filter(counts)))
        });
        ensure(is_committed, || {
            let what =
                format!("leader {leader:?}, replicas {replicas:?}, ISR {isr:?} and eligible replicas {eligible:?}");
            [what, format!("no registration of leader epoch {} has them", leader_epoch.0)]
        })
    }
}

/// Checks the results of sequences of requests in a run whose nodes report nothing.
#[must_use]
pub fn check_sequences(ended: &[(Call, Answer)], ctx: &Context) -> Option<CheckResult> {
    let mut out = Findings::of(REQUEST_RULES.evidence);
    for (call, answer) in ended {
        if let Answer::Sequence { requests, difference } = answer {
            check_sequence(ctx, *call, requests, difference.as_deref(), &mut out);
        }
    }
    out.into_results().into_iter().find(|result| result.id == REQUEST_RULES.id)
}

/// The evidence of a failed sequence is the difference, followed by the numbered requests.
fn check_sequence(ctx: &Context, call: Call, requests: &[String], difference: Option<&str>, out: &mut Findings) {
    out.opportunity(REQUEST_RULES, 1);
    let Some(difference) = difference else { return };
    out.find(REQUEST_RULES, ctx, None, Some(call.ended), || {
        let numbered = (1..).zip(requests).map(|(number, request)| format!("{number}. {}", cite::quote(request)));
        let lines = [format!("after these requests, {}", cite::quote(difference))].into_iter().chain(numbered);
        Proof::from(Vec::from_iter(lines))
    });
}
