//! Broker sessions and heartbeats (KIP-631).
//!
//! A broker is fenced, unfenced, in controlled shutdown, or may stop:
//!
//! - fenced → unfenced: it asks for it and has applied its own registration;
//! - unfenced → controlled shutdown: it wants to stop but still leads partitions, which move to other brokers;
//! - controlled shutdown → may stop: it leads nothing, and every live broker has applied that;
//! - any → fenced: it asks for it, stops, or sends no heartbeat for a whole session.
//!
//! Sessions use the controller's monotonic clock and are not in the log. A new active controller gives each unfenced
//! broker a full new session, so a fail-over never fences a live broker.

use super::{Active, BrokerHeartbeat, ControllerConfig, ControllerResponse, Decision, HeartbeatReply, Refusal};
use crate::metadata::MetadataImage;
use broker_planted::{Bug, planted};
use broker_types::lean::LeanMap;
use broker_types::observation::{Fencing, FencingReason};
use broker_types::{BrokerEpoch, BrokerId, MonoTime, Offset};

/// The sessions of all brokers since this controller became active.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Sessions(LeanMap<BrokerId, Session>);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Session {
    /// The registration it belongs to. Sessions of other registrations are ignored.
    epoch: BrokerEpoch,
    deadline: MonoTime,
    /// The last metadata offset that the broker has applied, inclusive.
    metadata_offset: Option<Offset>,
    /// Offset of the last record of its controlled shutdown. Live brokers must apply it before this broker may stop.
    shutdown_offset: Option<Offset>,
}

/// The state of a broker, current or next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum BrokerState {
    Fenced,
    Unfenced,
    ControlledShutdown,
    ShutdownNow,
}

impl Sessions {
    /// Gives every unfenced broker a session until `deadline`.
    pub(super) fn start(image: &MetadataImage, deadline: MonoTime) -> Self {
        let mut sessions = Sessions(LeanMap::new());
        for registration in image.brokers().values().filter(|registration| !registration.fenced && !planted(Bug::C13)) {
            sessions.touch(registration.broker, registration.epoch, deadline);
        }
        sessions
    }

    /// Extends the broker's session.
    pub(super) fn touch(&mut self, broker: BrokerId, epoch: BrokerEpoch, deadline: MonoTime) {
        self.session(broker, epoch, deadline);
    }

    fn session(&mut self, broker: BrokerId, epoch: BrokerEpoch, deadline: MonoTime) -> &mut Session {
        let new = Session { epoch, deadline, metadata_offset: None, shutdown_offset: None };
        let session = self.0.entry(broker).or_insert_with(|| new.clone());
        if session.epoch != epoch {
            *session = new;
        }
        session.deadline = session.deadline.max(deadline);
        session
    }

    /// Whether the session of this registration lasts.
    pub(super) fn is_alive(&self, broker: BrokerId, epoch: BrokerEpoch, now: MonoTime) -> bool {
        self.0.get(&broker).is_some_and(|session| session.epoch == epoch && now < session.deadline)
    }

    fn unfenced<'a>(&'a self, image: &'a MetadataImage) -> impl Iterator<Item = (MonoTime, BrokerId)> + 'a {
        let unfenced = image.brokers().values().filter(|registration| !registration.fenced);
        unfenced.map(|registration| {
            let session = self.0.get(&registration.broker).filter(|session| session.epoch == registration.epoch);
            // An unfenced broker without a session would never be fenced.
            let without_session = || if planted(Bug::C13) { MonoTime::NEVER } else { MonoTime(0) };
            (session.map_or_else(without_session, |session| session.deadline), registration.broker)
        })
    }

    /// The end of the first session of an unfenced broker.
    pub(super) fn first_deadline(&self, image: &MetadataImage) -> Option<MonoTime> {
        self.unfenced(image).map(|(deadline, _)| deadline).min()
    }

    /// The unfenced broker whose session ended first, if any has.
    pub(super) fn first_expired(&self, image: &MetadataImage, now: MonoTime) -> Option<BrokerId> {
        self.unfenced(image).min().filter(|(deadline, _)| *deadline <= now).map(|(_, broker)| broker)
    }

