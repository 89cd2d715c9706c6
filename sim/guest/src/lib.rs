//! Guests: unmodified Linux programs as hosts of a simulated world. This crate does not depend on Kafka.
//!
//! [`run`] starts a program under the loader (`sim/loader`), which answers its system calls. Clock, network and disk are those of
//! the host's [`Env`](broker_env::Env). docs/GUESTS.md has the design and the limits.
#![warn(missing_docs)]
#![cfg_attr(not(has_guests), allow(dead_code))]

extern crate alloc;

mod api;
mod disk;
mod machine;
mod network;
#[cfg(has_guests)]
mod one_core;
mod process;
#[path = "../../loader/src/protocol.rs"]
#[allow(dead_code, reason = "the loader uses the other half")]
mod protocol;
mod session;
mod shared;

pub use api::{End, Failure, Host, Limit, Notice, Program};
pub use machine::{cpu_features, environment};
pub use process::image_key;
pub use session::{freeze, probe, run, thaw};
pub use shared::SharedFolder;
