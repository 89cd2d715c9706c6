//! Runs a detached guest until it needs its host.

use crate::process::Process;
use crate::protocol::{DiskWork, Setup, ToGuest, ToWorld};

/// A guest gets its host after this many simulated nanoseconds, so that no signal or fault waits longer.
const MAX_TIME: u64 = 2_000_000_000;
/// A guest also gets its host after this many bytes of output and written data.
const MAX_BYTES: usize = 4 << 20;
/// A start with less work than about a thousand system calls is cheap, so each run keeps its own.
const MIN_BUSY_TIME: u64 = 1_000_000;

/// What a detached guest has done.
#[derive(Default)]
pub(super) struct Recording {
    /// The turns that have messages. Their times count from the start.
    pub(super) turns: Vec<Vec<ToWorld>>,
    pub(super) disk_work: Vec<DiskWork>,
    /// The guest's time at the end.
    pub(super) end: u64,
    /// The distance between the wall clock and the monotonic clock of the guest.
    pub(super) wall_offset: u64,
}

/// The answer of a disk without faults, or `None` if it depends on the host.
pub(super) fn perfect_answer(work: &DiskWork) -> Option<ToGuest> {
    match work {
        DiskWork::Write { data, .. } => Some(ToGuest::Done { errno: 0, bytes: data.len() as u64 }),
        DiskWork::Journal { .. } | DiskWork::Resize { .. } => Some(ToGuest::Done { errno: 0, bytes: 0 }),
        DiskWork::Secure { .. } | DiskWork::Space { .. } => None,
    }
}

/// Leaves the guest where none of its threads runs. `None` if the start is not one to share, as when the program ends
/// before it needs its host. The error is why the guest has disappeared.
pub(super) fn record(process: &mut Process, setup: Vec<Setup>, may_write: bool) -> Result<Option<Recording>, String> {
    let Some(&Setup::Machine { wall_offset, .. }) = setup.first() else { return Ok(None) };
    let mut recording = Recording { wall_offset, ..Recording::default() };
    let mut turn = process.set_up(setup)?;
    let [mut resumed_at, mut busy_time] = [0; 2];
    let mut bytes = 0;
    let mut needs_host = false;
    loop {
        let Some(&ToWorld::Report { now, wake_at, .. }) = turn.last() else { return Ok(None) };
        busy_time += now - resumed_at;
        for message in &turn {
            match message {
                ToWorld::End { .. } | ToWorld::WriteBack { .. } | ToWorld::Shared { .. } => return Ok(None),
                ToWorld::Connect { .. } | ToWorld::Listen { .. } | ToWorld::Sync { .. } => needs_host = true,
                ToWorld::Output { data }
                | ToWorld::Note { data, .. }
                | ToWorld::Agent { data }
                | ToWorld::Disk { work: DiskWork::Write { data, .. } } => bytes += data.len(),
                _ => {}
            }
        }
        needs_host |= process.inputs.needs_host || wake_at > MAX_TIME || bytes > MAX_BYTES;

        let mut news = Vec::new();
        if let Some(ToWorld::Disk { work }) =
            turn.extract_if(.., |message| matches!(message, ToWorld::Disk { .. })).next()
        {
            // The guest is in the middle of a call, which it tries again on its host if the disk hangs.
            let answer = perfect_answer(&work).filter(|_answer| may_write && !needs_host);
            needs_host |= answer.is_none();
            recording.disk_work.extend(answer.is_some().then_some(work));
            news.push(answer.unwrap_or(ToGuest::DiskHangs));
        }
        recording.turns.extend((turn.len() > 1).then_some(turn));
        if needs_host && news.is_empty() {
            return Ok((busy_time >= MIN_BUSY_TIME).then_some(Recording { end: now, ..recording }));
        }
        resumed_at = wake_at.max(now);
        news.push(ToGuest::Step { now: resumed_at, wall_offset });
        turn = process.exchange(&news)?;
    }
}
