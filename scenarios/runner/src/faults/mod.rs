//! Carries out the schedule of a run, and records what each fault did.

mod bit_rot;
mod clients;
mod conditions;
mod external_clients;
mod health;
pub mod nemesis;
mod node_edits;
mod operations;
mod results;
mod rolling_restart;
mod targets;
mod transaction_version;
mod triggers;
mod upgrades;

pub(crate) use operations::new_topic;

use crate::cluster::Cluster;
use crate::cluster::group_members::Members;
use crate::cluster::network::request_faults::{self, Message};
use crate::node_names::{log_dir, node_name};
use crate::workloads::Scene;
use broker_env::SharedEnv;
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use checker::LossKind;
use clients::Client;
use nemesis::{Origin, Schedule, ScheduledStep};
use reports::FaultKind;
use reports::FaultLine;
use reports::hit::{Hit, Messages};
use rolling_restart::Roll;
use scenarios_file::{
    Action, Api, DelayedRequestFault, DurationRange, Event, GroupOnly, RequestFault, SignedDuration, Target, Trigger,
};
use sim::{ClockFault, DiskFault, Fault, FaultId, HostId, NetworkFault, SimTime, StoreFault};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use targets::describe;

/// How often to look whether a process that is about to end has ended.
const ENDING: Duration = Duration::from_millis(50);

/// How often to look whether a fault of a disk has hit an operation.
const NOTICING: Duration = Duration::from_millis(500);

/// A disk fault that hits every operation.
const ALWAYS: u32 = 1_000_000;

/// A step that fires now.
#[derive(Clone)]
struct Fired {
    kind: FaultKind,
    required: bool,
    lasts: Option<Duration>,
    /// The index of the step in the schedule. `None` if the runner itself causes the fault.
    scheduled: Option<usize>,
    /// The log directory that a fault of a disk is limited to.
    directory: Option<u32>,
}

impl Fired {
    /// What follows the target in its description.
    fn place(&self) -> String {
        self.directory.map(|number| format!(" (directory {number})")).unwrap_or_default()
    }
}

/// One fault, for the report.
struct Record {
    kind: FaultKind,
    target: String,
    hit: Hit,
    nodes: Vec<NodeId>,
    from: SimTime,
    to: Option<SimTime>,
    required: bool,
    /// See [`Fired::scheduled`].
    scheduled: Option<usize>,
    /// Faults of the simulated world, which counts their effects itself.
    parts: Vec<FaultId>,
    /// Index of a fault of a single request.
    request: Option<usize>,
    /// Index of a fault of outside clients.
    outside: Option<usize>,
    /// Effects that are counted here.
    own: BTreeMap<String, u64>,
    /// See [`FaultLine::clock_ms`].
    clock_ms: Option<i64>,
    /// See [`FaultLine::links`].
    links: Vec<(NodeId, NodeId)>,
}

/// Something that is planned for a time. Steps and records are given by their index.
enum Due {
    Fire(usize),
    End(usize),
    /// A node starts again. `record` is the fault that stopped it, if it is still open.
    Start {
        record: Option<usize>,
        node: NodeId,
    },
    Resume {
        record: usize,
        host: HostId,
    },
    /// The process of a client starts again.
    StartClient {
        record: usize,
        host: HostId,
    },
    /// A node may be down, so that an operator can change it.
    NodeEdit(node_edits::NodeEdit),
    /// An upgrade may go on.
    Upgrades,
    /// Operations may have ended.
    Operations,
    /// The brokers have the requested `transaction.version`.
    Finalized {
        record: usize,
        level: u8,
    },
    /// The next node of a rolling restart shuts down, or has to end its shutdown.
    Roll(Roll),
    /// The downtime of that node is over.
    RollOn(Roll),
}

