//! Turns arguments, and the files that they name, into scenarios, settings and applications.

pub(crate) mod folders;
pub(crate) mod input_kind;
pub(crate) mod input_records;
pub(crate) mod known_failures;
pub(crate) mod real_time_application;
pub(crate) mod run_folder;
pub(crate) mod selection;
pub(crate) mod services;
pub(crate) mod settings;
pub(crate) mod simulated_application;
pub(crate) mod stored_report;
