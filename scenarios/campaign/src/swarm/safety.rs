//! Which draws stay within Kafka's guarantees. In those, any loss is a violation.
//!
//! A safe scenario uses `acks=all`, idempotence, transaction version 2 and clean elections, without expiry or deletion.
//! It allows only stale answers from a deposed leader or coordinator, which no setting prevents. It also follows one of
//! three rules:
//!
//! - Processes and links fail without limit, but no broker loses its page cache.
//! - Each record is synced before it is acknowledged, so all machines may lose power.
//! - `min.insync.replicas` is 2, and only one broker stops uncleanly or loses its disk (KIP-966).
//!
//! Even an unsafe scenario never destroys the disks of two voters, because committed metadata must survive. Three
//! situations fail by Kafka's own rules and are never generated: new partitions for a streams group with changelogs,
//! members with different assignors, and transactional ids that expire during each rebalance.

use super::random::Dice;
use reports::FaultKind as K;
use scenarios_file::{Acks, Action, Cluster, Cost, Scenario, Target, Workload};

/// The reason why a draw cannot lose an acknowledged record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Safety {
    /// Processes and networks fail without limit, but no broker loses its page cache.
    KeptPages,
    /// Each record is synced before it is acknowledged, so all machines may lose power.
    Flushed,
    /// `min.insync.replicas` is at least 2, and only [`VICTIM`] stops uncleanly (KIP-966).
    OneVictim,
    /// There is none. A loss must follow from an entry of the ledger.
    None,
}

pub(super) const VICTIM: Target = Target::Broker(1);

/// Faults that destroy data which was synced.
pub(super) const DESTROY_DISKS: [K; 3] = [K::Wipe, K::BitRot, K::DamageFile];
/// Faults that take a node away, and leave its process running.
const KEEP_PROCESSES: [K; 3] = [K::Pause, K::Partition, K::Isolate];

impl Safety {
    pub(super) fn draw(dice: &mut Dice) -> Self {
        match dice.between(1, 100) {
            ..=30 => Safety::KeptPages,
            31..=45 => Safety::Flushed,
            46..=62 => Safety::OneVictim,
            _ => Safety::None,
        }
    }

    /// A draw has this tag, so that its variants can keep to the same limits.
    pub(super) fn tag(self) -> &'static str {
        match self {
            Safety::KeptPages => "keeps-page-caches",
            Safety::Flushed => "syncs-each-record",
            Safety::OneVictim => "has-one-victim",
            Safety::None => "may-lose-records",
        }
    }

    /// `None` if the swarm has not drawn it.
    pub(super) fn of(scenario: &Scenario) -> Option<Self> {
        let all = [Safety::KeptPages, Safety::Flushed, Safety::OneVictim, Safety::None];
        all.into_iter().find(|safety| scenario.tags.iter().any(|tag| tag == safety.tag()))
    }

    pub(super) fn allows_losses(self) -> bool {
        self == Safety::None
    }

    pub(super) fn permits_workload(self, workload: &Workload) -> bool {
        let is_safe = match workload {
            Workload::Produce(produce) => produce.acks == Acks::All && produce.idempotence,
            Workload::Consume(consume) => {
                consume.fetching.auto_offset_reset == scenarios_file::AutoOffsetReset::Earliest
            }
            other => other.transactional().is_none_or(|clients| clients.version == 2),
        };
        is_safe || self.allows_losses()
    }

    pub(super) fn permits_action(self, mut action: Action, cluster: &Cluster) -> bool {
        let gives_up_guarantees = match &action {
            Action::ElectLeader(election) => election.unclean,
            Action::SetTransactionVersion(_) | Action::DeleteRecords(_) | Action::DeleteTopic(_) => true,
            _ => false,
        };
        let kind = action.kind();
        let cost = action.cost();
        (!gives_up_guarantees || self.allows_losses())
            && action.targets_mut().iter().all(|target| self.permits_fault(kind, cost, target, cluster))
    }

    fn permits_fault(self, kind: K, cost: Cost, target: &Target, cluster: &Cluster) -> bool {
        let is_controller = matches!(target, Target::Controller(_) | Target::AnyController | Target::ActiveController);
        let is_mixed = cluster.is_combined()
            || matches!(target, Target::AnyNode | Target::All | Target::Rack(_) | Target::EventNode);
        let destroys_disk = DESTROY_DISKS.contains(&kind);
        // No draw may lose committed metadata, so at most one voter of at least three loses its disk.
        let is_spare_voter = cluster.controller_ids().count() >= 3 && [VICTIM, Target::Controller(1)].contains(target);
        if destroys_disk && (is_controller || is_mixed) && !is_spare_voter {
            return false;
        }
        match self {
            _ if is_controller && !is_mixed => true,
            Safety::KeptPages => cost != Cost::NodesAndPages && !destroys_disk,
            Safety::Flushed => !destroys_disk,
            Safety::OneVictim => cost == Cost::Nothing || KEEP_PROCESSES.contains(&kind) || *target == VICTIM,
            Safety::None => true,
        }
    }
}
