//! Signals: who gets them, and the frames of their handlers.

use super::Kernel;
use super::state::{Action, Id, NO_RESULT, Wait};
use super::time::split;
use crate::abi::{
    Answer, EAGAIN, EINTR, EINVAL, ENOMEM, EPERM, ESRCH, FLAGS, RAX, RCX, RDI, RDX, RIP, RSI, RSP, SA_NODEFER,
    SA_ONSTACK, SA_RESETHAND, SA_RESTART, SIGCHLD, SIGCONT, SIGKILL, SIGSEGV, SIGSTOP, SIGTTOU, SIGURG, SIGWINCH, USER,
    int,
};
use crate::numbers::Sys;
use crate::protocol::NEVER;
use crate::real::{clock, memory};
use alloc::vec::Vec;

const DEFAULT: u64 = 0;
const IGNORE: u64 = 1;
const UNBLOCKABLE: u64 = bit(SIGKILL) | bit(SIGSTOP);
/// `si_code` for `kill`, `tgkill` and a general protection fault.
const FROM_USER: u64 = 0;
const FROM_THREAD: u64 = -6_i32 as u32 as u64;
const FROM_KERNEL: u64 = 0x80;
/// The words of Linux's `ucontext_t`, and the positions of its parts.
const CONTEXT_WORDS: usize = 38;
const REGISTERS: usize = 5;
const VECTORS: usize = 28;
const MASK: usize = 37;
/// The bytes in the `xsave` format that describe the frame itself.
const DESCRIPTION: core::ops::Range<usize> = 464..512;

const fn bit(signal: u8) -> u64 {
    1 << (signal - 1)
}

fn number(signal: u64) -> Answer<u8> {
    u8::try_from(int(signal)).ok().filter(|signal| *signal <= 64).ok_or(EINVAL)
}

fn is_inside((start, size): (u64, u64), address: u64) -> bool {
    address.wrapping_sub(start) < size
}

impl Kernel {
    fn action(&self, process: Id, signal: u8) -> Action {
        self.processes[&process].actions.get(&signal).copied().unwrap_or_default()
    }

    /// Job control is not simulated, so its signals do nothing by default.
    fn is_ignored(&self, process: Id, signal: u8) -> bool {
        match self.action(process, signal).handler {
            DEFAULT => matches!(signal, SIGCHLD | SIGCONT..=SIGTTOU | SIGURG | SIGWINCH),
            handler => handler == IGNORE,
        }
    }

    /// The next signal that the thread would handle or die of.
    pub(super) fn deliverable(&self, id: Id) -> Option<u8> {
        let thread = &self.threads[&id];
        let pending = thread.pending.keys().chain(self.processes[&thread.process].pending.keys());
        pending.copied().find(|signal| thread.mask & bit(*signal) == 0 && !self.is_ignored(thread.process, *signal))
    }

    /// Returns whether the thread takes the signal.
    fn offer(&mut self, id: Id, signal: u8) -> bool {
        let thread = &self.threads[&id];
        let wait = thread.call.as_ref().and_then(|call| call.waited_for.as_ref());
        let takes = thread.mask & bit(signal) == 0;
        if wait.is_some_and(|wait| *wait == Wait::Change || takes && wait.is_interruptible()) {
            self.wake(id);
        }
        takes
    }

    pub(super) fn signal_process(&mut self, id: Id, signal: u8, mut info: [u64; 4]) {
        let threads = self.threads_of(id);
        let is_blocked = threads.iter().all(|thread| self.threads[thread].mask & bit(signal) != 0);
        if threads.is_empty() || self.is_ignored(id, signal) && !is_blocked {
            return;
        }
        info[0] = signal.into();
        self.processes.entry(id).and_modify(|process| _ = process.pending.insert(signal, info));
        let _ = threads.into_iter().any(|thread| self.offer(thread, signal));
    }

