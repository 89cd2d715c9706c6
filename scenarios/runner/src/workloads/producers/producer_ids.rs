//! Records the producer ids of idempotent producers.

use crate::workloads::Scene;
use broker_client::Producer;
use broker_types::{Mark, ProducerEpoch, ProducerId};
use checker::{SessionId, SimTime};

/// Records each producer id of one producer. The producer requests it before its first batch.
pub(crate) struct ProducerIds {
    session: SessionId,
    known: Option<(ProducerId, ProducerEpoch)>,
    /// The last time at which `known` was still the newest.
    since: SimTime,
}

impl ProducerIds {
    /// For a producer that was just created.
    #[must_use]
    pub(crate) fn new(scene: &Scene, session: SessionId) -> Self {
        ProducerIds { session, known: None, since: scene.now() }
    }

    /// Checks for a new id. Call this after the result of each record.
    pub(crate) fn update(&mut self, scene: &Scene, producer: &Producer) {
        let now = scene.now();
        let since = std::mem::replace(&mut self.since, now);
        let Some((id, epoch)) = producer.state().session else { return };
        match self.known.replace((id, epoch)) {
            Some((former, _)) if former != id => scene.recorder.producer_id(self.session, since, now, id),
            Some((_, former)) if former < epoch => scene.shared.mark(Mark::ProducerEpochBumped),
            Some(_) => {}
            None => scene.recorder.producer_id(self.session, since, now, id),
        }
    }
}
