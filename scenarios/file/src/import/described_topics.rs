//! Gives a scenario's topics the replicas and the durability that they would have on the user's cluster.

use crate::grammar::cluster::{Config, Topic};
use crate::{Action, Scenario};

impl Scenario {
    /// The topics of `[[topic]]`, then those that steps create.
    pub(super) fn all_topics_mut(&mut self) -> impl Iterator<Item = &mut Topic> {
        let created = self.steps.iter_mut().filter_map(|step| match &mut step.action {
            Action::CreateTopic(topic) => Some(topic),
            _ => None,
        });
        self.topics.iter_mut().chain(created)
    }
}

impl Topic {
    /// Removes the replicas above `count`.
    pub(super) fn limit_replicas(&mut self, count: u32) {
        self.replication_factor = self.replication_factor.min(count);
        self.replicas.iter_mut().for_each(|replicas| replicas.truncate(count as usize));
    }

    /// Removes the settings by which the topic could be more durable than the cluster's other topics.
    pub(super) fn inherit_durability(&mut self) {
        self.config.retain(|key, value| match key.as_str() {
            "min.insync.replicas" | "flush.messages" | "flush.ms" => false,
            "unclean.leader.election.enable" => value.to_string().eq_ignore_ascii_case("true"),
            _ => true,
        });
    }
}

/// The value of `default.replication.factor`, if the settings have one.
pub(super) fn stated_replicas(nodes: &Config) -> Option<u32> {
    nodes.get(super::replication::FACTOR)?.to_string().parse().ok().filter(|count| *count > 0)
}
