//! Whether consumers with `read_committed` can read each partition to its end.
//!
//! That must work without another record, because there may never be one. So where they cannot yet, no canary is sent before the open
//! transactions have had time to end.

use crate::phases::setup::Setup;
use crate::rounds::in_rounds;
use crate::time_limits;
use broker_client::{Client, IsolationLevel, OffsetSpec};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Offset, TopicId, TopicIdPartition, TopicPartition};
use checker::Readable;
use scenarios_file::{Topic, Workload};
use sim::SimTime;
use std::time::Duration;

/// The pause between two questions to a leader.
const PAUSE: Duration = Duration::from_millis(100);
/// The most time for one answer.
const ANSWER: Duration = Duration::from_secs(10);

/// Outside clients may have some in any topic.
pub(crate) fn has_transactions(setup: &Setup, topic: &Topic) -> bool {
    let is_output =
        |one: &Workload| one.transactional().is_some_and(|transactions| transactions.topics.contains(&topic.name));
    !setup.clients_follow_scenario || setup.scenario.workloads.iter().any(is_output)
}

/// What the leaders of partitions with transactions said last.
pub(crate) struct ReadablePartitions<'a> {
    setup: &'a Setup,
    client: Client,
    all: LeanMap<TopicPartition, Readable>,
}

impl<'a> ReadablePartitions<'a> {
    pub(crate) async fn ask(setup: &'a Setup) -> Self {
        let client = setup.scene.client(setup.admin.clone(), "final-reader");
        let mut asked = ReadablePartitions { setup, client, all: LeanMap::new() };
        let view = &setup.scene.shared;
        let mut partitions = Vec::new();
        for topic in setup.topics().into_iter().filter(|topic| has_transactions(setup, topic)) {
            let Some(id) = view.view(|view| view.topic_id(&topic.name)) else { continue };
            let indexes = (0..).take(view.view(|view| view.partition_count(&topic.name)));
            partitions.extend(indexes.map(|index| (TopicPartition::new(topic.name.as_str(), index), id)));
        }

        let ask = async |(name, id): &(TopicPartition, TopicId)| {
            let end = asked.end(name, IsolationLevel::ReadUncommitted).await;
            let last_stable = asked.end(name, IsolationLevel::ReadCommitted).await?;
            let partition = TopicIdPartition { topic: *id, partition: name.partition };
            Some((name.clone(), Readable { partition, last_stable, end: end? }))
        };
        asked.all = in_rounds(&partitions, &ask).await.into_iter().flatten().collect();
        asked
    }

    async fn end(&self, partition: &TopicPartition, isolation: IsolationLevel) -> Option<Offset> {
        let (env, admin) = (&self.setup.admin, self.client.admin());
        let listed = env.until(env.mono() + ANSWER, admin.list_offset(partition, OffsetSpec::Latest, isolation)).await;
        listed?.ok()?.offset
    }

    /// The partitions that cannot be read to their end yet.
    pub(crate) fn late(&self) -> LeanSet<TopicPartition> {
        let late = self.all.iter().filter(|(_, one)| one.last_stable < one.end);
        late.map(|(partition, _)| partition.clone()).collect()
    }

    /// Waits for the partitions that were not readable to their end.
    pub(crate) async fn wait(&mut self) {
        let give_up =
            self.setup.admin.mono() + self.setup.extended(time_limits::open_transactions(&self.setup.scenario));
        while !self.late().is_empty() && self.setup.admin.mono() < give_up {
            self.setup.cluster.world.sleep(PAUSE).await;
            for partition in self.late() {
                let last_stable = self.end(&partition, IsolationLevel::ReadCommitted).await;
                if let (Some(one), Some(last_stable)) = (self.all.get_mut(&partition), last_stable) {
                    one.last_stable = last_stable;
                }
            }
        }
    }

    pub(crate) fn results(&self) -> Vec<Readable> {
        self.all.values().copied().collect()
    }
}

/// Waits until the coordinators have ended all transactions, at most until those that began by `began` have timed out.
pub(crate) async fn wait_for_timeouts(setup: &Setup, began: SimTime) {
    let deadline = began + setup.extended(time_limits::open_transactions(&setup.scenario));
    let have_ended = || !setup.scene.shared.view(|view| view.has_open_transactions());
    let _ = setup.cluster.world.wait_for(deadline, Duration::from_millis(100), have_ended).await;
}
