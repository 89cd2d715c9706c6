//! Answers of coordinators that are wrong by themselves, even if no fault follows that turns them into a loss.

use crate::evidence::calls::{Call, CoordinatorAnswer};
use crate::evidence::cite;
use crate::evidence::context::{Context, seconds};
use crate::evidence::history::SimTime;
use crate::findings::{Findings, Source};
use crate::registry::COORDINATOR_ANSWER;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::TransactionChanged;
use broker_types::{ErrorCode, GroupId, NodeId, Observation, ProducerEpoch, ProducerId, TransactionState};

#[derive(Clone, Debug, Default)]
pub(crate) struct CoordinatorAnswers {
    /// When each node last reported that an offset of a group was replicated.
    commits: LeanMap<(NodeId, GroupId), SimTime>,
    /// The epochs in which each producer has sent EndTxn. The requests of a producer that is missing here may be unknown.
    ends: LeanMap<ProducerId, LeanSet<ProducerEpoch>>,
    /// The open transactions of each node.
    open: LeanMap<(NodeId, ProducerId), ProducerEpoch>,
}

impl CoordinatorAnswers {
    pub(crate) fn end_requested(&mut self, producer: ProducerId, epoch: ProducerEpoch) {
        self.ends.entry(producer).or_default().insert(epoch);
    }

    pub(crate) fn observe(&mut self, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        match fact {
            Observation::OffsetCommitted(fact) => {
                self.commits.insert((source.node, fact.group.clone()), source.at);
            }
            Observation::TransactionChanged(fact) => self.transaction_changed(source, out, fact),
            // After an unclean election, the loaded state need not follow from the last one.
            Observation::CoordinatorLoaded(_) => self.open.retain(|(node, _), _| *node != source.node),
            _ => {}
        }
    }

    /// A coordinator that aborts a transaction by itself fences the producer. Otherwise, its further records begin another one.
    fn transaction_changed(&mut self, source: Source<'_>, out: &mut Findings, fact: &TransactionChanged) {
        let (key, epoch) = ((source.node, fact.producer), fact.producer_epoch);
        if fact.state == TransactionState::Ongoing {
            self.open.insert(key, epoch);
            return;
        }
        let Some(open) = self.open.remove(&key).filter(|_| fact.state == TransactionState::PrepareAbort) else {
            return;
        };
        out.opportunity(COORDINATOR_ANSWER, 1);
        if open == epoch && self.ends.get(&fact.producer).is_some_and(|ends| !ends.contains(&epoch)) {
            out.violation(COORDINATOR_ANSWER, source, || {
                let (node, at) = (source.name(), source.time());
                vec![
                    format!(
                        "{node} aborted the transaction of {} at {at}, and kept epoch {epoch}",
                        fact.transactional_id
                    ),
                    "the producer had not sent EndTxn in that epoch, so it must be fenced".to_owned(),
                ]
            });
        }
    }

    pub(crate) fn check(&self, ctx: &Context, out: &mut Findings, call: Call, answer: &CoordinatorAnswer) {
        out.opportunity(COORDINATOR_ANSWER, 1);
        let (what, wrong) = match answer {
            CoordinatorAnswer::Committed { group }
                if self.commits.get(&(call.broker, group.clone())).is_none_or(|at| *at < call.sent) =>
            {
                (
                    format!("accepted a commit of group {group}"),
                    "no offset of the group was replicated since the request",
                )
            }
            CoordinatorAnswer::Joined { group, member, error: ErrorCode::FencedMemberEpoch } => {
                (format!("fenced member {member} of group {group}"), "a member may always join with epoch 0")
            }
            CoordinatorAnswer::Ended { producer, epoch, next } if epoch.0.checked_add(1) != Some(next.0) => (
                format!("ended the transaction of producer {producer} in epoch {epoch}, and returned epoch {next}"),
                "the end of a transaction increases its epoch by one",
            ),
            _ => return,
        };
        out.find(COORDINATOR_ANSWER, ctx, None, Some(call.ended), || {
            if let CoordinatorAnswer::Committed { group } | CoordinatorAnswer::Joined { group, .. } = answer {
                cite::group(group);
            }
            vec![format!("{} {what} at {}", ctx.node_name(call.broker), seconds(call.ended)), wrong.to_owned()]
        });
    }
}
