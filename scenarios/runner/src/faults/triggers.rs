//! Steps that wait for a predicate or an event.

use super::Faults;
use crate::cluster::state::events::Happened;
use futures_util::future::select;
use scenarios_file::{DISK_POINTS, Event, EventKind, Trigger};
use sim::SimTime;
use std::pin::pin;
use std::task::Poll;

/// The runner reacts to a predicate, or to the hit of a message, at the next multiple of this many nanoseconds.
const REACTION_NS: u64 = 5_000_000;
const APPENDED: EventKind = EventKind::Observation("Appended");

impl Faults<'_> {
    /// Fires the steps whose predicate is true.
    pub(super) fn check_predicates(&mut self) {
        let waiting = std::mem::take(&mut self.waiting);
        let before = waiting.len();
        for index in waiting {
            let Trigger::When(predicate) = &self.steps[index].trigger else { continue };
            let reading = self.cluster.shared.view(|view| view.reading(&predicate.subject));
            if reading.is_some_and(|reading| predicate.holds(reading)) {
                self.fire(index);
            } else {
                self.waiting.push(index);
            }
        }
        if self.waiting.len() != before {
            self.watch_predicates();
        }
    }

    pub(super) fn watch_predicates(&self) {
        let predicates = self.waiting.iter().filter_map(|index| match &self.steps[*index].trigger {
            Trigger::When(predicate) => Some(predicate.clone()),
            _ => None,
        });
        self.cluster
            .shared
            .events(|events| events.predicates = (predicates.collect(), self.cluster.requests.hits().clone()));
    }

    /// Sleeps until `at`, or until a watched event happens, a predicate holds or a fault hits its message.
    pub(super) async fn sleep_until(&self, at: SimTime) {
        let cluster = self.cluster;
        let reaction = pin!(async {
            cluster.requests.hits().notified().await;
            cluster.world.sleep_until(SimTime(cluster.world.now().0.next_multiple_of(REACTION_NS))).await;
        });
        let timeout = pin!(cluster.world.sleep_until(at));
        let mut sleep = pin!(select(timeout, reaction));
        std::future::poll_fn(|cx| match cluster.shared.events(|events| events.poll(cx)) {
            Poll::Pending => sleep.as_mut().poll(cx).map(drop),
            ready => ready,
        })
        .await;
    }

    pub(super) fn watch_events(&self) {
        let batches = self.rotting.iter().any(|rot| rot.awaits_batch).then_some(APPENDED);
        let watched = self.listening.iter().map(|(_, on)| on.event).chain(batches).collect();
        let of_disks = self.listening.iter().filter(|(_, on)| matches!(on.event, EventKind::Disk(_)));
        let files = of_disks.map(|(_, on)| (on.event, on.file.clone().unwrap_or_default())).collect();
        self.cluster.shared.events(|events| (events.watched, events.watched_files) = (watched, files));
    }

    /// Counts the new events, and fires the steps whose turn it is.
    pub(super) fn check_events(&mut self) {
        let (happened, held) = self
            .cluster
            .shared
            .events(|events| (std::mem::take(&mut events.happened), std::mem::take(&mut events.held)));
        for host in held {
            self.cluster.world.resume(host);
        }
        for event in happened {
            if let Happened { kind: APPENDED, node: Some(node), partition: Some(partition), .. } = event {
                self.rot_appended(node, partition);
            }
            (self.event_node, self.event_instance, self.event_message) = (event.node, event.instance, event.message);
            for (index, mut on) in std::mem::take(&mut self.listening) {
                on.nth -= u32::from(on.nth > 0 && self.is_match(&on, &event));
                if on.nth == 0 { self.fire_on(index, &event) } else { self.listening.push((index, on)) }
            }
        }
        (self.event_instance, self.event_message) = (None, None);
    }

    /// Fires a step, and notes the point of the disk or the changed line in its records.
    fn fire_on(&mut self, index: usize, event: &Happened) {
        let before = self.records.len();
        self.fire(index);
        let point = DISK_POINTS.iter().find(|(point, ..)| event.kind == EventKind::Disk(Some(*point)));
        let when = point.map(|(.., when)| *when).or((event.kind == EventKind::ChangedLine).then_some("just after"));
        if let Some((when, path)) = when.zip(event.path.as_ref()) {
            for record in self.records[before..].iter_mut().filter(|record| record.nodes == event.node.as_slice()) {
                record.target += &format!(" [{when} {path}]");
                record.hit.point = Some(format!("{when} {path}"));
            }
        }
    }

    fn is_match(&mut self, on: &Event, event: &Happened) -> bool {
        let shared = &self.cluster.shared;
        let name = || event.partition.map(|id| shared.judge(|judge| judge.context().partition_name(id)))?;
        let is_host = |name: &Option<String>, index: Option<usize>| {
            name.as_ref()
                .zip(index)
                .is_none_or(|(name, index)| shared.mailbox(|mailbox| mailbox.instances[index].is_called(name)))
        };
        on.event.includes(event.kind)
            && is_host(&on.from, event.message.map(|(_, sender)| sender))
            && is_host(&on.to, event.instance)
            && on.file.as_ref().is_none_or(|part| event.path.as_ref().is_some_and(|path| path.contains(part)))
            && (on.api.is_any() || event.api == Some(on.api.key))
            && on.partition.as_ref().is_none_or(|partition| name() == Some(partition.0.to_string()))
            && on
                .node
                .clone()
                .is_none_or(|target| self.resolve_in_turn(&target.into()).iter().any(|node| event.node == Some(*node)))
    }
}
