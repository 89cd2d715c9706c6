//! The features that a Kafka-compatible broker may lack, and what cannot be tested without each.

use broker_wire::messages::ApiKey;
use scenarios_file::{BrokerSystem, GroupProtocol, Workload};
use std::collections::BTreeMap;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feature {
    TopicCreation,
    Idempotence,
    Groups,
    /// KIP-345
    StaticMembers,
    /// KIP-848
    ConsumerProtocol,
    Transactions,
    /// With the fencing of members (KIP-447).
    OffsetsInTransactions,
    /// A sequence has a topic of its own, and reads the whole state after each request.
    RequestSequences,
}

impl Feature {
    /// The APIs that this feature needs, each with the lowest version that our client can use.
    fn apis(self) -> &'static [(ApiKey, i16)] {
        use ApiKey as Api;
        match self {
            Feature::TopicCreation => &[(Api::CreateTopics, 0)],
            Feature::Idempotence => &[(Api::InitProducerId, 0)],
            Feature::Groups => &[
                (Api::FindCoordinator, 0),
                (Api::JoinGroup, 0),
                (Api::SyncGroup, 0),
                (Api::Heartbeat, 0),
                (Api::LeaveGroup, 0),
                (Api::OffsetCommit, 0),
                (Api::OffsetFetch, 0),
            ],
            Feature::StaticMembers => &[(Api::JoinGroup, 5), (Api::LeaveGroup, 3)],
            Feature::ConsumerProtocol => &[(Api::ConsumerGroupHeartbeat, 0), (Api::OffsetCommit, 9)],
            Feature::Transactions => {
                &[(Api::InitProducerId, 0), (Api::FindCoordinator, 1), (Api::AddPartitionsToTxn, 0), (Api::EndTxn, 0)]
            }
            Feature::OffsetsInTransactions => {
                &[(Api::AddOffsetsToTxn, 0), (Api::TxnOffsetCommit, 3), (Api::OffsetFetch, 7)]
            }
            Feature::RequestSequences => &[
                (Api::CreateTopics, 7),
                (Api::DeleteTopics, 6),
                (Api::Metadata, 10),
                (Api::DescribeGroups, 0),
                (Api::DescribeTransactions, 0),
            ],
        }
    }

    fn builds_on(self) -> &'static [Feature] {
        match self {
            Feature::OffsetsInTransactions => &[Feature::Groups, Feature::Transactions],
            Feature::RequestSequences => &[Feature::Groups, Feature::Transactions, Feature::OffsetsInTransactions],
            _ => &[],
        }
    }

    /// The features without which a workload cannot run. A producer can do without idempotence.
    pub fn needed_by(workload: &Workload) -> Vec<Feature> {
        let mut all = Vec::from_iter(match workload {
            Workload::Transform(_) => Some(Feature::OffsetsInTransactions),
            Workload::RequestSequences(_) => Some(Feature::RequestSequences),
            Workload::Consume(consume) if consume.group.is_some() => Some(Feature::Groups),
            _ => workload.transactional().and(Some(Feature::Transactions)),
        });
        if let Some((_, group)) = workload.membership() {
            all.extend(group.static_members.then_some(Feature::StaticMembers));
            all.extend((group.protocol == GroupProtocol::Consumer).then_some(Feature::ConsumerProtocol));
        }
        all
    }

    fn guarantees(self) -> &'static str {
        match self {
            Feature::TopicCreation => "topics with chosen replicas and settings",
            Feature::Idempotence => "that a retry neither duplicates nor reorders a record",
            Feature::Groups => "consumer groups and their committed offsets",
            Feature::StaticMembers => "static members of groups",
            Feature::ConsumerProtocol => "groups with the protocol of KIP-848",
            Feature::Transactions => "the atomicity and isolation of transactions",
            Feature::OffsetsInTransactions => "exactly-once processing",
            Feature::RequestSequences => "the results of generated sequences of requests",
        }
    }
}

/// What one broker has reported in ApiVersions: the highest version of each API that our client has too.
pub struct BrokerFeatures(pub(crate) BTreeMap<ApiKey, i16>);

/// The guarantees that cannot be tested on a system, each with the reason.
pub fn untested(system: &BrokerSystem) -> Vec<String> {
    use Feature::*;
    let features = BrokerFeatures::of(system);
    let all = [
        TopicCreation,
        Idempotence,
        Groups,
        StaticMembers,
        ConsumerProtocol,
        Transactions,
        OffsetsInTransactions,
        RequestSequences,
    ];
    all.into_iter().filter_map(|feature| features.lacks(feature)).collect()
}

impl BrokerFeatures {
    pub(crate) fn of(system: &BrokerSystem) -> Self {
        let known = system.versions.iter().filter_map(|(key, version)| Some((ApiKey::from_code(*key)?, *version)));
        BrokerFeatures(known.collect())
    }

    /// `None` if the broker has the feature. Otherwise, what cannot be tested and why.
    pub fn lacks(&self, feature: Feature) -> Option<String> {
        let mut apis = [&feature].into_iter().chain(feature.builds_on()).flat_map(|feature| feature.apis());
        let (api, lowest) = apis.find(|(api, lowest)| self.0.get(api) < Some(lowest))?;
        let version = if self.0.contains_key(api) { format!(" in version {lowest}") } else { String::new() };
        Some(format!("{}, because the broker lacks {}{version}", feature.guarantees(), api.name()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_feature_needs_each_of_its_apis_in_a_recent_version() {
        let with = |api, version| {
            let mut versions = BTreeMap::from_iter(ApiKey::ALL.iter().map(|api| (*api, 9)));
            versions.insert(api, version);
            versions.retain(|_, version| *version >= 0);
            BrokerFeatures(versions).lacks(Feature::OffsetsInTransactions)
        };
        assert_eq!(with(ApiKey::TxnOffsetCommit, 3), None);
        assert!(with(ApiKey::TxnOffsetCommit, 2).unwrap().ends_with("lacks TxnOffsetCommit in version 3"));
        assert_eq!(with(ApiKey::EndTxn, -1).unwrap(), "exactly-once processing, because the broker lacks EndTxn");
    }
}
