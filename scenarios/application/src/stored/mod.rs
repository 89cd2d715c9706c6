//! The formats in which run folders store an application's run, with the readers of their older versions.

pub(crate) mod command_options;
mod envelope;
pub(crate) mod goal;
mod last_values;
mod old_formats;
pub(crate) mod recording;
