//! `segment-checksums`: the segments of a log as the broker left them. Kafka has no such file, and ignores it.
//!
//! A start trusts a segment only if it matches its line. Any other is read again, and its indexes are rebuilt. That is always safe, so the
//! file may lag behind. Without the file, as in the data of earlier releases, synced segments are trusted.
//!
//! A line has the base offset, that of the next segment or -1, and the length and CRC-32C of the log file and of the indexes.

use super::error::{Doing, StorageError};
use super::segment::{Segment, TXN_INDEX};
use super::whole_file::{read_whole, remove_durably, write_whole};
use broker_env::{Disk, File};
use broker_types::Offset;
use broker_types::lean::LeanMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(super) const CHECKSUMS: &str = "segment-checksums";
/// A checksum covers this much of each end of a file, so that a start does not read whole logs. It covers all aborted transactions.
const EDGE_BYTES: usize = 4096;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Line {
    pub(super) next: i64,
    pub(super) log: (i64, i64),
    indexes: (i64, i64),
}

/// The default trusts no segment.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Checksums(pub(super) LeanMap<Offset, Line>);

impl Checksums {
    /// `None` if the file is missing. Damaged lines are left out.
    pub(crate) async fn read(disk: &dyn Disk, dir: &Path) -> Result<Option<Self>, StorageError> {
        let line = |text: &str| {
            let mut words = text.split_ascii_whitespace();
            let mut number = || words.next()?.parse::<i64>().ok();
            let base = Offset(number()?);
            let line = Line { next: number()?, log: (number()?, number()?), indexes: (number()?, number()?) };
            words.next().is_none().then_some((base, line))
        };
        let bytes = read_whole(disk, &dir.join(CHECKSUMS)).await?;
        Ok(bytes.map(|bytes| Checksums(String::from_utf8_lossy(&bytes).lines().filter_map(line).collect())))
    }

    /// Call this before all segments are removed.
    pub(crate) async fn remove(disk: &dyn Disk, dir: &Path) -> Result<(), StorageError> {
        remove_durably(disk, &dir.join(CHECKSUMS)).await
    }
}

/// The files of a segment that no longer changes.
pub(super) struct Finished {
    base: Offset,
    next: i64,
    /// The log file is the first.
    files: Vec<(Arc<dyn File>, PathBuf)>,
}

impl Finished {
    pub(super) fn new(segment: &Segment, next: Option<Offset>) -> Self {
        Finished { base: segment.base, next: next.map_or(-1, |next| next.0), files: segment.files() }
    }

    pub(super) async fn line(&self) -> Result<Line, StorageError> {
        Ok(Line { next: self.next, log: sum(&self.files[..1]).await?, indexes: sum(&self.files[1..]).await? })
    }
}

async fn sum(files: &[(Arc<dyn File>, PathBuf)]) -> Result<(i64, i64), StorageError> {
    let (mut total, mut digest) = (0, crc_fast::Digest::new(crc_fast::CrcAlgorithm::Crc32Iscsi));
    for (file, path) in files {
        let (len, mut position) = (file.len(), 0);
        let is_whole = path.extension().is_some_and(|suffix| suffix == TXN_INDEX);
        while position < len {
            digest.update(&file.read_at(position, EDGE_BYTES).await.doing("read", path)?);
            position =
                (position + EDGE_BYTES as u64).max(if is_whole { 0 } else { len.saturating_sub(EDGE_BYTES as u64) });
        }
        total += len;
    }
    Ok((total.cast_signed(), digest.finalize().cast_signed()))
}

/// Updates the file while the log accepts appends. See [`super::Log::listing`].
pub(crate) struct Listing {
    pub(super) dir: PathBuf,
    pub(super) segments: Vec<Finished>,
    pub(super) active: Offset,
}

impl Listing {
    /// Reads only the segments that have no line, or whose base offset `has_changed`.
    pub(crate) async fn write(
        self,
        disk: &dyn Disk,
        has_changed: &(dyn Fn(Offset) -> bool + Sync),
    ) -> Result<(), StorageError> {
        let Checksums(mut old) = Checksums::read(disk, &self.dir).await?.unwrap_or_default();
        let mut new = LeanMap::new();
        for segment in &self.segments {
            let known = old
                .get(&segment.base)
                .filter(|line| line.next == segment.next && line.next >= 0 && !has_changed(segment.base));
            let line = match known {
                Some(line) => Ok(*line),
                None => segment.line().await,
            };
            new.insert(segment.base, line?);
        }
        // The line of the active segment counts only after a clean shutdown, which writes it again.
        old.retain(|base, line| line.next >= 0 || *base != self.active || new.contains_key(base));
        if new == old {
            return Ok(());
        }
        let mut text = String::new();
        for (Offset(base), Line { next, log: (a, b), indexes: (c, d) }) in &new {
            let _ = writeln!(text, "{base} {next} {a} {b} {c} {d}");
        }
        write_whole(disk, &self.dir.join(CHECKSUMS), text.into()).await
    }
}
