//! The commands that do one run, or that work on its folder.

pub(crate) mod diff;
pub(crate) mod export;
pub(crate) mod pack;
pub(crate) mod replay;
pub(crate) mod report;
pub(crate) mod run;
pub(crate) mod serve;
pub(crate) mod shrink;
pub(crate) mod unmet_requirements;
