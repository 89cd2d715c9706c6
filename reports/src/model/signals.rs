//! What runs have reached. A *signal* is one thing that can happen in a run: a mark, a pair of marks, an error of one API, a change
//! from one state to another, a fault with an effect, or an assertion of an application that has held.

use crate::model::guests::ASSERTION;
use broker_types::lean::{LeanMap, LeanSet};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt::Write;
use std::sync::LazyLock;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The part of Kafka that a signal belongs to. Shards store these numbers.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Feature {
    Replication,
    Quorum,
    Storage,
    Groups,
    Transactions,
    ShareGroups,
    StreamsGroups,
    TieredStorage,
    Administration,
    Faults,
    Pairs,
    Application,
}

/// Each feature with its name, and with its marks, facts and APIs. What several features share counts as replication.
pub(crate) const FEATURES: [(Feature, &str, &str); 12] = [
    (
        Feature::ShareGroups,
        "share groups",
        "record-redelivered lock-expired delivery-limit share-write-failed share-state-pruned ShareChanged \
         ShareGroupChanged ShareGroupHeartbeat ShareGroupDescribe ShareFetch ShareAcknowledge \
         InitializeShareGroupState ReadShareGroupState WriteShareGroupState DeleteShareGroupState \
         ReadShareGroupStateSummary DescribeShareGroupOffsets AlterShareGroupOffsets DeleteShareGroupOffsets",
    ),
    (Feature::StreamsGroups, "streams groups", "standby-assigned StreamsGroupHeartbeat StreamsGroupDescribe"),
    (
        Feature::TieredStorage,
        "tiered storage",
        "segment-copied remote-read rebuilt-from-store RemoteSegmentChanged Offloaded LogRebuilt",
    ),
    (
        Feature::Transactions,
        "transactions",
        "transaction-committed transaction-aborted producer-fenced TransactionMarker TransactionChanged \
         AddPartitionsToTxn AddOffsetsToTxn EndTxn WriteTxnMarkers TxnOffsetCommit DescribeTransactions \
         ListTransactions",
    ),
    (
        Feature::Groups,
        "consumer groups",
        "offset-expired rebalance GroupChanged MemberChanged MemberGone OffsetCommitted GroupDeleting \
         MemberLeaving OffsetCommit OffsetFetch JoinGroup Heartbeat LeaveGroup SyncGroup DescribeGroups \
         ListGroups DeleteGroups OffsetDelete ConsumerGroupHeartbeat ConsumerGroupDescribe",
    ),
    (
        Feature::Quorum,
        "metadata quorum",
        "controller-elected quorum-resigned snapshot-loaded snapshot-fetched voters-changed SnapshotWritten \
         SnapshotLoaded QuorumEpoch QuorumProspective QuorumCandidate QuorumVote QuorumLeader QuorumFollower \
         QuorumResigned QuorumDiskReplaced QuorumRejoined QuorumVoters Vote BeginQuorumEpoch EndQuorumEpoch \
         DescribeQuorum FetchSnapshot AddRaftVoter RemoveRaftVoter UpdateRaftVoter",
    ),
    (
        Feature::Storage,
        "logs and directories",
        "torn-tail-truncated log-dir-failed segments-expired log-cleaned replica-offline replica-moved LogLoaded \
         LogStart SegmentsDeleted Cleaned Expired ReplicaRemoved ReplicaPlaced ReplicaOffline LogDirFailed \
         DirectoryOffline ReplicaDamaged ReplicaFrozen AlterReplicaLogDirs DescribeLogDirs AssignReplicasToDirs",
    ),
    (
        Feature::Administration,
        "administration",
        "topic-deleted TopicCreated TopicDeleted FeatureChanged ConfigChanged CreateTopics DeleteTopics \
         DescribeAcls CreateAcls DeleteAcls DescribeConfigs AlterConfigs CreatePartitions IncrementalAlterConfigs \
         DescribeClientQuotas AlterClientQuotas DescribeUserScramCredentials AlterUserScramCredentials \
         UpdateFeatures DescribeCluster ListConfigResources DescribeTopicPartitions",
    ),
    (Feature::Replication, "replication", ""),
    (Feature::Faults, "faults", ""),
    (Feature::Pairs, "pairs of marks", ""),
    (Feature::Application, "application", ""),
];

impl Feature {
    /// Returns the feature that a mark, fact or API belongs to.
    #[must_use]
    pub fn of(name: &str) -> Feature {
        static BY_NAME: LazyLock<LeanMap<&str, Feature>> = LazyLock::new(|| {
            FEATURES
                .iter()
                .flat_map(|(feature, _, names)| names.split_whitespace().map(|name| (name, *feature)))
                .collect()
        });
        BY_NAME.get(name).copied().unwrap_or(Feature::Replication)
    }
}

/// The number of a feature, and the hash of a name. So it is the same in each build.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Signal(u32);

const HASH_BITS: u32 = 27;

impl Signal {
    #[must_use]
    pub fn new(feature: Feature, name: &[&str]) -> Self {
        let hash = name.iter().fold(0, |hash, part| xxh3_64_with_seed(part.as_bytes(), hash));
        Signal((feature as u32) << HASH_BITS | (hash >> (u64::BITS - HASH_BITS)) as u32)
    }

    /// The marks of a report include the assertions of its application.
    #[must_use]
    pub fn of_mark(name: &str) -> Self {
        Signal::new(if name.starts_with(ASSERTION) { Feature::Application } else { Feature::of(name) }, &[name])
    }

    /// `None` for a feature of a later build.
    #[must_use]
    pub fn feature(self) -> Option<Feature> {
        FEATURES.iter().map(|(feature, ..)| *feature).find(|feature| *feature as u32 == self.0 >> HASH_BITS)
    }
}

/// Those of one run. They are stored as one string, with eight hex digits for each.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Signals(Box<[Signal]>);

impl Signals {
    pub fn iter(&self) -> impl Iterator<Item = Signal> {
        self.0.iter().copied()
    }
}

impl FromIterator<Signal> for Signals {
    fn from_iter<T: IntoIterator<Item = Signal>>(signals: T) -> Self {
        let mut sorted = LeanSet::new();
        sorted.extend(signals);
        Signals(sorted.into_iter().collect())
    }
}

impl Serialize for Signals {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut text = String::new();
        self.iter().for_each(|signal| _ = write!(text, "{:08x}", signal.0));
        text.serialize(to)
    }
}

impl<'a> Deserialize<'a> for Signals {
    fn deserialize<D: Deserializer<'a>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let signals =
            (0..text.len()).step_by(8).map(|at| u32::from_str_radix(text.get(at..at + 8)?, 16).ok().map(Signal));
        signals
            .collect::<Option<_>>()
            .ok_or_else(|| serde::de::Error::custom("expected eight hex digits for each coverage feature"))
    }
}
