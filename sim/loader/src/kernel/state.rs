//! Processes, threads, and the calls in which they wait.

use super::shortcuts::Shortcuts;
use crate::abi::{Answer, Errno, R8, R9, R10, RDI, RDX, RSI};
use crate::real::Context;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Identifies a process, a thread or an object.
pub(super) type Id = u32;

pub(super) const FIRST_PROCESS: Id = 100;
pub(super) const STACK_TOP: u64 = 0x2ff0_0000_0000;
pub(super) const STACK_SIZE: u64 = 8 << 20;
pub(super) const HEAP_START: u64 = 0x2fe0_0000_0000;

/// The call waits. Only [`super::Kernel::block`] returns this.
pub(super) const BLOCKED: Errno = Errno(512);
/// The call has set all registers, or has ended its thread.
pub(super) const NO_RESULT: Errno = Errno(513);

#[derive(Clone, Default)]
pub(super) struct Call {
    pub(super) number: u64,
    pub(super) arguments: [u64; 6],
    /// Set by the first attempt.
    pub(super) deadline: Option<u64>,
    /// The bytes that earlier attempts have moved.
    pub(super) done: u64,
    /// What the last attempt waited for. A wake-up of a futex clears it.
    pub(super) waited_for: Option<Wait>,
    /// The answer, if the call is complete and only has to wait before it returns.
    pub(super) result: Option<Answer>,
}

impl Call {
    pub(super) fn new(number: u64, registers: &[u64; 18]) -> Self {
        Call { number, arguments: [RDI, RSI, RDX, R10, R8, R9].map(|at| registers[at]), ..Call::default() }
    }
}

/// What ends a wait before its deadline. A signal also ends the first four.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Wait {
    /// `order` is the position among the waiters.
    Futex {
        address: u64,
        bits: u32,
        order: u64,
    },
    /// One of these objects has one of these events.
    Ready(Vec<(Id, u32)>),
    /// A process ends, a lock is released, or a signal becomes pending.
    Change,
    Sleep,
    /// The world confirms the work on its disk.
    Disk,
    /// The child of a `vfork` has called `exec` or has ended.
    Vfork(Id),
    /// The pause after a call that had nothing to do.
    BackOff,
}

impl Wait {
    pub(super) fn is_interruptible(&self) -> bool {
        !matches!(self, Wait::Disk | Wait::Vfork(_) | Wait::BackOff)
    }
}

#[derive(Default)]
pub(super) struct Thread {
    pub(super) process: Id,
    pub(super) context: Context,
    pub(super) call: Option<Call>,
    pub(super) is_blocked: bool,
    /// Blocked signals. Signal n has bit n - 1.
    pub(super) mask: u64,
    /// The mask from before a call such as `ppoll`.
    pub(super) saved_mask: Option<u64>,
    pub(super) pending: Pending,
    /// The start and the size of its stack for signals.
    pub(super) signal_stack: (u64, u64),
    /// Where its id is cleared at its end.
    pub(super) clear_id: u64,
    /// Where a new process stores its id.
    pub(super) store_id: u64,
    pub(super) name: Vec<u8>,
    /// The calls in a row that had nothing to do.
    pub(super) idle_calls: u64,
    /// The calls in a row that read the clock.
    pub(super) clock_reads: u64,
    /// The watchdog's ticks since its last call.
    pub(super) silent_ticks: u64,
    /// Its calls whose work on the disk is not confirmed.
    pub(super) unconfirmed: u32,
}

/// The first words of `siginfo_t`, by signal.
pub(super) type Pending = BTreeMap<u8, [u64; 4]>;

#[derive(Clone, Copy, Default)]
pub(super) struct Action {
    pub(super) handler: u64,
    pub(super) flags: u64,
    pub(super) restorer: u64,
    pub(super) mask: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Descriptor {
    pub(super) object: Id,
    pub(super) closes_on_exec: bool,
}

/// A shared mapping of one of the guest's own files.
#[derive(Clone, Copy)]
pub(super) struct Mapping {
    pub(super) start: u64,
    pub(super) length: u64,
    pub(super) inode: u32,
    pub(super) position: u64,
}

/// A timer of `setitimer` or `timerfd`.
#[derive(Clone, Copy)]
pub(super) struct Timer {
    pub(super) next: u64,
    pub(super) every: u64,
}

#[derive(Clone, Default)]
pub(super) struct Process {
    pub(super) parent: Id,
    pub(super) group: Id,
    /// Set at its end, as `wait4` returns it.
    pub(super) status: Option<u32>,
    pub(super) program: Vec<u8>,
    pub(super) folder: Vec<u8>,
    pub(super) umask: u32,
    pub(super) descriptors: BTreeMap<i32, Descriptor>,
    pub(super) actions: BTreeMap<u8, Action>,
    pub(super) pending: Pending,
    pub(super) alarm: Option<Timer>,
    pub(super) heap_end: u64,
    /// Addresses are handed out upwards and never again.
    pub(super) next_mapping: u64,
    pub(super) mappings: Vec<Mapping>,
    /// Below this address, memory can be a private mapping of an image.
    pub(super) image_end: u64,
    pub(super) shortcuts: Shortcuts,
}

/// SplitMix64.
#[derive(Default)]
pub(super) struct Random(pub(super) u64);

impl Random {
    pub(super) fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ z >> 31
    }

    pub(super) fn bytes(&mut self, count: u64) -> Vec<u8> {
        core::iter::repeat_with(|| self.draw().to_le_bytes()).flatten().take(count as usize).collect()
    }
}

pub(super) fn mix(hash: u64, value: u64) -> u64 {
    let hash = (hash ^ value).wrapping_mul(0x0100_0000_01b3);
    hash ^ hash >> 29
}
