//! A real cluster in a simulated world.
//!
//! Each start of a node runs a [`NodeSoftware`]. The observations of a node go into the trace, to the judge and into the [`View`].
//! If a node reports none, they are derived from its files and messages.

pub(crate) mod config;
pub mod derived;
mod disks;
mod final_state;
mod grants;
pub(crate) mod group_members;
pub mod mailbox;
pub(crate) mod network;
pub mod software;
pub mod state;
pub(crate) mod surviving_core;
mod tiers;

pub(crate) use final_state::have_same_partitions;
pub(crate) use final_state::{controllers_agree, end_state, metadata_ends};
pub use network::message_samples::scenery;
pub use software::own_broker::OwnBroker;
pub use software::{Behavior, NodeSoftware, NodeStart};
pub use state::layout::Layout;
pub(crate) use state::view::PartitionView;
pub use state::view::View;

use crate::node_names::{METADATA_FOLDER, log_dir, node_name};
use crate::observers::files::metadata_disks::MetadataDisks;
use crate::observers::trace_encoding::{OBSERVATION, encode};
use broker_node::{Config, MetadataView};
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::observation::{Decided, HighWatermark, ReplicaState, SnapshotLoaded, SnapshotWritten};
use broker_types::{ErrorCode, Mark, NodeId, Observation, Observer, Offset, ReplicaRole, TopicIdPartition, Uuid};
use broker_wire::records::control::VoterListener;
use checker::{ClientFailure, Conditions, LossKind, WhiteBox};
use config::node_settings::NodeSettings;
use group_members::Members;
use network::request_faults::RequestFaults;
use scenarios_file::Scenario;
use sim::{HostId, Incarnation, World};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};
use tokio::sync::oneshot;

const BROKER_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;

/// The state that nodes, clients and runner share. They all run on one thread.
pub struct Shared {
    inner: Mutex<Inner>,
    /// The consumers of groups.
    pub members: Members,
    sample: network::message_samples::Sample,
    first_software: Arc<dyn NodeSoftware>,
    /// Is called with the time of each fact that a node reports.
    pub(crate) on_fact: OnceLock<Box<dyn Fn(sim::SimTime) + Send + Sync>>,
}

struct Inner {
    view: View,
    judge: Option<WhiteBox>,
    clients_done: u32,
    client_failures: Vec<ClientFailure>,
    refused: BTreeMap<&'static str, u64>,
    /// Requests a controlled shutdown of each running node.
    stoppers: LeanMap<NodeId, oneshot::Sender<()>>,
    /// The view that each node has of the cluster. It stays after the node stops.
    metadata_views: LeanMap<NodeId, MetadataView>,
    /// What the committed batches of the metadata log changed, by their first offsets.
    replayed: LeanMap<Offset, Vec<Observation>>,
    /// The latest state of each segment in the object store.
    segments: LeanMap<Uuid, broker_types::observation::RemoteSegmentChanged>,
    disks: MetadataDisks,
    replays: crate::observers::files::removals::Replays,
    stored: crate::observers::files::removals::Segments,
    settings: state::topic_settings::Settings,
    mailbox: mailbox::BridgeMailbox,
    damaged: crate::observers::files::damaged_batches::Damage,
    edited: disks::edited_files::EditedFiles,
    node_settings: LeanMap<NodeId, NodeSettings>,
    /// The logs that the current process of each node has opened.
    opened: LeanSet<(NodeId, TopicIdPartition)>,
    /// Those that were recovered or truncated since the judge last saw their files, and whether recovery came last.
    rewritten: LeanMap<(NodeId, TopicIdPartition), bool>,
    /// The logs that were truncated or moved since they were opened, if the facts are derived. Apache Kafka does not
    /// erase truncated entries from the index files of an active segment.
    with_stale_indexes: LeanSet<(NodeId, TopicIdPartition)>,
    checkpoints: LeanMap<NodeId, crate::observers::files::checkpoints::Checkpoints>,
    /// Batches that were sent to the name of a replaced topic, with the topic that got them, until the recorder has them.
    writes_by_name: Vec<(broker_types::TopicId, bytes::Bytes)>,
    /// Nodes whose next process cannot prove a clean shutdown of their last registration.
    unclean: BTreeSet<NodeId>,
    /// Nodes that have lost their disks, and whether they join by the bootstrap servers. `None` until their next start.
    wiped: LeanMap<NodeId, Option<bool>>,
    /// What the probes of each running process have reported.
    probed: LeanMap<NodeId, derived::ProbedNode>,
    threads: software::agent_threads::Threads,
    retries: crate::observers::controller_retries::Retries,
    /// The controllers that have ever registered (KIP-919), and whether they have since their last start.
    registered_controllers: BTreeMap<NodeId, bool>,
    /// The levels of the features, if the facts are derived.
    features: BTreeMap<String, i16>,
    /// Why derived facts are incomplete.
    unreadable: Option<String>,
    /// The signs of known bugs that no node logs.
    signs: derived::Signs,
    /// All software that the nodes have had, in the order of its installation.
    installed: Vec<(NodeId, Arc<dyn NodeSoftware>)>,
}