/// Carries out the schedule of one run.
pub struct Faults<'a> {
    cluster: &'a Cluster,
    scene: &'a Scene,
    /// The runner's own client host.
    admin: SharedEnv,
    steps: Vec<ScheduledStep>,
    /// By time, then in the order of planning.
    due: LeanMap<(SimTime, u64), Due>,
    planned: u64,
    /// Steps that wait for a predicate.
    waiting: Vec<usize>,
    /// Steps that wait for an event. `nth` counts down.
    listening: Vec<(usize, Event)>,
    /// The node of the latest event.
    event_node: Option<NodeId>,
    /// The instance of the command whose message fires a step now.
    event_instance: Option<usize>,
    /// The number and the sender of that message, if it is between services.
    event_message: Option<(u64, usize)>,
    /// When the judge last got the conditions.
    reported: SimTime,
    cut: conditions::CutLinks,
    late_clocks: health::LateClocks,
    operations: Vec<operations::Operation>,
    departures: operations::Departures,
    upgrades: upgrades::Upgrades,
    /// How many nodes each rolling restart has not begun to restart, by its record.
    not_restarted: BTreeMap<usize, usize>,
    /// The run is in its last phases.
    have_ended: bool,
    rotting: Vec<bit_rot::Rot>,
    /// The repairs that wait for the ends of their faults.
    edits: Vec<node_edits::NodeEdit>,
    /// Since when each node has worked with the metadata that changed `min.insync.replicas` at this offset.
    informed: LeanMap<NodeId, (broker_types::Offset, SimTime)>,
    fired: Vec<bool>,
    records: Vec<Record>,
    clients: Vec<HostId>,
    chance: rand_chacha::ChaCha8Rng,
}

impl<'a> Faults<'a> {
    /// The times in `schedule` count from `zero`. `admin` is the runner's own client host.
    #[must_use]
    pub fn new(
        cluster: &'a Cluster,
        scene: &'a Scene,
        admin: SharedEnv,
        schedule: Schedule,
        zero: SimTime,
        clients: Vec<HostId>,
    ) -> Self {
        cluster.shared.settings(|settings| settings.is_followed = true);
        let mut faults = Faults {
            cluster,
            scene,
            admin,
            fired: Vec::new(),
            steps: Vec::new(),
            due: LeanMap::new(),
            planned: 0,
            waiting: Vec::new(),
            listening: Vec::new(),
            event_node: None,
            event_instance: None,
            event_message: None,
            reported: zero,
            operations: Vec::new(),
            departures: operations::Departures::default(),
            have_ended: false,
            upgrades: upgrades::Upgrades::default(),
            not_restarted: BTreeMap::new(),
            rotting: Vec::new(),
            edits: Vec::new(),
            cut: conditions::CutLinks::default(),
            late_clocks: health::LateClocks::default(),
            informed: LeanMap::new(),
            records: Vec::new(),
            clients,
            chance: cluster.world.entropy("faults"),
        };
        schedule.steps.into_iter().for_each(|step| faults.add(step, zero));
        faults
    }

    /// Adds a step. Its time counts from `zero`.
    pub fn add(&mut self, step: ScheduledStep, zero: SimTime) {
        let index = self.steps.len();
        match &step.trigger {
            Trigger::At(at) => self.plan(zero + at.0, Due::Fire(index)),
            Trigger::When(_) => self.waiting.push(index),
            Trigger::On(on) => self.listening.push((index, on.clone())),
        }
        self.steps.push(step);
        self.fired.push(false);
        self.watch_predicates();
    }

    fn plan(&mut self, at: SimTime, what: Due) {
        self.planned += 1;
        self.due.insert((at, self.planned), what);
    }

    /// Carries out the schedule until `end`.
    pub async fn run_until(&mut self, end: SimTime) {
        loop {
            let now = self.cluster.world.now();
            self.check_events();
            while let Some(entry) = self.due.first_entry()
                && entry.key().0 <= now
            {
                let due = entry.remove();
                self.execute(due);
            }
            self.check_predicates();
            self.watch_events();
            self.report_conditions();
            if now >= end {
                return;
            }
            let next = self.due.keys().next().map_or(end, |(at, _)| *at).min(end);
            let has_bad_disk = self.cluster.world.faults().iter().any(|(_, fault)| matches!(fault, Fault::Disk(..)));
            let next = if has_bad_disk { next.min(now + NOTICING) } else { next };
            self.sleep_until(next.max(now + Duration::from_nanos(1))).await;
        }
    }

