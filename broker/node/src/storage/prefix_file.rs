//! `remote-prefix`: the log start and the leader epochs of a log whose oldest records are only in the object store.
//!
//! All other files and checkpoints describe the local log alone. The format is a CRC-32C of the rest, the end offset, the number of
//! epochs, each epoch with its start, and a producer snapshot.

use super::error::{Doing, StorageError};
use super::producer_snapshot::{self, entry, row};
use super::whole_file::{read_whole, remove_durably, write_whole};
use broker_core::log::remote::Prefix;
use broker_core::log::{LeaderEpochCache, ProducerState};
use broker_env::{Disk, Env};
use broker_types::{LeaderEpoch, MonoTime, Offset};
use bytes::{Buf, BufMut, Bytes};
use std::path::Path;

/// The producers in this one are not used, because the log has its own snapshots.
pub(crate) const CURRENT: &str = "remote-prefix";
/// The whole log is being replaced by this one. After a crash, the next start does that again.
pub(crate) const PENDING: &str = "remote-prefix.pending";

pub(crate) fn encode(prefix: &Prefix) -> Bytes {
    let mut body = Vec::new();
    body.put_i64(prefix.end.0);
    let epochs = prefix.epochs.entries().iter().filter(|entry| entry.start < prefix.end);
    body.put_u32(epochs.clone().count() as u32);
    for entry in epochs {
        body.put_i32(entry.epoch.0);
        body.put_i64(entry.start.0);
    }
    body.put(producer_snapshot::encode(&prefix.producers.rows().map(|row| entry(&row)).collect::<Vec<_>>()));
    [&crc_fast::crc32_iscsi(&body).to_be_bytes(), &body[..]].concat().into()
}

/// `None` for damaged bytes.
pub(crate) fn decode(mut bytes: &[u8], now: MonoTime) -> Option<Prefix> {
    bytes.try_get_u32().ok().filter(|crc| *crc == crc_fast::crc32_iscsi(bytes))?;
    let (end, count) = (Offset(bytes.try_get_i64().ok()?), bytes.try_get_u32().ok()?);
    let epochs = (0..count).map(|_| Some((LeaderEpoch(bytes.try_get_i32().ok()?), Offset(bytes.try_get_i64().ok()?))));
    let epochs = LeaderEpochCache::from_entries(epochs.collect::<Option<Vec<_>>>()?);
    let producers = ProducerState::from_snapshot(end, producer_snapshot::decode(bytes).ok()?.iter().map(row), now);
    Some(Prefix { epochs, end, producers })
}

pub(crate) async fn read(env: &dyn Env, path: &Path) -> Result<Option<Prefix>, StorageError> {
    let Some(bytes) = read_whole(env.disk(), path).await? else { return Ok(None) };
    decode(&bytes, env.mono())
        .map(Some)
        .ok_or_else(|| StorageError::corrupt(path, "its checksum or its length is wrong"))
}

/// Makes a prefix the current one, durably. One without records needs no file.
pub(crate) async fn save(disk: &dyn Disk, dir: &Path, prefix: &Prefix) -> Result<(), StorageError> {
    match prefix.epochs.latest() {
        Some(_) => write_whole(disk, &dir.join(CURRENT), encode(prefix)).await,
        None => remove_durably(disk, &dir.join(CURRENT)).await,
    }
}

/// Makes the pending prefix the current one, durably.
pub(crate) async fn commit(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
    disk.rename(&dir.join(PENDING), &dir.join(CURRENT)).await.doing("rename a file in", dir)?;
    disk.sync_dir(dir).await.doing("sync", dir)
}
