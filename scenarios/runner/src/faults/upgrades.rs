//! An operator who follows Kafka's procedure for an upgrade: one node at a time, and the features last.
//!
//! Each task begins when the one before it has ended, so a late step delays the later ones.

use super::{Due, ENDING, Faults, Fired};
use crate::node_names::node_name;
use broker_types::{NodeId, TopicIdPartition};
use scenarios_file::{Action, METADATA_VERSION, is_controller_id};
use sim::SimTime;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::sync::oneshot;

/// A controller registers its features within this time after it has fetched the metadata.
const REGISTERING: Duration = Duration::from_secs(1);

/// How long an upgrade goes on after the other faults have ended.
const OVERTIME: Duration = Duration::from_secs(120);

enum Task {
    Stop { node: NodeId, is_rollback: bool },
    Start { node: NodeId, record: usize },
    AwaitSync { node: NodeId },
    Pause(Duration),
    AwaitTime(SimTime),
    RaiseFeatures,
    AwaitFeatures { record: usize, answer: oneshot::Receiver<Result<(), String>> },
}

#[derive(Default)]
pub(super) struct Upgrades {
    tasks: VecDeque<(Fired, Task)>,
    /// No task begins after this time.
    deadline: Option<SimTime>,
}

impl Upgrades {
    /// A sentence about the first required step that has not done all its work.
    pub(super) fn unfinished(&self) -> Option<String> {
        let mut open = self.tasks.iter().filter(|(_, task)| matches!(task, Task::Stop { .. } | Task::RaiseFeatures));
        let (step, _) = open.find(|(step, _)| step.required)?;
        Some(format!(
            "the run ended before the required {} was done; each node must be in sync before the next step",
            step.kind
        ))
    }
}

