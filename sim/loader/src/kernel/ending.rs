//! The end of a guest: what Linux would still do for its processes, and what the next start on its host finds.

use super::world::WORLD_HAS_ENDED;
use crate::kernel::prelude::*;

impl Kernel {
    /// Ends the guest with all its processes. The current call is abandoned.
    pub(crate) fn end(&mut self, ending: Ending) -> ! {
        self.ending = Some(ending);
        crate::real::run_next::<Kernel>()
    }

    /// A robust mutex in a file outlives its owner, and only the owner's real process can find it. So each process that has
    /// mapped a file gets one more turn. Returns the next of them.
    pub(crate) fn go_on_ending(&mut self, real: Id) -> Id {
        self.release_robust_futexes_of(real);
        self.processes.entry(real).and_modify(|process| process.status = Some(SIGKILL));

        let mut living = self.processes.iter().filter(|(_, process)| process.status.is_none());
        if let Some((next, _)) = living.find(|(_, process)| process.space.writes_to_files()) {
            return *next;
        }

        self.write_back_all();
        self.send_file_news();
        self.leave_notes();
        let ending = self.ending.take().expect("the guest is ending");
        self.last_turn(ending)
    }

    fn leave_notes(&mut self) {
        let mut keep = |setup| self.link.send(&ToWorld::Keep { setup });
        // Otherwise the id in a stale lock file would often be that of a new process.
        keep(Setup::LastId { id: self.last_id });

        for (path, Node { inode, status }) in self.tree.changed_names() {
            let Status { mode, size, accessed, modified, changed, .. } = status;
            if let Some(inode) = inode.filter(|_| status.volume == Volume::Memory) {
                keep(Setup::InMemory {
                    path: path.clone(),
                    mode,
                    target: self.tree.inodes[&inode].target.clone(),
                    size,
                });
                for (position, data) in self.tree.contents.pieces(inode, size) {
                    keep(Setup::MemoryContent { path: path.clone(), position, data });
                }
            }
            keep(Setup::Status { path: path.clone(), mode, accessed, modified, changed });
        }
    }

    pub(crate) fn last_turn(&mut self, ending: Ending) -> ! {
        self.link.send(&ToWorld::End { ending });
        self.link.report(NEVER, self.scheduler.hash);
        calls::exit(WORLD_HAS_ENDED)
    }
}
