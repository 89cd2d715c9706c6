//! The delivery of signals: interrupted calls, faults, and the frames of handlers.

use super::signals::UNBLOCKABLE;
use crate::kernel::prelude::*;

/// The words of Linux's `ucontext_t`, and the positions of its parts.
const CONTEXT_WORDS: usize = 38;
const REGISTERS: usize = 5;
const VECTORS: usize = 28;
const MASK: usize = 37;
/// The bytes in the `xsave` format that describe the frame itself.
const DESCRIPTION: Range<usize> = 464..512;

fn is_inside((start, size): (u64, u64), address: u64) -> bool {
    address.wrapping_sub(start) < size
}

impl Kernel {
    pub(crate) fn set_signal_stack(&mut self, new: Ptr<sigaltstack>, old: Ptr<sigaltstack>) -> Answer<()> {
        let thread = self.thread();
        let ((start, size), is_on_it) =
            (thread.signal_stack, is_inside(thread.signal_stack, thread.context.registers[RSP]));
        if let Some(sigaltstack { ss_sp, ss_flags, ss_size }) = new.optional()? {
            require(!is_on_it, EPERM)?;
            thread.signal_stack = match ss_flags as u32 {
                SS_DISABLE => (0, 0),
                0 | SS_ONSTACK => require(ss_size >= MINSIGSTKSZ.into(), ENOMEM).map(|()| (ss_sp as u64, ss_size))?,
                flags => return self.unsupported(format_args!("sigaltstack with flags {flags:#x}"), EINVAL),
            };
        }

        let flags = when(size == 0, SS_DISABLE) | when(is_on_it, SS_ONSTACK);
        if old.is_null() {
            Ok(())
        } else {
            old.update(|old| (old.ss_sp, old.ss_flags, old.ss_size) = (start as _, flags as i32, size))
        }
    }

    /// The result of a call that would wait while a signal is deliverable.
    pub(crate) fn interrupt(&mut self) -> Answer {
        let signal = self.deliverable(self.current).expect("no signal interrupts the call");
        let (deadline, [_, second, _, fourth, ..]) = (self.call.deadline.unwrap_or(NEVER), self.call.arguments);
        let left = timespec::of(deadline.saturating_sub(clock::now()));
        match self.call.number {
            _ if self.call.done > 0 => return Ok(self.call.done),
            __NR_nanosleep => Ptr::new(second).write_optional(left)?,
            __NR_clock_nanosleep if second as u32 & TIMER_ABSTIME == 0 => Ptr::new(fourth).write_optional(left)?,
            __NR_clock_nanosleep | __NR_pause | __NR_rt_sigsuspend | __NR_rt_sigtimedwait | __NR_poll | __NR_ppoll
            | __NR_select | __NR_pselect6 | __NR_epoll_wait | __NR_epoll_pwait | __NR_epoll_pwait2 => {}
            _ if deadline == NEVER && self.action(self.process_id(), signal).has(SA_RESTART) => {
                // The instruction `syscall` has two bytes, and its number is still in its register.
                self.thread().context.registers[RIP] -= 2;
                return Err(NO_RESULT);
            }
            _ => {}
        }
        Err(EINTR)
    }

    /// Handles the signals of a thread that is about to go on. It may end.
    pub(crate) fn take_signals(&mut self) {
        while self.current != 0 {
            if let Some(signal) = self.deliverable(self.current) {
                let info = self.take_pending(bit(signal)).expect("a deliverable signal is pending");
                self.deliver(info, [0; 5]);
            } else if let Some(mask) = self.thread().saved_mask.take() {
                self.thread().mask = mask;
            } else {
                return;
            }
        }
    }

