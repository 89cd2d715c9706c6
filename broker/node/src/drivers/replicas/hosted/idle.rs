//! `idle-producers`: since when the producers of a log have been idle, in the broker's [uptime](crate::uptime).
//!
//! Kafka's snapshots have no field for that. Each load of the producers notes them here. A later load that finds one unchanged counts
//! its time from that note, so restarts do not keep it alive for ever. A line has the uptime, the producer, and a checksum.

use crate::storage::{StorageError, read_whole, write_unsynced};
use broker_core::log::{ProducerSnapshotRow, ProducerState};
use broker_env::Disk;
use broker_types::lean::LeanMap;
use std::path::Path;
use std::time::Duration;

fn line(since_ms: i64, row: &ProducerSnapshotRow) -> String {
    let state = [since_ms, row.id.0, row.epoch.0.into(), row.last_offset.map_or(-1, |last| last.0), row.timestamp];
    format!("{since_ms} {} {:08x}\n", row.id.0, crc_fast::crc32_iscsi(state.map(i64::to_be_bytes).as_flattened()))
}

pub(in crate::drivers::replicas) async fn restore_idle_times(
    disk: &dyn Disk,
    dir: &Path,
    producers: &mut ProducerState,
    uptime_ms: i64,
) -> Result<(), StorageError> {
    let path = dir.join("idle-producers");
    let old = String::from_utf8_lossy(&read_whole(disk, &path).await?.unwrap_or_default()).into_owned();
    let lines = old.split_inclusive('\n').filter_map(|line| {
        let mut numbers = line.split(' ').map(|word| word.parse::<i64>().ok());
        let (since, id) = (numbers.next()??, numbers.next()??);
        Some((id, (since, line)))
    });
    let (noted, mut new): (LeanMap<_, _>, _) = (lines.collect(), String::new());
    for row in producers.rows().collect::<Vec<_>>() {
        let unchanged = noted.get(&row.id.0).filter(|(since, text)| *text == line(*since, &row));
        let since = unchanged.map_or(uptime_ms, |(since, _)| uptime_ms.min(*since));
        producers.set_idle_before(row.id, Duration::from_millis(uptime_ms.abs_diff(since)));
        new += &line(since, &row);
    }
    if new == old { Ok(()) } else { write_unsynced(disk, &path, new.into()).await }
}
