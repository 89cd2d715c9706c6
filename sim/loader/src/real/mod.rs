//! The real machine: its system calls, memory, signals and processes. All unsafe code is here, behind safe functions.
//!
//! The heap is shared between all processes of a guest, and so is the table of real descriptors. Only the process that has the turn
//! uses them.

pub(crate) mod calls;
pub(crate) mod clock;
pub(crate) mod heap;
mod image;
pub(crate) mod layouts;
pub(crate) mod memory;
pub(crate) mod panics;
pub(crate) mod pointer;
mod real_mappings;
mod spins;
mod switch;
mod trap;

pub(crate) use switch::entry;
pub(crate) use trap::{Context, Next, System, Trap, run_next, start};

/// Far from where programs without PIE, and the heaps of Java and Go, want to be. The build script links the code here.
const CODE: u64 = 0x1f00_0000_0000;
/// Shared memory: a page for the clock, a page for the turn and the allocator, then the heap.
const SHARED: u64 = 0x1f01_0000_0000;
const SHARED_SIZE: u64 = 1 << 30;
pub(crate) const VDSO: u64 = 0x1f02_0000_0000;
const END_OF_LOADER: u64 = 0x1f03_0000_0000;
/// Guests get no addresses from here on, because Linux places its own mappings there at random.
pub(crate) const END_OF_GUEST: u64 = 0x6000_0000_0000;
