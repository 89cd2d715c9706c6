//! A user's application as the clients of a run, simulated or in real time.
//!
//! The [`bridge`] connects the application to the brokers, and is the process of one simulated host.
//!
//! In [`real_time`], the bridge hands its outputs to a [`Source`] in each simulated millisecond, and receives inputs.
//! The source is either the event loop, which owns the sockets and the real clock, or a [`Recording`] of its inputs.
//! The world cannot tell them apart, so a recording replays exactly.
//!
//! A [`simulated`] application runs inside the world, too. The bridge then has no source, and no ticks.
//!
//! In both cases, [`feeder`] writes the application's [`input`], [`activity`] collects what the application does,
//! and [`verdict`] checks the result.

// Its macros for printing do not panic on a closed pipe.
#[macro_use]
extern crate scenarios_program;

mod activity;
mod application;
mod bridge;
mod connection;
mod external_clients;
mod feeder;
mod input;
mod messages;
pub mod real_time;
pub mod simulated;
mod stored;
pub mod verdict;

pub(crate) use activity::{Activity, Ending};

pub use activity::work_profile::Profile;
pub use bridge::instance::AFTER_FAILURE;
pub use external_clients::ExternalClients;
pub(crate) use external_clients::Source;
pub use input::goal::{Goal, GoalInput};
pub use input::result_check::{Comparison, Copies, Reference, ResultCheck, SharedExperiment};
pub use input::scenario_defaults::{add_defaults, extend_retention};
pub use input::{
    Details, Feed, MAX_INPUT_MIB, MAX_RECORDS, Requests, generated_records, is_of_kcat, looks_like_record,
    read_json_records, read_records,
};
pub(crate) use messages::Input;
pub use messages::Stop;
pub(crate) use messages::{Exchange, Grant, Output, Query};
pub use scenarios_results::Guarantee;
pub use verdict::finished::Finished;
pub(crate) use verdict::user_check::{CHECK_TIME, MAX_CHECK_OUTPUT};

pub(crate) use scenarios_runner::cluster::mailbox::Order;
use scenarios_runner::phases::{Judged, Seen};
pub(crate) use stored::recording::ClientSetup;
pub use stored::recording::{MAX_SIZE, RECORDING, Recording};

use std::time::Duration;

/// The most simulated time with outside clients.
pub const MAX_TIME_LIMIT: Duration = Duration::from_secs(12 * 3600);
