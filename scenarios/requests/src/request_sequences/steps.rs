//! The requests of a sequence with their actual values, their results, and what the cluster shows after them.

use super::operations::{CrashPoint, Event, PARTITIONS, PRODUCERS, Protocol, Role, Subscription, Topics};
use crate::client::log_dirs::LogCopy;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{ErrorCode, MonoTime};
use broker_wire::record_batch::Compression;
use bytes::Bytes;
use std::fmt::{self, Display, Formatter};

/// A producer id with one of its epochs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Identity {
    pub(super) id: i64,
    pub(super) epoch: i16,
}

/// A transactional producer, as its request presents it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Transactor {
    pub(super) producer: usize,
    pub(super) identity: Identity,
    /// It uses the protocol of KIP-890, in which brokers add the partitions and each transaction has its own epoch.
    pub(super) bumps_epoch: bool,
}

/// What a transaction writes to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Target {
    Partition(usize),
    Group,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Record {
    pub(super) key: Option<Bytes>,
    pub(super) value: Option<Bytes>,
    pub(super) timestamp: i64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Batch {
    pub(super) partition: usize,
    /// The producer, and the first sequence number.
    pub(super) stamp: Option<(Identity, i32)>,
    pub(super) transactor: Option<Transactor>,
    pub(super) records: Vec<Record>,
    pub(super) compression: Compression,
    pub(super) waits_for_followers: bool,
}

/// A member of the group, as its request presents it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Member {
    /// The client that has this identity.
    pub(super) client: usize,
    pub(super) protocol: Protocol,
    pub(super) id: String,
    pub(super) instance: Option<String>,
    /// The member epoch, or the generation.
    pub(super) epoch: i32,
    /// The partitions of the topic that its last assignment contained, in ascending order.
    pub(super) owned: Vec<i32>,
}

/// The last request to move a log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Move {
    pub(super) directory: String,
    pub(super) began: MonoTime,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CommittedOffset {
    pub(super) offset: i64,
    pub(super) metadata: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct OffsetCommit {
    pub(super) member: Option<Member>,
    pub(super) transactor: Option<Transactor>,
    pub(super) partition: i32,
    pub(super) value: CommittedOffset,
    /// Another partition in the same request, whose offset must be refused.
    pub(super) refused: Option<(i32, CommittedOffset)>,
}

impl OffsetCommit {
    /// The offsets in the request, by their partition.
    pub(super) fn offsets(&self) -> impl Iterator<Item = (i32, &CommittedOffset)> {
        let refused = self.refused.iter().map(|(partition, value)| (*partition, value));
        std::collections::BTreeMap::from_iter(refused.chain([(self.partition, &self.value)])).into_iter()
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Produce(Batch),
    Fetch {
        partition: usize,
        offset: i64,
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
        before: i64,
    },
    MoveLog {
        partition: usize,
        directory: String,
    },
    AwaitMove {
        partition: usize,
        awaited: Move,
    },
    InitProducer {
        producer: usize,
        claim: Option<Identity>,
        bumps_epoch: bool,
    },
    AddToTransaction(Transactor, Target),
    EndTransaction {
        transactor: Transactor,
        commit: bool,
    },
    Commit(OffsetCommit),
    DeleteOffset {
        partition: i32,
    },
    DeleteGroup,
    /// With `others`, these classic members join again too, and all members then send SyncGroup.
    Join {
        member: Member,
        others: Option<Vec<Member>>,
    },
    Heartbeat(Member),
    /// A heartbeat of KIP-848 with all its fields, whose response must contain the assignment.
    Subscribe(Member, Subscription),
    Leave {
        member: Member,
        is_temporary: bool,
    },
    Event(Event),
}

/// The content of a successful response.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Success {
    Done,
    Offset(i64),
    Identity(Identity),
    Read(Read),
    Copies(Vec<LogCopy>),
    /// The members that have joined or were heard, each with whether it has completed the rebalance.
    Members(Vec<(Member, bool)>),
}

pub(super) type Reply = Result<Success, ErrorCode>;

/// The records that a consumer gets from an offset on.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Read {
    pub(super) from: i64,
    /// The position of the consumer afterwards.
    pub(super) next: i64,
    pub(super) records: Vec<(i64, Record)>,
    pub(super) high_watermark: i64,
    pub(super) last_stable: i64,
}

/// A transactional id, as its coordinator describes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct DescribedProducer {
    pub(super) identity: Identity,
    /// What its transaction has added; `None` without an open transaction.
    pub(super) open: Option<LeanSet<Target>>,
}

