//! The part of a start that all runs share.
//!
//! A guest first runs detached: with a seed and a clock that do not depend on the run, and with a disk that is empty
//! and never fails. This ends when it needs its host, which is at a connection, a listening port, a sync or a name that
//! an earlier start has changed. The run then repeats the guest's writes and output, and attaches the guest to the
//! host.
//!
//! Each such start resumes a snapshot, which this process makes when it first needs it.

mod clock_step;
mod recording;
mod snapshots;

use crate::api::Program;
use crate::disk::{ChangedNames, Files};
use crate::inputs::Inputs;
use crate::process::Process;
use crate::protocol::{DiskWork, Setup, ToWorld};
use crate::real_files::RealFiles;
use crate::start_period::StartPeriod;
use broker_types::WallTime;
use recording::perfect_answer;
use snapshots::Snapshot;
use std::sync::Arc;
use std::time::Duration;

/// Each of this many periods in a row has its own range of inodes and of process ids.
const RANGES: i64 = 200;
const INODES_PER_RANGE: u32 = 1 << 16;
const IDS_PER_RANGE: u32 = 10_000;
/// A step of the wall clock below this many milliseconds is an ordinary delay of a busy machine.
const HARMLESS_STEP: u64 = 250;
/// A longer step is tried as the next multiple of this.
const TRIED_STEP: u64 = 2500;

/// A detached guest that waits for its host, and what it has done so far.
pub(crate) struct SharedStart {
    snapshot: Arc<Snapshot>,
    pub(crate) process: Process,
}

impl SharedStart {
    /// `description` has the messages about the program. `None` if the program must start from nothing. The error is
    /// why this machine cannot run it.
    pub(crate) fn new(
        (period, now): (StartPeriod, WallTime),
        program: &Program,
        description: &[Setup],
        files: Arc<dyn RealFiles>,
        changed: ChangedNames,
    ) -> Result<Option<Self>, String> {
        let range = period.0.rem_euclid(RANGES) as u32;
        let last_inode = (range + 1) * INODES_PER_RANGE;
        // The host's journal is applied after the guest's own changes, so it must neither reuse nor undo them.
        let may_write = changed.last_inode <= last_inode && !changed.has_replacement;
        let (name, address) = &program.host;
        let machine = Setup::Machine {
            // Two containers can have the same host name.
            seed: xxhash_rust::xxh3::xxh3_64_with_seed(&address.octets(), period.0 as u64),
            name: name.clone().into(),
            address: address.to_bits(),
            booted: 0,
            now: 0,
            wall_offset: (period.beginning().0 as u64).wrapping_mul(1_000_000),
        };
        let own = [Setup::LastId { id: range * IDS_PER_RANGE }, Setup::Detached { last_inode }];
        let setup = [&[machine], description, &own].concat();
        let mut inputs = Inputs::new(files, changed);
        let Some(snapshot) = Snapshot::find_or_create(setup, may_write, &mut inputs)? else { return Ok(None) };

        let step = now.0.abs_diff(period.beginning().0);
        let tried = step.next_multiple_of(TRIED_STEP) * 1_000_000;
        if step >= HARMLESS_STEP && snapshot.reaction(tried, &mut inputs)? != snapshot.reaction(0, &mut inputs)? {
            return Ok(None);
        }
        Ok(Some(SharedStart { process: snapshot.resume(inputs)?, snapshot }))
    }

    /// Makes the guest's changes on the host's disk. Returns whether the disk has taken all of them.
    pub(crate) async fn write(&self, files: &mut Files) -> bool {
        for work in self.disk_work() {
            if Some(files.execute(work.clone()).await) != perfect_answer(work) {
                return false;
            }
        }
        true
    }

    pub(crate) fn disk_work(&self) -> &[DiskWork] {
        &self.snapshot.recording.disk_work
    }

    pub(crate) fn duration(&self) -> Duration {
        Duration::from_nanos(self.snapshot.recording.end)
    }

    /// The guest's turns without their work for the disk, as if it had started at this time of the host.
    pub(crate) fn turns(&self, start: u64) -> Vec<Vec<ToWorld>> {
        let mut turns = self.snapshot.recording.turns.clone();
        for message in turns.iter_mut().flatten() {
            if let ToWorld::Report { now, .. } | ToWorld::Call { now, .. } = message {
                *now += start;
            }
        }
        turns
    }
}
