//! Changes to the cluster's `transaction.version` during a run. The runner's own client requests them.

use super::{Due, Faults, Fired};
use std::time::Duration;

/// The time between two checks of the level that brokers have.
const CHANGING: Duration = Duration::from_millis(20);
const FEATURE: &str = "transaction.version";

impl Faults<'_> {
    /// Requests the level. The step has an effect once every running broker has it.
    pub(super) fn set_transaction_version(&mut self, step: &Fired, level: u8) {
        let record = self.record(step, format!("{FEATURE} {level}"));
        let client = self.scene.client(self.admin.clone(), "admin");
        self.admin.go("transaction version", async move {
            if let Err(error) = client.admin().update_feature(FEATURE, i16::from(level)).await {
                tracing::warn!(%error, level, "transaction.version could not be changed");
            }
        });
        self.plan(self.cluster.world.now() + CHANGING, Due::Finalized { record, level });
    }

    /// Checks whether all running brokers have the level.
    pub(super) fn check_transaction_version(&mut self, record: usize, level: u8) {
        let (now, shared) = (self.cluster.world.now(), &self.cluster.shared);
        let mut running = self.cluster.hosts.keys().filter(|node| shared.is_running(**node));
        if !running.all(|node| shared.feature(*node, FEATURE) == i16::from(level)) {
            return self.plan(now + CHANGING, Due::Finalized { record, level });
        }
        self.records[record].to = Some(now);
        self.count(record, "features changed");
    }
}