    fn execute(&mut self, due: Due) {
        match due {
            Due::Fire(index) => self.fire(index),
            Due::End(record) => self.end(record),
            Due::Start { record, node } => self.start(record, node),
            Due::Resume { record, host } => {
                self.cluster.world.resume(host);
                self.records[record].to.get_or_insert(self.cluster.world.now());
                self.cluster.node_of(host).into_iter().for_each(|node| self.end_pauses(node));
            }
            Due::StartClient { record, host } => {
                self.cluster.world.start(host);
                self.records[record].to = Some(self.cluster.world.now());
            }
            Due::NodeEdit(edit) => self.change_node(edit),
            Due::Operations => self.advance_operations(),
            Due::Upgrades => self.advance_upgrades(),
            Due::Finalized { record, level } => self.check_transaction_version(record, level),
            Due::Roll(roll) => self.roll(roll),
            Due::RollOn(roll) => self.roll_on(roll),
        }
    }

    fn end(&mut self, record: usize) {
        let now = self.cluster.world.now();
        self.repair(record);
        self.repair_edit(record);
        self.end_interference(record);
        self.cluster.shared.threads(|threads| threads.end(record, now));
        self.cluster.requests.late_readers().entry(record).and_modify(|late| late.hosts.clear());
        for part in self.records[record].parts.clone() {
            self.cluster.world.remove(part);
        }
        if self.records[record].to.is_none() {
            self.records[record].to = Some(now);
        }
    }

    /// Starts a node that is down. If its process is about to end, waits for that first: a controlled shutdown takes time.
    fn start(&mut self, record: Option<usize>, node: NodeId) {
        let (world, host) = (&self.cluster.world, self.host(node));
        let now = world.now();
        if self.departures.is_out(node) {
            return;
        }
        // A failed log directory stays offline until its broker restarts.
        let shared = &self.cluster.shared;
        if shared.view(|view| view.degraded.contains(&node)) && shared.ask_to_stop(node) {
            shared.stopped(node);
        }
        let is_awaited = self.due.values().any(|due| matches!(due, Due::NodeEdit(edit) if edit.node == node));
        if is_awaited || world.is_up(host) && !self.cluster.shared.is_running(node) {
            self.plan(now + ENDING, Due::Start { record, node });
            return;
        }
        world.start(host);
        if let Some(record) = record {
            self.records[record].to = Some(now);
        }
    }

    /// Starts a node after all faults have ended. A process may be about to stop for an error of its disk, above all if it was paused.
    fn start_healed(&mut self, node: NodeId) {
        self.start(None, node);
        let is_error = |record: &Record| {
            [FaultKind::FullDisk, FaultKind::ReadError, FaultKind::WriteError, FaultKind::SyncError]
                .contains(&record.kind)
        };
        if self.records.iter().any(|record| is_error(record) && record.nodes.contains(&node)) {
            self.plan(self.cluster.world.now() + ENDING, Due::Start { record: None, node });
        }
    }

    /// Ends every fault and starts every node of the core. All other nodes stop for good. Returns when all nodes of the core
    /// have started and all operations have ended, but at the latest after `patience`.
    pub async fn heal(&mut self, core: &BTreeSet<NodeId>, patience: Duration) {
        self.due.retain(|_, due| {
            matches!(due, Due::Operations | Due::NodeEdit(node_edits::NodeEdit { is_repair: true, .. }))
        });
        self.have_ended = true;
        self.waiting.clear();
        self.watch_predicates();
        self.listening.clear();
        self.end_all();
        self.watch_events();
        let lost: Vec<NodeId> = self.cluster.hosts.keys().filter(|node| !core.contains(node)).copied().collect();
        for node in lost {
            let record = self.record_of(
                &Fired { kind: FaultKind::Crash, required: false, lasts: None, scheduled: None, directory: None },
                node_name(node),
                vec![node],
            );
            self.count(record, "nodes stopped");
            self.cluster.world.crash(self.cluster.hosts[&node]);
            let now = crate::history::moment(self.cluster.world.now());
            self.cluster.shared.judge(|judge| judge.node_down(node, now));
        }
        for node in core {
            self.start_healed(*node);
        }
        self.start_clients();
        let overtime = if core.len() == self.cluster.hosts.len() { self.finish_upgrades() } else { Duration::ZERO };
        let latest = self.cluster.world.now() + overtime + patience;
        self.run_planned(latest).await;
        let world = &self.cluster.world;
        let slow_until = self.cluster.hosts.values().map(|host| world.disk_slow_until(*host)).max();
        let slow_until = slow_until.max(self.cluster.shared.threads(|threads| threads.asleep_until()));
        if let Some(end) = slow_until.filter(|end| *end > world.now()) {
            self.run_until(end).await;
        }
        // The error of a slow operation arrives after its fault has ended.
        for node in self.cluster.shared.view(|view| &view.degraded & core) {
            self.start(None, node);
            self.run_planned(self.cluster.world.now() + patience).await;
        }
        self.cluster.check_foreign_files();
        self.report_conditions();
    }