/// The whole log of a partition.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct ReadLog {
    pub(super) start: i64,
    pub(super) uncommitted: Read,
    pub(super) committed: Read,
}

/// Everything that the cluster shows about the names of a sequence.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Snapshot {
    pub(super) producers: [Option<DescribedProducer>; PRODUCERS],
    pub(super) logs: [ReadLog; PARTITIONS],
    pub(super) offsets: LeanMap<i32, CommittedOffset>,
    /// The partitions whose offsets an open transaction holds back (KIP-447).
    pub(super) unstable: LeanSet<i32>,
    pub(super) members: LeanSet<String>,
    /// The group is missing or in the state Empty.
    pub(super) is_group_empty: bool,
}

impl Step {
    /// Whether another request may be in flight. The model does not predict the other steps in that case.
    pub(super) fn can_overlap(&self) -> bool {
        !matches!(
            self,
            Step::Fetch { .. } | Step::ListOffset { .. } | Step::AwaitMove { .. } | Step::Join { .. } | Step::Event(_)
        )
    }

    /// The producer, if the step writes records or offsets in a transaction.
    pub(super) fn writer(&self) -> Option<Transactor> {
        match self {
            Step::Produce(batch) => batch.transactor,
            Step::Commit(commit) => commit.transactor,
            _ => None,
        }
    }

    /// Whether the cluster may show its effect only some time after the response.
    pub(super) fn has_late_effect(&self) -> bool {
        matches!(self, Step::Event(_) | Step::Produce(Batch { waits_for_followers: false, .. }))
    }
}

impl Display for Identity {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "producer {} in epoch {}", self.id, self.epoch)
    }
}

impl Display for Transactor {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "transactional id {} ({})", self.producer, self.identity)
    }
}

impl Display for Member {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} member {:?}", format!("{:?}", self.protocol).to_lowercase(), self.id)?;
        if let Some(instance) = &self.instance {
            write!(f, " of {instance}")?;
        }
        write!(f, " in epoch {}", self.epoch)?;
        if !self.owned.is_empty() {
            write!(f, " with partitions {:?}", self.owned)?;
        }
        Ok(())
    }
}

impl Display for Subscription {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self.topics {
            Topics::Name => "the topic",
            Topics::Pattern => "a pattern for the topic",
            Topics::Other => "another topic",
        })?;
        self.assignor.iter().try_for_each(|assignor| write!(f, " with the assignor {assignor}"))
    }
}

impl Display for Record {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let text = |bytes: &Option<Bytes>| {
            bytes.as_deref().map_or("null".to_owned(), |bytes| shortened(&String::from_utf8_lossy(bytes)))
        };
        write!(f, "{}={}", text(&self.key), text(&self.value))
    }
}

impl Display for CommittedOffset {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "offset {} with metadata {}",
            self.offset,
            self.metadata.as_deref().map_or("null".to_owned(), shortened)
        )
    }
}

fn shortened(text: &str) -> String {
    if text.len() > 16 { format!("({} bytes)", text.len()) } else { format!("{text:?}") }
}

fn isolation(is_committed: bool) -> &'static str {
    if is_committed { "read_committed" } else { "read_uncommitted" }
}

