//! What a coordinator may confirm: only what is committed in its own log.

use super::WhiteBox;
use crate::evidence::calls::Call;
use crate::evidence::cite;
use crate::evidence::grant::MarkerRequest;
use crate::findings::{Checked, ensure};
use broker_types::TransactionState::{CompleteAbort, CompleteCommit, Ongoing, PrepareAbort, PrepareCommit};
use broker_types::observation::{MemberChanged, TransactionChanged};
use broker_types::{CoordinatorKind, GroupId, MemberId, ProducerEpoch, ProducerId, TopicIdPartition, TransactionalId};
use std::fmt::Display;

type Session = (ProducerId, ProducerEpoch);

fn last_commit(fact: Option<&dyn Display>) -> String {
    fact.map_or("it had committed nothing about that".to_owned(), |fact| format!("its committed state was: {fact}"))
}

fn decision(commit: bool) -> &'static str {
    if commit { "commit" } else { "abort" }
}

impl WhiteBox {
    /// Checks that one of the sender's states during the request `allows` what it `did`.
    fn check_transaction(
        &self,
        call: Call,
        id: &TransactionalId,
        allows: &dyn Fn(&TransactionChanged) -> bool,
        did: &dyn Fn() -> String,
    ) -> Checked {
        let states = self.coordinators.descriptions.transaction_during(call, id)?;
        ensure(states.iter().any(|state| allows(state)), || [did(), last_commit(states.last().map(|last| last as _))])
    }

    pub(super) fn check_producer(&self, call: Call, id: &TransactionalId, (producer, epoch): Session) -> Checked {
        let allows = |state: &TransactionChanged| (state.producer, state.producer_epoch) == (producer, epoch);
        self.check_transaction(call, id, &allows, &|| format!("gave {id} the producer {producer} with epoch {epoch}"))
    }

    pub(super) fn check_in_transaction(
        &self,
        call: Call,
        id: &TransactionalId,
        (producer, epoch): Session,
        partition: Option<TopicIdPartition>,
    ) -> Checked {
        let allows = |state: &TransactionChanged| {
            (state.producer, state.producer_epoch, state.state) == (producer, epoch, Ongoing)
                && partition.is_none_or(|partition| state.partitions.contains(&partition))
        };
        self.check_transaction(call, id, &allows, &|| {
            format!("confirmed an open transaction of {id} in epoch {epoch}", id = cite::transactional_id(&id))
        })
    }

    pub(super) fn check_transaction_end(&self, call: Call, id: &TransactionalId, commit: bool) -> Checked {
        let decided = if commit { [PrepareCommit, CompleteCommit] } else { [PrepareAbort, CompleteAbort] };
        let did = || format!("confirmed the {} of {id}", decision(commit));
        self.check_transaction(call, id, &|state| decided.contains(&state.state), &did)
    }

    /// A coordinator that has completed a transaction sends none of its markers again, because they could end the next one.
    pub(super) fn check_decision(&self, call: Call, request: MarkerRequest) -> Checked {
        let MarkerRequest { producer, producer_epoch, coordinator_epoch, commit, .. } = request;
        let id = self.coordinator_losses.id_of(producer)?;
        // A request can wait for its connection until its coordinator has ended.
        if self.coordinators.descriptions.transaction_during(call, id)?.last()?.coordinator_epoch != coordinator_epoch {
            return None;
        }

        let needed = (producer, producer_epoch, if commit { PrepareCommit } else { PrepareAbort });
        let did = || format!("sent a marker for the {} of {id} in epoch {producer_epoch}", decision(commit));
        self.check_transaction(call, id, &|state| (state.producer, state.producer_epoch, state.state) == needed, &did)
    }

    pub(super) fn check_pending_offsets(&self, call: Call, group: &GroupId, producer: ProducerId) -> Checked {
        let home = self.partitions.homes.get(&self.coordinator_losses.home(CoordinatorKind::Group, group.as_str()))?;
        self.check_batch(call, *home, producer, false)
    }

    pub(super) fn check_membership(
        &self,
        call: Call,
        group: &GroupId,
        member: &MemberId,
        epoch: i32,
        partitions: &[TopicIdPartition],
    ) -> Checked {
        let states = self.coordinators.descriptions.member_during(call, group, member)?;
        let exists = |partition: &&TopicIdPartition| self.registrations.current(**partition).is_some();
        let allows = |state: &&MemberChanged| {
            state.epoch == epoch && partitions.iter().filter(exists).all(|partition| state.assigned.contains(partition))
        };
        ensure(states.iter().any(allows), || {
            [
                format!(
                    "confirmed the assignment of member {member} of group {group} in epoch {epoch}",
                    group = cite::group(&group)
                ),
                last_commit(states.last().map(|last| last as _)),
            ]
        })
    }
}
