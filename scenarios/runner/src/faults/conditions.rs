//! Tells the judge which nodes and links work, so that it knows when to expect progress.

use super::Faults;
use broker_types::NodeId;
use checker::Conditions;
use scenarios_file::is_controller_id;
use sim::{ClockFault, DiskFault, Fault, HostId, NetworkFault, ProcessState};
use std::collections::BTreeSet;
use std::time::Duration;

/// A clock that is wrong by a larger share makes timeouts too long.
pub(super) const MAX_DRIFT_PPM: u64 = 100_000;
/// How long a working broker may take to pass new metadata on to its replicas.
const APPLYING: Duration = Duration::from_secs(1);

/// The most delays that a thread is taken to meet while it changes the fields of one replica.
const DELAYS_PER_CHANGE: u32 = 8;

/// The links that do not work. They are needed every few milliseconds, and their causes seldom change.
#[derive(Default)]
pub(super) struct CutLinks {
    /// The faults, the silent hosts and the number of clients.
    causes: (Vec<NetworkFault>, Vec<HostId>, usize),
    links: BTreeSet<(NodeId, NodeId)>,
    /// Those of them that are only slow or lose some packets.
    leaky: BTreeSet<(NodeId, NodeId)>,
    /// The links that network faults sever, and the links that they degrade.
    pub(super) severed: BTreeSet<(NodeId, NodeId)>,
    pub(super) degraded: BTreeSet<(NodeId, NodeId)>,
}

