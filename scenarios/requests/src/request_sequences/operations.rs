//! The operations of a sequence, and the small sets from which their fields are drawn.
//!
//! An operation names its values relative to the state, such as "the previous epoch" or "one past the log end". So any
//! part of a sequence is a valid sequence too, which shrinking relies on.

use broker_wire::messages::ApiKey;
use broker_wire::record_batch::Compression;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::time::Duration;

/// The partitions of a new topic. Partitions that a sequence adds get owners, but neither records nor offsets.
pub(super) const PARTITIONS: usize = 2;
/// The transactional ids of a sequence.
pub(super) const PRODUCERS: usize = 2;
/// The clients that can be members of a sequence's group.
pub(super) const MEMBERS: usize = 3;
/// The operations of a drawn sequence.
const LENGTH: usize = 30;

// The values of each type of field. A value that is listed twice is drawn twice as often.
const KEYS: [Option<&str>; 7] = [None, Some(""), Some("a"), Some("a"), Some("a"), Some("b"), Some("b")];
const VALUES: [Content; 6] =
    [Content::Null, Content::Empty, Content::Short, Content::Short, Content::Short, Content::Long];
const RECORD_AGES_MS: [i64; 4] = [0, 0, 0, 60_000];
const COMPRESSIONS: [Compression; 7] = {
    use Compression::{Gzip, Lz4, None, Snappy, Zstd};
    [None, None, None, Gzip, Snappy, Lz4, Zstd]
};
const SEQUENCES: [Sequence; 10] = {
    use Sequence::{Gap, Next, Repeat};
    [Next, Next, Next, Next, Next, Next, Repeat(0), Repeat(4), Repeat(5), Gap]
};
const EPOCHS: [Epoch; 6] =
    [Epoch::Current, Epoch::Current, Epoch::Current, Epoch::Current, Epoch::Current, Epoch::Previous];
const EPOCH_SHIFTS: [i32; 6] = [0, 0, 0, 0, -1, 1];
const POSITIONS: [Position; 6] = {
    use Position::{AfterEnd, BeforeStart, End, Middle, Start};
    [BeforeStart, Start, Middle, Middle, End, AfterEnd]
};
const FETCH_BYTES: [i32; 3] = [0, 1, i32::MAX];
const COMMITTED_PARTITIONS: [i32; 8] = [0, 0, 0, 0, 1, 1, -1, PARTITIONS as i32];
const COMMITTED_OFFSETS: [i64; 7] = [-1, 0, 1, 2, 3, 4, i64::MAX];
const METADATA: [Content; 6] = VALUES;
pub(super) const PROTOCOLS: [Protocol; 4] = [Protocol::Classic, Protocol::Consumer, Protocol::Streams, Protocol::Share];
const PARTITION_COUNTS: [i32; 3] = [4, 5, 7];
const TOPICS: [Topics; 4] = [Topics::Name, Topics::Pattern, Topics::Pattern, Topics::Other];
const ASSIGNORS: [Option<&str>; 3] = [None, Some("uniform"), Some("range")];
const HELD_APIS: [ApiKey; 3] = [ApiKey::AddPartitionsToTxn, ApiKey::AddPartitionsToTxn, ApiKey::WriteTxnMarkers];
const OVERLAPS_MS: [u64; 4] = [0, 0, 1, 4];

/// Brokers remove the files of a deleted topic within about this time.
pub(super) const DELETION: Duration = Duration::from_millis(50);

/// The size of a value or a text.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Content {
    Null,
    Empty,
    Short,
    /// Longer than an index interval, and than the limit for the metadata of an offset.
    Long,
}

/// Which of its epochs a producer uses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Epoch {
    Current,
    Previous,
}

/// The sequence number of a batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Sequence {
    Next,
    /// The batch that this many later batches have followed is sent again.
    Repeat(usize),
    Gap,
}

/// An offset, relative to its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Position {
    BeforeStart,
    Start,
    Middle,
    End,
    AfterEnd,
}

/// The protocol of a group's member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Protocol {
    /// Listed first, because a consumer group can become a classic group between two descriptions.
    Consumer,
    Classic,
    Streams,
    Share,
}