    pub(crate) fn fault(&mut self, info: SignalInfo, details: [u64; 5]) {
        if info.signal == SIGSEGV && self.hide_cpu(&info) {
            return;
        }

        let at = self.thread().context.registers[RIP];
        if info.signal == SIGSEGV
            && info.code == SI_KERNEL as i32
            && let Ok(code @ ([0x0f, 0x31, _] | [0x0f, 0x01, 0xf9])) = Ptr::<[u8; 3]>::new(at).read()
        {
            // `rdtsc` and `rdtscp` count nanoseconds.
            let (registers, counter) = (&mut self.thread().context.registers, clock::now() + clock::UPTIME);
            (registers[RAX], registers[RDX], registers[RIP]) = (counter & 0xffff_ffff, counter >> 32, at + 2);
            if code[1] == 0x01 {
                (registers[RCX], registers[RIP]) = (0, at + 3);
            }
            return self.charge_counter();
        }

        if self.thread().mask & bit(info.signal) != 0 {
            self.process().actions.remove(&info.signal);
        }
        self.deliver(info, details);
    }

    fn deliver(&mut self, info: SignalInfo, details: [u64; 5]) {
        let action = self.action(self.process_id(), info.signal);
        if action.has(SA_RESETHAND) {
            self.process().actions.remove(&info.signal);
        }
        if action.handler <= Action::IGNORE {
            let _ = self.exit_process(info.signal);
        } else if self.enter_handler(action, info, details).is_err() {
            let _ = self.exit_process(SIGSEGV);
        }
    }

    /// Builds the frame that Linux would build.
    fn enter_handler(&mut self, action: Action, info: SignalInfo, details: [u64; 5]) -> Answer<()> {
        const RED_ZONE: u64 = 128;
        const DIRECTION_FLAG: u64 = 0x400;
        let thread = self.thread();
        let (stack, registers) = (thread.signal_stack, &mut thread.context.registers);
        let switches = action.has(SA_ONSTACK) && stack.1 > 0 && !is_inside(stack, registers[RSP]);
        let top = if switches { stack.0.wrapping_add(stack.1) } else { registers[RSP].wrapping_sub(RED_ZONE) };
        let vectors = top.wrapping_sub(thread.context.vectors.len() as u64) & !63;
        let context = Ptr::new(vectors.wrapping_sub((8 * CONTEXT_WORDS + size_of::<SignalInfo>()) as u64) & !15);

        let mut words = [0; CONTEXT_WORDS];
        (words[2], words[4]) = stack;
        words[REGISTERS..VECTORS].copy_from_slice(&[&registers[..], &details].concat());
        (words[VECTORS], words[MASK]) = (vectors, thread.saved_mask.take().unwrap_or(thread.mask));
        memory::write(vectors, &thread.context.vectors)?;
        context.write(words)?;
        context.at(1).cast().write(info)?;
        Ptr::new(context.0 - 8).write(action.restorer)?;

        (registers[RSP], registers[RIP], registers[RAX]) = (context.0 - 8, action.handler, 0);
        (registers[RDI], registers[RSI], registers[RDX]) = (info.signal.into(), context.at(1).0, context.0);
        registers[FLAGS] &= !DIRECTION_FLAG;
        thread.mask |= (action.mask | if action.has(SA_NODEFER) { 0 } else { bit(info.signal) }) & !UNBLOCKABLE;
        Ok(())
    }

    pub(crate) fn return_from_handler(&mut self) -> Answer {
        let thread = self.thread();
        let restored = Ptr::<[u64; CONTEXT_WORDS]>::new(thread.context.registers[RSP]).read().and_then(|words| {
            let mut vectors = memory::read(words[VECTORS], thread.context.vectors.len() as u64)?;
            vectors[DESCRIPTION].copy_from_slice(&thread.context.vectors[DESCRIPTION]);
            thread.context.registers.copy_from_slice(&words[REGISTERS..=REGISTERS + FLAGS]);
            (thread.context.vectors, thread.mask) = (vectors, words[MASK] & !UNBLOCKABLE);
            Ok(())
        });
        if restored.is_ok() { Err(NO_RESULT) } else { self.exit_process(SIGSEGV) }
    }
}
