//! Deadlines for the recoveries of a cluster, which hold while the fault still lasts.
//!
//! A node that returns hides most bugs in failover, so the checks at the end of a run cannot find them. Here, each
//! recovery is a [`Goal`](waits::Goal) with a deadline. [`availability`] says since when the nodes that the recovery
//! needs have been running and connected, and [`Limits`] says how long the recovery may take from then on. Both are the
//! same for our broker and for Apache Kafka.

mod availability;
mod brokers;
mod partitions;
mod quorum;
mod waits;

use super::fault_free::Calm;
use super::replication::partitions::Partitions;
use super::replication::replica_set::ReplicaSet;
use crate::evidence::conditions::Surroundings;
use crate::evidence::context::Context;
use crate::evidence::health::{Health, Process};
use crate::evidence::history::SimTime;
use crate::evidence::recovery_limits::Limits;
use crate::findings::{Findings, Source};
use availability::{Availability, after};
use broker_types::{CoordinatorKind, NodeId, Observation, TopicIdPartition};
use quorum::Controller;
use std::time::Duration;
use waits::{Goal, Waits};

/// The time between two scans while no role, registration or fault changes. Only a scan notices a lagging follower.
const SCAN_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Default)]
pub(crate) struct Recovery {
    availability: Availability,
    quorum: quorum::Quorum,
    brokers: brokers::Brokers,
    partitions: partitions::Partitions,
    waits: Waits,
    next_scan: SimTime,
    /// The partitions that have changed since the last scan, or that had a lagging follower in it.
    pending: Vec<TopicIdPartition>,
    /// The state that concerns all partitions, at their last scan. `None` if the next scan has to visit all.
    scanned_with: Option<SharedState>,
}

/// While this stays the same, the deadlines of a partition change only with that partition.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct SharedState {
    surroundings: u64,
    bad_disks: usize,
    partitions: u32,
}

/// What the other checks know about the cluster.
#[derive(Clone, Copy)]
pub(crate) struct Known<'a> {
    pub(crate) ctx: &'a Context,
    pub(crate) around: &'a Surroundings,
    pub(crate) sets: &'a Partitions,
    pub(crate) calm: &'a Calm,
}

/// The inputs of one update of the deadlines.
#[derive(Clone, Copy)]
struct Scan<'a> {
    at: SimTime,
    ctx: &'a Context,
    around: &'a Surroundings,
    sets: &'a Partitions,
    calm: &'a Calm,
    limits: &'a Limits,
    controller: Option<Controller>,
}

impl Recovery {
    /// Call this after the other checks have got the fact.
    pub(crate) fn observe(&mut self, known: Known<'_>, source: Source<'_>, out: &mut Findings, fact: &Observation) {
        let (kind, partition, is_loaded) = match fact {
            Observation::CoordinatorLoaded(fact) => (fact.kind, fact.partition, true),
            Observation::CoordinatorUnloaded(fact) => (fact.kind, fact.partition, false),
            _ => {
                if self.observe_quorum(source, out, fact) || self.observe_broker(source, out, fact) {
                    self.scan_all_next();
                    self.scan(known, out, source.at, None);
                } else if let Some(partition) = self.observe_partition(source, out, fact) {
                    self.scan(known, out, source.at, Some(partition));
                }
                return self.advance(known, out, source.at);
            }
        };
        self.coordinator_reported(known, source, out, (kind, partition), is_loaded);
    }

    pub(crate) fn coordinator_reported(
        &mut self,
        known: Known<'_>,
        source: Source<'_>,
        out: &mut Findings,
        home: (CoordinatorKind, i32),
        is_loaded: bool,
    ) {
        if let Some(&id) = known.sets.homes.get(&home) {
            self.coordinator_changed(source, out, (home.0, id), is_loaded);
            self.scan(known, out, source.at, Some(id));
        }
    }

    pub(crate) fn health_reported(&mut self, known: Known<'_>, out: &mut Findings, at: SimTime, health: &Health) {
        if self.availability.health() == health {
            return self.advance(known, out, at);
        }

        for (&node, process) in &health.processes {
            if self.availability.stopped_since(node).is_some() {
                continue;
            }
            if *process == Process::Exited {
                self.exited(known.ctx, out, at, node);
            }
            if matches!(process, Process::Exited | Process::Crashed | Process::PowerLost) {
                self.end_roles(node);
            }
        }
        self.availability.change(at, health);
        self.scan_all_next();
        self.scan(known, out, at, None);
    }

    /// Something has changed that can affect the deadlines of any partition.
    pub(crate) fn scan_all_next(&mut self) {
        self.scanned_with = None;
    }

