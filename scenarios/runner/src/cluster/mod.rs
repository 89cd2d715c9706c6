//! A real cluster in a simulated world.
//!
//! Each start of a node runs a [`NodeSoftware`]. The observations of a node go into the trace, to the judge and into the [`View`].
//! If a node reports none, they are derived from its files and messages.

mod client_results;
pub mod config;
pub mod derived;
mod disks;
mod final_state;
mod grants;
pub(crate) mod group_members;
pub mod mailbox;
pub(crate) mod network;
mod processes;
pub mod software;
pub mod state;
pub(crate) mod surviving_core;
mod tiers;
mod world_observer;

pub(crate) use config::properties::controller_listener;
pub use config::properties::{bootstrap, properties, refused_by_nodes};
pub(crate) use final_state::have_same_partitions;
pub(crate) use final_state::{controllers_agree, end_state, metadata_ends};
pub use network::message_samples::scenery;
pub use software::own_broker::OwnBroker;
pub use software::{Behavior, NodeSoftware, NodeStart};
pub use state::layout::Layout;
pub use state::view::PartitionView;
pub use state::view::View;

use crate::node_names::node_name;
use crate::observers::files::metadata_disks::MetadataDisks;
use broker_types::lean::{LeanMap, LeanSet};
use broker_types::{Mark, NodeId, Observation, Offset, TopicIdPartition, Uuid};
use checker::WhiteBox;
use config::properties::{add_outside_listener, replace_voters_by_addresses};
use group_members::Members;
use network::request_faults::RequestFaults;
use scenarios_file::{Scenario, Software};
use sim::{HostId, Incarnation, World};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use world_observer::WorldObserver;

const BROKER_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;

/// The state that nodes, clients and runner share. They all run on one thread.
///
/// Each part has its own lock and its own module.
pub struct Shared {
    inner: Mutex<Inner>,
    clients: Mutex<client_results::ClientResults>,
    processes: Mutex<processes::Processes>,
    derived: Mutex<derived::state::DerivedState>,
    mailbox: Mutex<mailbox::BridgeMailbox>,
    /// The consumers of groups.
    pub members: Members,
    sample: network::message_samples::Sample,
    first_software: Arc<dyn NodeSoftware>,
    /// Is called with the time of each fact that a node reports.
    pub(crate) on_fact: OnceLock<Box<dyn Fn(sim::SimTime) + Send + Sync>>,
}

/// The view of the cluster, the judge, and what they know of the nodes' files.
#[derive(Default)]
struct Inner {
    view: View,
    judge: Option<WhiteBox>,
    /// What the committed batches of the metadata log changed, by their first offsets.
    replayed: LeanMap<Offset, Vec<Observation>>,
    /// The latest state of each segment in the object store.
    segments: LeanMap<Uuid, broker_types::observation::RemoteSegmentChanged>,
    disks: MetadataDisks,
    replays: crate::observers::files::removals::Replays,
    stored: crate::observers::files::removals::Segments,
    settings: state::topic_settings::Settings,
    damaged: crate::observers::files::damaged_batches::Damage,
    edited: disks::edited_files::EditedFiles,
    /// The logs that the current process of each node has opened.
    opened: LeanSet<(NodeId, TopicIdPartition)>,
    /// Those that were recovered or truncated since the judge last saw their files, and whether recovery came last.
    rewritten: LeanMap<(NodeId, TopicIdPartition), bool>,
    checkpoints: LeanMap<NodeId, crate::observers::files::checkpoints::Checkpoints>,
}

fn locked<T>(part: &Mutex<T>) -> MutexGuard<'_, T> {
    part.lock().expect("a world has one thread")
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
            inner: Mutex::new(Inner { judge: Some(judge), ..Inner::default() }),
            clients: Mutex::default(),
            processes: Mutex::default(),
            derived: Mutex::default(),
            mailbox: Mutex::default(),
        })
    }

    fn with<T>(&self, act: impl FnOnce(&mut Inner) -> T) -> T {
        act(&mut locked(&self.inner))
    }

    /// Reads the state of the cluster.
    pub fn view<T>(&self, look: impl FnOnce(&View) -> T) -> T {
        self.with(|inner| look(&inner.view))
    }

    pub(crate) fn follow_response(&self, lookup: state::view::advertised::Lookup, response: &broker_wire::Response) {
        self.with(|inner| inner.view.follow_response(lookup, response));
    }

    pub fn settings<T>(&self, act: impl FnOnce(&mut state::topic_settings::Settings) -> T) -> T {
        self.with(|inner| act(&mut inner.settings))
    }

    pub fn mailbox<T>(&self, act: impl FnOnce(&mut mailbox::BridgeMailbox) -> T) -> T {
        act(&mut locked(&self.mailbox))
    }

    /// Records that the recovery of a log may end it at this batch.
    pub(crate) fn damaged(&self, node: NodeId, partition: TopicIdPartition, base: Offset) {
        self.with(|inner| inner.damaged.insert(node, partition, base));
        self.judge(|judge| judge.files_damaged(node, partition));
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

    /// Records that only markers and aborted records follow `end` in a partition of an application's input.
    pub fn note_last_record(&self, partition: TopicIdPartition, end: broker_types::Offset) {
        self.with(|inner| inner.view.note_last_record(partition, end));
    }

    /// Gives access to the facts from which the client impact is computed.
    pub fn facts(&self, act: impl FnOnce(&mut reports::impact::Facts)) {
        self.with(|inner| act(&mut inner.view.facts));
    }

    pub(crate) fn traffic_ended(&self, at: checker::SimTime) {
        self.with(|inner| inner.view.facts.traffic_end = Some(std::time::Duration::from_nanos(at.0)));
    }

    pub fn mark(&self, mark: Mark) {
        self.with(|inner| inner.view.mark(mark));
        self.view(View::check_predicates);
    }

    /// Gives access to the judge until it is taken.
    pub fn judge<T>(&self, act: impl FnOnce(&mut WhiteBox) -> T) -> Option<T> {
        self.with(|inner| inner.judge.as_mut().map(act))
    }

    /// Takes the judge at the end of the run.
    #[must_use]
    pub fn take_judge(&self) -> Option<WhiteBox> {
        self.with(|inner| inner.judge.take())
    }

    /// Records that a node's process ends.
    pub fn stopped(&self, node: NodeId) {
        self.with(|inner| inner.view.stopped(node));
    }

    /// Up to which offset, exclusive, a node has the committed metadata.
    pub fn metadata_end(&self, node: NodeId) -> Option<Offset> {
        if self.behavior().has(crate::observers::probes::Probe::Metadata) {
            return Some(self.probed(node, |own| own.applied));
        }
        let fetched =
            |view: &View| Some(view.partitions.get(&TopicIdPartition::METADATA)?.logs.get(&node)?.high_watermark);
        self.metadata_view(node).map(|view| view.metadata().end().offset).or_else(|| self.view(fetched))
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
            let given = match &scenario.cluster.software {
                Software::Described(system) => Some(system.broker(node)),
                Software::BuiltIn { .. } | Software::Apache(_) => None,
            };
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
