//! Guests: unmodified Linux programs as hosts of a simulated world. This crate does not depend on Kafka.
//!
//! [`run`] starts a program under the loader (`sim/loader`), which answers its system calls. Clock, network and disk are those of
//! the host's [`Env`](broker_env::Env). docs/GUESTS.md has the design and the limits.
#![warn(missing_docs)]
#![cfg_attr(not(has_guests), allow(dead_code))]

mod api;
mod disk;
mod errno;
mod machine;
mod network;
#[cfg(has_guests)]
mod one_core;
mod paths;
mod process;
mod real_files;
mod running;
mod session;
mod shared;

use sim_loader::protocol;

pub use api::{Delays, End, Failure, Host, Inspector, Limit, Notice, Program, Visit};
pub use disk::{DiskContent, join_disks, written_files};

pub use machine::{cpu_features, environment};
pub use process::image_key;
pub use protocol::NOTES;
pub use real_files::{FileStatus, LocalFiles, RealFiles, memory_file, path_of_open};
pub use session::{freeze, probe, run, thaw};
pub use shared::SharedFolder;