impl Shared {
    /// For a cluster of our brokers.
    #[must_use]
    pub fn new(judge: WhiteBox) -> Arc<Self> {
        Shared::with_software(judge, Arc::new(OwnBroker::new(false)))
    }

    pub(crate) fn with_software(judge: WhiteBox, first_software: Arc<dyn NodeSoftware>) -> Arc<Self> {
        Arc::new(Shared {
            members: Members::default(),
            sample: network::message_samples::Sample::default(),
            first_software,
            on_fact: OnceLock::new(),
            inner: Mutex::new(Inner {
                view: View::default(),
                judge: Some(judge),
                clients_done: 0,
                client_failures: Vec::new(),
                refused: BTreeMap::new(),
                stoppers: LeanMap::new(),
                metadata_views: LeanMap::new(),
                replayed: LeanMap::new(),
                segments: LeanMap::new(),
                disks: MetadataDisks::default(),
                replays: crate::observers::files::removals::Replays::default(),
                stored: crate::observers::files::removals::Segments::default(),
                settings: state::topic_settings::Settings::default(),
                mailbox: mailbox::BridgeMailbox::default(),
                damaged: crate::observers::files::damaged_batches::Damage::default(),
                edited: disks::edited_files::EditedFiles::default(),
                node_settings: LeanMap::new(),
                opened: LeanSet::new(),
                rewritten: LeanMap::new(),
                with_stale_indexes: LeanSet::new(),
                checkpoints: LeanMap::new(),
                writes_by_name: Vec::new(),
                unclean: BTreeSet::new(),
                wiped: LeanMap::new(),
                probed: LeanMap::new(),
                registered_controllers: BTreeMap::new(),
                threads: software::agent_threads::Threads::default(),
                retries: crate::observers::controller_retries::Retries::default(),
                features: BTreeMap::new(),
                unreadable: None,
                signs: BTreeMap::new(),
                installed: Vec::new(),
            }),
        })
    }

    fn with<T>(&self, act: impl FnOnce(&mut Inner) -> T) -> T {
        act(&mut self.inner.lock().expect("one thread a world"))
    }

    /// Reads the state of the cluster.
    pub fn view<T>(&self, look: impl FnOnce(&View) -> T) -> T {
        self.with(|inner| look(&inner.view))
    }

    pub(crate) fn follow_response(&self, lookup: state::advertised::Lookup, response: &broker_wire::Response) {
        self.with(|inner| inner.view.follow_response(lookup, response));
    }

    pub fn settings<T>(&self, act: impl FnOnce(&mut state::topic_settings::Settings) -> T) -> T {
        self.with(|inner| act(&mut inner.settings))
    }

    pub(crate) fn node_settings<T>(&self, node: NodeId, act: impl FnOnce(&mut NodeSettings) -> T) -> T {
        self.with(|inner| act(inner.node_settings.entry(node).or_default()))
    }

    pub fn mailbox<T>(&self, act: impl FnOnce(&mut mailbox::BridgeMailbox) -> T) -> T {
        self.with(|inner| act(&mut inner.mailbox))
    }

    /// Records that the recovery of a log may end it at this batch.
    pub(crate) fn damaged(&self, node: NodeId, partition: TopicIdPartition, base: Offset) {
        self.with(|inner| inner.damaged.insert(node, partition, base));
        self.judge(|judge| judge.files_damaged(node, partition));
    }

    pub(crate) fn take_writes_by_name(&self) -> Vec<(broker_types::TopicId, bytes::Bytes)> {
        self.with(|inner| std::mem::take(&mut inner.writes_by_name))
    }

    /// Whether a partition exists, and the process of one of its replicas has not opened its log.
    pub(crate) fn is_offline(&self, node: NodeId, partition: TopicIdPartition) -> bool {
        let exists =
            |inner: &Inner| inner.view.partitions.get(&partition).is_some_and(|state| !state.replicas.is_empty());
        self.with(|inner| exists(inner) && !inner.opened.contains(&(node, partition)))
    }

    /// Whether the process of a node has opened the logs of all its replicas.
    fn has_opened_all(&self, node: NodeId) -> bool {
        self.with(|inner| {
            let mut own = inner.view.partitions.iter().filter(|(_, state)| state.replicas.contains(&node));
            own.all(|(partition, _)| inner.opened.contains(&(node, *partition)))
        })
    }

    pub fn events<T>(&self, act: impl FnOnce(&mut state::events::Events) -> T) -> T {
        self.with(|inner| act(&mut inner.view.awaited))
    }

    /// See [`crate::phases::Options::without_observations`].
    pub(crate) fn keep_no_observations(&self) {
        self.with(|inner| inner.view.without_observations = true);
    }

    /// The messages between hosts. `None` in a run without observations.
    pub fn sample(&self) -> Option<network::message_samples::Sample> {
        self.with(|inner| !inner.view.without_observations).then(|| self.sample.clone())
    }