impl Faults<'_> {
    pub(super) fn upgrade(&mut self, step: &Fired, action: &Action) {
        let is_rollback = action.is_rollback();
        let (nodes, pause) = match action {
            Action::Upgrade(one) | Action::Rollback(one) => {
                let nodes = self.resolve(&one.node);
                self.record_miss(step, &one.node, &nodes);
                (nodes, Duration::ZERO)
            }
            Action::RollingUpgrade(all) | Action::RollingRollback(all) => {
                (self.resolve_in_turn(&all.nodes), all.pause.0)
            }
            _ => (Vec::new(), Duration::ZERO),
        };

        if self.upgrades.tasks.is_empty() {
            self.plan(self.cluster.world.now(), Due::Upgrades);
        }
        let restarts = nodes.into_iter().flat_map(|node| [Task::Stop { node, is_rollback }, Task::Pause(pause)]);
        let features = matches!(action, Action::UpgradeFeatures(_)).then_some(Task::RaiseFeatures);
        self.upgrades.tasks.extend(restarts.chain(features).map(|task| (step.clone(), task)));
    }

    /// Lets an unfinished upgrade go on in the healed cluster. Returns the time that it may add.
    pub(super) fn finish_upgrades(&mut self) -> Duration {
        if self.upgrades.tasks.is_empty() {
            return Duration::ZERO;
        }
        self.upgrades.deadline = Some(self.cluster.world.now() + OVERTIME);
        self.advance_upgrades();
        OVERTIME
    }

    pub(super) fn advance_upgrades(&mut self) {
        let is_late = self.upgrades.deadline.is_some_and(|deadline| deadline < self.cluster.world.now());
        let goes_on =
            |(_, task): &mut (Fired, Task)| !is_late || matches!(task, Task::Start { .. } | Task::AwaitFeatures { .. });
        while let Some((step, task)) = self.upgrades.tasks.pop_front_if(goes_on) {
            if let Some(rest) = self.work_on(&step, task) {
                self.upgrades.tasks.push_front((step, rest));
                return self.plan(self.cluster.world.now() + ENDING, Due::Upgrades);
            }
        }
    }

    /// Returns what is left of the task.
    fn work_on(&mut self, step: &Fired, task: Task) -> Option<Task> {
        let (world, shared, now) = (&self.cluster.world, &self.cluster.shared, self.cluster.world.now());
        match task {
            Task::Stop { node, .. } | Task::Start { node, .. } | Task::AwaitSync { node }
                if self.departures.is_out(node) =>
            {
                None
            }
            // A node that another fault has stopped returns first.
            Task::Stop { node, .. } if !shared.is_running(node) => Some(task),
            Task::Stop { node, is_rollback } => self.replace_software(step, node, is_rollback),
            Task::Start { node, .. } if world.is_up(self.host(node)) && !shared.is_running(node) => Some(task),
            Task::Start { node, record } => {
                self.start(Some(record), node);
                Some(Task::AwaitSync { node })
            }
            Task::AwaitSync { node } if !self.is_in_sync(node) => Some(task),
            Task::AwaitSync { .. } => Some(Task::Pause(REGISTERING)),
            Task::Pause(time) => Some(Task::AwaitTime(now + time)),
            Task::AwaitTime(end) => (now < end).then_some(task),
            Task::RaiseFeatures => self.raise_features(step),
            Task::AwaitFeatures { record, mut answer } => {
                match answer.try_recv() {
                    Ok(Ok(())) => self.count(record, "features changed"),
                    Ok(Err(why)) => self.records[record].target += &format!(" ({why})"),
                    Err(_) => return Some(Task::AwaitFeatures { record, answer }),
                }
                self.end(record);
                None
            }
        }
    }

    fn replace_software(&mut self, step: &Fired, node: NodeId, is_rollback: bool) -> Option<Task> {
        let (shared, first) = (&self.cluster.shared, self.cluster.shared.software());
        let software = first.upgrade().map(|newer| if is_rollback { first.clone() } else { newer });
        let how = software.as_ref().map_or("the same version".to_owned(), |software| software.release());
        let record = self.record_of(step, format!("{} with {how}", node_name(node)), vec![node]);

        software.into_iter().for_each(|software| shared.install(node, software));
        if shared.ask_to_stop(node) {
            self.count(record, "nodes stopped");
        }
        shared.stopped(node);
        Some(Task::Start { node, record })
    }

    /// Whether a node has the metadata of its start, and a broker is back in all its ISRs.
    fn is_in_sync(&self, node: NodeId) -> bool {
        let shared = &self.cluster.shared;
        if is_controller_id(node) {
            return shared.metadata_end(node) > shared.view(|view| view.starts.get(&node).map(|(_, end)| *end));
        }
        shared.view(|view| {
            let mut own = view
                .partitions
                .iter()
                .filter(|(id, state)| **id != TopicIdPartition::METADATA && state.replicas.contains(&node));
            view.settled.contains(&node) && own.all(|(_, state)| state.isr.contains(&node))
        })
    }

    /// Does what `kafka-features upgrade --release-version` does.
    fn raise_features(&mut self, step: &Fired) -> Option<Task> {
        let mut levels = self.cluster.shared.software().raised_features();
        if levels.is_empty() {
            let record = self.record(
                &Fired { required: false, ..step.clone() },
                "no feature, because none has a higher level".to_owned(),
            );
            self.end(record);
            return None;
        }

        // The other features depend on it.
        levels.sort_by_key(|(name, _)| name != METADATA_VERSION);
        let names: Vec<String> = levels.iter().map(|(name, level)| format!("{name} to {level}")).collect();
        let record = self.record(step, reports::text::list(&names));
        let (admin, (done, answer)) = (self.scene.client(self.admin.clone(), "admin").admin(), oneshot::channel());
        self.admin.go("upgrade features", async move {
            let raise = async {
                for (name, level) in levels {
                    admin.update_feature(&name, level).await.map_err(|error| format!("{name}: {error}"))?;
                }
                Ok(())
            };
            let _ = done.send(raise.await);
        });
        Some(Task::AwaitFeatures { record, answer })
    }
}
