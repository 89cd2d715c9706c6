//! Groups of the protocol of KIP-848: the coordinator assigns the partitions, and moves each member towards its target by
//! the responses to its heartbeats.
//!
//! Three epochs show how far a group has got:
//!
//! - The group epoch grows when the subscriptions or their topics change.
//! - The assignment epoch is the group epoch for which the target assignment was computed.
//! - A member's epoch is the assignment epoch that it has reached. It stays behind while the member has partitions to revoke.
//!
//! Differences from Kafka 4.3:
//!
//! - A full group refuses new members only when they join. A member that was removed gets UNKNOWN_MEMBER_ID, as in any group.
//! - A heartbeat gets the fatal GROUP_ID_NOT_FOUND only when the state that causes it is committed.
//! - A member keeps its previous epoch when it gets more partitions in the same epoch, so it can lose both responses.
//! - If a classic group is upgraded during a rebalance, cooperative members keep the partitions that they still read. Kafka
//!   may have dropped these assignments, and gives the partitions to the new member at once.

mod classic_members;
mod convert;
mod describe;
mod draft;
mod fencing;
mod heartbeat;
mod leave;
mod regex;
mod target;

pub(super) use convert::CONSUMER;
pub(super) use describe::describe_partitions;
pub(super) use heartbeat::sorted;
pub(super) use regex::Resolution;
pub(super) use target::{relevant_changes, topics_hash};

use super::assignors::Partitions;
use super::state::consumer_group::{Assignment, ConsumerGroup, MemberMetadata, Owned, by_topic, partitions_of};
use broker_types::GroupState;

/// The epoch of a static member that left and will return. Until its session ends, nobody else gets its partitions.
const AWAY: i32 = -2;

/// The epoch with which a member leaves for good.
const LEAVING: i32 = -1;

/// Kafka's name of a state.
pub(super) fn state_name(state: GroupState) -> &'static str {
    match state {
        GroupState::Empty => "Empty",
        GroupState::PreparingRebalance => "PreparingRebalance",
        GroupState::CompletingRebalance => "CompletingRebalance",
        GroupState::Assigning => "Assigning",
        GroupState::Reconciling => "Reconciling",
        GroupState::Stable => "Stable",
        GroupState::Dead => "Dead",
    }
}
