//! Hands the events that faults wait for to the runner.
//!
//! The node that had such an event is paused until the runner has seen it. Otherwise its other tasks could run first, and send
//! what a crash at that moment would have lost.

use crate::file::EventKind;
use broker_types::{NodeId, TopicIdPartition};
use sim::HostId;
use std::collections::BTreeSet;
use std::task::{Context, Poll, Waker};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Happened {
    pub(crate) kind: EventKind,
    /// `None` for a mark that a client reached.
    pub(crate) node: Option<NodeId>,
    pub(crate) partition: Option<TopicIdPartition>,
    /// The API key of a request or a response.
    pub(crate) api: Option<i16>,
    /// The index of the command's instance that it belongs to.
    pub(crate) instance: Option<usize>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Events {
    pub(crate) watched: BTreeSet<EventKind>,
    /// The node and partition of the observation from which marks are being derived.
    pub(super) source: (Option<NodeId>, Option<TopicIdPartition>),
    pub(crate) happened: Vec<Happened>,
    /// The hosts that the runner has to resume.
    pub(crate) held: Vec<HostId>,
    runner: Option<Waker>,
}

impl Events {
    pub(super) fn add(&mut self, kind: EventKind) {
        let (node, partition) = self.source;
        self.announce(Happened { kind, node, partition, api: None, instance: None });
    }

    /// Returns whether a step waits for events of this kind.
    pub(crate) fn announce(&mut self, event: Happened) -> bool {
        let is_watched = self.watched.contains(&event.kind);
        if is_watched {
            self.happened.push(event);
            if let Some(runner) = self.runner.take() {
                runner.wake();
            }
        }
        is_watched
    }

    /// Ready if a watched event has happened.
    pub(crate) fn poll(&mut self, cx: &Context<'_>) -> Poll<()> {
        self.runner = (!self.watched.is_empty()).then(|| cx.waker().clone());
        if self.happened.is_empty() { Poll::Pending } else { Poll::Ready(()) }
    }
}