    pub(super) fn signal_thread(&mut self, id: Id, signal: u8) {
        let (thread, sender) = (&self.threads[&id], self.process_id());
        if thread.mask & bit(signal) != 0 || !self.is_ignored(thread.process, signal) {
            let info = [signal.into(), FROM_THREAD, u64::from(sender) | USER << 32, 0];
            self.threads.get_mut(id).into_iter().for_each(|thread| _ = thread.pending.insert(signal, info));
            self.offer(id, signal);
        }
    }

    /// Sends a signal from the world.
    pub(super) fn signal_all(&mut self, signal: u8) {
        for id in self.processes.keys().copied().filter(|_| (1..=64).contains(&signal)).collect::<Vec<_>>() {
            self.signal_process(id, signal, [0, FROM_USER, 1, 0]);
        }
    }

    pub(super) fn kill(&mut self, whom: i32, signal: u64) -> Answer {
        let (signal, own) = (number(signal)?, self.process_id());
        if signal == SIGSTOP {
            return self.unsupported(format_args!("kill with SIGSTOP"), EPERM);
        }
        let group = if whom == 0 { self.process().group } else { whom.unsigned_abs() };
        let targets = self.processes.iter().filter(|(id, process)| match whom {
            1.. => **id == group,
            -1 => **id != own,
            _ => process.group == group,
        });
        let targets: Vec<Id> = targets.map(|(id, _)| *id).collect();
        for id in targets.iter().filter(|_| signal != 0) {
            self.signal_process(*id, signal, [0, FROM_USER, u64::from(own) | USER << 32, 0]);
        }
        if targets.is_empty() { Err(ESRCH) } else { Ok(0) }
    }

    pub(super) fn kill_thread(&mut self, id: u64, signal: u64) -> Answer {
        match number(signal)? {
            _ if self.threads.get(id as Id).is_none() => return Err(ESRCH),
            0 => {}
            signal => self.signal_thread(id as Id, signal),
        }
        Ok(0)
    }

    pub(super) fn set_action(&mut self, signal: u64, new: u64, old: u64) -> Answer {
        let (signal, new, process) = (number(signal)?, memory::optional_words(new)?, self.process_id());
        if signal == 0 || new.is_some() && bit(signal) & UNBLOCKABLE != 0 {
            return Err(EINVAL);
        }
        let before = self.action(process, signal);
        if let Some([handler, flags, restorer, mask]) = new {
            self.process().actions.insert(signal, Action { handler, flags, restorer, mask });
            if self.is_ignored(process, signal) {
                self.take_pending(signal);
            }
        }
        memory::put_optional_words(old, [before.handler, before.flags, before.restorer, before.mask]).map(|()| 0)
    }

    pub(super) fn set_mask(&mut self, how: u64, new: u64, old: u64) -> Answer {
        let before = self.thread().mask;
        if let Some([set]) = memory::optional_words(new)? {
            self.thread().mask =
                [before | set, before & !set, set].get(int(how) as usize).ok_or(EINVAL)? & !UNBLOCKABLE;
        }
        memory::put_optional_words(old, [before]).map(|()| 0)
    }

    /// Sets the mask for the current call alone.
    pub(super) fn use_mask(&mut self, address: u64) -> Answer<()> {
        if let Some([mask]) = memory::optional_words(address)? {
            let thread = self.thread();
            thread.saved_mask.get_or_insert(thread.mask);
            thread.mask = mask & !UNBLOCKABLE;
        }
        Ok(())
    }

    fn pending_set(&self) -> u64 {
        let pending =
            self.threads[&self.current].pending.keys().chain(self.processes[&self.process_id()].pending.keys());
        pending.fold(0, |set, signal| set | bit(*signal))
    }

    fn take_pending(&mut self, signal: u8) -> Option<[u64; 16]> {
        let head = self.thread().pending.remove(&signal).or_else(|| self.process().pending.remove(&signal))?;
        Some(core::array::from_fn(|at| head.get(at).copied().unwrap_or(0)))
    }

