//! A new group and a new transactional id on a new topic, after a loss of committed records.
//!
//! The judge cannot hold the scenario's own groups and producers to their promises after such a loss. Nothing excuses these new
//! ones, so they show whether the coordinators have recovered.

use crate::faults::new_topic;
use crate::phases::boot::set_rules;
use crate::phases::evidence::Unserved;
use crate::phases::heal::Recovery;
use crate::phases::setup::Setup;
use crate::phases::{checker_context, time_limits};
use crate::workloads::fresh_clients;
use broker_types::{GroupId, TopicId, TopicIdPartition, TopicPartition};
use checker::{Awaited, Canary, LedgerEntry, Reason, TopicAsk};
use scenarios_file::{CommitMode, ConfigValue, GroupMembership, Scenario, Topic, Workload};
use std::time::Duration;

/// The name of the topic, the group and the transactional id, unless the scenario uses it.
const NAME: &str = "trial-after-faults";
/// The pause before the creation of the topic is repeated.
const PAUSE: Duration = Duration::from_millis(500);
/// Scenarios choose short timeouts to let transactions time out. These transactions have to succeed.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The new topic of a run.
pub(crate) struct FreshStart<'a> {
    setup: &'a Setup,
    pub(crate) topic: Topic,
    partition: TopicIdPartition,
}

impl<'a> FreshStart<'a> {
    /// Creates the topic if the run needs it. Returns a failed canary if that is not possible.
    pub(crate) async fn begin(setup: &'a Setup, recovery: &Recovery<'_>) -> Result<Option<Self>, Box<Canary>> {
        // A cluster that never got in sync has already failed. With outside clients, each topic counts as the application's.
        if recovery.in_sync.is_none() || !setup.clients_follow_scenario || !is_needed(setup) {
            return Ok(None);
        }
        let name = unused_name(&setup.scenario);
        let (topic, id) = create(setup, &name).await.map_err(|(error, code)| Canary {
            code,
            what: format!("create topic {name}"),
            error: Some(error),
            awaited: Awaited::default(),
        })?;
        set_rules(setup, id, 1, checker_context::partition(&setup.scenario, Some(&topic)));
        recovery.catch_up(&setup.cluster).await;
        Ok(Some(FreshStart { setup, topic, partition: TopicIdPartition { topic: id, partition: 0 } }))
    }

    pub(crate) fn has_transactions(&self) -> bool {
        self.setup.scenario.workloads.iter().any(|workload| workload.transactional().is_some())
    }

    /// Runs the producer if the scenario has transactions, and then the group if it has groups. The topic needs a record by then.
    pub(crate) async fn run_clients(&self) -> Vec<Canary> {
        let mut canaries = Vec::from_iter(self.write().await);
        if canaries.iter().all(|canary| canary.error.is_none()) {
            canaries.extend(self.read().await);
        }
        canaries
    }

    async fn write(&self) -> Option<Canary> {
        let (Setup { scenario, scene, admin, .. }, name) = (self.setup, &self.topic.name);
        let settings = scenario.workloads.iter().find_map(Workload::transactional)?;
        let longest = Duration::from_millis(time_limits::millis(scenario, "transaction.max.timeout.ms", 900_000));
        let timeout = settings.timeout.0.max(TRANSACTION_TIMEOUT.min(longest));
        let work = fresh_clients::abort_and_commit(admin, scene, name, name, timeout, settings.version);
        Some(Canary {
            code: None,
            what: format!("abort and commit with the new transactional id {name}"),
            error: self.within(self.setup.extended(time_limits::CLIENTS), work).await,
            awaited: Awaited { partition: Some(self.partition), producers: vec![name.clone()], ..Awaited::default() },
        })
    }

    async fn read(&self) -> Option<Canary> {
        let (Setup { scenario, scene, admin, .. }, name) = (self.setup, &self.topic.name);
        let (_, settings) =
            scenario.memberships().find(|(_, group)| group.protocol != scenarios_file::GroupProtocol::Share)?;
        let group = GroupMembership {
            group: name.clone(),
            commit: CommitMode::AfterProcessing,
            // A static member does not leave.
            static_members: false,
            ..settings
        };
        let partition = TopicPartition::new(name.as_str(), 0);
        let work = fresh_clients::read_and_commit(admin, scene, &partition, &group);
        Some(Canary {
            code: None,
            what: format!("read and commit in the new group {name}"),
            error: self.within(self.setup.extended(time_limits::groups(scenario)), work).await,
            awaited: Awaited {
                group: Some(GroupId::from(name.as_str())),
                partition: Some(self.partition),
                ..Awaited::default()
            },
        })
    }

    /// Returns the error of `work`, if it fails or takes longer than `limit`.
    async fn within(&self, limit: Duration, work: impl Future<Output = Result<(), String>>) -> Option<String> {
        let env = &self.setup.admin;
        let result = env.until(env.mono() + limit, work).await;
        result.unwrap_or_else(|| Err(format!("it did not succeed within {} s", limit.as_secs()))).err()
    }
}

/// Whether the scenario uses a coordinator, and committed records were lost in a way that Kafka allows.
fn is_needed(setup: &Setup) -> bool {
    let is_loss = |entry: &LedgerEntry| matches!(entry.reason, Reason::UncleanElection | Reason::LossBeyondBudget);
    checker_context::coordinators(&setup.scenario).next().is_some()
        && setup.scene.shared.judge(|judge| judge.ledger().iter().any(is_loss)) == Some(true)
}

fn unused_name(scenario: &Scenario) -> String {
    // The transactional ids of workloads end with a hyphen and a number.
    let is_used = |name: &str| {
        scenario.all_topics().any(|topic| topic.name == name)
            || scenario.memberships().any(|(_, group)| group.group == name)
    };
    let mut name = NAME.to_owned();
    while is_used(&name) {
        name.push('x');
    }
    name
}

/// Creates a topic with one partition that keeps all records, on the brokers that are left.
async fn create(setup: &Setup, name: &str) -> Result<(Topic, TopicId), Unserved> {
    let (world, scene) = (&setup.cluster.world, &setup.scene);
    let admin = scene.client(setup.admin.clone(), "admin").admin();
    let (session, deadline) = (scene.recorder.session(), world.now() + time_limits::CLIENTS);
    loop {
        let brokers = scene.shared.view(|view| view.unfenced.values().filter(|unfenced| **unfenced).count());
        let mut topic = Topic::new(name, 1, u32::try_from(brokers.clamp(1, 3)).unwrap_or(1));
        let config = [
            ("cleanup.policy", "delete"),
            ("retention.ms", "-1"),
            ("retention.bytes", "-1"),
            ("min.insync.replicas", "1"),
        ];
        topic.config.extend(config.map(|(key, value)| (key.to_owned(), ConfigValue::Text(value.to_owned()))));
        let op = scene.recorder.topic(session, scene.now(), name, TopicAsk::Create(1));
        let answer = admin.create_topic(&new_topic(&topic)).await;
        scene.recorder.topic_answered(op, scene.now(), answer.as_ref().map(drop));
        // A request can have created the topic although its response was lost.
        let created = scene.shared.view(|view| Some((view.topic_id(name)?, view.partition(name, 0)?.replicas.len())));
        if let Some((id, replicas)) = created {
            return Ok((Topic { replication_factor: u32::try_from(replicas).unwrap_or(1), ..topic }, id));
        }
        if world.now() >= deadline {
            return Err(answer.map_or_else(
                |error| (error.to_string(), Some(error.code)),
                |_| ("no controller reports it".to_owned(), None),
            ));
        }
        world.sleep(PAUSE).await;
    }
}
