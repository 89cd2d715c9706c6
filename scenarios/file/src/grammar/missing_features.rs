//! Compares the features that a scenario uses with those of its version of Kafka.

use super::action::Action;
use super::cluster::kafka_version::{
    CONSUMER_GROUPS, GROUP_PROTOCOLS, OPTIONAL_ELIGIBLE_LEADERS, SHARE_AND_STREAMS_GROUPS, TRANSACTION_VERSIONS,
};
use super::scenario::Scenario;
use super::workload::GroupProtocol;

impl Scenario {
    /// A sentence for each feature that the scenario uses, and that its version of Kafka lacks.
    #[must_use]
    pub fn missing_features(&self) -> Vec<String> {
        let cluster = &self.cluster;
        let Some(version) = cluster.kafka_version else { return Vec::new() };
        let has_group = |protocol| self.memberships().any(|(_, group)| group.protocol == protocol);
        let raises_level =
            self.actions().any(|action| matches!(action, Action::SetTransactionVersion(change) if change.level > 0));
        // Kafka 3.7 to 3.9 offer the new consumer protocol as a preview.
        let has_preview = cluster.config.get(GROUP_PROTOCOLS).is_some_and(|list| list.to_string().contains("consumer"));

        let needs = [
            (cluster.transaction_version > 0 || raises_level, "a transaction version above 0", TRANSACTION_VERSIONS),
            (cluster.eligible_leaders, "`eligible-leaders = true`", OPTIONAL_ELIGIBLE_LEADERS),
            (has_group(GroupProtocol::Consumer) && !has_preview, "`protocol = \"consumer\"`", CONSUMER_GROUPS),
            (has_group(GroupProtocol::Share), "`share-consume`", SHARE_AND_STREAMS_GROUPS),
            (has_group(GroupProtocol::Streams), "`protocol = \"streams\"`", SHARE_AND_STREAMS_GROUPS),
        ];
        let missing = needs.into_iter().filter(|(is_used, _, since)| *is_used && version.is_before(*since));
        let sentence = |(_, what, (major, minor)): (bool, &str, (u32, u32))| {
            format!(
                "{what} needs Kafka {major}.{minor}, but your cluster has {version}; choose another scenario, or try \
                 --set kafka.version={major}.{minor}"
            )
        };
        missing.map(sentence).collect()
    }
}
