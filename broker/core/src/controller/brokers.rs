//! Registration, fencing, controlled shutdown and removal of brokers (KIP-631, KIP-841).
//!
//! A new process of a broker is refused while the session of the old one lasts. Afterwards the old registration is
//! fenced, which takes it out of every leadership and ISR, and the new one is registered as fenced with a new epoch.
//! The new process may have lost its disk, so it must join each ISR again (KAFKA-18106). It stays an eligible leader
//! only if it proves a clean shutdown of the old registration (KIP-966).

use super::partition_change::{Election, PartitionChange};
use super::{Active, ControllerConfig, ControllerResponse, Decision, Refusal, RegisterBroker, RegisterController};
use broker_planted::{Bug, planted};
use broker_types::observation::{Fencing, FencingReason};
use broker_types::{BrokerEpoch, BrokerId, ErrorCode, MonoTime};
use broker_wire::records::metadata::{
    BrokerRegistrationChangeRecord, MetadataRecord, RegisterBrokerRecord, RegisterControllerRecord,
    UnregisterBrokerRecord,
};

impl Active {
    pub(super) fn register_broker(
        &mut self,
        config: &ControllerConfig,
        now: MonoTime,
        request: RegisterBroker,
    ) -> Result<Decision, Refusal> {
        let broker = request.broker;
        self.check_registration(config, &request)?;
        let former = self.image().broker(broker);
        let amends = former.filter(|former| former.incarnation == request.incarnation);
        let replaces = amends.is_none() && former.is_some_and(|former| !former.fenced);
        let mut records = Vec::new();
        let (epoch, fenced, in_controlled_shutdown) = match (amends, former) {
            // The response was lost, or an endpoint changed. The same process keeps its epoch and state.
            (Some(same), _) => (same.epoch, same.fenced, same.in_controlled_shutdown),
            (None, former) => {
                if let Some(former) = former {
                    if self.sessions.is_alive(broker, former.epoch, now) && !former.in_controlled_shutdown {
                        return Err(Refusal::new(
                            ErrorCode::DuplicateBrokerRegistration,
                            format!("broker {broker} is registered by another process, whose session is alive"),
                        ));
                    }
                    if !former.fenced {
                        records = self.fence(config, broker);
                    }
                    // Replicas of a directory that was removed come back empty.
                    let is_whole = former.log_dirs.iter().all(|directory| request.log_dirs.contains(directory));
                    if (request.previous_epoch != Some(former.epoch) || !is_whole) && !planted(Bug::R28) {
                        records.extend(self.remove_from_elrs(config, broker, &records));
                    }
                }
                let offset = self.image().end().offset + records.len() as i64;
                (BrokerEpoch(offset.0), true, false)
            }
        };
        records.push(MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker,
            incarnation: request.incarnation,
            broker_epoch: epoch,
            endpoints: request.endpoints,
            features: request.features,
            rack: request.rack,
            fenced,
            in_controlled_shutdown,
            log_dirs: request.log_dirs,
            cordoned_log_dirs: amends.and_then(|same| same.cordoned_log_dirs.clone()),
        }));
        if replaces {
            self.fencings.push(Fencing { broker, reason: FencingReason::Replaced });
        }
        self.sessions.touch(broker, epoch, now + config.session_timeout);
        Ok(Decision { records, response: ControllerResponse::RegisterBroker { broker_epoch: epoch } })
    }

    fn check_registration(&self, config: &ControllerConfig, request: &RegisterBroker) -> Result<(), Refusal> {
        if request.cluster_id != config.cluster_id {
            let message = format!("expected cluster id {}, but got {}", config.cluster_id, request.cluster_id);
            return Err(Refusal::new(ErrorCode::InconsistentClusterId, message));
        }
        if request.endpoints.is_empty() {
            return Err(Refusal::new(ErrorCode::InvalidRegistration, "no listeners"));
        }
        for (name, level) in self.image().features() {
            let supported = request.features.iter().find(|feature| feature.name == *name);
            if !supported.is_some_and(|feature| (feature.min..=feature.max).contains(level)) {
                let message = format!("broker {} does not support level {level} of {name}", request.broker);
                return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
            }
        }
        Ok(())
    }

    pub(super) fn register_controller(&self, request: RegisterController) -> Decision {
        let record = MetadataRecord::RegisterController(RegisterControllerRecord {
            controller: request.controller,
            incarnation: request.incarnation,
            endpoints: request.endpoints,
            features: request.features,
        });
        Decision { records: vec![record], response: ControllerResponse::RegisterController }
    }

    pub(super) fn unregister_broker(
        &mut self,
        config: &ControllerConfig,
        broker: BrokerId,
    ) -> Result<Decision, Refusal> {
        let Some(registration) = self.image().broker(broker) else {
            let message = format!("broker {broker} is not registered");
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
        };
        let mut records = if registration.fenced { Vec::new() } else { self.fence(config, broker) };
        records.extend(self.remove_from_elrs(config, broker, &records));
        let broker_epoch = registration.epoch;
        if !registration.fenced {
            self.fencings.push(Fencing { broker, reason: FencingReason::Unregistered });
        }
        records.push(MetadataRecord::UnregisterBroker(UnregisterBrokerRecord { broker, broker_epoch }));
        Ok(Decision { records, response: ControllerResponse::UnregisterBroker })
    }

    /// Takes an unfenced broker out of every ISR and leadership, then fences it. The records have this order too, so
    /// that no prefix of the log has a fenced leader.
    pub(super) fn fence(&self, config: &ControllerConfig, broker: BrokerId) -> Vec<MetadataRecord> {
        let mut records = self.remove_from_isrs(config, broker);
        records.extend(self.registration_change(broker, |change| change.fenced = Some(true)));
        records
    }

    /// Unfences a broker, then elects it where a partition without a leader can have it.
    pub(super) fn unfence(&self, config: &ControllerConfig, broker: BrokerId) -> Vec<MetadataRecord> {
        let mut records: Vec<_> =
            self.registration_change(broker, |change| change.fenced = Some(false)).into_iter().collect();
        let is_acceptable = |replica| replica == broker || self.image().is_active(replica);
        for (id, partition) in self.image().partitions().filter(|(_, p)| p.leader.is_none()) {
            if partition.elr.contains(&broker) && !partition.last_known_elr.contains(&broker) && planted(Bug::C14) {
                continue;
            }
            let change = PartitionChange::new(id, partition, Election::of_topic(config, self.image(), id.topic));
            records.extend(change.build(self.image(), &is_acceptable).map(MetadataRecord::PartitionChange));
        }
        records
    }

    /// Marks a broker as shutting down, then takes it out of every ISR and leadership. It stays unfenced, because it
    /// still serves requests until it has learnt that it no longer leads.
    pub(super) fn begin_controlled_shutdown(&self, config: &ControllerConfig, broker: BrokerId) -> Vec<MetadataRecord> {
        let mut records: Vec<_> =
            self.registration_change(broker, |change| change.in_controlled_shutdown = true).into_iter().collect();
        records.extend(self.remove_from_isrs(config, broker));
        records
    }

    pub(super) fn registration_change(
        &self,
        broker: BrokerId,
        change: impl FnOnce(&mut BrokerRegistrationChangeRecord),
    ) -> Option<MetadataRecord> {
        let registration = self.image().broker(broker)?;
        let mut record = BrokerRegistrationChangeRecord::new(broker, registration.epoch);
        change(&mut record);
        Some(MetadataRecord::BrokerRegistrationChange(record))
    }

    /// Scans every partition. An index by broker would speed this up and slow down every replay, and fencing is rare.
    fn remove_from_isrs(&self, config: &ControllerConfig, broker: BrokerId) -> Vec<MetadataRecord> {
        let is_acceptable = |replica| replica != broker && self.image().is_active(replica);
        let mut records = Vec::new();
        for (id, partition) in self.image().partitions().filter(|(_, p)| p.isr.contains(&broker)) {
            let mut change = PartitionChange::new(id, partition, Election::of_topic(config, self.image(), id.topic));
            change.target_isr.retain(|member| *member != broker);
            records.extend(change.build(self.image(), &is_acceptable).map(MetadataRecord::PartitionChange));
        }
        records
    }

    /// Ends the eligibility of a broker that may have lost records. It is fenced once `fencing` is replayed.
    fn remove_from_elrs(
        &self,
        config: &ControllerConfig,
        broker: BrokerId,
        fencing: &[MetadataRecord],
    ) -> Vec<MetadataRecord> {
        let image = self.image_after(fencing);
        let mut records = Vec::new();
        // It is still the last member of an ISR if it was fenced before the feature was turned on.
        for (id, partition) in image.partitions().filter(|(_, p)| p.elr.contains(&broker) || p.isr.contains(&broker)) {
            let mut change = PartitionChange::new(id, partition, Election::of_topic(config, &image, id.topic));
            change.target_isr.retain(|member| *member != broker);
            change.suspect = Some(broker);
            records
                .extend(change.build(&image, &|replica| image.is_active(replica)).map(MetadataRecord::PartitionChange));
        }
        records
    }
}
