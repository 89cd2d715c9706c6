//! Sets the allocator of a program that has `use broker_allocator as _`. No library may use it.
//!
//! Each allocation runs code of the crate that names the allocator, and the tests' build does not optimize the programs' own crates.

/// Brokers and runs allocate a lot, and this allocator is faster than that of most systems.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
