//! Decides which thread runs, and what a call costs in simulated time.

use super::Kernel;
use super::state::{BLOCKED, Call, Id, NO_RESULT, Random, Wait, mix};
use super::waits::Waits;
use crate::abi::{Answer, Errno, RAX};
use crate::numbers::Sys;
use crate::protocol::NEVER;
use crate::real::clock;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// Simulated nanoseconds. Computing costs nothing.
const CALL_COST: u64 = 1000;
/// How far a guest runs ahead of its world.
const SLICE: u64 = 200_000;
const SWITCH_ONE_IN: u64 = 16;
/// The cost of a call doubles after this many in which the guest never waited, so that a busy loop gets through its time.
const BUSY_CALLS: u64 = 100_000;
/// The same for reads of the clock by one thread, with no other call between them.
const BUSY_READS: u64 = 32;
const MOST_DOUBLINGS: u64 = 10;

#[derive(Default)]
pub(super) struct Scheduler {
    pub(super) choices: Random,
    ready: Vec<Id>,
    pub(super) waits: Waits,
    /// No alarm and no `timerfd` expires before this time.
    pub(super) next_timer: u64,
    horizon: u64,
    busy_calls: u64,
    pub(super) futex_order: u64,
    /// Of all calls.
    pub(super) hash: u64,
    pub(super) prints_calls: bool,
}

/// How much memory a program allocates depends on the length of its paths and variables. These calls therefore take no time, draw
/// nothing and stay out of the hash.
fn is_free(call: Sys) -> bool {
    matches!(call, Sys::mmap | Sys::munmap | Sys::mremap | Sys::mprotect | Sys::madvise | Sys::brk)
}

impl Kernel {
    /// Makes the current call wait. `deadline` counts at its first attempt.
    pub(super) fn block<T>(&mut self, wait: Wait, deadline: u64) -> Answer<T> {
        self.call.deadline.get_or_insert(deadline);
        self.call.waited_for = Some(wait);
        Err(BLOCKED)
    }

    /// Whether the deadline of the current call has passed. `deadline` counts at its first attempt.
    pub(super) fn has_expired(&self, deadline: u64) -> bool {
        self.call.deadline.unwrap_or(deadline) <= clock::now()
    }

    /// Returns `result` after a wait.
    pub(super) fn finish_after(&mut self, wait: Wait, deadline: u64, result: Answer) -> Answer {
        (self.call.result, self.call.deadline) = (Some(result), None);
        self.block(wait, deadline)
    }

    /// Returns 0 after a pause that grows, because a loop around a call that has nothing to do would take long to get anywhere.
    pub(super) fn back_off(&mut self) -> Answer {
        let pause = 20_000 << (2 * self.thread().idle_calls).min(6);
        self.thread().idle_calls += 1;
        self.finish_after(Wait::BackOff, clock::now() + pause, Ok(0))
    }

    pub(super) fn wake(&mut self, id: Id) {
        if self.threads.get_mut(id).is_some_and(|thread| core::mem::take(&mut thread.is_blocked)) {
            self.scheduler.ready.push(id);
        }
    }

    pub(super) fn remove_thread(&mut self, id: Id) {
        if let Some(call) = self.threads.remove(id).and_then(|thread| thread.call) {
            self.scheduler.waits.remove(id, &call);
        }
        self.scheduler.ready.retain(|other| *other != id);
        if self.current == id {
            self.current = 0;
        }
    }

    /// Whether another thread could run now, or after a wait with a deadline.
    pub(super) fn has_other_work(&self) -> bool {
        !self.scheduler.ready.is_empty() || self.scheduler.waits.next_deadline() != NEVER
    }

    pub(super) fn yield_thread(&mut self) {
        self.scheduler.ready.push(core::mem::take(&mut self.current));
    }

    /// Tries a call of the current thread.
    pub(super) fn attempt(&mut self, call: Call) {
        let (id, sys, is_first) = (self.current, Sys::from_number(call.number), call.deadline.is_none());
        self.call = call;
        if is_first && !sys.is_some_and(is_free) {
            self.charge(sys);
        }
        let mut result = self.call.result.take().unwrap_or_else(|| self.answer(sys));
        if self.confirm_disk_work() && !matches!(result, Err(BLOCKED | NO_RESULT)) && !sys.is_some_and(is_free) {
            result = self.finish_after(Wait::Disk, NEVER, result);
        }
        if result == Err(BLOCKED) {
            if self.call.waited_for.as_ref().is_some_and(Wait::is_interruptible) && self.deliverable(id).is_some() {
                result = self.interrupt(sys);
            } else {
                return self.suspend();
            }
        }
        let value = result.unwrap_or_else(|Errno(errno)| u64::from(errno).wrapping_neg());
        if result != Err(NO_RESULT) {
            self.thread().context.registers[RAX] = value;
        }
        if self.scheduler.prints_calls {
            self.print_call(id, sys, result);
        }
        if !sys.is_some_and(is_free) {
            // A listing may show the folder of an earlier run.
            let value = if sys == Some(Sys::getdents64) { 0 } else { value };
            self.scheduler.hash =
                [self.call.number, id.into(), value, clock::now()].into_iter().fold(self.scheduler.hash, mix);
            clock::allow_reads(self.scheduler.choices.draw() % 128);
            if is_first {
                self.maybe_switch();
            }
        }
    }

