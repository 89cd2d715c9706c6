//! Hands the events that faults wait for to the runner.
//!
//! The node that had such an event is paused until the runner has seen it. Otherwise its other tasks could run first, and send
//! what a crash at that moment would have lost.

use crate::cluster::Shared;
use broker_types::{NodeId, TopicIdPartition};
use scenarios_file::{EventKind, Predicate};
use sim::{HostId, World};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::sync::Notify;

#[derive(Clone, Debug)]
pub struct Happened {
    pub kind: EventKind,
    /// `None` for a mark that a client reached.
    pub node: Option<NodeId>,
    pub partition: Option<TopicIdPartition>,
    /// The API key of a request or a response.
    pub api: Option<i16>,
    /// The index of the command's instance that it belongs to.
    pub instance: Option<usize>,
    /// The file or folder of an event of the disk.
    pub path: Option<String>,
    /// The number of a message between services, and the index of its sender. `instance` receives it.
    pub message: Option<(u64, usize)>,
}

impl From<EventKind> for Happened {
    fn from(kind: EventKind) -> Self {
        Happened { kind, node: None, partition: None, api: None, instance: None, path: None, message: None }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Events {
    pub watched: BTreeSet<EventKind>,
    /// The watched events of disks, each with a text that its path must contain.
    pub(crate) watched_files: Vec<(EventKind, String)>,
    /// How many of those have happened.
    pub disk_points: u64,
    /// The predicates that steps wait for, and what to notify when one holds.
    pub(crate) predicates: (Vec<Predicate>, Arc<Notify>),
    /// The node and partition of the observation from which marks are being derived.
    pub(crate) source: (Option<NodeId>, Option<TopicIdPartition>),
    pub happened: Vec<Happened>,
    /// The hosts that the runner has to resume.
    pub(crate) held: Vec<HostId>,
    runner: Option<Waker>,
}

impl Events {
    pub(crate) fn add(&mut self, kind: EventKind) {
        let (node, partition) = self.source;
        self.announce(Happened { node, partition, ..kind.into() });
    }

    /// Returns whether a step waits for events of this kind.
    pub fn announce(&mut self, event: Happened) -> bool {
        let is_watched = self.watched.contains(&event.kind);
        if is_watched {
            self.hand_over(event);
        }
        is_watched
    }

    fn hand_over(&mut self, event: Happened) {
        self.happened.push(event);
        if let Some(runner) = self.runner.take() {
            runner.wake();
        }
    }

    /// Ready if a watched event has happened.
    pub fn poll(&mut self, cx: &Context<'_>) -> Poll<()> {
        self.runner = (!self.watched.is_empty()).then(|| cx.waker().clone());
        if self.happened.is_empty() { Poll::Pending } else { Poll::Ready(()) }
    }
}

/// Turns the points of a node's disk into events.
pub(crate) fn watch_disk(world: &World, shared: Arc<Shared>, node: NodeId, host: HostId) {
    let own = world.clone();
    world.on_disk_point(host, move |point, path| {
        shared.events(|events| {
            let kind = EventKind::Disk(Some(point));
            let mut watched = events.watched_files.iter();
            let is_watched = watched.any(|(of, part)| of.includes(kind) && path.to_string_lossy().contains(part));
            if is_watched {
                let path = Some(path.display().to_string());
                events.hand_over(Happened { node: Some(node), path, ..kind.into() });
                events.held.extend(own.pause(host).then_some(host));
                events.disk_points += 1;
            }
            is_watched
        })
    });
}
