//! What the tasks of the real world share.

use crate::{Input, Query};
use broker_types::NodeId;
use serde_json::Value;
use tokio::sync::oneshot;

/// Where clients find the cluster.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Addresses {
    pub bootstrap_servers: String,
    /// It has the token.
    pub control: String,
    /// With TLS or users.
    #[serde(flatten)]
    pub files: Option<super::authentication::ClientFiles>,
    /// An empty folder for the command's own state. It stays when the command starts again.
    #[serde(skip)]
    pub(super) folder: std::path::PathBuf,
    /// A folder for our own files.
    #[serde(skip)]
    pub(super) private: std::path::PathBuf,
}

pub(super) type Reply = oneshot::Sender<Result<Value, String>>;

/// What they send to the event loop.
pub(super) enum Event {
    Accepted(NodeId, Box<broker_security::Admitted>),
    Input(Input),
    /// A step in JSON.
    Step(String, Reply),
    Query(Query, Reply),
    Time(Time, Reply),
}

/// What the simulated time has to do.
#[derive(Clone, Copy)]
pub(super) enum Time {
    Run,
    /// Stand still after this many milliseconds.
    PauseAfter(u64),
}
