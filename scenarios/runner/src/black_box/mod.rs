//! The phases of a run on a cluster that is known only from its responses.
//!
//! They need no simulated world and no report of a node. `torture` runs them on real sockets, and a run with
//! `--kafka FILE` in the simulation.

pub mod features;
mod recovery;
mod refusals;

pub use features::untested;
pub use refusals::refusals;

use crate::faults::new_topic;
use crate::history::topic_id;
use crate::time_limits::{self, LONGEST_READ};
use crate::workloads::{self, Scene};
use broker_client::{Client, ClientConfig, ClientError, NodeAddress, TopicMetadata};
use broker_env::SharedEnv;
use broker_types::{ErrorCode, MonoTime, NodeId, TopicId, TopicIdPartition, TopicName, TopicPartition};
use checker::{Allowed, Context, TransactionVersion};
use features::{BrokerFeatures, Feature};
use futures_util::future::try_join;
use scenarios_file::{Isolation, Scenario, Topic, Workload};
use std::collections::BTreeMap;
use std::time::Duration;

/// For one response of a cluster that works.
pub const RESPONSE: Duration = Duration::from_secs(15);
/// For a consumer of a partition that accepts writes. Its fetch, and then its request for metadata, can each wait for
/// a dead broker until the request timeout of 30 s.
const READ_DEADLINE: Duration = Duration::from_secs(60);
const TICK: Duration = Duration::from_millis(100);

/// Gets the name of the present phase about ten times per second. Returns whether the user wants to stop the clients.
pub type Progress<'a> = &'a dyn Fn(&'static str) -> bool;

pub struct BlackBox<'a> {
    env: SharedEnv,
    scene: Scene,
    progress: Progress<'a>,
    pub client: Client,
    /// Those that the first response has listed.
    pub brokers: BTreeMap<NodeId, NodeAddress>,
    pub features: BrokerFeatures,
    /// The partitions of the topics that were created.
    partitions: Vec<(TopicPartition, TopicIdPartition)>,
    pub context: Context,
}

impl<'a> BlackBox<'a> {
    /// # Errors
    /// Why the cluster has not described itself within `patience`.
    pub async fn connect(
        env: SharedEnv,
        scene: Scene,
        patience: Duration,
        progress: Progress<'a>,
    ) -> Result<Self, String> {
        let client = scene.client(env.clone(), "admin");
        let admin = client.admin();
        let deadline = env.mono() + patience;
        let (brokers, versions) = loop {
            match env.until(deadline, try_join(admin.brokers(), admin.common_versions())).await {
                // A broker can answer before it has joined its cluster.
                Some(Ok((brokers, _))) if brokers.is_empty() => env.sleep(TICK).await,
                Some(Ok(described)) => break described,
                Some(Err(error)) if error.code.is_retriable() => env.sleep(TICK).await,
                Some(Err(error)) => return Err(format!("the cluster cannot be described: {error}")),
                None => {
                    let addresses = Vec::from_iter(scene.bootstrap.iter().map(|(host, port)| format!("{host}:{port}")));
                    let addresses = addresses.join(" or ");
                    return Err(format!(
                        "no response within {} s; does a broker listen on {addresses}?",
                        patience.as_secs()
                    ));
                }
            }
        };

        let context = Context {
            nodes: brokers.keys().map(|node| (*node, format!("broker-{node}"))).collect(),
            allowed: Allowed::NoLoss,
            read_deadline: Some(READ_DEADLINE),
            has_all_commits: true,
            ..Context::default()
        };
        let features = BrokerFeatures(versions);
        Ok(BlackBox { env, scene, progress, client, brokers, features, partitions: Vec::new(), context })
    }

    /// Creates the scenario's topics. Until `patience` is over, brokers that are missing may still join.
    ///
    /// # Errors
    /// The topic that could not be created, and why.
    pub async fn create_topics(&mut self, scenario: &Scenario, patience: Duration) -> Result<(), String> {
        let deadline = self.env.mono() + patience;
        for topic in &scenario.topics {
            let name = TopicName::from(topic.name.as_str());
            let created = self.create(topic, deadline).await;
            let found = created.map_err(|error| format!("topic {name} could not be created: {error}"))?;
            let id = topic_id(&name, found.id);
            self.context.topics.insert(id, topic.name.clone());
            self.partitions.extend(found.partitions.keys().map(|&partition| {
                (TopicPartition { topic: name.clone(), partition }, TopicIdPartition { topic: id, partition })
            }));
        }

        let of_cluster = u8::try_from(self.client.transaction_version()).unwrap_or(0);
        let of_clients = scenario.workloads.iter().filter_map(|workload| Some(workload.transactional()?.version));
        self.context.transaction_version = TransactionVersion(of_clients.fold(of_cluster, u8::min));
        self.context.defaults = crate::partition_rules::partition(scenario, scenario.topics.first());
        self.context.conserved_total = workloads::conserved_total(scenario);
        Ok(())
    }

