//! The kernel that a guest sees. All of its processes share this one value.
//!
//! A call never waits inside a function. It returns [`state::BLOCKED`], and is tried again when its thread wakes up.
#![allow(non_upper_case_globals, reason = "these are Linux's names for the numbers of calls")]

mod access;
mod boot;
mod by_id;
mod calls;
mod descriptors;
mod detached;
mod ending;
mod files;
mod identity;
mod memory;
mod network;
mod objects;
mod pipes;
mod poll;
mod prelude;
mod questions;
mod schedule;
mod state;
mod streams;
mod sysctl;
mod table;
mod tasks;
mod thaw;
mod time;
mod timers;
mod transfer;
mod users;
mod waits;
mod watchdog;
mod world;

use crate::real::{self, Context, Next, System, Trap};
use prelude::*;

/// Runs on the stack that Linux gave to the loader.
pub extern "C" fn main(stack: u64) -> ! {
    real::start::<Kernel>(stack)
}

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
    /// The processes that need a copy of the current real process.
    unborn: Vec<Id>,
    /// The start of the minute in which processes are counted, and their number.
    forks: (u64, u32),
    /// Once it is set, the guest runs no more code.
    ending: Option<Ending>,
    scheduler: schedule::Scheduler,
    objects: objects::Objects,
    pipes: BTreeMap<u64, pipes::Pipe>,
    ports: network::ports::Ports,
    tree: files::tree::Tree,
    locks: files::locks::Locks,
    /// System V memory, by its inode.
    segments: BTreeMap<u32, SegmentStatus>,
    link: world::Link,
    watchdog: watchdog::Watchdog,
    /// By the id of their shell.
    visitors: BTreeMap<Id, tasks::visitors::Visitor>,
    /// What its first process was started with. Visitors get the same.
    command: boot::Command,
    /// Set while the guest runs without its host.
    detached: Option<detached::Detached>,
    /// Of all its random streams.
    seed: u64,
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

    /// The id of the process with which the guest ends.
    fn first_process(&self) -> Id {
        if self.command.is_init { INIT } else { FIRST_PROCESS }
    }

    /// The parent of the first process.
    fn outside(&self) -> Id {
        when(!self.command.is_init, INIT)
    }

    fn has_ended(&self, process: Id) -> bool {
        self.processes.get(&process).is_none_or(|process| process.status.is_some())
    }

    fn process(&mut self) -> &mut Process {
        self.processes.get_mut(&self.process_id()).expect("a thread has no process")
    }
}

impl System for Kernel {
    const FIRST_PROCESS: u32 = FIRST_PROCESS;
    const TICK: u64 = 1_000_000 / watchdog::TICKS_PER_SECOND;

    fn boot(context: Context, hardware: u64) -> Self {
        let mut kernel = Kernel { hardware, ..Kernel::default() };
        kernel.set_up(context);
        kernel
    }

    fn context(&mut self) -> &mut Context {
        &mut self.thread().context
    }

    fn saved(&mut self, result: Answer<()>) {
        if self.detached.is_none() {
            self.last_turn(Ending::Frozen { errno: result.map_or_else(|Errno(errno)| errno, |()| 0) });
        }
        self.advance_snapshot(result.is_ok());
    }

    fn thawed(&mut self) {
        if self.detached.is_some() { self.restore_snapshot() } else { self.move_in() }
    }

    fn may_spin(&mut self) -> bool {
        self.threads.len() > 1 && self.thread().silent_ticks.is_power_of_two()
    }

    fn trapped(&mut self, trap: Trap) {
        match trap {
            Trap::Call | Trap::DirectCall => {
                let registers = self.context().registers;
                if matches!(trap, Trap::Call) {
                    self.space().shortcuts.add(registers[RIP], registers[RAX]);
                }
                self.attempt(Call::new(&registers));
            }
            Trap::Fault { info, details } => self.fault(info, details),
            Trap::Tick => self.tick(),
            Trap::Spin => self.spin(),
        }
    }

    fn next(&mut self, real: Id) -> Next<'_> {
        // The first real process has its number before the guest's first process has its id.
        let first = self.first_process();
        let number_of = |id: Id| if id == first { FIRST_PROCESS } else { id };
        let real = if real == FIRST_PROCESS { first } else { real };
        loop {
            if let Some(child) = self.unborn.pop() {
                return Next::Fork(child);
            }
            if self.ending.is_some() {
                return Next::Pass { to: number_of(self.go_on_ending(real)), has_ended: false };
            }
            match self.next_to_save() {
                Some(due) if due == real => return Next::Save { is_exact: true },
                Some(due) => return Next::Pass { to: number_of(due), has_ended: self.has_ended(real) },
                None => {}
            }
            if self.current == 0 {
                self.pick();
            }
            if self.link.is_freezing && self.processes.len() == 1 {
                return Next::Save { is_exact: false };
            }

            let process = self.process();
            let (owner, is_stale) = (process.memory_of, process.space.has_stale_mappings);
            if owner != real {
                return Next::Pass { to: number_of(owner), has_ended: self.has_ended(real) };
            }
            if is_stale {
                self.refresh_mappings();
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
