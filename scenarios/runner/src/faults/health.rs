//! Tells the checker the state of each process and link, on which the deadlines of recoveries depend.

use super::Faults;
use broker_types::NodeId;
use broker_types::lean::LeanMap;
use checker::{Conditions, Health, Process};
use scenarios_file::is_controller_id;
use sim::{ClockFault, Fault, ProcessState, SimTime};
use std::time::Duration;

/// Until when the timers of each node can be late, because they follow a wall clock that has stood still or gone back.
#[derive(Default)]
pub(super) struct LateClocks(LeanMap<NodeId, SimTime>);

impl Faults<'_> {
    /// `conditions` must be those of this moment.
    pub(super) fn report_health(&mut self, conditions: &Conditions) {
        let world = &self.cluster.world;
        let shared = &self.cluster.shared;
        let mut health =
            Health { severed: self.cut.severed.clone(), degraded: self.cut.degraded.clone(), ..Health::default() };

        for (&node, &host) in &self.cluster.hosts {
            let is_starting = !is_controller_id(node) && !shared.view(|view| view.settled.contains(&node));
            let process = match world.state(host) {
                ProcessState::Up if is_starting => Process::Starting,
                ProcessState::Up => Process::Running,
                ProcessState::Paused => Process::Paused,
                ProcessState::Exited => Process::Exited,
                ProcessState::PowerLost => Process::PowerLost,
                ProcessState::New | ProcessState::Crashed | ProcessState::Panicked => Process::Crashed,
            };
            health.processes.insert(node, process);
        }

        for (_, fault) in world.faults() {
            let Fault::Clock(host, fault) = fault else { continue };
            let lateness = match fault {
                ClockFault::Drift { ppm } if ppm.unsigned_abs() > super::conditions::MAX_DRIFT_PPM => 0,
                ClockFault::Drift { .. } | ClockFault::Step { by_ms: 0.. } => continue,
                // Only Apache Kafka's timers follow the wall clock. The end of a skew also sets a clock back.
                _ if shared.behavior().reports_facts() => continue,
                ClockFault::Skew { by_ms } | ClockFault::Step { by_ms } => by_ms.unsigned_abs(),
                ClockFault::Freeze => 0,
            };
            if let Some(node) = self.cluster.node_of(host) {
                let until = self.late_clocks.0.entry(node).or_insert(world.now());
                *until = (world.now() + Duration::from_millis(lateness)).max(*until);
            }
        }

        let late = self.late_clocks.0.iter().filter(|(_, until)| **until >= world.now());
        health.unreliable.extend(late.map(|(node, _)| *node));
        health.unreliable.extend(conditions.without_disk.iter().chain(&conditions.without_syncs));
        // After an operator has changed its files or its address, a node may never be fully usable again.
        health.unreliable.extend(shared.edited_nodes());
        shared.judge(|judge| judge.health_reported(crate::history::moment(world.now()), &health));
    }

    /// Reports the state of processes and links without changing the conditions of the other checks.
    pub(crate) fn report_only_health(&mut self) {
        let conditions = self.conditions();
        self.report_health(&conditions);
    }
}
