//! The running program: its version, its output, and the commands that start it again.

pub mod cache;
mod error;
#[cfg(unix)]
pub mod guard;
pub mod output;
pub mod secrets;
pub mod shell;
pub mod version;

pub use error::{Error, Result};
