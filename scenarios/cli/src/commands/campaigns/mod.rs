//! The commands that do many runs.

pub(crate) mod explore;
pub(crate) mod hunt;
pub(crate) mod merge;
pub(crate) mod mutants;
pub(crate) mod test_fixes;
pub(crate) mod verify;
