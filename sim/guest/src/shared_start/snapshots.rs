//! The snapshots of detached guests. They can contain secrets, so they are only in the memory of this process.

use super::clock_step::{self, Reaction};
use super::recording::{Recording, record};
use crate::inputs::{Asked, Inputs};
use crate::process::Process;
use crate::protocol::{Setup, ToGuest, ToWorld, Wire};
use std::fs::File;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Beyond this size or this number, the snapshots that were used least recently are dropped.
const MAX_BYTES: u64 = 2 << 30;
const MAX_ENTRIES: usize = 128;

/// A guest at the end of its detached part.
pub(super) struct Snapshot {
    pub(super) recording: Recording,
    image: File,
    bytes: u64,
    /// The steps of the wall clock that were tried, each with the questions of that copy.
    reactions: Mutex<Vec<(u64, Asked, Reaction)>>,
}

struct Entry {
    /// A hash of the guest's first turn.
    key: u128,
    asked: Asked,
    /// `None` if the start is not one to share.
    snapshot: Option<Arc<Snapshot>>,
}

/// The cached starts. The entry that was used last is at the end.
static ENTRIES: Mutex<Vec<Arc<Entry>>> = Mutex::new(Vec::new());

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn keep(entry: Arc<Entry>) {
    let bytes = |entry: &Arc<Entry>| entry.snapshot.as_ref().map_or(0, |snapshot| snapshot.bytes);
    if bytes(&entry) > MAX_BYTES {
        return;
    }
    let mut all = lock(&ENTRIES);
    all.retain(|other| !Arc::ptr_eq(other, &entry));
    all.push(entry);
    while all.len() > MAX_ENTRIES || all.iter().map(bytes).sum::<u64>() > MAX_BYTES {
        all.remove(0);
    }
}

/// The error is why this machine cannot run guests.
fn create(key: u128, setup: Vec<Setup>, may_write: bool, inputs: &Inputs) -> Result<Entry, String> {
    let image = crate::memory_file().map_err(|error| error.to_string())?;
    let mut process = start(&image, inputs.recording())?;
    // A guest that disappears does so again when it starts from nothing, and that start reports it.
    let recording = record(&mut process, setup, may_write).ok().flatten();
    let asked = process.inputs.asked.take().unwrap_or_default();
    let snapshot = match recording {
        Some(recording) if process.exchange(&[ToGuest::Snapshot])?.contains(&ToWorld::Saved) => {
            let bytes = image.metadata().map_err(|error| error.to_string())?.len();
            Some(Arc::new(Snapshot { recording, image, bytes, reactions: Mutex::default() }))
        }
        _ => None,
    };
    // For example, a copy cannot open a file that the guest has removed.
    let snapshot = snapshot.filter(|snapshot| snapshot.resume(inputs.clone()).is_ok());
    Ok(Entry { key, asked, snapshot })
}

fn start(image: &File, inputs: Inputs) -> Result<Process, String> {
    let image = image.try_clone().map_err(|error| error.to_string())?;
    Process::start(Some(image), inputs).map_err(|failure| failure.to_string())
}

impl Snapshot {
    /// `None` if the start is not one to share.
    pub(super) fn find_or_create(
        setup: Vec<Setup>,
        may_write: bool,
        inputs: &mut Inputs,
    ) -> Result<Option<Arc<Self>>, String> {
        let mut first_turn = vec![may_write.into()];
        setup.iter().for_each(|message| message.put(&mut first_turn));
        let key = xxhash_rust::xxh3::xxh3_128(&first_turn);
        let candidates = Vec::from_iter(lock(&ENTRIES).iter().rev().filter(|entry| entry.key == key).cloned());
        let entry = match candidates.into_iter().find(|entry| inputs.are_equal_to(&entry.asked)) {
            Some(entry) => entry,
            None => Arc::new(create(key, setup, may_write, inputs)?),
        };
        keep(entry.clone());
        Ok(entry.snapshot.clone())
    }

    pub(super) fn resume(&self, inputs: Inputs) -> Result<Process, String> {
        let mut process = start(&self.image, inputs)?;
        match &process.set_up([])?[..] {
            [ToWorld::Report { .. }] => Ok(process),
            other => Err(format!("its snapshot cannot be resumed: {other:?}")),
        }
    }

    /// See [`clock_step::reaction`].
    pub(super) fn reaction(&self, step: u64, inputs: &mut Inputs) -> Result<Reaction, String> {
        let mut known = lock(&self.reactions);
        if let Some((.., reaction)) =
            known.iter().find(|(tried, asked, _)| *tried == step && inputs.are_equal_to(asked))
        {
            return Ok(*reaction);
        }
        let mut copy = self.resume(inputs.recording())?;
        let reaction = clock_step::reaction(&mut copy, &self.recording, step)?;
        known.push((step, copy.inputs.asked.take().unwrap_or_default(), reaction));
        Ok(reaction)
    }
}
