//! Two versions of Apache Kafka in one cluster: which pairs and steps Kafka allows, and what changes between them.

use super::Apache;
use scenarios_file::{Action, METADATA_VERSION, Scenario, Trigger};

impl Apache {
    /// The installation of `--upgrade-to`.
    pub fn newer(&self) -> Option<Apache> {
        self.upgrade.clone().map(Apache)
    }

    /// Itself, and that one.
    pub(crate) fn versions(&self) -> impl Iterator<Item = Apache> {
        std::iter::once(self.clone()).chain(self.newer())
    }

    /// A node does not start in a cluster whose `metadata.version` it does not know.
    pub(super) fn check_direction(&self, other: &Apache) -> Result<(), String> {
        let (from, to) = (&self.version, &other.version);
        if other.level(METADATA_VERSION) >= self.level(METADATA_VERSION) {
            return Ok(());
        }
        Err(format!(
            "Apache Kafka {to} cannot read the metadata of a cluster that {from} has formatted; to test the way back, use \
             --kafka {to} --upgrade-to {from} and the step `rollback`"
        ))
    }

    /// The features whose default is higher in the newer version, with that level.
    pub(super) fn raised_features(&self) -> Vec<(String, i16)> {
        let all = self.upgrade.iter().flat_map(|newer| newer.defaults.features.clone());
        all.filter(|(name, level)| *level > self.level(name).into()).collect()
    }

    /// Whether only the older version has this key of brokers or topics.
    pub fn drops(&self, key: &str) -> bool {
        let has = |kafka: &Apache| kafka.defaults.keys.contains(key) || kafka.defaults.topic_keys.contains(key);
        has(self) && self.newer().is_some_and(|newer| !has(&newer))
    }

    /// Whether a node could return to the older version after the features were raised.
    pub(super) fn may_roll_back_too_late(&self, scenario: &Scenario) -> bool {
        let raises = || scenario.steps.iter().filter(|step| matches!(step.action, Action::UpgradeFeatures(_)));
        let is_before =
            |first: &Trigger, second: &Trigger| matches!((first, second), (Trigger::At(a), Trigger::At(b)) if a < b);
        let mut rollbacks = scenario.steps.iter().filter(|step| step.action.is_rollback());
        !self.raised_features().is_empty()
            && rollbacks.any(|back| raises().any(|raise| !is_before(&back.trigger, &raise.trigger)))
    }
}
