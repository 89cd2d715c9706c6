//! Share groups: a leader against its own locks and log, and a share coordinator against its own records.

pub(crate) mod records;
pub(crate) mod stored;
pub(crate) mod tenure;
