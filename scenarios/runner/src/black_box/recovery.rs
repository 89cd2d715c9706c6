//! Whether a cluster without faults serves its clients: it answers for each partition, accepts writes, ends its
//! transactions, and lets its groups read everything.

use super::features::Feature;
use super::{BlackBox, RESPONSE, has_transactions};
use crate::rounds::in_rounds;
use crate::time_limits;
use crate::workloads::canaries::{self, Destination};
use broker_client::{IsolationLevel, OffsetSpec, ProducerConfig};
use broker_types::lean::LeanMap;
use broker_types::{GroupId, MonoTime, Offset, TopicIdPartition, TopicPartition};
use checker::{Awaited, Canary, Readable};
use scenarios_file::Scenario;
use std::collections::BTreeSet;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(500);

/// The end of each partition that has answered.
pub(crate) type Ends = LeanMap<TopicPartition, (TopicIdPartition, Offset)>;

impl BlackBox<'_> {
    async fn end(&self, partition: &TopicPartition, isolation: IsolationLevel, deadline: MonoTime) -> Option<Offset> {
        let admin = self.client.admin();
        loop {
            match self.env.until(deadline, admin.list_offset(partition, OffsetSpec::Latest, isolation)).await? {
                Ok(listed) if listed.offset.is_some() => return listed.offset,
                _ => self.env.sleep(POLL).await,
            }
        }
    }

    pub(crate) async fn ends(&self, patience: Duration) -> Ends {
        let deadline = self.env.mono() + patience;
        let ask = async |(name, id): &(TopicPartition, TopicIdPartition)| {
            Some((name.clone(), (*id, self.end(name, IsolationLevel::ReadUncommitted, deadline).await?)))
        };
        self.during("waiting for the leaders", in_rounds(&self.partitions, &ask)).await.into_iter().flatten().collect()
    }

    /// Waits until each partition has a leader that answers.
    ///
    /// # Errors
    /// The first partition without one.
    pub(crate) async fn await_leaders(&self, patience: Duration) -> Result<(), String> {
        let ends = self.ends(patience).await;
        match self.partitions.iter().find(|(name, _)| !ends.contains_key(name)) {
            Some((name, _)) => Err(format!("no leader of {name} answered within {} s", patience.as_secs())),
            None => Ok(()),
        }
    }

    /// Writes one record to each partition.
    pub(crate) async fn send_canaries(&self, patience: Duration) -> Vec<Canary> {
        self.scene.recorder.begin_probes();
        let usual = ProducerConfig::default();
        let config = ProducerConfig {
            idempotence: self.features.lacks(Feature::Idempotence).is_none(),
            delivery_timeout: patience + usual.linger,
            request_timeout: usual.request_timeout.min(patience),
            ..usual
        };
        let destinations = self.partitions.iter().map(|(name, id)| Destination {
            partition: name.clone(),
            topic: id.topic,
            needs_key: false,
        });
        let destinations = Vec::from_iter(destinations);
        self.during("writing once more", canaries::send(&self.scene, &self.env, &destinations, config)).await
    }

    /// Waits until no transaction holds back the records before `ends`.
    pub(crate) async fn await_transactions(&self, scenario: &Scenario, ends: &Ends) -> Vec<Readable> {
        let deadline = self.env.mono() + time_limits::open_transactions(scenario);
        let mut all = Vec::new();
        for (name, &(partition, end)) in ends.iter().filter(|(name, _)| has_transactions(scenario, name.topic.as_str()))
        {
            let mut last_stable = None;
            loop {
                let asked = self.end(name, IsolationLevel::ReadCommitted, self.env.mono() + RESPONSE);
                last_stable = self.during("waiting for open transactions", asked).await.or(last_stable);
                if last_stable >= Some(end) || self.env.mono() >= deadline {
                    break;
                }
                self.env.sleep(POLL).await;
            }
            all.extend(last_stable.map(|last_stable| Readable { partition, last_stable, end }));
        }
        all
    }

    /// Waits until each group with members has committed `ends`. Returns one canary for each group and partition.
    pub(crate) async fn await_groups(&self, scenario: &Scenario, ends: &Ends) -> Vec<Canary> {
        let members = &self.scene.shared.members;
        let mut topics: LeanMap<String, BTreeSet<&str>> = LeanMap::new();
        for (number, (index, _)) in crate::cluster::group_members::planned(scenario).into_iter().enumerate() {
            let workload = &scenario.workloads[index];
            if let Some((_, group)) = workload.membership().filter(|_group| members.is_expected(number)) {
                topics.entry(group.group).or_default().extend(workload.subscribed());
            }
        }

        // The transaction of a member that has crashed holds back its offsets until it times out.
        let deadline = self.env.mono() + time_limits::groups(scenario) + time_limits::open_transactions(scenario);
        let mut canaries = Vec::new();
        for (group, topics) in topics {
            let own = ends.iter().filter(|(name, _)| topics.contains(name.topic.as_str()));
            let own: Ends = own.map(|(name, end)| (name.clone(), *end)).collect();
            let group = GroupId::from(group.as_str());
            canaries.extend(self.during("waiting for the groups", self.await_group(&group, &own, deadline)).await);
        }
        canaries
    }

    async fn await_group(&self, group: &GroupId, ends: &Ends, deadline: MonoTime) -> Vec<Canary> {
        let admin = self.client.admin();
        let session = self.scene.recorder.session();
        let partitions = Vec::from_iter(ends.keys().cloned());
        let requires_stable = self.features.lacks(Feature::OffsetsInTransactions).is_none();
        loop {
            let invoked = self.scene.now();
            let found = admin.committed_offsets(group, Some(&partitions), requires_stable).await;
            found.iter().for_each(|found| self.scene.recorder.found_offsets(session, invoked, self.scene.now(), found));

            let canary = |(name, &(id, end)): (&TopicPartition, &(TopicIdPartition, Offset))| {
                let position = found.as_ref().map(|found| {
                    let own = found.offsets.iter().find(|(owned, _)| owned.partition == *name);
                    own.and_then(|(_, committed)| committed.as_ref()).map_or(Offset::ZERO, |commit| commit.offset)
                });
                let error = match position {
                    Ok(at) if at >= end => None,
                    Ok(at) => Some(format!("its position in {name} stays at {at}, but the log ends at {end}")),
                    Err(error) => Some(format!("its position in {name} cannot be fetched: {error}")),
                };
                let offsets = position.ok().map(|at| (at, end));
                Canary {
                    what: format!("read everything in group {group}"),
                    error,
                    code: position.err().map(|error| error.code),
                    awaited: Awaited { group: Some(group.clone()), partition: Some(id), offsets, ..Awaited::default() },
                }
            };
            let canaries = Vec::from_iter(ends.iter().map(canary));
            if canaries.iter().all(|canary| canary.error.is_none()) || self.env.mono() >= deadline {
                return canaries;
            }
            self.env.sleep(POLL).await;
        }
    }
}
