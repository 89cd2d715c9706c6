//! Reports what the oldest batch of each partition waits for.

use broker_types::observation::{Awaited, Setting, Wait, WaitEnd, Waiter};
use broker_types::{ErrorCode, MonoTime, TopicPartition};

use super::{Identity, Machine, PartAnswer, View};
use crate::connection::CallError;
use crate::producer::batch::{Batch, BatchState};
use crate::producer::partition::Partition;
use crate::waits::{SHORTEST, wait_of};

const PRODUCE: &str = "Produce";

impl<T> Machine<T> {
    /// Call this after each [`Machine::poll`]. It also sets the idle partitions aside.
    pub(crate) fn report_waits(&mut self, now: MonoTime, view: &dyn View, report: &dyn Fn(Wait)) {
        let Machine { config, identity, partitions, requests, registration, .. } = self;
        for (name, partition) in partitions {
            let state = partition.queue.front().map(|batch| {
                let response = |node| Awaited::Response { node, api: PRODUCE.into() };
                let is_in_flight = |batch: &Batch<T>| matches!(batch.state, BatchState::InFlight { .. });
                let awaited = match (batch.state, partition.sent_to, batch.last_error) {
                    (BatchState::InFlight { .. }, Some(node), _) => response(node),
                    (BatchState::Waiting { not_before }, Some(node), Some(error)) if now < not_before => {
                        Awaited::Retry { node, api: PRODUCE.into(), error: error.name().into() }
                    }
                    // A retry keeps the order of the batches, so it waits for the answers to the later ones.
                    (_, Some(node), _) if partition.queue.iter().any(is_in_flight) => response(node),
                    _ if is_lingering(partition, now, config.linger) => Awaited::Linger,
                    _ if registration.as_ref().is_some_and(|added| !added.contains(name)) => Awaited::Coordinator,
                    _ => match view.leader(name).map(|leader| leader.node) {
                        None => Awaited::Leader,
                        Some(_) if matches!(identity, Identity::Needed { .. } | Identity::Asked { .. }) => {
                            Awaited::ProducerId
                        }
                        // The connection has as many requests in flight as it may have.
                        Some(node) if requests.values().any(|sent| sent.node == node) => response(node),
                        Some(node) => Awaited::Connection(node),
                    },
                };
                (awaited, batch.created)
            });
            // Without retries, a refused batch leaves the queue, and the next record is the next attempt.
            let state = state.or_else(|| {
                let error = partition.refusal?.name().into();
                Some((Awaited::Retry { node: partition.sent_to?, api: PRODUCE.into(), error }, MonoTime(0)))
            });

            let end = std::mem::replace(&mut partition.wait_end, WaitEnd::Over);
            let Some(measured) = partition.wait.set(now, state, SHORTEST) else { continue };
            let (awaited, created) = measured.state.clone();
            let end = match awaited {
                Awaited::Linger if created + config.linger <= now => WaitEnd::Timer(Setting::Linger.of(config.linger)),
                Awaited::Response { .. } => end,
                _ => WaitEnd::Over,
            };
            report(wait_of(Waiter::Producer(name.clone()), awaited, &measured, end));
        }
        // A partition with a batch always waits for something.
        self.idle.extend(self.partitions.extract_if(|_, partition| partition.wait.state().is_none()));
    }

    /// Notes what has ended the wait for the response to a request with these partitions.
    pub(super) fn note_wait_ends(&mut self, sent: &[TopicPartition], answer: &Result<Vec<PartAnswer>, CallError>) {
        for name in sent {
            let Some(partition) = self.partitions.get_mut(name) else { continue };
            let error = match answer {
                Ok(answers) => answers.iter().find(|answer| answer.partition == *name).map(|answer| answer.error),
                Err(error) => Some(error.code()),
            };
            partition.refusal = error.filter(|error| !error.is_none());
            match answer {
                Err(error) => partition.wait_end = error.wait_end(self.config.request_timeout),
                Ok(_) if error == Some(ErrorCode::RequestTimedOut) => {
                    partition.wait_end = WaitEnd::Timer(Setting::Produce.of(self.config.acks_timeout));
                }
                Ok(_) => {}
            }
        }
    }
}

/// Whether the partition's only batch is new, and may still get more records.
fn is_lingering<T>(partition: &Partition<T>, now: MonoTime, linger: std::time::Duration) -> bool {
    partition.queue.len() == 1 && partition.queue[0].failures == 0 && now < partition.queue[0].created + linger
}
