//! What an operator does to topics, settings and nodes during a run. The runner's own client sends the requests.
//!
//! An operation has an effect if the nodes report the change, whatever the answer was.

mod brokers;
mod nodes;
mod voters;

pub(super) use brokers::Departures;

use super::targets::describe;
use super::{Due, Faults, Fired};
use crate::cluster::{PartitionView, Shared};
use crate::history::Recorder;
use crate::node_names::{log_dir, node_name};
use broker_client::{Admin, Client, ClientConfig, ClientError, NewTopic};
use broker_env::SharedEnv;
use broker_types::{NodeId, Offset, TopicId, TopicIdPartition, TopicName, TopicPartition};
use scenarios_file::{
    Action, AddPartitions, AlterConfig, DeleteRecords, ElectLeader, MoveReplicas, NodeChange, Target, Topic,
    is_controller_id,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// How often to look whether an operation has ended.
const CHANGING: Duration = Duration::from_millis(20);
/// `request.timeout.ms` of the operator.
const ATTEMPT: Duration = Duration::from_secs(10);
/// Changes of topics and settings are repeated until the faults end. Other requests get one [`ATTEMPT`].
const PERSISTENCE: Duration = Duration::from_secs(24 * 3600);

/// The name of the effect, or why there was none.
type Effect = Result<&'static str, String>;

/// An operation that has not ended.
pub(super) struct Operation {
    record: usize,
    action: Action,
    /// The topic or broker that it changes. `None` for settings of brokers, and for voters.
    topic: Option<String>,
    brokers: Vec<NodeId>,
    /// `None` while it waits for an earlier operation.
    effect: Option<oneshot::Receiver<Effect>>,
}

impl Operation {
    fn is_of_partition(&self) -> bool {
        matches!(
            self.action,
            Action::ElectLeader(_)
                | Action::DeleteRecords(_)
                | Action::Reassign(_)
                | Action::CancelReassignment(_)
                | Action::MoveReplicas(_)
        )
    }

    fn is_of_voters(&self) -> bool {
        matches!(self.action, Action::AddVoter(_) | Action::RemoveVoter(_) | Action::Reconfigure(_))
    }

    fn is_persistent(&self) -> bool {
        !(self.is_of_partition() || self.is_of_voters() || matches!(self.action, Action::RemoveBroker(_)))
    }

    /// Changes of the voters do not wait: the quorum has to put them in order.
    fn waits_for(&self, earlier: &Operation) -> bool {
        self.topic == earlier.topic
            && !(self.is_of_voters() || earlier.is_of_voters())
            && (!earlier.is_of_partition() || matches!(self.action, Action::DeleteTopic(_)))
    }
}

impl Faults<'_> {
    pub(super) fn operate(&mut self, step: &Fired, action: Action) {
        let mut brokers = Vec::new();
        let (topic, target) = match &action {
            Action::CreateTopic(topic) => (Some(topic.name.clone()), topic.name.clone()),
            Action::DeleteTopic(one) => (Some(one.topic.clone()), one.topic.clone()),
            Action::AddPartitions(one) => (Some(one.topic.clone()), one.topic.clone()),
            Action::DeleteRecords(DeleteRecords { partition, before }) => {
                let limit = before.map_or("the high watermark".to_owned(), |before| format!("offset {before}"));
                (Some(partition.0.topic.to_string()), format!("{} below {limit}", partition.0))
            }
            Action::ElectLeader(ElectLeader { partition, unclean }) => {
                let kind = if *unclean { "an unclean" } else { "a preferred" };
                (Some(partition.0.topic.to_string()), format!("{kind} election for {}", partition.0))
            }
            Action::Reassign(one) => {
                brokers = self.resolve_replicas(&one.replicas);
                let names: Vec<String> = brokers.iter().copied().map(node_name).collect();
                (Some(one.partition.0.topic.to_string()), format!("{} to {}", one.partition.0, names.join(", ")))
            }
            Action::CancelReassignment(one) => (Some(one.partition.0.topic.to_string()), one.partition.0.to_string()),
            Action::MoveReplicas(MoveReplicas { partition, directory }) => {
                let to = directory.map_or("the next directory".to_owned(), |number| format!("directory {number}"));
                (Some(partition.0.topic.to_string()), format!("{} to {to}", partition.0))
            }
            Action::AlterConfig(AlterConfig { topic, node, config }) => {
                brokers.extend(node.iter().flat_map(|node| self.resolve(node)).filter(|id| !is_controller_id(*id)));
                let owner = topic.clone().or_else(|| Some(describe(node.as_ref()?, &brokers)));
                let values: Vec<String> = config.iter().map(|(key, value)| format!("{key}={value}")).collect();
                (topic.clone(), format!("{} for {}", values.join(", "), owner.as_deref().unwrap_or("all brokers")))
            }
            Action::AddVoter(one) if one.node == Target::AnyController => {
                brokers.clone_from(&self.cluster.voters);
                (None, one.node.to_string())
            }
            Action::AddVoter(one) | Action::RemoveVoter(one) => {
                brokers = self.resolve(&one.node);
                (None, describe(&one.node, &brokers))
            }
            Action::AddBroker(one) | Action::RemoveBroker(one) => {
                brokers = self.resolve(&one.node);
                (Some(one.node.to_string()), one.node.to_string())
            }
            other => unreachable!("`{}` is not an operation", other.word()),
        };
        let record = self.record(step, target);
        let hit = &mut self.records[record].hit;
        if !matches!(action, Action::AddBroker(_) | Action::RemoveBroker(_)) {
            hit.topic.clone_from(&topic);
        }
        if let Action::AlterConfig(change) = &action {
            hit.keys.extend(change.config.keys().cloned());
        }
        self.enqueue(record, action, topic, brokers);
    }

    pub(super) fn enqueue(&mut self, record: usize, action: Action, topic: Option<String>, brokers: Vec<NodeId>) {
        self.operations.push(Operation { record, action, topic, brokers, effect: None });
        if self.operations.len() == 1 {
            self.advance_operations();
        }
    }

    /// Records the operations that have ended, and starts those whose turn it is.
    pub(super) fn advance_operations(&mut self) {
        let now = self.cluster.world.now();
        for mut operation in std::mem::take(&mut self.operations) {
            if let Some(Ok(effect)) = operation.effect.as_mut().map(oneshot::Receiver::try_recv) {
                self.records[operation.record].to = Some(now);
                match effect {
                    Ok(_) if matches!(operation.action, Action::Reconfigure(_)) => {
                        if !self.have_ended {
                            self.records[operation.record].to = None;
                            self.begin_edit(operation.record, operation.brokers[0], operation.action);
                        }
                    }
                    Ok(effect) => self.count(operation.record, effect),
                    Err(why) if operation.action.internal_topic().is_some() && is_refusal(&why) => {
                        self.records[operation.record].target += &format!(" ({why})");
                        self.count(operation.record, "changes refused");
                    }
                    Err(why) => self.records[operation.record].target += &format!(" ({why})"),
                }
                continue;
            }
            if operation.effect.is_none() && !self.operations.iter().any(|earlier| operation.waits_for(earlier)) {
                operation.effect = Some(self.begin(&operation));
            }
            self.operations.push(operation);
        }
        if !self.operations.is_empty() {
            self.plan(now + CHANGING, Due::Operations);
        }
    }

    /// The part of an operation that needs no request.
    fn prepare(&mut self, operation: &Operation) -> Result<(), &'static str> {
        match (&operation.action, operation.brokers.first().copied()) {
            (Action::AddBroker(_) | Action::RemoveBroker(_), None) => Err("no such broker"),
            (Action::RemoveBroker(_), Some(_)) if self.have_ended => Err("the faults ended first"),
            (Action::RemoveBroker(_), Some(node)) if !self.departures.begin(node) => Err("it was removed before"),
            (Action::AddBroker(_), Some(node)) if !self.departures.end(node) => Err("it was not removed"),
            (Action::AddBroker(_), Some(node)) => {
                self.start(None, node);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn begin(&mut self, operation: &Operation) -> oneshot::Receiver<Effect> {
        let (done, effect) = oneshot::channel();
        if let Err(why) = self.prepare(operation) {
            let _ = done.send(Err(why.to_owned()));
            return effect;
        }
        let default_api_timeout = if operation.is_persistent() { PERSISTENCE } else { ATTEMPT };
        let mut config =
            ClientConfig { request_timeout: ATTEMPT, default_api_timeout, ..self.scene.client_config("admin") };
        let down: Vec<String> = self.conditions().down.into_iter().map(node_name).collect();
        // The moment of these operations matters, and attempts at stopped brokers would delay them by seconds.
        if !operation.is_persistent() && config.bootstrap.iter().any(|(host, _)| !down.contains(host)) {
            config.bootstrap.retain(|(host, _)| !down.contains(host));
        }
        let (env, shared) = (self.admin.clone(), self.cluster.shared.clone());
        let operator = Operator {
            admin: Client::new(env.clone(), config.clone()).admin(),
            env,
            shared,
            recorder: self.scene.recorder.clone(),
            world: self.cluster.world.clone(),
            departures: self.departures.clone(),
        };
        let (action, brokers) = (operation.action.clone(), operation.brokers.clone());
        let (hosts, voters) = (self.cluster.hosts.clone(), self.cluster.voters.clone());
        self.admin.go("operation", async move {
            let _ = done.send(match &action {
                Action::CreateTopic(topic) => operator.create(topic).await,
                Action::DeleteTopic(one) => operator.delete(&one.topic).await,
                Action::AddPartitions(change) => operator.grow(change).await,
                Action::AlterConfig(change) => operator.alter(change, brokers).await,
                Action::DeleteRecords(deletion) => operator.trim(deletion).await,
                Action::ElectLeader(election) => operator.elect(election).await,
                Action::Reassign(one) => operator.reassign(&one.partition.0, Some(&brokers)).await,
                Action::CancelReassignment(one) => operator.reassign(&one.partition.0, None).await,
                Action::MoveReplicas(one) => operator.move_replicas(one).await,
                Action::Reconfigure(one) if one.change == NodeChange::Address => operator.record_voters().await,
                Action::Reconfigure(_) => operator.create_second_user(&config, &voters).await,
                Action::AddVoter(_) => operator.add_voter(&brokers).await,
                Action::RemoveVoter(_) => operator.remove_voter(brokers.first().copied()).await,
                Action::AddBroker(_) => operator.await_broker(brokers[0]).await,
                Action::RemoveBroker(_) => operator.remove_broker(brokers[0], hosts[&brokers[0]]).await,
                other => unreachable!("`{}` is not an operation", other.word()),
            });
        });
        effect
    }
}

struct Operator {
    admin: Admin,
    env: SharedEnv,
    shared: Arc<Shared>,
    recorder: Recorder,
    world: sim::World,
    departures: Departures,
}

fn effect(name: &'static str, has_happened: bool, answer: Result<(), ClientError>) -> Effect {
    match answer {
        _ if has_happened => Ok(name),
        Ok(()) => Err("nothing changed".to_owned()),
        Err(error) => Err(error.code.name().to_owned()),
    }
}

/// Whether a broker protects an internal topic with the error of this name.
fn is_refusal(error: &str) -> bool {
    use broker_types::ErrorCode::{InvalidConfig, InvalidTopicException, PolicyViolation};
    [InvalidConfig, InvalidTopicException, PolicyViolation].iter().any(|code| code.name() == error)
}

/// The request that creates a topic of a scenario.
pub(crate) fn new_topic(topic: &Topic) -> NewTopic {
    NewTopic {
        name: TopicName::from(topic.name.as_str()),
        partitions: i32::try_from(topic.partitions).ok().filter(|_| topic.replicas.is_empty()),
        replication_factor: i16::try_from(topic.replication_factor).ok().filter(|_| topic.replicas.is_empty()),
        assignment: (0..)
            .zip(topic.replicas.iter().map(|ids| ids.iter().map(|number| scenarios_file::broker_id(*number)).collect()))
            .collect(),
        config: topic.config.iter().map(|(key, value)| (key.clone(), value.to_string())).collect(),
    }
}

impl Operator {
    fn topic(&self, name: &str) -> Result<TopicId, &'static str> {
        self.shared.view(|view| view.topic_id(name)).ok_or("no such topic")
    }

    fn partition(&self, name: &TopicPartition) -> Result<(TopicIdPartition, PartitionView), &'static str> {
        let id = TopicIdPartition { topic: self.topic(name.topic.as_str())?, partition: name.partition };
        Ok((id, self.shared.view(|view| view.partitions.get(&id).cloned()).ok_or("no such partition")?))
    }

    async fn create(&self, topic: &Topic) -> Effect {
        // Such a request could arrive again after a later step has deleted the topic.
        if self.topic(&topic.name).is_ok() {
            return Err("the topic exists".to_owned());
        }
        let answer = self.admin.create_topic(&new_topic(topic)).await.map(drop);
        let is_configured = self.shared.settings(|settings| settings.has(Some(&topic.name), None, &topic.config));
        effect("topics created", self.topic(&topic.name).is_ok() && is_configured, answer)
    }

    async fn delete(&self, name: &str) -> Effect {
        let id = self.topic(name)?;
        self.recorder.deleting(id);
        let answer = self.admin.delete_topic_by_id(id).await;
        effect("topics deleted", self.topic(name) != Ok(id), answer)
    }

    async fn grow(&self, change: &AddPartitions) -> Effect {
        let count = || i32::try_from(self.shared.view(|view| view.partition_count(&change.topic))).unwrap_or(i32::MAX);
        let after = count().saturating_add_unsigned(change.count);
        let answer = self.admin.create_partitions(&change.topic.as_str().into(), after).await;
        effect("topics changed", count() >= after, answer)
    }

    async fn alter(&self, change: &AlterConfig, brokers: Vec<NodeId>) -> Effect {
        let topic = change.topic.as_deref();
        let brokers = if change.node.is_some() { brokers.into_iter().map(Some).collect() } else { vec![None] };
        let is_set = || {
            self.shared.settings(|settings| brokers.iter().all(|broker| settings.has(topic, *broker, &change.config)))
        };
        let (was_set, mut answer) = (is_set(), Ok(()));
        for broker in &brokers {
            for (key, value) in &change.config {
                let value = value.to_string();
                answer = answer.and(match topic {
                    Some(topic) => self.admin.set_topic_config(&topic.into(), key, Some(&value)).await,
                    None => self.admin.set_broker_config(*broker, key, Some(&value)).await,
                });
            }
        }
        effect("settings changed", !was_set && is_set(), answer)
    }

    /// The request always has an offset, so that the judge can tell which records must stay.
    async fn trim(&self, deletion: &DeleteRecords) -> Effect {
        let (id, state) = self.partition(&deletion.partition.0)?;
        let before = match deletion.before {
            Some(before) => Offset(i64::try_from(before).unwrap_or(i64::MAX)),
            None => state.leader.and_then(|leader| state.logs.get(&leader)).ok_or("no leader")?.high_watermark,
        };
        let start = || self.shared.view(|view| view.log_starts.get(&id).copied().unwrap_or_default());
        let former = start();
        self.shared.judge(|judge| judge.deletion_requested(id, before));
        let answer = self.admin.delete_records(&deletion.partition.0, before).await;
        effect("logs trimmed", former < before && before <= start(), answer)
    }

    /// Has an effect if the replicas change. The move may still go on.
    async fn reassign(&self, partition: &TopicPartition, replicas: Option<&[NodeId]>) -> Effect {
        let (_, former) = self.partition(partition)?;
        let answer = self.admin.reassign(partition, replicas).await;
        let (_, state) = self.partition(partition)?;
        let name = if replicas.is_some() { "reassignments started" } else { "reassignments cancelled" };
        effect(name, answer.is_ok() && state.reassigned > former.reassigned, answer)
    }

    /// Has an effect if a broker begins a move.
    async fn move_replicas(&self, MoveReplicas { partition, directory }: &MoveReplicas) -> Effect {
        let (id, state) = self.partition(&partition.0)?;
        let count = self.shared.settings(|settings| settings.scenario.cluster.log_dirs);
        let moves = state.replicas.iter().filter_map(|node| {
            let from = self.shared.view(|view| view.directory(*node, id));
            let to = directory.unwrap_or(from % count + 1);
            (to != from).then_some(async move { self.admin.move_replica(&partition.0, *node, &log_dir(to)).await })
        });
        let answers = futures_util::future::join_all(moves).await;
        effect("moves started", answers.iter().any(Result::is_ok), answers.into_iter().collect())
    }

    async fn elect(&self, &ElectLeader { ref partition, unclean }: &ElectLeader) -> Effect {
        let ((id, former), began) = (self.partition(&partition.0)?, self.env.mono());
        if unclean {
            self.shared.judge(|judge| judge.unclean_election_requested(id));
        }
        let answer = self.admin.elect_leader(&partition.0, unclean).await;
        // Otherwise an attempt may have timed out on its way, and can still arrive.
        if unclean && self.env.mono().since(began) < ATTEMPT / 2 {
            self.shared.judge(|judge| judge.unclean_election_ended(id));
        }
        let (_, state) = self.partition(&partition.0)?;
        effect("leaders elected", answer.is_ok() && state.leader_epoch > former.leader_epoch, answer)
    }
}