    /// Takes the state of the cluster, after the run.
    #[must_use]
    pub(crate) fn take_view(&self) -> View {
        self.with(|inner| std::mem::take(&mut inner.view))
    }

    /// Counts a record that was acknowledged to its producer.
    pub fn acked(&self, partition: TopicIdPartition) {
        self.with(|inner| inner.view.acked(partition));
        self.view(View::check_predicates);
    }

    pub fn acked_many(&self, partition: TopicIdPartition, records: usize) {
        self.with(|inner| inner.view.partitions.entry(partition).or_default().acked += records as u64);
        self.view(View::check_predicates);
    }

    /// Records that only markers and aborted records follow `end` in a partition of an application's input.
    pub fn note_last_record(&self, partition: TopicIdPartition, end: broker_types::Offset) {
        self.with(|inner| inner.view.note_last_record(partition, end));
    }

    /// Counts an error that a producer got.
    pub fn refused(&self, code: ErrorCode) {
        self.with(|inner| {
            *inner.refused.entry(code.name()).or_default() += 1;
            match code {
                ErrorCode::RequestTimedOut => inner.view.mark(Mark::DeliveryTimedOut),
                ErrorCode::NotEnoughReplicas | ErrorCode::NotEnoughReplicasAfterAppend => {
                    inner.view.mark(Mark::BelowMinIsr);
                }
                _ => {}
            }
        });
        self.view(View::check_predicates);
    }

    /// Counts the errors in a response to Produce, also those that the producer hides by a retry.
    pub fn count_refusals(&self, at: checker::SimTime, response: Option<&broker_wire::Response>) {
        let Some(broker_wire::Response::Produce(body)) = response else { return };
        let codes = body.responses.iter().flat_map(|topic| &topic.partition_responses).map(|one| one.error_code);
        for error in codes.filter(|code| *code != 0).filter_map(ErrorCode::from_code) {
            self.with(|inner| inner.view.facts.refusals.add(error.name(), at));
        }
    }

    /// Notes which errors a client got for which API.
    pub(crate) fn answered(&self, reply: &checker::Reply) {
        self.with(|inner| reply.results.iter().for_each(|(_, code)| inner.view.signals.answered(reply.api, *code)));
    }

    /// Gives access to the facts from which the client impact is computed.
    pub fn facts(&self, act: impl FnOnce(&mut reports::impact::Facts)) {
        self.with(|inner| act(&mut inner.view.facts));
    }

    pub(crate) fn traffic_ended(&self, at: checker::SimTime) {
        self.with(|inner| inner.view.facts.traffic_end = Some(std::time::Duration::from_nanos(at.0)));
    }

