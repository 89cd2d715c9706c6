//! Turns an operation into requests, with the values that it stands for in the model's state.

use super::super::operations::{
    Commit, Content, Epoch, Event, InTransaction, Join, Operation, PARTITIONS, Position, Protocol, Sequence, Write,
    Writer,
};
use super::super::steps::{Batch, CommittedOffset, Identity, Member, OffsetCommit, Record, Step, Target, Transactor};
use super::Model;
use bytes::Bytes;
use scenarios_runner::node_names::log_dir;

/// See [`Content::Long`].
const LONG_BYTES: usize = 4097;

impl Model {
    /// The requests of an operation, in order. There is none if its client lacks the identity that it needs.
    pub(in super::super) fn plan(&mut self, operation: &Operation, wall_ms: i64) -> Vec<Step> {
        let mut steps = Vec::new();
        let last = self.last_step(operation, wall_ms, &mut steps);
        steps.extend(last);
        steps
    }

    /// Copies what planning has changed in another model of the same sequence.
    pub(in super::super) fn follow_plans(&mut self, planner: &Model) {
        self.idempotent = planner.idempotent;
        self.counter = planner.counter;
    }

    fn last_step(&mut self, operation: &Operation, wall_ms: i64, earlier: &mut Vec<Step>) -> Option<Step> {
        Some(match *operation {
            Operation::Write(ref write) => Step::Produce(self.batch(write, wall_ms, earlier)?),
            Operation::BumpEpoch => {
                self.idempotent.epoch += 1;
                return None;
            }
            Operation::Fetch { partition, position, is_committed, max_bytes } => {
                Step::Fetch { partition, offset: self.offset(partition, position), is_committed, max_bytes }
            }
            Operation::ListOffset { partition, is_latest, is_committed } => {
                Step::ListOffset { partition, is_latest, is_committed }
            }
            Operation::DeleteRecords { partition, position } => {
                Step::DeleteRecords { partition, before: self.offset(partition, position) }
            }
            Operation::MoveLog { partition, directory } => Step::MoveLog { partition, directory: log_dir(directory) },
            Operation::AwaitMove { partition } => {
                Step::AwaitMove { partition, awaited: self.logs[partition].pending_move.clone()? }
            }
            Operation::InitProducer { producer, claim, bumps_epoch } => Step::InitProducer {
                producer,
                claim: claim.and_then(|epoch| Some(self.producers[producer].transactor(producer, epoch)?.identity)),
                bumps_epoch: bumps_epoch && self.rules.can_bump_epochs,
            },
            Operation::EndTransaction { producer, epoch, commit } => {
                Step::EndTransaction { transactor: self.producers[producer].transactor(producer, epoch)?, commit }
            }
            Operation::Commit(ref commit) => Step::Commit(self.offset_commit(commit, earlier)?),
            Operation::DeleteOffset { partition } => Step::DeleteOffset { partition: self.partition(partition) },
            Operation::DeleteGroup => Step::DeleteGroup,
            Operation::Join(ref join) => self.join(join),
            Operation::Heartbeat { member, shift } => Step::Heartbeat(self.member(member, shift)?),
            Operation::Leave { member, is_temporary } => {
                let member = self.member(member, 0)?;
                let can_return = member.instance.is_some() && member.protocol == Protocol::Consumer;
                Step::Leave { member, is_temporary: is_temporary && can_return }
            }
            Operation::Subscribe { member, subscription } => {
                let can_subscribe =
                    |member: &Member| self.rules.spreads_partitions && member.protocol == Protocol::Consumer;
                Step::Subscribe(self.member(member, 0).filter(can_subscribe)?, subscription)
            }
            // The driver chooses these requests, because each depends on the responses before it.
            Operation::Reconcile => return None,
            Operation::Event(Event::AddPartitions { count }) if count <= self.partitions => return None,
            Operation::Event(event) => Step::Event(event),
        })
    }

    /// The drawn partition `PARTITIONS` stands for the first one that does not exist.
    fn partition(&self, drawn: i32) -> i32 {
        if drawn == PARTITIONS as i32 { self.partitions } else { drawn }
    }

    fn offset(&self, partition: usize, position: Position) -> i64 {
        let log = &self.logs[partition];
        match position {
            Position::BeforeStart => log.start - 1,
            Position::Start => log.start,
            Position::Middle => log.start.midpoint(log.end),
            Position::End => log.end,
            Position::AfterEnd => log.end + 1,
        }
    }

    fn text(&mut self, content: Content) -> Option<String> {
        self.counter += 1;
        match content {
            Content::Null => None,
            Content::Empty => Some(String::new()),
            Content::Short => Some(format!("v{}", self.counter)),
            Content::Long => Some(format!("{:.<LONG_BYTES$}", self.counter)),
        }
    }

