//! What a fault has hit. [`crate::model::FaultLine::target`] has the same in words, which no code takes apart.

use broker_types::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Each part is missing unless the fault has one. Nodes and links are fields of the fault itself.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Hit {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client: Option<Client>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// The settings that an operator has changed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<Messages>,
    /// A log directory, counted from 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<u32>,
    /// The operation of the disk or the message between services that has fired it: `after a rename to /data/a`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point: Option<String>,
    /// The longest time that a slow link or a slow disk adds to one packet or operation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Duration>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Client {
    /// The host of one of the scenario's own clients.
    Workload(String),
    /// A service, or one of several instances of a command.
    Instance(String),
    /// The only instance of a command.
    Command,
}

/// Requests or responses of one API.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Messages {
    pub api: String,
    /// `None` for any node.
    pub servers: Option<Vec<NodeId>>,
    /// When a single message was hit. Its fault has waited for it until then.
    pub at: Option<Duration>,
}

impl Client {
    /// Its name in pictures.
    #[must_use]
    pub fn host(&self) -> &str {
        match self {
            Client::Workload(name) | Client::Instance(name) => name,
            Client::Command => "application",
        }
    }
}

impl Hit {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Hit::default()
    }
}
