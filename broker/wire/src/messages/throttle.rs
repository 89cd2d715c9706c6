//! The field in which a response reports a quota (KIP-219).

use super::Response;

macro_rules! throttled {
    ($($name:ident)*) => {
        impl Response {
            /// Its `throttle_time_ms`. `None` for logins, and for the requests between nodes, which no quota limits.
            pub fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                match self {
                    $(Response::$name(body) => Some(&mut body.throttle_time_ms),)*
                    _ => None,
                }
            }
        }
    };
}

throttled! {
    Produce Fetch ListOffsets Metadata OffsetCommit OffsetFetch FindCoordinator JoinGroup Heartbeat LeaveGroup
    SyncGroup DescribeGroups ListGroups ApiVersions CreateTopics DeleteTopics DeleteRecords InitProducerId
    OffsetForLeaderEpoch AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit DescribeAcls CreateAcls DeleteAcls
    DescribeConfigs AlterConfigs AlterReplicaLogDirs DescribeLogDirs CreatePartitions DeleteGroups ElectLeaders
    IncrementalAlterConfigs AlterPartitionReassignments ListPartitionReassignments OffsetDelete DescribeClientQuotas
    AlterClientQuotas DescribeUserScramCredentials AlterUserScramCredentials UpdateFeatures DescribeCluster
    DescribeProducers UnregisterBroker DescribeTransactions ListTransactions ConsumerGroupHeartbeat
    ConsumerGroupDescribe ListConfigResources DescribeTopicPartitions AddRaftVoter RemoveRaftVoter UpdateRaftVoter
}
