//! Keeps a member subscribed to the topics of its workload, by name or by pattern.

use broker_client::{Client, GroupConsumer};
use broker_types::TopicName;
use scenarios_file::{Consume, GroupMembership, Subscription};

pub(crate) struct Subscriber {
    client: Client,
    topics: Vec<TopicName>,
    /// The topics that the member has found, if it matches its pattern itself.
    found: Option<Vec<TopicName>>,
    updates: u64,
}

impl Subscriber {
    pub(crate) fn new(
        client: &Client,
        consumer: &mut GroupConsumer,
        workload: &Consume,
        group: &GroupMembership,
    ) -> Self {
        let topics: Vec<TopicName> = workload.topics().map(TopicName::from).collect();
        let pattern = workload.topics().collect::<Vec<_>>().join("|").replace('.', r"\.");
        let mut found = None;
        if group.subscription == Subscription::Names {
            consumer.subscribe(&topics);
        } else if consumer.subscribe_regex(&pattern).is_err() {
            // Only the coordinator of a KIP-848 group matches patterns.
            client.watch_all_topics();
            found = Some(Vec::new());
        }
        Subscriber { client: client.clone(), topics, found, updates: 0 }
    }

    /// Subscribes again if the matching topics have changed.
    pub(crate) fn update(&mut self, consumer: &mut GroupConsumer) {
        let Some(found) = &mut self.found else { return };
        let matching: Vec<_> = self.client.all_topics().into_iter().filter(|name| self.topics.contains(name)).collect();
        self.updates += 1;
        // As in Kafka, a member joins even if nothing matches. It has one poll to get the metadata first.
        if matching != *found || matching.is_empty() && self.updates == 2 {
            consumer.subscribe(&matching);
            *found = matching;
        }
    }
}
