//! Opening a log.
//!
//! After a clean shutdown the segments that match their checksums are trusted.
//! All others are read again, and so are those beyond the recovery point after any other end. Each
//! batch must be complete, have a valid CRC, and continue the offsets and leader epochs before it. The log is truncated at the
//! first batch that does not. The indexes are rebuilt at the same time.
//!
//! A failed sync leaves its bytes in the page cache, marked as clean. The next process can read them, and its own sync succeeds
//! without writing them. Batches beyond the recovery point are therefore written again.
//!
//! The CRC does not cover a batch's base offset and leader epoch. Recovery notices only if one of them decreases.
//!
//! There are two more differences from Kafka. If a segment beyond the recovery point does not start where the one before it ends, it is
//! removed with all later ones: the end of the earlier segment never reached the disk. And corrupt bytes in a sealed segment below
//! the recovery point are an error, instead of being removed silently: they were synced, so the disk lost data.

use super::{LogConfig, OpenLog, Recovery};
use crate::storage::batch_scan::ScanError;
use crate::storage::checksums::{CHECKSUMS, Checksums, Finished};
use crate::storage::error::{Doing, StorageError};
use crate::storage::offset_index::relative;
use crate::storage::prefix_file;
use crate::storage::segment::{
    FILES, INDEX, Indexed, LOG, Segment, TIME_INDEX, TXN_INDEX, file_name, parse_file_name, remove_files,
};
use crate::storage::swap::{self, CLEANED, DELETED, SWAP};
use crate::storage::whole_file::{TEMPORARY, create_dir_durably, remove_if_there};
use broker_env::{OpenMode, SharedEnv};
use broker_types::lean::LeanSet;
use broker_types::{BatchSummary, Offset};
use std::io;
use std::path::Path;

/// Suffixes of files that an interrupted operation left behind.
const LEFTOVERS: [&str; 4] = [TEMPORARY, DELETED, CLEANED, SWAP];
/// The files of a log that are not named after an offset.
const SMALL_FILES: [&str; 5] =
    ["leader-epoch-checkpoint", "quorum-state", CHECKSUMS, prefix_file::CURRENT, prefix_file::PENDING];

pub(super) struct Loaded {
    /// Never empty.
    pub(super) segments: Vec<Segment>,
    pub(super) truncated_bytes: u64,
    pub(super) recovered_from: Option<Offset>,
    pub(super) batches: Vec<BatchSummary>,
}

pub(super) async fn load(
    env: &SharedEnv,
    dir: &Path,
    config: &LogConfig,
    opening: OpenLog,
    recovery: Recovery,
) -> Result<Loaded, StorageError> {
    let (mut bases, with_aborted) = sweep(env, dir, opening.log_start, &recovery).await?;
    let durable_end = if recovery.durable_end > opening.log_start { recovery.durable_end } else { Offset::ZERO };
    // A crash interrupted the deletion of segments below the log's start. The remaining ones need not be adjacent.
    let below = bases.iter().skip(1).take_while(|next| **next <= opening.log_start).count();
    for base in bases.drain(..below) {
        remove_files(env.disk(), dir, base).await?;
    }
    let mut loader = Loader {
        interval: config.index_interval_bytes,
        log_start: opening.log_start,
        recovery_point: opening.recovery_point,
        loaded: Loaded { segments: Vec::new(), truncated_bytes: 0, recovered_from: None, batches: Vec::new() },
        lists_batches: recovery.lists_batches,
        checksums: recovery.checksums,
        durable_end,
        end: None,
        epoch: None,
    };
    for (number, &base) in bases.iter().enumerate() {
        let next = bases.get(number + 1).copied();
        let mut segment = Segment::open(env.disk(), dir, base, OpenMode::Write, env.wall()).await?;
        if with_aborted.contains(&base) {
            segment.open_aborted(env.disk(), dir).await?;
        }
        let synced = opening.clean_shutdown || next.is_some_and(|next| next <= opening.recovery_point);
        // A flush beyond the segment's end happened after the next segment was started, and synced the last index entries. One
        // exactly at its end may have happened before.
        let sealed = opening.clean_shutdown || next.is_some_and(|next| next < opening.recovery_point);
        // The end of the previous segment cannot be lost if it was synced.
        let may_have_gap = base <= opening.recovery_point.max(recovery.cleaned);
        let continues = synced || loader.end.is_none_or(|end| end == base || end < base && may_have_gap);
        if !continues || !loader.load(segment, next, Vouched { synced, sealed }).await? {
            let from = if continues { number + 1 } else { number };
            loader.loaded.truncated_bytes += remove_from(env, dir, &bases[from..]).await?;
            break;
        }
    }
    if loader.loaded.segments.is_empty() {
        if durable_end > Offset::ZERO {
            return Err(StorageError::corrupt(
                dir,
                format!("no segment is left, but the log had reached offset {durable_end}"),
            ));
        }
        let segment = Segment::create(env.disk(), dir, opening.log_start, env.wall()).await?;
        loader.loaded.segments.push(segment);
    }
    Ok(loader.loaded)
}

