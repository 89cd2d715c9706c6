//! The probes of the Java agent, and the checks that each makes possible.

use broker_types::lean::LeanSet;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Probe {
    Metadata,
    Watermark,
    LogEnd,
    LogStart,
    Isr,
    Groups,
    Transactions,
    Directory,
    Quorum,
    Controller,
    Cleaner,
    ReplicaState,
    Commits,
    LoadedGroups,
    LoadedTransactions,
}
use Probe::{Cleaner, Commits, LoadedGroups, LoadedTransactions, ReplicaState};
use Probe::{Controller, Directory, Groups, Isr, LogEnd, LogStart, Metadata, Quorum, Transactions, Watermark};

/// Each with its name in the agent, and the first words of its reports.
const PROBES: [(Probe, &str, &[&str]); 15] = [
    (Metadata, "metadata", &["applied", "partitions"]),
    (Watermark, "high-watermark", &["watermark"]),
    (LogEnd, "log-end", &["log-end"]),
    (LogStart, "log-start", &["log-start", "deletes"]),
    (Isr, "isr", &["role", "changes-role", "proposes"]),
    (Groups, "group-coordinator", &["loaded", "unloaded"]),
    (Transactions, "transaction-coordinator", &["loaded", "unloaded", "transition"]),
    (Directory, "directory", &["directory-failed", "offline"]),
    (Quorum, "quorum", &["quorum", "commits-epoch", "activates"]),
    (Controller, "controller", &["answered"]),
    (Cleaner, "cleaner", &["cleaner-selects", "cleaner-swaps"]),
    (ReplicaState, "replica-state", &["replica-state"]),
    (Commits, "offset-commit", &["commit"]),
    (LoadedGroups, "loaded-groups", &["loaded-groups"]),
    (LoadedTransactions, "loaded-transactions", &["loaded-transactions"]),
];

/// The other facts have a meaning only beside exact roles and commits.
const BASIC: [Probe; 2] = [Isr, Watermark];

/// The checks of a node's memory that work with these probes and the basic ones.
const CHECKS: [(&[Probe], &str); 15] = [
    (&[], "high-watermark-monotone isr-proposal cleaned-range quotas"),
    (&[Metadata], "metadata-everywhere"),
    (&[Metadata, Directory], "commit-progress answer-in-time prompt-answer fetch-progress calm-cluster error-reason"),
    (&[Metadata, Directory], "leader-failover isr-shrink"),
    (&[LogEnd, LogStart, Directory], "log-answers"),
    (&[Directory], "log-directories"),
    (&[Quorum], "quorum-roles one-controller controller-handover"),
    (&[Controller], "controller-answer"),
    (
        &[Groups],
        "group-epoch-monotone single-owner stable-group session-timeout rebalance-timeout unstable-offsets offset-answers",
    ),
    (&[Transactions], "transaction-state producer-epochs transaction-markers transaction-data transaction-timeout"),
    (
        &[Groups, Transactions],
        "coordinator-per-epoch coordinator-answer described-state expiry-progress coordinator-failover",
    ),
    (&[Cleaner, Metadata, LogStart], "cleaned-records"),
    (&[ReplicaState, LogEnd, LogStart], "node-state"),
    (&[Commits, Groups], "commit-fencing"),
    (&[LoadedGroups, LoadedTransactions, LogStart], "loaded-state"),
];

/// Those that have found their targets.
#[derive(Clone, Debug)]
pub struct Probes(LeanSet<Probe>);

impl Probes {
    pub fn new(is_found: impl Fn(&str) -> bool) -> Self {
        Probes(PROBES.iter().filter(|(_, name, _)| is_found(name)).map(|(probe, ..)| *probe).collect())
    }

    pub(crate) fn has(&self, probe: Probe) -> bool {
        BASIC.iter().chain([&probe]).all(|one| self.0.contains(one))
    }

    /// Whether a report counts. During an upgrade, one version can have probes that the other lacks.
    pub(crate) fn uses(&self, word: &str) -> bool {
        PROBES.iter().any(|(probe, _, words)| words.contains(&word) && self.has(*probe))
    }

    pub fn missing(&self) -> Vec<String> {
        PROBES.iter().filter(|(probe, ..)| !self.0.contains(probe)).map(|(_, name, _)| (*name).to_owned()).collect()
    }

    /// Why a check of a node's memory is off; `None` if it is on.
    pub(crate) fn turns_off(&self, check: &str) -> Option<String> {
        let Some((needed, _)) = CHECKS.iter().find(|(_, checks)| checks.split(' ').any(|one| one == check)) else {
            return Some("no file, message or probe shows it".to_owned());
        };
        let is_lacking = |probe: &Probe| (BASIC.contains(probe) || needed.contains(probe)) && !self.0.contains(probe);
        let (_, name, _) = PROBES.iter().find(|(probe, ..)| is_lacking(probe))?;
        Some(format!("the probe `{name}` found no target"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checker::Insight;

    fn off_without(missing: &str) -> Vec<(&'static str, String)> {
        let probes = Probes::new(|name| name != missing);
        let of_memory = checker::CHECKS.iter().filter(|check| check.needs == Insight::Memory);
        of_memory.filter_map(|check| Some((check.id, probes.turns_off(check.id)?))).collect()
    }

    #[test]
    fn few_checks_stay_off_and_a_missing_probe_is_named() {
        let mut off = off_without("controller");
        assert!(off.len() <= 14, "{off:?}");
        off.retain(|one| !off_without("").contains(one));
        assert_eq!(off, [("controller-answer", "the probe `controller` found no target".to_owned())]);

        let listed: usize = CHECKS.iter().map(|(_, checks)| checks.split(' ').count()).sum();
        assert_eq!(off_without("isr").len() - off_without("").len(), listed);
    }
}