    async fn run_planned(&mut self, latest: SimTime) {
        while let Some((next, _)) = self.due.keys().next().copied()
            && next <= latest
        {
            self.run_until(next).await;
        }
    }

    fn heal_now(&mut self) {
        self.end_all();
        let cluster = self.cluster;
        for node in cluster.hosts.keys() {
            self.start_healed(*node);
        }
        self.start_clients();
    }

    fn end_all(&mut self) {
        for record in 0..self.records.len() {
            self.end(record);
        }
        self.departures.end_all();
        self.cluster.requests.end_all();
        self.cluster.world.heal();
    }

    /// Starts a record and returns its index.
    fn record(&mut self, step: &Fired, target: String) -> usize {
        self.records.push(Record {
            kind: step.kind,
            target,
            hit: Hit { directory: step.directory, ..Hit::default() },
            nodes: Vec::new(),
            from: self.cluster.world.now(),
            to: None,
            required: step.required,
            scheduled: step.scheduled,
            parts: Vec::new(),
            request: None,
            outside: None,
            own: BTreeMap::new(),
            clock_ms: None,
            links: Vec::new(),
        });
        self.records.len() - 1
    }

    /// The same for a fault of these nodes.
    fn record_of(&mut self, step: &Fired, target: String, nodes: Vec<NodeId>) -> usize {
        let record = self.record(step, target);
        self.records[record].nodes = nodes;
        record
    }

    /// Starts one record for all nodes of a target.
    fn record_on(&mut self, step: &Fired, target: &Target) -> (usize, Vec<NodeId>) {
        let nodes = self.resolve(target);
        let record = self.record_of(step, describe(target, &nodes) + &step.place(), nodes.clone());
        if let Target::Service(name) = target {
            self.records[record].hit.client = Some(reports::hit::Client::Instance(name.clone()));
        }
        (record, nodes)
    }

    /// A fault that has one record for each node needs one without a node, too. Otherwise the report would leave it out.
    fn record_miss(&mut self, step: &Fired, target: &Target, nodes: &[NodeId]) {
        if nodes.is_empty() {
            let record = self.record(step, describe(target, nodes));
            self.end(record);
        }
    }

    fn count(&mut self, record: usize, effect: &str) {
        *self.records[record].own.entry(effect.to_owned()).or_default() += 1;
    }

    fn install(&mut self, record: usize, fault: impl Into<Fault>) {
        let fault = fault.into();
        if let Fault::Network(fault) = &fault {
            self.records[record].links = self.links_of(fault);
        }
        let part = self.cluster.world.install(fault);
        self.records[record].parts.push(part);
    }