/// What is known to be durable of a segment.
#[derive(Clone, Copy)]
struct Vouched {
    synced: bool,
    /// The batches and the indexes.
    sealed: bool,
}

struct Loader {
    interval: u64,
    log_start: Offset,
    recovery_point: Offset,
    loaded: Loaded,
    lists_batches: bool,
    checksums: Option<Checksums>,
    durable_end: Offset,
    /// The end of the previous segment, if it was read again.
    end: Option<Offset>,
    /// The leader epoch of the last batch that was read again.
    epoch: Option<i32>,
}

impl Loader {
    /// Adds the next segment. Returns `false` if it was truncated, so that none may follow.
    async fn load(
        &mut self,
        mut segment: Segment,
        next: Option<Offset>,
        vouched: Vouched,
    ) -> Result<bool, StorageError> {
        let sane = segment.indexes_are_sane(next.is_some());
        let mut whole = true;
        let (same_log, same_files) = match &self.checksums {
            Some(Checksums(lines)) => match lines.get(&segment.base) {
                Some(left) => {
                    let found = Finished::new(&segment, next).line().await?;
                    ((found.next, found.log) == (left.next, left.log), found == *left)
                }
                None => (false, segment.size == 0 && next.is_none()),
            },
            None => (true, true),
        };
        // The indexes do not contain the end of the last segment. Read it from the headers, if they are valid.
        let rebuild = !vouched.sealed
            || !sane
            || !same_files
            || match next {
                None => segment.resume(|_, _| {}).await.map_or_else(is_corrupt, |end| end < self.durable_end),
                Some(_) => segment.read_first_timestamp().await.is_err_and(is_corrupt),
            };
        if rebuild {
            segment.clear_indexes(vouched.sealed && next.is_some() && same_files).await?;
            self.recover(&mut segment).await?;
            let broken = segment.file_len() - segment.size;
            if broken > 0 && vouched.synced && next.is_some() {
                let what = format!("{broken} bytes are broken in a segment that was synced");
                return Err(StorageError::corrupt(segment.path(), what));
            }
            // Only Kafka's cleaner leaves a gap between two segments, and then the checksums have it.
            let ends_log = |end: &Offset| broken > 0 || next.is_none_or(|next| *end < next && !same_log);
            if let Some(end) = self.end.filter(|end| *end < self.durable_end && ends_log(end)) {
                let what = format!(
                    "the records from offset {end} are missing or damaged, but the log had reached offset {}",
                    self.durable_end
                );
                return Err(StorageError::corrupt(segment.path(), what));
            }
            let cut = segment.keep_indexed().await?;
            if next.is_some() {
                segment.seal().await?;
            }
            self.loaded.truncated_bytes += cut;
            whole = cut == 0;
        } else {
            self.end = None;
        }
        self.loaded.segments.push(segment);
        Ok(whole)
    }

