//! `voter-disks`: the directory ids of the voters, next to the metadata log. Kafka has no such file, and ignores it.
//!
//! The voter's own id is in it too, so that it changes whenever the log's folder is lost, even if `meta.properties` is not.

use super::error::StorageError;
use super::whole_file::{read_whole, write_whole};
use broker_core::raft::KnownDisks;
use broker_env::Disk;
use broker_types::{DirectoryId, NodeId};
use serde::{Deserialize, Serialize};
use std::path::Path;

const NAME: &str = "voter-disks";

#[derive(Serialize, Deserialize)]
struct Json {
    version: u16,
    own: DirectoryId,
    replaced: bool,
    peers: Vec<(NodeId, DirectoryId)>,
}

/// Writes the file into `dir`, durably.
pub(crate) async fn write_voter_disks(
    disk: &dyn Disk,
    dir: &Path,
    own: DirectoryId,
    known: &KnownDisks,
) -> Result<(), StorageError> {
    let json = Json { version: 0, own, replaced: known.is_replaced, peers: known.peers.clone().into_iter().collect() };
    write_whole(disk, &dir.join(NAME), serde_json::to_vec(&json).expect("numbers and a list").into()).await
}

/// Returns this voter's directory id and what it knows of the others; `None` if the file is missing.
pub(crate) async fn read_voter_disks(
    disk: &dyn Disk,
    dir: &Path,
) -> Result<Option<(DirectoryId, KnownDisks)>, StorageError> {
    let path = dir.join(NAME);
    let Some(bytes) = read_whole(disk, &path).await? else { return Ok(None) };
    let json: Json = serde_json::from_slice(&bytes).map_err(|error| StorageError::corrupt(&path, error.to_string()))?;
    if json.version != 0 {
        return Err(StorageError::corrupt(&path, format!("unknown version {}", json.version)));
    }
    Ok(Some((json.own, KnownDisks { peers: json.peers.into_iter().collect(), is_replaced: json.replaced })))
}
