//! What a run consists of.

mod software;

pub(crate) use software::{node_software, refusals};