    /// Errors that producers got, by name.
    #[must_use]
    pub fn refusals(&self) -> BTreeMap<&'static str, u64> {
        self.with(|inner| inner.refused.clone())
    }

    pub fn mark(&self, mark: Mark) {
        self.with(|inner| inner.view.mark(mark));
        self.view(View::check_predicates);
    }

    /// Records a fatal error. The timeline leaves out the repetitions of a client that starts again and again.
    pub(crate) fn client_failed(&self, failure: ClientFailure) {
        const REPEATED_NS: u64 = 5_000_000_000;
        self.with(|inner| {
            let last = inner.client_failures.iter().rfind(|last| last.client == failure.client);
            if last.is_none_or(|last| last.code != failure.code || last.at.0 + REPEATED_NS < failure.at.0) {
                let at = sim::SimTime(crate::history::START.0 + failure.at.0);
                inner.view.keep(at, Conditions::CLIENTS, None, reports::What::ClientFailed(failure.clone()));
            }
            inner.client_failures.push(failure);
        });
    }

    pub(crate) fn client_failures(&self) -> Vec<ClientFailure> {
        self.with(|inner| inner.client_failures.clone())
    }

    /// Counts a client that has stopped and has no request outstanding.
    pub fn client_done(&self) {
        self.with(|inner| inner.clients_done += 1);
    }

    /// The number of clients that have stopped.
    #[must_use]
    pub(crate) fn clients_done(&self) -> u32 {
        self.with(|inner| inner.clients_done)
    }

    /// Gives access to the judge until it is taken.
    pub fn judge<T>(&self, act: impl FnOnce(&mut WhiteBox) -> T) -> Option<T> {
        self.with(|inner| inner.judge.as_mut().map(act))
    }

    /// Takes the judge at the end of the run.
    #[must_use]
    pub(crate) fn take_judge(&self) -> Option<WhiteBox> {
        self.with(|inner| inner.judge.take())
    }

    /// Records that a node's process ends.
    pub fn stopped(&self, node: NodeId) {
        self.with(|inner| inner.view.stopped(node));
    }

    /// Records that a node may have lost data.
    pub fn lost(&self, node: NodeId, at: sim::SimTime, kind: LossKind) {
        self.with(|inner| inner.disks.forget(node));
        if kind != LossKind::PowerLoss {
            self.with(|inner| inner.unclean.insert(node));
        }
        if kind == LossKind::DiskWipe {
            self.with(|inner| inner.wiped.insert(node, None));
            self.with(|inner| inner.edited.wiped(node, "/"));
            self.node_settings(node, NodeSettings::reinstall);
        }
        self.judge(|judge| judge.node_lost(node, crate::history::moment(at), kind));
    }

    /// Records that a stopped broker is about to lose its registration.
    pub(crate) fn unregistering(&self, node: NodeId) {
        self.with(|inner| inner.unclean.insert(node));
        self.judge(|judge| judge.unregistration_requested(node));
    }

    /// Whether a node got its disk after the voters were recorded. An operator formats such a node without voters.
    fn joins(&self, node: NodeId) -> bool {
        let are_recorded = self.judge(WhiteBox::has_recorded_voters).unwrap_or(false);
        self.with(|inner| inner.wiped.get_mut(&node).is_some_and(|joins| *joins.get_or_insert(are_recorded)))
    }

    /// The view that a node has of the cluster; `None` before its first start.
    #[must_use]
    pub(crate) fn metadata_view(&self, node: NodeId) -> Option<MetadataView> {
        self.with(|inner| inner.metadata_views.get(&node).cloned())
    }

    /// Up to which offset, exclusive, a node has the committed metadata.
    pub(crate) fn metadata_end(&self, node: NodeId) -> Option<Offset> {
        if self.behavior().has(crate::observers::probes::Probe::Metadata) {
            return Some(self.probed(node, |own| own.applied));
        }
        let fetched =
            |view: &View| Some(view.partitions.get(&TopicIdPartition::METADATA)?.logs.get(&node)?.high_watermark);
        self.metadata_view(node).map(|view| view.metadata().end().offset).or_else(|| self.view(fetched))
    }

    fn probed<T>(&self, node: NodeId, access: impl FnOnce(&mut derived::ProbedNode) -> T) -> T {
        self.with(|inner| access(inner.probed.entry(node).or_default()))
    }

    pub fn threads<T>(&self, access: impl FnOnce(&mut software::agent_threads::Threads) -> T) -> T {
        self.with(|inner| access(&mut inner.threads))
    }

    /// The level of a feature that a node knows. If its facts are derived, that is the committed level.
    pub(crate) fn feature(&self, node: NodeId, name: &str) -> i16 {
        match self.metadata_view(node) {
            Some(view) => view.metadata().features().get(name).copied().unwrap_or(0),
            None => self.with(|inner| inner.features.get(name).copied().unwrap_or(0)),
        }
    }

    /// The judge cannot follow the nodes any more, so the run must not pass.
    pub fn give_up(&self, why: String) {
        self.with(|inner| _ = inner.unreadable.get_or_insert(why));
    }

    /// Why the judge lacks facts about the nodes.
    pub(crate) fn unreadable(&self) -> Option<String> {
        self.with(|inner| inner.unreadable.clone())
    }

    pub(crate) fn signs(&self) -> derived::Signs {
        self.with(|inner| inner.signs.clone())
    }

    /// Requests a controlled shutdown. Returns false if the node is not running.
    #[must_use]
    pub(crate) fn ask_to_stop(&self, node: NodeId) -> bool {
        self.with(|inner| inner.stoppers.remove(&node)).is_some_and(|stopper| stopper.send(()).is_ok())
    }

    /// Whether the process of a node, if it is up, has started completely and is not about to end.
    #[must_use]
    pub fn is_running(&self, node: NodeId) -> bool {
        self.with(|inner| inner.stoppers.get(&node).is_some_and(|stopper| !stopper.is_closed()))
    }

    /// The nodes whose files or settings a step has changed.
    pub(crate) fn edited_nodes(&self) -> Vec<NodeId> {
        self.with(|inner| inner.edited.nodes.iter().copied().collect())
    }
}

/// The nodes of a scenario, each on its own host.
pub struct Cluster {
    pub world: World,
    pub hosts: BTreeMap<NodeId, HostId>,
    pub racks: BTreeMap<NodeId, String>,
    /// The voters of the metadata quorum.
    pub voters: Vec<NodeId>,
    pub shared: Arc<Shared>,
    pub requests: RequestFaults,
    /// `None` if the nodes report their facts themselves.
    pub(crate) inbox: Option<derived::Inbox>,
}

