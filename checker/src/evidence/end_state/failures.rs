//! The fatal errors of clients.

use crate::evidence::history::SimTime;
use broker_types::{ErrorCode, GroupId};
use serde::{Deserialize, Serialize};
use std::fmt;

/// An error after which an application has to replace its consumer or producer.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClientFailure {
    /// Its name: `member-2`.
    pub client: String,
    pub role: ClientRole,
    pub code: ErrorCode,
    /// When the consumer was created, or the producer began its last successful transaction.
    pub since: SimTime,
    pub at: SimTime,
    /// A fault came shortly before, or the client exceeded one of its timeouts.
    pub was_disturbed: bool,
}

/// What a coordinator knows a client as.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ClientRole {
    /// A member of this group.
    Member(GroupId),
    /// The producer with this transactional id.
    Producer(String),
}

impl fmt::Display for ClientRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientRole::Member(group) => write!(f, "group {group}"),
            ClientRole::Producer(id) => write!(f, "transaction {id}"),
        }
    }
}

impl fmt::Display for ClientFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} gets the fatal error {} in {}", self.client, self.code.name(), self.role)
    }
}
