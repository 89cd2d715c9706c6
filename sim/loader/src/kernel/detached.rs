//! A guest that starts without its host, so that the start is the same in each run, and its snapshot.

use crate::kernel::prelude::*;

#[derive(Default)]
pub(crate) struct Detached {
    /// The arguments of [`Kernel::await_host`] that needed no wait.
    unchanged: BTreeSet<(Vec<u8>, bool)>,
    /// The real processes that the snapshot still lacks. The next one is at the end.
    unsaved: Vec<Id>,
    /// The guest's own files, while the snapshot is written.
    pieces: Vec<(u32, u64, Vec<u8>)>,
}

impl Kernel {
    /// Makes the current call wait for the host's files if an earlier start has changed a name, or with `lists` a name
    /// below it.
    pub(crate) fn await_host(&mut self, path: &[u8], lists: bool) -> Answer<()> {
        let Some(Detached { unchanged, .. }) = &mut self.detached else { return Ok(()) };
        let key = (path.to_vec(), lists);
        if unchanged.contains(&key) || questions::is_unchanged(path, lists) {
            unchanged.insert(key);
            return Ok(());
        }
        self.block(Wait::Disk, NEVER)
    }

    /// Takes the seed, the clock and the files of the host. The guest has used none of the names that these change.
    pub(crate) fn attach_to_host(&mut self) {
        self.detached = None;
        let command = core::mem::take(&mut self.command);
        self.command = self.take_setup(command, true);
        self.wake_all(&Wait::Disk);
    }

    /// No thread is running, so the scheduler can begin again afterwards, here or in a copy.
    pub(crate) fn begin_snapshot(&mut self) -> ! {
        // A copy could not share this memory with the other processes, or with a file.
        let mut mappings = self.processes.values().flat_map(|process| process.space.shared.values());
        if mappings.all(|mapping| mapping.object.is_some() && mapping.inode.is_none()) {
            let real =
                self.processes.iter().filter(|(id, process)| process.status.is_none() && process.memory_of == **id);
            let detached = self.detached.as_mut().expect("only a detached guest has a snapshot");
            // The first process has the lowest id, so it comes last, with the kernel.
            detached.unsaved = real.map(|(id, _)| *id).collect();
            detached.pieces = self.tree.contents.all_pieces();
        }
        crate::real::run_next::<Kernel>()
    }

    pub(crate) fn next_to_save(&self) -> Option<Id> {
        self.detached.as_ref()?.unsaved.last().copied()
    }

    pub(crate) fn advance_snapshot(&mut self, has_saved: bool) {
        let Some(Detached { unsaved, pieces, .. }) = &mut self.detached else { return };
        unsaved.truncate(if has_saved { unsaved.len() - 1 } else { 0 });
        if unsaved.is_empty() {
            pieces.clear();
            if has_saved {
                self.link.send(&ToWorld::Saved);
            }
        }
    }

    pub(crate) fn restore_snapshot(&mut self) {
        let Detached { pieces, .. } = self.detached.replace(Detached::default()).unwrap_or_default();
        self.tree.contents.recreate(pieces);
        self.watchdog = Default::default();
        self.reopen_real_files();
    }
}