    pub(super) fn report_pending(&self, to: u64) -> Answer {
        memory::put_words(to, [self.pending_set()]).map(|()| 0)
    }

    pub(super) fn await_signal(&mut self, set: u64, to: u64, timeout: u64) -> Answer {
        let ([set], deadline) = (memory::words(set)?, Self::after(timeout)?);
        let signal = (self.pending_set() & set).trailing_zeros() as u8 + 1;
        match self.take_pending(signal) {
            Some(info) => memory::put_optional_words(to, info).map(|()| signal.into()),
            None if self.has_expired(deadline) => Err(EAGAIN),
            None => self.block(Wait::Change, deadline),
        }
    }

    pub(super) fn set_signal_stack(&mut self, new: u64, old: u64) -> Answer {
        const ON_STACK: u64 = 1;
        const DISABLE: u64 = 2;
        let thread = self.thread();
        let (before, is_on_it) = (thread.signal_stack, is_inside(thread.signal_stack, thread.context.registers[RSP]));
        match memory::optional_words(new)? {
            None => {}
            Some(_) if is_on_it => return Err(EPERM),
            Some([_, flags, _]) if flags & DISABLE != 0 => thread.signal_stack = (0, 0),
            Some([_, _, ..2048]) => return Err(ENOMEM),
            Some([start, _, size]) => thread.signal_stack = (start, size),
        }
        let flags = if before.1 == 0 { DISABLE } else { u64::from(is_on_it) * ON_STACK };
        memory::put_optional_words(old, [before.0, flags, before.1]).map(|()| 0)
    }

    /// The result of a call that would wait while a signal is deliverable.
    pub(super) fn interrupt(&mut self, call: Option<Sys>) -> Answer {
        let signal = self.deliverable(self.current).expect("no signal interrupts the call");
        let (deadline, [_, b, _, d, ..]) = (self.call.deadline.unwrap_or(NEVER), self.call.arguments);
        let left = split(deadline.saturating_sub(clock::now()), 1);
        match call {
            _ if self.call.done > 0 => return Ok(self.call.done),
            Some(Sys::nanosleep) => memory::put_optional_words(b, left)?,
            Some(Sys::clock_nanosleep) if b & 1 == 0 => memory::put_optional_words(d, left)?,
            Some(
                Sys::clock_nanosleep
                | Sys::pause
                | Sys::rt_sigsuspend
                | Sys::rt_sigtimedwait
                | Sys::poll
                | Sys::ppoll
                | Sys::select
                | Sys::pselect6
                | Sys::epoll_wait
                | Sys::epoll_pwait
                | Sys::epoll_pwait2,
            ) => {}
            _ if deadline == NEVER && self.action(self.process_id(), signal).flags & SA_RESTART != 0 => {
                // The instruction `syscall` has two bytes, and its number is still in its register.
                self.thread().context.registers[RIP] -= 2;
                return Err(NO_RESULT);
            }
            _ => {}
        }
        Err(EINTR)
    }

    /// Handles the signals of a thread that is about to go on. It may end.
    pub(super) fn take_signals(&mut self) {
        while self.current != 0 {
            if let Some(signal) = self.deliverable(self.current) {
                let info = self.take_pending(signal).expect("a deliverable signal is pending");
                self.deliver(info, [0; 5]);
            } else if let Some(mask) = self.thread().saved_mask.take() {
                self.thread().mask = mask;
            } else {
                return;
            }
        }
    }