    fn fire(&mut self, index: usize) {
        self.fired[index] = true;
        let ScheduledStep { action, required, .. } = self.steps[index].clone();
        let step = Fired {
            kind: action.kind(),
            required,
            lasts: action.lasts().map(|lasts| lasts.0),
            scheduled: Some(index),
            directory: action.directory(),
        };
        if self.interfere(&step, &action) {
            return;
        }
        match action {
            Action::Crash(fault) => self.stop(&step, &fault.node, Stop::Crash),
            Action::PowerLoss(fault) => self.stop(&step, &fault.node, Stop::PowerLoss),
            Action::Wipe(fault) => self.stop(&step, &fault.node, Stop::Wipe),
            Action::Shutdown(fault) => self.stop(&step, &fault.node, Stop::Shutdown),
            Action::Restart(fault) => {
                let (record, nodes) = self.record_on(&step, &fault.node);
                self.roll(Roll { record, nodes: nodes.into(), pause: Duration::ZERO, down: None });
            }
            Action::RollingRestart(restart) => {
                let nodes = self.resolve_in_turn(&restart.nodes);
                let names: Vec<String> = nodes.iter().map(|node| node_name(*node)).collect();
                let record = self.record_of(&step, names.join(", "), nodes.clone());
                let down = restart.down.map(|down| down.0);
                self.roll(Roll { record, nodes: nodes.into(), pause: restart.pause.0, down });
            }
            _ if scenarios_file::UPGRADE_ACTIONS.contains(&step.kind.word()) => self.upgrade(&step, &action),
            Action::Pause(fault) => self.pause(&step, &fault.node),
            Action::Partition(partition) => {
                let (fault, description) = self.resolve_partition(&partition);
                let record = self.record_of(&step, description, self.cluster.hosts.keys().copied().collect());
                self.install(record, fault);
                self.end_after(record, step.lasts);
            }
            Action::Isolate(fault) => {
                let (record, nodes) = self.record_on(&step, &fault.node);
                let hosts = [self.hosts_of(&fault.node, &nodes), self.clients_in(&fault.node)].concat();
                self.install(record, NetworkFault::Isolate { hosts });
                self.end_after(record, step.lasts);
            }
            Action::SlowLink(link) => {
                self.link(&step, &link.between, |a, b| NetworkFault::Slow { a, b, latency: range(link.latency) });
            }
            Action::LossyLink(link) => {
                self.link(&step, &link.between, |a, b| NetworkFault::Lossy { a, b, loss_ppm: link.loss.ppm });
            }
            Action::FlakyLink(link) => {
                self.link(&step, &link.between, |a, b| NetworkFault::Flaky { a, b, every: range(link.every) });
            }
            Action::Throttle(link) => {
                let bytes_per_second = link.rate.bytes_per_second;
                self.link(&step, &link.between, |a, b| NetworkFault::Throttle { a, b, bytes_per_second });
            }
            Action::DropRequest(RequestFault { api, node, nth }) => {
                self.message(&step, Message::Request, api, &node, nth, None);
            }
            Action::DelayRequest(DelayedRequestFault { api, node, nth, by }) => {
                self.message(&step, Message::Request, api, &node, nth, Some(by.0));
            }
            Action::DropResponse(RequestFault { api, node, nth }) => {
                self.message(&step, Message::Response, api, &node, nth, None);
            }
            Action::DelayResponse(DelayedRequestFault { api, node, nth, by }) => {
                self.message(&step, Message::Response, api, &node, nth, Some(by.0));
            }
            Action::DelayThreads(fault) => {
                let (record, nodes) = self.record_on(&step, &fault.node);
                self.delay_threads(record, nodes.iter().map(|node| self.host(*node)).collect(), &fault.threads);
                self.end_after(record, step.lasts);
            }
            Action::SlowDisk(fault) => {
                self.disk(&step, &fault.node, DiskFault::Slow { latency: range(fault.latency) });
            }
            Action::StallDisk(fault) => self.disk(&step, &fault.node, DiskFault::Stall),
            Action::StallSyncs(fault) => self.disk(&step, &fault.node, DiskFault::StallSyncs),
            Action::FullDisk(fault) => self.disk(&step, &fault.node, DiskFault::Full),
            Action::ReadError(fault) => self.disk(&step, &fault.node, DiskFault::ReadError { ppm: ALWAYS }),
            Action::WriteError(fault) => self.disk(&step, &fault.node, DiskFault::WriteError { ppm: ALWAYS }),
            Action::SyncError(fault) => {
                for node in self.resolve(&fault.node) {
                    self.cluster.shared.lost(node, self.cluster.world.now(), LossKind::SyncError);
                }
                self.disk(&step, &fault.node, DiskFault::SyncError { ppm: ALWAYS });
            }
            Action::SlowStore(fault) => self.store(&step, &fault.node, StoreFault::Slow(range(fault.latency))),
            Action::StallStore(fault) => self.store(&step, &fault.node, StoreFault::Stall),
            Action::StoreOutage(fault) => self.store(&step, &fault.node, StoreFault::Outage),
            Action::FalseStoreErrors(fault) => self.store(&step, &fault.node, StoreFault::FalseErrors),
            Action::LatePuts(fault) => self.store(&step, &fault.node, StoreFault::LatePuts),
            Action::CutObjects(fault) => self.store(&step, &fault.node, StoreFault::Cut),
            Action::ObjectRot(fault) => self.store(&step, &fault.node, StoreFault::Rot),
            Action::LoseObjects(fault) => self.store(&step, &fault.node, StoreFault::Missing),
            Action::LateStoreMetadata(fault) => {
                let (record, nodes) = self.record_on(&step, &fault.node);
                let (hosts, delay) =
                    (nodes.iter().map(|node| self.host(*node)).collect(), range(fault.latency).draw(&mut self.chance));
                self.cluster
                    .requests
                    .late_readers()
                    .insert(record, request_faults::LateReaders { hosts, delay, hits: 0 });
                self.end_after(record, step.lasts);
            }
            Action::ClockSkew(fault) => self.clock(&step, &fault.node, ClockFault::Skew { by_ms: millis(fault.by) }),
            Action::ClockStep(fault) => self.clock(&step, &fault.node, ClockFault::Step { by_ms: millis(fault.by) }),
            Action::ClockDrift(fault) => {
                self.clock(&step, &fault.node, ClockFault::Drift { ppm: i64::from(fault.ppm) });
            }
            Action::ClockFreeze(fault) => self.clock(&step, &fault.node, ClockFault::Freeze),
            Action::Heal(_) => self.heal_now(),
            Action::DamageFile(_) | Action::Reconfigure(_) | Action::LimitFiles(_) => self.edit_node(&step, action),
            Action::BitRot(fault) => self.rot(&step, &fault.node),
            Action::SetTransactionVersion(change) => self.set_transaction_version(&step, change.level),
            Action::JoinGroup(GroupOnly { group }) => {
                self.change_members(&step, &group, Members::join, "consumers joined");
            }
            Action::LeaveGroup(GroupOnly { group }) => {
                self.change_members(&step, &group, Members::leave, "consumers left");
            }
            Action::RestartConsumer(GroupOnly { group }) => {
                self.change_members(&step, &group, Members::restart, "consumers restarted");
            }
            Action::PauseClient(fault) => self.pause_client(&step, Client::Member(&fault.group)),
            Action::CrashClient(fault) => self.crash_client(&step, Client::Member(&fault.group)),
            Action::PauseProducer(fault) => self.pause_client(&step, Client::Producer(&fault.topic)),
            Action::CrashProducer(fault) => self.crash_client(&step, Client::Producer(&fault.topic)),
            Action::RestartProducer(fault) => {
                self.crash_client(&Fired { lasts: Some(Duration::ZERO), ..step }, Client::Producer(&fault.topic));
            }
            // The judge checks the state of the cluster after every event anyway.
            Action::Check(_) => {}
            operation => self.operate(&step, operation),
        }
    }

