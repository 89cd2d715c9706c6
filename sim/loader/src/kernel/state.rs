//! Processes, threads, and the calls in which they wait.

use super::files::locks::Lock;
use super::memory::mappings::Space;
use super::timers::{SignalTimer, Timer};
use crate::kernel::prelude::*;
use crate::real::Context;

/// Identifies a process, a thread or an object.
pub(crate) type Id = u32;

/// The parent of orphans. In a container it is the first process, and otherwise it is outside the guest.
pub(crate) const INIT: Id = 1;
/// No other process has this id or a lower one.
pub(crate) const FIRST_PROCESS: Id = 100;
pub(crate) const STACK_TOP: u64 = 0x2ff0_0000_0000;
pub(crate) const STACK_SIZE: u64 = 8 << 20;

/// The call waits. Only [`Kernel::block`] returns this.
pub(crate) const BLOCKED: Errno = Errno(512);
/// The call has set all registers, or has ended its thread.
pub(crate) const NO_RESULT: Errno = Errno(513);

#[derive(Default)]
pub(crate) struct Call {
    pub(crate) number: u32,
    pub(crate) arguments: [u64; 6],
    /// Set by the first attempt.
    pub(crate) deadline: Option<u64>,
    /// The bytes that earlier attempts have moved.
    pub(crate) done: u64,
    /// What the last attempt waited for. A wake-up of a futex clears it.
    pub(crate) waited_for: Option<Wait>,
    /// The answer, if the call is complete and only has to wait before it returns.
    pub(crate) result: Option<Answer>,
    /// What its descriptors referred to at first. Another thread may close or replace them while the call waits.
    pub(crate) pinned: [Option<(Fd, Id)>; 2],
    /// The objects that it keeps open while it waits.
    pub(crate) held: Vec<Id>,
}

impl Call {
    pub(crate) fn new(registers: &[u64; 18]) -> Self {
        let arguments = [RDI, RSI, RDX, R10, R8, R9].map(|at| registers[at]);
        Call { number: registers[RAX] as u32, arguments, ..Call::default() }
    }
}

/// What identifies a futex.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FutexKey {
    /// The owner of the memory, and an address.
    Private(Id, u64),
    /// The number of a file, and a position in it.
    Shared(u64, u64),
}

/// What ends a wait before its deadline.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Wait {
    /// `order` is the position among the waiters.
    Futex {
        key: FutexKey,
        bits: u32,
        order: u64,
    },
    /// One of these objects has one of these events.
    Ready(Vec<(Id, u32)>),
    /// A process ends,  a named pipe is opened, or a Unix socket has room again.
    Change,
    /// The world sends orders for an agent.
    Orders,
    /// A lock changes. This is the one that it wants.
    Lock(Box<Lock>),
    Sleep,
    /// The world confirms its syncs.
    Sync,
    /// The disk no longer hangs.
    Disk,
    /// The child of a `vfork` has called `exec` or has ended.
    Vfork(Id),
    /// Nothing: the thread only pauses.
    BackOff,
}

impl Wait {
    /// Whether a signal ends it, too.
    pub(crate) fn is_interruptible(&self) -> bool {
        !matches!(self, Wait::Sync | Wait::Disk | Wait::Vfork(_) | Wait::BackOff)
    }
}

#[derive(Default)]
pub(crate) struct Thread {
    pub(crate) process: Id,
    pub(crate) context: Context,
    pub(crate) call: Option<Call>,
    pub(crate) is_blocked: bool,
    pub(crate) streams: Streams,
    /// Blocked signals. Signal n has bit n - 1.
    pub(crate) mask: u64,
    /// The mask from before a call such as `ppoll`.
    pub(crate) saved_mask: Option<u64>,
    pub(crate) pending: Vec<SignalInfo>,
    /// The start and the size of its stack for signals.
    pub(crate) signal_stack: (u64, u64),
    /// Where its id is cleared at its end.
    pub(crate) clear_id: u64,
    /// Where a new process stores its id.
    pub(crate) store_id: u64,
    /// The address of its list of robust futexes.
    pub(crate) robust_list: u64,
    pub(crate) name: Vec<u8>,
    pub(crate) credentials: Credentials,
    /// What `prctl` has set, by the request that sets it.
    pub(crate) controls: BTreeMap<u32, u64>,
    pub(crate) nice: i32,
    pub(crate) policy: u32,
    /// The simulated nanoseconds of its calls.
    pub(crate) cpu: u64,
    /// The calls in a row that had nothing to do.
    pub(crate) idle_calls: u64,
    /// When it would have ended its polls so far, if each took its time.
    pub(crate) busy_until: u64,
    /// The calls in a row that read the clock.
    pub(crate) clock_reads: u64,
    /// The watchdog's ticks since its last call.
    pub(crate) silent_ticks: u64,
    /// How often it was found to spin since its last call.
    pub(crate) spins: u32,
    /// Its syncs that the world has not confirmed.
    pub(crate) unconfirmed: u32,
}

#[derive(Clone, Copy)]
pub(crate) struct Descriptor {
    pub(crate) object: Id,
    pub(crate) closes_on_exec: bool,
}

/// What a program was started with, as `/proc` shows it.
#[derive(Default)]
pub(crate) struct Launch {
    pub(crate) arguments: Vec<u8>,
    pub(crate) variables: Vec<u8>,
    pub(crate) facts: Vec<u8>,
    pub(crate) stack: u64,
}

#[derive(Default)]
pub(crate) struct Process {
    pub(crate) parent: Id,
    /// The thread whose end counts as the death of its parent.
    pub(crate) creator: Id,
    pub(crate) group: Id,
    pub(crate) session: Id,
    /// Set at its end, as `wait4` returns it.
    pub(crate) status: Option<u32>,
    /// Its real user at its end.
    pub(crate) user: u32,
    /// What its parent gets at its end.
    pub(crate) exit_signal: u32,
    pub(crate) has_executed: bool,
    pub(crate) adopts_orphans: bool,
    pub(crate) started: u64,
    /// The CPU time of its threads that have ended, and of the children that it has waited for.
    pub(crate) former_cpu: u64,
    pub(crate) children_cpu: u64,
    pub(crate) program: Vec<u8>,
    pub(crate) launch: Rc<Launch>,
    pub(crate) folder: Vec<u8>,
    pub(crate) umask: u32,
    /// Those that it has changed.
    pub(crate) limits: BTreeMap<u32, rlimit>,
    pub(crate) descriptors: BTreeMap<i32, Descriptor>,
    pub(crate) actions: BTreeMap<u32, Action>,
    pub(crate) pending: Vec<SignalInfo>,
    pub(crate) alarm: Option<Timer>,
    pub(crate) timers: BTreeMap<u32, SignalTimer>,
    /// The process whose memory and real process it uses: itself, or after a `vfork` its parent.
    pub(crate) memory_of: Id,
    pub(crate) space: Space,
}

/// SplitMix64.
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ z >> 31
    }

    /// Draws a delay of at most `longest`. Each of eight powers of two is equally likely, because races have all sizes.
    pub(crate) fn delay(&mut self, longest: u64) -> u64 {
        if longest == 0 { 0 } else { (self.draw() % longest) >> (self.draw() % 8) }
    }

    pub(crate) fn bytes(&mut self, count: u64) -> Vec<u8> {
        core::iter::repeat_with(|| self.draw().to_le_bytes()).flatten().take(count as usize).collect()
    }
}
