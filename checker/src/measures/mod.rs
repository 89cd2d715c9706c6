//! What happened to the data of a run. No guarantee limits these figures, so they never fail it.

pub(crate) mod gaps;
pub(crate) mod harms;
pub(crate) mod lag;
pub(crate) mod owners;
pub(crate) mod repeats;