    /// Whether every live broker except `stopping` has applied the metadata log up to `offset`, inclusive.
    fn all_applied(&self, image: &MetadataImage, stopping: BrokerId, offset: Offset) -> bool {
        let others = image.brokers().values().filter(|registration| registration.broker != stopping);
        others.filter(|registration| registration.is_active() || planted(Bug::C15)).all(|registration| {
            let session = self.0.get(&registration.broker).filter(|session| session.epoch == registration.epoch);
            session.and_then(|session| session.metadata_offset) >= Some(offset)
        })
    }
}

impl Active {
    pub(super) fn heartbeat(
        &mut self,
        config: &ControllerConfig,
        now: MonoTime,
        request: &BrokerHeartbeat,
    ) -> Result<Decision, Refusal> {
        let BrokerHeartbeat { broker, broker_epoch, metadata_offset, .. } = *request;
        self.check_broker_epoch(broker, broker_epoch)?;
        let session = self.sessions.session(broker, broker_epoch, now + config.session_timeout);
        session.metadata_offset = session.metadata_offset.max(metadata_offset);
        // The epoch is the offset of the registration's record.
        let caught_up = metadata_offset >= Some(Offset(broker_epoch.0));
        let (current, next) = self.next_state(request, caught_up);
        let records = match next {
            _ if next == current => Vec::new(),
            BrokerState::Unfenced => self.unfence(config, broker),
            BrokerState::ControlledShutdown => self.begin_controlled_shutdown(config, broker),
            BrokerState::ShutdownNow if current == BrokerState::Fenced => Vec::new(),
            BrokerState::Fenced | BrokerState::ShutdownNow => {
                self.fencings.push(Fencing { broker, reason: FencingReason::Requested });
                self.fence(config, broker)
            }
        };
        if next == BrokerState::ControlledShutdown {
            let last = Offset(self.image().end().offset.0 + records.len() as i64 - 1);
            let session = self.sessions.session(broker, broker_epoch, MonoTime(0));
            session.shutdown_offset.get_or_insert(last);
        }
        let fenced = matches!(next, BrokerState::Fenced | BrokerState::ShutdownNow);
        let reply = HeartbeatReply { caught_up, fenced, should_shut_down: next == BrokerState::ShutdownNow };
        Ok(Decision { records, response: ControllerResponse::BrokerHeartbeat(reply) })
    }

    fn next_state(&self, request: &BrokerHeartbeat, caught_up: bool) -> (BrokerState, BrokerState) {
        let BrokerHeartbeat { broker, want_fence, want_shutdown, .. } = *request;
        let leads = || self.image().partitions().any(|(_, partition)| partition.leader == Some(broker));
        let Some(registration) = self.image().broker(broker) else {
            return (BrokerState::Fenced, BrokerState::Fenced);
        };
        let current = match (registration.fenced, registration.in_controlled_shutdown) {
            (true, _) => BrokerState::Fenced,
            (false, true) => BrokerState::ControlledShutdown,
            (false, false) => BrokerState::Unfenced,
        };
        let next = match current {
            BrokerState::Fenced if want_shutdown => BrokerState::ShutdownNow,
            // A fenced broker that was shutting down stays fenced. Only its next process can be unfenced.
            BrokerState::Fenced if registration.in_controlled_shutdown => BrokerState::ShutdownNow,
            BrokerState::Fenced if !want_fence && caught_up => BrokerState::Unfenced,
            BrokerState::Fenced => BrokerState::Fenced,
            BrokerState::Unfenced if want_shutdown && (want_fence || !leads()) => BrokerState::ShutdownNow,
            BrokerState::Unfenced if want_shutdown => BrokerState::ControlledShutdown,
            BrokerState::Unfenced if want_fence => BrokerState::Fenced,
            BrokerState::Unfenced => BrokerState::Unfenced,
            _ if !leads() && self.shutdown_is_applied(broker) => BrokerState::ShutdownNow,
            _ => BrokerState::ControlledShutdown,
        };
        (current, next)
    }

    /// Whether every live broker has applied the controlled shutdown of `broker`. A new controller lacks the offset of
    /// that shutdown, and uses the log end at the broker's first heartbeat.
    fn shutdown_is_applied(&self, broker: BrokerId) -> bool {
        let offset = self.sessions.0.get(&broker).and_then(|session| session.shutdown_offset);
        offset.is_some_and(|offset| self.sessions.all_applied(self.image(), broker, offset))
    }
}