/// The part of a request that belongs to a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct InTransaction {
    pub(super) producer: usize,
    pub(super) epoch: Epoch,
    /// The client adds the partition to its transaction first, if its protocol requires that.
    pub(super) adds: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Writer {
    Plain,
    Idempotent(Epoch),
    Transactional(InTransaction),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct DrawnRecord {
    pub(super) key: Option<&'static str>,
    pub(super) value: Content,
    pub(super) age_ms: i64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Write {
    pub(super) partition: usize,
    pub(super) writer: Writer,
    pub(super) sequence: Sequence,
    pub(super) records: Vec<DrawnRecord>,
    pub(super) compression: Compression,
    pub(super) waits_for_followers: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Commit {
    /// A member, and how far the epoch in its request is from its own.
    pub(super) member: Option<(usize, i32)>,
    pub(super) transaction: Option<InTransaction>,
    pub(super) partition: i32,
    pub(super) offset: i64,
    pub(super) metadata: Content,
    /// The request also has an offset for the other partition, with metadata that is too large.
    pub(super) has_refused_part: bool,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Join {
    pub(super) member: usize,
    pub(super) protocol: Protocol,
    pub(super) is_static: bool,
    /// The client keeps the member id that it has.
    pub(super) keeps_id: bool,
    /// The other classic members join again, and all of them send SyncGroup.
    pub(super) finishes_rebalance: bool,
}

/// How a subscription refers to the topic of the sequence.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) enum Topics {
    #[default]
    Name,
    Pattern,
    /// The subscription names only a topic that does not exist.
    Other,
}

/// What a member of a consumer group asks for (KIP-848). Each member joins with the default.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Subscription {
    pub(super) topics: Topics,
    pub(super) assignor: Option<&'static str>,
}

/// The state that a broker holds for a sequence.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Role {
    Leader(usize),
    GroupCoordinator,
    TransactionCoordinator(usize),
}

/// The moment at which a broker crashes while it deletes a topic.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum CrashPoint {
    /// This long after the request for the deletion.
    Delay(Duration),
    /// Right after this many renames of the topic's files or folders. A delay rarely hits such a short window.
    Rename(u32),
}

/// Something that happens to the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Event {
    /// The topic is deleted and created again.
    Recreate { is_compacted: bool },
    /// Deletes the topic and creates it again. The leader of its first partition crashes during the deletion.
    InterruptedRecreate(CrashPoint),
    /// The topic grows to this number of partitions.
    AddPartitions { count: i32 },
    /// Each broker gets its `nth` next request of this kind late, so that later operations overtake it.
    Hold { api: ApiKey, nth: u32 },
    /// The broker with a role stops, and returns while the sequence goes on.
    Restart { role: Role, is_clean: bool },
    /// The log cleaner has time to run.
    Pause,
    /// All sessions and open transactions time out.
    Timeouts,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Operation {
    Write(Write),
    /// The idempotent producer starts a new epoch, which needs no request (KIP-360).
    BumpEpoch,
    Fetch {
        partition: usize,
        position: Position,
        is_committed: bool,
        max_bytes: i32,
    },
    ListOffset {
        partition: usize,
        is_latest: bool,
        is_committed: bool,
    },
    DeleteRecords {
        partition: usize,
        position: Position,
    },
    /// The leader begins to move its log to the directory with this number. An earlier move may still be running.
    MoveLog {
        partition: usize,
        directory: u32,
    },
    /// Waits for the end of the last move.
    AwaitMove {
        partition: usize,
    },
    /// `bumps_epoch` selects the transaction protocol of KIP-890 for the new epoch.
    InitProducer {
        producer: usize,
        claim: Option<Epoch>,
        bumps_epoch: bool,
    },
    EndTransaction {
        producer: usize,
        epoch: Epoch,
        commit: bool,
    },
    Commit(Commit),
    DeleteOffset {
        partition: i32,
    },
    DeleteGroup,
    Join(Join),
    Heartbeat {
        member: usize,
        shift: i32,
    },
    Leave {
        member: usize,
        is_temporary: bool,
    },
    Subscribe {
        member: usize,
        subscription: Subscription,
    },
    /// All members of a consumer group do their part, until the partitions are spread evenly over the subscribers.
    Reconcile,
    Event(Event),
}

impl Operation {
    /// Whether a broker asks another one on its behalf.
    fn is_transactional(&self) -> bool {
        matches!(
            self,
            Operation::Write(Write { writer: Writer::Transactional(_), .. })
                | Operation::Commit(Commit { transaction: Some(_), .. })
                | Operation::EndTransaction { .. }
        )
    }
}

