//! A simulated world that is fully determined by a seed: network, disks, clocks, processes, and faults in all of them.
//! This crate does not depend on Kafka.
//!
//! [`run`] creates a world from a 64-bit seed and runs a driver in it. The world consists of **hosts**: machines with a
//! network card, a disk and a clock, each running one process at a time. A process is any code written against
//! [`broker_env::Env`]; it cannot detect the simulation. The driver can start, crash, pause and restart a process. Each
//! start creates a new [`Incarnation`]; the host keeps its disk, address and clock.
//!
//! ```
//! use sim::{Config, World};
//! use std::sync::Arc;
//! use std::time::Duration;
//!
//! let outcome = sim::run(42, Config::default(), |world: World| async move {
//!     let host = world.add_node("server", Arc::new(|env, _incarnation| Box::pin(async move {
//!         env.sleep(Duration::from_secs(3)).await; // takes no real time
//!     })));
//!     world.start(host);
//!     world.sleep(Duration::from_secs(10)).await;
//!     assert!(!world.is_up(host), "the process has exited by then");
//!     world.now()
//! });
//! assert!(outcome.finished().unwrap().as_secs() >= 10);
//! ```
//!
//! # Determinism
//!
//! The same seed, configuration, driver and build produce the same run, down to each byte of its [`Trace`]. All random
//! numbers come from named streams of the seed ([`Seed`]), time is simulated, and tasks run one at a time in an order
//! drawn from the seed. Simulated waiting takes no real time.
//!
//! # Modules
//!
//! - [`World`]: the driver's handle on hosts, faults and time.
//! - [`SimEnv`]: the environment of a process.
//! - [`network`], [`disk`], [`clock`]: the simulated devices and their faults.
//! - [`trace`]: the events of a run and their fingerprint.
//! - [`determinism`]: compares two runs.
//! - [`seed`]: named random streams.

#![warn(missing_docs)]

#[cfg(not(madsim))]
compile_error!(
    "the simulator needs `--cfg madsim`: run the command again with RUSTFLAGS=\"--cfg madsim\", or add \
     `rustflags = [\"--cfg\", \"madsim\"]` under [build] in the .cargo/config.toml of your project"
);

#[cfg(madsim)]
mod alarm;
#[cfg(madsim)]
pub mod clock;
#[cfg(madsim)]
mod config;
#[cfg(madsim)]
pub mod determinism;
#[cfg(madsim)]
pub mod disk;
#[cfg(madsim)]
mod effects;
#[cfg(madsim)]
mod fault;
#[cfg(madsim)]
mod host;
pub mod meter;
#[cfg(madsim)]
pub mod network;
#[cfg(madsim)]
mod process;
#[cfg(madsim)]
mod remote;
#[cfg(madsim)]
mod run;
#[cfg(madsim)]
pub mod seed;
#[cfg(madsim)]
mod thread;
#[cfg(madsim)]
mod time;
#[cfg(madsim)]
mod timers;
#[cfg(madsim)]
pub mod trace;
#[cfg(madsim)]
mod world;

#[cfg(madsim)]
pub use crate::{
    clock::ClockFault,
    config::Config,
    disk::{DiskConfig, DiskFault, DiskPoint, DiskSnapshot},
    effects::{Effects, FaultId},
    fault::Fault,
    network::{ConnectionId, LinkConfig, NetworkConfig, NetworkFault, NetworkTap, Sent, TapVerdict},
    process::{Boot, HostId, Incarnation, NodePanic, ProcessState},
    remote::StoreFault,
    run::{RunEnd, RunOutcome, run},
    seed::{DurationRange, Seed},
    thread::current,
    time::SimTime,
    trace::{Event, Trace, TraceRecord},
    world::{SimEnv, World},
};
