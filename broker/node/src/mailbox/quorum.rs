//! Messages to the driver of the metadata quorum and the controller.

use crate::storage::{Flushed, StorageError};
use broker_core::controller::{ControllerRequest, ControllerResponse, Refusal};
use broker_core::metadata::MetadataImage;
use broker_core::raft::{self, QuorumDescription, Reply, SendId, StoredSnapshot, VoterChange};
use broker_types::{NodeId, OffsetAndEpoch};
use broker_wire::records::control::Voters;
use bytes::Bytes;
use std::sync::Arc;
use tokio::sync::oneshot;

/// The largest number of queued messages; senders wait beyond it.
pub(crate) const INBOX: usize = 1024;

pub(crate) enum QuorumMessage {
    /// A request from another node of the quorum. The reply comes with the records it refers to.
    Peer {
        request: raft::Request,
        reply: oneshot::Sender<(Reply, Bytes)>,
    },
    /// A peer's response, or `None` if the peer could not be reached.
    Answer {
        from: NodeId,
        id: SendId,
        answer: Option<(raft::Response<()>, Bytes)>,
    },
    /// A request to the active controller.
    Controller {
        request: ControllerRequest,
        reply: oneshot::Sender<Result<ControllerResponse, Refusal>>,
    },
    /// Describes the quorum as this node sees it.
    Describe {
        reply: oneshot::Sender<QuorumDescription>,
    },
    /// The node is about to stop.
    Shutdown {
        done: oneshot::Sender<()>,
    },
    Snapshot(SnapshotPart),
    Voters(VoterRequest),
}

/// A change of the voters. It is answered when it is committed.
pub(crate) struct VoterRequest {
    pub(crate) change: VoterChange,
    pub(crate) validate_only: bool,
    pub(crate) reply: oneshot::Sender<Result<(), Refusal>>,
}

/// The result of a task that writes a snapshot, or deletes the log below one.
pub(crate) enum SnapshotPart {
    /// This node's own metadata has its file, and the log below it was synced.
    Written(StoredSnapshot, Flushed),
    /// That of the leader is in a `.part`.
    Fetched(StoredSnapshot, Box<MetadataImage>, Option<Arc<Voters>>),
    Failed(OffsetAndEpoch),
    Deleted,
    /// The log's directory has failed.
    Broken(StorageError),
}
