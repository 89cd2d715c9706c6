//! The start and the end of processes.

use super::Kernel;
use super::state::{FIRST_PROCESS, Id, NO_RESULT, Pending, Process, Wait};
use crate::abi::{Answer, EAGAIN, ECHILD, EINVAL, ENOSYS, ESRCH, SA_NOCLDWAIT, SIGCHLD, USER, int};
use crate::protocol::{Bound, Ending, MAX_PROCESSES, NEVER};
use crate::real::memory;

const CLONE_VM: u64 = 0x100;
const CLONE_VFORK: u64 = 0x4000;
/// The signal at the end, the two above, and the flags for the thread pointer and the ids.
const KNOWN_FLAGS: u64 = 0xff | CLONE_VM | CLONE_VFORK | 0x138_0000;
const WNOHANG: u64 = 1;
const WNOWAIT: u64 = 0x100_0000;

/// The `siginfo_t` of a child that has ended.
fn child_info(child: Id, status: u32) -> [u64; 4] {
    let (code, value) = if status & 0x7f == 0 { (1, status >> 8) } else { (2, status & 0x7f) };
    [SIGCHLD.into(), code, u64::from(child) | USER << 32, value.into()]
}

impl Kernel {
    /// The child of a `vfork` gets a copy of the memory too.
    pub(super) fn copy_process(&mut self, id: Id, flags: u64) -> Answer<()> {
        if flags & !KNOWN_FLAGS != 0 || flags & (CLONE_VM | CLONE_VFORK) == CLONE_VM {
            return self.unsupported(format_args!("clone with flags {flags:#x}"), ENOSYS);
        }
        if self.processes.values().filter(|process| process.status.is_none()).count() >= MAX_PROCESSES {
            return self.reached(Bound::Processes, EAGAIN);
        }
        let child =
            Process { parent: self.process_id(), pending: Pending::new(), alarm: None, ..self.process().clone() };
        child.descriptors.values().for_each(|descriptor| self.objects.get(descriptor.object).users += 1);
        self.processes.insert(id, child);
        self.unborn = Some(id);
        Ok(())
    }

    pub(super) fn return_from_clone(&mut self, child: Id, flags: u64) -> Answer {
        if flags & CLONE_VFORK == 0 {
            Ok(child.into())
        } else {
            self.finish_after(Wait::Vfork(child), NEVER, Ok(child.into()))
        }
    }

    /// `status` is as `wait4` returns it.
    pub(super) fn exit_process(&mut self, status: u32) -> Answer {
        let id = self.process_id();
        self.flush_mappings(|_| true);
        if id == FIRST_PROCESS {
            self.end(match status & 0x7f {
                0 => Ending::Exited { code: (status >> 8) as u8 },
                signal => Ending::Signaled { signal: signal as u8 },
            });
        }
        self.close_where(|_, _| true);
        let process = self.process();
        let parent = process.parent;
        *process = Process { parent, group: process.group, status: Some(status), ..Process::default() };
        self.threads_of(id).into_iter().for_each(|thread| self.remove_thread(thread));
        self.processes.values_mut().filter(|child| child.parent == id).for_each(|child| child.parent = 1);
        let action = self.processes.get(&parent).and_then(|parent| parent.actions.get(&SIGCHLD));
        if action.is_some_and(|action| action.handler == 1 || action.flags & SA_NOCLDWAIT != 0) {
            self.processes.remove(&id);
        }
        self.processes.retain(|_, process| process.parent != 1 || process.status.is_none());
        self.signal_process(parent, SIGCHLD, child_info(id, status));
        self.wake_all(&Wait::Vfork(id));
        self.wake_all(&Wait::Change);
        self.confirm_disk_work();
        Err(NO_RESULT)
    }

    /// `which` is as in `wait4`. `None` if no child has ended and the caller does not want to wait.
    fn reap(&mut self, which: i32, options: u64) -> Answer<Option<(Id, u32)>> {
        let (own, group) = (self.process_id(), if which == 0 { self.process().group } else { which.unsigned_abs() });
        let children = self.processes.iter().filter(|(id, child)| {
            child.parent == own && if which > 0 { **id == which as Id } else { which == -1 || child.group == group }
        });
        let (id, child) = children.min_by_key(|(_, child)| child.status.is_none()).ok_or(ECHILD)?;
        let Some(ended) = child.status.map(|status| (*id, status)) else {
            return if options & WNOHANG == 0 { self.block(Wait::Change, NEVER) } else { Ok(None) };
        };
        if options & WNOWAIT == 0 {
            self.processes.remove(&ended.0);
        }
        Ok(Some(ended))
    }

    pub(super) fn wait4(&mut self, which: i32, to: u64, options: u64, usage: u64) -> Answer {
        let Some((id, status)) = self.reap(which, options)? else { return Ok(0) };
        if to != 0 {
            memory::put_half(to, status)?;
        }
        memory::put_optional_words(usage, [0; 18]).map(|()| id.into())
    }

    pub(super) fn waitid(&mut self, kind: u64, id: i32, to: u64, options: u64) -> Answer {
        let which = *[-1, id, id.wrapping_neg()].get(int(kind) as usize).ok_or(EINVAL)?;
        let info = self.reap(which, options)?.map_or([0; 4], |(id, status)| child_info(id, status));
        memory::put_optional_words(to, info).map(|()| 0)
    }

    fn process_or_own(&mut self, id: i32) -> Answer<(Id, &mut Process)> {
        let id = if id == 0 { self.process_id() } else { id as Id };
        Ok((id, self.processes.get_mut(&id).ok_or(ESRCH)?))
    }

    pub(super) fn group_of(&mut self, id: i32) -> Answer {
        Ok(self.process_or_own(id)?.1.group.into())
    }

    pub(super) fn set_group(&mut self, id: i32, group: i32) -> Answer {
        let (id, process) = self.process_or_own(id)?;
        process.group = if group == 0 { id } else { group as Id };
        Ok(0)
    }
}