/// Describes the fields of the request. The driver adds its name and version.
impl Display for Step {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Step::Produce(batch) => {
                let records: Vec<String> = batch.records.iter().map(Record::to_string).collect();
                let acks = if batch.waits_for_followers { "all" } else { "1" };
                write!(
                    f,
                    "[{}] to partition {}, acks={acks}, compression {}",
                    records.join(", "),
                    batch.partition,
                    batch.compression.name()
                )?;
                match (batch.transactor, batch.stamp) {
                    (Some(transactor), Some((_, sequence))) => write!(f, ", by {transactor} with sequence {sequence}"),
                    (None, Some((identity, sequence))) => write!(f, ", by {identity} with sequence {sequence}"),
                    (_, None) => Ok(()),
                }
            }
            Step::Fetch { partition, offset, is_committed, max_bytes } => {
                write!(
                    f,
                    "{max_bytes} bytes of partition {partition} from offset {offset}, {}",
                    isolation(*is_committed)
                )
            }
            Step::ListOffset { partition, is_latest, is_committed } => {
                let which = if *is_latest { "latest" } else { "earliest" };
                write!(f, "{which} of partition {partition}, {}", isolation(*is_committed))
            }
            Step::DeleteRecords { partition, before } => write!(f, "of partition {partition} before offset {before}"),
            Step::MoveLog { partition, directory } => write!(f, "partition {partition} to {directory}"),
            Step::AwaitMove { partition, awaited } => {
                write!(f, "until partition {partition} is in {}", awaited.directory)
            }
            Step::InitProducer { producer, claim: None, .. } => write!(f, "for transactional id {producer}"),
            Step::InitProducer { producer, claim: Some(claim), .. } => {
                write!(f, "for transactional id {producer} as {claim}")
            }
            Step::AddToTransaction(transactor, Target::Partition(partition)) => {
                write!(f, "partition {partition} by {transactor}")
            }
            Step::AddToTransaction(transactor, Target::Group) => write!(f, "by {transactor}"),
            Step::EndTransaction { transactor, commit } => {
                write!(f, "{} by {transactor}", if *commit { "commit" } else { "abort" })
            }
            Step::Commit(commit) => {
                write!(f, "{} for partition {}", commit.value, commit.partition)?;
                commit
                    .refused
                    .iter()
                    .try_for_each(|(partition, value)| write!(f, " beside {value} for partition {partition}"))?;
                commit.member.iter().try_for_each(|member| write!(f, ", by {member}"))?;
                commit.transactor.iter().try_for_each(|transactor| write!(f, ", by {transactor}"))
            }
            Step::DeleteOffset { partition } => write!(f, "of partition {partition}"),
            Step::DeleteGroup => write!(f, "the group"),
            Step::Join { member, others: None } => write!(f, "to join, by {member}"),
            Step::Join { member, others: Some(others) } => {
                write!(f, "to join and complete the rebalance, by {member}")?;
                others.iter().try_for_each(|other| write!(f, " and {other}"))
            }
            Step::Heartbeat(member) => write!(f, "by {member}"),
            Step::Subscribe(member, subscription) => write!(f, "to subscribe to {subscription}, by {member}"),
            Step::Leave { member, is_temporary } => {
                write!(f, "to leave{}, by {member}", if *is_temporary { " temporarily" } else { "" })
            }
            Step::Event(event) => event.fmt(f),
        }
    }
}

impl Display for Event {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Event::Recreate { is_compacted } => {
                write!(
                    f,
                    "the topic is deleted and created again{}",
                    if *is_compacted { ", with compaction" } else { "" }
                )
            }
            Event::Restart { role, is_clean } => {
                match role {
                    Role::Leader(partition) => write!(f, "the leader of partition {partition}")?,
                    Role::GroupCoordinator => write!(f, "the coordinator of the group")?,
                    Role::TransactionCoordinator(producer) => {
                        write!(f, "the coordinator of transactional id {producer}")?;
                    }
                }
                write!(f, " {} and restarts", if *is_clean { "shuts down" } else { "crashes" })
            }
            Event::InterruptedRecreate(point) => {
                let after = match point {
                    CrashPoint::Delay(delay) => format!("{delay:?}"),
                    CrashPoint::Rename(nth) => format!("rename number {nth} of its files"),
                };
                write!(f, "the topic is deleted, a leader crashes after {after}, and the topic is created again")
            }
            Event::AddPartitions { count } => write!(f, "the topic grows to {count} partitions"),
            Event::Hold { api, nth } => write!(f, "{api:?} request number {nth} from now is delayed"),
            Event::Pause => write!(f, "the log cleaner gets time to run"),
            Event::Timeouts => write!(f, "all sessions and transactions time out"),
        }
    }
}

/// Describes the result of a step.
pub(super) fn describe(reply: &Reply) -> String {
    match reply {
        Err(error) => error.name().to_owned(),
        Ok(Success::Done) => "ok".to_owned(),
        Ok(Success::Offset(offset)) => format!("offset {offset}"),
        Ok(Success::Identity(identity)) => identity.to_string(),
        Ok(Success::Read(read)) => {
            format!("offsets {:?}", Vec::from_iter(read.records.iter().map(|(offset, _)| offset)))
        }
        Ok(Success::Copies(copies)) => {
            let kind = |copy: &LogCopy| if copy.is_future { "a future log" } else { "the log" };
            Vec::from_iter(copies.iter().map(|copy| format!("{} in {}", kind(copy), copy.directory))).join(", ")
        }
        Ok(Success::Members(members)) => {
            Vec::from_iter(members.iter().map(|(member, _)| member.to_string())).join(", ")
        }
    }
}