impl Cluster {
    /// Adds the scenario's nodes to the world without starting them.
    #[must_use]
    pub fn build(world: World, scenario: &Scenario, shared: Arc<Shared>) -> Cluster {
        let ports = shared.mailbox(|mailbox| mailbox.ports.clone());
        shared.settings(|settings| settings.begin(scenario, !ports.is_empty()));
        let mut cluster_id = world.entropy("cluster-id");
        use rand_core::Rng;
        let cluster_id = Uuid::draw(|| cluster_id.next_u64()).to_string();
        let mut hosts = BTreeMap::new();
        for node in scenario.cluster.node_ids() {
            let given = scenario.cluster.software.system.as_ref().map(|system| system.broker(node));
            let name = given.map_or_else(|| node_name(node), |given| given.name.clone());
            let host = world.add_node(&name, Arc::new(|_, _| Box::pin(async {})));
            hosts.insert(node, host);
            if let Some(given) = given {
                given.aliases.iter().for_each(|alias| world.add_alias(host, alias));
                let names = given.aliases.iter().cloned().chain([name, world.ip(host).to_string()]);
                shared.with(|inner| inner.view.advertised.hosts.extend(names.map(|name| (name, node))));
            }
            state::events::watch_disk(&world, shared.clone(), node, host);
        }

        let voters = scenario.cluster.controller_ids().map(|node| (node, hosts[&node])).collect();
        let inbox = shared.behavior().has_derived_facts().then(derived::Inbox::default);
        let boot = Arc::new(Boot {
            inbox: inbox.clone(),
            world: world.clone(),
            shared: shared.clone(),
            scenario: Arc::new(scenario.clone()),
            hosts: Arc::new(hosts.clone()),
            voters,
            cluster_id,
        });
        for (&node, &host) in &hosts {
            let boot = boot.clone();
            shared.install(node, shared.first_software.clone());
            world.set_boot(host, Arc::new(move |env, incarnation| Box::pin(boot.clone().run(node, env, incarnation))));
        }

        let racks =
            hosts.keys().filter_map(|node| Some((*node, scenario.cluster.rack_of(*node)?.to_owned()))).collect();
        let voters = scenario.cluster.controller_ids().collect();

        let cluster = Cluster { world, hosts, racks, voters, shared, requests: RequestFaults::default(), inbox };
        cluster.watch_network(None);
        cluster
    }

    pub fn start_all(&self) {
        for host in self.hosts.values() {
            self.world.start(*host);
        }
    }

    /// The node on a host.
    #[must_use]
    pub(crate) fn node_of(&self, host: HostId) -> Option<NodeId> {
        self.hosts.iter().find(|(_, other)| **other == host).map(|(node, _)| *node)
    }
}

/// What the starts of all nodes have in common.
struct Boot {
    inbox: Option<derived::Inbox>,
    world: World,
    shared: Arc<Shared>,
    scenario: Arc<Scenario>,
    hosts: Arc<BTreeMap<NodeId, HostId>>,
    voters: Arc<[(NodeId, HostId)]>,
    cluster_id: String,
}

impl Boot {
    /// Runs one process, with the software and the settings that its node has now.
    async fn run(self: Arc<Self>, node: NodeId, env: broker_env::SharedEnv, incarnation: Incarnation) {
        let Boot { world, shared, scenario, hosts, voters, cluster_id, inbox } = &*self;
        let was_clean = shared.process_began(world.now(), node);

        let mut properties = properties(scenario, node);
        if let Some(port) = shared.mailbox(|mailbox| mailbox.ports.get(&node).copied()) {
            add_outside_listener(&mut properties, node, port);
        }
        shared.node_settings(node, |own| own.apply(node, &mut properties));
        if shared.joins(node) {
            replace_voters_by_addresses(&mut properties);
        }

        let (host, voters) = (hosts[&node], voters.clone());
        let observer = WorldObserver {
            world: world.clone(),
            shared: shared.clone(),
            node,
            host,
            incarnation,
            voters,
            is_derived: false,
        };
        let start = NodeStart {
            world: world.clone(),
            shared: shared.clone(),
            env,
            node,
            hosts: hosts.clone(),
            scenario: scenario.clone(),
            cluster_id: cluster_id.clone(),
            properties,
            observer: Arc::new(observer),
            inbox: inbox.clone(),
            since: world.now(),
            was_clean,
        };
        shared.installed_on(node).run(start).await;
    }
}

