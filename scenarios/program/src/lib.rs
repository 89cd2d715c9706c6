//! The running program: its version, its output, and the commands that start it again.

pub mod cache;
#[cfg(unix)]
mod error;
pub mod guard;
pub mod output;
pub mod secrets;
pub mod shell;
pub mod version;

pub use error::{Error, Result};
