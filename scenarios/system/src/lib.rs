//! Describes, sets up and runs services on simulated hosts.
//!
//! A [`system_file`] or a [`compose`] project describes the [`services`]. Together with their images and the result of
//! their setups, they form a [`Deployment`]. In a run, [`processes`] runs each of them as a guest, and [`log`] collects
//! what they do.
//!
//! [`brokers`] uses a deployment as the cluster. The crate `scenarios-application` uses one as the clients.

pub mod brokers;
pub mod compose;
pub mod date;
mod deployment;
mod differences;
pub mod error;
mod exit;
mod images;
mod limits;
pub mod log;
mod missing_server;
pub mod processes;
mod replay_inputs;
pub mod services;
mod setup;
pub mod system_file;

pub use deployment::{Compose, Deployment};
pub use differences::ClientSecurity;
pub use exit::Exit;
pub use images::resolve_images;
pub use services::member::{Member, Role};