    fn charge(&mut self, call: Option<Sys>) {
        let reads_clock = matches!(call, Some(Sys::clock_gettime | Sys::gettimeofday | Sys::time));
        let thread = self.thread();
        thread.silent_ticks = 0;
        thread.clock_reads = if reads_clock { thread.clock_reads + 1 } else { 0 };
        let doublings = (thread.clock_reads / BUSY_READS).max(self.scheduler.busy_calls / BUSY_CALLS);
        self.scheduler.busy_calls += 1;
        clock::advance(CALL_COST << doublings.min(MOST_DOUBLINGS));
    }

    /// `rdtsc` counts as a read of the clock.
    pub(super) fn charge_counter(&mut self) {
        self.charge(Some(Sys::clock_gettime));
        self.maybe_switch();
    }

    fn maybe_switch(&mut self) {
        let is_due =
            self.scheduler.choices.draw().is_multiple_of(SWITCH_ONE_IN) || clock::now() >= self.scheduler.horizon;
        if is_due && self.current != 0 && self.deliverable(self.current).is_none() {
            self.yield_thread();
        }
    }

    fn suspend(&mut self) {
        let call = core::mem::take(&mut self.call);
        self.scheduler.waits.add(self.current, &call);
        let thread = self.thread();
        if call.waited_for != Some(Wait::BackOff) {
            thread.idle_calls = 0;
        }
        (thread.call, thread.is_blocked) = (Some(call), true);
        self.current = 0;
    }

    fn print_call(&mut self, thread: Id, call: Option<Sys>, result: Answer) {
        let [a, b, c, ..] = self.call.arguments;
        let path = match call {
            Some(Sys::openat | Sys::newfstatat | Sys::statx) => b,
            Some(Sys::open | Sys::stat | Sys::lstat | Sys::access | Sys::readlink) => a,
            _ => 0,
        };
        let path = crate::real::memory::text(path, 4096).unwrap_or_default();
        let (now, path) = (clock::now(), String::from_utf8_lossy(&path));
        let name = call.map_or_else(|| format!("{}", self.call.number), |call| format!("{call:?}"));
        self.output(format!("{now} {thread} {name}({a:#x}, {b:#x}, {c:#x}) = {result:?} {path}\n").into_bytes());
    }

    /// Wakes the threads whose wait has ended.
    fn scan(&mut self) {
        if clock::now() >= self.scheduler.next_timer {
            self.scheduler.next_timer = self.fire_timers();
        }
        while let Some(id) = self.scheduler.waits.pop_expired(clock::now()) {
            self.wake(id);
        }
        while let Some(object) = self.objects.pop_changed() {
            let is_ready = |(_, events): &(Id, u32)| self.objects.readiness(object) & events != 0;
            for (id, _) in self.scheduler.waits.on_object(object).filter(is_ready).collect::<Vec<_>>() {
                self.wake(id);
            }
        }
    }

    /// Wakes the threads that wait for exactly this.
    pub(super) fn wake_all(&mut self, wait: &Wait) {
        let waits = |call: &Call| call.waited_for.as_ref() == Some(wait);
        let waiting = self.threads.iter().filter(|(_, thread)| thread.call.as_ref().is_some_and(waits));
        waiting.map(|(id, _)| *id).collect::<Vec<_>>().into_iter().for_each(|id| self.wake(id));
    }

    /// Chooses the next thread, and meets the world until there is one.
    pub(super) fn pick(&mut self) {
        loop {
            self.scan();
            let is_idle = self.scheduler.ready.is_empty();
            if !is_idle && clock::now() < self.scheduler.horizon {
                break;
            }
            if is_idle {
                self.scheduler.busy_calls = 0;
            }
            let next_timer = self.scheduler.next_timer.min(self.scheduler.waits.next_deadline());
            self.meet_world(if is_idle { next_timer } else { clock::now() });
            self.scheduler.horizon = clock::now() + SLICE;
        }
        let at = self.scheduler.choices.draw() % self.scheduler.ready.len() as u64;
        self.current = self.scheduler.ready.swap_remove(at as usize);
    }
}
