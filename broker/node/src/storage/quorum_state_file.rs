//! `quorum-state`: a KRaft node's epoch and vote, in Kafka's JSON format with data version 0 (`kraft.version` 0).
//!
//! A node without this file has never taken part in the quorum, and so has not voted.

use super::error::StorageError;
use super::whole_file::{read_whole, write_whole};
use broker_env::Disk;
use broker_types::{LeaderEpoch, NodeId};
use serde::{Deserialize, Serialize};
use std::path::Path;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct QuorumStateFile {
    /// Never decreases.
    pub epoch: LeaderEpoch,
    /// The leader of the epoch, if known. Does not change within an epoch once it is known.
    pub leader: Option<NodeId>,
    /// The candidate that this node voted for in the epoch. Does not change within an epoch once it is set.
    pub voted: Option<NodeId>,
    pub voters: Vec<NodeId>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Json {
    cluster_id: String,
    leader_id: i32,
    leader_epoch: i32,
    voted_id: i32,
    applied_offset: i64,
    current_voters: Option<Vec<Voter>>,
    #[serde(rename = "data_version")]
    data_version: i16,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Voter {
    voter_id: i32,
}

/// Writes the file durably. A vote may be sent only after this returns.
pub(crate) async fn write_quorum_state(
    disk: &dyn Disk,
    path: &Path,
    state: &QuorumStateFile,
) -> Result<(), StorageError> {
    let json = Json {
        cluster_id: String::new(),
        leader_id: state.leader.map_or(-1, |id| id.0),
        leader_epoch: state.epoch.0,
        voted_id: state.voted.map_or(-1, |id| id.0),
        applied_offset: 0,
        current_voters: Some(state.voters.iter().map(|id| Voter { voter_id: id.0 }).collect()),
        data_version: 0,
    };
    write_whole(disk, path, serde_json::to_vec(&json).expect("numbers and a list").into()).await
}

/// Reads the file; `None` if it is missing.
///
/// # Errors
/// `Corrupt` also for another data version. The node must then stop, because it may have voted.
pub async fn read_quorum_state(disk: &dyn Disk, path: &Path) -> Result<Option<QuorumStateFile>, StorageError> {
    let Some(bytes) = read_whole(disk, path).await? else { return Ok(None) };
    let json: Json = serde_json::from_slice(&bytes).map_err(|error| StorageError::corrupt(path, error.to_string()))?;
    if json.data_version != 0 {
        return Err(StorageError::corrupt(path, format!("unknown data version {}", json.data_version)));
    }
    if json.leader_epoch < 0 {
        return Err(StorageError::corrupt(path, format!("negative epoch {}", json.leader_epoch)));
    }
    let id = |id: i32| (id >= 0).then_some(NodeId(id));
    Ok(Some(QuorumStateFile {
        epoch: LeaderEpoch(json.leader_epoch),
        leader: id(json.leader_id),
        voted: id(json.voted_id),
        voters: json.current_voters.unwrap_or_default().iter().map(|voter| NodeId(voter.voter_id)).collect(),
    }))
}
