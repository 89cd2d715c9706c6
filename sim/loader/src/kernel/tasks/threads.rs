//! The start and the end of threads.

use crate::kernel::prelude::*;
use crate::real::END_OF_GUEST;

/// The flags of `clone` for the thread pointer and the ids, and those without an effect here.
const COMMON: u32 = CSIGNAL
    | CLONE_SETTLS
    | CLONE_PARENT_SETTID
    | CLONE_CHILD_SETTID
    | CLONE_CHILD_CLEARTID
    | CLONE_SYSVSEM
    | CLONE_DETACHED
    | CLONE_UNTRACED;
const THREAD: u32 = CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND | CLONE_THREAD;
pub(crate) const VFORK: u32 = CLONE_VM | CLONE_VFORK;

impl Kernel {
    pub(crate) fn clone_task(
        &mut self,
        flags: u32,
        stack: u64,
        parent_id: Ptr<u32>,
        child_id: u64,
        tls: u64,
    ) -> Answer {
        let (id, is_thread, has) = (self.last_id + 1, flags & !COMMON == THREAD, |flag: u32| flags & flag != 0);
        if !is_thread && !matches!(flags & !(COMMON | CLONE_PIDFD), 0 | CLONE_VFORK | VFORK) {
            return self.unsupported(format_args!("clone with flags {flags:#x}"), ENOSYS);
        }
        if self.threads.len() >= MAX_THREADS {
            return self.reached(Bound::Threads, EAGAIN);
        }
        require(!has(CLONE_SETTLS) || tls < END_OF_GUEST, EPERM)?;

        if has(CLONE_PARENT_SETTID | CLONE_PIDFD) {
            parent_id.write(if has(CLONE_PIDFD) { self.free_descriptor(0)? as u32 } else { id })?;
        }
        if !is_thread {
            self.copy_process(id, flags)?;
        }
        if has(CLONE_PIDFD) {
            self.install_both_ways(Kind::Process(id), O_CLOEXEC)?;
        }
        self.last_id = id;

        let parent = self.thread();
        let mut child = Thread {
            process: if is_thread { parent.process } else { id },
            context: parent.context.clone(),
            is_blocked: true,
            streams: parent.streams.for_child(),
            mask: parent.mask,
            signal_stack: if is_thread { (0, 0) } else { parent.signal_stack },
            clear_id: if has(CLONE_CHILD_CLEARTID) { child_id } else { 0 },
            store_id: if has(CLONE_CHILD_SETTID) { child_id } else { 0 },
            name: parent.name.clone(),
            credentials: parent.credentials.clone(),
            controls: parent.controls.clone(),
            nice: parent.nice,
            policy: parent.policy,
            ..Thread::default()
        };
        child.controls.remove(&PR_SET_PDEATHSIG);
        child.context.registers[RAX] = 0;
        if stack != 0 {
            child.context.registers[RSP] = stack;
        }
        if has(CLONE_SETTLS) {
            child.context.thread_pointer = tls;
        }

        self.threads.insert(id, child);
        self.wake(id);
        if has(CLONE_VFORK) { self.finish_after(Wait::Vfork(id), NEVER, Ok(id.into())) } else { Ok(id.into()) }
    }

    /// Stores the id of a new thread, which only its own process can do.
    pub(crate) fn greet_child(&mut self) {
        let _ = Ptr::new(core::mem::take(&mut self.thread().store_id)).write_optional(self.current);
    }

    pub(crate) fn clear_id_at_end(&mut self, address: u64) -> Id {
        self.thread().clear_id = address;
        self.current
    }

    pub(crate) fn exit_thread(&mut self, code: u8) -> Answer {
        let (id, process, word) = (self.current, self.process_id(), Ptr::<u32>::new(self.thread().clear_id));
        let Some(heir) = self.threads_of(process).into_iter().find(|other| *other != id) else {
            return self.exit_group(code);
        };

        self.release_robust_futexes(id);
        if !word.is_null() && word.write(0).is_ok() {
            self.wake_one(process, word);
        }
        self.hand_over_children(|child| child.creator == id, (process, heir));
        self.remove_thread(id);
        Err(NO_RESULT)
    }

    pub(crate) fn threads_of(&self, process: Id) -> Vec<Id> {
        self.threads.iter().filter(|(_, thread)| thread.process == process).map(|(id, _)| *id).collect()
    }

    pub(crate) fn arch_prctl(&mut self, what: u32, value: u64) -> Answer<()> {
        const ARCH_GET_FS: u32 = 0x1003;
        /// Shadow stacks and large vector states, which depend on the CPU.
        const FIRST_OPTIONAL: u32 = 0x1021;
        let pointer = &mut self.thread().context.thread_pointer;
        match what {
            ARCH_SET_FS => require(value < END_OF_GUEST, EPERM).map(|()| *pointer = value),
            ARCH_GET_FS => Ptr::new(value).write(*pointer),
            FIRST_OPTIONAL.. => Err(EINVAL),
            _ => self.unsupported(format_args!("arch_prctl with request {what:#x}"), EINVAL),
        }
    }
}