impl Faults<'_> {
    /// Reports what works now. Returns whether everything does.
    pub(crate) fn report_conditions(&mut self) -> bool {
        let at = crate::history::moment(self.cluster.world.now());
        let conditions = self.conditions();
        self.report_settings(&conditions);
        self.cluster.report_store_faults();
        let delayed =
            self.cluster.shared.threads(|threads| threads.delayed_hosts(self.cluster.world.now())).into_iter();
        let lags = Vec::from_iter(
            delayed.filter_map(|(host, longest)| Some((self.cluster.node_of(host)?, longest * DELAYS_PER_CHANGE))),
        );
        self.cluster.shared.judge(|judge| judge.threads_delayed(at, &lags));
        // A message that a step waits for counts from its hit, by the conditions.
        let is_at_work =
            |record: &super::Record| record.request.is_none() && record.to.is_none_or(|to| to >= self.reported);
        if self.records.iter().any(is_at_work) {
            self.cluster.shared.judge(|judge| judge.disturbed(at));
        }
        self.reported = self.cluster.world.now();
        self.cluster.shared.judge(|judge| judge.conditions_changed(at, &conditions));
        self.report_health(&conditions);
        conditions == Conditions::default()
    }

    /// Reports the nodes that have had enough time to use a new `min.insync.replicas`.
    fn report_settings(&mut self, conditions: &Conditions) {
        let (now, shared) = (self.cluster.world.now(), &self.cluster.shared);
        let Some(changed) = shared.settings(|settings| settings.min_isr_changed) else { return };
        let hindered = [&conditions.down, &conditions.without_disk, &conditions.without_syncs];
        let works = |node: &NodeId| hindered.iter().all(|nodes| !nodes.contains(node));
        self.informed.retain(|node, (offset, _)| *offset == changed && works(node));
        for node in self.cluster.hosts.keys().copied().filter(works) {
            if shared.metadata_end(node) > Some(changed)
                && self.informed.entry(node).or_insert((changed, now)).1 + APPLYING <= now
            {
                shared.judge(|judge| judge.rules_applied(crate::history::moment(now), node));
            }
        }
    }

    pub(super) fn conditions(&mut self) -> Conditions {
        let (world, shared, nodes) = (&self.cluster.world, &self.cluster.shared, &self.cluster.hosts);
        let mut conditions = Conditions::default();
        for (node, host) in nodes {
            let is_settled = is_controller_id(*node) || shared.view(|view| view.settled.contains(node));
            if world.state(*host) != ProcessState::Up || !shared.is_running(*node) || !is_settled {
                conditions.down.insert(*node);
            }
            if world.disk_slow_until(*host) > world.now() {
                conditions.without_disk.insert(*node);
            }
        }
        conditions.without_disk.extend(self.rotting.iter().map(|rot| rot.node));
        shared.view(|view| conditions.without_disk.extend(&view.degraded));
        // Like one with a slow disk, such a node stays in the cluster, but no time limit holds for it.
        let delayed = shared.threads(|threads| threads.delayed_hosts(world.now()));
        conditions.without_disk.extend(delayed.into_iter().filter_map(|(host, _)| self.cluster.node_of(host)));
        let mut network = Vec::new();
        for (id, fault) in world.faults() {
            let node = |host: HostId| self.cluster.node_of(host);
            if let Fault::Disk(host, fault) = &fault
                && matches!(fault.inner(), DiskFault::Stall | DiskFault::StallSyncs | DiskFault::ReadError { .. })
                && world.fault_effects(id).into_iter().any(|(_, count)| count > 0)
                && let Some(node) = node(*host)
            {
                let number =
                    |path: &std::path::Path| (1..=256).find(|number| *path == *crate::node_names::log_dir(*number));
                conditions.bad_disks.insert((
                    node,
                    if let DiskFault::Within { directory, .. } = fault { number(directory) } else { None },
                ));
            }
            match fault {
                Fault::Disk(host, fault) if *fault.inner() == DiskFault::StallSyncs => {
                    conditions.without_syncs.extend(node(host));
                }
                Fault::Disk(host, _) => conditions.without_disk.extend(node(host)),
                Fault::Clock(host, ClockFault::Drift { ppm }) if ppm.unsigned_abs() > MAX_DRIFT_PPM => {
                    conditions.down.extend(node(host));
                }
                Fault::Clock(..) | Fault::Store(..) => {}
                Fault::Network(fault) => network.push(fault),
            }
        }
        // Connections to a host without power hang, because nothing resets them.
        let mut silent = self.cluster.requests.servers(self.reported);
        silent.extend(nodes.values().copied().filter(|host| world.state(*host) == ProcessState::PowerLost));
        let causes = (network, silent, self.clients.len());
        if causes != self.cut.causes {
            let (severing, degrading): (Vec<_>, Vec<_>) = causes.0.iter().cloned().partition(|fault| {
                use NetworkFault::{Bridge, Isolate, OneWay, Partition};
                matches!(fault, Partition { .. } | OneWay { .. } | Bridge { .. } | Isolate { .. })
            });
            let links = self.cut_links(&causes.0, &causes.1);
            let severed = self.cut_links(&severing, &[]);
            let degraded = self.cut_links(&degrading, &[]);
            self.cut = CutLinks { leaky: &links - &severed, links, severed, degraded, causes };
        }
        Conditions { cut: self.cut.links.clone(), leaky: self.cut.leaky.clone(), ..conditions }
    }

    /// The senders and receivers between which a fault has an effect. Every fault treats all clients alike.
    pub(super) fn links_of(&self, fault: &NetworkFault) -> Vec<(NodeId, NodeId)> {
        let clients = self.clients.first().map(|host| (Conditions::CLIENTS, *host));
        let ends = || self.cluster.hosts.iter().map(|(node, host)| (*node, *host)).chain(clients);
        let pairs = ends().flat_map(|from| ends().map(move |to| (from, to)));
        pairs.filter(|(from, to)| fault.affects_direction(from.1, to.1)).map(|(from, to)| (from.0, to.0)).collect()
    }

    fn cut_links(&self, network: &[NetworkFault], silent: &[HostId]) -> BTreeSet<(NodeId, NodeId)> {
        let (nodes, mut cut) = (&self.cluster.hosts, BTreeSet::new());
        let is_cut = |a: &HostId, b: &HostId| {
            silent.contains(a) || silent.contains(b) || network.iter().any(|fault: &NetworkFault| fault.affects(*a, *b))
        };
        for (node, host) in nodes {
            if self.clients.iter().any(|client| is_cut(host, client)) {
                cut.insert((Conditions::CLIENTS, *node));
            }
            let others = nodes.range(*node..).skip(1).filter(|(_, other)| is_cut(host, other));
            cut.extend(others.map(|(other, _)| (*node, *other)));
        }
        cut
    }
}
