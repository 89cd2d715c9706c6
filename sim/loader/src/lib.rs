//! The loader: maps a Linux program into its own process, and answers the program's system calls from a seed.
//!
//! It has no libc, because the thread pointer belongs to the guest. The build script of `sim/guest` compiles it as a program,
//! and docs/GUESTS.md explains the design. Only `real` and the program's entry contain unsafe code.
#![cfg_attr(not(test), no_std)]
#![deny(clippy::undocumented_unsafe_blocks)]

extern crate alloc;

#[cfg(any(feature = "program", all(test, target_os = "linux", target_arch = "x86_64")))]
mod abi;
#[cfg(any(feature = "program", all(test, target_os = "linux", target_arch = "x86_64")))]
mod kernel;
pub mod protocol;
#[cfg(any(feature = "program", all(test, target_os = "linux", target_arch = "x86_64")))]
#[allow(unsafe_code)]
mod real;

#[cfg(any(feature = "program", all(test, target_os = "linux", target_arch = "x86_64")))]
pub use {kernel::main, real::heap::Heap, real::panics::report_panic};