pub fn properties(scenario: &Scenario, node: NodeId) -> BTreeMap<String, String> {
    let cluster = &scenario.cluster;
    let is_controller = cluster.controller_ids().any(|id| id == node);
    let is_broker = cluster.broker_ids().any(|id| id == node);
    let name = node_name(node);
    let voters: Vec<String> =
        cluster.controller_ids().map(|id| format!("{id}@{}:{CONTROLLER_PORT}", node_name(id))).collect();
    let mut listeners = Vec::new();
    if is_broker {
        listeners.push(format!("PLAINTEXT://{name}:{BROKER_PORT}"));
    }
    if is_controller {
        listeners.push(format!("CONTROLLER://{name}:{CONTROLLER_PORT}"));
    }
    let roles = match (is_broker, is_controller) {
        (true, true) => "broker,controller",
        (true, false) => "broker",
        _ => "controller",
    };
    let mut properties: BTreeMap<String, String> =
        cluster.config.iter().map(|(key, value)| (key.clone(), value.to_string())).collect();
    for (key, value) in [
        ("offsets.topic.num.partitions", cluster.offsets_partitions().to_string()),
        ("offsets.topic.replication.factor", cluster.offsets_replicas().to_string()),
        ("node.id", node.to_string()),
        ("process.roles", roles.to_owned()),
        ("controller.quorum.voters", voters.join(",")),
        ("controller.listener.names", "CONTROLLER".to_owned()),
        ("listeners", listeners.join(",")),
        ("log.dirs", (1..=if is_broker { cluster.log_dirs } else { 1 }).map(log_dir).collect::<Vec<_>>().join(",")),
    ] {
        properties.insert(key.to_owned(), value);
    }
    let replicas = cluster.offsets_replicas();
    for (key, value) in [
        ("transaction.state.log.num.partitions", 3),
        ("share.coordinator.state.topic.num.partitions", 3),
        ("transaction.state.log.replication.factor", i64::from(replicas)),
        ("share.coordinator.state.topic.replication.factor", i64::from(replicas)),
        ("transaction.state.log.min.isr", i64::from(replicas.min(2))),
        ("share.coordinator.state.topic.min.isr", i64::from(replicas.min(2))),
    ] {
        properties.entry(key.to_owned()).or_insert(value.to_string());
    }
    config::group_settings::add(scenario, &mut properties);
    if cluster.kafka_version.is_some() {
        for (key, value) in cluster.emulated_version().iter().flat_map(|version| version.former_defaults()) {
            properties.entry((*key).to_owned()).or_insert((*value).to_owned());
        }
    } else if scenario.workloads.iter().any(|workload| workload.rack().is_some()) {
        let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
        properties.entry("replica.selector.class".to_owned()).or_insert(selector.to_owned());
    }
    if let Some(rack) = cluster.rack_of(node) {
        properties.insert("broker.rack".to_owned(), rack.to_owned());
    }
    if cluster.has_store() {
        tiers::add_properties(scenario, &mut properties);
    }
    config::security::add_properties(scenario, &mut properties);
    properties
}

fn replace_voters_by_addresses(properties: &mut BTreeMap<String, String>) {
    let voters = properties.remove("controller.quorum.voters").unwrap_or_default();
    let addresses: Vec<&str> = voters.split(',').filter_map(|voter| Some(voter.split_once('@')?.1)).collect();
    properties.insert("controller.quorum.bootstrap.servers".to_owned(), addresses.join(","));
}

pub(crate) fn controller_listener(shared: &Shared, node: NodeId) -> VoterListener {
    VoterListener {
        name: "CONTROLLER".into(),
        host: node_name(node).into(),
        port: shared.node_settings(node, |own| own.controller_port()),
    }
}

/// Adds a listener whose advertised address is the broker's real port, so that no response has to be rewritten.
fn add_outside_listener(properties: &mut BTreeMap<String, String>, node: NodeId, port: u16) {
    let name = node_name(node);
    let map = properties
        .remove(config::security::PROTOCOL_MAP)
        .unwrap_or("PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT".to_owned());
    for (key, value) in [
        ("listeners", format!("{},OUTSIDE://{name}:{}", properties["listeners"], mailbox::OUTSIDE_PORT)),
        ("advertised.listeners", format!("PLAINTEXT://{name}:{BROKER_PORT},OUTSIDE://127.0.0.1:{port}")),
        (config::security::PROTOCOL_MAP, format!("{map},OUTSIDE:PLAINTEXT")),
        ("inter.broker.listener.name", "PLAINTEXT".to_owned()),
    ] {
        properties.insert(key.to_owned(), value);
    }
}

/// The error of the first node that would not start with its whole configuration.
pub fn refused_by_nodes(scenario: &Scenario) -> Option<broker_node::ConfigError> {
    let error_of = |node| Config::from_properties(&properties(scenario, node)).err();
    // The nodes of one role differ only in their ids and addresses.
    scenario.cluster.broker_ids().take(1).chain(scenario.cluster.controller_ids().take(1)).find_map(error_of)
}

/// `bootstrap.servers` of a scenario.
#[must_use]
pub fn bootstrap(scenario: &Scenario) -> Vec<(String, u16)> {
    match &scenario.cluster.software.system {
        Some(system) => system.brokers.iter().map(|broker| (broker.name.clone(), broker.port)).collect(),
        None => scenario.cluster.broker_ids().map(|id| (node_name(id), BROKER_PORT)).collect(),
    }
}

/// Passes the observations of one process on to the trace, the judge and the view.
struct WorldObserver {
    world: World,
    shared: Arc<Shared>,
    node: NodeId,
    host: HostId,
    incarnation: Incarnation,
    voters: Arc<[(NodeId, HostId)]>,
    /// Derived facts come after their files have changed.
    is_derived: bool,
}