/// An operation, and how it is sent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Drawn {
    pub(super) operation: Operation,
    /// Selects one of the versions that the request can have.
    pub(super) version: u16,
    /// The next operation starts this much later, without waiting for the response.
    pub(super) overlap: Option<Duration>,
}

/// Draws one kind of operation.
type Draw = fn(&mut Generator) -> Operation;

/// Draws sequences.
pub(super) struct Generator {
    rng: ChaCha8Rng,
    /// Most members of one sequence have this protocol. Otherwise most joins would be refused.
    protocol: Protocol,
    /// The number of log directories of each broker.
    directories: u32,
}

impl Generator {
    pub(super) fn new(rng: ChaCha8Rng, directories: u32) -> Self {
        Generator { rng, protocol: Protocol::Classic, directories }
    }

    pub(super) fn sequence(&mut self) -> Vec<Drawn> {
        // Each sequence leaves some kinds of operations out, so that the others meet more often.
        let kinds: [(Draw, usize); 5] = [
            (Self::of_log, 3),
            (Self::of_transaction, 4),
            (Self::of_offsets, 2),
            (Self::of_member, 3),
            (Self::event, 1),
        ];
        let mut weighted = Vec::new();
        while weighted.len() < 2 {
            for (draw, weight) in kinds {
                if self.below(3) > 0 {
                    weighted.extend(std::iter::repeat_n(draw, weight));
                }
            }
        }
        self.protocol = self.pick(&PROTOCOLS);

        let mut operations = Vec::new();
        if self.below(3) == 0 {
            operations.push(Operation::Event(Event::Recreate { is_compacted: true }));
        }
        for producer in 0..PRODUCERS {
            operations.push(Operation::InitProducer { producer, claim: None, bumps_epoch: self.below(2) == 0 });
        }
        operations.extend((0..LENGTH).map(|_| self.pick(&weighted)(self)));
        operations.extend((0..PARTITIONS).map(|partition| Operation::AwaitMove { partition }));
        operations.push(Operation::Reconcile);

        let mut sequence = Vec::new();
        for operation in operations {
            let drawn = self.with_timing(operation);
            if drawn.overlap.is_some() && drawn.operation.is_transactional() && self.below(2) == 0 {
                let hold = Event::Hold { api: self.pick(&HELD_APIS), nth: self.pick(&[1, 2]) };
                sequence.push(self.with_timing(Operation::Event(hold)));
            }
            sequence.push(drawn);
        }
        sequence
    }

    fn with_timing(&mut self, operation: Operation) -> Drawn {
        let overlap = (self.below(4) == 0).then(|| Duration::from_millis(self.pick(&OVERLAPS_MS)));
        Drawn { operation, version: self.below(1 << 16) as u16, overlap }
    }

    fn of_log(&mut self) -> Operation {
        let partition = self.partition();
        if self.directories > 1 && self.below(4) == 0 {
            return match self.below(4) {
                0 => Operation::AwaitMove { partition },
                _ => Operation::MoveLog { partition, directory: 1 + self.rng.next_u32() % self.directories },
            };
        }
        let is_committed = self.below(2) == 0;
        match self.below(14) {
            0 | 1 => self.write(Writer::Plain),
            2 => Operation::BumpEpoch,
            3 | 4 => Operation::Fetch {
                partition,
                position: self.pick(&POSITIONS),
                is_committed,
                max_bytes: self.pick(&FETCH_BYTES),
            },
            5 => Operation::ListOffset { partition, is_latest: self.below(3) > 0, is_committed },
            6 => Operation::DeleteRecords { partition, position: self.pick(&POSITIONS) },
            _ => {
                let writer = Writer::Idempotent(self.pick(&EPOCHS));
                self.write(writer)
            }
        }
    }

    fn of_transaction(&mut self) -> Operation {
        let transaction @ InTransaction { producer, epoch, .. } = self.in_transaction();
        match self.below(12) {
            0 => {
                let claim = self.pick(&[None, Some(Epoch::Current), Some(Epoch::Previous)]);
                Operation::InitProducer { producer, claim, bumps_epoch: self.below(2) == 0 }
            }
            1..=4 => Operation::EndTransaction { producer, epoch, commit: self.below(2) == 0 },
            5 | 6 => self.commit(Some(transaction)),
            _ => self.write(Writer::Transactional(transaction)),
        }
    }

