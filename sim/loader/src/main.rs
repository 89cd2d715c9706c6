//! The loader: maps a Linux program into its own process, and answers the program's system calls from a seed.
//!
//! It has no libc, because the thread pointer belongs to the guest. The build script of `sim/guest` compiles it, and
//! docs/GUESTS.md explains the design. Only [`real`] contains unsafe code.
#![no_std]
#![no_main]
#![deny(unsafe_code, clippy::undocumented_unsafe_blocks)]

extern crate alloc;

mod abi;
mod kernel;
mod numbers;
mod protocol;
#[allow(unsafe_code)]
mod real;

/// Runs on the stack that Linux gave to the loader.
extern "C" fn main(stack: u64) -> ! {
    real::start::<kernel::Kernel>(stack)
}