impl WorldObserver {
    /// Shows the judge the files that a fact is about, while they are still there.
    fn check_files(&self, inner: &mut Inner, fact: &Observation) -> Option<()> {
        let judge = inner.judge.as_mut()?;
        let node = self.node;
        let at = crate::history::moment(self.world.now());
        let rules = |id: TopicIdPartition, decided: Decided| {
            Some(inner.settings.removal_rules(inner.view.names.get(&id.topic)?, node, decided.metadata_end))
        };
        match *fact {
            Observation::Expired(_) | Observation::Cleaned(_) if self.is_derived => {}
            Observation::QuorumVote(ref vote) if !self.is_derived => {
                judge.vote_stored(at, node, vote, crate::observers::files::restarts::vote(&self.world, self.host));
            }
            Observation::Expired(ref fact) => {
                let folder = inner.view.folder(node, fact.partition);
                match inner.stored.read(&self.world, self.host, &folder) {
                    Some(segments) => judge.expired(at, node, fact, rules(fact.partition, fact.decided)?, segments),
                    // Bit rot has hit a record, and retention does not read it.
                    None => judge.deletion_requested(fact.partition, fact.until),
                }
            }
            Observation::Offloaded(ref fact) if !self.is_derived => {
                let folder = inner.view.folder(node, fact.partition);
                let segments = inner.stored.read(&self.world, self.host, &folder).unwrap_or_default();
                judge.offloaded(at, node, fact, rules(fact.partition, fact.decided)?, segments);
            }
            Observation::RemoteSegmentChanged(ref fact) => {
                let name = inner.view.names.get(&fact.partition.topic)?;
                let is_wanted =
                    inner.view.topic_id(name) == Some(fact.partition.topic) && !inner.settings.was_untiered(name);
                judge.segment_changed(
                    at,
                    fact,
                    crate::observers::files::tiered_objects::read(&self.world, fact),
                    is_wanted,
                );
            }
            Observation::Cleaned(ref fact) => {
                let name = inner.view.folder(node, fact.partition);
                let new = crate::observers::files::removals::batches(
                    &self.world,
                    self.host,
                    &crate::observers::files::removals::file_of(&name, fact.from, "log.cleaned"),
                );
                match (inner.stored.read(&self.world, self.host, &name), new, rules(fact.partition, fact.decided)) {
                    (Some(old), Some(new), Some(rules)) => judge.rewritten(at, node, fact, rules, (old, &new)),
                    _ => judge.rewritten_unseen(at, fact),
                }
            }
            Observation::LogLoaded(ref log) if judge.has_unknown_batches(node, log.partition) => {
                inner.view.names.get(&log.partition.topic)?;
                let folder = inner.view.folder(node, log.partition);
                let disk = self.world.folder_snapshot(self.host, &folder).unwrap_or_default();
                let batches =
                    crate::observers::files::replica_files::read_replica(&disk, &folder, node, log.high_watermark)
                        .batches;
                // The folder may be that of an earlier copy in another directory.
                if batches.last().map(|last| last.leader_epoch) == log.last_epoch {
                    judge.log_read(node, log.partition, &batches);
                }
            }
            Observation::SnapshotWritten(SnapshotWritten { end, epoch, .. })
            | Observation::SnapshotLoaded(SnapshotLoaded { end, epoch, .. }) => {
                let first = crate::observers::files::metadata_disks::newest(
                    &self.world,
                    self.host,
                    ".log",
                    inner.replays.start(end).0,
                )
                .unwrap_or(0);
                let first = format!("{first:020}");
                let snapshot = crate::observers::files::removals::snapshot_name(end, epoch);
                let disk = self.world.files_snapshot(self.host, METADATA_FOLDER, &|name| {
                    name == snapshot || name.ends_with(".log") && *name >= *first
                });
                judge.snapshot_compared(at, node, end, inner.replays.compare(&disk, end, epoch)?);
            }
            _ => {}
        }
        Some(())
    }
}

