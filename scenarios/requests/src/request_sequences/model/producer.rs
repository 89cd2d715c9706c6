//! One transactional id: the epochs of its client, and its state at the coordinator.

use super::super::operations::Epoch;
use super::super::steps::{DescribedProducer, Identity, Reply, Success, Target, Transactor};
use super::{Checked, Required, Timing};
use broker_types::MonoTime;
use broker_types::lean::LeanSet;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Producer {
    /// The identities that the client has received, oldest first.
    identities: Vec<Identity>,
    bumps_epoch: bool,
    /// The identity that the coordinator accepts. An abort by the coordinator gives it an epoch that no client has.
    valid: Option<Identity>,
    /// When the open transaction began.
    pub(super) began: Option<MonoTime>,
    added: LeanSet<Target>,
    /// Whether the last transaction committed; `None` after InitProducerId.
    last_outcome: Option<bool>,
    /// Since the last snapshot, a timeout or an InitProducerId may have fenced the client.
    may_be_fenced: bool,
    /// The last step has ended the transaction.
    must_be_closed: bool,
}

impl Producer {
    /// The client with one of its epochs; `None` if it has no such epoch.
    pub(super) fn transactor(&self, producer: usize, epoch: Epoch) -> Option<Transactor> {
        let identity = *self.identities.iter().nth_back(usize::from(epoch == Epoch::Previous))?;
        Some(Transactor { producer, identity, bumps_epoch: self.bumps_epoch })
    }

    pub(super) fn admits(&self, identity: Identity) -> Required {
        if self.valid == Some(identity) { Required::Success } else { Required::Error("its producer is fenced") }
    }

    pub(super) fn admits_write(&self, transactor: Transactor, target: Target) -> Required {
        if transactor.bumps_epoch || self.added.contains(&target) {
            self.admits(transactor.identity)
        } else {
            Required::Error("its transaction has not added the partition")
        }
    }

    pub(super) fn add(&mut self, target: Target, now: MonoTime) {
        self.began.get_or_insert(now);
        self.added.insert(target);
        self.must_be_closed = false;
    }

    /// A coordinator may keep the partitions of a deleted topic in a transaction, or drop them.
    pub(super) fn forget_partitions(&mut self) {
        self.added.retain(|target| *target == Target::Group);
    }

    pub(super) fn init(
        &mut self,
        claim: Option<Identity>,
        bumps_epoch: bool,
        reply: &Reply,
        timing: Timing,
    ) -> Checked {
        // The abort of an open transaction takes an epoch, which can fence the claim that caused it.
        Required::success_if(claim.is_none() || claim == self.valid && self.began.is_none()).check(reply, timing)?;
        // With an error, the request may still have aborted the transaction.
        self.may_be_fenced = true;
        let Ok(Success::Identity(identity)) = *reply else { return Ok(()) };

        let is_retry = claim.is_some() && claim != self.valid && Some(identity) == self.valid && self.began.is_none();
        let is_new = self.valid.is_none_or(|valid| identity.id != valid.id || identity.epoch > valid.epoch);
        if !is_new && !is_retry {
            return Err(format!("{identity} was given out again"));
        }
        self.close(None);
        self.accept(identity);
        self.bumps_epoch = bumps_epoch;
        Ok(())
    }

    /// Returns whether the request has ended the open transaction.
    pub(super) fn end(
        &mut self,
        transactor: Transactor,
        commit: bool,
        reply: &Reply,
        timing: Timing,
    ) -> Result<bool, String> {
        let is_valid = self.valid == Some(transactor.identity);
        let is_open = self.began.is_some();
        let is_empty_abort = is_valid && transactor.bumps_epoch && !commit;
        let required = if is_open || is_empty_abort {
            self.admits(transactor.identity)
        } else if self.last_outcome == Some(commit) || timing.overlaps {
            // A retry. With another request in flight, a write that failed may also have begun a transaction.
            Required::Either
        } else {
            Required::Error("no transaction is open or has ended that way")
        };
        required.check(reply, timing)?;
        if reply.is_err() || !is_valid {
            return Ok(false);
        }

        self.close(Some(commit));
        if let Ok(Success::Identity(next)) = *reply {
            if next.id == transactor.identity.id && next.epoch <= transactor.identity.epoch {
                return Err(format!("the next transaction of {} got {next}", transactor.identity));
            }
            self.accept(next);
        }
        Ok(true)
    }

    pub(super) fn time_out(&mut self) {
        if self.began.is_some() {
            self.close(Some(false));
            self.may_be_fenced = true;
        }
    }

    /// Returns whether the coordinator has aborted the open transaction.
    pub(super) fn compare(&mut self, described: Option<&DescribedProducer>, timing: Timing) -> Result<bool, String> {
        let may_be_fenced = std::mem::take(&mut self.may_be_fenced);
        let must_be_closed = std::mem::take(&mut self.must_be_closed);
        let Some(described) = described else {
            return if self.valid.is_some() { Err("the coordinator does not know it".to_owned()) } else { Ok(false) };
        };
        if let Some(valid) = self.valid.filter(|valid| *valid != described.identity)
            && (!may_be_fenced || described.identity < valid)
        {
            return Err(format!("the coordinator has {} in place of {valid}", described.identity));
        }
        let is_fenced = self.valid.replace(described.identity) != Some(described.identity);

        match &described.open {
            Some(_) if must_be_closed && !timing.overlaps => Err("its transaction is still open".to_owned()),
            Some(added) => {
                if let Some(missing) = self.added.iter().find(|target| !added.contains(*target)) {
                    return Err(format!("its open transaction lacks {missing:?}"));
                }
                // With KIP-890, a leader adds the partition even if it then refuses the batch.
                self.began.get_or_insert(timing.sent);
                self.added.clone_from(added);
                Ok(false)
            }
            None if self.began.is_none() => Ok(false),
            None if is_fenced => {
                self.close(Some(false));
                self.must_be_closed = false;
                Ok(true)
            }
            None => Err("its transaction has ended without a reason".to_owned()),
        }
    }

    fn close(&mut self, outcome: Option<bool>) {
        self.began = None;
        self.added.clear();
        self.last_outcome = outcome;
        self.must_be_closed = true;
    }

    fn accept(&mut self, identity: Identity) {
        self.valid = Some(identity);
        if self.identities.last() != Some(&identity) {
            self.identities.push(identity);
        }
    }
}
