//! A cleaning that is interrupted at each of its changes, and the files that it can leave.

use super::*;
use broker_core::log::ProducerState;
use broker_core::log::compaction::{Dirty, MapLimits, Pass};
use broker_env::{Env, OpenMode};
use broker_types::WallTime;
use broker_types::lean::LeanSet;
use broker_wire::record_batch::split_batches;

const END: i64 = 30;
const RECOVERED: OpenLog = OpenLog { recovery_point: Offset(END), log_start: Offset::ZERO, clean_shutdown: false };

/// A synced log of five segments with four keys. The first two are cleaned into one.
fn written() -> (Arc<MemEnv>, Log) {
    let env = MemEnv::new();
    let (mut log, _) = open(&env, small(), OpenLog::default());
    for offset in 0..END {
        let mut builder = RecordBatchBuilder::new(Compression::None).at(Offset(offset), LeaderEpoch(0));
        builder.push(offset, Some(&[offset as u8 % 4]), Some(&[7; 80]), &[]).unwrap();
        append(&mut log, &[builder.build().unwrap()]);
    }
    now(log.flush_now()).unwrap();
    (env, log)
}

async fn clean(env: &MemEnv, log: &mut Log) -> Result<(), StorageError> {
    let dirty = Dirty { offsets: Offset::ZERO..log.active_base(), ppm: 0, overdue_ms: 0 };
    let limits = MapLimits { bytes: 1000, load_ppm: 900_000, seed: 1 };
    let pass = Pass::new(&dirty, &ProducerState::default(), limits, WallTime(0), 0, true);
    let mut cleaning = log.cleaning(pass, IoLimits { read_bytes: 200, bytes_per_second: u64::MAX }, || true);
    cleaning.map().await?;
    for group in [0..2, 2..3, 3..4] {
        let Some(segment) = cleaning.rewrite(group).await? else { continue };
        let swap = log.replace(segment).unwrap();
        remove_retired(env.disk(), &swap.run(env.disk()).await?).await?;
    }
    Ok(())
}

fn offsets(log: &Log) -> Vec<i64> {
    let mut offsets = Vec::new();
    let mut next = 0;
    while next < END {
        for batch in split_batches(read(log, next, END)).unwrap() {
            offsets.extend(batch.records(1000).unwrap().map(|record| record.unwrap().offset.0));
            next = batch.header().end_offset().0;
        }
    }
    offsets
}

#[test]
fn a_crash_at_any_step_leaves_each_segment_old_or_cleaned() {
    // The cleaner yields to other tasks.
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let mut outcomes = LeanSet::new();
    for (changes, loses_power) in (0..).flat_map(|changes| [(changes, false), (changes, true)]) {
        let (env, mut log) = written();
        *env.faults.changes_left.lock().unwrap() = Some(changes);
        let is_done = runtime.block_on(clean(&env, &mut log)).is_ok();
        *env.faults.changes_left.lock().unwrap() = None;
        if loses_power {
            env.power_loss(|unsynced| unsynced / 2);
        }
        outcomes.insert(offsets(&open(&env, small(), RECOVERED).0));
        let leftover = |name: &String| [".swap", ".cleaned", ".deleted"].iter().any(|suffix| name.ends_with(suffix));
        assert_eq!(names(&env, DIR).into_iter().find(leftover), None, "after {changes} changes");
        if is_done && loses_power {
            break;
        }
    }
    assert_eq!(Vec::from_iter(outcomes), [0, 12, 18, 20].map(|first| Vec::from_iter(first..END)));
}

#[test]
fn a_damaged_swap_file_is_named_and_no_file_is_removed() {
    let (env, _) = written();
    let [log, swap] = ["log", "log.swap"].map(|suffix| Path::new(DIR).join(format!("{:020}.{suffix}", 0)));
    now(env.disk().rename(&log, &swap)).unwrap();
    now(now(env.disk().open(&swap, OpenMode::Write)).unwrap().truncate(200)).unwrap();
    let before = names(&env, DIR);
    let error = now(Log::open(env.clone(), Path::new(DIR), small(), RECOVERED)).err().unwrap().to_string();
    assert!(error.contains("log.swap: the cleaned segment is damaged after offset 1"), "{error}");
    assert_eq!(names(&env, DIR), before);
}

#[test]
fn a_file_that_only_has_the_suffix_of_a_leftover_stays() {
    let (env, _) = written();
    for name in ["notes.swap", "backup.log.deleted", "1.cleaned"] {
        now(env.disk().open(&Path::new(DIR).join(name), OpenMode::Create)).unwrap();
    }
    let before = names(&env, DIR);
    open(&env, small(), RECOVERED);
    assert_eq!(names(&env, DIR), before);
}
