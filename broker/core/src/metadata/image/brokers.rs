//! The registrations of brokers and controllers.

use super::{MetadataImage, ReplayError};
use broker_types::{BrokerEpoch, BrokerId, DirectoryId, NodeId, Offset, Uuid};
use broker_wire::records::metadata::{
    BrokerRegistrationChangeRecord, Endpoint, MetadataRecord, RegisterBrokerRecord, RegisterControllerRecord,
    SupportedFeature,
};
use std::sync::Arc;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct BrokerRegistration {
    pub broker: BrokerId,
    /// Identifies the registration. Larger for each new process of the same broker (W-R22).
    pub epoch: BrokerEpoch,
    /// Identifies the process.
    pub incarnation: Uuid,
    pub endpoints: Vec<Endpoint>,
    /// The supported feature levels.
    pub features: Vec<SupportedFeature>,
    pub rack: Option<Arc<str>>,
    /// A fenced broker leads nothing, and is in an ISR only as its last member (W-R5).
    pub fenced: bool,
    /// A broker that is shutting down is never elected and joins no ISR (KIP-841). Only a new process ends this state.
    pub in_controlled_shutdown: bool,
    /// Its online log directories.
    pub log_dirs: Vec<DirectoryId>,
    /// Directories that take no new replicas; `None` if the broker never reported them.
    pub cordoned_log_dirs: Option<Vec<DirectoryId>>,
}

impl BrokerRegistration {
    /// Whether it may lead and join ISRs: it is neither fenced nor shutting down.
    #[must_use]
    pub fn is_active(&self) -> bool {
        !self.fenced && !self.in_controlled_shutdown
    }
}

/// One controller's registration (KIP-919).
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct ControllerRegistration {
    pub controller: NodeId,
    /// Identifies the process.
    pub incarnation: Uuid,
    pub endpoints: Vec<Endpoint>,
    /// The supported feature levels.
    pub features: Vec<SupportedFeature>,
}

impl MetadataImage {
    pub(super) fn registered(
        &self,
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        at: Offset,
    ) -> Result<&Arc<BrokerRegistration>, ReplayError> {
        let unknown = ReplayError::UnknownBroker { at, broker, broker_epoch };
        self.brokers.get(&broker).filter(|registration| registration.epoch == broker_epoch).ok_or(unknown)
    }

    pub(super) fn replay_register_broker(&mut self, r: &RegisterBrokerRecord, at: Offset) -> Result<(), ReplayError> {
        if self.brokers.get(&r.broker).is_some_and(|former| former.epoch > r.broker_epoch) {
            return Err(ReplayError::Regression { at, what: "a broker's epoch" });
        }
        let registration = BrokerRegistration {
            broker: r.broker,
            epoch: r.broker_epoch,
            incarnation: r.incarnation,
            endpoints: r.endpoints.clone(),
            features: r.features.clone(),
            rack: r.rack.clone(),
            fenced: r.fenced,
            in_controlled_shutdown: r.in_controlled_shutdown,
            log_dirs: r.log_dirs.clone(),
            cordoned_log_dirs: r.cordoned_log_dirs.clone(),
        };
        self.brokers.insert(r.broker, Arc::new(registration));
        Ok(())
    }

    pub(super) fn replay_registration_change(
        &mut self,
        r: &BrokerRegistrationChangeRecord,
        at: Offset,
    ) -> Result<(), ReplayError> {
        let mut next = BrokerRegistration::clone(self.registered(r.broker, r.broker_epoch, at)?);
        if let Some(fenced) = r.fenced {
            next.fenced = fenced;
        }
        next.in_controlled_shutdown |= r.in_controlled_shutdown;
        if !r.log_dirs.is_empty() {
            next.log_dirs.clone_from(&r.log_dirs);
        }
        if let Some(cordoned) = &r.cordoned_log_dirs {
            next.cordoned_log_dirs = Some(cordoned.clone());
        }
        self.brokers.insert(r.broker, Arc::new(next));
        Ok(())
    }

    pub(super) fn replay_register_controller(&mut self, r: &RegisterControllerRecord) {
        let registration = ControllerRegistration {
            controller: r.controller,
            incarnation: r.incarnation,
            endpoints: r.endpoints.clone(),
            features: r.features.clone(),
        };
        self.controllers.insert(r.controller, Arc::new(registration));
    }

    pub(super) fn write_nodes(&self, records: &mut Vec<MetadataRecord>) {
        for b in self.brokers.values() {
            records.push(MetadataRecord::RegisterBroker(RegisterBrokerRecord {
                broker: b.broker,
                incarnation: b.incarnation,
                broker_epoch: b.epoch,
                endpoints: b.endpoints.clone(),
                features: b.features.clone(),
                rack: b.rack.clone(),
                fenced: b.fenced,
                in_controlled_shutdown: b.in_controlled_shutdown,
                log_dirs: b.log_dirs.clone(),
                cordoned_log_dirs: b.cordoned_log_dirs.clone(),
            }));
        }
        for c in self.controllers.values() {
            records.push(MetadataRecord::RegisterController(RegisterControllerRecord {
                controller: c.controller,
                incarnation: c.incarnation,
                endpoints: c.endpoints.clone(),
                features: c.features.clone(),
            }));
        }
    }
}
