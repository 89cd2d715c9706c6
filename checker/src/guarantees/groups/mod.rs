//! What the members of groups saw.

pub(crate) mod commits;
pub(crate) mod delivery;
pub(crate) mod ownership;