    /// The delays depend on no other step, so that they stay the same while a failure is shrunk.
    fn delay_threads(&self, record: usize, hosts: Vec<HostId>, fault: &scenarios_file::ThreadDelays) {
        let stream =
            format!("threads of {hosts:?} at {}", self.records[record].from.since(crate::history::START).as_millis());
        let seed = rand_core::Rng::next_u64(&mut self.cluster.world.seed().stream(&stream));
        self.cluster.shared.threads(|threads| threads.start(record, hosts, seed, fault));
    }

    fn end_after(&mut self, record: usize, lasts: Option<Duration>) {
        if let Some(lasts) = lasts {
            let at = self.cluster.world.now() + lasts;
            self.plan(at, Due::End(record));
        }
    }

    fn stop(&mut self, step: &Fired, target: &Target, how: Stop) {
        let nodes = self.resolve(target);
        let now = self.cluster.world.now();
        self.record_miss(step, target, &nodes);
        for node in nodes.clone() {
            let record = self.record_of(step, describe(target, &nodes) + &step.place(), vec![node]);
            let host = self.host(node);
            let world = &self.cluster.world;
            let stopped = match how {
                Stop::Crash => {
                    let stopped = world.crash(host);
                    self.cluster.shared.judge(|judge| judge.node_down(node, crate::history::moment(now)));
                    stopped
                }
                Stop::PowerLoss => {
                    let stopped = world.power_loss(host);
                    self.cluster.shared.lost(node, now, LossKind::PowerLoss);
                    stopped
                }
                Stop::Wipe => {
                    let stopped = world.is_up(host);
                    if let Some(directory) = step.directory {
                        self.cluster.wipe_directory(node, directory);
                    } else {
                        world.wipe_disk(host);
                        self.cluster.shared.lost(node, now, LossKind::DiskWipe);
                    }
                    stopped
                }
                Stop::Shutdown => self.cluster.shared.ask_to_stop(node),
            };
            if !world.is_up(host) {
                self.end_pauses(node);
            }
            self.cluster.shared.stopped(node);
            if stopped {
                self.count(record, "nodes stopped");
            } else if matches!(how, Stop::Wipe) {
                self.count(record, "disks wiped");
            }
            if let Some(down) = step.lasts {
                self.plan(now + down, Due::Start { record: Some(record), node });
            }
        }
        self.stop_clients_in(step, target, matches!(how, Stop::PowerLoss));
    }