    /// Call this before anything that can cause a scan.
    pub(crate) fn note_changes(&mut self, at: SimTime, sets: &mut Partitions) {
        if at >= self.next_scan {
            match sets.take_changes() {
                Some(changed) => self.pending.extend(changed),
                None => self.scan_all_next(),
            }
        }
    }

    pub(crate) fn message_held(&mut self, a: NodeId, b: NodeId, until: SimTime) {
        self.availability.message_held(a, b, until);
        self.next_scan = SimTime::default();
        self.scan_all_next();
    }

    pub(crate) fn node_stopping(&mut self, node: NodeId) {
        self.availability.stopping(node);
        self.next_scan = SimTime::default();
        self.scan_all_next();
    }

    pub(crate) fn node_started(&mut self, node: NodeId) {
        self.availability.started(node);
        self.quorum.restarted(node);
        self.partitions.restarted(node);
        self.end_roles(node);
        self.next_scan = SimTime::default();
        self.scan_all_next();
    }

    /// The roles of a broker end with its process, so it cannot be late in giving one up.
    fn end_roles(&mut self, node: NodeId) {
        self.partitions.end_roles(node);
        self.waits.cancel_all(&|goal| matches!(goal, Goal::StepDown(_, deposed) if deposed == node));
    }

    fn exited(&mut self, ctx: &Context, out: &mut Findings, at: SimTime, node: NodeId) {
        if self.availability.is_stopping(node) && self.availability.runs_since(node).is_some() {
            self.broker_exited(ctx, out, at, node);
            self.leader_gave_up(at, node);
        }
    }

    /// Since when the registered leader of a partition has been able to commit records.
    pub(crate) fn commits_since(&self, known: Known<'_>, set: &ReplicaSet) -> Option<SimTime> {
        let in_quiet_cluster = set.commits_since(known.ctx, known.around)?;
        Some(self.partitions.commits_since(set.id()).map_or(in_quiet_cluster, |since| since.min(in_quiet_cluster)))
    }

    /// Since when `coordinator` has been able to send markers to these partitions, and how long they may take.
    pub(crate) fn markers_deadline(
        &self,
        known: Known<'_>,
        at: SimTime,
        coordinator: NodeId,
        partitions: &[TopicIdPartition],
    ) -> Option<(SimTime, Duration)> {
        let limits = Limits::of(known.ctx)?;
        let mut since = self.informed_since(self.inputs(known, at, &limits), coordinator)?;
        for partition in partitions {
            let leader = self.partitions.leader(*partition)?;
            since = since.max(self.availability.connected_since(coordinator, leader, limits.timers.request)?);
        }
        Some((since, limits.markers()))
    }

    fn inputs<'a>(&self, known: Known<'a>, at: SimTime, limits: &'a Limits) -> Scan<'a> {
        let Known { ctx, around, sets, calm } = known;
        let controller = self.working_controller(limits.timers.quorum_request);
        Scan { at, ctx, around, sets, calm, limits, controller }
    }

    fn advance(&mut self, known: Known<'_>, out: &mut Findings, at: SimTime) {
        if at >= self.next_scan {
            self.scan(known, out, at, None);
        }
    }

    /// Updates the deadlines of one partition, or updates those that may have changed, and checks all.
    fn scan(&mut self, known: Known<'_>, out: &mut Findings, at: SimTime, only: Option<TopicIdPartition>) {
        let mut due = Vec::new();
        let mut scanned_with = None;
        if only.is_none() {
            self.next_scan = after(at, SCAN_INTERVAL);
            due = std::mem::take(&mut self.pending);
            scanned_with = self.scanned_with.take();
        }
        let Some(limits) = Limits::of(known.ctx) else { return self.waits.cancel_all(&|_| true) };
        // No deadline applies while the cluster boots.
        if self.availability.health().processes.is_empty() {
            return;
        }

        let voters = match known.around.possible_voters() {
            [] => vec![known.ctx.voters.iter().map(|voter| (*voter, true)).collect()],
            possible => possible.to_vec(),
        };
        self.quorum.voters_changed(at, voters);
        let scan = self.inputs(known, at, &limits);
        if let Some(partition) = only {
            return self.scan_partition(scan, partition);
        }

        self.scan_quorum(scan);
        self.scan_brokers(scan);
        self.scanned_with = Some(SharedState {
            surroundings: known.around.version,
            bad_disks: known.calm.bad_disk_count(),
            partitions: self.partitions.count(),
        });
        if scanned_with != self.scanned_with {
            due = self.partitions.ids();
        }
        // A second visit at the same time would take a follower for a lagging one.
        due.sort_unstable();
        due.dedup();
        for partition in due {
            self.scan_partition(scan, partition);
        }
        self.waits.check(known.ctx, out, at);
    }
}
