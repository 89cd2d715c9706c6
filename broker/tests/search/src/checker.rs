//! What must hold in every state, and in a state that only a fault can change.

use crate::log::Log;
use broker_core::partition::Leadership;
use broker_types::{BrokerId, Offset};
use std::fmt;

/// What the checker needs to know about one replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaView {
    pub(crate) broker: BrokerId,
    pub(crate) log: Log,
    pub(crate) high_watermark: Offset,
    /// Whether the controller lists the replica in the ISR.
    pub(crate) is_in_sync: bool,
    /// Whether the controller lists the replica among the eligible leader replicas (KIP-966).
    pub(crate) is_eligible: bool,
    /// What the replica reports to a coordinator that waits to load its log.
    pub(crate) leadership: Option<Leadership>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Violation {
    Loss { broker: BrokerId, log: Log, committed: Log },
    Conflict { broker: BrokerId, claimed: Log, committed: Log },
    Duplicate { broker: BrokerId, log: Log },
    ReadyTooEarly { broker: BrokerId, log: Log, high_watermark: Offset },
    Stuck { broker: BrokerId },
    Assertion(String),
}

/// Extends the committed log by what a broker has acknowledged or shown to consumers.
pub(crate) fn commit(committed: &mut Log, broker: BrokerId, claimed: Log) -> Result<(), Violation> {
    if claimed.starts_with(committed) {
        *committed = claimed;
    } else if !committed.starts_with(&claimed) {
        return Err(Violation::Conflict { broker, claimed, committed: *committed });
    }
    Ok(())
}

/// Checks that any clean election would keep each committed record, exactly once.
pub(crate) fn check_safety(committed: Log, replica: &ReplicaView) -> Result<(), Violation> {
    let ReplicaView { broker, log, .. } = *replica;
    if (replica.is_in_sync || replica.is_eligible) && !log.starts_with(&committed) {
        return Err(Violation::Loss { broker, log, committed });
    }

    let is_repeated = |at: usize| log[..at].iter().any(|earlier| earlier.record == log[at].record);
    if (1..log.len()).any(is_repeated) {
        return Err(Violation::Duplicate { broker, log });
    }

    // An earlier leader may have committed any record of an earlier epoch, so a coordinator must load them all.
    if let Some(Leadership { epoch, high_watermark, .. }) = replica.leadership
        && log.at(high_watermark).is_some_and(|entry| entry.epoch() < epoch)
    {
        return Err(Violation::ReadyTooEarly { broker, log, high_watermark });
    }
    Ok(())
}

/// Checks a replica in a state that only a fault can change: it must be in sync, with all its records committed.
pub(crate) fn check_at_rest(committed: Log, replica: &ReplicaView) -> Result<(), Violation> {
    if replica.is_in_sync && replica.log == committed && replica.high_watermark == committed.end() {
        return Ok(());
    }
    Err(Violation::Stuck { broker: replica.broker })
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Violation::Loss { broker, log, committed } => {
                write!(f, "broker {broker} may be elected with the log {log}, but {committed} is committed")
            }
            Violation::Conflict { broker, claimed, committed } => {
                write!(f, "broker {broker} treats {claimed} as committed, but {committed} is committed")
            }
            Violation::Duplicate { broker, log } => write!(f, "broker {broker} stores a record twice: {log}"),
            Violation::ReadyTooEarly { broker, log, high_watermark } => {
                write!(f, "broker {broker} lets a coordinator load {log} only below offset {high_watermark}")
            }
            Violation::Stuck { broker } => {
                write!(f, "broker {broker} is outside the ISR or has not caught up, and only a fault can change that")
            }
            Violation::Assertion(message) => write!(f, "an assertion failed: {message}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{Entry, Record};
    use broker_types::{LeaderEpoch, NodeId};

    const BROKER: BrokerId = NodeId(1);

    /// Parses a log such as `A0 B1`.
    fn log(text: &str) -> Log {
        let mut log = Log::default();
        for entry in text.split_whitespace().map(str::as_bytes) {
            log.push(Entry::new(Record(entry[0] - b'A'), LeaderEpoch((entry[1] - b'0').into())));
        }
        log
    }

    fn in_sync(text: &str) -> ReplicaView {
        let log = log(text);
        let high_watermark = log.end();
        ReplicaView { broker: BROKER, log, high_watermark, is_in_sync: true, is_eligible: false, leadership: None }
    }

    #[test]
    fn the_committed_log_only_grows() {
        let mut committed = log("A0");
        assert_eq!(commit(&mut committed, BROKER, log("A0 B1")), Ok(()));
        assert_eq!(commit(&mut committed, BROKER, log("A0")), Ok(()));
        assert_eq!(committed, log("A0 B1"));
        assert!(matches!(commit(&mut committed, BROKER, log("B1")), Err(Violation::Conflict { .. })));
    }

    #[test]
    fn only_a_replica_that_may_be_elected_needs_the_committed_records() {
        let outside = ReplicaView { is_in_sync: false, ..in_sync("") };
        assert_eq!(check_safety(log("A0"), &outside), Ok(()));
        assert_eq!(check_safety(log("A0"), &in_sync("A0 B0")), Ok(()));
        for replica in [in_sync(""), in_sync("A1"), ReplicaView { is_eligible: true, ..outside }] {
            assert!(matches!(check_safety(log("A0"), &replica), Err(Violation::Loss { .. })), "{replica:?}");
        }
    }

    #[test]
    fn a_record_is_a_duplicate_in_any_epoch() {
        assert!(matches!(check_safety(log(""), &in_sync("A0 B0 A1")), Err(Violation::Duplicate { .. })));
    }

    #[test]
    fn a_leader_is_ready_once_the_records_of_earlier_epochs_are_committed() {
        let ready_at = |high_watermark| {
            let leadership = Leadership { epoch: LeaderEpoch(1), log_start: Offset::ZERO, high_watermark };
            check_safety(log(""), &ReplicaView { leadership: Some(leadership), ..in_sync("A0 B1") })
        };
        assert!(matches!(ready_at(Offset(0)), Err(Violation::ReadyTooEarly { .. })));
        assert_eq!(ready_at(Offset(1)), Ok(()));
    }

    #[test]
    fn a_replica_at_rest_is_in_sync_and_has_committed_its_log() {
        assert_eq!(check_at_rest(log("A0"), &in_sync("A0")), Ok(()));
        let outside = ReplicaView { is_in_sync: false, ..in_sync("A0") };
        let behind = ReplicaView { high_watermark: Offset::ZERO, ..in_sync("A0") };
        for replica in [outside, behind, in_sync("A0 B0")] {
            assert_eq!(check_at_rest(log("A0"), &replica), Err(Violation::Stuck { broker: BROKER }), "{replica:?}");
        }
    }
}
