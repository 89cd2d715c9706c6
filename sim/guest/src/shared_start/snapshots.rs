//! The snapshots of detached guests. They can contain secrets, so they are only in the memory of this process.

use super::recording::{Recording, record};
use crate::inputs::{Asked, Inputs};
use crate::process::Process;
use crate::protocol::{Setup, ToGuest, ToWorld, Wire};
use std::fs::File;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Beyond this size or this number, the snapshots that were used least recently are dropped.
const MAX_BYTES: u64 = 1 << 30;
const MAX_SNAPSHOTS: usize = 128;

struct Snapshot {
    /// A hash of the guest's first turn.
    key: u128,
    asked: Asked,
    /// `None` if the start is not one to share.
    start: Option<(Arc<Recording>, File)>,
    bytes: u64,
}

/// The one that was used last is at the end.
fn snapshots() -> MutexGuard<'static, Vec<Arc<Snapshot>>> {
    static SNAPSHOTS: Mutex<Vec<Arc<Snapshot>>> = Mutex::new(Vec::new());
    SNAPSHOTS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn keep(snapshot: Arc<Snapshot>) {
    if snapshot.bytes > MAX_BYTES {
        return;
    }
    let mut all = snapshots();
    all.retain(|other| !Arc::ptr_eq(other, &snapshot));
    all.push(snapshot);
    while all.len() > MAX_SNAPSHOTS || all.iter().map(|snapshot| snapshot.bytes).sum::<u64>() > MAX_BYTES {
        all.remove(0);
    }
}

fn find(key: u128, inputs: &mut Inputs) -> Option<Arc<Snapshot>> {
    let candidates = Vec::from_iter(snapshots().iter().rev().filter(|snapshot| snapshot.key == key).cloned());
    candidates.into_iter().find(|snapshot| inputs.are_equal_to(&snapshot.asked)).inspect(|found| keep(found.clone()))
}

fn resume(image: &File, inputs: Inputs) -> Option<Process> {
    let mut process = Process::start(Some(image.try_clone().ok()?), inputs).ok()?;
    matches!(process.set_up([]).ok()?[..], [ToWorld::Report { .. }]).then_some(process)
}

/// Returns a guest at the end of its detached part. `None` if the start is not one to share.
pub(super) fn resume_or_record(
    setup: Vec<Setup>,
    may_write: bool,
    mut inputs: Inputs,
) -> Option<(Arc<Recording>, Process)> {
    let mut first_turn = vec![may_write.into()];
    setup.iter().for_each(|message| message.put(&mut first_turn));
    let key = xxhash_rust::xxh3::xxh3_128(&first_turn);
    if let Some(snapshot) = find(key, &mut inputs) {
        let (recording, image) = snapshot.start.as_ref()?;
        if let Some(process) = resume(image, inputs.clone()) {
            return Some((recording.clone(), process));
        }
        snapshots().retain(|other| !Arc::ptr_eq(other, &snapshot));
    }

    let image = crate::memory_file().ok()?;
    (inputs.asked, inputs.needs_host) = (Some(Asked::new()), false);
    let mut process = Process::start(Some(image.try_clone().ok()?), inputs).ok()?;
    let recording = record(&mut process, setup, may_write).ok()?.map(Arc::new);
    let asked = process.inputs.asked.take()?;
    let Some(recording) = recording else {
        keep(Arc::new(Snapshot { key, asked, start: None, bytes: 0 }));
        return None;
    };
    if process.exchange(&[ToGuest::Snapshot]).ok()?.contains(&ToWorld::Saved) {
        let bytes = image.metadata().ok()?.len();
        keep(Arc::new(Snapshot { key, asked, start: Some((recording.clone(), image)), bytes }));
    }
    Some((recording, process))
}
