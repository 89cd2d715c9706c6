//! `right-to-send`: each message that grants or confirms something, against the state of its sender.
//!
//! A wrong promise does harm only if a further fault follows at the right time. This check needs no such luck. A response can wait
//! behind others, so it is right if its sender had the right at any moment since the request was sent.

mod controller;
mod coordinators;
mod deleted;
mod replicas;

use super::WhiteBox;
use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::context::seconds;
use crate::evidence::grant::{Grant, LogEnd};
use crate::evidence::history::SimTime;
use crate::evidence::rule::Rule;
use crate::findings::Checked;
use crate::log_history::recent::Recent;
use crate::registry::RIGHT_TO_SEND;
use crate::verdict::about;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{BrokerEpoch, NodeId, Observation, Offset, ProducerId, ReplicaRole, TopicIdPartition};
use checker_histories::Proof;
use std::ops::Range;

/// The former states that no other check keeps.
#[derive(Clone, Debug, Default)]
pub(super) struct Past {
    /// The metadata log of each node; `None` while it is unknown.
    metadata_logs: LeanMap<NodeId, Recent<Option<LogEnd>>>,
    /// The longest of those.
    longest_logs: LeanMap<NodeId, LogEnd>,
    /// The committed epoch of each broker, and whether it is unfenced.
    sessions: LeanMap<NodeId, Recent<Option<(BrokerEpoch, bool)>>>,
    /// The broker epochs in the fetches of each follower to each leader.
    follower_epochs: LeanSet<(NodeId, NodeId, BrokerEpoch)>,
    producer_ids: Vec<Range<i64>>,
    /// Where a leader has appended the markers (`true`) and the other transactional batches of a producer.
    batches: LeanMap<(NodeId, TopicIdPartition, ProducerId, bool), Recent<Offset>>,
    /// See [`WhiteBox::deleted_log_reached`].
    deleted_ends: LeanMap<TopicIdPartition, LeanMap<NodeId, Offset>>,
}

impl WhiteBox {
    /// Checks a message that `call.broker` sends at `call.ended`. For a response, `call.sent` is the time of its request.
    pub fn granted(&mut self, call: Call, grant: &Grant) {
        let ((checked, partition), cited) = cite::during(|| self.check_grant(call, grant));
        if let Grant::Decision(request) = grant {
            self.coordinators.transactions.marker_sent(call.ended, *request);
        }

        let Some(result) = checked else { return };
        self.findings.opportunity(RIGHT_TO_SEND, 1);
        let (Err([did, but]), ctx) = (result, &self.ctx) else { return };
        self.findings.find(RIGHT_TO_SEND, ctx, None, Some(call.ended), || {
            cite::resume(cited);
            let sender = ctx.node_name(call.broker);
            let did = format!("{sender} {did} at {}", seconds(call.ended));
            let proof = match partition {
                Some(id) => about(ctx, id, None, vec![format!("{}: {did}", ctx.partition_name(id)), but]),
                None => vec![did, but].into(),
            };
            Proof { by: Some(sender), ..proof }
        });
    }

    /// Also returns the log that the message is about.
    fn check_grant(&mut self, call: Call, grant: &Grant) -> (Checked, Option<TopicIdPartition>) {
        let metadata = Some(TopicIdPartition::METADATA);
        match *grant {
            Grant::Position { partition, end, .. } if self.past.deleted_ends.contains_key(&partition) => {
                (self.check_deleted_position(call.broker, partition, end), Some(partition))
            }
            Grant::Write { partition, base, is_committed } if self.past.deleted_ends.contains_key(&partition) => {
                (self.check_deleted_write(call.broker, partition, base, is_committed), Some(partition))
            }

            Grant::Position { partition, to, leader_epoch, end, synced } => {
                (self.check_position(call.broker, partition, (to, leader_epoch), end, synced), Some(partition))
            }
            Grant::Vote { epoch, candidate, log, is_pre_vote } => {
                (self.check_vote(call, epoch, candidate, log, is_pre_vote), metadata)
            }
            Grant::QuorumLeadership { epoch } => (self.check_quorum_leadership(call.broker, epoch), metadata),
            Grant::Isr { partition, leader, from, to, ref isr } => {
                (self.check_isr_change(partition, leader, [from, to], isr), Some(partition))
            }
            Grant::FollowerEpoch { to, epoch } => {
                self.past.follower_epochs.insert((call.broker, to, epoch));
                (None, None)
            }
            Grant::ProposedMembers { partition, from, ref members } => {
                (self.check_joining_epochs(call.broker, partition, from, members), Some(partition))
            }
            Grant::Session { broker, epoch, is_unfenced } => {
                (self.check_broker_session(call, broker, epoch, is_unfenced), None)
            }
            Grant::ProducerIds(ref block) => (self.check_producer_ids(block), None),

            _ if !self.ctx.requires(Rule::BrokersAnswerAfterCommits) => (None, None),
            Grant::Write { partition, base, is_committed } => {
                (self.check_write(call, partition, base, is_committed), Some(partition))
            }
            Grant::Marker { partition, producer } => {
                (self.check_batch(call, partition, producer, true), Some(partition))
            }
            Grant::PendingOffsets { ref group, producer } => (self.check_pending_offsets(call, group, producer), None),
            Grant::Producer { ref id, producer, epoch } => (self.check_producer(call, id, (producer, epoch)), None),
            Grant::InTransaction { ref id, producer, epoch, partition } => {
                (self.check_in_transaction(call, id, (producer, epoch), partition), partition)
            }
            Grant::TransactionEnd { ref id, commit } => (self.check_transaction_end(call, id, commit), None),
            Grant::Decision(request) => (self.check_decision(call, request), Some(request.partition)),
            Grant::Membership { ref group, ref member, epoch, ref partitions } => {
                (self.check_membership(call, group, member, epoch, partitions), None)
            }
        }
    }

    /// Call this after the lineage has got the fact.
    pub(super) fn remember_for_grants(&mut self, at: SimTime, node: NodeId, fact: &Observation) {
        let mut session = |broker, state| self.past.sessions.entry(broker).or_default().push(at, Some(state));
        match fact {
            Observation::BrokerRegistered(fact) => session(fact.broker, (fact.broker_epoch, false)),
            Observation::BrokerUnfenced(fact) => session(fact.broker, (fact.broker_epoch, true)),
            Observation::BrokerFenced(fact) => session(fact.broker, (fact.broker_epoch, false)),
            Observation::Appended(batch) if batch.is_transactional && batch.role == ReplicaRole::Leader => {
                let Some(producer) = batch.producer else { return };
                let key = (node, batch.partition, producer.id, batch.is_control);
                self.past.batches.entry(key).or_default().push(at, batch.last);
            }
            Observation::HighWatermark(_) => {}
            _ if fact.partition() == Some(TopicIdPartition::METADATA) => {
                let log = self.partitions.get(TopicIdPartition::METADATA).log_of(node);
                let end = log.and_then(|log| Some((log.written_in(log.end() + -1)?, log.end())));
                self.past.metadata_logs.entry(node).or_default().push(at, end);
                let longest = end.max(self.past.longest_logs.get(&node).copied());
                self.past.longest_logs.extend(longest.map(|longest| (node, longest)));
            }
            _ => {}
        }
    }
}
