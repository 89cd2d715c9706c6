//! The commands for histories, real clusters, scenario files, and for `trial` itself.

pub(crate) mod bench;
pub(crate) mod bugs;
pub(crate) mod check;
pub(crate) mod doctor;
pub(crate) mod scenario;
pub(crate) mod torture;