    fn transactor(&self, transaction: InTransaction, target: Target, earlier: &mut Vec<Step>) -> Option<Transactor> {
        let producer = &self.producers[transaction.producer];
        let transactor = producer.transactor(transaction.producer, transaction.epoch)?;
        // Without verification, an invalid write would begin a transaction that never ends.
        let is_valid = transaction.adds && producer.admits(transactor.identity) == super::Required::Success;
        if !self.rules.verifies_partitions && !is_valid {
            return None;
        }
        if transaction.adds && !transactor.bumps_epoch {
            earlier.push(Step::AddToTransaction(transactor, target));
        }
        Some(transactor)
    }

    fn batch(&mut self, write: &Write, wall_ms: i64, earlier: &mut Vec<Step>) -> Option<Batch> {
        let (identity, transactor) = match write.writer {
            Writer::Plain => (None, None),
            Writer::Idempotent(Epoch::Current) => (Some(self.idempotent), None),
            Writer::Idempotent(Epoch::Previous) => {
                (Some(Identity { epoch: (self.idempotent.epoch - 1).max(0), ..self.idempotent }), None)
            }
            Writer::Transactional(transaction) => {
                let transactor = self.transactor(transaction, Target::Partition(write.partition), earlier)?;
                (Some(transactor.identity), Some(transactor))
            }
        };
        let record = |drawn: &super::super::operations::DrawnRecord| Record {
            key: drawn.key.map(Bytes::from),
            value: self.text(drawn.value).map(Bytes::from),
            timestamp: wall_ms - drawn.age_ms,
        };
        let mut records: Vec<Record> = write.records.iter().map(record).collect();

        let log = &self.logs[write.partition];
        let stamp = identity.map(|identity| {
            let batches = log.batches_of(identity);
            let sequence = match write.sequence {
                Sequence::Repeat(later) if !batches.is_empty() => {
                    let repeated = &batches[batches.len().saturating_sub(later + 1)];
                    records.clone_from(&repeated.records);
                    repeated.sequence
                }
                Sequence::Next | Sequence::Repeat(_) => log.next_sequence(identity),
                Sequence::Gap => log.next_sequence(identity) + 1,
            };
            (identity, sequence)
        });
        let Write { partition, compression, waits_for_followers, .. } = *write;
        Some(Batch { partition, stamp, transactor, records, compression, waits_for_followers })
    }

    fn offset_commit(&mut self, commit: &Commit, earlier: &mut Vec<Step>) -> Option<OffsetCommit> {
        let transactor = match commit.transaction {
            Some(transaction) => Some(self.transactor(transaction, Target::Group, earlier)?),
            None => None,
        };
        let refused = (commit.has_refused_part && LONG_BYTES > self.rules.max_metadata_bytes).then(|| {
            (i32::from(commit.partition == 0), CommittedOffset { offset: 9, metadata: self.text(Content::Long) })
        });
        Some(OffsetCommit {
            member: commit.member.and_then(|(member, shift)| self.member(member, shift)),
            transactor,
            partition: self.partition(commit.partition),
            value: CommittedOffset { offset: commit.offset, metadata: self.text(commit.metadata) },
            refused,
        })
    }

    /// The last identity of a client. The epoch 0 would turn a heartbeat into a join.
    fn member(&self, client: usize, shift: i32) -> Option<Member> {
        let member = self.group.clients[client].clone()?;
        Some(Member { epoch: (member.epoch + shift).max(1), ..member })
    }

    fn join(&mut self, join: &Join) -> Step {
        let Join { member: client, protocol, .. } = *join;
        self.counter += 1;
        let kept = self.member(client, 0).filter(|old| join.keeps_id && old.protocol == protocol);
        let has_instances = matches!(protocol, Protocol::Classic | Protocol::Consumer);
        let member = kept.map_or_else(
            || Member {
                client,
                protocol,
                id: if protocol == Protocol::Classic { String::new() } else { format!("member-{}", self.counter) },
                // Two clients share an instance id.
                instance: (join.is_static && has_instances).then(|| format!("instance-{}", client / 2)),
                epoch: 0,
                owned: Vec::new(),
            },
            |old| Member { epoch: 0, owned: Vec::new(), ..old },
        );

        let rejoins = |other: &&Member| {
            let is_replaced = other.instance.is_some() && other.instance == member.instance;
            other.client != client
                && other.protocol == Protocol::Classic
                && self.group.has_joined(other)
                && !is_replaced
        };
        let others = (protocol == Protocol::Classic && join.finishes_rebalance)
            .then(|| self.group.clients.iter().flatten().filter(rejoins).cloned().collect());
        Step::Join { member, others }
    }
}
