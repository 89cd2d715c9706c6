//! The kernel that a guest sees. All of its processes share this one value.
//!
//! A call never waits inside a function. It returns [`state::BLOCKED`], and is tried again when its thread wakes up.

mod boot;
mod by_id;
mod calls;
mod descriptors;
mod exec;
mod files;
mod identity;
mod locks;
mod mappings;
mod names;
mod objects;
mod poll;
mod processes;
mod random_device;
mod schedule;
mod shortcuts;
mod signals;
mod sockets;
mod state;
mod streams;
mod thaw;
mod threads;
mod time;
mod transfer;
mod tree;
mod waits;
mod watchdog;
mod world;

use crate::abi::{Answer, Errno, RAX, RIP};
use crate::protocol::Ending;
use crate::real::{Context, Next, System, Trap};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use state::{Call, Id, Process, Random, Thread};

#[derive(Default)]
pub(crate) struct Kernel {
    processes: BTreeMap<Id, Process>,
    threads: by_id::ById<Thread>,
    /// The last id of a process or thread. Ids are not reused.
    last_id: Id,
    /// The thread that runs, or 0.
    current: Id,
    /// The call that is being answered.
    call: Call,
    /// A process that has no real process yet.
    unborn: Option<Id>,
    scheduler: schedule::Scheduler,
    objects: objects::Objects,
    tree: tree::Tree,
    locks: Vec<locks::Lock>,
    link: world::Link,
    watchdog: watchdog::Watchdog,
    /// The source of the guest's own random numbers.
    entropy: Random,
    host_name: Vec<u8>,
    address: u32,
    hardware: u64,
}

impl Kernel {
    fn thread(&mut self) -> &mut Thread {
        self.threads.get_mut(self.current).expect("no thread runs")
    }

    fn process_id(&self) -> Id {
        self.threads[&self.current].process
    }

    fn process(&mut self) -> &mut Process {
        self.processes.get_mut(&self.process_id()).expect("a thread has no process")
    }
}

impl System for Kernel {
    const FIRST_PROCESS: u32 = state::FIRST_PROCESS;
    const TICK: u64 = 1_000_000 / watchdog::TICKS_PER_SECOND;

    fn boot(context: Context, hardware: u64) -> Self {
        let mut kernel = Kernel { hardware, ..Kernel::default() };
        kernel.set_up(context);
        kernel
    }

    fn context(&mut self) -> &mut Context {
        &mut self.thread().context
    }

    fn frozen(&mut self, result: Answer<()>) -> ! {
        self.end(Ending::Frozen { errno: result.map_or_else(|Errno(errno)| errno, |()| 0) })
    }

    fn thawed(&mut self) {
        self.move_in();
    }

    fn trapped(&mut self, trap: Trap) {
        match trap {
            Trap::Call | Trap::DirectCall => {
                let registers = self.context().registers;
                if matches!(trap, Trap::Call) {
                    self.process().shortcuts.add(registers[RIP], registers[RAX]);
                }
                self.attempt(Call::new(registers[RAX], &registers));
            }
            Trap::Fault { info, details } => self.fault(info, details),
            Trap::Tick => self.tick(),
        }
    }

    fn next(&mut self, process: Id) -> Next<'_> {
        loop {
            if let Some(child) = self.unborn.take() {
                return Next::Fork(child);
            }
            if self.current == 0 {
                self.pick();
            }
            if self.link.is_freezing && self.processes.len() == 1 {
                return Next::Freeze;
            }
            if self.process_id() != process {
                let has_ended = self.processes.get(&process).is_none_or(|process| process.status.is_some());
                return Next::Pass { to: self.process_id(), has_ended };
            }
            if let Some(call) = self.thread().call.take() {
                self.scheduler.waits.remove(self.current, &call);
                self.attempt(call);
                continue;
            }
            self.greet_child();
            self.take_signals();
            if self.current != 0 {
                return Next::Resume(self.context());
            }
        }
    }
}
