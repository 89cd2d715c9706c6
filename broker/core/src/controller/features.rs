//! Changes to the levels of features (KIP-584).

use super::{Active, ControllerConfig, ControllerResponse, Decision, Refusal};
use crate::metadata::{ELIGIBLE_LEADERS, FEATURES, KRAFT_VERSION, LOG_CLEANUP};
use broker_types::{ErrorCode, NodeId};
use broker_wire::records::metadata::{FeatureLevelRecord, METADATA_VERSION, MetadataRecord, SupportedFeature};
use std::sync::Arc;

/// A requested level.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct FeatureUpdate {
    /// For example `transaction.version`.
    pub name: Arc<str>,
    /// 0 turns the feature off.
    pub level: i16,
    /// The level may be lower than the present one.
    pub allows_downgrade: bool,
}

impl Active {
    /// Changes all of these levels, or none.
    pub(super) fn update_features(
        &self,
        config: &ControllerConfig,
        updates: &[FeatureUpdate],
        validate_only: bool,
    ) -> Result<Decision, Refusal> {
        let mut records = Vec::new();
        for (index, update) in updates.iter().enumerate() {
            if updates[..index].iter().any(|before| before.name == update.name) {
                return Err(Refusal::new(ErrorCode::InvalidRequest, format!("{} is named twice", update.name)));
            }
            let present = self.image().features().get(&update.name).copied().unwrap_or(0);
            self.check_level(config, update, present)?;
            if update.level != present {
                let record = FeatureLevelRecord { name: update.name.clone(), level: update.level };
                records.push(MetadataRecord::FeatureLevel(record));
            }
        }
        records.extend(self.elr_records(config, &records));
        if validate_only {
            records.clear();
        }
        Ok(Decision { records, response: ControllerResponse::UpdateFeatures })
    }

    fn check_level(&self, config: &ControllerConfig, update: &FeatureUpdate, present: i16) -> Result<(), Refusal> {
        let FeatureUpdate { name, level, allows_downgrade } = update;
        let refuse = |why: String| Err(Refusal::new(ErrorCode::InvalidUpdateVersion, why));
        let Some(feature) = FEATURES.iter().find(|feature| *feature.name == **name) else {
            return refuse(format!("unknown feature {name}"));
        };
        if !(feature.min..=feature.max).contains(level) {
            let (min, max) = (feature.min, feature.max);
            return refuse(format!("controllers support the levels {min} to {max} of {name}, not {level}"));
        }
        // Records and requests have the format of the newest version.
        if feature.name == METADATA_VERSION && *level != present {
            return refuse(format!("{name} stays at {present}"));
        }
        if feature.name == LOG_CLEANUP && *level < present {
            return refuse(format!("{name} stays at {present}, because logs may have been cleaned already"));
        }
        if *level < present && !allows_downgrade {
            return refuse(format!("{name} has the level {present}; allow a downgrade to set {level}"));
        }
        self.check_support(config, name, *level, present)
    }

    /// Refuses a level that a broker or a voter does not support.
    pub(super) fn check_support(
        &self,
        config: &ControllerConfig,
        name: &str,
        level: i16,
        present: i16,
    ) -> Result<(), Refusal> {
        let refuse = |why: String| Err(Refusal::new(ErrorCode::InvalidUpdateVersion, why));
        let lacks = |features: &[SupportedFeature]| {
            let mut known = features.iter().filter(|known| *known.name == *name);
            level > 0 && !known.any(|known| (known.min..=known.max).contains(&level))
        };
        if let Some((broker, _)) = self.image().brokers().iter().find(|(_, broker)| lacks(&broker.features)) {
            return refuse(format!("broker {broker} does not support level {level} of {name}"));
        }
        // Builds without eligible leader replicas do not register their controllers.
        let is_too_old = |voter: &&NodeId| match self.image().controllers().get(*voter) {
            Some(controller) => lacks(&controller.features),
            None => [ELIGIBLE_LEADERS, LOG_CLEANUP, KRAFT_VERSION.name].contains(&name) && level > present,
        };
        match config.voters.iter().filter(|voter| **voter != config.node).find(is_too_old) {
            Some(voter) => refuse(format!("controller {voter} has not registered support for level {level} of {name}")),
            None => Ok(()),
        }
    }
}