    pub(super) fn fault(&mut self, info: [u64; 16], details: [u64; 5]) {
        let (signal, at) = (info[0] as u8, self.thread().context.registers[RIP]);
        if signal == SIGSEGV && u64::from(info[1] as u32) == FROM_KERNEL {
            let length = match memory::read(at, 3).as_deref() {
                Ok([0x0f, 0x31, _]) => 2,
                Ok([0x0f, 0x01, 0xf9]) => 3,
                _ => 0,
            };
            if length > 0 {
                // `rdtsc` and `rdtscp` count nanoseconds.
                let (registers, counter) = (&mut self.thread().context.registers, clock::now() + clock::UPTIME);
                (registers[RAX], registers[RDX], registers[RIP]) = (counter & 0xffff_ffff, counter >> 32, at + length);
                if length == 3 {
                    registers[RCX] = 0;
                }
                return self.charge_counter();
            }
        }
        if self.thread().mask & bit(signal) != 0 {
            self.process().actions.remove(&signal);
        }
        self.deliver(info, details);
    }

    fn deliver(&mut self, info: [u64; 16], details: [u64; 5]) {
        let signal = info[0] as u8;
        let action = self.action(self.process_id(), signal);
        if action.flags & SA_RESETHAND != 0 {
            self.process().actions.remove(&signal);
        }
        if action.handler <= IGNORE {
            let _ = self.exit_process(signal.into());
        } else if self.enter_handler(action, info, details).is_err() {
            let _ = self.exit_process(SIGSEGV.into());
        }
    }

    /// Builds the frame that Linux would build.
    fn enter_handler(&mut self, action: Action, info: [u64; 16], details: [u64; 5]) -> Answer<()> {
        const RED_ZONE: u64 = 128;
        const DIRECTION_FLAG: u64 = 0x400;
        let (thread, signal) = (self.thread(), info[0] as u8);
        let (stack, registers) = (thread.signal_stack, &mut thread.context.registers);
        let switches = action.flags & SA_ONSTACK != 0 && stack.1 > 0 && !is_inside(stack, registers[RSP]);
        let top = if switches { stack.0.wrapping_add(stack.1) } else { registers[RSP].wrapping_sub(RED_ZONE) };
        let vectors = top.wrapping_sub(thread.context.vectors.len() as u64) & !63;
        let context = vectors.wrapping_sub(8 * (CONTEXT_WORDS + info.len()) as u64) & !15;
        let mut words = [0; CONTEXT_WORDS];
        (words[2], words[4]) = stack;
        words[REGISTERS..VECTORS].copy_from_slice(&[&registers[..], &details].concat());
        (words[VECTORS], words[MASK]) = (vectors, thread.saved_mask.take().unwrap_or(thread.mask));
        memory::write(vectors, &thread.context.vectors)?;
        memory::put_words(context, words)?;
        memory::put_words(context + 8 * CONTEXT_WORDS as u64, info)?;
        memory::put_words(context - 8, [action.restorer])?;
        (registers[RSP], registers[RIP], registers[RAX]) = (context - 8, action.handler, 0);
        (registers[RDI], registers[RSI], registers[RDX]) = (signal.into(), context + 8 * CONTEXT_WORDS as u64, context);
        registers[FLAGS] &= !DIRECTION_FLAG;
        thread.mask |= (action.mask | if action.flags & SA_NODEFER == 0 { bit(signal) } else { 0 }) & !UNBLOCKABLE;
        Ok(())
    }

    pub(super) fn return_from_handler(&mut self) -> Answer {
        let thread = self.thread();
        let restored = memory::words::<CONTEXT_WORDS>(thread.context.registers[RSP]).and_then(|words| {
            let mut vectors = memory::read(words[VECTORS], thread.context.vectors.len() as u64)?;
            vectors[DESCRIPTION].copy_from_slice(&thread.context.vectors[DESCRIPTION]);
            thread.context.registers.copy_from_slice(&words[REGISTERS..=REGISTERS + FLAGS]);
            (thread.context.vectors, thread.mask) = (vectors, words[MASK] & !UNBLOCKABLE);
            Ok(())
        });
        if restored.is_ok() { Err(NO_RESULT) } else { self.exit_process(SIGSEGV.into()) }
    }
}
