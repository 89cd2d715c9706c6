//! The state that a sequence's requests must lead to, by Kafka's rules.
//!
//! The model predicts whether a request succeeds, and what it changes. It does not predict error codes: any error must
//! leave the state as it was. Where Kafka's rules permit both results, the model follows the response.

mod assignment;
mod group;
mod log;
mod planning;
mod producer;

#[cfg(test)]
mod tests;

pub(super) use group::Participant;

use super::operations::{Event, PARTITIONS, PRODUCERS, Protocol};
use super::steps::{Batch, Identity, OffsetCommit, Reply, Snapshot, Step, Success, Target, Transactor, describe};
use broker_types::{ErrorCode, MonoTime};
use group::Group;
use log::{Log, Place};
use producer::Producer;
use std::time::Duration;

/// How a response or a snapshot contradicts the model.
pub(super) type Checked = Result<(), String>;

/// The settings of the cluster on which results depend.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Rules {
    /// The cluster has transaction version 2 (KIP-890).
    pub(super) can_bump_epochs: bool,
    /// `transaction.partition.verification.enable`.
    pub(super) verifies_partitions: bool,
    /// Consumer groups have patterns and Kafka's assignors, so the spread of their partitions is prescribed.
    pub(super) spreads_partitions: bool,
    /// A setting limits the size or the protocols of groups.
    pub(super) limits_groups: bool,
    /// Other clients delete topics, and each deletion makes the coordinator remove its unused groups.
    pub(super) removes_unused_groups: bool,
    /// `offset.metadata.max.bytes`.
    pub(super) max_metadata_bytes: usize,
    /// The shortest session timeout of any protocol.
    pub(super) session: Duration,
    pub(super) transaction_timeout: Duration,
}

/// When a step ran.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Timing {
    pub(super) sent: MonoTime,
    pub(super) returned: MonoTime,
    /// Another request was in flight, which is a valid reason for an error.
    pub(super) overlaps: bool,
}

/// The result that Kafka's rules require of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Required {
    Success,
    /// The text is the reason.
    Error(&'static str),
    Either,
}

impl Required {
    fn success_if(is_due: bool) -> Self {
        if is_due { Required::Success } else { Required::Either }
    }

    /// The requirement for a request that must meet two conditions.
    fn and(self, other: Required) -> Self {
        match (self, other) {
            (Required::Error(_), _) | (_, Required::Success) => self,
            _ => other,
        }
    }