impl Observer for WorldObserver {
    fn observe(&self, fact: Observation) {
        let at = self.world.now();
        if let Some(on_fact) = self.shared.on_fact.get() {
            on_fact(at);
        }

        // Only the judge needs the places of these facts. The events of the trace and the reports get them when they are committed.
        if matches!(fact, Observation::CoordinatorWrote(_) | Observation::CoordinatorRestored(_)) {
            encode(&fact, |payload| self.world.trace().absorb(at, payload));
            let at = crate::history::moment(at);
            let incarnation = u32::try_from(self.incarnation.0).unwrap_or(u32::MAX);
            return self.shared.with(|inner| {
                if let Some(judge) = &mut inner.judge {
                    self.world.metered("judge", || judge.observe(at, self.node, incarnation, &fact));
                }
            });
        }
        // Every broker reads these, and again after each start.
        if let Observation::RemoteSegmentChanged(new) = &fact {
            if self.shared.with(|inner| inner.segments.get(&new.id).is_some_and(|known| known.state >= new.state)) {
                return;
            }
            self.shared.with(|inner| inner.segments.insert(new.id, new.clone()));
        }
        self.world.metered("trace", || encode(&fact, |payload| self.world.record(self.host, OBSERVATION, payload)));
        self.shared.with(|inner| {
            inner.view.observe(at, self.node, &fact);
            inner.view.check_predicates();
            let events = &mut inner.view.awaited;
            if events.happened.last().is_some_and(|event| event.node == Some(self.node)) && self.world.pause(self.host)
            {
                events.held.push(self.host);
            }
            inner.disks.observe(self.node, &fact);
            inner.follow_edit(self.node, &fact);
            if matches!(fact, Observation::LogDirFailed(_) | Observation::DirectoryOffline(_))
                && self.world.disk_has_filled_up(self.host)
            {
                inner.view.facts.full_disks.push((at.since(crate::history::START), self.node));
                inner.judge.iter_mut().for_each(|judge| judge.disk_disturbed(self.node));
            }
            if let Observation::LogLoaded(log) = &fact {
                inner.opened.insert((self.node, log.partition));
            }
            if let Observation::ReplicaDamaged(replica) = &fact {
                inner.opened.remove(&(self.node, replica.partition));
            }
            if matches!(fact, Observation::LogLoaded(_) | Observation::Truncated(_)) {
                let is_recovered = matches!(fact, Observation::LogLoaded(_));
                inner.rewritten.extend(fact.partition().map(|partition| ((self.node, partition), is_recovered)));
            }
            if let Some(judge) = &mut inner.judge {
                if let Observation::HighWatermark(HighWatermark { partition, role: ReplicaRole::Leader, .. }) = fact
                    && partition == TopicIdPartition::METADATA
                {
                    for (voter, host) in self.voters.iter() {
                        judge.metadata_is_safe(*voter, inner.disks.safe_end(&self.world, *voter, *host));
                    }
                }
                let incarnation = u32::try_from(self.incarnation.0).unwrap_or(u32::MAX);
                let at = crate::history::moment(at);
                inner.settings.observe(at, &fact, &inner.view, judge);
                if let Observation::LogStart(start) = &fact
                    && inner.view.topic_id(broker_types::CoordinatorKind::Share.topic()) == Some(start.partition.topic)
                {
                    let folder = inner.view.folder(self.node, start.partition);
                    let stored = std::cell::RefCell::new(&mut inner.stored);
                    let segments = || Some(stored.borrow_mut().read(&self.world, self.host, &folder)?.to_vec());
                    let own = inner.view.partitions.get(&start.partition).and_then(|state| state.logs.get(&self.node));
                    let committed = own.map_or(Offset::ZERO, |log| log.high_watermark);
                    judge.pruned(at, self.node, start, committed, &segments);
                }
                if let Observation::LogLoaded(log) = &fact
                    && inner.damaged.take(self.node, log)
                {
                    judge.damaged_batch_removed(self.node, log.partition, log.log_end);
                }
                self.world.metered("judge", || judge.observe(at, self.node, incarnation, &fact));
                inner.view.follow_offsets(judge);
            }
            self.check_files(inner, &fact);
        });
    }

    fn replica_state(&self, state: &ReplicaState) {
        let folder = self.shared.view(|view| view.folder(self.node, state.partition));
        let at = crate::history::moment(self.world.now());
        let has_synced = state.recovery_point > Offset::ZERO;
        let unsynced = has_synced
            .then(|| crate::observers::files::replica_files::first_unsynced(&self.world, self.host, &folder))
            .flatten();
        self.shared.judge(|judge| judge.replica_state(at, self.node, state, unsynced));

        let rewritten = self.shared.with(|inner| inner.rewritten.remove(&(self.node, state.partition)));
        if self.shared.with(|inner| inner.edited.nodes.contains(&self.node)) {
            return;
        }
        if rewritten.is_some() {
            let lines = self.shared.with(|inner| {
                let checkpoints = inner.checkpoints.entry(self.node).or_default();
                crate::observers::files::restarts::committed_offsets(&self.world, self.host, &folder, checkpoints)
            });
            for (file, offset) in lines {
                self.shared.judge(|judge| judge.committed_offset_stored(at, self.node, state.partition, file, offset));
            }
        }
        if state.log_ends[0] > Offset::ZERO {
            let mut stored = self.shared.with(|inner| {
                let checkpoints = inner.checkpoints.entry(self.node).or_default();
                crate::observers::files::restarts::replica(
                    &self.world,
                    (self.node, self.host),
                    &folder,
                    rewritten.is_some(),
                    checkpoints,
                )
            });
            (stored.unsynced, stored.is_recovered) = (unsynced, rewritten == Some(true));
            self.shared.judge(|judge| judge.replica_stored(at, self.node, state, &stored));
        }
    }

    /// Every node replays the metadata log, and restarted ones replay all of it. Only the first report of each batch is passed on,
    /// and any that contradicts it. The first one is not always from the leader, whose process may end right after the commit.
    fn replayed(&self, base: Offset, changes: Vec<Observation>) {
        let known = self.shared.with(|inner| inner.replayed.insert(base, changes.clone()));
        if known.as_ref() != Some(&changes) {
            self.shared.settings(|settings| settings.replayed(base, &changes));
            changes.into_iter().for_each(|fact| self.observe(fact));
        }
    }
}