    fn of_offsets(&mut self) -> Operation {
        match self.below(6) {
            0 => Operation::DeleteOffset { partition: self.pick(&COMMITTED_PARTITIONS) },
            1 => Operation::DeleteGroup,
            _ => self.commit(None),
        }
    }

    fn of_member(&mut self) -> Operation {
        if self.protocol == Protocol::Consumer && self.below(2) == 0 {
            return self.of_assignment();
        }
        let member = self.member();
        match self.below(8) {
            0 | 1 => Operation::Leave { member, is_temporary: self.below(3) == 0 },
            2 | 3 => Operation::Heartbeat { member, shift: self.pick(&EPOCH_SHIFTS) },
            4 => self.commit(None),
            _ => Operation::Join(Join {
                member,
                protocol: if self.below(4) == 0 { self.pick(&PROTOCOLS) } else { self.protocol },
                is_static: self.below(3) == 0,
                keeps_id: self.below(2) == 0,
                finishes_rebalance: self.below(5) > 0,
            }),
        }
    }

    /// Changes who must own which partitions in a consumer group, or waits for the result.
    fn of_assignment(&mut self) -> Operation {
        let member = self.below(MEMBERS);
        match self.below(10) {
            0 => Operation::Event(Event::AddPartitions { count: self.pick(&PARTITION_COUNTS) }),
            1 | 2 => {
                let subscription = Subscription { topics: self.pick(&TOPICS), assignor: self.pick(&ASSIGNORS) };
                Operation::Subscribe { member, subscription }
            }
            3..=5 => Operation::Join(Join {
                member,
                protocol: self.pick(&[Protocol::Consumer, Protocol::Classic]),
                is_static: self.below(2) == 0,
                keeps_id: false,
                finishes_rebalance: true,
            }),
            _ => Operation::Reconcile,
        }
    }

    fn event(&mut self) -> Operation {
        let roles =
            [Role::Leader(self.partition()), Role::GroupCoordinator, Role::TransactionCoordinator(self.producer())];
        Operation::Event(match self.below(14) {
            0 | 1 => Event::Recreate { is_compacted: self.below(2) == 0 },
            12 => Event::InterruptedRecreate(CrashPoint::Delay(DELETION * self.below(1000) as u32 / 1000)),
            13 => Event::InterruptedRecreate(CrashPoint::Rename(1 + self.below(PARTITIONS) as u32)),
            2 => Event::Timeouts,
            3..=5 => Event::Pause,
            _ => Event::Restart { role: self.pick(&roles), is_clean: self.below(2) == 0 },
        })
    }

    fn write(&mut self, writer: Writer) -> Operation {
        let record = |dice: &mut Self| DrawnRecord {
            key: dice.pick(&KEYS),
            value: dice.pick(&VALUES),
            age_ms: dice.pick(&RECORD_AGES_MS),
        };
        Operation::Write(Write {
            partition: self.partition(),
            writer,
            sequence: self.pick(&SEQUENCES),
            records: (0..self.pick(&[1, 1, 2, 3])).map(|_| record(self)).collect(),
            compression: self.pick(&COMPRESSIONS),
            waits_for_followers: writer != Writer::Plain || self.below(2) == 0,
        })
    }

    fn commit(&mut self, transaction: Option<InTransaction>) -> Operation {
        Operation::Commit(Commit {
            member: (self.below(2) == 0).then(|| (self.member(), self.pick(&EPOCH_SHIFTS))),
            transaction,
            partition: self.pick(&COMMITTED_PARTITIONS),
            offset: self.pick(&COMMITTED_OFFSETS),
            metadata: self.pick(&METADATA),
            has_refused_part: self.below(6) == 0,
        })
    }

    fn in_transaction(&mut self) -> InTransaction {
        InTransaction { producer: self.producer(), epoch: self.pick(&EPOCHS), adds: self.below(8) > 0 }
    }

    // The first of each kind of name is drawn most often.
    fn partition(&mut self) -> usize {
        self.below(PARTITIONS + 2).saturating_sub(2)
    }

    fn producer(&mut self) -> usize {
        self.below(PRODUCERS + 1).saturating_sub(1)
    }

    fn member(&mut self) -> usize {
        self.below(MEMBERS + 1).saturating_sub(1)
    }

    fn below(&mut self, count: usize) -> usize {
        self.rng.next_u32() as usize % count
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.below(values.len())]
    }
}