    fn pause(&mut self, step: &Fired, target: &Target) {
        let nodes = self.resolve(target);
        self.record_miss(step, target, &nodes);
        for node in nodes.clone() {
            let record = self.record_of(step, describe(target, &nodes), vec![node]);
            if self.cluster.world.pause(self.host(node)) {
                self.count(record, "nodes paused");
            }
            if let Some(lasts) = step.lasts {
                let at = self.cluster.world.now() + lasts;
                let host = self.host(node);
                self.plan(at, Due::Resume { record, host });
            }
        }
        self.pause_clients_in(step, target);
    }

    /// A process that goes on, or ends, does so for all pauses that have hit it.
    fn end_pauses(&mut self, node: NodeId) {
        for pause in self.records.iter_mut().filter(|one| one.kind == FaultKind::Pause && one.nodes == [node]) {
            pause.to.get_or_insert(self.cluster.world.now());
        }
    }

    fn link(
        &mut self,
        step: &Fired,
        between: &[Target; 2],
        fault: impl FnOnce(Vec<HostId>, Vec<HostId>) -> NetworkFault,
    ) {
        let (a, b) = (self.resolve_side(&between[0]), self.resolve_side(&between[1]));
        let nodes = a.iter().chain(&b).filter_map(|host| self.cluster.node_of(*host)).collect();
        let record = self.record_of(step, format!("{} and {}", between[0], between[1]), nodes);
        self.install(record, fault(a, b));
        self.end_after(record, step.lasts);
    }

    fn message(
        &mut self,
        step: &Fired,
        message: Message,
        api: Api,
        target: &Target,
        nth: u32,
        delay: Option<Duration>,
    ) {
        let nodes = self.resolve(target);
        let record = self.record(step, format!("{api} at {}", describe(target, &nodes)));
        let servers = (*target != Target::All).then(|| nodes.clone());
        self.records[record].hit.messages = Some(Messages { api: api.name.to_owned(), servers, at: None });

        let servers = nodes.into_iter().map(|node| self.host(node)).collect();
        let fault =
            request_faults::RequestFault { message, api_key: api.key, servers, countdown: nth, delay, hit_at: None };
        self.records[record].request = Some(self.cluster.requests.start(fault));
    }

    fn disk(&mut self, step: &Fired, target: &Target, fault: DiskFault) {
        let (record, nodes) = self.record_on(step, target);
        let fault = match step.directory {
            Some(number) => DiskFault::Within { directory: log_dir(number).into(), fault: Box::new(fault) },
            None => fault,
        };
        for host in self.hosts_of(target, &nodes) {
            self.install(record, Fault::Disk(host, fault.clone()));
        }
        self.end_after(record, step.lasts);
    }