    fn check(self, reply: &Reply, timing: Timing) -> Checked {
        match (self, reply) {
            (Required::Success, Err(error)) if !timing.overlaps => {
                Err(format!("a valid request failed with {}", error.name()))
            }
            (Required::Error(reason), Ok(_)) => Err(format!("a request succeeded although {reason}")),
            _ => Ok(()),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Model {
    rules: Rules,
    logs: [Log; PARTITIONS],
    /// The number of partitions of the topic.
    partitions: i32,
    /// The producer without a transactional id.
    idempotent: Identity,
    producers: [Producer; PRODUCERS],
    group: Group,
    /// Makes values and member ids unique.
    counter: u64,
}

impl Model {
    pub(super) fn new(rules: Rules, idempotent: Identity) -> Self {
        let group = Group::new(rules.session);
        Model {
            rules,
            logs: Default::default(),
            partitions: PARTITIONS as i32,
            idempotent,
            producers: Default::default(),
            group,
            counter: 0,
        }
    }

    /// The protocols by which the group has had members.
    pub(super) fn protocols(&self) -> Vec<Protocol> {
        self.group.protocols.iter().copied().collect()
    }

    /// Whether a transaction is so old that its timeout may have had an effect.
    pub(super) fn may_time_out(&self, now: MonoTime) -> bool {
        let began = self.producers.iter().filter_map(|producer| producer.began);
        began.min().is_some_and(|began| now.since(began) > self.rules.transaction_timeout / 2)
    }

    /// Whether the move of a log may have made its leader forget an open transaction.
    pub(super) fn may_lose_transaction(&self) -> bool {
        self.logs.iter().any(Log::may_lose_transaction)
    }

    /// Checks the result of a step, and applies its effect.
    pub(super) fn apply(&mut self, step: &Step, reply: &Reply, timing: Timing) -> Checked {
        match step {
            Step::Produce(batch) => self.produce(batch, reply, timing),
            Step::Fetch { partition, offset, is_committed, .. } => {
                self.logs[*partition].check_fetch(*offset, *is_committed, reply)
            }
            Step::ListOffset { partition, is_latest, is_committed } => {
                let log = &self.logs[*partition];
                expect_offset(if *is_latest { log.readable_end(*is_committed) } else { log.start }, reply)
            }
            Step::DeleteRecords { partition, before } => self.logs[*partition].delete_records(*before, reply, timing),
            Step::MoveLog { partition, directory } => self.logs[*partition].begin_move(directory, reply, timing),
            Step::AwaitMove { partition, .. } => self.logs[*partition].end_move(reply),
            Step::InitProducer { producer, claim, bumps_epoch } => {
                self.producers[*producer].init(*claim, *bumps_epoch, reply, timing)?;
                if reply.is_ok() {
                    self.end(*producer, false);
                }
                Ok(())
            }
            Step::AddToTransaction(transactor, target) => {
                let producer = &mut self.producers[transactor.producer];
                producer.admits(transactor.identity).check(reply, timing)?;
                if reply.is_ok() {
                    producer.add(*target, timing.sent);
                }
                Ok(())
            }
            Step::EndTransaction { transactor, commit } => {
                if self.producers[transactor.producer].end(*transactor, *commit, reply, timing)? {
                    self.end(transactor.producer, *commit);
                }
                Ok(())
            }
            Step::Commit(commit) => self.commit(commit, reply, timing),
            Step::DeleteOffset { partition } => self.group.delete_offset(*partition, reply, timing),
            Step::DeleteGroup => self.group.delete(reply, timing),
            Step::Join { member, .. } => self.group.join(member, self.rules, reply, timing),
            Step::Heartbeat(member) => self.group.heartbeat(member, reply, timing),
            Step::Subscribe(member, subscription) => self.group.subscribe(member, *subscription, reply, timing),
            Step::Leave { member, is_temporary } => self.group.leave(member, *is_temporary, reply, timing),
            Step::Event(event) => {
                self.undergo(*event);
                Ok(())
            }
        }
    }

    /// Compares everything that the cluster shows, and adopts what the model leaves open.
    pub(super) fn compare(&mut self, snapshot: &Snapshot, timing: Timing) -> Checked {
        for (index, described) in snapshot.producers.iter().enumerate() {
            let was_aborted = self.producers[index].compare(described.as_ref(), timing);
            if was_aborted.map_err(|why| format!("transactional id {index}: {why}"))? {
                self.end(index, false);
            }
        }
        for (index, (log, read)) in self.logs.iter_mut().zip(&snapshot.logs).enumerate() {
            log.compare(read).map_err(|why| format!("partition {index}: {why}"))?;
        }
        self.group.compare(snapshot, timing.returned)
    }

    fn produce(&mut self, batch: &Batch, reply: &Reply, timing: Timing) -> Checked {
        let of_transaction = self.admits(batch.transactor, Target::Partition(batch.partition));
        let log = &mut self.logs[batch.partition];
        let place = log.place(batch);
        if !matches!(reply, Ok(Success::Offset(offset)) if *offset >= log.end) {
            log.skip(batch);
        }
        let required = match place {
            Place::Duplicate { offset, must_recognize } => {
                Required::success_if(must_recognize && batch.transactor.is_none()).check(reply, timing)?;
                if reply.is_ok() {
                    expect_offset(offset, reply).map_err(|why| format!("a repeated batch got {why}"))?;
                }
                return Ok(());
            }
            Place::Forgotten { duplicate: Some(offset) } if expect_offset(offset, reply).is_ok() => return Ok(()),
            Place::Forgotten { .. } => Required::Either,
            Place::New(required) => required,
        };

        required.and(of_transaction).check(reply, timing)?;
        if let Ok(Success::Offset(offset)) = reply {
            log.append(batch, *offset)?;
        }
        self.wrote(batch.transactor, Target::Partition(batch.partition), reply, timing);
        Ok(())
    }

    fn commit(&mut self, commit: &OffsetCommit, reply: &Reply, timing: Timing) -> Checked {
        let of_content = if !(0..PARTITIONS as i32).contains(&commit.partition) {
            Required::Error("its partition does not exist")
        } else if commit.value.metadata.as_ref().is_some_and(|text| text.len() > self.rules.max_metadata_bytes) {
            Required::Error("its metadata is too large")
        } else {
            Required::Success
        };
        let of_member = self.group.admits(commit, timing.returned);
        of_content.and(of_member).and(self.admits(commit.transactor, Target::Group)).check(reply, timing)?;

        self.group.has_had_commit = true;
        if reply.is_ok() {
            self.group.store(commit);
        }
        self.wrote(commit.transactor, Target::Group, reply, timing);
        Ok(())
    }

    /// Whether the transaction of a request may write to `target`.
    fn admits(&self, transactor: Option<Transactor>, target: Target) -> Required {
        transactor.map_or(Required::Success, |transactor| {
            self.producers[transactor.producer].admits_write(transactor, target)
        })
    }

    fn wrote(&mut self, transactor: Option<Transactor>, target: Target, reply: &Reply, timing: Timing) {
        if let Some(transactor) = transactor
            && reply.is_ok()
        {
            self.producers[transactor.producer].add(target, timing.sent);
        }
    }

    /// Decides the records and offsets of a producer's transaction.
    fn end(&mut self, producer: usize, commit: bool) {
        self.logs.iter_mut().for_each(|log| log.end_transaction(producer, commit));
        self.group.end_transaction(producer, commit);
    }

    fn undergo(&mut self, event: Event) {
        match event {
            Event::Recreate { is_compacted } => {
                self.logs = std::array::from_fn(|_| Log::new(is_compacted));
                self.partitions = PARTITIONS as i32;
                self.group.delete_offsets();
                self.group.forget_partitions();
                self.producers.iter_mut().for_each(Producer::forget_partitions);
            }
            Event::Restart { .. } => {
                self.logs.iter_mut().for_each(Log::restart);
                self.group.restart();
            }
            Event::InterruptedRecreate(_) => {
                self.undergo(Event::Recreate { is_compacted: false });
                self.group.restart();
            }
            Event::AddPartitions { count } => self.partitions = count,
            Event::Pause | Event::Hold { .. } => {}
            Event::Timeouts => {
                for producer in 0..PRODUCERS {
                    self.producers[producer].time_out();
                    self.end(producer, false);
                }
                self.group.time_out();
            }
        }
    }
}

fn expect_offset(expected: i64, reply: &Reply) -> Checked {
    if *reply == Ok(Success::Offset(expected)) {
        Ok(())
    } else {
        Err(format!("{} in place of offset {expected}", describe(reply)))
    }
}

fn is_error(reply: &Reply, code: ErrorCode) -> bool {
    *reply == Err(code)
}
