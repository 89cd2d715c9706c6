//! The second phase: clients work while faults happen.

use super::boot::Setup;
use crate::cluster::node_name;
use crate::faults::Faults;
use crate::file::{Predicate, Subject};
use crate::nemesis::Schedule;
use crate::recorder::START;
use broker_types::TopicIdPartition;
use checker::CheckResult;
use std::time::Duration;

/// How often the status is updated, in simulated time.
const PROGRESS: Duration = Duration::from_millis(250);

/// Starts the clients and executes the schedule until the scenario's duration is over. Clients and faults go on after that.
///
/// Also checks the conditions of `[expect] by` at their times.
pub(super) async fn run(setup: &Setup, schedule: Schedule) -> Faults<'_> {
    let world = &setup.cluster.world;
    let start = world.now().max(START);
    for host in &setup.clients {
        world.start(*host);
    }
    let mut faults =
        Faults::new(&setup.cluster, &setup.scene, setup.admin.clone(), schedule, start, setup.clients.clone());
    let mut conditions = setup.scenario.expect.by.iter().peekable();
    let end = start + setup.scenario.run.duration.0;
    loop {
        let now = world.now();
        while let Some((_, condition)) = conditions.next_if(|(time, _)| start + time.0 <= now) {
            check(setup, condition);
        }
        if now >= end {
            return faults;
        }
        let next = conditions.peek().map_or(end, |(time, _)| start + time.0);
        faults.run_until((now + PROGRESS).min(next).min(end)).await;
        setup.report_progress();
        if faults.started() > setup.notes().faults.len() {
            setup.note_faults(&faults);
        }
    }
}

/// Checks a condition that must hold now.
pub(super) fn check(setup: &Setup, condition: &Predicate) {
    let mut notes = setup.notes();
    let result = notes.expected_by.get_or_insert_with(|| CheckResult::new("expected-by"));
    let reading = setup.scene.shared.view(|view| view.reading(&condition.subject));
    result.opportunity(1);
    if !reading.is_some_and(|reading| condition.holds(reading)) {
        let at = setup.scene.now().0;
        let time = reports::text::moment(Duration::from_nanos(at));
        let was = reading.map_or("had no value".to_owned(), |reading| format!("was {reading}"));
        let mut evidence = vec![format!("{time}: {} {was}, but the scenario expects {condition}", condition.subject)];
        let log = match &condition.subject {
            Subject::Partition { partition, .. } => {
                evidence.extend(isr(setup, partition.topic.as_str(), partition.partition));
                Some(partition.to_string())
            }
            Subject::GroupGeneration(group) | Subject::GroupLag(group) => Some(format!("group {group}")),
            _ => None,
        };
        let index = result.violations.len();
        result.violate("The conditions in `[expect] by` hold at their times.", evidence, Some(at));
        if let Some(violation) = result.violations.get_mut(index) {
            violation.subject = log.map(|log| checker::Subject { log, offset: None });
        }
    }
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