    async fn create(&self, topic: &Topic, deadline: MonoTime) -> Result<TopicMetadata, ClientError> {
        let wanted = new_topic(topic);
        if self.features.lacks(Feature::TopicCreation).is_some() {
            let config = ClientConfig { allow_auto_create_topics: true, ..self.scene.client_config("creator") };
            return Client::new(self.env.clone(), config).topic(&wanted.name).await;
        }
        loop {
            match self.client.admin().at_controller().create_topic(&wanted).await {
                Err(error) if error.code == ErrorCode::InvalidReplicationFactor && self.env.mono() < deadline => {
                    self.env.sleep(Duration::from_secs(1)).await;
                }
                // Nobody else creates this topic, so an earlier attempt has lost its response.
                Err(error) if error.code != ErrorCode::TopicAlreadyExists => return Err(error),
                _ => return self.client.topic(&wanted.name).await,
            }
        }
    }

    /// Shows the progress until `is_over` returns true. Its argument is whether the user wants to stop.
    pub async fn wait(&self, phase: &'static str, limit: Duration, is_over: impl Fn(bool) -> bool) {
        let deadline = self.env.mono() + limit;
        while self.env.mono() < deadline && !is_over((self.progress)(phase)) {
            self.env.sleep(TICK).await;
        }
    }

    /// Shows the progress until `work` is done.
    async fn during<T>(&self, phase: &'static str, work: impl Future<Output = T>) -> T {
        let mut work = Box::pin(work);
        loop {
            let _ = (self.progress)(phase);
            if let Some(result) = self.env.until(self.env.mono() + TICK, &mut work).await {
                return result;
            }
        }
    }

    /// Waits for `count` clients without a group, which were asked to stop.
    pub async fn finish_clients(&mut self, scenario: &Scenario, count: usize) {
        let shared = self.scene.shared.clone();
        let limit = time_limits::clients(scenario);
        self.finish("waiting for the last responses", limit, || shared.clients_done() as usize >= count).await;
    }

    /// Asks the members of groups to leave, and waits for them.
    pub async fn finish_members(&mut self, scenario: &Scenario) {
        let shared = self.scene.shared.clone();
        let limit = time_limits::clients(scenario);
        shared.members.finish();
        self.finish("waiting for the groups", limit, || shared.members.have_finished()).await;
    }

    async fn finish(&mut self, phase: &'static str, limit: Duration, is_done: impl Fn() -> bool) {
        self.wait(phase, limit, |_| is_done()).await;
        if !is_done() {
            self.context.incomplete = Some(format!("some clients did not finish within {} s", limit.as_secs()));
        }
    }

    /// Reads all topics from the beginning to the end.
    pub async fn read_everything(&mut self, scenario: &Scenario) {
        // A transaction that stays open holds back its readers until then. After that, the other topics still need a
        // moment.
        let give_up = self.env.mono() + LONGEST_READ;
        for (id, name) in self.context.topics.clone() {
            let read = |isolation| {
                let env = self.env.clone();
                let scene = self.scene.clone();
                let deadline = give_up.max(env.mono() + RESPONSE);
                let reading = workloads::read_to_end(env, scene, name.as_str().into(), isolation, deadline);
                self.during("reading everything again", reading)
            };
            let mut complete = read(Isolation::ReadUncommitted).await;
            if has_transactions(scenario, &name) {
                let committed = read(Isolation::ReadCommitted).await;
                complete.retain(|partition| committed.contains(partition));
            }

            if complete.iter().all(|partition| partition.topic != id) && self.has_vanished(id, &name).await {
                self.context.vanished_topics.insert(name);
            }
            self.context.final_reads_reached_end.extend(complete);
        }
        if let Some(why) = workloads::unread(&self.context, self.partitions.iter().map(|(_, id)| *id)) {
            self.context.incomplete = Some(why);
        }
    }

    /// Whether the cluster answers that it has no topic of this name, or another one.
    async fn has_vanished(&self, id: TopicId, name: &str) -> bool {
        // A new client has no metadata from earlier times.
        let client = self.scene.client(self.env.clone(), "final-reader");
        match self.env.until(self.env.mono() + RESPONSE, client.admin().describe_topic(&name.into())).await {
            Some(Ok(found)) => topic_id(&found.name, found.metadata.id) != id,
            Some(Err(error)) => error.code == ErrorCode::UnknownTopicOrPartition,
            None => false,
        }
    }
}

fn has_transactions(scenario: &Scenario, topic: &str) -> bool {
    let outputs = scenario.workloads.iter().filter_map(Workload::transactional).flat_map(|clients| clients.topics);
    outputs.into_iter().any(|output| output == topic)
}