    fn store(&mut self, step: &Fired, target: &Target, fault: StoreFault) {
        let (record, nodes) = self.record_on(step, target);
        for node in nodes {
            self.cluster.shared.judge(|judge| judge.store_disturbed(node));
            self.install(record, Fault::Store(self.host(node), fault));
        }
        self.end_after(record, step.lasts);
    }

    fn clock(&mut self, step: &Fired, target: &Target, fault: ClockFault) {
        let (record, nodes) = self.record_on(step, target);
        if let ClockFault::Skew { by_ms } | ClockFault::Step { by_ms } = fault {
            self.records[record].clock_ms = Some(by_ms);
        }
        for host in self.hosts_of(target, &nodes) {
            self.install(record, Fault::Clock(host, fault));
        }
        self.end_after(record, step.lasts);
    }

    /// The number of faults that have started.
    pub fn started(&self) -> usize {
        self.records.len()
    }

    /// Every fault in the order of their start.
    #[must_use]
    pub fn lines(&self) -> Vec<FaultLine> {
        let since_start = |at: SimTime| at.since(crate::history::START);
        self.records
            .iter()
            .enumerate()
            .map(|(index, record)| {
                let mut effects = record.own.clone();
                effects.extend(
                    self.cluster
                        .requests
                        .late_readers()
                        .get(&index)
                        .map(|late| ("responses delayed".to_owned(), late.hits)),
                );
                for part in &record.parts {
                    for (name, count) in self.cluster.world.fault_effects(*part) {
                        *effects.entry(name.replace('-', " ")).or_default() += count;
                    }
                }
                let mut to = record.to;
                let mut hit = record.hit.clone();
                hit.delay = record.scheduled.and_then(|scheduled| match &self.steps[scheduled].action {
                    Action::SlowLink(link) => Some(link.latency.max.0),
                    Action::SlowDisk(disk) => Some(disk.latency.max.0),
                    _ => None,
                });
                if let Some(fault) = record.request.map(|index| self.cluster.requests.get(index))
                    && let Some(hit_at) = fault.hit_at
                {
                    effects.insert(fault.effect().to_owned(), 1);
                    to = Some(hit_at + fault.delay.unwrap_or_default());
                    hit.messages.get_or_insert_default().at = Some(since_start(hit_at));
                }
                if let Some(fault) =
                    record.outside.map(|index| self.cluster.shared.mailbox(|mailbox| mailbox.faults[index]))
                {
                    // With only `delays`, it has no effect on a program without Java.
                    let is_idle = fault.what
                        == crate::cluster::mailbox::Interference::Slow {
                            timers: Duration::ZERO,
                            stalls: Duration::ZERO,
                        };
                    effects.insert(fault.effect().to_owned(), if is_idle { 0 } else { fault.hits });
                    to = fault.ended;
                }
                let sites = self.cluster.shared.threads(|threads| threads.sites(index));
                effects.extend(sites.as_ref().map(|sites| ("threads delayed".to_owned(), sites.values().sum())));
                FaultLine {
                    sites: sites.unwrap_or_default(),
                    kind: record.kind,
                    target: record.target.clone(),
                    hit,
                    nodes: record.nodes.clone(),
                    from: since_start(record.from),
                    to: to.map(since_start),
                    clock_ms: record.clock_ms,
                    effects,
                    required: record.required,
                    step: record.scheduled.and_then(|scheduled| match self.steps[scheduled].origin {
                        Origin::Step { index } => Some(index),
                        Origin::Nemesis { .. } => None,
                    }),
                    links: record.links.clone(),
                }
            })
            .collect()
    }
}

#[derive(Clone, Copy)]
enum Stop {
    Crash,
    PowerLoss,
    Wipe,
    Shutdown,
}

fn range(range: DurationRange) -> sim::DurationRange {
    sim::DurationRange::new(range.min.0, range.max.0)
}

fn millis(duration: SignedDuration) -> i64 {
    duration.nanos / 1_000_000
}
