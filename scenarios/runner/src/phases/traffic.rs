//! The second phase: clients work while faults happen.

use super::clients::Clients;
use super::setup::Setup;
use super::waiting::work_budget;
use crate::declared;
use crate::faults::Faults;
use crate::faults::nemesis::{Origin, Schedule, ScheduledStep};
use crate::history::START;
use crate::node_names::node_name;
use broker_types::TopicIdPartition;
use checker::cite;
use checker::{CheckResult, Requirement, RequirementKind};
use futures_util::future::LocalBoxFuture;
use scenarios_file::{Predicate, SimDuration, Subject};
use sim::SimTime;
use std::collections::btree_map;
use std::iter::Peekable;
use std::time::Duration;

/// How often the status is updated, in simulated time.
const PROGRESS: Duration = Duration::from_millis(250);

/// The running clients and their faults. Each kind of [`Clients`] decides when it moves on, and when it ends.
pub struct Traffic<'a> {
    setup: &'a Setup,
    pub faults: Faults<'a>,
    /// The conditions of `[expect] by` whose time has not come.
    conditions: Peekable<btree_map::Iter<'a, SimDuration, Predicate>>,
}

impl<'a> Traffic<'a> {
    /// Starts the hosts of the clients. The times of the schedule count from `zero`.
    pub fn start(setup: &'a Setup, schedule: Schedule, zero: SimTime) -> Self {
        let Setup { cluster, scene, scenario, clients, admin, .. } = setup;
        for host in clients {
            cluster.world.start(*host);
        }

        // Beside the workloads, the only simulated programs are brokers and their dependencies.
        let programs = scene.shared.mailbox(|mailbox| mailbox.hosts());
        let targets = if setup.clients_follow_scenario { clients.clone() } else { [&clients[..], &programs].concat() };
        let faults = Faults::new(cluster, scene, admin.clone(), schedule, zero, targets);
        Traffic { setup, faults, conditions: scenario.expect.by.iter().peekable() }
    }

    /// Checks the conditions that are due, if their times count from `zero`.
    pub fn check_conditions(&mut self, zero: SimTime) {
        let now = self.setup.cluster.world.now();
        while let Some((time, condition)) = self.conditions.next_if(|(time, _)| zero + time.0 <= now) {
            let result = check(self.setup, *time, condition);
            self.setup.notes().results.push(result);
        }
    }

    pub async fn run_until(&mut self, time: SimTime) {
        for (trigger, action) in self.setup.scene.shared.mailbox(|mailbox| std::mem::take(&mut mailbox.requested)) {
            let origin = Origin::Step { index: self.setup.scenario.steps.len() };
            // A workload's clock counts from `START`.
            self.faults.add(ScheduledStep { trigger, action, required: false, origin }, START);
        }
        self.faults.run_until(time).await;
        self.setup.report_progress();

        // A run that is cut off still reports its faults.
        if self.faults.started() > self.setup.notes().faults.len() {
            self.setup.note_faults(&self.faults);
        }
    }
}

/// Only the scenario's own clients. They work for its duration.
pub struct Workloads;

impl Clients for Workloads {
    fn follow_scenario(&self) -> bool {
        true
    }

    fn work<'a>(&'a self, setup: &'a Setup, schedule: Schedule) -> LocalBoxFuture<'a, Result<Faults<'a>, String>> {
        Box::pin(async move {
            let world = &setup.cluster.world;
            let start = world.now().max(START);
            let (mut traffic, end) = (Traffic::start(setup, schedule, start), start + setup.scenario.run.duration.0);
            loop {
                traffic.check_conditions(start);
                if world.now() >= end {
                    return Ok(traffic.faults);
                }
                if work_budget::ends_traffic(&setup.scenario, world) {
                    setup.notes().cut = Some(work_budget::Cut::Traffic(setup.scene.now()));
                    return Ok(traffic.faults);
                }
                let next = traffic.conditions.peek().map_or(end, |(time, _)| start + time.0);
                let next = (world.now() + PROGRESS).min(next).min(end);
                let in_world = |at: checker::SimTime| START + Duration::from_nanos(at.0);
                if let Some((from, to)) = setup.overtime.and_then(|overtime| overtime.hold)
                    && in_world(from) <= next
                {
                    traffic.run_until(in_world(from)).await;
                    world.sleep(Duration::from_nanos(to.0 - from.0)).await;
                    return Ok(traffic.faults);
                }
                traffic.run_until(next).await;
            }
        })
    }
}

/// Checks the condition of a deadline that has come, and returns its status.
fn check(setup: &Setup, deadline: SimDuration, condition: &Predicate) -> Requirement {
    let name = declared::deadline(deadline);
    let mut notes = setup.notes();
    let result = notes.expected_by.get_or_insert_with(|| CheckResult::new("expected-by"));
    let reading = setup.scene.shared.view(|view| view.reading(&condition.subject));
    result.opportunity(1);
    if !reading.is_some_and(|reading| condition.holds(reading)) {
        let at = setup.scene.now().0;
        let time = reports::text::moment(Duration::from_nanos(at));
        let was = reading.map_or("had no value".to_owned(), |reading| format!("was {reading}"));
        let mut evidence = vec![format!("{time}: {} {was}, but the scenario expects {condition}", condition.subject)];
        let missed = RequirementKind::Limit.violated(&name, &evidence[0]);
        let proof = cite::proof(|| {
            let subject = match &condition.subject {
                Subject::Partition { partition, .. } => {
                    evidence.extend(isr(setup, partition.topic.as_str(), partition.partition));
                    Some(checker::Subject { log: cite::partition(partition.to_string()), offset: None })
                }
                Subject::GroupGeneration(group) | Subject::GroupLag(group) => {
                    Some(cite::subject(checker::SubjectKind::Group, group))
                }
                _ => None,
            };
            checker::Proof { subject, ..evidence.into() }
        });
        result.violate("The conditions in `[expect] by` hold at their times.", proof, Some(at));
        return missed;
    }
    RequirementKind::Limit.held(&name, 1)
}

/// The ISR of a partition, next to its minimum.
fn isr(setup: &Setup, topic: &str, index: i32) -> Option<String> {
    let isr = setup.scene.shared.view(|view| Some(view.partition(topic, index)?.isr.clone()))?;
    let id = TopicIdPartition { topic: setup.scene.shared.view(|view| view.topic_id(topic))?, partition: index };
    let min = setup.scene.shared.judge(|judge| judge.context().rules(id).min_isr)?;
    let relation = if isr.len() < min as usize { "below" } else { "with" };
    let names: Vec<String> = isr.into_iter().map(node_name).collect();
    Some(format!("the ISR of {topic}-{index} was [{}], {relation} min.insync.replicas={min}", names.join(", ")))
}