    /// Reads the batches up to the first invalid one and builds the indexes.
    async fn recover(&mut self, segment: &mut Segment) -> Result<(), StorageError> {
        self.loaded.recovered_from.get_or_insert(segment.base);
        let mut scan = segment.scan_file();
        let mut end = segment.base;
        let mut synced_bytes = 0;
        loop {
            let header = match scan.next(true).await {
                Ok(Some(header)) => header,
                Ok(None) | Err(ScanError::Bad(_)) => break,
                Err(error) => return Err(segment.scan_error(error)),
            };
            let batch = Indexed::from(&header);
            let follows = header.base() >= end && self.epoch.is_none_or(|epoch| header.leader_epoch >= epoch);
            if !follows || relative(segment.base, batch.last).is_none() {
                break;
            }
            segment.index(batch, self.interval);
            end = header.end_offset();
            // The epochs of deleted records are not compared with the leader. After an unclean election, an older one can follow.
            self.epoch = (end > self.log_start).then_some(header.leader_epoch);
            if end <= self.recovery_point {
                synced_bytes = segment.size;
            }
            self.loaded.batches.extend(self.lists_batches.then(|| header.summary()));
        }
        self.end = Some(end);
        segment.write_again(synced_bytes).await
    }
}

fn is_corrupt(error: StorageError) -> bool {
    matches!(error, StorageError::Corrupt { .. })
}

/// Creates the directory if it is missing, removes leftover files, and returns the base offsets of the segments, and of those with an
/// index of aborted transactions.
async fn sweep(
    env: &SharedEnv,
    dir: &Path,
    log_start: Offset,
    recovery: &Recovery,
) -> Result<(Vec<Offset>, LeanSet<Offset>), StorageError> {
    let disk = env.disk();
    let mut entries = match disk.list(dir).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            create_dir_durably(disk, dir).await?;
            Vec::new()
        }
        listed => listed.doing("list", dir)?,
    };
    if swap::recover(disk, dir, &entries).await? {
        entries = disk.list(dir).await.doing("list", dir)?;
    }
    let (mut bases, mut with_aborted) = (Vec::new(), LeanSet::new());
    for entry in entries.iter().filter(|entry| !entry.is_dir) {
        match parse_file_name(&entry.name) {
            Some((base, LOG)) => bases.push(base),
            Some((base, TXN_INDEX)) => {
                with_aborted.insert(base);
            }
            _ => {}
        }
    }
    bases.sort();
    if let Some(first) = bases.first().filter(|first| recovery.checks_start && **first > log_start) {
        let indexed =
            entries.iter().filter_map(|entry| parse_file_name(&entry.name)).filter(|(_, suffix)| *suffix == INDEX);
        let listed = recovery.checksums.iter().flat_map(|all| all.0.keys().copied());
        if let Some(lost) = indexed.map(|(base, _)| base).chain(listed).filter(|base| base < first).max() {
            return Err(StorageError::corrupt(
                &file_name(dir, lost, LOG),
                format!("it is missing, but the log starts at offset {log_start}"),
            ));
        }
    }
    for entry in entries.iter().filter(|entry| !entry.is_dir) {
        let leftover = LEFTOVERS.iter().filter_map(|suffix| entry.name.strip_suffix(suffix)).any(is_own);
        let orphan = matches!(parse_file_name(&entry.name),
            Some((base, INDEX | TIME_INDEX | TXN_INDEX)) if bases.binary_search(&base).is_err());
        if leftover || orphan {
            remove_if_there(disk, &dir.join(&entry.name)).await?;
        }
    }
    // An abandoned swap that reappeared after a power loss would count once its first segment is deleted.
    if entries.iter().any(|entry| entry.name.ends_with(SWAP)) {
        disk.sync_dir(dir).await.doing("sync", dir)?;
    }
    Ok((bases, with_aborted))
}

/// Whether a log has a file of this name. Others are never removed.
fn is_own(name: &str) -> bool {
    parse_file_name(name).is_some_and(|(_, suffix)| FILES.contains(&suffix) || suffix == "snapshot")
        || SMALL_FILES.contains(&name)
}

/// Removes segments durably, the latest first. Returns the number of removed bytes.
async fn remove_from(env: &SharedEnv, dir: &Path, bases: &[Offset]) -> Result<u64, StorageError> {
    let mut bytes = 0;
    for &base in bases.iter().rev() {
        let segment = Segment::open(env.disk(), dir, base, OpenMode::Write, env.wall()).await?;
        bytes += segment.file_len();
        drop(segment);
        remove_files(env.disk(), dir, base).await?;
    }
    if !bases.is_empty() {
        env.disk().sync_dir(dir).await.doing("sync", dir)?;
    }
    Ok(bytes)
}
