//! Threads and futexes.

use super::Kernel;
use super::state::{Call, Id, NO_RESULT, Thread, Wait};
use crate::abi::{Answer, EAGAIN, EINVAL, ENOSYS, EPERM, ETIMEDOUT, RAX, RSP, int};
use crate::protocol::{Bound, MAX_THREADS};
use crate::real::{END_OF_GUEST, memory};
use alloc::vec::Vec;

const CLONE_THREAD: u64 = 0x1_0000;
const CLONE_SETTLS: u64 = 0x8_0000;
const CLONE_PARENT_SETTID: u64 = 0x10_0000;
const CLONE_CHILD_CLEARTID: u64 = 0x20_0000;
const CLONE_CHILD_SETTID: u64 = 0x100_0000;
const ANY_BITS: u32 = u32::MAX;

impl Kernel {
    pub(super) fn clone_task(&mut self, flags: u64, stack: u64, parent_id: u64, child_id: u64, tls: u64) -> Answer {
        if self.threads.len() >= MAX_THREADS {
            return self.reached(Bound::Threads, EAGAIN);
        }
        let (id, is_thread) = (self.last_id + 1, flags & CLONE_THREAD != 0);
        if flags & CLONE_SETTLS != 0 && tls >= END_OF_GUEST {
            return Err(EPERM);
        }
        if flags & CLONE_PARENT_SETTID != 0 {
            memory::put_half(parent_id, id)?;
        }
        if !is_thread {
            self.copy_process(id, flags)?;
        }
        self.last_id = id;
        let parent = self.thread();
        let mut child = Thread {
            process: if is_thread { parent.process } else { id },
            context: parent.context.clone(),
            is_blocked: true,
            mask: parent.mask,
            signal_stack: if is_thread { (0, 0) } else { parent.signal_stack },
            clear_id: if flags & CLONE_CHILD_CLEARTID == 0 { 0 } else { child_id },
            store_id: if flags & CLONE_CHILD_SETTID == 0 { 0 } else { child_id },
            name: parent.name.clone(),
            ..Thread::default()
        };
        child.context.registers[RAX] = 0;
        if stack != 0 {
            child.context.registers[RSP] = stack;
        }
        if flags & CLONE_SETTLS != 0 {
            child.context.thread_pointer = tls;
        }
        self.threads.insert(id, child);
        self.wake(id);
        self.return_from_clone(id, flags)
    }

    /// Stores the id of a new thread, which only its own process can do.
    pub(super) fn greet_child(&mut self) {
        if let address @ 1.. = core::mem::take(&mut self.thread().store_id) {
            let _ = memory::put_half(address, self.current);
        }
    }

    pub(super) fn exit_thread(&mut self, code: u64) -> Answer {
        let (process, address) = (self.process_id(), self.thread().clear_id);
        if self.threads_of(process).len() == 1 {
            return self.exit_process((code as u32 & 255) << 8);
        }
        if memory::put_half(address, 0).is_ok() {
            self.wake_futex(address, 1, ANY_BITS, false);
        }
        self.remove_thread(self.current);
        Err(NO_RESULT)
    }

    pub(super) fn threads_of(&self, process: Id) -> Vec<Id> {
        self.threads.iter().filter(|(_, thread)| thread.process == process).map(|(id, _)| *id).collect()
    }

    pub(super) fn arch_prctl(&mut self, what: u64, value: u64) -> Answer {
        const SET_FS: i32 = 0x1002;
        const GET_FS: i32 = 0x1003;
        let pointer = &mut self.thread().context.thread_pointer;
        match int(what) {
            SET_FS if value >= END_OF_GUEST => return Err(EPERM),
            SET_FS => *pointer = value,
            GET_FS => memory::put_words(value, [*pointer])?,
            _ => return Err(EINVAL),
        }
        Ok(0)
    }

