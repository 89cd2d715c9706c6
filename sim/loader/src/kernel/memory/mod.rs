//! The address space of a process.

pub(crate) mod cpuid;
pub(crate) mod elf;
pub(crate) mod mappings;
pub(crate) mod random_device;
pub(crate) mod segments;
pub(crate) mod shortcuts;
