//! Determines the contents of files after a power loss.
//!
//! A disk writes each 512-byte **sector** atomically, but in any order. After a power loss, a sector therefore contains
//! what the page cache contained there at some time between the last completed write-back and the power loss. An
//! unsynced write can survive completely, partially (a torn write), or not at all. The **length** of a file is
//! metadata, which the file system's journal writes in order: it is the length after some prefix of the unsynced
//! writes. Sectors within that length whose writes are lost contain their previous durable contents, or zeros.
//!
//! With **ordered appends**, the length grows only over data that is written, as on ext4 with `data=ordered` and on XFS. The kernel
//! writes whole pages, so a file can still end inside a write. Writes within the length are torn as before.

use super::page_cache::{FileData, What, Write};
use super::rope::Rope;
use crate::seed::below;
use crate::time::SimTime;
use bytes::Bytes;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;
use std::collections::BTreeMap;

/// The unit in which a disk writes atomically.
pub(crate) const SECTOR: u64 = 512;
/// The unit in which the kernel writes back.
pub(super) const PAGE: u64 = 4096;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Keep,
    Drop,
    Tear,
}

/// The changes that were lost in a power loss.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Losses {
    /// The numbers of unsynced writes that survived, were lost, and were torn.
    pub(crate) kept: u64,
    pub(crate) dropped: u64,
    pub(crate) torn: u64,
    /// The number of lost directory changes.
    pub(crate) names: u64,
}

/// Draws how many of `count` ordered changes survive: at least `least`. Both extremes are likely.
pub(crate) fn draw_prefix(rng: &mut ChaCha8Rng, least: usize, count: usize) -> usize {
    match below(rng, 3) {
        0 => count,
        1 => least,
        _ => least + below(rng, (count - least + 1) as u64) as usize,
    }
}

/// Determines the content of a file after a power loss.
pub(crate) fn content_after_power_loss(
    file: &mut FileData,
    now: SimTime,
    orders_appends: bool,
    rng: &mut ChaCha8Rng,
    losses: &mut Losses,
) -> Rope {
    file.settle_due(now);
    let mut disk = file.on_disk();
    let writes: Vec<Write> =
        file.dirty.iter().filter(|write| !matches!(write.what, What::Data { lost: true, .. })).cloned().collect();
    if writes.is_empty() {
        return disk;
    }

    // 1. The journal: how many changes of the length survive.
    let surely = writes.iter().rposition(|write| write.due <= now).map_or(0, |index| index + 1);
    let journaled = draw_prefix(rng, surely, writes.len());
    let mut len = disk.len();
    let extents: Vec<(u64, u64)> = writes.iter().map(|write| extent(&mut len, write)).collect();
    let mut final_len = disk.len();
    for write in &writes[..journaled] {
        extent(&mut final_len, write);
    }

    let next_append = extents
        .get(journaled)
        .filter(|(from, _)| *from == final_len && matches!(writes[journaled].what, What::Data { .. }));
    if let Some((from, end)) = next_append.filter(|_| orders_appends) {
        final_len = final_len.max((from / PAGE + below(rng, end / PAGE - from / PAGE + 1)) * PAGE);
    }

    // 2. The sectors: for each one, the latest write that survives. All earlier writes of the sector survive as well.
    let mut newest: BTreeMap<u64, usize> = BTreeMap::new();
    let mut len = disk.len();
    for (index, (write, (from, end))) in writes.iter().zip(&extents).enumerate() {
        let is_ordered = orders_appends && matches!(write.what, What::Data { .. }) && *end > len;
        extent(&mut len, write);
        let fate = match below(rng, 3) {
            _ if write.due <= now => Fate::Keep,
            _ if is_ordered && index <= journaled && *from < final_len => Fate::Keep,
            _ if is_ordered => Fate::Drop,
            0 => Fate::Keep,
            1 => Fate::Drop,
            _ => Fate::Tear,
        };
        match fate {
            Fate::Keep if is_ordered && index == journaled && *end > final_len => losses.torn += 1,
            Fate::Keep => losses.kept += 1,
            Fate::Drop => losses.dropped += 1,
            Fate::Tear => losses.torn += 1,
        }
        let mut bits = 0_u64;
        for (nth, sector) in sectors(*from, *end).enumerate() {
            if nth % 64 == 0 && fate == Fate::Tear {
                bits = rng.next_u64();
            }
            // A truncation in the journal has freed these blocks, so their old content cannot come back.
            let freed = index < journaled && matches!(write.what, What::Length(len) if sector * SECTOR >= len);
            if fate == Fate::Keep || freed || (fate == Fate::Tear && bits >> (nth % 64) & 1 == 1) {
                newest.insert(sector, index);
            }
        }
    }
    // A truncation that is not in the journal has not freed any blocks, so they cannot contain newer data.
    for (index, write) in writes.iter().enumerate().skip(journaled) {
        if let What::Length(len) = write.what {
            for (_, at) in newest.range_mut(len.div_ceil(SECTOR)..).filter(|(_, at)| **at >= index) {
                *at = index.saturating_sub(1);
            }
            if index == 0 {
                newest.retain(|sector, _| *sector < len.div_ceil(SECTOR));
            }
        }
    }

    // 3. The contents.
    for (index, (write, (from, end))) in writes.iter().zip(&extents).enumerate() {
        let content = match &write.what {
            What::Data { position, len, bytes, .. } => {
                bytes.as_deref().cloned().unwrap_or_else(|| file.cache.read(*position, *len as usize))
            }
            What::Length(_) => Bytes::new(),
        };
        for run in runs(sectors(*from, *end).filter(|sector| newest.get(sector).is_some_and(|at| *at >= index))) {
            let (a, b) = ((run.0 * SECTOR).max(*from), ((run.1 + 1) * SECTOR).min(*end));
            let piece = match write.what {
                What::Data { .. } => content.slice((a - from) as usize..(b - from) as usize),
                What::Length(_) => Bytes::from(vec![0; (b - a) as usize]),
            };
            disk.write(a, piece);
        }
    }
    disk.set_len(final_len);
    disk
}

/// Returns the range of bytes that a write changes, and updates `len` from the length before it to the length after it.
fn extent(len: &mut u64, write: &Write) -> (u64, u64) {
    match write.what {
        What::Data { position, len: bytes, .. } => {
            *len = (*len).max(position + bytes);
            (position, position + bytes)
        }
        What::Length(new) => {
            let old = std::mem::replace(len, new);
            (new, old.max(new))
        }
    }
}

fn sectors(from: u64, end: u64) -> impl Iterator<Item = u64> {
    from / SECTOR..end.div_ceil(SECTOR).max(from / SECTOR)
}

/// Joins adjacent sectors. Returns the first and last sector of each run.
fn runs(sectors: impl Iterator<Item = u64>) -> Vec<(u64, u64)> {
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for sector in sectors {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == sector => *last = sector,
            _ => runs.push((sector, sector)),
        }
    }
    runs
}