    pub(super) fn prctl(&mut self, what: u64, value: u64) -> Answer {
        const SET_NAME: i32 = 15;
        const GET_NAME: i32 = 16;
        let name = &mut self.thread().name;
        match int(what) {
            SET_NAME => *name = memory::text(value, 16).or_else(|_| memory::read(value, 15))?,
            GET_NAME => memory::write(value, &[name, &[0; 16][..]].concat()[..16])?,
            _ => return Err(EINVAL),
        }
        Ok(0)
    }

    /// The threads that wait at an address, in their order, each with its process.
    fn waiters(&self, address: u64, bits: u32) -> Vec<(Id, Id)> {
        self.scheduler.waits.on_futex(address, bits).map(|id| (id, self.threads[&id].process)).collect()
    }

    /// A futex that is not private may be in memory that processes share. Waiters at the same address of other processes therefore
    /// wake up too, which is allowed at any time.
    fn wake_futex(&mut self, address: u64, most: u32, bits: u32, is_shared: bool) -> u64 {
        let (own, mut count) = (self.process_id(), 0);
        for (id, process) in self.waiters(address, bits) {
            if if process == own { count < most } else { is_shared } {
                count += u32::from(process == own);
                self.change_wait(id, |call| (call.waited_for, call.result) = (None, Some(Ok(0))));
                self.wake(id);
            }
        }
        count.into()
    }

    fn change_wait(&mut self, id: Id, change: impl FnOnce(&mut Call)) {
        let call = self.threads.get_mut(id).and_then(|thread| thread.call.as_mut()).expect("the thread does not wait");
        self.scheduler.waits.remove(id, call);
        change(call);
        self.scheduler.waits.add(id, call);
    }

    pub(super) fn futex(
        &mut self,
        address: u64,
        operation: u64,
        value: u32,
        timeout: u64,
        other: u64,
        bits: u32,
    ) -> Answer {
        const WAIT: u64 = 0;
        const WAKE: u64 = 1;
        const REQUEUE: u64 = 3;
        const CMP_REQUEUE: u64 = 4;
        const WAIT_BITSET: u64 = 9;
        const WAKE_BITSET: u64 = 10;
        let (command, is_shared, clock) = (operation & 127, operation & 128 == 0, u64::from(operation & 256 == 0));
        match command {
            WAIT => self.wait_on_futex(address, value, ANY_BITS, Self::after(timeout)?),
            WAIT_BITSET => self.wait_on_futex(address, value, bits, Self::at(clock, timeout)?),
            WAKE => Ok(self.wake_futex(address, value, ANY_BITS, is_shared)),
            WAKE_BITSET => Ok(self.wake_futex(address, value, bits, is_shared)),
            CMP_REQUEUE if memory::half(address)? != bits => Err(EAGAIN),
            REQUEUE | CMP_REQUEUE => {
                let (mut count, own) = (self.wake_futex(address, value, ANY_BITS, is_shared), self.process_id());
                let rest = self.waiters(address, ANY_BITS).into_iter().filter(|(.., process)| *process == own);
                for (id, _) in rest.take(timeout as u32 as usize) {
                    self.change_wait(id, |call| {
                        if let Some(Wait::Futex { address, .. }) = &mut call.waited_for {
                            (*address, count) = (other, count + 1);
                        }
                    });
                }
                Ok(count)
            }
            _ => self.unsupported(format_args!("futex with operation {command}"), ENOSYS),
        }
    }

    fn wait_on_futex(&mut self, address: u64, value: u32, bits: u32, deadline: u64) -> Answer {
        if let Some(wait) = self.call.waited_for.take() {
            return if self.has_expired(deadline) { Err(ETIMEDOUT) } else { self.block(wait, deadline) };
        }
        if memory::half(address)? != value {
            return Err(EAGAIN);
        }
        self.scheduler.futex_order += 1;
        self.block(Wait::Futex { address, bits, order: self.scheduler.futex_order }, deadline)
    }
}
