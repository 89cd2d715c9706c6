//! Guests: unmodified Linux programs as hosts of a simulated world. This crate does not depend on Kafka.
//!
//! [`run`] starts a program under the loader (`sim/loader`), which answers its system calls. Clock, network and disk are those of
//! the host's [`Env`](broker_env::Env). The loader and the simulation take turns, so nothing runs in parallel.
//! A program ends with its first process, and its real processes never outlive the simulator, even after `kill -9`.
//! docs/APPLICATION-REFERENCE.md describes what a program sees, and docs/LIMITS.md lists the limits.
//!
//! # Environment
//!
//! `GLIBC_TUNABLES`, `GODEBUG`, `JAVA_TOOL_OPTIONS` and `OPENSSL_ia32cap` keep runtimes from using AVX-512, and OpenSSL
//! from using the CPU's random numbers. The user's own values take precedence. JVMs run with `-XX:TieredStopAtLevel=1`,
//! because the optimizing compiler costs a short run more than it saves. For debugging, `SIM_GUEST_CALLS=1` prints
//! each system call to the program's output, which changes the run.
//!
//! # Images
//!
//! [`freeze`] saves a single-process program to a file, and [`thaw`] resumes it with another host's files, addresses
//! and seed. Apache Kafka nodes start from such an image of a warmed-up JVM. An image preserves memory, threads, open
//! real files and the monotonic clock. Files that the program wrote are dropped. Resumed programs share unmodified
//! pages, and `mremap` cannot grow saved memory. An image is valid for one build of the loader and one kind of CPU.
//!
//! With [`Host::shared_start`], a guest runs without its host until it first connects, listens, syncs or uses a name
//! that an earlier start has changed. That part is the same in each run, so this process keeps an image of its end,
//! with all processes and files, and resumes later starts from it. A run is the same whether it has made that snapshot
//! or found it.
//!
//! # Testing
//!
//! - A differential test runs generated sequences of system calls on the real kernel and in the simulation.
//!   `CALL_SEEDS=2000 cargo test -p sim-guest` runs more sequences.
//! - `.ci/run all pytest:guests` runs real Kafka clients twice per seed, the second time on a busy machine, and
//!   requires equal fingerprints.
//! - `.ci/run all pytest:linux` runs modules of CPython's test suite both ways, and fails on any difference that the
//!   test does not explain. It also kills PostgreSQL and cuts its power, which must lose committed rows only with
//!   `synchronous_commit=off`.
#![warn(missing_docs)]
#![cfg_attr(not(has_guests), allow(dead_code))]

mod api;
mod container;
mod disk;
mod errno;
mod health;
mod inputs;
mod machine;
mod mounts;
mod network;
#[cfg(has_guests)]
mod one_core;
mod paths;
mod process;
mod real_files;
mod running;
mod session;
mod shared;
mod shared_start;
mod start;
mod start_period;

use sim_loader::protocol;

pub use api::{Delays, End, Failure, Host, Inspector, Limit, Notice, Program, Visit};
pub use container::{Container, HealthCheck};
pub use disk::{ChangedNames, DiskContent, GuestDisk, WrittenFile, join_guests, written_files};
pub use machine::{cpu_features, environment};
pub use mounts::{Mount, Storage};
pub use process::image_key;
pub use protocol::NOTES;
pub use real_files::{FileStatus, LocalFiles, RealFiles, memory_file, path_of_open};
pub use shared::SharedVolumes;
pub use start::{freeze, probe, run, thaw};
pub use start_period::StartPeriod;
