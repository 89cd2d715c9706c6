//! Everything that can happen in the cluster.

use crate::log::Record;
use broker_types::BrokerId;

/// One choice of the search.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    /// Something happens to this broker.
    At(BrokerId, BrokerAction),
    /// An operator sets the topic's `min.insync.replicas`.
    SetMinimum(u8),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum BrokerAction {
    /// A producer sends this record with `acks=all`, for the first time or again.
    Write(Record),
    /// The follower fetches from its leader.
    Fetch(Delivery),
    /// The disk completes the sync that the replica has requested.
    Sync,
    /// The broker applies all metadata up to this version, as one change.
    ReadMetadata(u8),
    /// The controller decides on the leader's ISR change.
    DeliverProposal,
    /// The leader receives the controller's answer.
    DeliverAnswer,
    /// The ISR change times out, but stays in the network. It is lost unless [`Self::DeliverLate`] follows.
    DelayProposal,
    /// The ISR change times out although the controller has decided on it.
    LoseAnswer,
    /// The broker's late message with this index arrives.
    DeliverLate(u8),
    /// More than `replica.lag.time.max.ms` passes on the leader's clock.
    PassLagTime,
    /// An operator makes the broker the preferred leader, and elects it.
    Elect,
    /// The controller fences the broker, which keeps running.
    Fence,
    Unfence,
    /// The process ends, and the controller fences the broker.
    Crash,
    /// A new process registers and is unfenced. After a power loss, it lacks the records that were not synced.
    Restart {
        after_power_loss: bool,
    },
}

/// What the network does with a fetch. A lost request changes no state, so it needs no variant.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Delivery {
    Answered,
    ResponseLost,
    /// The fetch times out, and its request stays in the network.
    RequestLate,
    /// The fetch times out, and its response stays in the network.
    ResponseLate,
}

impl Action {
    /// Whether the action counts against [`Bounds::faults`](crate::Bounds::faults).
    pub(crate) fn is_fault(self) -> bool {
        use BrokerAction::{Crash, DelayProposal, Elect, Fence, Fetch, LoseAnswer, PassLagTime};
        match self {
            Action::SetMinimum(_) => true,
            Action::At(_, Fetch(delivery)) => matches!(delivery, Delivery::RequestLate | Delivery::ResponseLate),
            Action::At(_, action) => matches!(action, Crash | Fence | Elect | PassLagTime | DelayProposal | LoseAnswer),
        }
    }
}
