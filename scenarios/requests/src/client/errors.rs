//! Which errors leave the result of a request unknown. A workload must check every other error.

use broker_types::ErrorCode as E;
use broker_wire::messages::ApiKey;
use std::fmt::{self, Display, Formatter};

/// A request has no result that a workload can check.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unknown(pub(crate) E);

impl Unknown {
    /// For a response that lacks what its request has named.
    pub(crate) const NO_RESULT: Unknown = Unknown(E::UnknownServerError);
}

impl Display for Unknown {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.name())
    }
}

/// Why a valid request can fail on a correct cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Disruption {
    /// An election or a fault has interrupted the request, which may have been applied.
    Fault,
    /// The broker has refused the request for now. The client can send it again.
    Busy,
    /// The broker has not yet applied the metadata that the request needs. This is no valid reason once the client has
    /// seen that the broker has that metadata.
    StaleMetadata,
}

impl Disruption {
    /// `None` if no disruption causes this error in a response to `api`.
    pub(crate) fn of(api: ApiKey, error: E) -> Option<Self> {
        // The leader answers these requests without a controller or a coordinator, and they append no records.
        let needs_only_leader =
            matches!(api, ApiKey::Fetch | ApiKey::ListOffsets | ApiKey::OffsetForLeaderEpoch | ApiKey::DeleteRecords);

        match error {
            E::RequestTimedOut | E::NetworkException | E::NotLeaderOrFollower | E::KafkaStorageError => {
                Some(Disruption::Fault)
            }
            E::UnknownTopicOrPartition => Some(Disruption::StaleMetadata),
            // A new leader cannot answer until its high watermark has caught up (KIP-207).
            E::OffsetNotAvailable if api == ApiKey::ListOffsets => Some(Disruption::Busy),
            // The broker chooses the leader epoch of these requests. Our other requests have none.
            E::UnknownLeaderEpoch if matches!(api, ApiKey::ShareFetch | ApiKey::ShareAcknowledge) => {
                Some(Disruption::StaleMetadata)
            }
            _ if needs_only_leader => None,
            E::NotController | E::NotCoordinator | E::CoordinatorNotAvailable | E::NotEnoughReplicasAfterAppend => {
                Some(Disruption::Fault)
            }
            E::ConcurrentTransactions | E::CoordinatorLoadInProgress | E::NotEnoughReplicas => Some(Disruption::Busy),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_may_be_in_the_log_is_not_sent_again() {
        assert_eq!(Disruption::of(ApiKey::Produce, E::NotEnoughReplicas), Some(Disruption::Busy));
        for error in [E::NotEnoughReplicasAfterAppend, E::RequestTimedOut, E::NotLeaderOrFollower] {
            assert_eq!(Disruption::of(ApiKey::Produce, error), Some(Disruption::Fault), "{error:?}");
        }
    }

    #[test]
    fn an_error_excuses_only_a_request_that_can_get_it() {
        for (error, possible, impossible) in [
            (E::OffsetNotAvailable, ApiKey::ListOffsets, ApiKey::Produce),
            (E::UnknownLeaderEpoch, ApiKey::ShareFetch, ApiKey::Fetch),
            (E::NotController, ApiKey::CreateTopics, ApiKey::DeleteRecords),
            (E::CoordinatorLoadInProgress, ApiKey::OffsetCommit, ApiKey::ListOffsets),
            (E::NotEnoughReplicas, ApiKey::Produce, ApiKey::Fetch),
        ] {
            assert!(Disruption::of(possible, error).is_some(), "{error:?} for {possible:?}");
            assert_eq!(Disruption::of(impossible, error), None, "{error:?} for {impossible:?}");
        }
    }

    #[test]
    fn the_errors_of_kafkas_rules_and_of_bugs_are_never_excused() {
        for error in [E::None, E::UnknownServerError, E::OutOfOrderSequenceNumber, E::InvalidProducerEpoch] {
            assert_eq!(Disruption::of(ApiKey::Produce, error), None, "{error:?}");
        }
    }
}
